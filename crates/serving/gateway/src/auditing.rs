//! Writes the audit record of a request, and decides who may read evidence.

use crate::audit_resolver::{SubjectResolver, is_consecutive};
use crate::caller::Proof;
use crate::{AuthError, Caller, Enforcer, Identity, Permission, Request, Write, audit_expiry};
use access_state::Access;
use audit::{AuditError, IntentGuard, SearchPage, SearchQuery, Trail};
use boxed_async::boxed;
use controls_state::Action;
use evidence::record::{BATCH_OPERATIONS, INTERRUPTED, OK, PERMISSION_DENIED, Record, Subject, SubjectKind};
use ledger::{CreateTransferResult, Transfer, TransferFlags, TransferId};
use node::{Node, Reply, RequestBody, SubmitError, SystemClock};
use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;
use tokio::runtime::Handle;

/// The record of a larger write leaves out what the search can find in the history.
pub(crate) const WRITE_IDS_MAX: usize = 64;
/// These operations return transfers that they read under the name of another operation.
const COMPOUND_READS: [&str; 4] = [
    "getStatement",
    "issueStatement",
    "exportPerson",
    "exportComplianceCase",
];

/// Collects what a request was about while it runs.
#[derive(Debug)]
pub struct AuditNotes {
    operation: &'static str,
    pub(crate) trace: u128,
    collected: Mutex<Collected>,
}

#[derive(Debug, Default)]
struct Collected {
    subjects: Vec<Subject>,
    /// The accounts among them that a read has shown as a side of a transfer.
    revealed: HashSet<u128>,
    /// The id and the two accounts of each transfer of the latest large write.
    batch: Vec<[u128; 3]>,
    /// For how many other transfers the first one of that write stands.
    omitted: u32,
    /// Whether a write may have been applied, with unknown results.
    is_unanswered: bool,
    /// How many of the subjects are in intents that the node has accepted.
    journaled: usize,
    /// What that number becomes if it accepts the last one.
    in_last_intent: usize,
    guard: Option<IntentGuard>,
    /// The public id of a key that was not accepted.
    refused_key: String,
    /// The user who logged in, and their new session.
    login: Option<(u64, String)>,
}

impl Collected {
    fn name_unbooked(&mut self, result_at: impl Fn(usize) -> Option<CreateTransferResult>) {
        let batch = std::mem::take(&mut self.batch);
        audit::name_unbooked(&batch, result_at, &mut self.subjects, &mut self.omitted);
    }
}

impl AuditNotes {
    fn lock(&self) -> MutexGuard<'_, Collected> {
        self.collected.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds ids to the record.
    pub fn add(&self, kind: SubjectKind, ids: impl IntoIterator<Item = u128>) {
        self.add_all(ids.into_iter().map(|id| (kind, id)));
    }

    fn add_all(&self, subjects: impl IntoIterator<Item = Subject>) {
        let mut collected = self.lock();
        for subject in subjects {
            // A handler often checks the record that the path names.
            if collected.subjects.first() != Some(&subject) {
                collected.subjects.push(subject);
            }
        }
    }

    /// Notes the public id of the key in the headers of a request whose sender was not identified.
    pub fn add_refused_key(&self, headers: &http::HeaderMap) {
        let value = headers
            .get(http::header::AUTHORIZATION)
            .and_then(|it| it.to_str().ok());
        if let Some((id, _)) = value.and_then(|it| storage::split_access_key(it.split_whitespace().nth(1)?))
            && id.bytes().all(|byte| byte.is_ascii_hexdigit())
        {
            self.lock().refused_key = id.to_owned();
        }
    }

    pub(crate) fn add_transfers(&self, transfers: &[Transfer]) {
        self.add(SubjectKind::Transfer, transfers.iter().map(|it| it.id.0));
        let accounts = transfers
            .iter()
            .filter(|it| transfers.len() <= WRITE_IDS_MAX || it.flags.contains(TransferFlags::SCHEDULED))
            .flat_map(|it| [it.debit_account_id.0, it.credit_account_id.0]);
        self.add(SubjectKind::Account, accounts.filter(|id| *id != 0));
    }

    /// Notes that the node has accepted a write, whose outcome is now unknown.
    pub(crate) fn mark_queued(&self) {
        let mut collected = self.lock();
        collected.is_unanswered = true;
        collected.journaled = collected.in_last_intent;
    }

