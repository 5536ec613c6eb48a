//! A local cluster: all hosts on this machine, in one directory. Creates its topology and files, and builds
//! the commands that start its processes.

use crate::process_table::ProcessTable;
use crate::{RegionLayout, links, regions, wan};
use connect::tls::{Credentials, FileFault};
use connect::{Tls, Token};
use rollout::ClusterError;
use rollout::credentials::{gateway_credentials, operator_credentials, operator_token};
use rollout::http::Endpoint;
use rollout::schema::socket_address;
use rollout::system::require_root;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::fs::{self, Permissions};
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};
use topology::processes::{ProcessSpec, ServiceManager, process_spec, required_directories};
use topology::{
    Balance, Durability, Host, HostName, Limits, Machine, OPERATOR_CERT_DIR, Ports, ProcessKind, Programs,
    Role, Secrets, TlsMode, Topology, View, VirtualIp, host, render,
};

/// How the hosts of a local cluster are separated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum HostMode {
    /// Each host has its own loopback address.
    Loopback,
    /// Each host has its own network namespace, address and link, and can be partitioned.
    Netns,
}

/// A cluster on this machine.
#[derive(Clone, Debug)]
pub struct LocalCluster {
    directory: PathBuf,
    topology: Topology,
    /// The operator's TLS credentials, loaded once the files exist.
    credentials: Arc<OnceLock<Credentials>>,
    /// The TLS credentials for etcd's HTTP gateways.
    gateway_credentials: Arc<OnceLock<Credentials>>,
}

/// The maximum disk size of a host that `up` creates, in GiB. It determines WAL retention, and a demo must
/// not fill a laptop.
const LOCAL_DISK_GIB_MAX: u64 = 32;

/// The port for traffic between the nodes of a local cluster.
const MEMBERS_PORT: u16 = 7401;
const READERS_PORT: u16 = 7412;

/// Opens the cluster in a directory, creating a three-host topology if there is none. `program` is the
/// Shanraq binary, which is copied to where every user can run it.
///
/// # Errors
/// The process is not root, the cluster is already running, the topology is invalid or has another mode, or
/// an I/O operation fails.
pub fn prepare(
    directory: &Path,
    mode: Option<HostMode>,
    program: &Path,
) -> Result<LocalCluster, ClusterError> {
    require_root("changes file owners and creates networks")?;
    let run_dir = directory.join("run");
    fs::create_dir_all(&run_dir).map_err(|e| ClusterError::io("create", &run_dir, e))?;
    let directory = &directory
        .canonicalize()
        .map_err(|e| ClusterError::io("find", directory, e))?;
    let table = ProcessTable::read(directory)?;
    if table.has_supervisor() {
        let detail = "its supervisor is alive".to_owned();
        return Err(ClusterError::Running {
            directory: directory.clone(),
            detail,
        });
    }
    let file = directory.join("cluster.toml");
    if !file.exists() {
        let topology = new_topology(directory, mode.unwrap_or(HostMode::Loopback))?;
        topology.check()?;
        write_topology(&file, &topology)?;
    }
    let cluster = LocalCluster::open(directory)?;
    if let Some(mode) = mode.filter(|mode| *mode != cluster.mode()) {
        let problem = format!(
            "--hosts {mode:?} does not match {}, which was created for {:?}",
            file.display(),
            cluster.mode()
        );
        return Err(ClusterError::Refused(problem));
    }
    check_traversable(directory)?;
    // A cluster that has outlived its supervisor keeps its binary: replacing it is the job of `cluster
    // upgrade`.
    if cluster.topology.programs.shanraq == binary_path(directory) && table.live_processes().is_empty() {
        copy_program(program, &binary_path(directory))?;
    }
    Ok(cluster)
}

/// What a local cluster should have at least.
#[derive(Clone, Copy, Debug, Default)]
pub struct Layout {
    /// Regions always use network namespaces.
    pub mode: Option<HostMode>,
    pub regions: Option<RegionLayout>,
    pub shards: u8,
    /// Whether added shards use shard 0's etcd and PostgreSQL. With regions, they always do.
    pub shares_postgres: bool,
}

