//! Changes the files and services of running hosts. [`HostManager`] is the interface, and [`Systemd`]
//! implements it for dedicated hosts.
//!
//! Files are deployed in two steps, so that an interrupted change can be detected and repeated: they are
//! first staged next to those in use, and installed when their service is updated.

use crate::ClusterError;
use crate::schema::psql;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use topology::{
    FileOwner, Host, KEYS_FILE, PASSWORDS_FILE, ProcessKind, RenderedFile, TlsMode, Topology,
    require_data_keys_kept, write_host,
};

/// Precedes a remote command, and expands to nothing for root.
const AS_ROOT: &str = r#"$([ "$(id -u)" = 0 ] || echo sudo -n)"#;

/// Prints the file `$1` if it exists.
const READ_FILE: &str = r#"[ ! -e "$1" ] || cat "$1""#;

/// Rejects a change that a running host cannot follow. `$1` is the configuration directory, `$2` the target TLS mode and
/// `$3` the nodes' user.
const CHECK_CHANGE: &str = r#"set -eu
refuse() { echo "$1" >&2; exit 1; }
cd "$1" && [ -d systemd ] || refuse "$1 contains no cluster files: this host has not been set up yet"
if [ -f next/.tls ] && [ "$(cat next/.tls)" != "$2" ]; then
    refuse "the change to tls = \"$(cat next/.tls)\" was interrupted; apply that first"
fi
if [ -f etcd.yml ]; then
    if grep -q "^listen-peer-urls: https" etcd.yml; then
        [ "$2" = on ] || refuse "tls: this cluster is encrypted and cannot return to plaintext"
    elif [ "$2" = on ] && ! grep -q transport-security etcd.yml; then
        refuse "tls: this cluster uses plaintext; apply tls = \"both\" first, and move all clients to TLS"
    fi
fi
unit=systemd/shanraq-node.service
[ ! -f $unit ] || grep -qx "User=$3" $unit ||
    refuse "isolate_nodes: the node runs as another user; see \"Isolate the nodes\" in docs/how-to/deploy-hosts.md""#;

/// Stages files next to those in use, and prints those that are new or belong to an interrupted change. `$1`
/// is the configuration directory. The rest are `OWNER:FILE` for the files that root does not own.
const STAGE_FILES: &str = r#"set -eu
umask 077
cd "$1"
[ -f next/.tls ] || rm -rf next
rm -rf new && mkdir -p new next
tar -x --no-same-owner --preserve-permissions --no-overwrite-dir -C new
cd new
shift
[ "$(id -u)" != 0 ] || for entry; do chown "${entry%%:*}:" "${entry#*:}"; done
find . -type f | while read -r file; do
    if [ -f "../next/$file" ] || ! cmp -s "$file" "../$file" || [ "$(stat -c %U:%a "$file")" != "$(stat -c %U:%a "../$file")" ]; then
        mkdir -p "../next/$(dirname "$file")"
        mv "$file" "../next/$file"
        echo "${file#./}"
    fi
done
cd .. && rm -rf new"#;

/// Atomically replaces files in use with staged ones. `$1` is the directory, `$2` the TLS mode, and the rest
/// are the files.
const INSTALL_FILES: &str = r#"set -eu
umask 022
cd "$1" && echo "$2" > next/.tls
shift 2
for file; do
    mkdir -p "$(dirname "$file")"
    cp -p "next/$file" "$file.part"
    mv -f "$file.part" "$file"
done"#;

/// Completes the change by removing the staging area. `$1` is the directory.
const FINISH: &str = r#"rm -rf "$1/next""#;

/// Restarts only a unit's main process, leaving its children running, and waits for the new process. `$1` is
/// the unit.
const RESTART_MAIN_PROCESS: &str = r#"set -eu
pid() { systemctl show --property MainPID --value "$1"; }
systemctl daemon-reload
before=$(pid "$1")
systemctl kill --kill-who=main --signal=KILL "$1"
while [ "$(pid "$1")" = "$before" ] || [ "$(pid "$1")" = 0 ]; do sleep 0.1; done"#;

