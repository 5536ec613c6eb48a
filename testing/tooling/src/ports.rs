//! Allocates ports for test servers, so that concurrent test processes never get the same port.
//!
//! A port is chosen some time before its server binds it. Meanwhile it is reserved by binding an abstract
//! Unix socket with a well-known name, which the kernel releases when the process exits for any reason.

use std::net::{Ipv4Addr, TcpListener};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Mutex;

/// How many ports a process reserves at a time.
const BLOCK_SIZE: u16 = 25;
/// The range in which blocks start. It lies below the kernel's ephemeral port range.
const PORT_RANGE: std::ops::Range<u16> = 12_000..32_000;

/// A block of ports reserved by this process.
struct PortBlock {
    /// Holds the reservation against other processes.
    _reservation: UnixDatagram,
    next: u16,
    end: u16,
}

/// Reserves `count` consecutive ports that are unused on every address, and returns the first. Each call
/// returns new ports.
///
/// # Panics
/// If `count` exceeds 25 or no ports are left.
#[must_use]
pub fn reserve(count: u16) -> u16 {
    static RESERVED_BLOCKS: Mutex<Vec<PortBlock>> = Mutex::new(Vec::new());
    assert!(
        count <= BLOCK_SIZE,
        "at most {BLOCK_SIZE} consecutive ports can be reserved"
    );
    let mut blocks = RESERVED_BLOCKS.lock().expect("the port lock is not poisoned");
    if blocks.last().is_none_or(|last| last.end - last.next < count) {
        let new_block = PORT_RANGE
            .step_by(usize::from(BLOCK_SIZE))
            .find_map(try_reserve_block);
        blocks.push(new_block.expect("some ports are free"));
    }
    let block = blocks.last_mut().expect("a block was reserved");
    block.next += count;
    block.next - count
}

/// A loopback address with a reserved port, which stays free while its server restarts.
#[must_use]
pub fn address() -> String {
    format!("127.0.0.1:{}", reserve(1))
}

fn try_reserve_block(first: u16) -> Option<PortBlock> {
    let name = SocketAddr::from_abstract_name(format!("ports-for-tests-{first}")).expect("the name is short");
    let reservation = UnixDatagram::bind_addr(&name).ok()?;
    let end = first + BLOCK_SIZE;
    (first..end).all(is_free).then_some(PortBlock {
        _reservation: reservation,
        next: first,
        end,
    })
}

fn is_free(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_port_is_reserved_twice_or_while_it_is_in_use() {
        let mut ports: Vec<u16> = (0..50).map(|_| reserve(3)).collect();
        ports.sort_unstable();
        assert!(ports.windows(2).all(|pair| pair[1] - pair[0] >= 3));
        let block_start = ports[0] - (ports[0] - PORT_RANGE.start) % BLOCK_SIZE;
        assert!(
            try_reserve_block(block_start).is_none(),
            "a block cannot be reserved twice"
        );
        assert!(is_free(ports[0]));
        let _listener = TcpListener::bind((Ipv4Addr::new(127, 0, 0, 3), ports[0])).unwrap();
        assert!(!is_free(ports[0]));
    }
}
