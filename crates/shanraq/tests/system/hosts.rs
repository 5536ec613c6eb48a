//! Tests installing software and rendering files for dedicated hosts, with the real binary.

use harness::deadlines::OutputWithTimeout as _;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};

/// Writes a topology with one host that has every role and a second that shares its virtual IP. `programs`
/// adds lines to `[programs]`.
fn write_topology(directory: &Path, programs: &str) {
    let program = harness::binary::path();
    let text = format!(
        r#"
name = "shanraq"
durability = {{ mode = "local" }}

[programs]
shanraq = "{program}"
{programs}

[virtual_ip]
address = "192.0.2.100"

[[hosts]]
name = "h1"
address = "192.0.2.1"
roles = ["etcd", "postgres", "node", "balancer", "pooler"]

[[hosts]]
name = "h2"
address = "192.0.2.2"
roles = ["balancer"]
"#
    );
    fs::write(directory.join("cluster.toml"), text).unwrap();
}

fn run(directory: &Path, search_path: &str, args: &[&str]) -> Output {
    let mut command = harness::binary::shanraq();
    command.arg("cluster").args(args).current_dir(directory);
    command.env("PATH", search_path).output_with_timeout()
}

/// Runs a command that must succeed, and returns its stdout and stderr.
fn run_ok(directory: &Path, args: &[&str]) -> (String, String) {
    let output = run(directory, &std::env::var("PATH").unwrap(), args);
    assert!(output.status.success(), "{args:?}: {output:?}");
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (text(output.stdout), text(output.stderr))
}

#[test]
#[ignore = "needs root"]
fn install_provides_every_binary_that_the_units_start() {
    let directory = tempfile::tempdir().unwrap();
    write_topology(directory.path(), "");
    run_ok(directory.path(), &["install", "--host", "h1"]);
    let (second_output, _) = run_ok(directory.path(), &["install", "--host", "h1"]);
    assert_eq!(
        second_output,
        "h1: all software required by its roles is installed\n"
    );
    run_ok(directory.path(), &["render", "--out", "out"]);
    let units = fs::read_dir(directory.path().join("out/h1/systemd")).unwrap();
    let units: Vec<String> = units
        .map(|unit| fs::read_to_string(unit.unwrap().path()).unwrap())
        .collect();
    assert!(units.len() >= 7, "{}", units.len());
    for unit in &units {
        let line = unit.lines().find_map(|line| line.strip_prefix("ExecStart="));
        let program = line.and_then(|line| line.split(' ').next()).unwrap();
        assert!(Path::new(program).exists(), "{program}");
        if program.ends_with("/patroni") {
            let user = ["--reuid", "postgres", "--regid", "postgres", "--clear-groups"];
            let output = Command::new("setpriv")
                .args(user)
                .args([program, "--version"])
                .output_with_timeout();
            assert!(
                output.status.success(),
                "the postgres user can run Patroni: {output:?}"
            );
        }
    }
}

#[test]
fn install_refuses_a_postgresql_that_no_package_provides() {
    let directory = tempfile::tempdir().unwrap();
    write_topology(
        directory.path(),
        "postgres_directory = \"/usr/lib/postgresql/99/bin\"",
    );
    let output = run(directory.path(), "/nowhere", &["install", "--host", "h1"]);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && error.contains("programs.postgres_directory"),
        "{error}"
    );
}

#[test]
#[ignore = "needs root"]
fn a_failed_installation_explains_what_to_do() {
    let directory = tempfile::tempdir().unwrap();
    write_topology(directory.path(), "etcd = \"/nowhere/etcd\"");
    for (path, host, expected) in [
        ("/usr/bin", "h7", &["CLU-0003", "h7", "h1, h2"][..]),
        ("/nowhere", "h1", &["CLU-0007", "no apt-get"]),
    ] {
        let output = run(directory.path(), path, &["install", "--host", host]);
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success(), "{error}");
        assert!(expected.iter().all(|part| error.contains(part)), "{error}");
    }
}

#[test]
#[ignore = "needs root"]
fn a_render_reports_new_secrets_and_the_next_render_reuses_them() {
    let directory = tempfile::tempdir().unwrap();
    write_topology(directory.path(), "");
    let (_, stderr) = run_ok(directory.path(), &["render", "--out", "first"]);
    assert!(
        stderr.contains("new secrets in secrets: ") && stderr.contains("ledger-keys"),
        "{stderr}"
    );
    let (_, stderr) = run_ok(directory.path(), &["render", "--out", "second"]);
    assert_eq!(stderr, "");
    let keys = |out: &str| fs::read(directory.path().join(out).join("h1/ledger-keys")).unwrap();
    assert_eq!(keys("first"), keys("second"));
}

/// A stand-in for a running systemd. The real `systemctl` enables units; only the firewall unit is executed,
/// from its own Exec lines.
const SYSTEMCTL: &str = r#"#!/bin/sh
run() { $(sed -n "s/^$1=//p" /etc/systemd/system/shanraq-firewall.service); }
active=/etc/systemd/system/active
case "$*" in
*enable*|*disable*) SYSTEMD_OFFLINE=1 exec /usr/bin/systemctl "$@" ;;
"start shanraq-firewall.service") [ -f $active ] || { run ExecStart && touch $active; } ;;
"reload shanraq-firewall.service") [ -f $active ] && run ExecReload ;;
"stop shanraq-firewall.service") run ExecStop && rm $active ;;
esac
"#;