/// Restarts the unit `$1`. A new unit is first linked from the configuration directory `$2` and enabled at
/// boot. Kernel tuning is skipped, because the entry that earlier releases rendered fails on a read-only `/sys`.
const RESTART: &str = r#"set -eu
systemd-tmpfiles --create --exclude-prefix=/sys shanraq.conf
systemctl daemon-reload
systemctl --quiet enable "$2/systemd/$1"
systemctl restart "$1""#;
/// Kills the unit `$1` if it runs. While etcd shuts down gracefully, its gateway answers with an error that Patroni does
/// not retry, and Patroni then demotes the primary.
const KILL: &str = r#"systemctl kill --kill-who=main --signal=KILL "$1" || true"#;
const RELOAD: &str = r#"systemctl reload "$1""#;

/// Replaces the binary at `$1` with standard input, and keeps the previous one next to it. Idempotent.
const INSTALL_BINARY: &str = r#"set -eu
umask 022
cat > "$1.part"
if cmp -s "$1.part" "$1"; then rm "$1.part"; exit; fi
chmod 755 "$1.part"
"$1.part" --version > /dev/null
cp -p "$1" "$1.before"
mv -f "$1.part" "$1""#;

/// Rolls the binary back. Does nothing if it was never replaced or is already rolled back.
const RESTORE_PREVIOUS_BINARY: &str = r#"[ ! -f "$1.before" ] || mv -f "$1.before" "$1""#;

/// Deletes the previous binary once a rollback is no longer needed.
const DELETE_PREVIOUS_BINARY: &str = r#"rm -f "$1.before""#;

/// Prints the services whose executable has been deleted or replaced. `$1` is PostgreSQL's data directory;
/// the rest are service kinds.
const LIST_REPLACED: &str = r#"data="$1"
shift
for kind; do
    case "$kind" in
    postgres) pid=$(head -n 1 "$data/postmaster.pid" 2> /dev/null) ;;
    *) pid=$(systemctl show --property MainPID --value "shanraq-$kind.service") ;;
    esac
    case "$(readlink "/proc/$pid/exe")" in *" (deleted)") echo "$kind" ;; esac
done"#;

/// If PostgreSQL is the primary, runs the SQL file `$1` and prints `primary`. The other arguments are the
/// `psql` command.
const RUN_ON_PRIMARY: &str = r#"set -eu
cd /
file="$1"
shift
[ "$(runuser --user postgres -- "$@" --command "select pg_is_in_recovery()" 2> /dev/null)" = f ] || exit 0
timeout 60 runuser --user postgres -- "$@" --file "$file"
echo primary"#;

/// Runs scripts on a cluster's hosts and controls their services.
pub trait HostManager: Sync {
    /// Runs a shell script as root on a host, and returns its standard output.
    fn run(&self, host: &Host, script: &str, args: &[String], input: &[u8]) -> Result<String, ClusterError>;

    /// Makes a service reread its configuration.
    fn reload(&self, host: &Host, kind: ProcessKind) -> Result<(), ClusterError>;

    /// Restarts a service. Waits until the new process runs, not until it serves.
    ///
    /// Patroni is killed, because a graceful stop would also stop PostgreSQL. The new Patroni adopts the
    /// running server.
    fn restart(&self, host: &Host, kind: ProcessKind) -> Result<(), ClusterError>;

    /// Stops a service gracefully, and waits until it has exited.
    fn stop(&self, host: &Host, kind: ProcessKind) -> Result<(), ClusterError>;

    /// Starts a service unless it is running.
    fn start(&self, host: &Host, kind: ProcessKind) -> Result<(), ClusterError>;

    /// Makes the next start of each service use its unit file as it is now. Only systemd reads those files.
    fn reread_units(&self, _host: &Host) -> Result<(), ClusterError> {
        Ok(())
    }

    /// The services among `kinds` whose binary was replaced on disk after they started.
    fn services_with_replaced_binary(
        &self,
        host: &Host,
        kinds: &[ProcessKind],
    ) -> Result<Vec<ProcessKind>, ClusterError>;

