//! `shanraq up`: the quick start. Starts a node, imports a fictional bank's payments, prints the trial
//! balance and keeps serving.

mod options;
mod setup_link;

use crate::commands::import::{Summary, import_payment_file};
use crate::commands::trial_balance::{is_balanced, print_table, trial_balance_to_json, trial_balances};
use crate::commands::verify;
use anyhow::{Context, Result, ensure};
use backup::data_directory;
use clap::Args;
use cli_client::admin_client::AdminClient;
use cli_client::demo::DemoBank;
use cli_client::grpc::GrpcClient;
use cli_client::port::GrpcPort;
use connect::Tls;
use payments::{FuturePaymentPolicy, ImportOptions, Mapping, demo, open_payments_from_bytes};
use runtime::signals::wait_for_stop;
use serde_json::{Value, json};
use server::config::Config;
use server::{Server, address};
use setup_link::SetupLink;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use tokio::sync::oneshot;

/// Start a node, import demo payments on the first run, print the trial balance and keep serving.
///
/// The demo payments are imported only into a new or empty directory. An existing ledger is served unchanged.
/// While it has no administrator, a one-time link leads to its setup in the browser.
#[derive(Debug, Args)]
pub struct UpArgs {
    /// The data directory. Default: shanraq-data.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Start without the demo bank.
    #[arg(long)]
    empty: bool,
    /// A currency of the empty ledger, such as EUR. Can be repeated. It applies only on the first run.
    #[arg(long, value_name = "CODE", requires = "empty", value_parser = options::parse_currency)]
    currency: Vec<payments::IsoCurrency>,
    /// Back up continuously to this directory. Pass it on every start. The first one prints the recovery key.
    #[arg(long, value_name = "DIRECTORY")]
    archive: Option<PathBuf>,
    /// Export history to this directory every 10 seconds, as unencrypted Parquet files. Pass it on every start.
    #[arg(long, value_name = "DIRECTORY")]
    parquet: Option<PathBuf>,
    /// Configuration file (TOML) of a standalone node without TLS. Command-line flags override it.
    #[arg(long)]
    config: Option<PathBuf>,
    /// Address and port for gRPC and REST. Port 0 picks a free port. Default: 127.0.0.1:7400, or a free port
    /// with --once.
    #[arg(long, value_parser = address::parse_listen_address)]
    listen: Option<SocketAddr>,
    #[command(flatten)]
    key_store: super::key_store::KeyStoreArgs,
    /// Add shards until the ledger has this many. Shards can never be removed.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=256))]
    shards: Option<u16>,
    /// Exit instead of serving. The exit code is 0 only if the ledger balances and verifies.
    #[arg(long)]
    once: bool,
    /// Print one JSON object on stdout instead of text.
    #[arg(long)]
    json: bool,
}

/// Written to the data directory once the demo files are imported.
const IMPORTED_MARKER: &str = "demo-imported";
/// Exists during the demo import, and holds the importing writer's term.
const IN_PROGRESS_MARKER: &str = "demo-begun";

/// Whether the demo payments are imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DemoImport {
    /// Imported by this run, because nothing else has written to the directory.
    ThisRun,
    /// Imported by an earlier run.
    EarlierRun,
    /// Not imported, because the directory held other data, possibly a real ledger.
    Skipped,
    /// Not imported, because of `--empty`.
    Declined,
}

impl DemoImport {
    fn is_booked(self) -> bool {
        matches!(self, Self::ThisRun | Self::EarlierRun)
    }
}

/// The state of the directory before the node was opened.
struct DirectoryState {
    has_files: bool,
    has_marker: bool,
    import_term: Option<u64>,
}

impl DirectoryState {
    fn inspect(directory: &Path) -> Result<Self> {
        let import_term = std::fs::read_to_string(directory.join(IN_PROGRESS_MARKER)).ok();
        Ok(Self {
            has_files: data_directory::has_entries(directory)?,
            has_marker: directory.join(IMPORTED_MARKER).exists(),
            import_term: import_term.and_then(|term| term.trim().parse().ok()),
        })
    }

    /// Every writer starts a new term. An interrupted `up` resumes only if no term has started since, which
    /// proves that all data is its own.
    fn demo_import(&self, term: u64) -> DemoImport {
        match self {
            Self { has_marker: true, .. } => DemoImport::EarlierRun,
            Self { has_files: false, .. } => DemoImport::ThisRun,
            Self {
                import_term: Some(import_term),
                ..
            } if *import_term + 1 == term => DemoImport::ThisRun,
            _ => DemoImport::Skipped,
        }
    }
}