    pub(crate) fn mark_answered(&self, reply: &Result<Reply, SubmitError>) {
        let mut collected = self.lock();
        collected.is_unanswered = matches!(reply, Err(SubmitError::Unknown));
        match reply {
            Ok(Reply::Transfers(replies)) => {
                collected.name_unbooked(|index| replies.get(index).map(|it| it.result))
            }
            Err(SubmitError::ApprovalRequired { .. }) => collected.name_unbooked(|_| None),
            _ => {}
        }
    }
}

/// A record of this moment, without subjects.
pub(crate) fn record_of<'a>(operation: &'a str, caller: Option<&'a Caller>, outcome: &'a str) -> Record<'a> {
    let (user, credential) = match caller.map(|caller| &caller.identity) {
        Some(Identity::User { actor, proof }) => match proof {
            Proof::Key(key) => (actor.number, key.id.as_str()),
            Proof::Certificate => (actor.number, "certificate"),
            Proof::Token(_) => (actor.number, "token"),
            Proof::Webhook => (actor.number, "webhook"),
        },
        Some(Identity::Monitor(_)) => (0, "monitor"),
        Some(Identity::Member) => (0, "node"),
        Some(Identity::Anonymous | Identity::Unknown) | None => (0, ""),
    };
    Record {
        time: SystemClock::wall_clock_now().0,
        operation,
        outcome,
        user,
        credential,
        // A webhook has no address, and must not look like a new network of its owner.
        address: caller.map(|it| it.client_ip).filter(|it| !it.is_unspecified()),
        count: 1,
        ..Record::default()
    }
}

fn read_blocking(
    runtime: &Handle,
    deadline: Instant,
    read: impl Future<Output = Result<bool, node::ReadError>>,
) -> Result<bool, node::ReadError> {
    let result = runtime.block_on(tokio::time::timeout_at(deadline.into(), read));
    result.unwrap_or(Err(node::ReadError::Unavailable))
}

/// The probe reaches only its own ledger, several times a second.
fn is_probe(caller: &Caller) -> bool {
    matches!(caller.identity, Identity::Monitor(_))
}

impl Request<'_> {
    /// Adds ids to the audit record. The lookups that an import makes on its own are left out.
    pub(crate) fn note(&self, kind: SubjectKind, ids: impl IntoIterator<Item = u128>) {
        self.note_all(ids.into_iter().map(|id| (kind, id)));
    }

    pub(crate) fn note_all(&self, subjects: impl IntoIterator<Item = Subject>) {
        let Some(notes) = &self.caller.audit_notes else {
            return;
        };
        if notes.operation == self.action.name {
            notes.add_all(subjects);
        } else if COMPOUND_READS.contains(&notes.operation) {
            notes.add_all(subjects.into_iter().filter(|it| it.0 == SubjectKind::Transfer));
        }
    }

    /// Adds the accounts of transfers that a person reads, so that `bulk_read` counts them. For other callers, the search
    /// resolves a transfer to its accounts.
    pub(crate) fn note_revealed<'t>(&self, transfers: impl Iterator<Item = &'t Transfer>) {
        self.note_revealed_accounts(transfers.flat_map(|it| [it.debit_account_id.0, it.credit_account_id.0]));
    }

    /// Adds the accounts that a response shows to a person, so that `bulk_read` counts them.
    pub fn note_revealed_accounts(&self, accounts: impl Iterator<Item = u128>) {
        let Some(notes) = self
            .caller
            .audit_notes
            .as_ref()
            .filter(|it| self.is_from_person() && audit::is_read(it.operation))
        else {
            return;
        };
        let mut collected = notes.lock();
        for id in accounts {
            let subject = (SubjectKind::Account, id);
            if id != 0 && collected.subjects.first() != Some(&subject) && collected.revealed.insert(id) {
                collected.subjects.push(subject);
            }
        }
    }

    pub(crate) fn is_from_person(&self) -> bool {
        self.caller
            .actor()
            .is_some_and(|it| it.kind == access_state::ActorKind::Person)
    }

    /// Like [`Self::note`], without the ids that the record has already.
    pub(crate) fn note_missing(&self, kind: SubjectKind, mut ids: Vec<u128>) {
        if let Some(notes) = &self.caller.audit_notes {
            let collected = notes.lock();
            if let [id] = ids[..] {
                ids.retain(|_| !collected.subjects.contains(&(kind, id)));
            } else {
                let known: HashSet<&Subject> = collected.subjects.iter().collect();
                ids.retain(|id| !known.contains(&(kind, *id)));
            }
        }
        self.note(kind, ids);
    }

    pub(crate) fn note_write(&self, node: &Node, write: &Write) {
        let Some(notes) = &self.caller.audit_notes else {
            return;
        };
        let is_batch = BATCH_OPERATIONS.contains(&notes.operation);
        match write {
            Write::Accounts(it) => notes.add(SubjectKind::Account, it.events.iter().map(|it| it.id.0)),
            Write::Ledger(it) => notes.add(SubjectKind::Ledger, [it.ledger.0.into()]),
            Write::Transfers(it) if it.events.len() > WRITE_IDS_MAX => {
                if is_batch && is_consecutive(node, it.events.iter()) {
                    notes.add(SubjectKind::Transfer, [it.events[0].id.0]);
                    notes.lock().omitted = it.events.len() as u32 - 1;
                } else {
                    notes.add_transfers(&it.events);
                }
                notes.lock().batch = it.events.iter().map(audit::transfer_ids).collect();
            }
            Write::Transfers(it) => notes.add_transfers(&it.events),
        }
    }

    /// Names every transfer of a large write, because the history will not show which ones it had.
    pub(crate) fn note_unbooked(&self) {
        if let Some(notes) = &self.caller.audit_notes {
            notes.lock().name_unbooked(|_| None);
        }
    }

    /// An unknown name is not recorded, because it may be a mistyped password.
    pub(crate) fn note_user(&self, access: &Access, name: &str) {
        self.note(
            SubjectKind::User,
            access.actor_by_name(name).map(|user| user.number.into()),
        );
    }

    pub(crate) fn note_login(&self, user: u64, session: &str) {
        if let Some(notes) = &self.caller.audit_notes {
            notes.lock().login = Some((user, session.to_owned()));
        }
    }
}