    /// Whether each host has a firewall of its own to configure.
    fn manages_firewall(&self) -> bool;
}

/// Dedicated hosts under systemd. Remote hosts are reached over SSH by their names.
#[derive(Clone, Copy, Debug)]
pub struct Systemd;

impl HostManager for Systemd {
    fn run(&self, host: &Host, script: &str, args: &[String], input: &[u8]) -> Result<String, ClusterError> {
        match is_this_machine(host) {
            true if topology::host::is_root() => run_locally(host, script, args, input),
            true => {
                let mut command = Command::new("sudo");
                command.args(["-n", "sh", "-c", script, "sh"]).args(args);
                run_to_completion(&mut command, &host.name.0, input)
            }
            false => run_to_completion(
                &mut ssh_command(host, &[quote_script(script, args)?]),
                &host.name.0,
                input,
            ),
        }
    }

    fn reload(&self, host: &Host, kind: ProcessKind) -> Result<(), ClusterError> {
        self.run(host, RELOAD, &[unit_name(kind)], &[]).map(drop)
    }

    fn stop(&self, host: &Host, kind: ProcessKind) -> Result<(), ClusterError> {
        self.run(host, r#"systemctl stop "$1""#, &[unit_name(kind)], &[])
            .map(drop)
    }

    fn start(&self, host: &Host, kind: ProcessKind) -> Result<(), ClusterError> {
        self.run(host, r#"systemctl start "$1""#, &[unit_name(kind)], &[])
            .map(drop)
    }

    fn reread_units(&self, host: &Host) -> Result<(), ClusterError> {
        self.run(host, "systemctl daemon-reload", &[], &[]).map(drop)
    }

    fn restart(&self, host: &Host, kind: ProcessKind) -> Result<(), ClusterError> {
        if kind == ProcessKind::Etcd {
            self.run(host, KILL, &[unit_name(kind)], &[])?;
        }
        let script = if kind == ProcessKind::Patroni {
            RESTART_MAIN_PROCESS
        } else {
            RESTART
        };
        self.run(host, script, &[unit_name(kind), config_dir_arg(host)], &[])
            .map(drop)
    }

    fn services_with_replaced_binary(
        &self,
        host: &Host,
        kinds: &[ProcessKind],
    ) -> Result<Vec<ProcessKind>, ClusterError> {
        let mut args = vec![host.directories.postgres().display().to_string()];
        args.extend(kinds.iter().map(ToString::to_string));
        let output = self.run(host, LIST_REPLACED, &args, &[])?;
        let is_listed = |kind: &ProcessKind| output.lines().any(|line| line == kind.as_str());
        Ok(kinds.iter().copied().filter(is_listed).collect())
    }

    fn manages_firewall(&self) -> bool {
        true
    }
}

impl dyn HostManager + '_ {
    /// Stages a host's files and returns the paths of those that need to be installed. `private_dir` is a private
    /// directory for temporary files.
    pub(crate) fn stage(
        &self,
        host: &Host,
        files: &[RenderedFile],
        private_dir: &Path,
    ) -> Result<Vec<PathBuf>, ClusterError> {
        let directory = private_dir.join(format!("{}.part", host.name));
        // The owners may not exist on this machine, so the host assigns them.
        let unowned = files.iter().map(|file| RenderedFile {
            owner: FileOwner::Root,
            ..file.clone()
        });
        write_host(&directory, &unowned.collect::<Vec<_>>())?;
        let tarball = tar_directory(&directory);
        std::fs::remove_dir_all(&directory).map_err(|e| ClusterError::io("remove", &directory, e))?;
        let mut args = vec![config_dir_arg(host)];
        let owned = files.iter().filter(|file| file.owner != FileOwner::Root);
        args.extend(owned.map(|file| format!("{}:{}", file.owner.as_str(), file.path.display())));
        let output = self.run(host, STAGE_FILES, &args, &tarball?)?;
        Ok(output.lines().map(PathBuf::from).collect())
    }

    /// Fails if a host cannot move to `files` by a rollout, or has a data key that they lack.
    pub(crate) fn check_change(
        &self,
        topology: &Topology,
        host: &Host,
        files: &[RenderedFile],
    ) -> Result<(), ClusterError> {
        let tls = tls_mode_arg(topology.tls.unwrap_or(TlsMode::Off));
        let user = topology.node_user().as_str().to_owned();
        self.run(host, CHECK_CHANGE, &[config_dir_arg(host), tls, user], &[])?;
        crate::postgres_upgrade::require_matching_version(topology, host, self)?;
        if host.shard > 0 {
            let file = host.directories.config.join("node.toml").display().to_string();
            topology::require_shard_layout_kept(&self.run(host, READ_FILE, &[file], &[])?, host, files)?;
        }
        let key_file = host.directories.config.join(KEYS_FILE).display().to_string();
        let location = format!("{}:{key_file}", host.name);
        Ok(require_data_keys_kept(
            &self.run(host, READ_FILE, &[key_file], &[])?,
            &location,
            files,
        )?)
    }

    pub(crate) fn install(&self, host: &Host, files: &[&PathBuf], tls: TlsMode) -> Result<(), ClusterError> {
        if files.is_empty() {
            return Ok(());
        }
        let mut args = vec![config_dir_arg(host), tls_mode_arg(tls)];
        args.extend(files.iter().map(|file| file.display().to_string()));
        self.run(host, INSTALL_FILES, &args, &[]).map(drop)
    }

    pub(crate) fn finish(&self, host: &Host) -> Result<(), ClusterError> {
        self.run(host, FINISH, &[config_dir_arg(host)], &[]).map(drop)
    }

    /// Sets the role passwords from a host's current files. Returns false if its PostgreSQL is not the
    /// primary.
    pub(crate) fn set_passwords(&self, topology: &Topology, host: &Host) -> Result<bool, ClusterError> {
        let mut args = vec![host.directories.config.join(PASSWORDS_FILE).display().to_string()];
        args.extend(psql(topology, host));
        Ok(self
            .run(host, RUN_ON_PRIMARY, &args, &[])?
            .trim_end()
            .ends_with("primary"))
    }

    /// Installs a new binary. Running processes keep the old one until they restart.
    pub(crate) fn install_binary(&self, host: &Host, path: &Path, bytes: &[u8]) -> Result<(), ClusterError> {
        let args = [path.display().to_string()];
        self.run(host, INSTALL_BINARY, &args, bytes).map(drop)
    }

    /// Restores the previous binary.
    pub(crate) fn restore_previous_binary(&self, host: &Host, path: &Path) -> Result<(), ClusterError> {
        let args = [path.display().to_string()];
        self.run(host, RESTORE_PREVIOUS_BINARY, &args, &[]).map(drop)
    }

    /// Deletes the previous binary, once all hosts have been upgraded successfully.
    pub(crate) fn delete_previous_binary(&self, host: &Host, path: &Path) -> Result<(), ClusterError> {
        let args = [path.display().to_string()];
        self.run(host, DELETE_PREVIOUS_BINARY, &args, &[]).map(drop)
    }
}

/// Runs an action on all of the hosts at once.
pub(crate) fn concurrently<'a>(
    hosts: impl Iterator<Item = &'a Host>,
    action: impl Fn(&Host) -> Result<(), ClusterError> + Sync,
) -> Result<(), ClusterError> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = hosts.map(|host| scope.spawn(|| action(host))).collect();
        threads
            .into_iter()
            .try_for_each(|it| it.join().expect("the action does not panic"))
    })
}

