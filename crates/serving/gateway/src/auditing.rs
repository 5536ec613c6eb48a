//! Writes the audit record of a request, and decides who may read evidence.

use crate::caller::Proof;
use crate::{AuthError, Caller, Gateway, Identity, Permission, Request, Write};
use access::Access;
use audit::{AuditError, SearchPage, SearchQuery, Trail};
use controls::Action;
use evidence::record::{OK, Record, Subject, SubjectKind};
use ledger::{EVENTS_PER_REQUEST_MAX, Transfer, TransferId};
use node::SystemClock;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The record of a larger write names only its first id. The journal holds the rest.
const WRITE_IDS_MAX: usize = 64;

/// Collects what a request was about while it runs.
#[derive(Debug)]
pub struct AuditNotes {
    operation: &'static str,
    collected: Mutex<Collected>,
}

#[derive(Debug, Default)]
struct Collected {
    subjects: Vec<Subject>,
    omitted: u32,
    /// The user who logged in, and their new session.
    login: Option<(u64, String)>,
}

impl AuditNotes {
    fn lock(&self) -> MutexGuard<'_, Collected> {
        self.collected.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds ids to the record.
    pub fn add(&self, kind: SubjectKind, ids: impl IntoIterator<Item = u128>) {
        let mut collected = self.lock();
        for id in ids {
            match collected.subjects.len() <= EVENTS_PER_REQUEST_MAX {
                // A handler often checks the record that the path names.
                true if collected.subjects.first() == Some(&(kind, id)) => {}
                true => collected.subjects.push((kind, id)),
                false => collected.omitted = collected.omitted.saturating_add(1),
            }
        }
    }

    pub(crate) fn add_transfers(&self, transfers: &[Transfer]) {
        self.add_written(SubjectKind::Transfer, transfers.iter().map(|it| it.id.0));
        if transfers.len() <= WRITE_IDS_MAX {
            let accounts = transfers
                .iter()
                .flat_map(|it| [it.debit_account_id.0, it.credit_account_id.0]);
            self.add(SubjectKind::Account, accounts.filter(|id| *id != 0));
        }
    }

    fn add_written(&self, kind: SubjectKind, ids: impl ExactSizeIterator<Item = u128>) {
        let (count, named) = (ids.len(), if ids.len() <= WRITE_IDS_MAX { ids.len() } else { 1 });
        self.add(kind, ids.take(named));
        self.lock().omitted += (count - named) as u32;
    }
}

impl Request<'_> {
    /// Adds ids to the audit record. The lookups that a statement or an import makes on its own are left out.
    pub(crate) fn note(&self, kind: SubjectKind, ids: impl IntoIterator<Item = u128>) {
        if let Some(notes) = self
            .caller
            .audit_notes
            .as_ref()
            .filter(|it| it.operation == self.action.name)
        {
            notes.add(kind, ids);
        }
    }

    /// Like [`Self::note`], without the ids that the record has already.
    pub(crate) fn note_missing(&self, kind: SubjectKind, mut ids: Vec<u128>) {
        if let Some(notes) = &self.caller.audit_notes {
            let collected = notes.lock();
            ids.retain(|id| !collected.subjects.contains(&(kind, *id)));
        }
        self.note(kind, ids);
    }

    pub(crate) fn note_write(&self, write: &Write) {
        match (&self.caller.audit_notes, write) {
            (None, _) => {}
            (Some(notes), Write::Accounts(it)) => {
                notes.add_written(SubjectKind::Account, it.events.iter().map(|it| it.id.0))
            }
            (Some(notes), Write::Ledger(it)) => notes.add(SubjectKind::Ledger, [it.ledger.0.into()]),
            (Some(notes), _) => notes.add_transfers(write.transfers()),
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

impl Gateway {
    /// The audit trail. Exports and proofs of transfers need [`Gateway::require_all_books`], and records
    /// must be read through [`Gateway::search_audit`].
    #[must_use]
    pub fn trail(&self) -> &Arc<Trail> {
        &self.trail
    }

    /// Starts the notes for a request, if the audit trail is on.
    #[must_use]
    pub fn begin_audit_notes(&self, operation: &'static str) -> Option<Arc<AuditNotes>> {
        let collected = Mutex::default();
        self.trail
            .is_enabled()
            .then(|| Arc::new(AuditNotes { operation, collected }))
    }

    /// Records a request. `caller` is `None` if authentication failed.
    pub fn record_request(
        &self,
        notes: &AuditNotes,
        caller: Option<&Caller>,
        address: IpAddr,
        trace: u128,
        outcome: &str,
    ) {
        let collected = notes.lock();
        let (user, credential) = match (&collected.login, caller.map(|caller| &caller.identity)) {
            (Some((user, session)), _) => (*user, session.as_str()),
            (_, Some(Identity::User { actor, proof })) => match proof {
                Proof::Key(key) => (actor.number, key.id.as_str()),
                Proof::Certificate => (actor.number, "certificate"),
                Proof::Token(_) => (actor.number, "token"),
                Proof::Webhook => (actor.number, "webhook"),
            },
            // The probe reaches only its own ledger, several times a second.
            (_, Some(Identity::Monitor(_))) if outcome == OK => return,
            (_, Some(Identity::Monitor(_))) => (0, "monitor"),
            (_, Some(Identity::Member)) => (0, "node"),
            (_, Some(Identity::Anonymous | Identity::Unknown) | None) => (0, ""),
        };
        let record = Record {
            time: SystemClock::wall_clock_now().0,
            operation: notes.operation,
            outcome,
            user,
            credential,
            address: Some(address),
            trace,
            count: 1,
            subjects: collected.subjects[..].into(),
            omitted_subjects: collected.omitted,
        };
        match credential.is_empty() && outcome != OK && self.node.access().requires_authentication() {
            true => self.trail.count_anonymous_refusal(&record),
            false => self.trail.record(&record),
        }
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
    pub async fn search_audit(
        &self,
        request: Request<'_>,
        mut query: SearchQuery,
    ) -> Result<(SearchPage, bool), AuthError> {
        self.admit(request.caller, request.action)?;
        if query.account.is_some() {
            self.require_all_books(request)?;
        }
        if let Some(id) = query.transfer {
            let stored = self.stored_transfer(request, TransferId(id)).await?;
            query.stored_transfer = stored.filter(|_| self.node.owns_all([id].into_iter()));
        }
        let page = self
            .with_trail(request, move |trail| trail.search(&query))
            .await?;
        Ok((page, self.reads_all_books(request.caller)))
    }

    /// Commits to a statement that the caller was just given, and returns the text of its receipt.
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
        let task = tokio::task::spawn_blocking(move || call(&trail));
        self.await_read(request.deadline, async {
            task.await
                .map_err(|_| AuthError::Internal)?
                .map_err(AuthError::from)
        })
        .await
    }
}
