//! Ranges of free ports for clusters: `--base-port P --nodes N` needs consecutive ones.
//!
//! A range is leased by binding a UDP socket to each port. That does not affect TCP, excludes other tests in any
//! process, and is undone by the OS however the process ends. Binding the TCP ports checks that they are free. All
//! ports lie outside the ephemeral range, so no outgoing connection takes one between the check and the start of a
//! node.

use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream, UdpSocket};
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;
use std::{fs, process, thread};

/// Consecutive ports that belong to one test until it drops them.
#[derive(Debug)]
pub(crate) struct Ports {
    first: u16,
    leases: Vec<UdpSocket>,
}

impl Ports {
    /// Leases `count` consecutive ports.
    pub(crate) fn take(count: u16) -> Self {
        static TURN: AtomicUsize = AtomicUsize::new(0);
        let range = range();
        let runs = usize::from((range.end - range.start) / count);
        for _ in 0..runs {
            // Each test process starts at a different offset, and never tries a range twice in a row.
            let turn = TURN.fetch_add(1, Ordering::Relaxed).wrapping_add(process::id() as usize * 37) % runs;
            let first = range.start + count * u16::try_from(turn).unwrap();
            if let Some(ports) = Self::lease(first, count) {
                return ports;
            }
        }
        panic!("no {count} consecutive free ports in {range:?}");
    }

    /// Leases these specific ports once no other test has them, for stored data that contains addresses.
    pub(crate) fn wait_for(first: u16, count: u16) -> Self {
        // Several tests take turns, so this may take longer than any single wait.
        let deadline = Instant::now() + 10 * super::MAX_WAIT;
        loop {
            if let Some(ports) = Self::lease(first, count) {
                return ports;
            }
            assert!(Instant::now() < deadline, "another program uses one of the {count} ports from {first} on");
            thread::sleep(super::POLL);
        }
    }

    fn lease(first: u16, count: u16) -> Option<Self> {
        let lease = |port| UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).ok();
        // Take the lease before probing. Probing binds the TCP port, which would briefly take it from another test that
        // holds the lease.
        let leases = (first..first + count).map(lease).collect::<Option<_>>()?;
        // A child that another thread forks shares the probe until its exec, so closing the probe may not free the port.
        let release = |probe: TcpListener| TcpStream::from(OwnedFd::from(probe)).shutdown(Shutdown::Both);
        let free =
            (first..first + count).all(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map(release).is_ok());
        free.then_some(Self { first, leases })
    }

    pub(crate) fn first(&self) -> u16 {
        self.first
    }

    pub(crate) fn count(&self) -> usize {
        self.leases.len()
    }

    pub(crate) fn at(&self, index: usize) -> u16 {
        assert!(index < self.count());
        self.first + u16::try_from(index).unwrap()
    }

    pub(crate) fn all(&self) -> Vec<u16> {
        (0..self.count()).map(|index| self.at(index)).collect()
    }
}

/// The candidate ports: below the ephemeral range, or above it if it starts low.
fn range() -> Range<u16> {
    let text = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let outgoing: Vec<u16> = text.split_whitespace().filter_map(|word| word.parse().ok()).collect();
    match outgoing[..] {
        [first, last] if first < 12_000 => last.saturating_add(1).min(60_000)..65_500,
        [first, _] => 10_000..first,
        _ => 10_000..32_768,
    }
}