/// Starts services in the given order, each on all of its hosts at once.
pub(crate) fn start_services(
    site: &Topology,
    manager: &dyn HostManager,
    kinds: &[ProcessKind],
) -> Result<(), ClusterError> {
    kinds
        .iter()
        .try_for_each(|&kind| on_each_host(site, kind, |host| manager.start(host, kind)))
}

/// Stops services in the reverse of the given order.
pub(crate) fn stop_services(
    site: &Topology,
    manager: &dyn HostManager,
    kinds: &[ProcessKind],
) -> Result<(), ClusterError> {
    kinds
        .iter()
        .rev()
        .try_for_each(|&kind| on_each_host(site, kind, |host| manager.stop(host, kind)))
}

/// Runs an action concurrently on the hosts that have a service.
fn on_each_host(
    site: &Topology,
    kind: ProcessKind,
    action: impl Fn(&Host) -> Result<(), ClusterError> + Sync,
) -> Result<(), ClusterError> {
    concurrently(
        site.hosts
            .iter()
            .filter(|host| site.processes(host).contains(&kind)),
        action,
    )
}

/// Runs a script on this machine, which is `host`, and returns its output.
pub fn run_locally(host: &Host, script: &str, args: &[String], input: &[u8]) -> Result<String, ClusterError> {
    let mut command = Command::new("sh");
    command.args(["-c", script, "sh"]).args(args);
    run_to_completion(&mut command, &host.name.0, input)
}

