//! The commands that read an accountant's file: the chart of accounts, and journal entries.

use super::print_rows;
use crate::output::print_line;
use anyhow::{Context, Result};
use api_types::journal_files::{EntryStatus, JournalFile};
use api_types::reports::ChartOfAccounts;
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use payments::UPLOAD_BYTES_MAX;
use report_tables::{english, files};
use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use text_input::NamedEncoding;

fn read_text(path: &Path, encoding: Option<NamedEncoding>) -> Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?
        .take(UPLOAD_BYTES_MAX as u64 + 1)
        .read_to_end(&mut bytes)?;
    Ok(payments::accounting_files::decode(
        &bytes,
        UPLOAD_BYTES_MAX,
        encoding,
    )?)
}

fn read_chart(path: &Path, encoding: Option<NamedEncoding>) -> Result<ChartOfAccounts> {
    let text = read_text(path, encoding)?;
    Ok(match text.trim_start().starts_with(['{', '[']) {
        true => serde_json::from_str(&text)?,
        false => files::read_chart(&text)?,
    })
}

pub(super) fn chart(
    remote: &RemoteArgs,
    replacement: Option<&Path>,
    encoding: Option<NamedEncoding>,
    is_dry_run: bool,
) -> Result<()> {
    const PATH: &str = "/v1/chart-of-accounts";
    let client = AdminClient::new(remote)?.for_long_work();
    let read =
        |path: &Path| read_chart(path, encoding).with_context(|| format!("cannot read {}", path.display()));
    let chart: ChartOfAccounts = match replacement.map(read).transpose()? {
        Some(new) if is_dry_run && remote.json => new,
        Some(new) if is_dry_run => {
            let changes = files::chart_changes(&client.get_as(PATH)?.body, &new, &english);
            print_rows(&changes);
            print_line(&format!(
                "Codes that would change: {}. Nothing was stored.",
                changes.len() - 1
            ));
            return Ok(());
        }
        Some(new) => client.put_as(PATH, &new)?.body,
        None => client.get_as(PATH)?.body,
    };
    if remote.json {
        println!("{}", serde_json::to_string_pretty(&chart)?);
        return Ok(());
    }
    print_line(" code  type       name");
    for account in &chart.accounts {
        print_line(&format!(
            "{:>5}  {:9}  {}",
            account.code, account.account_type, account.name.0
        ));
    }
    Ok(())
}

/// Returns false if an entry was refused.
pub(super) fn journal(
    remote: &RemoteArgs,
    path: &Path,
    encoding: Option<NamedEncoding>,
    is_dry_run: bool,
) -> Result<bool> {
    let text = read_text(path, encoding).with_context(|| format!("cannot read {}", path.display()))?;
    let target = if is_dry_run {
        "/v1/journal-files/preview"
    } else {
        "/v1/journal-files"
    };
    let file = AdminClient::new(remote)?
        .for_long_work()
        .post_file_as::<JournalFile>(target, text.as_bytes())?;
    let (ready, refused) = (file.count(EntryStatus::Ready), file.count(EntryStatus::Refused));
    if remote.json {
        println!("{:#}", file.json);
    } else {
        print_rows(&files::journal_rows(&file, &english));
        for entry in &file.entries {
            if let Some(reason) = &entry.reason {
                print_line(&format!("Entry {} is refused: {reason}", entry.number));
            }
        }
        let (booked, earlier) = (
            file.count(EntryStatus::Booked),
            file.count(EntryStatus::AlreadyBooked),
        );
        print_line(&format!(
            "{booked} booked, {earlier} booked earlier, {ready} not booked yet, {refused} refused"
        ));
    }
    Ok(refused == 0 && (is_dry_run || ready == 0))
}
