//! Replays the users and the controls of an export, without the ledger. It checks every approval, and that no
//! protected command lacks one, and collects what an auditor should look at.

mod replication;

use crate::attempts::Attempts;
use crate::copies::Crossings;
use crate::record::{NODE_STOPPED, Record, decode_all};
use crate::shard_set::Replication;
use crate::streams::Streams;
use crate::{VerifyError, format_time};
use access_state::{Access, ChangeResult};
use controls_state::recovery::RecoveryAction;
use controls_state::{Action, AuditBatch, CaseKind, Content, Controls, Exception, GuardedCommand};
use data_encoding::HEXLOWER;
use journal::{Block, Entry};
use ledger::{ActorId, CreateTransferResult, TimestampNs};
use serde::Serialize;
use serde_json::json;
use state::{Command, Results};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::Write;
use transparency::tree::sha256;

/// What the blocks hold.
#[derive(Debug, Default, Serialize)]
pub struct Findings {
    /// The number of transfers that the ledger accepted.
    pub transfers: u64,
    /// The number of audit records.
    pub audit_records: u64,
    /// Every approval.
    pub approvals: Vec<ApprovalFinding>,
    /// Every case.
    pub cases: Vec<CaseFinding>,
    /// When approval and the audit trail were turned on and off, and where audit records may be missing.
    pub notes: Vec<String>,
    /// The shard that the blocks belong to.
    pub shard: u32,
    /// What could not be checked without further or newer exports.
    pub unchecked: Vec<String>,
    #[serde(skip)]
    pub(crate) replication: Replication,
    #[serde(skip)]
    pub(crate) crossings: Crossings,
}

#[derive(Debug, Serialize)]
pub struct ApprovalFinding {
    pub proposal: u64,
    pub time: String,
    pub maker: String,
    pub approver: String,
    pub subject: String,
}

#[derive(Debug, Serialize)]
pub struct CaseFinding {
    pub id: u64,
    pub kind: CaseKind,
    pub time: String,
    pub detail: String,
    pub closed_by: Option<String>,
}

pub(crate) struct Review<'a> {
    access: Access,
    controls: Controls,
    findings: Findings,
    streams: Streams,
    attempts: Attempts,
    last_restore_height: Option<u64>,
    records: Option<&'a mut dyn Write>,
}

impl<'a> Review<'a> {
    pub(crate) fn new(records: Option<&'a mut dyn Write>) -> Self {
        Self {
            access: Access::default(),
            controls: Controls::default(),
            findings: Findings::default(),
            streams: Streams::default(),
            attempts: Attempts::default(),
            last_restore_height: None,
            records,
        }
    }

    pub(crate) fn finish(mut self) -> Findings {
        for user in self.access.actors() {
            if user
                .credentials
                .values()
                .any(|it| it.value.starts_with("$argon2"))
            {
                self.findings.notes.push(format!(
                    "The export shows the password hash of {}, who should choose a new password.",
                    user.name
                ));
            }
        }
        self.findings.unchecked = self.findings.replication.unchecked_alone(self.findings.shard);
        self.findings
    }

    /// A sentence to append to the report of a fork, if the export records a restore.
    pub(crate) fn restore_note(&self) -> String {
        let note = |height| format!(". Block {height} records a restore, which discards later history");
        self.last_restore_height.map(note).unwrap_or_default()
    }

    pub(crate) fn add_block(&mut self, block: &Block) -> Result<(), VerifyError> {
        let height = block.height.0;
        if height == 1 {
            self.findings.shard = block.shard.0;
            self.controls.begin_under(block.rules_version);
        }
        for entry in &block.entries {
            self.findings.replication.ends_at = entry.timestamp.0;
            self.findings
                .crossings
                .add_entry(shards::ShardId(self.findings.shard), entry);
            let checked = self.check_entry(block, entry);
            checked.map_err(|problem| VerifyError::Approval { height, problem })?;
            if let Some((batch, bytes)) = entry.command.audit_batch() {
                let records = decode_all(bytes);
                let malformed =
                    || VerifyError::Input(format!("the audit records in block {height} are malformed"));
                self.add_records(height, batch, &records.ok_or_else(malformed)?)?;
            }
        }
        Ok(())
    }

