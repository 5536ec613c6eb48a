//! Reconciles a host's firewall with the topology: enabled and loaded with `[network]`, absent without it.
//!
//! An active systemd unit does not mean that the rules are loaded: `nft flush ruleset` leaves it active.
//! The check therefore loads the rules file into an empty network namespace and compares the result with the
//! kernel's table.

use crate::Systemd;
use crate::host_manager::run_locally;
use crate::{ClusterError, HostManager, RemoteStatus};
use batch_hash::sha256_hex;
use serde::Serialize;
use std::fmt;
use topology::{Host, Topology};

/// Prints a [`FirewallState`] and changes nothing. `$1` is the host's configuration directory, as in every
/// script of this module. `$2`, if given, is the SHA-256 that the rules file must have.
const CHECK_SCRIPT: &str = r#"set -eu
PATH="$PATH:/usr/sbin"
list="nft --stateless list table inet shanraq_firewall"
command -v nft > /dev/null || { echo not_loaded; exit; }
tables=$(nft list tables)
echo "$tables" | grep -qx "table inet shanraq_firewall" || { echo not_loaded; exit; }
[ -f "$1/nftables.conf" ] || { echo differs; exit; }
[ -z "${2:-}" ] || [ "$(sha256sum < "$1/nftables.conf")" = "$2  -" ] || { echo differs; exit; }
wanted=$(unshare --net sh -c "nft -f $1/nftables.conf && $list")
[ "$($list)" = "$wanted" ] || { echo differs; exit; }
systemctl --quiet is-enabled shanraq-firewall.service || { echo not_enabled; exit; }
echo active"#;

/// Enables and loads the firewall. The reload handles a unit that is already active, and replaces the rules
/// atomically.
const LOAD_SCRIPT: &str = r#"set -eu
[ -x /usr/sbin/nft ] || { echo "the [network] firewall needs the nftables package; install it on this host" >&2; exit 1; }
systemctl daemon-reload
systemctl --quiet enable "$1/systemd/shanraq-firewall.service"
systemctl start shanraq-firewall.service
systemctl reload shanraq-firewall.service"#;

/// Removes the firewall, and prints `removed` if there was one. The table may have been loaded without its
/// unit.
const REMOVE_SCRIPT: &str = r#"set -eu
[ -f "$1/systemd/shanraq-firewall.service" ] || exit 0
PATH="$PATH:/usr/sbin"
if [ -L /etc/systemd/system/shanraq-firewall.service ] || systemctl --quiet is-enabled shanraq-firewall.service; then
    systemctl stop shanraq-firewall.service
    systemctl --quiet disable shanraq-firewall.service
fi
! command -v nft > /dev/null || nft "add table inet shanraq_firewall; delete table inet shanraq_firewall"
rm -f "$1/nftables.conf" "$1/systemd/shanraq-firewall.service"
echo removed"#;

/// The state of a host's firewall.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FirewallState {
    /// The kernel has the rules from the host's file and will load them again at boot.
    Active,
    NotLoaded,
    /// The kernel's rules differ from the file, or the file differs from the topology.
    Differs,
    /// The rules are loaded, but will not be after a reboot.
    NotEnabled,
    /// The check could not run on the host.
    Unknown,
}

impl fmt::Display for FirewallState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Active => "the firewall is active",
            Self::NotLoaded => "the firewall is not loaded",
            Self::Differs => "the loaded firewall differs from nftables.conf or from the topology",
            Self::NotEnabled => "the firewall is not enabled, so a reboot removes it",
            Self::Unknown => "the firewall could not be checked",
        })
    }
}

/// Runs a script as root on one host, with the directory of its files as `$1`.
type Shell<'a> = &'a dyn Fn(&str) -> Result<String, ClusterError>;

fn check_state(shell: Shell<'_>) -> Result<FirewallState, ClusterError> {
    // A login shell may print other lines first.
    Ok(match shell(CHECK_SCRIPT)?.lines().last() {
        Some("active") => FirewallState::Active,
        Some("not_loaded") => FirewallState::NotLoaded,
        Some("differs") => FirewallState::Differs,
        Some("not_enabled") => FirewallState::NotEnabled,
        _ => FirewallState::Unknown,
    })
}

