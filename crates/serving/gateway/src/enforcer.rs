//! What all operations share: the node, its status, and the one path by which a request reaches it.

use crate::abuse::AbuseGuard;
use crate::accounts::AccountCache;
use crate::authenticator::Authenticator;
use crate::authorizer::Authorizer;
use crate::durability::{DurabilityCache, PendingRelease};
use crate::login::LoginService;
use crate::writes::account_openings::locks::PartLocks;
use crate::{Action, AuthError, Caller, Identity, OutboundConfig, Request};
use access_state::Access;
use ledger::{ActorId, Height, LedgerId, TimestampNs};
use login_methods::local::RelyingParty;
use metrics::Exposition;
use node::{
    EncryptedFeed, Node, NodeStatus, PendingReply, Preconditions, Reply, RequestBody, SubmitError, WriteTimes,
};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

/// Callbacks for request tracing. They run on the task of the request.
#[derive(Clone, Copy)]
pub struct Observer {
    /// Called when a read completes, with its start time.
    pub on_read: fn(Instant),
    /// Called when a write has its result.
    pub on_write: fn(&WriteTimes),
    /// Called when the deadline of a write passes without a result.
    pub on_write_timeout: fn(),
}

/// A write that the node has accepted.
pub(crate) struct QueuedWrite {
    reply: PendingReply,
    release: Option<PendingRelease>,
    audit_notes: Option<Arc<crate::AuditNotes>>,
}

/// Authenticates, authorizes, audits and queues. It is the only path from a request to the node.
pub struct Enforcer {
    pub(crate) node: Node,
    pub(crate) authenticator: storage::Derived<Authenticator>,
    pub(crate) authorizer: Authorizer,
    pub(crate) login_service: Arc<LoginService>,
    pub(crate) abuse: AbuseGuard,
    pub(crate) account_cache: AccountCache,
    pub(crate) durability_cache: DurabilityCache,
    pub(crate) mapping_zone: crate::time_zone::MappingZoneCache,
    pub(crate) parsed_mapping: Mutex<Option<(ledger::TimestampNs, payment_model::Mapping)>>,
    pub(crate) trail: Arc<audit::Trail>,
    pub(crate) compliance: Arc<compliance_jobs::Service>,
    pub(crate) privacy: Arc<privacy::Service>,
    /// Held while privacy is turned on, because a second key set would replace the first.
    pub(crate) enabling_privacy: tokio::sync::Mutex<()>,
    pub(crate) part_locks: PartLocks,
    /// The card numbers that were stored, and those that were refused.
    pub(crate) card_numbers_found: [AtomicU64; 2],
    pub(crate) read_flushes: Arc<crate::read_flushes::ReadFlushes>,
    pub(crate) pending_failures: Mutex<crate::control_failures::PendingFailures>,
    /// Whether this process has encrypted metadata that cannot be decoded. Until then, no write needs to be decrypted to find some.
    pub(crate) has_seen_unreadable_metadata: std::sync::atomic::AtomicBool,
    pub(crate) is_in_cluster: bool,
    observer: Observer,
}

impl Enforcer {
    pub(crate) fn new(
        node: Node,
        actions: Vec<&'static Action>,
        relying_party: Option<RelyingParty>,
        outbound: &OutboundConfig,
        member_name: Option<&str>,
        observer: Observer,
    ) -> Self {
        let enforcer = Self {
            authenticator: storage::Derived::new(node.keys(), Authenticator::new),
            authorizer: Authorizer::new(node.clone(), actions),
            login_service: Arc::new(LoginService::new(&node, relying_party, outbound.clone())),
            abuse: AbuseGuard::default(),
            account_cache: AccountCache::default(),
            durability_cache: DurabilityCache::default(),
            mapping_zone: Default::default(),
            parsed_mapping: Mutex::default(),
            trail: Arc::new(audit::Trail::new(
                node.clone(),
                member_name,
                outbound.witnesses.clone(),
            )),
            compliance: Arc::new(compliance_jobs::Service::new(
                node.clone(),
                access_state::PROBE_LEDGER,
            )),
            privacy: Arc::new(privacy::Service::new(node.clone())),
            enabling_privacy: Default::default(),
            part_locks: PartLocks::default(),
            card_numbers_found: Default::default(),
            read_flushes: Arc::default(),
            pending_failures: Mutex::new(crate::control_failures::PendingFailures::load(node.directory())),
            has_seen_unreadable_metadata: false.into(),
            node,
            is_in_cluster: member_name.is_some(),
            observer,
        };
        // Stored policies are compiled, and their warnings logged, before the first request.
        enforcer.authorizer.policies(&enforcer.node.access());
        enforcer
    }

    /// Users, keys and policies as of the last final block. They contain no ledger data.
    #[must_use]
    pub fn access(&self) -> Arc<Access> {
        self.node.access()
    }