/// [`prepare_layout`] for regions alone.
///
/// # Errors
/// As [`prepare_layout`].
pub fn prepare_regions(
    directory: &Path,
    layout: RegionLayout,
    program: &Path,
) -> Result<LocalCluster, ClusterError> {
    let layout = Layout {
        regions: Some(layout),
        ..Layout::default()
    };
    prepare_layout(directory, layout, program)
}

/// Like [`prepare`], but adds the regions and shards that the cluster lacks. If that changes a running cluster, its
/// supervisor is ended and all other processes keep running, for the next supervisor to adopt.
///
/// # Errors
/// As [`prepare`]. Regions need network namespaces, and existing shards cannot change their layout.
pub fn prepare_layout(
    directory: &Path,
    layout: Layout,
    program: &Path,
) -> Result<LocalCluster, ClusterError> {
    let mode = layout.regions.map_or(layout.mode, |_| Some(HostMode::Netns));
    let is_new = !directory.join("cluster.toml").exists();
    if is_new {
        prepare(directory, mode, program)?;
    }
    require_root("changes file owners and creates networks")?;
    let cluster = LocalCluster::open(directory)?;
    let mut topology = cluster.topology.clone();
    if let Some(wanted) = layout.regions {
        if is_new {
            regions::keep_one_balancer(&mut topology);
        }
        if regions::extend(&mut topology, &cluster.directory, wanted)? {
            regions::slow_down_tls_checks(&mut topology);
        }
    }
    crate::shards::extend(&mut topology, &cluster.directory, layout)?;
    if topology != cluster.topology {
        replace_topology(&cluster.directory, &topology)?;
    }
    prepare(&cluster.directory, mode, program)
}

/// Ends the supervisor, which would not know the new hosts. All other processes keep running.
fn replace_topology(directory: &Path, topology: &Topology) -> Result<(), ClusterError> {
    topology.check()?;
    end_supervisor(directory)?;
    write_topology(&directory.join("cluster.toml"), topology)
}

/// Ends the supervisor if it is another build than this process, because it knows only its own command lines. All other
/// processes keep running. Returns true if the caller must start the next supervisor.
///
/// # Errors
/// The process is not root, or the process table is damaged.
pub fn end_supervisor_of_other_build(directory: &Path) -> Result<bool, ClusterError> {
    require_root("restarts the cluster's processes")?;
    let supervisor = ProcessTable::read(directory)?.supervisor;
    let Some(supervisor) = supervisor.filter(|it| it.is_alive()) else {
        return Ok(false);
    };
    let version_of = |process: &str| rollout::binary_version(&Path::new("/proc").join(process).join("exe"));
    if version_of(&supervisor.process_id.to_string())? == version_of("self")? {
        return Ok(false);
    }
    end_supervisor(directory)?;
    Ok(true)
}

fn end_supervisor(directory: &Path) -> Result<(), ClusterError> {
    if let Some(supervisor) = ProcessTable::read(directory)?.supervisor {
        while supervisor.signal(Signal::KILL) {
            std::thread::sleep(Duration::from_millis(10));
        }
    }
    Ok(())
}

/// Hosts of a local cluster are distinguished by IP address, and their namespaces use IPv4.
fn check_addresses(topology: &Topology) -> Result<(), ClusterError> {
    let is_supported = |host: &Host| {
        let ip = host.address.ip();
        ip.is_some_and(|ip| ip.is_ipv4() || ip.is_loopback())
    };
    match topology.hosts.iter().position(|host| !is_supported(host)) {
        Some(index) => Err(ClusterError::field(
            format!("hosts[{index}].address"),
            "must be an IPv4 address or ::1 in a local cluster",
        )),
        None => Ok(()),
    }
}

fn write_topology(file: &Path, topology: &Topology) -> Result<(), ClusterError> {
    let text = toml::to_string_pretty(topology).expect("a topology serializes to TOML");
    fs::write(file, text).map_err(|e| ClusterError::io("write", file, e))
}

/// The path of the cluster's copy of the binary. The original is often in a private directory, and a build
/// may replace it while nodes run.
fn binary_path(directory: &Path) -> PathBuf {
    directory.join("bin").join("shanraq")
}

