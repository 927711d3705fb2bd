//! A large request to a peer travels in pieces, each of which is an ordinary HTTP request.
//!
//! The header `Synod-Piece: ID OFFSET TOTAL` marks a piece. The receiver responds to each piece but the last with status
//! 202, and to the last with the result of the whole call. So the sender sees the progress of a slow transfer, and no
//! request exceeds the body limit of a proxy. A proxy may spread the pieces over several connections, so the receiver
//! collects them by their ID.

use std::collections::VecDeque;
use std::fmt;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use synod_xmlrpc::Limits;

pub(crate) const HEADER: &str = "Synod-Piece";
/// The status of the response to a piece that is not the last one.
pub(crate) const ACCEPTED: u16 = 202;

/// The limits on the unfinished requests of all peers. Beyond them, the least recently continued ones are dropped.
const MAX_REQUESTS: usize = 256;
const MAX_BYTES: usize = 64 << 20;
/// After this long without a piece, the sender has given up.
const ABANDONED: Duration = Duration::from_secs(60);

/// The place of a piece in its request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Piece {
    /// A random number that all pieces of one request share.
    pub(crate) id: u64,
    pub(crate) offset: usize,
    /// The size of the whole body.
    pub(crate) total: usize,
}

impl fmt::Display for Piece {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.id, self.offset, self.total)
    }
}

impl Piece {
    fn parse(header: &str) -> Option<Self> {
        let (id, rest) = header.split_once(' ')?;
        let (offset, total) = rest.split_once(' ')?;
        Some(Self { id: id.parse().ok()?, offset: offset.parse().ok()?, total: total.parse().ok()? })
    }
}

/// The unfinished requests, with the least recently continued one first.
#[derive(Default)]
pub(crate) struct Assembler(Mutex<VecDeque<Unfinished>>);

struct Unfinished {
    /// The piece that must come next.
    next: Piece,
    body: Vec<u8>,
    continued: Instant,
}

impl Assembler {
    /// Adds a piece. Returns the whole body after the last one.
    ///
    /// # Errors
    /// The header is invalid, or the earlier pieces are missing, for example because this node has restarted.
    pub(crate) fn add(&self, header: &str, bytes: &[u8]) -> Result<Option<Vec<u8>>, &'static str> {
        let fits = |piece: &Piece| {
            piece.total <= Limits::CALL.body_bytes && piece.offset.saturating_add(bytes.len()) <= piece.total
        };
        let piece = Piece::parse(header).filter(fits).ok_or("the header Synod-Piece is invalid")?;
        let mut all = self.0.lock();
        let earlier = all.iter().position(|it| it.next.id == piece.id).and_then(|index| all.remove(index));
        let mut body = match earlier {
            _ if piece.offset == 0 => Vec::with_capacity(piece.total),
            Some(Unfinished { next, body, .. }) if next == piece => body,
            _ => return Err("the earlier pieces of this request are missing"),
        };
        body.extend_from_slice(bytes);
        all.retain(|it| it.continued.elapsed() < ABANDONED);
        if body.len() == piece.total {
            return Ok(Some(body));
        }
        all.push_back(Unfinished { next: Piece { offset: body.len(), ..piece }, body, continued: Instant::now() });
        while all.len() > MAX_REQUESTS || all.iter().map(|it| it.next.total).sum::<usize>() > MAX_BYTES {
            all.pop_front();
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interleaved_requests_are_assembled_once() {
        let assembler = Assembler::default();
        assert_eq!([assembler.add("1 0 4", b"ab"), assembler.add("2 0 3", b"x")], [Ok(None), Ok(None)]);
        assert_eq!(assembler.add("1 2 4", b"cd"), Ok(Some(b"abcd".to_vec())));
        assert!(assembler.add("1 2 4", b"cd").is_err(), "a proxy has repeated the last piece");
        assert_eq!(assembler.add("2 1 3", b"yz"), Ok(Some(b"xyz".to_vec())));
    }

    #[test]
    fn a_piece_that_does_not_continue_its_request_is_refused() {
        for header in ["1 3 5", "1 2 6", "1 4 5", "2 2 5", "1 2", "1 0 99999999", "1 18446744073709551615 5"] {
            let assembler = Assembler::default();
            assembler.add("1 0 5", b"ab").unwrap();
            assert!(assembler.add(header, b"cd").is_err(), "{header}");
        }
    }

    #[test]
    fn unfinished_requests_take_bounded_memory() {
        let assembler = Assembler::default();
        (0..100).for_each(|id| _ = assembler.add(&format!("{id} 0 {}", 4 << 20), b"x").unwrap());
        assert_eq!(assembler.0.lock().len(), MAX_BYTES >> 22);
    }
}
