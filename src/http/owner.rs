//! The user who owns the other end of a loopback connection. Only Linux tells, through sock_diag(7).

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use rustix::process::geteuid;

const ROOT: u32 = 0;
/// The TCP state of a listening socket.
const LISTEN: u8 = 10;

/// What the kernel reports about a socket.
struct Socket {
    state: u8,
    user: u32,
    /// 0 once the process has closed the socket. The kernel may then report root as its user.
    inode: u32,
}

/// Whether the system tells the owners of sockets, as it must for this process's own listener.
pub(super) fn is_known(listener: SocketAddr) -> bool {
    look_up(listener, SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0))).is_some()
}

/// Whether the client's socket belongs to this process's user or to root.
pub(super) fn is_own_or_root(client: SocketAddr, server: SocketAddr) -> bool {
    // If the connection is gone, the kernel may report a listener on the client's port instead.
    let socket = look_up(client, server).filter(|socket| socket.state != LISTEN && socket.inode != 0);
    socket.is_some_and(|socket| socket.user == ROOT || socket.user == geteuid().as_raw())
}

/// The request for one TCP socket: a `nlmsghdr` and an `inet_diag_req_v2`.
fn request(own: SocketAddr, other: SocketAddr) -> Vec<u8> {
    const BYTES: u32 = 72;
    const SOCK_DIAG_BY_FAMILY: u16 = 20;
    const NLM_F_REQUEST: u16 = 1;
    const TCP: u8 = 6;
    let family = if own.ip().to_canonical().is_ipv4() { 2 } else { 10 };
    let mut bytes =
        [&BYTES.to_ne_bytes()[..], &SOCK_DIAG_BY_FAMILY.to_ne_bytes(), &NLM_F_REQUEST.to_ne_bytes()].concat();
    // The sequence number and the sender.
    bytes.extend([0; 8]);
    // Sockets in any state match.
    bytes.extend([family, TCP, 0, 0, 0xff, 0xff, 0xff, 0xff]);
    bytes.extend([own.port(), other.port()].map(u16::to_be_bytes).concat());
    for address in [own, other] {
        match address.ip().to_canonical() {
            IpAddr::V4(ip) => bytes.extend(ip.octets().into_iter().chain([0; 12])),
            IpAddr::V6(ip) => bytes.extend(ip.octets()),
        }
    }
    // Any interface, and no cookie.
    bytes.extend([0; 4].into_iter().chain([0xff; 8]));
    bytes
}

fn look_up(own: SocketAddr, other: SocketAddr) -> Option<Socket> {
    const NLMSG_ERROR: u16 = 2;
    let response = ask_kernel(&request(own, other))?;
    let number = |at: usize| Some(u32::from_ne_bytes(*response.get(at..)?.first_chunk()?));
    if u16::from_ne_bytes(*response.get(4..)?.first_chunk()?) == NLMSG_ERROR {
        return None;
    }
    // An `inet_diag_msg` follows the header of 16 bytes.
    Some(Socket { state: *response.get(17)?, user: number(80)?, inode: number(84)? })
}

#[cfg(target_os = "linux")]
fn ask_kernel(request: &[u8]) -> Option<Vec<u8>> {
    use std::os::fd::OwnedFd;
    use std::sync::LazyLock;

    use parking_lot::Mutex;
    use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with};

    /// Opened once, so that a server without a free descriptor can still ask.
    static SOCKET: LazyLock<Option<Mutex<OwnedFd>>> = LazyLock::new(|| {
        let protocol = Some(netlink::SOCK_DIAG);
        socket_with(AddressFamily::NETLINK, SocketType::DGRAM, SocketFlags::CLOEXEC, protocol).ok().map(Mutex::new)
    });
    let (socket, mut response) = (SOCKET.as_ref()?.lock(), [0; 512]);
    send(&*socket, request, SendFlags::empty()).ok()?;
    // The kernel has responded before `send` returns.
    let (count, _) = recv(&*socket, &mut response[..], RecvFlags::DONTWAIT).ok()?;
    Some(response[..count].to_vec())
}

#[cfg(not(target_os = "linux"))]
fn ask_kernel(_: &[u8]) -> Option<Vec<u8>> {
    None
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn only_an_open_connection_has_an_owner() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let client = TcpStream::connect(server).unwrap();
        let (_accepted, from) = listener.accept().unwrap();
        assert_eq!(is_own_or_root(from, server), is_known(server));
        assert!(!is_own_or_root(server, SocketAddr::from(([127, 0, 0, 1], 1))), "a listener is no client");
        drop(client);
        assert!(!is_own_or_root(from, server));
    }
}