fn copy_program(program: &Path, destination: &Path) -> Result<(), ClusterError> {
    let temp_path = destination.with_extension("part");
    let directory = destination.parent().expect("the copy is in `bin`");
    fs::create_dir_all(directory).map_err(|e| ClusterError::io("create", directory, e))?;
    fs::copy(program, &temp_path).map_err(|e| ClusterError::io("copy", program, e))?;
    fs::set_permissions(&temp_path, Permissions::from_mode(0o755))
        .map_err(|e| ClusterError::io("change the mode of", &temp_path, e))?;
    fs::rename(&temp_path, destination).map_err(|e| ClusterError::io("rename", &temp_path, e))
}

impl LocalCluster {
    /// Opens the cluster in a directory.
    ///
    /// # Errors
    /// The directory has no cluster, or its topology is invalid.
    pub fn open(directory: &Path) -> Result<Self, ClusterError> {
        let mut topology = Topology::read(&directory.join("cluster.toml"))?;
        topology.tls.get_or_insert(TlsMode::Off);
        topology.require_own_postgres("a local cluster")?;
        check_addresses(&topology)?;
        let directory = directory
            .canonicalize()
            .map_err(|e| ClusterError::io("find", directory, e))?;
        Ok(Self {
            directory,
            topology,
            credentials: Arc::default(),
            gateway_credentials: Arc::default(),
        })
    }

