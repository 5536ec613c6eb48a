//! `shanraq cluster helm`: the commands that the Helm chart's pods run, and those that convert its keys. The work
//! is done in the `rollout` crate.

mod procedures;

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use rollout::helm::{self, Release, Setup, Versions};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// Work with a cluster that the Helm chart installed.
#[derive(Debug, Args)]
pub struct HelmArgs {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Write `cluster.toml` and `secrets/` for the other commands. Reads the output of `kubectl get secret
    /// shanraq-keys --output json` from standard input.
    Unpack {
        /// The directory to create.
        #[arg(long)]
        out: PathBuf,
    },
    /// Print the Secret `shanraq-keys`, with which the chart takes over a cluster from rendered manifests. Pipe it to
    /// `kubectl create --filename -`.
    Adopt {
        /// The topology file, with `secrets` next to it.
        #[arg(long, default_value = "cluster.toml")]
        topology: PathBuf,
    },
    /// Print the Secret `shanraq-site`, with which the release of another site joins a cluster with regions. A witness
    /// gets only its certificate. Pipe it to `kubectl apply --server-side --filename -`.
    Share {
        /// The site that gets the Secret.
        site: String,
        /// The topology file from `unpack`, with `secrets` next to it.
        #[arg(long, default_value = "cluster.toml")]
        topology: PathBuf,
        /// Also replace the site's member of the global etcd, after its volume was lost.
        #[arg(long)]
        replace_member: bool,
    },
    /// Check that a release can run the existing cluster.
    #[command(hide = true)]
    Check {
        #[command(flatten)]
        release: ReleaseArgs,
        #[arg(long)]
        keys: PathBuf,
    },
    /// Roll out a release.
    #[command(hide = true)]
    Setup(SetupArgs),
    /// Print the pods' Secrets for a new cluster with placeholder addresses, as JSON.
    #[command(hide = true)]
    Render(ReleaseArgs),
    /// Become the process whose command line is in a file of the pod.
    #[command(hide = true)]
    Start {
        file: PathBuf,
        /// Stay as its parent instead, and copy its output to this file too.
        #[arg(long, env = "LOG_COPY")]
        log_copy: Option<PathBuf>,
    },
}

#[derive(Debug, Args)]
struct ReleaseArgs {
    /// The topology as JSON, without addresses.
    #[arg(long, env = "TOPOLOGY")]
    topology: String,
    #[arg(long)]
    rules_version: Option<u32>,
    #[arg(long, env = "SHANRAQ_ACCEPT_CHANGES")]
    accept_changes: bool,
    /// The settings of the key provider `vault`, as a JSON object.
    #[arg(long)]
    vault: Option<String>,
    /// The restore, move and rotations that the values ask for, as a JSON object.
    #[arg(long, default_value = "{}")]
    operations: String,
    /// The volume template of each StatefulSet, as a JSON object. Unlike an option, a variable does not stop an older image.
    #[arg(long, env = "VOLUMES", default_value = "{}")]
    volumes: String,
    #[arg(long)]
    work_directory: PathBuf,
}

#[derive(Debug, Args)]
struct SetupArgs {
    #[command(flatten)]
    release: ReleaseArgs,
    #[arg(long)]
    revision: String,
    #[arg(long)]
    renewal: bool,
    #[arg(long, env = "POD_NAME")]
    pod: String,
    #[arg(long)]
    initial_secrets: PathBuf,
    #[arg(long)]
    public_certificate: PathBuf,
    /// A JSON object.
    #[arg(long)]
    rule_labels: String,
    #[arg(long)]
    watch_seconds: u64,
    #[arg(long)]
    timeout_seconds: u64,
}

impl ReleaseArgs {
    fn parse(&self) -> Result<Release> {
        Ok(Release {
            topology: topology::chart::parse(&self.topology)?,
            supported: Versions {
                rules: ledger::RULES_VERSION,
                journal_schema: journal_postgres::SCHEMA_VERSION.unsigned_abs(),
                projection_schema: sql_projection::SCHEMA_VERSION.unsigned_abs(),
            },
            rules_floor: ledger::RULES_FLOOR,
            rules_version: self.rules_version,
            accepts_changes: self.accept_changes,
            operations: serde_json::from_str(&self.operations).context("--operations")?,
            volumes: serde_json::from_str(&self.volumes).context("--volumes")?,
            vault: self
                .vault
                .as_deref()
                .map(serde_json::from_str)
                .transpose()
                .context("--vault")?,
        })
    }
}

/// Keeps a container running without its node, so that an operator can work on the node's files.
fn hold() -> Result<()> {
    println!("the ConfigMap shanraq-hold keeps the node stopped; delete it and then this pod");
    let runtime = server::build_runtime()?;
    runtime::signals::on_stop_signal(&runtime, || std::process::exit(0))?;
    loop {
        std::thread::park();
    }
}

/// Runs the command.
pub fn run(args: &HelmArgs) -> Result<()> {
    match &args.action {
        Action::Unpack { out } => {
            let secret = serde_json::from_reader(std::io::stdin()).context("standard input is not JSON")?;
            helm::unpack(&secret, out)?;
            println!("{}", out.join("cluster.toml").display());
        }
        Action::Adopt { topology } => println!("{}", helm::adopt(topology)?),
        Action::Share {
            site,
            topology,
            replace_member,
        } => println!("{}", helm::share(topology, site, *replace_member)?),
        Action::Check { release, keys } => {
            release
                .parse()?
                .check(keys, &release.work_directory, &mut |line| println!("{line}"))?;
            println!("the release can be applied");
        }
        Action::Setup(args) => {
            let setup = Setup {
                release: args.release.parse()?,
                procedures: &procedures::SharedProcedures,
                revision: args.revision.clone(),
                is_renewal: args.renewal,
                pod: args.pod.clone(),
                work_directory: args.release.work_directory.clone(),
                initial_secrets: args.initial_secrets.clone(),
                public_certificate: args.public_certificate.clone(),
                rule_labels: serde_json::from_str(&args.rule_labels).context("--rule-labels")?,
                watch_duration: Duration::from_secs(args.watch_seconds),
                timeout: Duration::from_secs(args.timeout_seconds),
            };
            setup.run(&mut |step| println!("{step}"))?;
            println!("the cluster is healthy");
        }
        Action::Render(release) => {
            let mut cluster = topology::chart::parse(&release.topology)?;
            let now = std::time::SystemTime::now();
            let (secrets, _) = topology::Secrets::open_for(&mut cluster, &release.work_directory, now)?;
            println!(
                "{}",
                serde_json::to_string(&topology::chart::pod_secrets(&cluster, &secrets))?
            );
        }
        Action::Start { .. } if std::env::var_os("POD_HOLD").is_some_and(|it| it == "true") => hold()?,
        Action::Start { file, log_copy } => {
            let text = std::fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
            let command: Vec<String> = serde_json::from_slice(&text).unwrap_or_default();
            let (program, arguments) = command
                .split_first()
                .with_context(|| format!("{} is damaged", file.display()))?;
            let mut command = Command::new(program);
            command.args(arguments);
            let exit_code = match log_copy {
                Some(path) => monitor::log_copy::supervise(command, path),
                None => Err(command.exec().into()),
            };
            std::process::exit(exit_code.with_context(|| format!("cannot run {program}"))?);
        }
    }
    Ok(())
}
