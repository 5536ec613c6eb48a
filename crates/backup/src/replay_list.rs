//! Reads a list of discarded requests that a person may have edited. The whole list is checked before
//! anything is sent.

use crate::discarded::DiscardedEntry;
use anyhow::{Context, Result, anyhow, bail};
use ledger::TransferFlags;
use remote::id;
use std::collections::HashSet;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Seek as _};
use std::path::{Path, PathBuf};
use wire::convert;
use wire::v1 as proto;

/// One line of the list.
pub struct ReplayRequest {
    pub ledgers: Vec<proto::LedgerDescription>,
    pub accounts: Vec<proto::Account>,
    pub transfers: Vec<proto::Transfer>,
    pub refunds: Vec<proto::Transfer>,
    pub failed_ids: Vec<u128>,
    pub cancelled_ids: Vec<u128>,
    /// Scheduled transfers that became due, each with its result.
    pub executed: Vec<(u128, String)>,
    pub expired_ids: Vec<u128>,
}

/// A validated list. Only ids are held in memory.
pub struct ReplayList {
    path: PathBuf,
    file: File,
    /// The scheduled transfers that some line executes.
    pub executed_ids: HashSet<u128>,
    /// The scheduled transfers that some line cancels.
    pub cancelled_ids: HashSet<u128>,
    /// Balancing transfers that precede an expiry or execution which the restored node already performed at
    /// startup.
    pub uncertain_balancing_ids: Vec<u128>,
}

pub fn transfer_id(transfer: &proto::Transfer) -> u128 {
    convert::event_from_wire(transfer).map_or(0, |event| event.id.0)
}

impl ReplayRequest {
    fn parse(line: &str) -> Result<Self> {
        let entry: DiscardedEntry = serde_json::from_str(line)?;
        let parse_id =
            |field: &str, text: &str| id::parse(text).map_err(|reason| anyhow!("{field}: {reason}"));
        let executed = entry
            .executed
            .iter()
            .map(|it| Ok((parse_id("executed", &it.id)?, it.result.clone())));
        Ok(Self {
            ledgers: entry.ledgers.iter().map(|it| it.to_wire()).collect(),
            accounts: entry
                .accounts
                .iter()
                .map(|it| it.to_wire())
                .collect::<Result<_>>()?,
            transfers: entry
                .transfers
                .iter()
                .map(|it| it.to_wire())
                .collect::<Result<_>>()?,
            refunds: entry
                .refunds
                .iter()
                .map(|it| it.to_wire())
                .collect::<Result<_>>()?,
            cancelled_ids: entry
                .cancelled
                .iter()
                .map(|it| parse_id("cancelled", it))
                .collect::<Result<_>>()?,
            failed_ids: entry
                .failed
                .iter()
                .map(|it| parse_id("failed", it))
                .collect::<Result<_>>()?,
            executed: executed.collect::<Result<_>>()?,
            expired_ids: entry
                .expired
                .iter()
                .map(|it| parse_id("expired", it))
                .collect::<Result<_>>()?,
        })
    }
}

impl ReplayList {
    pub fn read(path: &Path) -> Result<Self> {
        let mut list = Self {
            path: path.to_owned(),
            file: open_seekable(path).with_context(|| format!("cannot read {}", path.display()))?,
            executed_ids: HashSet::new(),
            cancelled_ids: HashSet::new(),
            uncertain_balancing_ids: Vec::new(),
        };
        let (mut executed_ids, mut cancelled_ids) = (HashSet::new(), HashSet::new());
        let (mut timed_ids, mut balancing_ids, mut uncertain_balancing_ids) =
            (HashSet::new(), Vec::new(), Vec::new());
        let balancing_flags =
            u32::from((TransferFlags::BALANCING_DEBIT | TransferFlags::BALANCING_CREDIT).bits());
        let checked = list.for_each(|request| {
            for transfer in &request.transfers {
                let id = convert::event_from_wire(transfer)?.id.0;
                timed_ids.extend((transfer.not_before != 0 || transfer.timeout != 0).then_some(id));
                balancing_ids.extend((transfer.flags & balancing_flags != 0).then_some(id));
            }
            let due_ids = request.executed.iter().map(|(id, _)| *id);
            if due_ids
                .clone()
                .chain(request.expired_ids)
                .any(|id| !timed_ids.contains(&id))
            {
                uncertain_balancing_ids.append(&mut balancing_ids);
            }
            executed_ids.extend(due_ids);
            cancelled_ids.extend(request.cancelled_ids);
            Ok(())
        });
        checked.context("nothing was sent")?;
        (
            list.executed_ids,
            list.cancelled_ids,
            list.uncertain_balancing_ids,
        ) = (executed_ids, cancelled_ids, uncertain_balancing_ids);
        Ok(list)
    }

    /// Visits the requests in order. Blank lines are skipped, and errors name the line.
    pub fn for_each(&self, mut visit: impl FnMut(ReplayRequest) -> Result<()>) -> Result<()> {
        (&self.file).rewind()?;
        for (number, line) in (1_u64..).zip(BufReader::new(&self.file).split(b'\n')) {
            let location = || format!("{}, line {number}", self.path.display());
            let Ok(line) = String::from_utf8(line.with_context(location)?) else {
                bail!("{}: is not UTF-8 text; save the list as UTF-8", location());
            };
            let line = line.trim_start_matches('\u{feff}').trim();
            if !line.is_empty() {
                ReplayRequest::parse(line)
                    .and_then(&mut visit)
                    .with_context(location)?;
            }
        }
        Ok(())
    }
}

/// The list is read twice, so a pipe is first copied to an unnamed temporary file.
fn open_seekable(path: &Path) -> std::io::Result<File> {
    let mut file = File::open(path)?;
    if file.metadata()?.is_file() {
        return Ok(file);
    }
    let mut copy = tempfile::tempfile()?;
    std::io::copy(&mut file, &mut copy)?;
    Ok(copy)
}
