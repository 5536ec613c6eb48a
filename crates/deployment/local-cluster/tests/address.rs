//! Tests the virtual IP by running keepalived with the rendered files. Only HAProxy and keepalived run, each
//! host in its own network namespace, as in a cluster that has lost all its nodes.

use local_cluster::{HostMode, LocalCluster};
use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use topology::HostName;

/// Far longer than any step needs.
const TIMEOUT: Duration = Duration::from_secs(120);

struct Balancers {
    cluster: LocalCluster,
    processes: Vec<Child>,
    _directory: tempfile::TempDir,
}

impl Drop for Balancers {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
        if let Err(error) = local_cluster::down(self.cluster.directory()) {
            eprintln!("cluster down: {error}");
        }
    }
}

impl Balancers {
    fn start() -> Self {
        let directory = tempfile::Builder::new()
            .prefix("shqa")
            .tempdir_in("/tmp")
            .unwrap();
        let permissions = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(directory.path(), permissions).unwrap();
        let program = std::env::current_exe().unwrap();
        let cluster = local_cluster::prepare(directory.path(), Some(HostMode::Netns), &program).unwrap();
        let mut balancers = Self {
            cluster,
            processes: Vec::new(),
            _directory: directory,
        };
        balancers.cluster.write_files().unwrap();
        balancers.cluster.set_up_network().unwrap();
        for host in ["h1", "h2"] {
            balancers.spawn(host, "haproxy", &["-db", "-f", "haproxy.cfg"]);
            let args = ["--dont-fork", "--log-console", "--vrrp", "-f", "keepalived.conf"];
            balancers.spawn(
                host,
                "keepalived",
                &[&args[..], &["-p", "k.pid", "-r", "v.pid"]].concat(),
            );
        }
        balancers
    }

    fn log_path(&self, host: &str, program: &str) -> PathBuf {
        let host = self.cluster.topology().host(&HostName(host.to_owned())).unwrap();
        host.directories.log.join(format!("{program}.log"))
    }

    fn spawn(&mut self, host: &str, program: &str, args: &[&str]) {
        let log = File::create(self.log_path(host, program)).unwrap();
        let name = HostName(host.to_owned());
        let directories = &self.cluster.topology().host(&name).unwrap().directories;
        let process = Command::new("ip")
            .args([
                "netns",
                "exec",
                &local_cluster::namespace(self.cluster.directory(), &name),
                program,
            ])
            .args(args)
            .current_dir(&directories.config)
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            // keepalived signals its whole process group on exit.
            .process_group(0)
            .spawn();
        self.processes.push(process.unwrap());
    }

    fn virtual_ip_holders(&self) -> Vec<&'static str> {
        let virtual_ip = self.cluster.topology().virtual_ip.unwrap().address.to_string();
        let holds = |host: &&str| {
            let namespace = local_cluster::namespace(self.cluster.directory(), &HostName((*host).to_owned()));
            let args = ["-n", &namespace, "-o", "address", "show", "to", &virtual_ip];
            !Command::new("ip").args(args).output().unwrap().stdout.is_empty()
        };
        ["h1", "h2"].into_iter().filter(holds).collect()
    }

    fn wait_for(&self, what: &str, condition: impl Fn() -> bool) {
        let started = Instant::now();
        while !condition() {
            let log = |host| std::fs::read_to_string(self.log_path(host, "keepalived")).unwrap();
            let timed_out = started.elapsed() > TIMEOUT;
            assert!(
                !timed_out,
                "timed out waiting for {what}: {:?}\n{}\n{}",
                self.virtual_ip_holders(),
                log("h1"),
                log("h2")
            );
            std::thread::sleep(Duration::from_millis(20));
        }
        eprintln!("{what}: {:.1} s", started.elapsed().as_secs_f64());
    }

    /// Partitions a host from both others.
    fn isolate(&self, host: &str) {
        let host = HostName(host.to_owned());
        let (directory, topology) = (self.cluster.directory(), self.cluster.topology());
        for other in topology.hosts.iter().filter(|other| other.name != host) {
            local_cluster::partition(directory, topology, &host, &other.name, true, false).unwrap();
        }
    }
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn partitioned_balancer_releases_the_virtual_ip_and_one_without_nodes_keeps_it() {
    let balancers = Balancers::start();
    balancers.wait_for("the virtual IP on h1", || {
        balancers.virtual_ip_holders() == ["h1"]
    });

    let is_in_state = |state: &str| {
        let log = std::fs::read_to_string(balancers.log_path("h2", "keepalived")).unwrap();
        log.lines()
            .rfind(|line| line.contains(" STATE"))
            .is_some_and(|line| line.contains(state))
    };
    let is_in_fault_state = || is_in_state("FAULT");
    // If keepalived starts before HAProxy, it begins in the fault state, and does not log that.
    balancers.wait_for("h2 to stand by", || is_in_state("BACKUP"));
    balancers.isolate("h2");
    balancers.wait_for("h2 to detect the partition", is_in_fault_state);
    balancers.wait_for("the virtual IP only on h1", || {
        balancers.virtual_ip_holders() == ["h1"]
    });
    local_cluster::heal(balancers.cluster.directory(), balancers.cluster.topology()).unwrap();
    balancers.wait_for("h2 to recover", || !is_in_fault_state());

    balancers.isolate("h1");
    balancers.wait_for("the virtual IP only on h2", || {
        balancers.virtual_ip_holders() == ["h2"]
    });
    local_cluster::heal(balancers.cluster.directory(), balancers.cluster.topology()).unwrap();
    balancers.wait_for("the virtual IP back on h1", || {
        balancers.virtual_ip_holders() == ["h1"]
    });
}
