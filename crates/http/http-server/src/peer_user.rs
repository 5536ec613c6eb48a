//! Asks the kernel which Unix user owns the other end of a loopback connection, as `sock_diag(7)` describes.
//!
//! `/proc/net/tcp` has the same answer, but reading it takes time in proportion to all sockets of the machine.

use socket2::{Domain, Protocol, Socket, Type};
use std::io::{ErrorKind, Read as _, Result};
use std::net::{IpAddr, SocketAddr};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
/// A netlink header and an `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;
// Offsets in the reply, which is a netlink header and an `inet_diag_msg`.
const TYPE_AT: usize = 4;
const STATE_AT: usize = 17;
const USER_AT: usize = 80;
const INODE_AT: usize = 84;
const TCP_LISTEN: u8 = 10;

/// The user of the socket at `peer` that is connected to `local`. `None` if no process of this machine has that socket open.
pub(crate) fn peer_user(peer: SocketAddr, local: SocketAddr) -> Result<Option<u32>> {
    let protocol = Protocol::from(libc::NETLINK_SOCK_DIAG);
    let mut kernel = Socket::new(Domain::from(libc::AF_NETLINK), Type::DGRAM, Some(protocol))?;
    // The kernel has answered when `send` returns.
    kernel.set_nonblocking(true)?;
    kernel.send(&request(peer, local))?;
    let mut reply = [0; INODE_AT + 4];
    let length = kernel.read(&mut reply)?;
    if reply[TYPE_AT..][..2] != SOCK_DIAG_BY_FAMILY.to_ne_bytes() {
        return Ok(None);
    }
    if length < reply.len() {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    let number_at = |at: usize| u32::from_ne_bytes([reply[at], reply[at + 1], reply[at + 2], reply[at + 3]]);
    // The kernel reports a closed socket as root's, and falls back to a listener on the same port.
    let is_open = number_at(INODE_AT) != 0 && reply[STATE_AT] != TCP_LISTEN;
    Ok(is_open.then(|| number_at(USER_AT)))
}

fn request(source: SocketAddr, destination: SocketAddr) -> Vec<u8> {
    const ALL_STATES: [u8; 4] = [0xff; 4];
    const NO_COOKIE: [u8; 8] = [0xff; 8];
    let family = match source.ip().to_canonical() {
        IpAddr::V4(_) => libc::AF_INET,
        IpAddr::V6(_) => libc::AF_INET6,
    };
    let padded = |address: SocketAddr| match address.ip().to_canonical() {
        IpAddr::V4(ip) => (u128::from(ip.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(ip) => ip.octets(),
    };
    let (sequence_and_port, interface) = ([0; 8], [0; 4]);
    [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &(libc::NLM_F_REQUEST as u16).to_ne_bytes(),
        &sequence_and_port,
        &[family as u8, libc::IPPROTO_TCP as u8, 0, 0],
        &ALL_STATES,
        &source.port().to_be_bytes(),
        &destination.port().to_be_bytes(),
        &padded(source),
        &padded(destination),
        &interface,
        &NO_COOKIE,
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{Shutdown, TcpListener, TcpStream};

    #[test]
    fn a_socket_has_its_user_only_while_it_is_open() {
        let own_user = Some(rustix::process::geteuid().as_raw());
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let local = listener.local_addr().unwrap();
        let client = TcpStream::connect(local).unwrap();
        let (_accepted, peer) = listener.accept().unwrap();
        assert_eq!(peer_user(peer, local).unwrap(), own_user);
        client.shutdown(Shutdown::Write).unwrap();
        assert_eq!(peer_user(peer, local).unwrap(), own_user);
        drop(client);
        // Another test's child process may hold a copy of the socket until it executes its program.
        while peer_user(peer, local).unwrap().is_some() {
            std::thread::yield_now();
        }
    }

    #[test]
    fn a_listener_on_the_peers_port_does_not_stand_for_the_peer() {
        let [one, other] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let found = peer_user(one.local_addr().unwrap(), other.local_addr().unwrap());
        assert_eq!(found.unwrap(), None);
    }
}
