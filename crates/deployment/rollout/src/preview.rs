//! Shows how hosts differ from their topology, and what a command would restart. It must change nothing, neither on
//! a host nor in the secrets directory.

use crate::apply::{Rollout, lock_secrets_dir};
use crate::host_manager::{run_locally, run_to_completion};
use crate::patroni_config::{self, Mode};
use crate::remote_status::require_healthy;
use crate::upgrade::binary_version;
use crate::{ClusterError, FirewallState, HostManager, firewall, plan};
use batch_hash::sha256_hex;
use std::collections::BTreeSet;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;
use tempfile::TempDir;
use topology::{
    Host, HostName, Machine, PASSWORDS_FILE, ProcessKind, ReloadAction, RenderedFile, Secrets, Topology,
    render,
};

/// Prints one line per file: `missing`, `staged` or `ok`, and its owner, mode and digest. `$1` is the configuration
/// directory, and the rest are the files.
const DESCRIBE_FILES: &str = r#"set -eu
directory="$1"
shift
for file; do
    if [ ! -f "$directory/$file" ]; then echo missing; continue; fi
    [ -f "$directory/next/.tls" ] && [ -f "$directory/next/$file" ] && state=staged || state=ok
    echo "$state $(stat -c "%U %a" "$directory/$file") $(sha256sum < "$directory/$file")"
done"#;
/// Prints the lines in which standard input differs from the file `$1`.
const DIFF_FILE: &str = r#"diff --unified=0 "$1" - | tail -n +3"#;
/// Lists the directories below `$1` in which users other than the owner can replace files.
const OPEN_DIRECTORIES: &str = r#"find "$1" -type d -perm /022 -printf "%p has mode %m\n""#;
const DIGEST_FILE: &str = r#"sha256sum < "$1""#;

/// Runs a script on a host, with arguments and input.
type Shell<'a> = &'a dyn Fn(&str, &[String], &[u8]) -> Result<String, ClusterError>;

/// The files of a host that differ from the rendered ones.
#[derive(Default)]
struct ChangedFiles {
    paths: Vec<PathBuf>,
    lines: Vec<String>,
}

/// What `cluster apply` would change and restart, as lines for a terminal. Empty if the hosts match the topology.
///
/// # Errors
/// The topology has pods, the secrets are missing, a host is unreachable, or a host would lose a data key.
pub fn apply(
    topology: &Topology,
    secrets_dir: &Path,
    host_manager: &dyn HostManager,
) -> Result<Vec<String>, ClusterError> {
    topology.require_no_pods()?;
    let mut topology = topology.clone();
    let (secrets, copy) = copy_secrets(&mut topology, secrets_dir)?;
    let (mut lines, mut changes) = (Vec::new(), Vec::new());
    for host in topology.machines() {
        let files = render(&topology, host, Machine::measure(secrets_dir)?, &secrets);
        host_manager.check_change(&topology, host, &files)?;
        let changed = compare(
            &|script, args, input| host_manager.run(host, script, args, input),
            host,
            &files,
        )?;
        lines.extend(changed.lines);
        changes.push((host, changed.paths));
        if host_manager.manages_firewall() {
            lines.extend(firewall_change(&topology, host, host_manager)?);
        }
    }
    if plan::changes_file(&changes, PASSWORDS_FILE) {
        lines.push("the PostgreSQL role passwords would be set".to_owned());
    }
    let (etcd, copied_dir) = (topology.etcd_clusters(), copy.path().join("secrets"));
    let rollout = Rollout::observe(&topology, &etcd, &copied_dir, &secrets, host_manager, changes)?;
    let steps = rollout.steps();
    lines.extend(steps.filter_map(|step| describe(step.host, step.kind, step.action)));
    // The files' differences are worth showing while etcd is down.
    let drift = patroni_config::reconcile(&topology, &copied_dir, &secrets, Mode::Preview);
    lines.extend(
        drift
            .map(|it| [it.differences, it.skipped].concat())
            .unwrap_or_else(|error| vec![format!("Patroni's settings cannot be compared: {error}")]),
    );
    Ok(lines)
}

fn describe(host: &Host, kind: ProcessKind, action: ReloadAction) -> Option<String> {
    match action {
        ReloadAction::Automatic => None,
        ReloadAction::Reload => Some(format!("{}/{kind} would reload", host.name)),
        ReloadAction::Restart => Some(format!("{}/{kind} would restart", host.name)),
    }
}