/// Quotes a script for the remote shell of `ssh`.
fn quote_script(script: &str, args: &[String]) -> Result<String, ClusterError> {
    let args = args.iter().map(String::as_str);
    shell_words(["sh", "-c", script, "sh"].into_iter().chain(args))
}

/// Joins words so that a shell reads them unchanged.
pub(crate) fn shell_words<'a>(words: impl IntoIterator<Item = &'a str>) -> Result<String, ClusterError> {
    shlex::try_join(words).map_err(|error| ClusterError::Refused(error.to_string()))
}

fn tls_mode_arg(tls: TlsMode) -> String {
    let tls_mode_name = match tls {
        TlsMode::Off => "off",
        TlsMode::Both => "both",
        TlsMode::On => "on",
    };
    tls_mode_name.to_owned()
}

fn config_dir_arg(host: &Host) -> String {
    host.directories.config.display().to_string()
}

fn unit_name(kind: ProcessKind) -> String {
    format!("shanraq-{kind}.service")
}

/// A command that runs as root on a host over `ssh`, the same way that files are deployed. Any other login user
/// needs `sudo` without a password. Arguments must contain only plain characters.
pub fn ssh_command(host: &Host, args: &[String]) -> Command {
    let mut command = Command::new("ssh");
    // Fail instead of hanging if the host is down or stops responding.
    for option in ["BatchMode=yes", "ConnectTimeout=10", "ServerAliveInterval=20"] {
        command.args(["-o", option]);
    }
    command.arg(&host.name.0).arg(AS_ROOT).args(args);
    command
}

/// Whether a host is this machine, which is the case if its address can be bound here.
pub fn is_this_machine(host: &Host) -> bool {
    TcpListener::bind(host.address.with_port(0)).is_ok()
}

fn tar_directory(directory: &Path) -> Result<Vec<u8>, ClusterError> {
    let mut command = Command::new("tar");
    command.arg("-C").arg(directory).args(["-c", "."]);
    let output = command
        .output()
        .map_err(|e| ClusterError::io("run", Path::new("tar"), e))?;
    match output.status.success() {
        true => Ok(output.stdout),
        false => Err(program_error("tar", &output.status.to_string(), &output.stderr)),
    }
}

/// Runs a command to completion and returns its output. The scripts print little, and only after reading all
/// input, so the pipes cannot deadlock.
pub fn run_to_completion(command: &mut Command, name: &str, input: &[u8]) -> Result<String, ClusterError> {
    let program = PathBuf::from(command.get_program());
    let io_error = |e| ClusterError::io("run", &program, e);
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(io_error)?;
    // A script that fails early stops reading; its error message explains why.
    let _ = child.stdin.take().expect("stdin is piped").write_all(input);
    let mut stdout = String::new();
    let mut output = child.stdout.take().expect("stdout is piped");
    output.read_to_string(&mut stdout).map_err(io_error)?;
    let output = child.wait_with_output().map_err(io_error)?;
    match output.status.success() {
        true => Ok(stdout),
        false => Err(program_error(name, &output.status.to_string(), &output.stderr)),
    }
}

