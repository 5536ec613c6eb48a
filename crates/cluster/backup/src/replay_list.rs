//! Reads a list of discarded requests that a person may have edited. The whole list is checked before
//! anything is sent.

use crate::discarded::DiscardedEntry;
use anyhow::{Context, Result, anyhow, bail};
use ledger::TransferFlags;
use node::replay::{BATCH_PROOFS_MAX, Proof, hash_all};
use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io::{BufRead as _, BufReader, Seek as _};
use std::path::{Path, PathBuf};
use wire::{convert, v1 as proto};

/// One line of the list, or a part of it.
pub struct ReplayRequest {
    pub ledgers: Vec<proto::LedgerDescription>,
    pub accounts: Vec<proto::Account>,
    pub transfers: Vec<proto::Transfer>,
    /// Those of the transfers that no ordinary request can repeat, each with the reason.
    pub needing_proof: Vec<(u128, &'static str)>,
    pub refunds: Vec<proto::Transfer>,
    pub failed_ids: Vec<u128>,
    pub cancelled_ids: Vec<u128>,
    /// Scheduled transfers that became due, each with its result.
    pub executed: Vec<(u128, String)>,
    pub expired_ids: Vec<u128>,
    /// Accounts, each with the body that sets its label.
    pub labels: Vec<(u128, serde_json::Value)>,
    pub numbered_ids: Vec<u128>,
}

/// A batch is closed at this size, which leaves room for a large chain within the limit of a request.
const BATCH_BYTES_MAX: usize = 2 << 20;

/// Consecutive items of the list.
pub enum Part {
    /// Items that match their proofs.
    Proven(Batch),
    /// Items of one line that have no proof, or were edited.
    Ordinary(Box<ReplayRequest>),
}

/// Items that are sent in one request.
#[derive(Default)]
pub struct Batch {
    pub proofs: Vec<String>,
    /// For each proof, what the list shows.
    pub items: Vec<ReplayRequest>,
    bytes: usize,
}

/// A validated list. Only ids are held in memory.
pub struct ReplayList {
    path: PathBuf,
    file: File,
    /// What the whole list holds.
    pub survey: Survey,
}

/// What must be known before the first item is sent.
#[derive(Default)]
pub struct Survey {
    /// The hash of each batch.
    pub batches: Vec<String>,
    /// The timelines that the proofs name.
    pub timelines: HashSet<String>,
    /// The number of items with a proof, by maker.
    pub proven: std::collections::BTreeMap<String, u64>,
    /// The number of parts without a proof.
    pub ordinary: u64,
    /// The scheduled transfers that some line executes.
    pub executed_ids: HashSet<u128>,
    /// The scheduled transfers that some line cancels.
    pub cancelled_ids: HashSet<u128>,
    /// The transfers that no ordinary request can repeat, each with the reason.
    pub needing_proof: HashMap<u128, &'static str>,
    /// Balancing transfers that precede an expiry or execution which the restored node already performed at
    /// startup.
    pub uncertain_balancing_ids: Vec<u128>,
}

pub fn transfer_id(transfer: &proto::Transfer) -> u128 {
    convert::event_from_wire(transfer).map_or(0, |event| event.id.0)
}

impl ReplayRequest {
    fn new(entry: &DiscardedEntry) -> Result<Self> {
        let parse_id = |field: &str, text: &str| {
            text.parse::<u128>()
                .map_err(|_| anyhow!("{field}: an id must be an integer from 1 to {}", u128::MAX - 1))
        };
        let executed = entry
            .executed
            .iter()
            .map(|it| Ok((parse_id("executed", &it.id)?, it.result.clone())));
        let labels = entry
            .labels
            .iter()
            .filter_map(|it| Some((&it.account_id, it.label.as_ref()?)));
        Ok(Self {
            numbered_ids: entry
                .numbered
                .iter()
                .map(|id| parse_id("numbered", id))
                .collect::<Result<_, _>>()?,
            labels: labels
                .map(|(id, label)| Ok((parse_id("labels", id)?, serde_json::from_str(label.get())?)))
                .collect::<Result<_>>()?,
            needing_proof: entry
                .transfers
                .iter()
                .filter_map(|it| it.need_of_proof())
                .collect(),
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
        let file = open_seekable(path).with_context(|| format!("cannot read {}", path.display()))?;
        let list = Self {
            path: path.to_owned(),
            file,
            survey: Survey::default(),
        };
        let mut survey = Survey::default();
        let (mut timed_ids, mut balancing_ids) = (HashSet::new(), Vec::new());
        let balancing_flags =
            u32::from((TransferFlags::BALANCING_DEBIT | TransferFlags::BALANCING_CREDIT).bits());
        let checked = list.for_each(|part| {
            let is_proven = matches!(part, Part::Proven(_));
            for request in survey.count(part) {
                for transfer in &request.transfers {
                    let id = convert::event_from_wire(transfer)?.id.0;
                    timed_ids.extend((transfer.not_before != 0 || transfer.timeout != 0).then_some(id));
                    balancing_ids.extend((transfer.flags & balancing_flags != 0 && !is_proven).then_some(id));
                }
                let due_ids = request.executed.iter().map(|(id, _)| *id);
                if due_ids
                    .clone()
                    .chain(request.expired_ids)
                    .any(|id| !timed_ids.contains(&id))
                {
                    survey.uncertain_balancing_ids.append(&mut balancing_ids);
                }
                survey.needing_proof.extend(request.needing_proof);
                survey.executed_ids.extend(due_ids);
                survey.cancelled_ids.extend(request.cancelled_ids);
            }
            Ok(())
        });
        checked.context("nothing was sent")?;
        Ok(Self { survey, ..list })
    }

    /// Visits the parts in order. Blank lines are skipped, and errors name the line.
    pub fn for_each(&self, mut visit: impl FnMut(Part) -> Result<()>) -> Result<()> {
        (&self.file).rewind()?;
        let mut batch = Batch::default();
        for (number, line) in (1_u64..).zip(BufReader::new(&self.file).split(b'\n')) {
            let location = || format!("{}, line {number}", self.path.display());
            let Ok(line) = String::from_utf8(line.with_context(location)?) else {
                bail!("{}: is not UTF-8 text; save the list as UTF-8", location());
            };
            let line = line.trim_start_matches('\u{feff}').trim();
            if !line.is_empty() {
                batch.add_line(line, &mut visit).with_context(location)?;
            }
        }
        batch.flush(&mut visit)
    }
}

impl Survey {
    /// Counts a part, and returns its requests.
    fn count(&mut self, part: Part) -> Vec<ReplayRequest> {
        match part {
            Part::Ordinary(request) => {
                self.ordinary += 1;
                vec![*request]
            }
            Part::Proven(batch) => {
                self.batches.push(hash_all(&batch.proofs));
                for proof in batch.proofs.iter().filter_map(|it| Proof::peek(it)) {
                    *self
                        .proven
                        .entry(proof.maker.unwrap_or_else(|| "(no user)".to_owned()))
                        .or_default() += 1;
                    self.timelines.insert(proof.timeline);
                }
                batch.items
            }
        }
    }
}

impl Batch {
    fn add_line(&mut self, line: &str, visit: &mut impl FnMut(Part) -> Result<()>) -> Result<()> {
        let mut entry: DiscardedEntry = serde_json::from_str(line)?;
        let proofs = std::mem::take(&mut entry.proofs).into_iter().rev();
        let proofs: HashMap<_, _> = proofs
            .filter_map(|text| Some((Proof::peek(&text)?.shown_sha256, text)))
            .collect();
        let items = if proofs.is_empty() {
            vec![entry]
        } else {
            entry.into_items()
        };
        for item in items {
            let request = ReplayRequest::new(&item)?;
            let proof = if proofs.is_empty() {
                None
            } else {
                proofs.get(&item.sha256())
            };
            if proof.is_none_or(|it| self.bytes + it.len() > BATCH_BYTES_MAX)
                || self.proofs.len() == BATCH_PROOFS_MAX
            {
                self.flush(visit)?;
            }
            match proof {
                None => visit(Part::Ordinary(Box::new(request)))?,
                Some(proof) => {
                    self.bytes += proof.len();
                    self.proofs.push(proof.clone());
                    self.items.push(request);
                }
            }
        }
        Ok(())
    }

    fn flush(&mut self, visit: &mut impl FnMut(Part) -> Result<()>) -> Result<()> {
        match self.proofs.is_empty() {
            true => Ok(()),
            false => visit(Part::Proven(std::mem::take(self))),
        }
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
