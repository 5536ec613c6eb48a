//! Replays lost history, and reports every outcome that differs from the original.
//!
//! The node reproduces the items that have a valid proof. The others are sent as ordinary requests, in their place.
//!
//! # File map
//!
//! - Items without a proof: `ordinary.rs`. Reused ids: `conflicts.rs`.

mod conflicts;
mod ordinary;

use anyhow::{Context, Result, ensure};
use api_types::compliance::periods::{ClosedPeriod, PeriodList};
use api_types::recovery::{BeginReplay, EndReplay, RecoveryStatus};
use backup::notice::{Notice, Notify};
use backup::replay_list::{Batch, Part, ReplayList, ReplayRequest, Survey, transfer_id};
use cli_client::admin_client::AdminClient;
use cli_client::books::BooksClient;
use cli_client::grpc::{GrpcClient, RemoteArgs};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;
use std::collections::HashMap;
use std::time::{Duration, Instant};
use wire::v1 as proto;

const PATH: &str = "/v1/recovery";
const COMPARISON_TIMEOUT: Duration = Duration::from_mins(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The results of a batch, decoded so that an unknown one is an error.
#[derive(Deserialize)]
struct StepResults {
    results: Vec<StepResult>,
}

#[derive(Deserialize)]
#[serde(tag = "result", content = "detail", rename_all = "snake_case")]
enum StepResult {
    Done,
    Exists,
    Skipped,
    Refused(String),
    Differs(String),
    NotAuthentic,
}

/// How to send a list.
#[derive(Clone, Copy, Debug)]
pub struct ReplayOptions {
    /// The list is incomplete, so holds and scheduled transfers go on waiting for the rest.
    pub is_partial: bool,
    /// If false, every item is sent as the caller's own request, which all controls judge.
    pub uses_proofs: bool,
}

/// The number of events with each outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplayReport {
    pub applied: u64,
    pub already_present: u64,
    pub refused: u64,
    pub differences: u64,
}

impl ReplayReport {
    /// Whether every outcome equals the original one.
    pub fn matches_original(&self) -> bool {
        self.refused == 0 && self.differences == 0
    }
}

/// The state of a replay.
struct Replay<'a> {
    report: ReplayReport,
    notify: Notify<'a>,
    /// Scheduled transfers held back until the list reaches their execution.
    deferred: HashMap<u128, proto::Transfer>,
    conflicts: conflicts::Conflicts,
}

impl Replay<'_> {
    fn notify(&self, notice: Notice) {
        (self.notify)(notice);
    }

    /// Counts one result. Refusals are reported at once, because there may be too many to hold in memory.
    fn count_result(&mut self, kind: &str, id: &str, result: &str) {
        match result {
            "created" | "described" | "cancelled" => self.report.applied += 1,
            "exists" | "unchanged" | "already_cancelled" => self.report.already_present += 1,
            _ => {
                self.report.refused += 1;
                self.notify(Notice::Mismatch(format!("{kind} {id}: {result}")));
            }
        }
    }
}

/// Gives up the replay. Returns the number of holds and scheduled transfers that still wait.
pub fn waive(remote: &RemoteArgs) -> Result<u64> {
    let status =
        AdminClient::new(remote)?.post_as::<RecoveryStatus>(&format!("{PATH}/waiver"), &json!({}))?;
    Ok(status.waiting.0)
}

/// Sends a list to the node. An interrupted replay can be run again.
pub fn run(
    remote: &RemoteArgs,
    list: &ReplayList,
    options: ReplayOptions,
    notify: Notify<'_>,
) -> Result<ReplayReport> {
    let mut sender = Sender {
        grpc: remote.connect()?,
        books: BooksClient::new(remote)?,
        rest: AdminClient::new(remote)?,
        survey: &list.survey,
        has_begun: false,
        replay: Replay {
            report: ReplayReport::default(),
            notify,
            deferred: HashMap::new(),
            conflicts: conflicts::Conflicts::default(),
        },
    };
    sender.begin(options.uses_proofs)?;
    list.for_each(|part| match part {
        Part::Proven(batch) if sender.has_begun && options.uses_proofs => sender.send_batch(batch),
        Part::Proven(batch) => batch
            .items
            .into_iter()
            .try_for_each(|item| sender.send_ordinary(item)),
        Part::Ordinary(request) => sender.send_ordinary(*request),
    })?;
    sender.end(options.is_partial)
}

struct Sender<'a> {
    grpc: GrpcClient,
    books: BooksClient,
    rest: AdminClient,
    survey: &'a Survey,
    /// Whether the node has a replay in progress for this list.
    has_begun: bool,
    replay: Replay<'a>,
}