    /// Disables the ledger nodes, also in the topology file. For tests of the other services.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn without_nodes(mut self) -> Result<Self, ClusterError> {
        self.topology.nodes = false;
        self.topology.projection = false;
        write_topology(&self.directory.join("cluster.toml"), &self.topology)?;
        Ok(self)
    }

    /// Enables TLS for all connections, also in the topology file.
    ///
    /// # Errors
    /// The cluster has already run in plaintext (etcd members, for example, have stored `http://` peer URLs),
    /// or the file cannot be written.
    pub fn with_tls(mut self) -> Result<Self, ClusterError> {
        if self.topology.tls == Some(TlsMode::On) {
            return Ok(self);
        }
        let has_run = |host: &Host| host.directories.etcd().join("member").exists();
        if self.topology.hosts.iter().any(has_run) {
            let problem = "this cluster has already run without TLS; see \"Move a cluster to TLS\" in docs/how-to/rotate-secrets.md";
            return Err(ClusterError::Refused(problem.to_owned()));
        }
        self.topology.tls = Some(TlsMode::On);
        regions::slow_down_tls_checks(&mut self.topology);
        let url = self.topology.public_url.take();
        self.topology.public_url = url.map(|url| url.replace("http://", "https://"));
        write_topology(&self.directory.join("cluster.toml"), &self.topology)?;
        Ok(self)
    }

    /// Each shard, as if it were the whole cluster.
    pub fn shards(&self) -> Vec<Self> {
        let view = |topology| Self {
            topology,
            ..self.clone()
        };
        self.topology.shards().into_iter().map(view).collect()
    }

    /// The cluster's canonical directory.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    pub fn topology(&self) -> &Topology {
        &self.topology
    }

    /// The endpoint for a port on a host, with the operator's credentials.
    pub fn endpoint(&self, host: &Host, port: u16) -> Endpoint {
        let address = socket_address(host, port).into();
        let (cache, read): (_, fn(&Path, &Topology) -> _) = match [
            self.topology.ports.etcd_client,
            self.topology.ports.global_etcd_client,
        ]
        .contains(&port)
        {
            true => (&self.gateway_credentials, gateway_credentials),
            false => (&self.credentials, operator_credentials),
        };
        let tls = self.cached_credentials(cache, read).map_or(Tls::Off, Tls::On);
        let token = match port == self.topology.ports.node {
            true => operator_token(&self.directory.join("secrets")),
            false => Token::None,
        };
        Endpoint { address, tls, token }
    }

    /// The directory with the operator's certificate, key and CA bundle.
    pub fn operator_files(&self) -> PathBuf {
        self.secrets_dir().join(OPERATOR_CERT_DIR)
    }

    /// The directory of the cluster's secrets.
    pub fn secrets_dir(&self) -> PathBuf {
        self.directory.join("secrets")
    }

    fn cached_credentials(
        &self,
        cache: &OnceLock<Credentials>,
        read: fn(&Path, &Topology) -> Result<Option<Credentials>, FileFault>,
    ) -> Option<Credentials> {
        if let Some(credentials) = cache.get() {
            // If reloading fails, keep using the current credentials.
            let _ = credentials.refresh();
            return Some(credentials.clone());
        }
        // There are no credentials until the cluster's files have been written.
        let credentials = read(&self.directory.join("secrets"), &self.topology);
        let credentials = credentials.ok().flatten()?;
        Some(cache.get_or_init(|| credentials).clone())
    }

    /// How the hosts are separated.
    pub fn mode(&self) -> HostMode {
        if self.topology.is_loopback() {
            HostMode::Loopback
        } else {
            HostMode::Netns
        }
    }

    /// Creates all files and directories that the processes need.
    ///
    /// # Errors
    /// An I/O operation fails, or a user from Debian's packages is missing.
    pub fn write_files(&self) -> Result<(), ClusterError> {
        self.write_files_for(|_| true)
    }

    /// Sets up the hosts that were added to the topology of a running cluster, and returns whether there are any.
    /// The other hosts keep their files until a rollout replaces them.
    ///
    /// # Errors
    /// As [`LocalCluster::write_files`] and [`LocalCluster::set_up_network`].
    pub fn add_new_hosts(&self) -> Result<bool, ClusterError> {
        let hosts = self.topology.hosts.iter();
        let new_hosts: Vec<&Host> = hosts.filter(|host| !host.directories.config.exists()).collect();
        if self.topology.sites().len() == 1 {
            return Ok(false);
        }
        self.write_files_for(|host| new_hosts.contains(&host))?;
        if self.mode() == HostMode::Netns {
            links::extend(&self.directory, &self.topology)?;
        }
        if self.topology.has_regions() {
            wan::create(self)?;
        }
        Ok(!new_hosts.is_empty())
    }

    pub(crate) fn create_directories(&self, host: &Host) -> Result<(), ClusterError> {
        for required_dir in required_directories(&self.topology, host) {
            let path = &required_dir.path;
            fs::create_dir_all(path).map_err(|e| ClusterError::io("create", path, e))?;
            fs::set_permissions(path, Permissions::from_mode(required_dir.mode))
                .map_err(|e| ClusterError::io("change the mode of", path, e))?;
            host::set_owner(path, &host::lookup_user(required_dir.user)?)?;
        }
        Ok(())
    }

    /// Creates the directories of all hosts, and the files of the selected ones.
    fn write_files_for(&self, is_selected: impl Fn(&Host) -> bool) -> Result<(), ClusterError> {
        let (secrets, _) = Secrets::open_for(
            &mut self.topology.clone(),
            &self.directory.join("secrets"),
            SystemTime::now(),
        )?;
        let machine = Machine::measure(&self.directory)?;
        for host in &self.topology.hosts {
            self.create_directories(host)?;
            if is_selected(host) {
                topology::install_host_files(host, &render(&self.topology, host, machine, &secrets))?;
            }
        }
        crate::key_store::create_default(self)
    }

    /// Creates the hosts' network namespaces or, on loopback, checks that the ports are free.
    ///
    /// # Errors
    /// A port is in use, or the namespaces cannot be created.
    pub fn set_up_network(&self) -> Result<(), ClusterError> {
        match self.mode() {
            HostMode::Netns => {
                links::remove(&self.directory, &self.topology)?;
                links::extend(&self.directory, &self.topology)?;
                if self.topology.has_regions() {
                    wan::create(self)
                } else {
                    Ok(())
                }
            }
            HostMode::Loopback => match find_used_port(&self.topology) {
                Some((host, port)) => {
                    let problem = format!("port {port} of {host} is already in use by another process");
                    Err(ClusterError::Refused(problem))
                }
                None => Ok(()),
            },
        }
    }

    /// The command with which the supervisor starts a process.
    pub(crate) fn command(&self, host: &Host, kind: ProcessKind) -> Option<Command> {
        let ProcessSpec {
            program,
            arguments,
            user,
            groups,
            environment,
            ..
        } = process_spec(&self.topology, host, kind, ServiceManager::Supervisor)?;
        // These have the same priority under systemd. Without it, an overloaded node cannot even refuse requests in time.
        let wrapper: &[&str] = match kind {
            ProcessKind::Node | ProcessKind::Etcd | ProcessKind::GlobalEtcd | ProcessKind::Haproxy => {
                &["nice", "-n", "-20"]
            }
            // The nodes of two regions would starve it, and with it the fence, in the middle of a failover.
            ProcessKind::Patroni if self.topology.has_regions() => &["nice", "-n", "-20"],
            _ => &[],
        };
        let mut command = self.command_as(wrapper, host, (user, groups), &program, &arguments);
        command.envs(environment);
        // Many Go programs share the machine, and their idle threads would spin on all its cores.
        command.env("GOMAXPROCS", "1");
        Some(command)
    }

    /// A command that runs in a host's namespace, as `user`, with a clean environment. Each wrapper execs the
    /// next, so the process id is that of `program`.
    pub(crate) fn command_on(
        &self,
        host: &Host,
        user: &str,
        program: &Path,
        arguments: &[String],
    ) -> Command {
        self.command_as(&[], host, (user, &[]), program, arguments)
    }

    /// Like `command_on`, with a further wrapper that runs as root, and supplementary groups.
    fn command_as(
        &self,
        wrapper: &[&str],
        host: &Host,
        (user, groups): (&str, &[&str]),
        program: &Path,
        arguments: &[String],
    ) -> Command {
        let mut argv: Vec<String> = wrapper.iter().map(ToString::to_string).collect();
        if self.mode() == HostMode::Netns {
            let namespace = links::namespace(&self.directory, &host.name);
            argv.extend(["ip", "netns", "exec", &namespace].map(str::to_owned));
        }
        if user != "root" {
            argv.extend(as_user(user));
            if !groups.is_empty() {
                argv.pop();
                argv.extend(["--groups".to_owned(), groups.join(",")]);
            }
        }
        argv.push(program.to_string_lossy().into_owned());
        argv.extend_from_slice(arguments);
        let mut command = Command::new(&argv[0]);
        command
            .args(&argv[1..])
            .env_clear()
            .env(
                "PATH",
                "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            )
            .env("LANG", "C.UTF-8")
            // Log timestamps are in UTC.
            .env("TZ", "UTC")
            .stdin(Stdio::null())
            .current_dir("/");
        command
    }

    /// Runs a query as the superuser over a host's Unix socket, and returns the rows without a header.
    ///
    /// # Errors
    /// The server does not respond, or the query fails.
    pub fn query(&self, host: &Host, sql: &str) -> Result<String, ClusterError> {
        let psql = self.topology.programs.postgres_directory.join("psql");
        let mut args: Vec<String> = as_user("postgres").to_vec();
        let psql_options = [
            "-X",
            "-q",
            "-t",
            "-A",
            "-v",
            "ON_ERROR_STOP=1",
            "-U",
            "postgres",
            "-d",
            "postgres",
        ];
        args.push(psql.to_string_lossy().into_owned());
        args.extend(psql_options.map(str::to_owned));
        args.extend(["-h".to_owned(), host.directories.run.display().to_string()]);
        args.extend(["-p".to_owned(), self.topology.ports.postgres.to_string()]);
        args.extend(["-c".to_owned(), sql.to_owned()]);
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        Ok(rollout::system::run(args[0], &args[1..])?.trim().to_owned())
    }
}

