//! The snapshot encoding of the controls, which is JSON.

use crate::approval_log::ApprovalLog;
use crate::audit::AuditState;
use crate::compliance::Compliance;
use crate::content::ExternalValue;
use crate::privacy::Privacy;
use crate::recovery::Recovery;
use crate::{
    ApprovalRules, AuditSettings, Case, Controls, ExternalSubject, LogIdentity, Proposal, UserActivity,
};
use ledger::TransferId;
use rpds::RedBlackTreeMapSync as Map;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::sync::Arc;

/// The bytes are not valid output of [`Controls::encode`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoreError;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Snapshot {
    revision: u64,
    approval: Option<ApprovalRules>,
    proposals: Vec<Proposal>,
    last_proposal: u64,
    approved_payments: Vec<(u128, (u64, usize))>,
    daily_totals: Vec<((u64, u32), (u64, u128))>,
    key_holders: Vec<(u64, BTreeSet<u64>)>,
    external: Vec<(ExternalSubject, ExternalValue)>,
    cases: Vec<Case>,
    audit_settings: Option<AuditSettings>,
    log: Option<LogIdentity>,
    earlier_log_keys: Vec<String>,
    streams: Vec<(u64, (u64, u64))>,
    users: Vec<(u64, UserActivity)>,
    delay_max_ns: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unsettled_intents: Option<(u64, u64)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    ended_keys: Vec<(String, u64)>,
    #[serde(default, skip_serializing_if = "Compliance::is_default")]
    compliance: Compliance,
    #[serde(default, skip_serializing_if = "Privacy::is_unused")]
    privacy: Privacy,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_sharded: bool,
    #[serde(default, skip_serializing_if = "Recovery::is_unused")]
    recovery: Recovery,
    #[serde(default, skip_serializing_if = "ApprovalLog::is_empty")]
    approval_log: ApprovalLog,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_safe_defaults: bool,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    unconfirmed_ledgers: BTreeSet<u32>,
}

fn pairs<K: Ord + Clone, V: Clone>(map: &Map<K, V>) -> Vec<(K, V)> {
    map.iter()
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect()
}

impl Controls {
    /// Serializes the state between two blocks.
    ///
    /// # Panics
    /// Never: every field can be serialized to JSON.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.encode_to(&mut bytes)
            .expect("strings and numbers always serialize to JSON");
        bytes
    }

    /// Like [`Self::encode`], without holding the cases that are on disk in memory.
    ///
    /// # Errors
    /// Those of the writer.
    pub fn encode_to(&self, out: &mut dyn Write) -> io::Result<()> {
        let snapshot = Snapshot {
            revision: self.revision,
            approval: self.approval().cloned(),
            proposals: self.proposals().map(|it| Proposal::clone(it)).collect(),
            last_proposal: self.last_proposal,
            approved_payments: self
                .approved_payments
                .iter()
                .map(|(id, at)| (id.0, *at))
                .collect(),
            daily_totals: pairs(&self.daily_totals),
            key_holders: pairs(&self.key_holders),
            external: pairs(&self.external),
            cases: self.cases().map(|it| Case::clone(it)).collect(),
            audit_settings: self.audit.settings.as_deref().cloned(),
            log: self.log_identity().cloned(),
            earlier_log_keys: self.earlier_log_keys().to_vec(),
            streams: pairs(&self.audit.streams),
            users: pairs(&self.audit.users),
            delay_max_ns: self.audit.delay_max_ns,
            unsettled_intents: self.audit.unsettled,
            ended_keys: pairs(&self.audit.ended_keys),
            compliance: self.compliance.clone(),
            privacy: self.privacy.clone(),
            is_sharded: self.is_sharded,
            recovery: self.recovery.clone(),
            approval_log: self.approval_log.clone(),
            has_safe_defaults: self.has_safe_defaults,
            unconfirmed_ledgers: self.unconfirmed_ledgers().clone(),
        };
        let mut out = BufWriter::new(out);
        serde_json::to_writer(&mut out, &snapshot)?;
        out.into_inner().map(drop).map_err(io::IntoInnerError::into_error)
    }

    /// Parses the output of [`Controls::encode`].
    ///
    /// # Errors
    /// [`RestoreError`] if the bytes cannot be parsed.
    pub fn decode(mut bytes: &[u8]) -> Result<Self, RestoreError> {
        Self::decode_from(&mut bytes)
    }

    /// Like [`Self::decode`], without holding the whole input in memory. It reads to the end.
    ///
    /// # Errors
    /// [`RestoreError`] if the input cannot be read or parsed.
    pub fn decode_from(input: &mut dyn Read) -> Result<Self, RestoreError> {
        let mut it: Snapshot = serde_json::from_reader(BufReader::new(input)).map_err(|_| RestoreError)?;
        if it.has_safe_defaults {
            it.compliance.lift_case_caps();
            it.compliance.adopt_default_codes(&BTreeSet::new());
        }
        let approved_payments = it.approved_payments.into_iter();
        Ok(Self {
            revision: it.revision,
            approval: it.approval.map(Arc::new),
            reviews: it
                .proposals
                .iter()
                .filter_map(|it| Some((it.review_key()?, it.id)))
                .collect(),
            proposals: it.proposals.into_iter().map(|it| (it.id, Arc::new(it))).collect(),
            last_proposal: it.last_proposal,
            approved_payments: approved_payments.map(|(id, at)| (TransferId(id), at)).collect(),
            daily_totals: it.daily_totals.into_iter().collect(),
            key_holders: it.key_holders.into_iter().collect(),
            external: it.external.into_iter().collect(),
            permit: None,
            compliance: it.compliance,
            privacy: it.privacy,
            is_sharded: it.is_sharded,
            recovery: it.recovery,
            approval_log: it.approval_log,
            has_safe_defaults: it.has_safe_defaults,
            unconfirmed_ledgers: Arc::new(it.unconfirmed_ledgers),
            suspension_ends: crate::suspensions::index(it.cases.iter()),
            cases: it.cases.into_iter().map(|it| (it.id, Arc::new(it))).collect(),
            audit: AuditState {
                settings: it.audit_settings.map(Arc::new),
                log: it.log.map(Arc::new),
                earlier_keys: Arc::new(it.earlier_log_keys),
                streams: it.streams.into_iter().collect(),
                users: it.users.into_iter().collect(),
                delay_max_ns: it.delay_max_ns,
                unsettled: it.unsettled_intents,
                ended_keys: it.ended_keys.into_iter().collect(),
            },
        })
    }
}