    fn check_entry(&mut self, block: &Block, entry: &Entry) -> Result<(), String> {
        let (now, guarded) = (entry.timestamp, entry.command.guarded());
        let results = match &entry.results {
            Results::Transfers(results) => &results[..],
            _ => &[],
        };
        if matches!(
            entry.command.ledger_body(),
            Some(ledger::CommandBody::CreateTransfers(_))
        ) {
            self.findings.transfers += results
                .iter()
                .filter(|it| **it == CreateTransferResult::Created)
                .count() as u64;
        }
        // A transfer that was created had an unused id. The others moved no money.
        let is_new =
            |index: usize| Ok::<_, Infallible>(results.get(index) == Some(&CreateTransferResult::Created));
        if entry.command.needs_replay()
            && self.controls.approval().is_some()
            && !self.controls.recovery().is_replaying()
        {
            return Err("lost history was replayed without approval".to_owned());
        }
        self.check_authority(&entry.command)?;
        let attempt = self.attempts.take_decided(entry);
        let was_permitted = attempt.as_ref().is_some_and(|it| it.is_permitted);
        if !was_permitted
            && let Ok(Some(reason)) = self.controls.requirement(&self.access, now, guarded, is_new)
        {
            return Err(format!(
                "a request by {} was not approved, although {reason}",
                self.name(entry.command.actor().0)
            ));
        }
        if attempt.is_none()
            && entry.command.is_from_client()
            && !self.access.is_actor_allowed(entry.command.actor())
        {
            return Err("a request is from an unknown or disabled user".to_owned());
        }
        match &entry.command {
            // An added shard passes its findings on, and their cases are in shard 0's export.
            Command::Controls(command) if self.is_added_shard() && command.is_finding() => {}
            Command::Controls(command) => {
                self.check_controls_command(block, now, command)?;
                self.apply_controls_command(block, now, command)?;
            }
            Command::Access(command) => {
                let before = self.access.clone();
                let result = self.access.apply(now, command);
                if entry.results != Results::Access(result) {
                    return Err("an access change has another result than the rules give".to_owned());
                }
                if result == ChangeResult::Done {
                    self.record_change(now, &command.encode());
                }
                if block.rules_version >= ledger::CONTROLS_SINCE {
                    self.change_controls(block, now, |controls, access| {
                        controls.record_access(&before, access, now, command, result);
                    });
                }
            }
            Command::Shard(step) => {
                // Only the entry with the results shows whether a chain that needs approval was a retry.
                let required = self
                    .controls
                    .requirement(&self.access, now, guarded, |_| Ok::<_, Infallible>(true));
                self.attempts.add_step(entry, step, matches!(required, Ok(None)));
                self.follow_step(block, entry, step)?;
                self.controls
                    .record_command(&self.access, now, GuardedCommand::Other, |index| results[index]);
            }
            _ => self
                .controls
                .record_command(&self.access, now, guarded, |index| results[index]),
        }
        Ok(())
    }

    fn check_controls_command(
        &self,
        block: &Block,
        now: TimestampNs,
        command: &controls_state::Command,
    ) -> Result<(), String> {
        if let Some(refusal) = self
            .controls
            .refusal_under(block.rules_version, &self.access, now, command)
        {
            return Err(format!(
                "a request by {} should have been refused: {refusal}",
                self.name(command.actor.into())
            ));
        }
        Ok(())
    }

    /// Notes what a change turns on or off. The audit trail also starts as a side effect: with the first administrator, or when an
    /// upgraded ledger adopts the defaults.
    fn change_controls(
        &mut self,
        block: &Block,
        now: TimestampNs,
        change: impl FnOnce(&mut Controls, &Access),
    ) {
        let switches = |it: &Controls| {
            [
                ("Approval", it.approval().is_some()),
                ("The audit trail", it.is_audit_enabled()),
            ]
        };
        let before = switches(&self.controls);
        change(&mut self.controls, &self.access);
        for ((_, was_on), (name, is_on)) in before.into_iter().zip(switches(&self.controls)) {
            if was_on != is_on {
                let state = if is_on { "on" } else { "off" };
                self.findings.notes.push(format!(
                    "{name} was turned {state} at {}, in block {}.",
                    format_time(now.0),
                    block.height.0
                ));
            }
        }
    }

