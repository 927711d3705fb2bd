//! Thread-local access to the client of the current request, for use by the service.

use std::cell::RefCell;
use std::sync::Arc;

use super::deferred::ReplySender;
use super::socket::is_readable;

/// The state of the connection whose request this thread is handling.
struct CurrentCall {
    reply_sender: Arc<ReplySender>,
    /// Whether the caller is another node of the cluster.
    is_node: bool,
    may_block: bool,
}

thread_local! {
    static CURRENT_CALL: RefCell<Option<CurrentCall>> = const { RefCell::new(None) };
}

/// Sets this thread's current call.
pub(super) fn begin(reply_sender: Arc<ReplySender>, is_node: bool, may_block: bool) {
    CURRENT_CALL.set(Some(CurrentCall { reply_sender, is_node, may_block }));
}

/// Clears this thread's current call. Returns whether its client is another node of the cluster.
pub(super) fn end() -> bool {
    CURRENT_CALL.take().is_some_and(|served| served.is_node)
}

/// Whether the client of this thread's current call has disconnected, so that it will not read the reply. A half-close
/// counts too, as with a [`Stream`](super::Stream).
pub fn caller_is_gone() -> bool {
    CURRENT_CALL.with_borrow(|served| {
        let Some(CurrentCall { reply_sender, .. }) = served else { return false };
        let socket = reply_sender.socket();
        // A readable socket means end of file, an error or a pipelined request. Peeking finds data only for a pipelined
        // request.
        is_readable(socket) && !socket.peek(&mut [0]).is_ok_and(|count| count > 0)
    })
}

/// Marks the client of this thread's current call as another node of the cluster. Its connection is never evicted.
pub fn caller_is_a_node() {
    CURRENT_CALL.with_borrow_mut(|served| served.iter_mut().for_each(|served| served.is_node = true));
}

/// Whether [`caller_is_a_node`] has been called for the connection that this thread serves.
pub fn is_peer_connection() -> bool {
    CURRENT_CALL.with_borrow(|served| served.as_ref().is_some_and(|served| served.is_node))
}

/// Whether the service may block this thread. It must not block the poller's thread, on which all connections depend.
pub fn may_block() -> bool {
    CURRENT_CALL.with_borrow(|served| served.as_ref().is_none_or(|served| served.may_block))
}

/// Runs a blocking operation. If this thread belongs to the pool, another one serves further calls meanwhile.
pub fn while_blocked<T>(run: impl FnOnce() -> T) -> T {
    let reply_sender =
        CURRENT_CALL.with_borrow(|served| served.as_ref().map(|served| Arc::clone(&served.reply_sender)));
    match reply_sender {
        Some(reply_sender) => reply_sender.poller().while_blocked(run),
        None => run(),
    }
}
