//! The server under test: manages its process and data directory, and reads their resource usage.

use super::instructions::InstructionCounter;
use super::monitoring_overhead::{Monitoring, MonitoringMode};
use super::{BenchArgs, TlsMode, tls_overhead};
use anyhow::{Context, Result, bail, ensure};
use cli_client::admin_client::AdminClient;
use connect::{Outbound, Secret, Tls, Token};
use runtime::listening::Listening;
use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// A server's gRPC address and connection settings.
#[derive(Clone, Debug)]
pub struct ServerEndpoint {
    /// `host:port`.
    pub address: String,
    pub tls: Tls,
    /// The credential that authenticates requests.
    pub token: Token,
}

impl ServerEndpoint {
    fn external(url: &str, args: &BenchArgs) -> Result<Self> {
        let key = args
            .key_file
            .as_deref()
            .map(Secret::from_file)
            .transpose()
            .context("--key-file")?;
        let outbound = Outbound {
            ca_file: args.ca_file.clone(),
            ..Outbound::default()
        };
        let tls = outbound
            .tls(args.ca_file.is_some())
            .context("--ca-file")?
            .for_url(url)?;
        if args.ca_file.is_some() && !tls.is_on() {
            bail!("--ca-file does not apply to {url}; use https://");
        }
        let address = url.split_once("://").map_or(url, |(_, rest)| rest);
        Ok(Self {
            address: address.trim_end_matches('/').to_owned(),
            tls,
            token: key.map_or(Token::None, Token::Key),
        })
    }

    pub fn admin_client(&self) -> Result<AdminClient> {
        let client = AdminClient::for_address(self.address.parse()?, self.tls.clone());
        Ok(client.with_token(self.token.clone()).for_long_work())
    }

    /// Returns the access key in the form that the client library takes.
    pub fn key(&self) -> Option<Secret> {
        match &self.token {
            Token::Key(key) => Some(key.clone()),
            Token::None | Token::Member(_) | Token::Basic(_) | Token::Etcd(_) => None,
        }
    }
}

/// A server that the benchmark started, or an external one.
pub struct BenchServer {
    endpoint: ServerEndpoint,
    process: Option<ServerProcess>,
}

struct ServerProcess {
    binary: PathBuf,
    child: Child,
    directory: TempDir,
    config: Option<PathBuf>,
    /// Certificates are kept outside the data directory, because its size is measured.
    certificates: Option<TempDir>,
    _monitoring: Option<Monitoring>,
    key_store: Option<TempDir>,
    instructions: Option<InstructionCounter>,
}

impl BenchServer {
    /// Starts this binary's `serve` in a temporary directory under `--directory` (or the system default),
    /// unless `--address` is given.
    pub fn start(args: &BenchArgs) -> Result<Self> {
        Self::start_at(args, "127.0.0.1:0")
    }

    /// Like [`BenchServer::start`], on a given address.
    pub fn start_at(args: &BenchArgs, listen: &str) -> Result<Self> {
        if let Some(address) = &args.address {
            return Ok(Self {
                endpoint: ServerEndpoint::external(address, args)?,
                process: None,
            });
        }
        let directory = data_directory(args)?;
        let mut config = args.config.clone();
        let (mut tls, mut token, mut certificates) = (Tls::Off, Token::None, None);
        if args.tls == TlsMode::On {
            let certificate_dir = tempfile::tempdir_in(directory.path().parent().unwrap_or(Path::new(".")));
            let certificate_dir = certificate_dir.context("cannot make a temporary directory")?;
            (tls, token) = tls_overhead::write_tls_config(certificate_dir.path(), args, directory.path())?;
            config = Some(certificate_dir.path().join("node.toml"));
            certificates = Some(certificate_dir);
        }
        if args.privacy == Some(crate::control_overhead::PrivacyMode::Off) {
            anyhow::ensure!(
                config.is_none(),
                "--privacy off cannot be combined with --config or --tls"
            );
            // A node that expects its shards in other processes does not turn privacy on by itself.
            let folder = tempfile::tempdir()?;
            std::fs::write(
                config.insert(folder.path().join("node.toml")),
                "[shard]\nnumber = 0\nadvertise = '127.0.0.1:9'\n",
            )?;
            certificates = Some(folder);
        }
        let is_monitored = args
            .monitoring
            .map(|monitoring_mode| monitoring_mode == MonitoringMode::On);
        let mut monitoring = is_monitored.map(Monitoring::prepare).transpose()?;
        if let Some(monitoring) = &monitoring {
            config = Some(monitoring.config_path());
        }
        let log = monitoring.as_ref().map(Monitoring::create_log_file).transpose()?;
        let log = log.map_or_else(Stdio::inherit, Stdio::from);
        let needs_key_store = args.privacy.is_some() || args.has_privacy();
        let key_store = needs_key_store.then(tempfile::tempdir).transpose()?;
        let binary = args.server.clone().map_or_else(std::env::current_exe, Ok);
        let binary = binary.context("cannot find this binary")?;
        let instructions = args.instructions.as_ref();
        let instructions = instructions
            .map(|profile| InstructionCounter::new(profile.as_deref()))
            .transpose()?;
        let (child, listening) = spawn_server(
            instructions
                .as_ref()
                .map_or_else(|| Command::new(&binary), |it| it.command(&binary)),
            listen,
            directory.path(),
            config.as_deref(),
            key_store.as_ref(),
            log,
        )?;
        if let Some(monitoring) = monitoring.as_mut().filter(|_| is_monitored == Some(true)) {
            monitoring.start_scraping(&listening.address)?;
        }
        let server = Self {
            endpoint: ServerEndpoint {
                address: listening.address,
                tls,
                token,
            },
            process: Some(ServerProcess {
                binary,
                child,
                directory,
                config,
                certificates,
                _monitoring: monitoring,
                key_store,
                instructions,
            }),
        };
        if args.tls == TlsMode::On {
            tls_overhead::apply_policies(&server.endpoint)?;
        }
        Ok(server)
    }