    #[must_use]
    pub fn status(&self) -> NodeStatus {
        self.node.status()
    }

    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.node.is_stopping()
    }

    /// See [`Node::is_journal_unresponsive`].
    #[must_use]
    pub fn is_journal_unresponsive(&self) -> bool {
        self.node.is_journal_unresponsive()
    }

    /// Returns the caller's share of the write queue, if that has room for this many events.
    ///
    /// # Errors
    /// The node is overloaded.
    pub fn require_room(&self, caller: &Caller, events: usize) -> Result<node::Share, AuthError> {
        let share = self.abuse.share_of(caller);
        self.node.require_room(share, events)?;
        Ok(share)
    }

    /// See [`Node::can_write`].
    #[must_use]
    pub fn can_write(&self) -> bool {
        self.node.can_write()
    }

    /// See [`Node::survives_automatic_failover`].
    pub async fn survives_automatic_failover(&self) -> bool {
        self.node.survives_automatic_failover().await
    }

    /// See [`Node::ledger_time`].
    #[must_use]
    pub fn ledger_time(&self) -> TimestampNs {
        self.node.ledger_time()
    }

    /// See [`Node::now`].
    #[must_use]
    pub fn now(&self) -> TimestampNs {
        self.node.now()
    }

    /// See [`Node::clock`].
    #[must_use]
    pub fn clock(&self) -> &node::SystemClock {
        self.node.clock()
    }

    /// Whether the node has a store for account keys.
    #[must_use]
    pub fn has_key_store(&self) -> bool {
        self.node.account_keys().store().is_ok()
    }

    /// See [`Node::probe_health`].
    pub fn probe_health(&self) -> bool {
        self.node.probe_health()
    }

    /// The node's problems, after [`Node::refresh_problems`].
    #[must_use]
    pub fn refreshed_problems(&self) -> &node::problems::Problems {
        self.node.refresh_problems();
        self.node.problems()
    }

    /// Whether a problem keeps the node from writing.
    #[must_use]
    pub fn has_stopped_writing(&self) -> bool {
        self.node.problems().write_stopper().is_some()
    }

    /// The writer's last block, and the last one that may be published.
    #[must_use]
    pub fn written_head(&self) -> (journal::Head, Height) {
        let head = self.node.written_head();
        (head, self.node.publishable_height().min(head.height))
    }

    /// Encrypted blocks for other nodes of the cluster. They are useless without the data keys.
    #[must_use]
    pub fn sealed_feed(&self, from_height: Height, coalesces: bool) -> EncryptedFeed {
        match coalesces {
            true => self.node.coalesced_feed(from_height),
            false => self.node.encrypted_feed(from_height),
        }
    }

    /// The numbers of transfers that this process has accepted and refused.
    #[must_use]
    pub fn transfer_counts(&self) -> (u64, u64) {
        self.node.transfer_counts()
    }

    pub fn write_node_metrics(&self, exposition: &mut Exposition) {
        self.node.write_metrics(exposition);
        self.trail.write_metrics(exposition);
        self.compliance.write_metrics(exposition);
        self.privacy.write_metrics(exposition);
        exposition
            .gauge(
                "shanraq_transfers_awaiting_replay",
                "Holds, scheduled transfers and account numbers that wait until a replay ends or is waived.",
            )
            .value(self.node.controls().recovery().waiting().len());
        let mut found = exposition.counter(
            "shanraq_card_numbers_total",
            "Texts in requests that held a card number.",
        );
        for (outcome, count) in ["accepted", "refused"].iter().zip(&self.card_numbers_found) {
            found.labelled(&[("outcome", outcome)], count.load(Ordering::Relaxed));
        }
    }

    pub fn write_abuse_metrics(&self, exposition: &mut Exposition) {
        self.abuse.detector.write_metrics(exposition);
    }

    /// Rejects a request that would be denied regardless of its content.
    ///
    /// # Errors
    /// `Unauthenticated`, `NotAllowed` or `Forbidden`.
    pub fn admit(&self, caller: &Caller, action: &'static Action) -> Result<(), AuthError> {
        self.authorizer.admit(&self.node.access(), caller, action)
    }

    /// Like [`Self::admit`], for an operation that is defined above this crate.
    pub(crate) fn admits_named(&self, caller: &Caller, name: &str) -> bool {
        let action = self.authorizer.actions.iter().copied().find(|it| it.name == name);
        action.is_some_and(|it| self.admit(caller, it).is_ok())
    }

    /// Whether the caller may learn that a freeze stems from a case.
    #[must_use]
    pub fn shows_cases(&self, caller: &Caller) -> bool {
        self.admits_named(caller, "listComplianceCases")
    }

    /// Whether the ledger has an administrator.
    #[must_use]
    pub fn requires_authentication(&self) -> bool {
        self.node.access().requires_authentication()
    }

    /// Rejects all callers except other nodes of the cluster, once authentication is enabled. Until then, only the
    /// node's owner gets this far.
    ///
    /// # Errors
    /// `Unauthenticated`.
    pub fn admit_member(&self, caller: &Caller) -> Result<(), AuthError> {
        match matches!(caller.identity, Identity::Member) || !self.requires_authentication() {
            true => Ok(()),
            false => Err(AuthError::Unauthenticated(
                "only nodes of this cluster may call this service",
            )),
        }
    }

    /// Makes sure that a rules version is active. A standalone node does that itself; in a cluster an operator does.
    pub(crate) fn require_rules(&self, version: u32) -> Result<(), AuthError> {
        if self.node.rules_version() >= version {
            return Ok(());
        }
        if self.is_in_cluster {
            return Err(AuthError::RulesNotActive);
        }
        // The caller's request is queued behind this one, so nobody needs to wait for it.
        drop(self.node.submit(node::Request {
            actor: ActorId(0),
            body: RequestBody::ActivateRules(version),
            deadline: None,
        })?);
        tracing::warn!(
            version,
            "activating a newer rules version automatically; this prevents a rollback to a release without it"
        );
        Ok(())
    }

    /// Queues a request that has been authorized. The journal records `actor` as its sender.
    pub(crate) fn enqueue(
        &self,
        request: Request<'_>,
        actor: ActorId,
        body: RequestBody,
        preconditions: Preconditions,
    ) -> Result<QueuedWrite, AuthError> {
        self.enqueue_in(None, request, actor, body, preconditions)
    }

    /// Like [`Self::enqueue`], with the ledgers that the request affects, if its body does not name them all.
    pub(crate) fn enqueue_in(
        &self,
        ledgers: Option<Vec<LedgerId>>,
        request: Request<'_>,
        actor: ActorId,
        mut body: RequestBody,
        mut preconditions: Preconditions,
    ) -> Result<QueuedWrite, AuthError> {
        self.make_erasable(&mut body)?;
        self.note_subjects(request, &body);
        let mut release = self.admit_write(request.caller, &body, ledgers)?;
        if let (Some(release), Some(_)) = (&mut release, &preconditions.account_parts) {
            release.cover_documents();
        }
        // One batch of an import is not a useful proposal, because the rest of its file would not follow.
        if preconditions.proposer.is_none() && preconditions.import_lock_holder.is_none() {
            preconditions.proposer = self.proposer(request.caller);
        }
        let share = self.abuse.record_write(request.caller, body.events());
        preconditions.audit_intent = self.audit_intent(request.caller, &body);
        let node_request = node::Request {
            actor,
            body,
            deadline: Some(request.deadline),
        };
        let has_preconditions = preconditions != Preconditions::default();
        let reply = self
            .node
            .submit_for(share, node_request, has_preconditions.then_some(preconditions))?;
        let audit_notes = request.caller.audit_notes.clone();
        if let Some(notes) = &audit_notes {
            notes.mark_queued();
        }
        Ok(QueuedWrite {
            reply,
            release,
            audit_notes,
        })
    }

    /// Waits for the unfiltered result of a write.
    pub(crate) async fn await_reply(
        &self,
        pending: QueuedWrite,
        deadline: Instant,
    ) -> Result<Reply, AuthError> {
        // If the node goes away or time runs out, the request may still have been applied.
        let Ok(reply) = tokio::time::timeout_at(deadline.into(), pending.reply.recv_with_times()).await
        else {
            (self.observer.on_write_timeout)();
            return Err(AuthError::OutcomeUnknown);
        };
        let (reply, times) = reply.map_err(|_| AuthError::ResponseLost)?;
        (self.observer.on_write)(&times);
        if let Some(notes) = &pending.audit_notes {
            notes.mark_answered(&reply);
        }
        // Other rejections reflect no state.
        let reflects_state = matches!(
            reply,
            Ok(_)
                | Err(SubmitError::IdempotencyKeyConflict
                    | SubmitError::RefundRefused(_)
                    | SubmitError::ApprovalRequired { .. }
                    | SubmitError::ControlsRefused(_))
        );
        if let Some(release) = pending.release.filter(|_| reflects_state) {
            self.release_write(release, times.block.map(|block| block.height), deadline)
                .await?;
        }
        reply.map_err(|error| self.with_proposal_status(error))
    }

    /// Waits for an unfiltered read.
    pub(crate) async fn await_read<T, E: Into<AuthError>>(
        &self,
        deadline: Instant,
        read: impl Future<Output = Result<T, E>>,
    ) -> Result<T, AuthError> {
        let started = Instant::now();
        let result = tokio::time::timeout_at(deadline.into(), read).await;
        (self.observer.on_read)(started);
        result
            .map_err(|_| AuthError::DeadlineExceeded)?
            .map_err(Into::into)
    }
}