fn program_error(program: &str, status: &str, stderr: &[u8]) -> ClusterError {
    ClusterError::Program {
        program: program.to_owned(),
        status: status.to_owned(),
        output: String::from_utf8_lossy(stderr).trim().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    /// A host's configuration directory, changed by the same scripts and quoting as a remote host.
    struct FakeHost(tempfile::TempDir);

    impl FakeHost {
        fn new(etcd_config: &str) -> Self {
            let host = Self(tempfile::tempdir().unwrap());
            fs::create_dir_all(host.0.path().join("etc/systemd")).unwrap();
            host.write("etc/etcd.yml", etcd_config);
            host.write("etc/node.toml", "same");
            host
        }

        fn write(&self, file: &str, text: &str) {
            let path = self.0.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }

        fn run(&self, script: &str, extra_args: &[&str], input: &[u8]) -> Result<String, String> {
            let mut args = vec![self.0.path().join("etc").display().to_string()];
            args.extend(extra_args.iter().map(|arg| (*arg).to_owned()));
            let mut shell = Command::new("sh");
            shell.args(["-c", &quote_script(script, &args).unwrap()]);
            run_to_completion(&mut shell, "h2", input).map_err(|error| error.to_string())
        }

        fn stage(&self, tls: &str, etcd_config: &str) -> Result<Vec<String>, String> {
            for (file, text) in [
                ("etcd.yml", etcd_config),
                ("node.toml", "same"),
                ("tls/node/key.pem", "key"),
            ] {
                self.write(&format!("new/{file}"), text);
            }
            let tarball = tar_directory(&self.0.path().join("new")).unwrap();
            self.run(CHECK_CHANGE, &[tls, "postgres"], &[])?;
            let output = self.run(STAGE_FILES, &[], &tarball)?;
            let mut files: Vec<String> = output.lines().map(str::to_owned).collect();
            files.sort();
            Ok(files)
        }
    }

    const PLAINTEXT: &str = "listen-peer-urls: http://192.0.2.1:2380\n";
    const TLS_READY: &str = "listen-peer-urls: http://192.0.2.1:2380\npeer-transport-security:\n";
    const ENCRYPTED: &str = "listen-peer-urls: https://192.0.2.1:2380\npeer-transport-security:\n";

    #[test]
    fn changed_files_are_staged_installed_and_listed_until_the_change_is_finished() {
        let host = FakeHost::new(PLAINTEXT);
        let changed = ["etcd.yml", "tls/node/key.pem"];
        assert_eq!(host.stage("both", TLS_READY).unwrap(), changed);
        let etcd = host.0.path().join("etc/etcd.yml");
        assert_eq!(fs::read_to_string(&etcd).unwrap(), PLAINTEXT);
        host.run(INSTALL_FILES, &["both", "etcd.yml", "tls/node/key.pem"], &[])
            .unwrap();
        assert_eq!(fs::read_to_string(&etcd).unwrap(), TLS_READY);
        // The service that reads them may not have been reloaded yet.
        assert_eq!(host.stage("both", TLS_READY).unwrap(), changed);
        let error = host.stage("on", ENCRYPTED).unwrap_err();
        assert!(error.contains("interrupted"), "{error}");
        host.run(FINISH, &[], &[]).unwrap();
        assert!(host.stage("both", TLS_READY).unwrap().is_empty());
    }

    #[test]
    fn single_quotes_reach_a_remote_host_unchanged() {
        let output = FakeHost::new(PLAINTEXT).run(r#"printf '%s $1' "$2""#, &["it's"], &[]);
        assert_eq!(output.unwrap(), "it's $1");
    }

    #[test]
    fn plaintext_cluster_moves_to_tls_through_both_and_never_back() {
        let error = FakeHost::new(PLAINTEXT).stage("on", ENCRYPTED).unwrap_err();
        assert!(error.contains("apply tls = \"both\" first"), "{error}");
        assert!(FakeHost::new(TLS_READY).stage("on", ENCRYPTED).is_ok());
        let error = FakeHost::new(ENCRYPTED).stage("off", PLAINTEXT).unwrap_err();
        assert!(error.contains("cannot return to plaintext"), "{error}");
    }
}
