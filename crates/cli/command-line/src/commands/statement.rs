//! `shanraq account statement`: writes an account's entries for a period as camt.053, camt.052, CSV or JSON.

use crate::progress::StageProgressBar;
use anyhow::{Context, Result, anyhow};
use clap::{Args, ValueEnum};
use cli_client::account_lookup;
use cli_client::grpc::RemoteArgs;
use cli_client::port::GrpcPort;
use durable_file::{Mode, PendingFile};
use jiff::tz::TimeZone;
use ledger::TimestampNs;
use payments::{Mapping, StatementFormat, StatementPeriod, StatementRequest, write_statement_in_zone};
use std::io::{BufWriter, Write};
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

/// Write an account statement. Its balances and entries are consistent with each other.
#[derive(Debug, Args)]
pub struct StatementArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    /// The account: its account id, or a name as used in imports (an IBAN, SCHEME:ID, another identification,
    /// clearing:NAME, or opening for the contra account of opening balances). If 2 is both an id and
    /// the number of another account, write id=2 for the id or :2 for the number.
    account: String,
    /// The currency, if the account is held in several.
    #[arg(long)]
    currency: Option<String>,
    /// Start of the period, inclusive: a date such as 2026-12-01, RFC 3339, or nanoseconds since 1970.
    /// Default: the beginning.
    #[arg(long)]
    from: Option<String>,
    /// End of the period, inclusive. A date means the end of that day. Default and maximum: now.
    #[arg(long)]
    to: Option<String>,
    /// Time zone for dates, such as Asia/Almaty or +05:00. Default: the bank's, then the offset in --from
    /// or --to, then UTC.
    #[arg(long)]
    time_zone: Option<String>,
    /// The import mapping file, which provides the bank's BIC, and the time zone unless that is set.
    #[arg(long)]
    mapping: Option<PathBuf>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Camt053, conflicts_with = "json")]
    format: Format,
    /// Also list amounts reserved at the end of the period. camt.053 cannot hold them, so camt.052 is written
    /// instead.
    #[arg(long)]
    pending: bool,
    /// Output file. Default: standard output.
    #[arg(long = "out", value_name = "FILE")]
    output: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Format {
    /// ISO 20022 camt.053.001.08.
    Camt053,
    /// ISO 20022 camt.053.001.02.
    Camt053V02,
    /// ISO 20022 camt.052.001.08, including reserved amounts if --pending is given.
    Camt052,
    /// ISO 20022 camt.052.001.02.
    Camt052V02,
    /// Comma-separated values.
    Csv,
    /// JSON.
    Json,
}

/// Runs the command.
pub fn run(args: &StatementArgs) -> Result<()> {
    let mapping = args.mapping.as_deref().map(Mapping::read).transpose()?;
    let times = [args.from.as_deref(), args.to.as_deref()];
    let node = &args.remote;
    // An invalid argument is reported before a failed connection.
    let connection = node.connect();
    let zone = match &args.time_zone {
        None if connection.is_ok() => super::time_zone::resolve(node, mapping.as_ref()),
        given => given.clone(),
    };
    let now_ns = u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH)?.as_nanos())?;
    let period = StatementPeriod::parse(times, zone.as_deref(), TimestampNs(now_ns))
        .map_err(|error| anyhow!("--{}: {}", error.parameter.replace('_', "-"), error.text))?;
    if period.has_mixed_offsets {
        eprintln!(
            "--from and --to have different offsets; using that of --from. Set --time-zone to use the bank's"
        );
    }
    if period.is_shortened {
        eprintln!("--to is in the future, so the statement ends now");
    }

    let mut remote = connection?;
    let account = account_lookup::find(
        &mut remote,
        &args.account,
        args.currency.as_deref(),
        mapping.as_ref(),
    )?;
    let request = StatementRequest {
        account: account.id,
        identification: account.identification,
        currency: account.ledger.currency,
        scale: u8::try_from(account.ledger.scale).unwrap_or(0),
        owner: account_lookup::labeled_account(&remote, account.id)
            .and_then(|it| it.name)
            .filter(|name| !name.is_empty()),
        servicer_bic: mapping.as_ref().and_then(Mapping::bank_bic).map(str::to_owned),
        from: period.from,
        to: period.to,
        created_at: TimestampNs(now_ns),
        message_id: format!("{:x}-{now_ns:x}", account.id.0 as u64),
        with_pending: args.pending,
    };
    let format = if node.json {
        StatementFormat::Json
    } else {
        args.format.statement_format()
    };
    if args.pending && format.with_pending() != format {
        eprintln!("camt.053 holds only booked entries, so --pending writes camt.052 instead");
    }
    write_output(args, &request, format, &period.zone, &mut GrpcPort::new(remote))
}

fn write_output(
    args: &StatementArgs,
    request: &StatementRequest,
    format: StatementFormat,
    zone: &TimeZone,
    ledger: &mut GrpcPort,
) -> Result<()> {
    let bar = StageProgressBar::new("statement");
    let mut show_progress = |progress| bar.update(progress);
    if args.output.is_none() && std::io::IsTerminal::is_terminal(&std::io::stdout()) {
        // The statement contains text from other users, which `print!` escapes.
        let mut text = Vec::new();
        write_statement_in_zone(zone, ledger, request, format, &mut text, &mut show_progress)?;
        print!("{}", String::from_utf8_lossy(&text));
        return Ok(());
    }
    let Some(path) = &args.output else {
        let mut output = BufWriter::new(std::io::stdout().lock());
        write_statement_in_zone(zone, ledger, request, format, &mut output, &mut show_progress)?;
        output.flush()?;
        return Ok(());
    };
    require_regular_file(path)?;
    // Write atomically, so that a partial statement cannot pass for a complete one.
    let directory = durable_file::directory_of(path);
    let file = PendingFile::new_in(directory, Mode::PRIVATE)
        .with_context(|| format!("cannot write to {}", directory.display()))?;
    let mut output = BufWriter::new(file);
    write_statement_in_zone(zone, ledger, request, format, &mut output, &mut show_progress)?;
    let file = output.into_inner().map_err(|error| error.into_error())?;
    file.replace(path)
        .with_context(|| format!("cannot write {}", path.display()))?;
    Ok(())
}

/// Renaming over a link, a pipe or a device would replace it, and its reader would get nothing.
fn require_regular_file(path: &std::path::Path) -> Result<()> {
    let is_special = path
        .symlink_metadata()
        .is_ok_and(|it| !it.is_file() && !it.is_dir());
    anyhow::ensure!(
        !is_special,
        "--out: {} is a link, a pipe or a device; name a regular file, or redirect standard output",
        path.display()
    );
    Ok(())
}

impl Format {
    fn statement_format(self) -> StatementFormat {
        match self {
            Self::Camt053 => StatementFormat::Camt053V08,
            Self::Camt053V02 => StatementFormat::Camt053V02,
            Self::Camt052 => StatementFormat::Camt052V08,
            Self::Camt052V02 => StatementFormat::Camt052V02,
            Self::Csv => StatementFormat::Csv,
            Self::Json => StatementFormat::Json,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_output_may_be_new_or_a_regular_file_but_no_link() {
        let directory = tempfile::tempdir().unwrap();
        let [new, file, link] = ["new", "file", "link"].map(|name| directory.path().join(name));
        std::fs::write(&file, "").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        assert_eq!(
            [new, file, link].map(|it| require_regular_file(&it).is_ok()),
            [true, true, false]
        );
    }
}
