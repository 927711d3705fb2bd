//! The sending side of [`pieces`](crate::rpc::pieces): how large they are, and which of them have arrived.

use std::time::Duration;

use super::http;
use crate::rpc::pieces::Piece;

/// The size of the pieces on a link that has not been measured, or has failed.
const INITIAL_BYTES: usize = 16 << 10;
const MIN_BYTES: usize = 2 << 10;
/// This is well below nginx's default limit of 1 MiB, and still arrives in time if a fast link drops to 100 kB/s.
const MAX_BYTES: usize = 256 << 10;
/// How long a piece should take. This is half of the time after which a transfer counts as stalled.
const PIECE_TIME: Duration = Duration::from_millis(500);

/// The largest body that a connection sends in one request.
pub(super) struct PieceSize {
    bytes: usize,
    /// The limit that a proxy has shown.
    most: usize,
}

impl Default for PieceSize {
    fn default() -> Self {
        Self { bytes: INITIAL_BYTES, most: MAX_BYTES }
    }
}

impl PieceSize {
    /// Adapts the size to a request whose bytes took this long to send. A short burst does not show the rate of a link, so
    /// a piece is at most twice as large as that request.
    pub(super) fn on_response(&mut self, bytes: usize, took: Duration) {
        if bytes >= self.bytes.min(INITIAL_BYTES) {
            let in_time = (bytes as f64 * PIECE_TIME.div_duration_f64(took)) as usize;
            self.bytes = in_time.min(self.bytes.max(2 * bytes)).clamp(MIN_BYTES, self.most);
        }
    }

    /// Records a failure while a body of this size was in flight. The link may be too slow for that size.
    pub(super) fn on_failure(&mut self, bytes: usize) {
        let smaller = if bytes > MIN_BYTES { (bytes / 2).max(MIN_BYTES) } else { INITIAL_BYTES };
        self.bytes = self.bytes.min(smaller).min(INITIAL_BYTES);
    }

    /// Records that a proxy has refused a body of this size. Returns whether smaller pieces can be tried.
    pub(super) fn on_too_large(&mut self, bytes: usize) -> bool {
        self.most = (bytes / 2).clamp(MIN_BYTES, self.most);
        self.bytes = self.bytes.min(self.most);
        self.most < bytes
    }
}

/// The body of a request in flight.
#[derive(Default)]
pub(super) struct Upload {
    body: Vec<u8>,
    id: u64,
    piece_bytes: usize,
    /// The bytes that the peer has confirmed.
    arrived: usize,
}

impl Upload {
    /// `size` is `None` if the peer cannot assemble pieces.
    pub(super) fn new(body: Vec<u8>, size: Option<&PieceSize>) -> Self {
        let piece_bytes = size.map_or(body.len(), |size| size.bytes.min(body.len()));
        let id = if piece_bytes < body.len() { getrandom::u64().unwrap_or_default() } else { 0 };
        Self { body, id, piece_bytes, arrived: 0 }
    }

    pub(super) const fn bytes(&self) -> usize {
        self.body.len()
    }

    pub(super) const fn piece_bytes(&self) -> usize {
        self.piece_bytes
    }

    /// The part of `took` that depends on the size of the pieces. Behind a proxy each piece also costs the network's round
    /// trip, which smaller pieces would only multiply.
    pub(super) fn sending_time(&self, took: Duration, network_time: Duration) -> Duration {
        let pieces = self.body.len().div_ceil(self.piece_bytes.max(1));
        took.saturating_sub(network_time.saturating_mul(pieces.try_into().unwrap_or(u32::MAX)))
    }

    /// Whether the next response is that to a piece, and not yet the result.
    pub(super) const fn awaits_piece(&self) -> bool {
        self.arrived + self.piece_bytes < self.body.len()
    }

    pub(super) const fn on_piece_arrived(&mut self) {
        self.arrived += self.piece_bytes;
    }

    /// Appends the HTTP requests that have no response yet.
    pub(super) fn write(&self, head: &str, out: &mut Vec<u8>) {
        let total = self.body.len();
        if self.piece_bytes == total {
            return http::write_request(head, None, &self.body, out);
        }
        out.reserve(total - self.arrived);
        for offset in (self.arrived..total).step_by(self.piece_bytes) {
            let bytes = &self.body[offset..total.min(offset + self.piece_bytes)];
            http::write_request(head, Some(Piece { id: self.id, offset, total }), bytes, out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_distant_node_behind_a_proxy_gets_large_pieces() {
        let (mut size, round_trip) = (PieceSize::default(), Duration::from_millis(600));
        let upload = Upload::new(vec![0; 20 * INITIAL_BYTES], Some(&size));
        size.on_response(upload.bytes(), upload.sending_time(20 * round_trip + PIECE_TIME, round_trip));
        assert_eq!(size.bytes, MAX_BYTES);
    }

    #[test]
    fn pieces_follow_the_rate_of_the_link_and_the_limit_of_a_proxy() {
        let (mut size, ms) = (PieceSize::default(), Duration::from_millis);
        let sizes = [(100, 0), (20_000, 0), (1_000_000, 10), (20_000, 1), (100_000, 1000)].map(|(bytes, took)| {
            size.on_response(bytes, ms(took));
            size.bytes
        });
        assert_eq!(sizes, [INITIAL_BYTES, 40_000, MAX_BYTES, MAX_BYTES, 50_000]);
        assert!(size.on_too_large(50_000));
        size.on_response(1_000_000, ms(10));
        assert_eq!(size.bytes, 25_000);
        assert!(!size.on_too_large(MIN_BYTES));
    }

    #[test]
    fn pieces_shrink_until_one_arrives_in_time() {
        let mut size = PieceSize::default();
        size.on_failure(100);
        assert_eq!(size.bytes, INITIAL_BYTES, "a small request shows nothing about the rate");
        (0..3).for_each(|_| size.on_failure(size.bytes));
        assert_eq!(size.bytes, MIN_BYTES);
    }
}