/// Like [`apply`], and also the differences that only `cluster upgrade` or the operator removes.
///
/// # Errors
/// As [`apply`].
pub fn drift(
    topology: &Topology,
    secrets_dir: &Path,
    host_manager: &dyn HostManager,
) -> Result<Vec<String>, ClusterError> {
    let mut lines = apply(topology, secrets_dir, host_manager)?;
    let digest = |host| Ok((host, binary_digest(topology, host, host_manager)?));
    let binaries: Vec<(&Host, String)> = topology
        .machines()
        .map(digest)
        .collect::<Result<_, ClusterError>>()?;
    if binaries
        .iter()
        .map(|(_, digest)| digest)
        .collect::<BTreeSet<_>>()
        .len()
        > 1
    {
        let describe = |(host, digest): &(&Host, String)| {
            format!(
                "{}: the binaries differ; this one has SHA-256 {digest}",
                host.name
            )
        };
        lines.extend(binaries.iter().map(describe));
    }
    for host in topology.machines() {
        let directory = host.directories.config.display().to_string();
        let output = host_manager.run(host, OPEN_DIRECTORIES, std::slice::from_ref(&directory), &[])?;
        let open = output.lines().filter(|line| line.starts_with(&directory));
        lines
            .extend(open.map(|line| format!("{}: {}; run chmod go-w on it", host.name, line.escape_debug())));
    }
    lines.extend(package_restarts(topology, None, host_manager)?);
    Ok(lines)
}

/// The files that `cluster install --start` would write on this machine, which is `host`.
///
/// # Errors
/// A file cannot be read.
pub fn install(host: &Host, files: &[RenderedFile]) -> Result<Vec<String>, ClusterError> {
    Ok(compare(
        &|script, args, input| run_locally(host, script, args, input),
        host,
        files,
    )?
    .lines)
}

/// What `cluster upgrade --packages` would restart.
///
/// # Errors
/// A host is unreachable.
pub fn package_restarts(
    topology: &Topology,
    primary: Option<&HostName>,
    host_manager: &dyn HostManager,
) -> Result<Vec<String>, ClusterError> {
    let mut lines = Vec::new();
    for host in plan::machines(topology, primary) {
        let services = plan::package_services(topology, host);
        for kind in host_manager.services_with_replaced_binary(host, &services)? {
            let line = describe(host, kind, plan::package_action(kind));
            lines.extend(line.map(|line| format!("{line}, because its package was updated")));
        }
    }
    Ok(lines)
}

/// What `cluster upgrade --program` would do, in its order.
///
/// # Errors
/// The cluster is unhealthy, the binary cannot be read, or a host is unreachable.
pub fn upgrade(
    topology: &Topology,
    secrets_dir: &Path,
    host_manager: &dyn HostManager,
    new_binary: &Path,
) -> Result<Vec<String>, ClusterError> {
    binary_version(new_binary)?;
    let bytes = std::fs::read(new_binary).map_err(|error| ClusterError::io("read", new_binary, error))?;
    let (new_digest, status) = (sha256_hex(&bytes), require_healthy(topology, secrets_dir)?);
    let mut lines = vec![
        "the services would get this release's command lines".to_owned(),
        "the schemas would be migrated, if the new binary has newer ones".to_owned(),
    ];
    for host in plan::machines(topology, status.writer.as_ref()) {
        let name = &host.name;
        lines.push(match binary_digest(topology, host, host_manager)? == new_digest {
            true => format!("{name}: has this binary already"),
            false => format!("{name}: would get the new binary"),
        });
        if plan::hands_over(topology, Some(name) == status.writer.as_ref()) {
            lines.push(format!("{name}: the writer would hand over"));
        }
        let services = plan::binary_services(topology, host).into_iter();
        lines.extend(services.map(|kind| format!("{name}/{kind} would restart")));
    }
    Ok(lines)
}

/// Opens a copy of the secrets in memory, because opening them generates missing ones and renews certificates.
///
/// # Errors
/// The directory has no secrets, or they cannot be read.
pub fn read_secrets(topology: &mut Topology, secrets_dir: &Path) -> Result<Secrets, ClusterError> {
    copy_secrets(topology, secrets_dir).map(|(secrets, _)| secrets)
}

fn copy_secrets(topology: &mut Topology, secrets_dir: &Path) -> Result<(Secrets, TempDir), ClusterError> {
    let _lock = lock_secrets_dir(secrets_dir)?;
    let memory = Path::new("/dev/shm");
    let copy = tempfile::tempdir_in(memory).map_err(|error| ClusterError::io("write", memory, error))?;
    let target = copy.path().join("secrets");
    let created = std::fs::DirBuilder::new().mode(0o700).create(&target);
    created.map_err(|error| ClusterError::io("create", &target, error))?;
    let mut command = Command::new("cp");
    command.args(["-RLp", "--"]);
    let unreadable = |error: std::io::Error| ClusterError::io("read", secrets_dir, error);
    for entry in std::fs::read_dir(secrets_dir).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        // No rendered file needs the account keys, and this may be a link to the store that the nodes are writing.
        if entry.file_name() != account_keys::DEFAULT_DIRECTORY {
            command.arg(entry.path());
        }
    }
    run_to_completion(command.arg(&target), "cp", &[])?;
    let (secrets, _) = Secrets::open_for(topology, &target, SystemTime::now())?;
    Ok((secrets, copy))
}