impl Enforcer {
    /// The audit trail. Exports and proofs of transfers need [`Gateway::require_all_books`], and records
    /// must be read through [`Gateway::search_audit`].
    #[must_use]
    pub fn trail(&self) -> &Arc<Trail> {
        &self.trail
    }

    /// Starts the notes for a request, if the audit trail is on.
    #[must_use]
    pub fn begin_audit_notes(&self, operation: &'static str, trace: u128) -> Option<Arc<AuditNotes>> {
        let collected = Mutex::default();
        (self.trail.is_enabled() || self.trail.is_recording()).then(|| {
            Arc::new(AuditNotes {
                operation,
                trace,
                collected,
            })
        })
    }

    /// The encoded record that stands in for the request's own if this process dies after the write, or nothing. It has
    /// the subjects that no earlier write of the request had.
    pub(crate) fn audit_intent(&self, caller: &Caller, body: &RequestBody) -> Vec<u8> {
        let mut encoded = Vec::new();
        if let Some(notes) = &caller.audit_notes
            && !is_probe(caller)
            && !matches!(
                body,
                RequestBody::LockImports(_) | RequestBody::RenewImportLocks(_)
            )
        {
            let mut collected = notes.lock();
            collected.guard.get_or_insert_with(|| self.trail.intent_guard());
            collected.in_last_intent = collected.subjects.len();
            let intent = Record {
                trace: notes.trace,
                subjects: collected.subjects[collected.journaled..].into(),
                omitted_subjects: collected.omitted,
                ..record_of(notes.operation, Some(caller), INTERRUPTED)
            };
            intent.encode(&mut encoded);
        }
        encoded
    }

    /// Submits a write that does not go through [`Gateway::enqueue`].
    pub(crate) fn submit_with_intent(
        &self,
        caller: &Caller,
        request: node::Request,
    ) -> Result<node::PendingReply, SubmitError> {
        let Some(notes) = &caller.audit_notes else {
            return self.node.submit(request);
        };
        let preconditions = node::Preconditions {
            audit_intent: self.audit_intent(caller, &request.body),
            ..node::Preconditions::default()
        };
        let reply = self
            .node
            .submit_for(node::Share::default(), request, Some(preconditions))?;
        notes.mark_queued();
        Ok(reply)
    }

    /// Records a request. `caller` is `None` if authentication failed.
    pub fn record_request(
        &self,
        notes: &AuditNotes,
        caller: Option<&Caller>,
        address: IpAddr,
        outcome: &str,
    ) {
        // The guard of the request's intents is dropped with this value, after the record is made.
        let mut collected = std::mem::take(&mut *notes.lock());
        if outcome == OK && caller.is_some_and(is_probe) {
            return;
        }
        if collected.is_unanswered || outcome == PERMISSION_DENIED {
            collected.name_unbooked(|_| None);
        }
        if COMPOUND_READS.contains(&notes.operation) {
            let mut seen = HashSet::new();
            collected.subjects.retain(|subject| seen.insert(*subject));
        }
        let mut record = Record {
            address: Some(address).filter(|it| !it.is_unspecified()),
            trace: notes.trace,
            subjects: collected.subjects[..].into(),
            omitted_subjects: collected.omitted,
            ..record_of(notes.operation, caller, outcome)
        };
        if let Some((user, session)) = &collected.login {
            (record.user, record.credential) = (*user, session.as_str());
        }
        if record.credential.is_empty() && outcome != OK && self.node.access().requires_authentication() {
            record.credential = &collected.refused_key;
            self.trail.count_anonymous_refusal(&record);
        } else {
            self.trail.record(&record);
        }
    }