fn as_user(user: &str) -> [String; 6] {
    ["setpriv", "--reuid", user, "--regid", user, "--clear-groups"].map(str::to_owned)
}

fn new_topology(directory: &Path, mode: HostMode) -> Result<Topology, ClusterError> {
    let machine = Machine::measure(directory)?;
    let mut topology = Topology {
        name: "shanraq".to_owned(),
        isolate_nodes: false,
        nodes: true,
        projection: true,
        projection_retention_days: None,
        postgres: None,
        projection_server: None,
        sentinel: true,
        shard_layout: topology::ShardLayout::Separate,
        pre_promote: None,
        tls12_issuers: Vec::new(),
        parquet: None,
        etcd_snapshots: None,
        privacy: None,
        webhooks: None,
        witnesses: None,
        identity_providers: None,
        public_url: (mode == HostMode::Loopback)
            .then(|| format!("http://localhost:{}", free_localhost_port())),
        // The traffic never leaves this machine.
        tls: Some(TlsMode::Off),
        durability: Durability::default(),
        balance: Balance::default(),
        ports: Ports {
            members: Some(MEMBERS_PORT),
            balancer_readers: Some(READERS_PORT),
            ..Ports::default()
        },
        programs: Programs {
            shanraq: binary_path(directory),
            postgres_directory: topology::postgres_version::system_directory(),
            ..Programs::default()
        },
        archive: None,
        traces: None,
        pgbackrest: None,
        monitor: None,
        autoscale: None,
        logs: None,
        kubernetes: None,
        generation: None,
        limits: Limits::default(),
        network: None,
        virtual_ip: None,
        link: None,
        dns: None,
        regions: Vec::new(),
        hosts: Vec::new(),
        view: View::Whole,
    };
    let network = match mode {
        HostMode::Netns => links::find_free_network(&[])?,
        HostMode::Loopback => [127, 0, 0],
    };
    let [a, b, c] = network;
    for number in 1..=3_u8 {
        let base = directory.join(format!("h{number}"));
        let mut roles = vec![Role::Etcd, Role::Postgres, Role::Node];
        if number <= 2 {
            roles.extend([Role::Balancer, Role::Pooler]);
        }
        if number == 1 {
            roles.push(Role::Monitor);
        }
        topology.hosts.push(Host {
            name: HostName(format!("h{number}")),
            address: Ipv4Addr::new(a, b, c, number).into(),
            interface: "eth0".to_owned(),
            region: None,
            zone: None,
            shard: 0,
            roles,
            memory_mb: Some((machine.memory_bytes >> 20).div_euclid(6).clamp(512, 4096)),
            cores: None,
            disk_gb: Some(
                (machine.disk_bytes >> 30)
                    .div_euclid(3)
                    .clamp(4, LOCAL_DISK_GIB_MAX),
            ),
            directories: regions::directories_in(&base),
        });
    }
    match mode {
        HostMode::Loopback => assign_free_loopback_addresses(&mut topology)?,
        HostMode::Netns => {
            topology.virtual_ip = Some(VirtualIp {
                address: Ipv4Addr::new(a, b, c, 100).into(),
                router: 71,
            });
        }
    }
    Ok(topology)
}