fn compare(shell: Shell<'_>, host: &Host, files: &[RenderedFile]) -> Result<ChangedFiles, ClusterError> {
    let directory = &host.directories.config;
    let args = std::iter::once(directory).chain(files.iter().map(|file| &file.path));
    let output = shell(
        DESCRIBE_FILES,
        &args.map(|path| path.display().to_string()).collect::<Vec<_>>(),
        &[],
    )?;
    // A login shell may print other lines first.
    let states: Vec<&str> = output.lines().rev().take(files.len()).collect();
    let mut changed = ChangedFiles::default();
    for (index, file) in files.iter().enumerate() {
        let state = states.get(files.len() - 1 - index).copied().unwrap_or_default();
        let (owner, mode) = (file.owner.as_str(), format!("{:o}", file.mode));
        let mut differing_lines = String::new();
        let difference = match state.split(' ').collect::<Vec<_>>()[..] {
            [_, _, _, digest, ..] if digest != sha256_hex(file.text.as_bytes()) => {
                // Whatever other users may not read is a secret, and certificates say nothing to a reader.
                if file.mode & 0o004 != 0 && !file.path.starts_with("tls") {
                    let path = directory.join(&file.path).display().to_string();
                    differing_lines = shell(DIFF_FILE, &[path], file.text.as_bytes())?;
                }
                "differs".to_owned()
            }
            [_, found_owner, found_mode, ..] if (found_owner, found_mode) != (owner, &mode) => {
                format!("has owner {found_owner} and mode {found_mode}, instead of {owner} and {mode}")
            }
            ["staged", ..] => "belongs to an interrupted change".to_owned(),
            ["ok", ..] => continue,
            _ => "is missing".to_owned(),
        };
        changed
            .lines
            .push(format!("{}: {} {difference}", host.name, file.path.display()));
        let printable = |line: &str| line.replace(char::is_control, " ");
        changed.lines.extend(
            differing_lines
                .lines()
                .map(|line| format!("    {}", printable(line))),
        );
        changed.paths.push(file.path.clone());
    }
    Ok(changed)
}

fn firewall_change(
    topology: &Topology,
    host: &Host,
    host_manager: &dyn HostManager,
) -> Result<Option<String>, ClusterError> {
    Ok(
        match (
            topology.network.is_some(),
            firewall::check(host_manager, topology, host)?,
        ) {
            (true, FirewallState::Active) | (false, FirewallState::NotLoaded) => None,
            (true, state) => Some(format!("{}: {state}, and would be loaded", host.name)),
            (false, _) => Some(format!("{}: the firewall would be removed", host.name)),
        },
    )
}

fn binary_digest(
    topology: &Topology,
    host: &Host,
    host_manager: &dyn HostManager,
) -> Result<String, ClusterError> {
    let output = host_manager.run(
        host,
        DIGEST_FILE,
        &[topology.programs.shanraq.display().to_string()],
        &[],
    )?;
    Ok(output
        .lines()
        .last()
        .unwrap_or_default()
        .chars()
        .take_while(char::is_ascii_hexdigit)
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use topology::FileOwner;

    #[test]
    fn differences_are_named_but_a_secret_is_never_shown() {
        let directory = tempfile::tempdir().unwrap();
        let host = format!(
            "name = 'h1'\naddress = '127.0.0.1'\nroles = ['node']\ndirectories.config = {:?}",
            directory.path()
        );
        let host: Host = toml::from_str(&host).unwrap();
        let file = |path: &str, mode, text: &str| RenderedFile {
            path: path.into(),
            owner: FileOwner::Root,
            mode,
            text: format!("{text}\n"),
        };
        let deployed = [
            file("node.toml", 0o644, "old\x1b[2J"),
            file("password", 0o600, "old secret"),
            file("key", 0o644, "same"),
        ];
        topology::write_host(directory.path(), &deployed).unwrap();
        let wanted = [
            file("node.toml", 0o644, "new"),
            file("password", 0o600, "new secret"),
            file("key", 0o600, "same"),
            file("added", 0o644, ""),
        ];
        let lines = install(&host, &wanted).unwrap();
        assert_eq!(
            lines[..5],
            [
                "h1: node.toml differs",
                "    @@ -1 +1 @@",
                "    -old [2J",
                "    +new",
                "h1: password differs"
            ]
        );
        assert!(
            lines[5].ends_with("mode 644, instead of root and 600"),
            "{lines:?}"
        );
        assert_eq!(lines[6..], ["h1: added is missing"]);
    }
}