    fn apply_controls_command(
        &mut self,
        block: &Block,
        now: TimestampNs,
        command: &controls_state::Command,
    ) -> Result<(), String> {
        let height = block.height.0;
        if command.is_replicated() {
            self.record_change(now, &command.encode());
        }
        let time = || format_time(now.0);
        self.change_controls(block, now, |controls, access| {
            controls.apply(access, now, command);
        });
        match &command.action {
            Action::Propose(new) if HEXLOWER.encode(&sha256(&[&new.content.encode()])) != new.hash => {
                return Err("a proposal's hash does not match its content".to_owned());
            }
            Action::Approve { proposal, .. } => {
                let proposal = self
                    .controls
                    .proposal(*proposal)
                    .ok_or("an unknown proposal was approved")?;
                let items: Vec<&str> = proposal.differences.iter().map(|it| it.item.as_str()).collect();
                self.findings.approvals.push(ApprovalFinding {
                    proposal: proposal.id,
                    time: time(),
                    maker: self.name(proposal.maker.into()),
                    approver: self.name(command.actor.into()),
                    subject: match &proposal.request.content {
                        Content::Transfers { events, .. } => {
                            let first = events.events.first().map_or(0, |it| it.id.0);
                            format!("{} transfers, the first with id {first}", proposal.transfer_count)
                        }
                        Content::PaymentFile { sha256, .. } => format!("payment file {sha256}"),
                        _ => items.join(", "),
                    },
                });
            }
            Action::CloseCase { case, .. } => {
                let name = self.name(command.actor.into());
                if let Some(finding) = self.findings.cases.iter_mut().rfind(|it| it.id == *case) {
                    finding.closed_by = Some(name);
                }
            }
            Action::Exempt {
                exception: Exception::Restore,
                ..
            } => {
                self.last_restore_height = Some(height);
                self.streams.clear();
            }
            Action::Recovery(RecoveryAction::RecordGap(gap)) => {
                let (cause, after) = (gap.cause.name(), format_time(gap.after));
                self.findings.notes.push(format!(
                    "Block {height} records that history after {after} was lost ({cause})."
                ));
                self.last_restore_height = Some(height);
                self.streams.clear();
            }
            _ => {}
        }
        // A case that is carried over keeps its number, which need not be the highest.
        let candidates = if matches!(command.action, Action::Recovery(_)) {
            usize::MAX
        } else {
            1
        };
        if !self.is_added_shard() {
            self.collect_cases(now, candidates);
        }
        Ok(())
    }

    /// Lists those of the newest `candidates` cases that the entry has opened.
    fn collect_cases(&mut self, now: TimestampNs, candidates: usize) {
        let newest = self.controls.cases().rev().take(candidates);
        let opened: Vec<_> = newest
            .filter(|case| self.findings.cases.iter().rev().all(|it| it.id != case.id))
            .collect();
        self.findings
            .cases
            .extend(opened.iter().rev().map(|case| CaseFinding {
                id: case.id,
                kind: case.kind,
                time: format_time(now.0),
                detail: case.detail.clone(),
                closed_by: None,
            }));
    }

    fn add_records(
        &mut self,
        height: u64,
        batch: &AuditBatch,
        records: &[Record<'_>],
    ) -> Result<(), VerifyError> {
        self.findings.audit_records += records.len() as u64;
        let is_closed = records.iter().any(|it| it.operation == NODE_STOPPED);
        self.streams.add(batch, is_closed, &mut self.findings.notes);
        for record in records
            .iter()
            .take(if self.records.is_some() { usize::MAX } else { 0 })
        {
            let mut ids: BTreeMap<&str, Vec<String>> = BTreeMap::new();
            for (kind, id) in record.subjects.iter() {
                ids.entry(kind.name()).or_default().push(id.to_string());
            }
            let line = json!({
                "time": format_time(record.time), "node": batch.node, "height": height,
                "operation": record.operation, "outcome": record.outcome, "user": self.name(record.user.into()),
                "credential": record.credential, "address": record.address, "trace_id": format!("{:032x}", record.trace),
                "count": record.count, "ids": ids, "omitted_ids": record.omitted_subjects,
            });
            if let Some(out) = &mut self.records {
                writeln!(out, "{line}").map_err(|error| VerifyError::Input(format!("--records: {error}")))?;
            }
        }
        Ok(())
    }

    /// User names cannot contain parentheses.
    fn name(&self, actor: u128) -> String {
        self.access
            .name_of(ActorId(actor))
            .unwrap_or("(anonymous)")
            .to_owned()
    }
}
