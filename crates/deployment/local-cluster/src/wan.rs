//! Simulates the links between the regions of a local cluster: a router in its own network namespace delays every
//! packet and limits the bandwidth.
//!
//! All traffic from one region to another shares one queue, as on a leased line. Packets pass through a TUN device
//! to a relay process, because some kernels are built without `tc netem`.

use crate::LocalCluster;
use crate::links::{self, MTU_BYTES};
use crate::process::ProcessIdentity;
use rollout::ClusterError;
use rollout::system::run;
use rustix::process::Signal;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};
use topology::{HostName, Link, Topology};
use tun_rs::{DeviceBuilder, SyncDevice};

const DEVICE: &str = "wan";
/// The routing table that sends arriving packets to the relay.
const TABLE: &str = "100";
/// A router buffers this much traffic, and drops the rest.
const QUEUE_TIME_MAX: Duration = Duration::from_millis(100);
const START_TIMEOUT: Duration = Duration::from_secs(10);

type DelayedPacket = Reverse<(Instant, Vec<u8>)>;

pub(crate) fn namespace(directory: &Path) -> String {
    // No host can have this name.
    links::namespace(directory, &HostName("_wan".to_owned()))
}

/// Connects each site's bridge to the router, and starts the relay. Skips what exists.
pub(crate) fn create(cluster: &LocalCluster) -> Result<(), ClusterError> {
    let (directory, topology) = (cluster.directory(), cluster.topology());
    let router = namespace(directory);
    links::add_namespace(&router)?;
    let settings = [
        "net.ipv4.ip_forward=1",
        "net.ipv4.conf.all.rp_filter=0",
        "net.ipv4.conf.default.rp_filter=0",
    ];
    links::set_kernel_settings(&router, settings)?;
    let sites = topology.sites();
    for (index, site) in sites.iter().enumerate() {
        let (interface, gateway) = (format!("site{index}"), links::address_in(site, 253));
        let names = links::LinkNames::new(directory, index, &format!("r{index}"));
        if links::attach(&names, &router, &interface, &gateway.to_string())? {
            run(
                "ip",
                &["-n", &router, "rule", "add", "iif", &interface, "lookup", TABLE],
            )?;
        }
        for host in &site.hosts {
            let namespace = links::namespace(directory, &host.name);
            let settings = topology::link_settings(topology);
            // The DNS server listens on port 53 without root.
            let settings = settings
                .iter()
                .map(String::as_str)
                .chain(["net.ipv4.ip_unprivileged_port_start=53"]);
            links::set_kernel_settings(&namespace, settings)?;
            for other in sites.iter().filter(|other| other.hosts != site.hosts) {
                let network = format!("{}/24", links::address_in(other, 0));
                run(
                    "ip",
                    &[
                        "-n",
                        &namespace,
                        "route",
                        "replace",
                        &network,
                        "via",
                        &gateway.to_string(),
                    ],
                )?;
            }
        }
    }
    match relay_process(directory) {
        Some(_) => Ok(()),
        None => start_relay(directory, topology, &router),
    }
}

fn process_path(directory: &Path) -> PathBuf {
    directory.join("run").join("wan.json")
}

/// The relay, if it is running.
pub(crate) fn relay_process(directory: &Path) -> Option<ProcessIdentity> {
    let process: ProcessIdentity = serde_json::from_slice(&fs::read(process_path(directory)).ok()?).ok()?;
    process.is_alive().then_some(process)
}

pub(crate) fn stop_relay(directory: &Path) {
    relay_process(directory).inspect(|process| _ = process.signal(Signal::KILL));
    let _ = fs::remove_file(process_path(directory));
}

