//! Simulates an impaired link: packets from one host to another pass through this process, which drops some
//! and delays the rest.
//!
//! `tc netem` could do this, but some kernels are built without it. A TUN device and a host route bring
//! packets here, and a raw socket sends them on. The device and the route disappear with the process, so the
//! link recovers however the process ends. Packets stay in order, so a delayed one also delays those behind
//! it.

use crate::Impairment;
use rollout::ClusterError;
use rollout::system::run;
use socket2::{Domain, Protocol, SockAddr, Socket, Type};
use std::hash::{BuildHasher, RandomState};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::Path;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::time::{Duration, Instant};
use tun_rs::{DeviceBuilder, SyncDevice};

/// The MTU of a veth; larger packets would be rejected when sent.
const MTU_BYTES: u16 = 1500;
/// The queue limit, the same as netem's; excess packets are dropped. A longer queue would delay all traffic
/// for seconds behind a bulk transfer.
const QUEUED_PACKETS_MAX: usize = 1_000;

type DelayedPacket = (Instant, Vec<u8>);

/// Runs in the sender's network namespace until the process is killed. The impairment is active once the
/// route exists.
///
/// # Errors
/// The device, the route or the socket cannot be created, or fails later.
pub fn relay(
    device: &str,
    interface: &str,
    to: Ipv4Addr,
    impairment: &Impairment,
) -> Result<(), ClusterError> {
    let io_error = |action, error| ClusterError::io(action, Path::new(device), error);
    let socket = Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::from(255)))
        .map_err(|e| io_error("open a raw socket for", e))?;
    socket
        .bind_device(Some(interface.as_bytes()))
        .map_err(|e| io_error("bind a raw socket for", e))?;
    let tunnel = DeviceBuilder::new()
        .name(device)
        .build_sync()
        .map_err(|e| io_error("create the device", e))?;
    let mtu = MTU_BYTES.to_string();
    run("ip", &["link", "set", device, "mtu", &mtu, "up"])?;
    // Without an explicit source, packets would not carry the host's address.
    let source = interface_address(interface)?;
    let route = [
        "route",
        "replace",
        &format!("{to}/32"),
        "dev",
        device,
        "src",
        &source,
    ];
    run("ip", &route)?;
    let (sender, receiver) = sync_channel(QUEUED_PACKETS_MAX);
    std::thread::scope(|scope| {
        let sender_thread = scope.spawn(move || send_packets(&socket, to, receiver));
        let read_result = read_and_delay_packets(&tunnel, impairment, &sender);
        drop(sender);
        let send_result = sender_thread.join().expect("the sender thread does not panic");
        read_result.map_err(|e| io_error("read from", e))?;
        send_result.map_err(|e| io_error("forward packets from", e))
    })
}

fn interface_address(interface: &str) -> Result<String, ClusterError> {
    let text = run("ip", &["-4", "-o", "address", "show", "dev", interface])?;
    let mut words = text.split_whitespace().skip_while(|word| *word != "inet");
    let address = words.nth(1).and_then(|word| word.split('/').next());
    address.map(str::to_owned).ok_or_else(|| {
        let problem = format!("{interface} has no address");
        ClusterError::Refused(problem)
    })
}

fn read_and_delay_packets(
    tunnel: &SyncDevice,
    impairment: &Impairment,
    sender: &SyncSender<DelayedPacket>,
) -> std::io::Result<()> {
    let mut rng = XorShift(RandomState::new().hash_one(0));
    let mut send_at = Instant::now();
    let mut packet = vec![0; usize::from(MTU_BYTES)];
    loop {
        let length = tunnel.recv(&mut packet)?;
        // Ignore the IPv6 packets that the kernel sends on a new device.
        let is_ipv4 = packet[..length].first().is_some_and(|byte| byte >> 4 == 4);
        if !is_ipv4 {
            continue;
        }
        if rng.next_below(1_000_000) < u64::from(impairment.loss_ppm) {
            continue;
        }
        let jitter = rng.next_below(2 * u64::from(impairment.jitter_us) + 1);
        let delay_us = u64::from(impairment.delay_us) + jitter;
        let delay = Duration::from_micros(delay_us.saturating_sub(u64::from(impairment.jitter_us)));
        send_at = send_at.max(Instant::now() + delay);
        match sender.try_send((send_at, packet[..length].to_vec())) {
            Ok(()) | Err(TrySendError::Full(_)) => {}
            Err(TrySendError::Disconnected(_)) => return Ok(()),
        }
    }
}

fn send_packets(socket: &Socket, to: Ipv4Addr, receiver: Receiver<DelayedPacket>) -> std::io::Result<()> {
    let to = SockAddr::from(SocketAddrV4::new(to, 0));
    for (send_at, packet) in receiver {
        std::thread::sleep(send_at.saturating_duration_since(Instant::now()));
        match socket.send_to(&packet, &to) {
            Ok(_) => {}
            // A partition on top of the impairment drops the packet; keep relaying.
            Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Marsaglia's xorshift generator, which is random enough for packet loss.
struct XorShift(u64);

impl XorShift {
    fn next_below(&mut self, bound: u64) -> u64 {
        self.0 |= u64::from(self.0 == 0);
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % bound
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loss_rate_is_close_to_the_requested_rate() {
        let mut rng = XorShift(7);
        let lost = (0..100_000)
            .filter(|_| rng.next_below(1_000_000) < 10_000)
            .count();
        assert!((800..1_200).contains(&lost), "{lost} of 100,000 at 1 %");
    }
}
