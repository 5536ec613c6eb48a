//! Carries the restrictions of a deposed region's last blocks into the running ledger.
//!
//! `region rejoin` has no API key, but it can write files on the hosts. It leaves the loss in the writer's data
//! directory, encrypted with a data key, and the writer answers with a report in the same place.

use super::{Governance, Loss, Tail};
use anyhow::{Context, Result, ensure};
use data_encoding::BASE64;
use journal::{BlockReader, Command};
use ledger::Height;
use node::{MetadataCipher, Node, Preconditions, Reply, Request, RequestBody, Share};
use runtime::tasks::{BackgroundTask, NextRun, Shutdown};
use std::sync::Mutex;
use std::time::Duration;
use storage::{FileSystem, KeyRing, Storage as _};

/// The file with the encrypted loss.
pub const REQUEST_FILE: &str = "salvage.request";
/// The file with a JSON [`Report`].
pub const REPORT_FILE: &str = "salvage.report";
/// No other text that is encrypted in this way starts with these bytes, because all of it is JSON or Base64.
const HEADER: &[u8] = b"\0salvage 1\0";
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The description of what was carried over, or the error.
pub type Report = Result<Vec<String>, String>;

/// The content of [`REQUEST_FILE`].
pub fn seal(loss: &Loss, keys: &KeyRing) -> Result<String> {
    let plaintext = [HEADER, &serde_json::to_vec(loss)?].concat();
    Ok(BASE64.encode(&MetadataCipher::new(keys.clone(), None).encrypt(&plaintext)))
}

/// Summarizes the blocks of a deposed region's journal after the last surviving one.
pub fn read_tail(blocks: &dyn BlockReader, surviving: Height) -> Result<Tail> {
    let last = blocks.read(blocks.head())?;
    let timeline = format!(
        "{}/salvage-{}",
        archive::ledger_name(blocks)?,
        storage::hex(&last.hash.0[..8])
    );
    let before = match last.shard.0 {
        0 => Governance::read(blocks, surviving)?,
        _ => Governance {
            time: blocks.read(surviving)?.last_event_timestamp(),
            ..Governance::default()
        },
    };
    let mut tail = Tail::new(timeline, last.shard.0, before);
    for block in blocks.scan(Height(surviving.0 + 1)) {
        block?.entries.iter().for_each(|entry| tail.add(entry));
    }
    Ok(tail)
}

/// Watches for a request on a node of a cluster with regions.
pub struct SalvageTask(pub Node);

impl SalvageTask {
    fn carry_over(&self, request: &[u8]) -> Result<Vec<String>> {
        let node = &self.0;
        let plaintext = node
            .decrypt_metadata(Some(BASE64.decode(request.trim_ascii())?.into()))?
            .unwrap_or_default();
        let loss: Loss = serde_json::from_slice(
            plaintext
                .strip_prefix(HEADER)
                .context("the request has another format")?,
        )?;
        self.apply(&loss)
    }

    /// Carries a loss over unless that has been done, and describes the result.
    pub fn apply(&self, loss: &Loss) -> Result<Vec<String>> {
        // An operator's request can arrive during an automatic rejoin.
        static EXCLUSIVE: Mutex<()> = Mutex::new(());
        let _guard = EXCLUSIVE
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        let node = &self.0;
        if loss
            .tails
            .iter()
            .all(|tail| node.controls().recovery().has_lost(&tail.timeline))
        {
            return Ok(vec!["note: the restrictions were carried over before".to_owned()]);
        }
        let plan = loss.plan(Governance::of_node(node), node.keys())?;
        plan.commands
            .iter()
            .try_for_each(|command| self.submit(command.clone()))?;
        Ok(plan.describe())
    }

    fn submit(&self, command: Command) -> Result<()> {
        let actor = command.actor();
        let body = match command {
            Command::Controls(command) => RequestBody::Controls(Box::new(command)),
            Command::Documents(command) => RequestBody::PutDocuments(command.documents),
            Command::Access(command) => RequestBody::ChangeAccess(command.changes),
            _ => unreachable!("a plan moves no money"),
        };
        let preconditions = Preconditions {
            exception: Some(controls_state::Exception::LostHistory),
            ..Preconditions::default()
        };
        let reply = self.0.submit_for(
            Share::default(),
            Request {
                actor,
                body,
                deadline: None,
            },
            Some(preconditions),
        )?;
        if let Reply::Access(result) = reply.blocking_recv()?? {
            ensure!(
                result == access_state::ChangeResult::Done,
                "a revocation failed: {result}"
            );
        }
        Ok(())
    }
}

impl BackgroundTask for SalvageTask {
    const NAME: &'static str = "salvage";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let [request_file, report_file] =
            [REQUEST_FILE, REPORT_FILE].map(|name| self.0.directory().join(name));
        if let Ok(request) = std::fs::read(&request_file) {
            let report: Report = self.carry_over(&request).map_err(|error| format!("{error:#}"));
            let json = serde_json::to_vec(&report).expect("strings serialize to JSON");
            if let Err(error) =
                std::fs::remove_file(request_file).and_then(|()| FileSystem.replace(&report_file, &json))
            {
                tracing::warn!(%error, "cannot write the report of a salvage");
            }
        }
        NextRun::After(POLL_INTERVAL)
    }
}
