//! Process trees, read from Linux's procfs. Without `/proc`, a process appears to have no threads or children.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener};
use std::path::PathBuf;

fn threads(process: u32) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn read(path: PathBuf) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

/// All processes below `root`, parents first.
pub(super) fn descendants(root: u32) -> Vec<u32> {
    let mut found = vec![root];
    let mut next = 0;
    while let Some(&parent) = found.get(next) {
        for thread in threads(parent) {
            found.extend(read(thread.join("children")).split_whitespace().filter_map(|id| id.parse::<u32>().ok()));
        }
        next += 1;
    }
    found.split_off(1)
}

/// Whether a thread of the process is runnable or waits for the disk.
pub(super) fn is_busy(process: u32) -> bool {
    // The state follows the name, which may itself contain parentheses.
    let is_active = |stat: String| stat.rsplit_once(") ").is_some_and(|(_, rest)| rest.starts_with(['R', 'D']));
    threads(process).any(|thread| is_active(read(thread.join("stat"))))
}

/// The resident memory of the process, in bytes.
pub(super) fn resident(process: u32) -> u64 {
    let statm = read(format!("/proc/{process}/statm").into());
    let pages: u64 = statm.split(' ').nth(1).and_then(|pages| pages.parse().ok()).unwrap_or(0);
    pages * rustix::param::page_size() as u64
}

/// Whether a socket in the network namespace of the process listens on this address.
pub(super) fn listens(process: u32, address: SocketAddrV4) -> bool {
    const LISTEN: &str = "0A";
    let endings = [0, u32::from_ne_bytes(address.ip().octets())].map(|ip| format!("{ip:08X}:{:04X}", address.port()));
    let is_in = |table| {
        let lines = BufReader::new(File::open(format!("/proc/{process}/net/{table}")).ok()?).lines().skip(1);
        let rows = lines.map_while(Result::ok).map(|line| line.split_whitespace().take(4).map(String::from).collect());
        // Listening sockets come first, and thousands of connections may follow.
        let mut listening = rows.take_while(|row: &Vec<String>| row.get(3).is_some_and(|state| state == LISTEN));
        Some(listening.any(|row| endings.iter().any(|ending| row[1].ends_with(ending))))
    };
    // Do the cheap check first, because the kernel takes milliseconds to produce each socket table.
    may_have_socket(process) && ["tcp", "tcp6"].into_iter().any(|table| is_in(table) == Some(true))
}

fn may_have_socket(process: u32) -> bool {
    let is_socket =
        |file: fs::DirEntry| fs::read_link(file.path()).is_ok_and(|it| it.to_string_lossy().starts_with("socket:"));
    fs::read_dir(format!("/proc/{process}/fd")).map_or(true, |files| files.flatten().any(is_socket))
}

/// Whether [`listens`] works here. Some sandboxes have a procfs without sockets or children.
pub(super) fn lists_sockets() -> bool {
    let (own, Ok(trial)) = (std::process::id(), TcpListener::bind((Ipv4Addr::LOCALHOST, 0))) else { return false };
    !descendants(own).is_empty() && matches!(trial.local_addr(), Ok(SocketAddr::V4(address)) if listens(own, address))
}