/// Runs the command. Returns false if the ledger does not balance or verify.
pub fn run(args: &UpArgs) -> Result<bool> {
    let config = options::configuration(args)?;
    if !args.once {
        logs::printing::ignore_output_errors();
    }
    let directory = config.node.directory.as_path();
    let log = runtime::log::start(&config.log, "node")?;
    let state = DirectoryState::inspect(directory)?;
    let has_demo = state.has_marker || state.import_term.is_some();
    ensure!(
        !(args.empty && has_demo),
        "--empty: {} holds the demo bank; choose another directory with --dir",
        directory.display()
    );
    let server = Server::start(&config, log)?;
    let term = server.node().status().epoch;
    let demo = if args.empty {
        DemoImport::Declined
    } else {
        state.demo_import(term)
    };
    let needs_login = server.node().access().requires_authentication();
    let shard_count = server.node().shard_count();
    if demo == DemoImport::ThisRun {
        std::fs::write(directory.join(IN_PROGRESS_MARKER), term.to_string())?;
    }
    let listeners = server.bind("--listen")?;
    let address = listeners.api.local_addr()?;
    let link = match args.once {
        true => None,
        false => SetupLink::issue(&config, server.node(), address)?,
    };
    let node = server.node().clone();
    let (stop, stopped) = oneshot::channel::<()>();
    let stopped = async move { drop(stopped.await) };
    let server_thread = std::thread::spawn(move || server.serve(listeners, stopped));

    // A restart that adds no shard needs no key.
    if let Some(count) = args.shards.filter(|count| u32::from(*count) > shard_count) {
        let url = address.to_string();
        let client = || {
            let client = AdminClient::for_address(cli_client::grpc::parse_address(&url)?, Tls::Off);
            Ok(client.with_token(cli_client::key_file::token_for(&url, &Tls::Off)?))
        };
        super::shard::grow_to(client, count).context("--shards")?;
    }
    if !state.has_files {
        options::describe_ledgers(address, &args.currency).context("--currency")?;
    }
    let mut result = match run_demo(demo, directory, address) {
        // After a setup in the browser, the command line has no key with which to read the trial balance.
        Err(_) if needs_login && !args.once && demo != DemoImport::ThisRun => DemoResult {
            demo,
            imports: Vec::new(),
            trial_balances: Vec::new(),
            is_readable: false,
            recovery_key: None,
        },
        result => result?,
    };
    // Nothing that can fail comes between this and the output, which is the key's only copy.
    match config
        .backup_settings()?
        .map(|it| super::backup_bundle::create_first(&it, &node))
    {
        Some(Ok(key)) => result.recovery_key = key,
        Some(Err(error)) => eprintln!("warning: cannot check or create the recovery bundle: {error:#}"),
        None => {}
    }
    drop(node);
    if !args.once {
        wait_for_stop(|| announce(&result, address, directory, link.as_ref(), args.json))?;
    } else if !args.json {
        result.print(address, directory);
    }
    let _ = stop.send(());
    server_thread
        .join()
        .expect("the server's thread does not panic")?;
    if !args.once {
        return Ok(true);
    }
    verify_and_report(&result, address, directory, args.json)
}

fn announce(
    result: &DemoResult,
    address: SocketAddr,
    directory: &Path,
    link: Option<&SetupLink>,
    is_json: bool,
) -> Result<()> {
    if is_json {
        let mut value = result.to_json(address);
        if let Some(link) = link {
            value["setup_link_file"] = link.file.display().to_string().into();
        }
        println!("{value}");
        return Ok(());
    }
    result.print(address, directory);
    match result.is_readable {
        true => print_next_steps(address, result.demo)?,
        false => println!("\nThe node runs until you press Ctrl-C. Log in to see its books."),
    }
    if let Some(link) = link {
        link.print();
    }
    Ok(())
}

fn verify_and_report(
    result: &DemoResult,
    address: SocketAddr,
    directory: &Path,
    is_json: bool,
) -> Result<bool> {
    let reports = backup::verification::verify_with_shards(&verify::file_system(), directory, None)?;
    if is_json {
        let mut value = result.to_json(address);
        value["verify"] = verify::to_json(&reports);
        println!("{value}");
    } else {
        println!();
        verify::print(&reports);
    }
    Ok(result.is_balanced() && reports[0].is_ok())
}

/// The result of the demo import.
struct DemoResult {
    demo: DemoImport,
    imports: Vec<Summary>,
    trial_balances: Vec<wire::v1::TrialBalanceReply>,
    /// Whether the trial balances could be read.
    is_readable: bool,
    /// Set if this run has created the archive's first recovery bundle.
    recovery_key: Option<String>,
}