fn start_relay(directory: &Path, topology: &Topology, router: &str) -> Result<(), ClusterError> {
    let (program, link) = (&topology.programs.shanraq, topology.link());
    let log_path = directory.join("run").join("wan.log");
    let log = File::create(&log_path).map_err(|e| ClusterError::io("create", &log_path, e))?;
    // The relay runs at top priority, so that a busy CPU does not add delay.
    let mut child = Command::new("ip")
        .args(["netns", "exec", router, "nice", "-n", "-20"])
        .arg(program)
        .args(["cluster", "wan"])
        .arg(format!("--round-trip-ms={}", link.round_trip_ms))
        .arg(format!("--bandwidth-mbit={}", link.bandwidth_mbit))
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log)
        .process_group(0)
        .spawn()
        .map_err(|e| ClusterError::io("run", program, e))?;
    let (process, path) = (
        ProcessIdentity::from_pid(child.id().cast_signed()),
        process_path(directory),
    );
    let text = serde_json::to_string(&process).expect("a process identity serializes to JSON");
    fs::write(&path, text).map_err(|e| ClusterError::io("write", &path, e))?;
    let deadline = Instant::now() + START_TIMEOUT;
    while !run("ip", &["-n", router, "route", "show", "table", "all"])?
        .contains(&format!("default dev {DEVICE} "))
    {
        if !matches!(child.try_wait(), Ok(None)) || Instant::now() >= deadline {
            stop_relay(directory);
            return Err(ClusterError::Program {
                program: "the relay between the regions".to_owned(),
                status: "it did not start".to_owned(),
                output: fs::read_to_string(&log_path).unwrap_or_default(),
            });
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    Ok(())
}

/// Runs in the router's network namespace until the process is killed.
///
/// # Errors
/// The device or its route cannot be created, or the device fails.
pub fn relay(link: Link) -> Result<(), ClusterError> {
    let io_error = |action, error| ClusterError::io(action, Path::new(DEVICE), error);
    let tunnel = DeviceBuilder::new().name(DEVICE).build_sync();
    let tunnel = tunnel.map_err(|e| io_error("create the device", e))?;
    run(
        "ip",
        &[
            "link",
            "set",
            DEVICE,
            "mtu",
            &MTU_BYTES.to_string(),
            "txqueuelen",
            "10000",
            "up",
        ],
    )?;
    run(
        "ip",
        &["route", "replace", "default", "dev", DEVICE, "table", TABLE],
    )?;
    let (sender, receiver) = channel();
    let mut lines: HashMap<[u8; 6], Line> = HashMap::new();
    let mut packet = vec![0; MTU_BYTES];
    std::thread::scope(|scope| {
        scope.spawn(|| deliver(&tunnel, receiver));
        // The delivering thread ends when this is dropped.
        let sender = sender;
        loop {
            let length = tunnel.recv(&mut packet).map_err(|e| io_error("read from", e))?;
            // Each region is a /24. The kernel also sends IPv6 packets on a new device.
            let [version, _, _, _, _, _, _, _, _, _, _, _, a, b, c, _, d, e, f, ..] = packet[..length] else {
                continue;
            };
            let line = lines.entry([a, b, c, d, e, f]).or_default();
            if let Some(arrival) = line
                .send(link, length, Instant::now())
                .filter(|_| version >> 4 == 4)
            {
                let _ = sender.send(Reverse((arrival, packet[..length].to_vec())));
            }
        }
    })
}

/// One direction between two regions.
#[derive(Default)]
struct Line {
    /// When the last queued packet will have been sent.
    busy_until: Option<Instant>,
}

impl Line {
    /// Queues a packet, and returns when it arrives; `None` if it is dropped.
    fn send(&mut self, link: Link, bytes: usize, now: Instant) -> Option<Instant> {
        let start = self.busy_until.map_or(now, |busy_until| busy_until.max(now));
        if start - now > QUEUE_TIME_MAX {
            return None;
        }
        let sent =
            start + Duration::from_nanos(bytes as u64 * 8_000 / u64::from(link.bandwidth_mbit.max(1)) + 1);
        self.busy_until = Some(sent);
        Some(sent + Duration::from_millis(link.round_trip_ms.into()) / 2)
    }
}

fn deliver(tunnel: &SyncDevice, receiver: Receiver<DelayedPacket>) {
    let mut in_flight: BinaryHeap<DelayedPacket> = BinaryHeap::new();
    loop {
        while in_flight
            .peek()
            .is_some_and(|Reverse((arrival, _))| *arrival <= Instant::now())
        {
            let Reverse((_, packet)) = in_flight.pop().expect("the heap is not empty");
            // A packet that cannot be written is lost, as on a real link.
            let _ = tunnel.send(&packet);
        }
        let next = in_flight
            .peek()
            .map(|Reverse((arrival, _))| arrival.saturating_duration_since(Instant::now()));
        match receiver.recv_timeout(next.unwrap_or(Duration::from_secs(60))) {
            Ok(packet) => in_flight.push(packet),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_queue_behind_each_other_until_the_buffer_is_full() {
        let link = Link {
            round_trip_ms: 100,
            bandwidth_mbit: 8,
            ..Link::default()
        };
        let (mut line, now) = (Line::default(), Instant::now());
        let arrivals = std::iter::from_fn(|| line.send(link, 10_000, now));
        let arrivals_ms: Vec<u128> = arrivals.map(|arrival| (arrival - now).as_millis()).collect();
        assert_eq!(arrivals_ms, [60, 70, 80, 90, 100, 110, 120, 130, 140, 150]);
    }
}