    /// Waits until the records so far are durable, if the audit trail requires that before a read is answered.
    #[boxed]
    pub async fn sync_records_for_read(&self) -> Result<(), AuthError> {
        if self.trail.syncs_before_reads() {
            self.read_flushes.wait(&self.trail).await?;
        }
        Ok(())
    }

    /// Whether no role, policy or scope hides any account or transfer from the caller.
    fn reads_all_books(&self, caller: &Caller) -> bool {
        let access = self.node.access();
        let mut reads = self
            .authorizer
            .actions
            .iter()
            .filter(|it| it.permission == Permission::ReadBooks);
        reads.all(|read| {
            self.authorizer
                .permissions(&access, caller, read, None)
                .is_ok_and(|it| it.is_all())
        })
    }

    /// Blocks cannot be filtered without changing their hashes, so only a caller who may read everything gets them.
    pub fn require_all_books(&self, request: Request<'_>) -> Result<(), AuthError> {
        self.admit(request.caller, request.action)?;
        match self.reads_all_books(request.caller) {
            true => Ok(()),
            false => Err(AuthError::Forbidden(
                "this needs the permission to read all accounts and transfers",
            )),
        }
    }

    /// The transfer as it is stored, for a caller who may read everything.
    pub async fn stored_transfer(
        &self,
        request: Request<'_>,
        id: TransferId,
    ) -> Result<Option<Transfer>, AuthError> {
        self.require_all_books(request)?;
        let found = self
            .await_read(request.deadline, self.node.transfers(vec![id]))
            .await?;
        Ok(found.first().map(|view| view.row.transfer))
    }

    /// Searches the audit records. Also returns whether the caller may see the ids of accounts and transfers.
    #[boxed]
    pub async fn search_audit(
        &self,
        request: Request<'_>,
        mut query: SearchQuery,
    ) -> Result<(SearchPage, bool), AuthError> {
        self.admit(request.caller, request.action)?;
        if query.account.is_some() {
            self.require_all_books(request)?;
        }
        let mut stored = None;
        if let Some(id) = query.transfer {
            stored = self.stored_transfer(request, TransferId(id)).await?;
            query.stored_transfer = stored.filter(|_| self.node.owns_all([id].into_iter()));
        }
        let resolver = SubjectResolver::new(self.node.clone(), query.account, stored);
        let resolver = self.await_read(request.deadline, resolver).await?;
        audit_expiry::limit(&self.node, &mut query);
        let (node, runtime, deadline) = (self.node.clone(), Handle::current(), request.deadline);
        let page = self
            .with_trail(request, move |trail| {
                trail.search(
                    &query,
                    |record, subject| read_blocking(&runtime, deadline, resolver.implies(record, subject)),
                    |record| read_blocking(&runtime, deadline, audit_expiry::is_held(&node, record)),
                )
            })
            .await?;
        Ok((page, self.reads_all_books(request.caller)))
    }

    /// Commits to a statement that the caller was just given, and returns the text of its receipt.
    #[boxed]
    pub async fn statement_receipt(
        &self,
        request: Request<'_>,
        statement: &[u8],
    ) -> Result<String, AuthError> {
        if !self.trail.is_enabled() {
            return Err(AuditError::Disabled.into());
        }
        let (salt, digest) = Trail::salt_statement(statement);
        let height = self.act(request, Action::Notarize { digest }).await?;
        Ok(self
            .with_trail(request, move |trail| trail.statement_receipt(height, &salt))
            .await?
            .to_string())
    }

    /// Calls the trail on a thread that may block.
    pub async fn with_trail<T: Send + 'static>(
        &self,
        request: Request<'_>,
        call: impl FnOnce(&Trail) -> Result<T, AuditError> + Send + 'static,
    ) -> Result<T, AuthError> {
        let trail = self.trail.clone();
        let task = node::read_audit_trail(move || Ok(call(&trail)));
        self.await_read(request.deadline, async {
            task.await
                .map_err(|_| AuthError::Internal)?
                .map_err(AuthError::from)
        })
        .await
    }
}