    /// Starts another shard of this server's ledger, with its keys, certificate and controls. This server's configuration must
    /// have an empty table `[shard]`.
    pub fn start_shard(&self, args: &BenchArgs, number: usize, listen: &str) -> Result<Self> {
        let first = self.process.as_ref().context("the server is external")?;
        let first_config = first.config.as_ref().context("the server has no configuration")?;
        let tables = format!(
            "[shard]\nnumber = {number}\nfirst = [{:?}]\n[node]\nkey_file = {:?}",
            self.endpoint.address,
            first.directory.path().join("keys")
        );
        // The paths of the certificates are relative to the file.
        let config = tempfile::NamedTempFile::new_in(first_config.parent().unwrap_or(Path::new(".")))?;
        std::fs::write(
            &config,
            std::fs::read_to_string(first_config)?.replace("[shard]", &tables),
        )?;
        let directory = data_directory(args)?;
        let (child, listening) = spawn_server(
            Command::new(&first.binary),
            listen,
            directory.path(),
            Some(config.path()),
            first.key_store.as_ref(),
            Stdio::inherit(),
        )?;
        Ok(Self {
            endpoint: ServerEndpoint {
                address: listening.address,
                ..self.endpoint.clone()
            },
            process: Some(ServerProcess {
                binary: first.binary.clone(),
                child,
                directory,
                config: None,
                certificates: None,
                _monitoring: None,
                key_store: None,
                instructions: None,
            }),
        })
    }

    pub fn endpoint(&self) -> &ServerEndpoint {
        &self.endpoint
    }

    /// Sends SIGKILL, restarts the server on the same directory and returns the time until it was serving.
    pub fn kill_and_restart(&mut self) -> Result<Duration> {
        let Some(process) = &mut self.process else {
            bail!("the restart workload starts its own server and cannot be used with --address")
        };
        ensure!(
            process.instructions.is_none(),
            "--instructions cannot count across a restart of the server"
        );
        process.child.kill()?;
        process.child.wait()?;
        let started = Instant::now();
        let (child, listening) = spawn_server(
            Command::new(&process.binary),
            "127.0.0.1:0",
            process.directory.path(),
            process.config.as_deref(),
            process.key_store.as_ref(),
            Stdio::inherit(),
        )?;
        process.child = child;
        self.endpoint.address = listening.address;
        Ok(started.elapsed())
    }

    /// `None` for an external server.
    pub fn process_id(&self) -> Option<u32> {
        self.process.as_ref().map(|process| process.child.id())
    }

    /// `None` without `--instructions`.
    pub fn instructions(&self) -> Option<&InstructionCounter> {
        self.process.as_ref()?.instructions.as_ref()
    }

    /// CPU seconds that the process has used so far; 0 for an external server.
    pub fn cpu_seconds(&self) -> f64 {
        self.process
            .as_ref()
            .map_or(0.0, |process| cpu_seconds_of(process.child.id()))
    }