/// The default API port if it is free on `localhost`, otherwise the first free port from 7420.
fn free_localhost_port() -> u16 {
    let default_port = Ports::default().balancer_api;
    let is_free = |port: &u16| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok();
    [default_port]
        .into_iter()
        .chain(7420..7480)
        .find(is_free)
        .unwrap_or(default_port)
}

/// Picks loopback addresses whose ports are free. All of 127.0.0.0/8 is local, so clusters can use the same
/// ports on different addresses.
fn assign_free_loopback_addresses(topology: &mut Topology) -> Result<(), ClusterError> {
    let mut seed = [0_u8; 2];
    for _ in 0..64 {
        aws_lc_rs::rand::fill(&mut seed)
            .map_err(|e| ClusterError::io("read", Path::new("/dev/urandom"), std::io::Error::other(e)))?;
        for (host, number) in topology.hosts.iter_mut().zip(1..) {
            host.address = Ipv4Addr::new(127, 20 + seed[0] % 200, seed[1], number).into();
        }
        if find_used_port(topology).is_none() {
            return Ok(());
        }
    }
    Err(ClusterError::Refused(
        "no loopback addresses were found on which the default ports are free".to_owned(),
    ))
}

fn find_used_port(topology: &Topology) -> Option<(&HostName, u16)> {
    let host_ports = topology
        .hosts
        .iter()
        .flat_map(|host| topology.all_ports().into_iter().map(move |port| (host, port)));
    host_ports
        .into_iter()
        .find(|(host, port)| TcpListener::bind(socket_address(host, *port)).is_err())
        .map(|(host, port)| (&host.name, port))
}

/// Checks that user `postgres` can traverse the path. A directory under root's home would otherwise fail late
/// and obscurely.
fn check_traversable(directory: &Path) -> Result<(), ClusterError> {
    for ancestor in directory.ancestors() {
        let metadata = fs::metadata(ancestor).map_err(|e| ClusterError::io("inspect", ancestor, e))?;
        if metadata.permissions().mode() & 0o001 == 0 {
            let problem = format!(
                "--dir: {} is not accessible to other users (mode {:o}), so user postgres cannot reach its data",
                ancestor.display(),
                metadata.permissions().mode() & 0o777
            );
            return Err(ClusterError::Refused(problem));
        }
    }
    Ok(())
}
