//! Renders a host's kernel settings for `/etc/sysctl.d`.

use super::{HEADER, root_file};
use crate::files::RenderedFile;
use crate::{Machine, Topology};

/// The size of a huge page on x86-64 and on most arm64 kernels.
const HUGE_PAGE_MIB: u64 = 2;

/// The sysctl file of a host.
///
/// Dirty pages are written back continuously. By default the kernel collects them for half a minute and
/// writes them at once, which delays every WAL flush. PostgreSQL uses huge pages if the kernel allows them;
/// overcommitted ones are taken from free memory when it starts and are not reserved otherwise. CUBIC
/// replaces BBR, the default of some kernels, because BBR relies on an outdated round-trip time for ten
/// seconds. `tcp_rto_max_ms` is not set, because it does not speed up etcd's recovery after a partition.
pub fn file(topology: &Topology, machine: Machine) -> RenderedFile {
    let pages = shared_memory_mib(machine) / HUGE_PAGE_MIB;
    let mut text = format!(
        "# {HEADER}
# Data goes to the disk in small parts all the time, so that no flush of a log waits behind half a minute of it.
vm.dirty_background_bytes = 1048576
vm.dirty_writeback_centisecs = 20
# PostgreSQL's shared memory may lie in huge pages. None is set aside.
vm.nr_overcommit_hugepages = {pages}
# With BBR, which some kernels choose, writes stand still for up to ten seconds when a line becomes slow.
net.ipv4.tcp_congestion_control = cubic
"
    );
    for setting in link_settings(topology) {
        text += &format!("{}\n", setting.replace('=', " = "));
    }
    root_file("sysctl/shanraq.conf", text)
}

/// The TCP settings for the link between regions, each as `name=value`; empty without regions.
///
/// One connection carries all WAL, so its buffers must hold two round trips of the link's bandwidth. Without
/// `tcp_slow_start_after_idle = 0`, a burst after a pause would need several round trips instead of one.
/// `tcp_notsent_lowat` keeps a backlog out of these buffers, where it would delay PostgreSQL's keepalive messages
/// beyond their timeout on a slow or capped link.
pub fn link_settings(topology: &Topology) -> Vec<String> {
    let link = topology.link();
    let in_flight_bytes = u64::from(link.bandwidth_mbit) * u64::from(link.round_trip_ms) * 125;
    let buffer_bytes = (2 * in_flight_bytes).clamp(6 << 20, 256 << 20);
    let settings = [
        format!("net.ipv4.tcp_rmem=4096 131072 {buffer_bytes}"),
        format!("net.ipv4.tcp_wmem=4096 16384 {buffer_bytes}"),
        "net.ipv4.tcp_slow_start_after_idle=0".to_owned(),
        "net.ipv4.tcp_notsent_lowat=262144".to_owned(),
    ];
    settings.into_iter().filter(|_| topology.has_regions()).collect()
}

/// An upper bound on PostgreSQL's shared memory: the buffers, a sixteenth more for their bookkeeping, and WAL
/// buffers, connections and locks.
fn shared_memory_mib(machine: Machine) -> u64 {
    let buffers = machine.postgres_sizes().shared_buffers_mib;
    buffers + buffers / 16 + 256
}