impl Sender<'_> {
    /// Begins a replay on the node, if it accepts any proof of the list or has transfers that wait.
    fn begin(&mut self, uses_proofs: bool) -> Result<()> {
        let has_proofs = uses_proofs && !self.survey.batches.is_empty();
        let status: RecoveryStatus = match self.rest.get_as(PATH) {
            Ok(status) => status.body,
            Err(error) => {
                return match AdminClient::problem(&error).and_then(|it| it["status"].as_u64()) {
                    Some(403 | 404) if !has_proofs => Ok(()),
                    Some(403 | 404) => Err(error)
                        .context("replaying proofs needs the permission replay; see also --as-requests"),
                    _ => Err(error),
                };
            }
        };
        let is_accepted = status
            .gaps
            .iter()
            .flat_map(|it| &it.timelines)
            .any(|it| self.survey.timelines.contains(it));
        if has_proofs && !is_accepted {
            self.replay.notify(Notice::Warning(
                "this ledger has not lost the list's timeline, so everything is sent as your own requests"
                    .to_owned(),
            ));
        } else if has_proofs && self.survey.ordinary > 0 {
            self.replay.notify(Notice::Warning(format!(
                "{} items were edited or have no proof, and are sent as your own requests",
                self.survey.ordinary
            )));
        }
        self.has_begun = if has_proofs {
            is_accepted
        } else {
            status.waiting.0 > 0
        };
        if self.has_begun {
            let list = BeginReplay {
                batches: self.survey.batches.clone(),
                timelines: self.survey.timelines.iter().cloned().collect(),
            };
            self.rest
                .post_as::<IgnoredAny>(&format!("{PATH}/replay"), &list)?;
        }
        Ok(())
    }

    fn send_batch(&mut self, batch: Batch) -> Result<()> {
        let mut items = batch.items.into_iter();
        while items.len() > 0 {
            let independent = items
                .as_slice()
                .iter()
                .take_while(|it| self.replay.conflicts.obstacle(it).is_none())
                .count();
            if independent == 0
                && let Some(item) = items.next()
            {
                let reason = self.replay.conflicts.obstacle(&item).unwrap_or_default();
                self.replay.conflicts.add_withheld(&item.transfers, &reason);
                self.count_step(StepResult::Refused(reason), item)?;
                continue;
            }
            let first = batch.proofs.len() - items.len();
            let body = json!({ "proofs": batch.proofs, "first": first, "end": first + independent });
            let response = self
                .rest
                .post(&format!("{PATH}/replay/batch"), &body)
                .context("the replay is incomplete; run it again")?;
            let StepResults { results } = serde_json::from_value(response)?;
            ensure!(!results.is_empty(), "the node made no progress");
            for (result, item) in results.into_iter().zip(items.by_ref()) {
                self.count_step(result, item)?;
            }
        }
        Ok(())
    }

    fn count_step(&mut self, result: StepResult, item: ReplayRequest) -> Result<()> {
        let subjects = subjects_of(&item);
        if matches!(&result, StepResult::Refused(reason) if node::replay::StepResult::is_conflict(reason)) {
            let accounts = item.accounts.iter().flat_map(wire::convert::account_from_wire);
            self.replay.conflicts.add_accounts(accounts.map(|it| it.id.0));
            self.replay
                .conflicts
                .add_transfers(item.transfers.iter().map(transfer_id));
        }
        let replay = &mut self.replay;
        let (counter, detail) = match result {
            StepResult::NotAuthentic => return self.send_ordinary(item),
            // The transfer was edited, so it was held back until now.
            _ if item
                .executed
                .iter()
                .any(|(id, _)| replay.deferred.contains_key(id)) =>
            {
                return self.send_ordinary(item);
            }
            StepResult::Skipped => return Ok(()),
            StepResult::Done => (&mut replay.report.applied, None),
            StepResult::Exists => (&mut replay.report.already_present, None),
            StepResult::Refused(reason) => (&mut replay.report.refused, Some(reason)),
            StepResult::Differs(what) => (&mut replay.report.differences, Some(what)),
        };
        *counter += subjects.len() as u64;
        if let Some(detail) = detail {
            for subject in subjects {
                replay.notify(Notice::Mismatch(format!("{subject}: {detail}")));
            }
        }
        Ok(())
    }

    fn send_ordinary(&mut self, request: ReplayRequest) -> Result<()> {
        let holds = request
            .transfers
            .iter()
            .filter_map(|it| wire::convert::event_from_wire(it).ok())
            .map(|it| it.pending_id.0);
        let ended = request
            .executed
            .iter()
            .map(|(id, _)| id)
            .chain(&request.expired_ids)
            .chain(&request.cancelled_ids);
        let ids: Vec<String> = holds
            .chain(ended.copied())
            .filter(|id| *id != 0)
            .map(|id| id.to_string())
            .collect();
        if self.has_begun && !ids.is_empty() {
            self.rest
                .post(&format!("{PATH}/replay/end"), &json!({ "ids": ids }))?;
        }
        for account in &request.numbered_ids {
            self.replay.count_result(
                "number of account",
                &account.to_string(),
                "it has no valid proof; set the number again",
            );
        }
        for (account, label) in &request.labels {
            if let Some(reason) = self.replay.conflicts.account_obstacle(*account) {
                self.replay
                    .count_result("label of account", &account.to_string(), &reason);
                continue;
            }
            let fields = label.as_object().cloned().unwrap_or_default().into_iter();
            let (names, details): (serde_json::Map<_, _>, serde_json::Map<_, _>) =
                fields.partition(|(key, _)| key == "name" || key == "aliases");
            self.rest
                .put(&format!("/v1/accounts/{account}/label"), &names.into())?;
            if !details.is_empty() {
                self.rest
                    .post(&format!("/v1/accounts/{account}/corrections"), &details.into())?;
            }
            self.replay.report.applied += 1;
        }
        self.replay.refund(&self.books, &request.refunds)?;
        self.replay.send(&mut self.grpc, request, self.survey)
    }

    fn end(mut self, is_partial: bool) -> Result<ReplayReport> {
        for id in &self.survey.uncertain_balancing_ids {
            self.replay.report.differences += 1;
            self.replay.notify(Notice::Mismatch(format!(
                "transfer {id}: its balancing amount may differ, because a hold or \
                 scheduled transfer ended before it this time"
            )));
        }
        match (self.has_begun && !is_partial, self.replay.report.refused) {
            (false, _) => {}
            (true, 0) => {
                let status = self
                    .rest
                    .post_as::<RecoveryStatus>(&format!("{PATH}/replay/end"), &EndReplay::default())?;
                let waiting = status.waiting.0;
                if waiting > 0 {
                    self.replay.notify(Notice::Note(format!(
                        "{waiting} holds, scheduled transfers and account numbers wait for another list, or for --waive"
                    )));
                }
            }
            (true, _) => self.replay.notify(Notice::Note(
                "the replay stays open. Remove the cause and run it again, or end it with --waive".to_owned(),
            )),
        }
        // A replay that stays open has already failed.
        if !is_partial && (!self.has_begun || self.replay.report.refused == 0) {
            let compared = match self.periods_that_differ() {
                Err(_) if !self.has_begun => self.readable_periods_that_differ(),
                compared => compared,
            };
            match compared {
                Ok(names) => {
                    for name in names {
                        self.replay.report.differences += 1;
                        self.replay.notify(Notice::Mismatch(format!(
                            "period {name:?}: its figures differ from those that were sealed"
                        )));
                    }
                }
                // Ordinary requests may come from somebody who may neither replay nor read the periods.
                Err(_) if !self.has_begun => {}
                Err(error) => {
                    self.replay.report.differences += 1;
                    self.replay.notify(Notice::Mismatch(format!(
                        "closed periods were not compared with their seals ({error:#}); \
                         check them with `shanraq ledger period show`"
                    )));
                }
            }
        }
        Ok(self.replay.report)
    }

    /// For a caller who may read the books, but may not replay.
    fn readable_periods_that_differ(&self) -> Result<Vec<String>> {
        let mut names = Vec::new();
        let list = self.rest.get_as::<PeriodList>("/v1/periods")?.body;
        for period in list.periods.into_iter().filter(|it| it.restored) {
            let path = format!("/v1/periods/{}", period.cutoff);
            if self.rest.get_as::<ClosedPeriod>(&path)?.body.differs_from_seal {
                names.push(period.name);
            }
        }
        Ok(names)
    }

    /// Waits for the node's comparison.
    fn periods_that_differ(&self) -> Result<Vec<String>> {
        let deadline = Instant::now() + COMPARISON_TIMEOUT;
        loop {
            let status = self.rest.get_as::<RecoveryStatus>(PATH)?.body;
            if !status.comparing_periods {
                return Ok(status.differing_periods);
            }
            ensure!(!status.replaying, "a replay is still open");
            ensure!(Instant::now() < deadline, "the node has not finished");
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

/// Names each event of an item.
fn subjects_of(item: &ReplayRequest) -> Vec<String> {
    let mut names = Vec::new();
    names.extend(item.ledgers.iter().map(|it| format!("ledger {}", it.ledger)));
    names.extend(
        item.accounts
            .iter()
            .flat_map(wire::convert::account_from_wire)
            .map(|it| format!("account {}", it.id)),
    );
    names.extend(
        item.transfers
            .iter()
            .map(transfer_id)
            .chain(item.failed_ids.iter().copied())
            .map(|id| format!("transfer {id}")),
    );
    names.extend(
        item.refunds
            .iter()
            .map(|it| format!("refund {}", transfer_id(it))),
    );
    names.extend(
        item.executed
            .iter()
            .map(|(id, _)| id)
            .chain(&item.cancelled_ids)
            .map(|id| format!("scheduled transfer {id}")),
    );
    names.extend(item.expired_ids.iter().map(|id| format!("hold {id}")));
    names.extend(
        item.numbered_ids
            .iter()
            .map(|id| format!("number of account {id}")),
    );
    names.extend(item.labels.iter().map(|(id, _)| format!("label of account {id}")));
    names
}