/// Imports the demo files if appropriate, over the same socket as any client, and fetches the trial balance.
fn run_demo(demo: DemoImport, directory: &Path, address: SocketAddr) -> Result<DemoResult> {
    let mut ledger = GrpcPort::new(GrpcClient::connect(&address.to_string())?);
    let mut imports = Vec::new();
    if demo == DemoImport::ThisRun {
        let mapping = Mapping::parse(demo::MAPPING_TOML, "the bundled mapping")?;
        let options = ImportOptions {
            future_payments: FuturePaymentPolicy::Book,
            ..ImportOptions::new(jiff::Timestamp::now())
        };
        let bank = DemoBank::open(address, &mapping, &mut ledger, options.now)?;
        imports.push(Summary::from_opening("opening.csv", &bank.openings, Vec::new()));
        let reports = directory.join("reports");
        for (name, bytes) in [
            ("payments.xml", demo::PAYMENTS_XML),
            ("rents.csv", demo::RENTS_CSV),
        ] {
            let mut file = open_payments_from_bytes(bytes.to_vec(), &mapping)?;
            let outcome = import_payment_file(
                file.as_mut(),
                name,
                &mapping,
                &options,
                &mut ledger,
                Some(&reports),
            )?;
            imports.push(outcome.into_result()?);
        }
        bank.finish(&mapping, &mut ledger)?;
        bank.add_waiting_work(&mapping)?;
        std::fs::write(
            directory.join(IMPORTED_MARKER),
            "the bundled files are booked; importing them again would change nothing\n",
        )?;
        std::fs::remove_file(directory.join(IN_PROGRESS_MARKER))?;
    }
    Ok(DemoResult {
        demo,
        imports,
        trial_balances: trial_balances(&mut ledger.into_remote(), None)?,
        is_readable: true,
        recovery_key: None,
    })
}

/// Suggests commands that work as printed, even if this binary is not on the `PATH`.
fn print_next_steps(address: SocketAddr, demo: DemoImport) -> Result<()> {
    let program = std::env::args().next().context("the command line is empty")?;
    let address_option = match address == Config::default().server.listen {
        true => String::new(),
        false => format!(" --address {address}"),
    };
    println!("\nThe node runs until you press Ctrl-C. In another terminal, try:");
    if demo.is_booked() {
        println!("  {program} account list --ledger 978 --limit 5{address_option}");
    }
    println!("  {program} ledger trial-balance{address_option}");
    println!("  curl http://{address}/v1/ledgers");
    println!("To book your own first transfer, follow docs/tutorials/first-ledger.md.");
    Ok(())
}

impl DemoResult {
    fn is_balanced(&self) -> bool {
        let may_be_empty = !self.demo.is_booked();
        (may_be_empty || !self.trial_balances.is_empty()) && self.trial_balances.iter().all(is_balanced)
    }

    fn print(&self, address: SocketAddr, directory: &Path) {
        let path = data_directory::absolute_path(directory);
        match self.demo {
            DemoImport::ThisRun | DemoImport::Declined => {}
            DemoImport::EarlierRun => println!("the bundled payments were booked on an earlier run"),
            DemoImport::Skipped => println!(
                "{} was not empty, so it is served unchanged without the bundled payments; use --dir to \
                 choose another directory for them",
                path.display()
            ),
        }
        self.imports.iter().for_each(Summary::print);
        if self.demo == DemoImport::ThisRun {
            println!(
                "\nThe refusals are deliberate: the sample file has invalid rows and debtors without funds, to show how they are reported."
            );
        }
        print_table(
            &self.trial_balances,
            if !self.demo.is_booked() {
                &[]
            } else {
                demo::ACCOUNT_CODES
            },
        );
        println!("\ndata    {}", path.display());
        println!("console http://{address}/console/");
        println!("REST    http://{address}/v1   (OpenAPI: http://{address}/openapi.json)");
        println!("gRPC    {address}   (shanraq.v1.Ledger)");
        println!("health  http://{address}/healthz   /readyz   /metrics");
        if let Some(key) = &self.recovery_key {
            println!(
                "\nWrite down the recovery key, which is shown only now. If this disk is lost, the archive needs it:\n  {key}"
            );
        }
    }

    fn to_json(&self, address: SocketAddr) -> Value {
        json!({
            "address": address.to_string(),
            "console": format!("http://{address}/console/"),
            "demo": match self.demo {
                DemoImport::ThisRun => "booked",
                DemoImport::EarlierRun => "booked_before",
                DemoImport::Skipped | DemoImport::Declined => "not_booked",
            },
            "recovery_key": self.recovery_key,
            "imports": self.imports.iter().map(Summary::to_json).collect::<Vec<_>>(),
            "balanced": self.is_readable.then(|| self.is_balanced()),
            "trial_balance": self.trial_balances.iter().map(trial_balance_to_json).collect::<Vec<_>>(),
        })
    }
}