    /// Resident memory of the process; 0 for an external server.
    pub fn resident_bytes(&self) -> u64 {
        self.process
            .as_ref()
            .map_or(0, |process| resident_bytes_of(process.child.id()))
    }

    /// Disk space allocated under the data directory; 0 for an external server.
    pub fn disk_bytes(&self) -> u64 {
        self.process
            .as_ref()
            .map_or(0, |process| disk_bytes_below(process.directory.path()))
    }

    /// The CA bundle for the server's certificate, if the benchmark generated one.
    pub fn ca_bundle(&self) -> Option<PathBuf> {
        let certificates = self.process.as_ref()?.certificates.as_ref()?;
        Some(certificates.path().join("authorities.pem"))
    }

    /// The data directory; `None` for an external server.
    pub fn directory(&self) -> Option<PathBuf> {
        self.process
            .as_ref()
            .map(|process| process.directory.path().to_owned())
    }
}

fn data_directory(args: &BenchArgs) -> Result<TempDir> {
    let parent = args.directory.clone().unwrap_or_else(std::env::temp_dir);
    let directory = tempfile::Builder::new()
        .prefix("shanraq-bench-")
        .tempdir_in(parent);
    directory.context("cannot make a temporary directory")
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        // An instrumented binary writes its profile only when it exits by itself.
        let signal = match std::env::var_os("LLVM_PROFILE_FILE") {
            Some(_) => Signal::TERM,
            None => Signal::KILL,
        };
        if let Ok(None) = self.child.try_wait() {
            let _ = kill_process(Pid::from_child(&self.child), signal);
            let _ = self.child.wait();
        }
    }
}

fn spawn_server(
    mut command: Command,
    listen: &str,
    directory: &Path,
    config: Option<&Path>,
    key_store: Option<&TempDir>,
    log: Stdio,
) -> Result<(Child, Listening)> {
    let mut child = command
        .args(["serve", "--json", "--listen", listen, "--dir"])
        .arg(directory)
        .args(config.iter().flat_map(|path| [Path::new("--config"), path]))
        .args(
            key_store
                .iter()
                .flat_map(|it| [Path::new("--key-store"), it.path()]),
        )
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(log)
        .spawn()
        .with_context(|| format!("cannot start the server with {}", command.get_program().display()))?;
    let mut line = String::new();
    let output = child.stdout.take().expect("stdout is piped");
    BufReader::new(output).read_line(&mut line)?;
    let Ok(listening) = serde_json::from_str(&line) else {
        let _ = child.kill();
        let _ = child.wait();
        bail!("the server did not start; output: {line:?}");
    };
    Ok((child, listening))
}

/// User and system CPU time of a process.
pub fn cpu_seconds_of(process_id: u32) -> f64 {
    cpu_seconds_in(&std::fs::read_to_string(format!("/proc/{process_id}/stat")).unwrap_or_default())
}

/// The name and the CPU time of each running thread of a process.
pub fn thread_cpu_seconds(process_id: u32) -> Vec<(String, f64)> {
    let tasks = std::fs::read_dir(format!("/proc/{process_id}/task"))
        .into_iter()
        .flatten()
        .flatten();
    let threads = tasks.filter_map(|task| {
        let stat = std::fs::read_to_string(task.path().join("stat")).ok()?;
        let (name, _) = stat.split_once('(')?.1.rsplit_once(')')?;
        Some((name.to_owned(), cpu_seconds_in(&stat)))
    });
    threads.collect()
}

fn cpu_seconds_in(stat: &str) -> f64 {
    let after_name = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    let ticks: f64 = after_name
        .split_whitespace()
        .skip(11)
        .take(2)
        .filter_map(|n| n.parse::<f64>().ok())
        .sum();
    ticks / rustix::param::clock_ticks_per_second() as f64
}

/// User and system time of this process.
pub fn own_cpu_seconds() -> f64 {
    cpu_seconds_of(std::process::id())
}

fn resident_bytes_of(process_id: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{process_id}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kilobytes = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kilobytes.unwrap_or(0) * 1_024
}

fn disk_bytes_below(directory: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt;
    let Ok(entries) = std::fs::read_dir(directory) else {
        return 0;
    };
    let size = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => disk_bytes_below(&entry.path()),
        Ok(metadata) => metadata.blocks() * 512,
        Err(_) => 0,
    };
    entries.flatten().map(size).sum()
}