/// A host with its own network and mount namespaces, so that its firewall rules and units do not affect this
/// machine.
struct IsolatedHost {
    directory: tempfile::TempDir,
    /// Holds the namespaces until its input closes.
    namespace_holder: Child,
}

impl IsolatedHost {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let bin = directory.path().join("bin");
        fs::create_dir(&bin).unwrap();
        // The last two would change the kernel, which the host shares with this machine.
        for (name, text) in [
            ("systemctl", SYSTEMCTL),
            ("sysctl", "#!/bin/sh"),
            ("systemd-tmpfiles", "#!/bin/sh"),
        ] {
            fs::write(bin.join(name), text).unwrap();
            fs::set_permissions(bin.join(name), fs::Permissions::from_mode(0o755)).unwrap();
        }
        let script = "for place in /etc/systemd/system /etc/tmpfiles.d /etc/sysctl.d /usr/local/bin; do mount -t tmpfs tmpfs $place; done
            ip link set lo up; ip address add 10.130.0.1/24 dev lo; echo ready; exec cat";
        let mut unshare = Command::new("unshare");
        unshare.args(["--net", "--mount", "sh", "-ec", script]);
        let mut namespace_holder = unshare
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let ready = harness::deadlines::read_lines(namespace_holder.stdout.take().unwrap()).next();
        assert_eq!(ready.as_deref(), Some("ready"));
        Self {
            directory,
            namespace_holder,
        }
    }

    /// Writes the topology with these lines appended.
    fn write_topology(&self, network: &str) {
        let program = harness::binary::path();
        let dir = self.directory.path().display();
        let text = format!(
            "name = 'shanraq'\ntls = 'off'\ndurability = {{ mode = 'local' }}\nprograms = {{ shanraq = '{program}' }}
            [[hosts]]\nname = 'h1'\naddress = '10.130.0.1'\nroles = ['etcd', 'postgres', 'node']\nmemory_mb = 1024\ndisk_gb = 8
            directories = {{ config = '{dir}/etc', data = '{dir}/data', run = '{dir}/run', log = '{dir}/log' }}
            {network}"
        );
        fs::write(self.directory.path().join("cluster.toml"), text).unwrap();
    }

    /// Runs a shell line on the host, asserts success and returns its output.
    fn run(&self, line: &str) -> String {
        let program = harness::binary::path();
        let dir = self.directory.path().display();
        let line = format!("cd {dir}; PATH={dir}/bin:$PATH; shanraq() {{ {program} \"$@\"; }}; {line}");
        let mut nsenter = harness::binary::isolated("nsenter");
        nsenter.args([
            "--net",
            "--mount",
            "--target",
            &self.namespace_holder.id().to_string(),
        ]);
        let output = nsenter.args(["sh", "-ec", &line]).output_with_timeout();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Returns the firewall state from `cluster status`, which reports every state except `active` as a
    /// problem.
    fn firewall_state(&self) -> String {
        let status = self.run("shanraq cluster status --json --topology cluster.toml || [ $? = 2 ]");
        let status: serde_json::Value = serde_json::from_str(&status).unwrap();
        let state = status["hosts"][0]["firewall"].as_str().unwrap_or_default();
        let is_problem = status["problems"].to_string().contains("firewall");
        assert_eq!(is_problem, state != "active", "{status}");
        state.to_owned()
    }
}

impl Drop for IsolatedHost {
    fn drop(&mut self) {
        drop(self.namespace_holder.stdin.take());
        harness::deadlines::wait_for_exit(&mut self.namespace_holder);
    }
}

#[test]
#[ignore = "needs root"]
fn the_firewall_is_loaded_by_install_checked_by_status_and_repaired_by_apply() {
    const APPLY: &str = "shanraq cluster apply --topology cluster.toml";
    let host = IsolatedHost::new();
    host.write_topology("[network]\nprometheus = ['10.130.0.8']");
    // Run outside the namespace, where the package manager has network access.
    run_ok(host.directory.path(), &["install", "--host", "h1"]);
    host.run("shanraq cluster render --out rendered");
    assert_eq!(host.firewall_state(), "not_loaded");
    host.run("shanraq cluster install --host h1 --start");
    assert_eq!(host.firewall_state(), "active");
    assert_eq!(host.run(APPLY), "nothing has changed\n");

    for (damage, state) in [
        ("nft flush ruleset", "not_loaded"),
        ("nft insert rule inet shanraq_firewall ports accept", "differs"),
        ("systemctl disable shanraq-firewall.service", "not_enabled"),
    ] {
        host.run(damage);
        assert_eq!(host.firewall_state(), state);
        assert_eq!(host.run(APPLY), "h1: the firewall is active\ndone\n", "{damage}");
        assert_eq!(host.firewall_state(), "active");
    }

    host.write_topology("[network]\nprometheus = ['10.130.0.9']");
    assert_eq!(host.firewall_state(), "differs");
    host.run(APPLY);
    let rules = host.run("nft list ruleset");
    assert!(
        rules.contains("10.130.0.9") && !rules.contains("10.130.0.8"),
        "{rules}"
    );

    host.write_topology("");
    assert!(host.run(APPLY).contains("the firewall is removed"));
    assert_eq!(
        host.run("nft list ruleset; find /etc/systemd/system -name '*firewall*'"),
        ""
    );
    assert_eq!(host.run(APPLY), "nothing has changed\n");
}
