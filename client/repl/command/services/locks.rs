//! `locks`: lists the locks that are held.

use serde_json::json;
use synod::api::LockRow;

use crate::repl::command::{Command, Definition, Ended, Lab, Status, one_line};

pub(crate) const COMMAND: Definition = Definition {
    usage: "locks",
    summary: "list the locks that are held",
    help: "\
Prints one line per holder: its fencing token, how long it has held the lock,
and when the lease expires unless renewed. A lock's first line also lists its
waiters.

Example:
  locks",
    parse: |_| Ok(Command::new("locks", (), locks)),
    takes_node: true,
    ..Definition::COMMON
};

fn locks(lab: &mut Lab, (): &()) -> Ended {
    let locks = lab.caller.read::<_, Vec<LockRow>>("lock.list", |options| (options,))?.answer;
    lab.console.put("locks", json!(locks));
    let rows = locks.iter().map(|lock| {
        let queue: Vec<String> = lock.queue.iter().map(|owner| one_line(owner)).collect();
        let (name, queue) = (one_line(&lock.name), queue.join(", "));
        // A lock can have waiters but no holder: at a barrier, or for an empty queue.
        if lock.token == 0 {
            return [name, "-".to_owned(), "-".to_owned(), "-".to_owned(), "-".to_owned(), queue];
        }
        let seconds = |ms: u64| format!("{:.1} s", ms as f64 / 1000.0);
        let held = lock.held_for_ms.map_or_else(|| "long".to_owned(), seconds);
        let ends = lock
            .session
            .map_or_else(|| format!("in {}", seconds(lock.expires_in_ms)), |id| format!("with session {id}"));
        [name, one_line(&lock.owner), lock.token.to_string(), held, ends, queue]
    });
    lab.console.table(["lock", "holder", "token", "held for", "expires", "waiting"], &[2], rows, "No lock is held.");
    Ok(Status::Done)
}
