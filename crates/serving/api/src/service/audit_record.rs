//! Makes sure that a request gets its audit record, even if its client disconnects.
//!
//! The node that serves a request records it. A node that only forwards it does not.

use crate::operations::Operation;
use crate::service::trace::TraceId;
use evidence::record::{OK, SubjectKind};
use gateway::{AuditNotes, Caller, Gateway};
use std::net::IpAddr;
use std::sync::Arc;

/// The outcome of a request whose client did not wait. A write may still have been applied.
const ABANDONED: &str = "abandoned";
/// Unauthenticated, denied, and blocked.
const ACCESS_REFUSALS: [&str; 3] = ["API-0018", "API-0019", "API-0022"];

/// The kind of id that follows each prefix in a path.
const PATH_SUBJECTS: [(&str, SubjectKind); 5] = [
    ("/v1/accounts/", SubjectKind::Account),
    ("/v1/transfers/", SubjectKind::Transfer),
    ("/v1/transactions/", SubjectKind::Transfer),
    ("/v1/proposals/", SubjectKind::Proposal),
    ("/v1/cases/", SubjectKind::Case),
];

/// The record of a request in progress. It is written when it is dropped.
pub(crate) struct PendingRecord {
    gateway: Arc<Gateway>,
    /// Whether the request is recorded even if access was not refused.
    is_audited: bool,
    notes: Arc<AuditNotes>,
    caller: Option<Arc<Caller>>,
    address: IpAddr,
    /// `None` if another node records the request.
    outcome: Option<std::borrow::Cow<'static, str>>,
}

impl PendingRecord {
    /// Returns `None` while the audit trail is off.
    pub(crate) fn begin(
        gateway: &Arc<Gateway>,
        operation: &Operation,
        address: IpAddr,
        trace: TraceId,
    ) -> Option<Self> {
        Some(Self {
            notes: gateway.begin_audit_notes(operation.action.name, trace.0)?,
            gateway: gateway.clone(),
            is_audited: operation.is_audited(),
            caller: None,
            address,
            outcome: Some(ABANDONED.into()),
        })
    }

    /// Notes the id in a REST path.
    pub(crate) fn note_path(&self, path: &str) {
        for (prefix, kind) in PATH_SUBJECTS {
            let segment = path.strip_prefix(prefix).and_then(|rest| rest.split('/').next());
            self.notes.add(
                kind,
                segment.and_then(|text| wire::uuid(text).or(text.parse().ok())),
            );
        }
    }

    /// Notes the key that an unidentified client has presented.
    pub(crate) fn note_refused_key(&self, headers: &axum::http::HeaderMap) {
        self.notes.add_refused_key(headers);
    }

    /// Attaches the notes to the caller, so that the gateway can add to them.
    pub(crate) fn identify(&mut self, mut caller: Caller) -> Arc<Caller> {
        caller.audit_notes = Some(self.notes.clone());
        self.address = caller.client_ip;
        self.caller.insert(Arc::new(caller)).clone()
    }

    /// Whether the caller presented a key that this node does not know.
    pub(crate) fn has_unknown_key(&self) -> bool {
        self.caller
            .as_ref()
            .is_some_and(|caller| matches!(caller.identity, gateway::Identity::Unknown))
    }

    /// Writes the record with an error code, or as a success.
    pub(crate) fn finish(mut self, error_code: Option<std::borrow::Cow<'static, str>>) {
        self.outcome = Some(error_code.unwrap_or(OK.into()));
    }

    /// Leaves the record to another node, or to the requests of a stream.
    pub(crate) fn discard(mut self) {
        self.outcome = None;
    }
}

impl Drop for PendingRecord {
    fn drop(&mut self) {
        if let Some(outcome) = self
            .outcome
            .as_deref()
            .filter(|it| self.is_audited || ACCESS_REFUSALS.contains(it))
        {
            self.gateway
                .record_request(&self.notes, self.caller.as_deref(), self.address, outcome);
        }
    }
}
