//! Impairs network links between hosts by starting, listing and stopping relay processes ([`crate::relay`]).

use crate::LocalCluster;
use crate::links::require_namespaces;
use crate::process::ProcessIdentity;
use rollout::ClusterError;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use topology::{Host, HostName};

/// How long a relay may take to create its route, or to exit after SIGKILL.
const RELAY_TIMEOUT: Duration = Duration::from_secs(10);

/// The packet loss and delay of a link, in one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Impairment {
    /// Packet loss, in parts per million.
    pub loss_ppm: u32,
    /// Packet delay, in microseconds.
    pub delay_us: u32,
    /// The maximum deviation from that delay in either direction, in microseconds.
    pub jitter_us: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ImpairedLink {
    /// The sending host.
    pub from: HostName,
    /// The receiving host.
    pub to: HostName,
    /// The loss and delay.
    pub impairment: Impairment,
    /// The relay process.
    process: ProcessIdentity,
}

impl ImpairedLink {
    /// Whether the impairment is still in effect.
    pub fn is_active(&self) -> bool {
        self.process.is_alive()
    }
}

impl fmt::Display for Impairment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |us: u32| f64::from(us) / 1_000.0;
        let percent = f64::from(self.loss_ppm) / 10_000.0;
        write!(
            f,
            "{percent}% loss, {} ms ± {} ms delay",
            ms(self.delay_us),
            ms(self.jitter_us)
        )
    }
}

/// Impairs the traffic from one host to another, replacing any earlier impairment of that link.
///
/// # Errors
/// The hosts have no network namespaces or are not two distinct known hosts, a value is invalid, or the relay
/// fails to start.
pub fn impair(
    cluster: &LocalCluster,
    from: &HostName,
    to: &HostName,
    impairment: Impairment,
) -> Result<(), ClusterError> {
    require_namespaces(cluster.topology())?;
    let (from, to) = (cluster.topology().host(from)?, cluster.topology().host(to)?);
    if from.name == to.name {
        let problem = format!("{} has no link to itself; name two different hosts", to.name);
        return Err(ClusterError::Refused(problem));
    }
    if impairment.loss_ppm > 1_000_000 {
        return Err(ClusterError::field("loss", "must be between 0 and 100%"));
    }
    if impairment.jitter_us > impairment.delay_us {
        let problem = "must not be greater than the delay: a packet cannot arrive before it is sent";
        return Err(ClusterError::field("jitter", problem));
    }
    let mut links = impaired_links(cluster.directory())?;
    let is_this_link = |link: &ImpairedLink| link.from == from.name && link.to == to.name;
    for link in links.iter().filter(|link| is_this_link(link)) {
        stop_relay(link)?;
    }
    links.retain(|link| !is_this_link(link));
    write_links(cluster.directory(), &links)?;
    let process = start_relay(cluster, from, to, impairment)?;
    links.push(ImpairedLink {
        from: from.name.clone(),
        to: to.name.clone(),
        impairment,
        process,
    });
    write_links(cluster.directory(), &links)
}

/// Removes all impairments.
pub(crate) fn clear_impairments(directory: &Path) -> Result<(), ClusterError> {
    for link in impaired_links(directory)? {
        stop_relay(&link)?;
    }
    write_links(directory, &[])
}

pub(crate) fn impaired_links(directory: &Path) -> Result<Vec<ImpairedLink>, ClusterError> {
    let path = links_path(directory);
    match fs::read_to_string(&path) {
        Ok(text) => {
            serde_json::from_str(&text).map_err(|error| ClusterError::damaged(&path, error.to_string()))
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(ClusterError::io("read", &path, error)),
    }
}

fn links_path(directory: &Path) -> PathBuf {
    directory.join("run").join("bad-lines.json")
}

fn write_links(directory: &Path, links: &[ImpairedLink]) -> Result<(), ClusterError> {
    let path = links_path(directory);
    let text = serde_json::to_string(links).expect("links serialize to JSON");
    fs::write(&path, text).map_err(|e| ClusterError::io("write", &path, e))
}

fn start_relay(
    cluster: &LocalCluster,
    from: &Host,
    to: &Host,
    impairment: Impairment,
) -> Result<ProcessIdentity, ClusterError> {
    let hosts = &cluster.topology().hosts;
    let host_index = hosts.iter().position(|host| host.name == to.name).unwrap_or(0);
    let device = format!("bad{host_index}");
    let program = &cluster.topology().programs.shanraq;
    // Run at top priority, so that a busy CPU does not add delay.
    let arguments = [
        "-n".to_owned(),
        "-20".to_owned(),
        program.to_string_lossy().into_owned(),
        "cluster".to_owned(),
        "relay".to_owned(),
        format!("--device={device}"),
        format!("--interface={}", from.interface),
        format!("--to={}", to.address),
        format!("--loss-ppm={}", impairment.loss_ppm),
        format!("--delay-us={}", impairment.delay_us),
        format!("--jitter-us={}", impairment.jitter_us),
    ];
    let log_path = from.directories.log.join("relay.log");
    let log = File::create(&log_path).map_err(|e| ClusterError::io("create", &log_path, e))?;
    let mut command = cluster.command_on(from, "root", Path::new("nice"), &arguments);
    let mut child = command
        .stderr(log)
        .process_group(0)
        .spawn()
        .map_err(|e| ClusterError::io("run", program, e))?;
    let deadline = Instant::now() + RELAY_TIMEOUT;
    loop {
        let exit_status = child
            .try_wait()
            .map_err(|e| ClusterError::io("wait for", program, e))?;
        if exit_status.is_some() || Instant::now() >= deadline {
            let _ = child.kill();
            let status = child
                .wait()
                .map_err(|e| ClusterError::io("wait for", program, e))?;
            return Err(ClusterError::Program {
                program: format!("the relay from {} to {}", from.name, to.name),
                status: status.to_string(),
                output: fs::read_to_string(&log_path)
                    .unwrap_or_default()
                    .trim()
                    .to_owned(),
            });
        }
        let namespace = crate::namespace(cluster.directory(), &from.name);
        let routes = rollout::system::run("ip", &["-n", &namespace, "route", "show"])?;
        let process = ProcessIdentity::from_pid(child.id().cast_signed());
        if let (true, Some(process)) = (routes.contains(&format!("dev {device} ")), process) {
            return Ok(process);
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn stop_relay(link: &ImpairedLink) -> Result<(), ClusterError> {
    link.process.signal(Signal::KILL);
    let deadline = Instant::now() + RELAY_TIMEOUT;
    while link.is_active() {
        if Instant::now() >= deadline {
            let text = format!("the relay from {} to {}", link.from, link.to);
            return Err(ClusterError::StillRunning(text));
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    Ok(())
}