/// Loads or removes the firewall as needed, and returns a description of the change, if any. `unit_changed`
/// forces a reload; changed rules are found by the check.
fn reconcile(
    shell: Shell<'_>,
    host_name: &str,
    is_wanted: bool,
    unit_changed: bool,
) -> Result<Option<String>, ClusterError> {
    if !is_wanted {
        let is_removed = shell(REMOVE_SCRIPT)?.trim_end().ends_with("removed");
        return Ok(is_removed
            .then(|| format!("{host_name}: the firewall is removed because the topology has no [network]")));
    }
    if !unit_changed && check_state(shell)? == FirewallState::Active {
        return Ok(None);
    }
    shell(LOAD_SCRIPT)?;
    match check_state(shell)? {
        state @ FirewallState::Active => Ok(Some(format!("{host_name}: {state}"))),
        state => Err(ClusterError::Refused(format!(
            "{host_name}: {state}, although its unit was started; see `journalctl --unit shanraq-firewall` on that host"
        ))),
    }
}

fn config_directory_arg(host: &Host) -> [String; 1] {
    [host.directories.config.display().to_string()]
}

/// Enables and loads the firewall on this machine, which is `host`, or removes it if the topology no longer
/// has one. Returns a description of the change.
///
/// # Errors
/// A systemd or nftables command fails, or the rules are not in the kernel afterwards.
pub fn install_firewall(topology: &Topology, host: &Host) -> Result<Option<String>, ClusterError> {
    let shell = |script: &str| run_locally(host, script, &config_directory_arg(host), &[]);
    reconcile(&shell, &host.name.0, topology.network.is_some(), true)
}

/// Like [`install_firewall`], for a host of a running cluster. A local cluster has no firewall.
pub(crate) fn apply(
    host_manager: &dyn HostManager,
    topology: &Topology,
    host: &Host,
    unit_changed: bool,
) -> Result<Option<String>, ClusterError> {
    if !host_manager.manages_firewall() {
        return Ok(None);
    }
    let shell = |script: &str| host_manager.run(host, script, &config_directory_arg(host), &[]);
    reconcile(&shell, &host.name.0, topology.network.is_some(), unit_changed)
}

/// Compares a host's firewall with the topology's rules, and changes nothing.
pub(crate) fn check(
    host_manager: &dyn HostManager,
    topology: &Topology,
    host: &Host,
) -> Result<FirewallState, ClusterError> {
    let rules = topology::firewall_rules(topology, host).unwrap_or_default();
    let ([directory], hash) = (config_directory_arg(host), sha256_hex(rules.as_bytes()));
    check_state(&|script| host_manager.run(host, script, &[directory.clone(), hash.clone()], &[]))
}

/// Adds each host's firewall state to the status, if the topology has `[network]`. Like `cluster apply`, this
/// needs root on each host. A host that cannot be checked produces only a warning, because the rest of the
/// status needs no login.
pub fn check_firewalls(topology: &Topology, status: &mut RemoteStatus) {
    if topology.network.is_none() {
        return;
    }
    let check_host = |host| check(&Systemd, topology, host);
    let results: Vec<_> = std::thread::scope(|scope| {
        let threads = topology
            .machines()
            .map(|host| scope.spawn(move || (host, check_host(host))));
        let threads: Vec<_> = threads.collect();
        threads
            .into_iter()
            .map(|it| it.join().expect("a check does not panic"))
            .collect()
    });
    for (host, result) in results {
        let state = *result.as_ref().unwrap_or(&FirewallState::Unknown);
        let name = &host.name;
        match (state, result) {
            (FirewallState::Active, _) => {}
            (_, Err(error)) => status.warnings.push(format!("{name}: {state}: {error}")),
            (FirewallState::Unknown, _) => status.warnings.push(format!("{name}: {state}")),
            _ => status
                .problems
                .push(format!("{name}: {state}; run `shanraq cluster apply`")),
        }
        let hosts = status.hosts.iter_mut();
        hosts
            .filter(|it| it.name == *name)
            .for_each(|it| it.firewall = Some(state));
    }
    status.healthy = status.problems.is_empty();
}
