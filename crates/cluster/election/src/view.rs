//! The election's keys in etcd, as seen by one linearizable read. This module performs no I/O.

use crate::{ElectionError, LiveMember, Member, MemberName, Role, TermRevision};
use etcd::LeaseId;
use etcd::proto::{KeyValue, RangeResponse};
use serde::{Deserialize, Serialize};

/// An etcd store revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Revision(pub(crate) i64);

/// The election's etcd keys. They share their own sub-prefix, so that a range read does not return other
/// components' keys.
#[derive(Clone, Debug)]
pub(crate) struct Keys {
    pub(crate) prefix: String,
    pub(crate) writer: String,
    pub(crate) handover: String,
    pub(crate) resignation: String,
    pub(crate) members_prefix: String,
    pub(crate) silence_reports_prefix: String,
}

impl Keys {
    pub(crate) fn new(prefix: &str) -> Self {
        Self {
            prefix: format!("{prefix}election/"),
            writer: format!("{prefix}election/writer"),
            handover: format!("{prefix}election/handover"),
            resignation: format!("{prefix}election/farewell"),
            members_prefix: format!("{prefix}election/members/"),
            silence_reports_prefix: format!("{prefix}election/silences/"),
        }
    }

    pub(crate) fn member(&self, name: &MemberName) -> String {
        format!("{}{name}", self.members_prefix)
    }

    pub(crate) fn silence_report(&self, name: &MemberName) -> String {
        format!("{}{name}", self.silence_reports_prefix)
    }
}

/// A member's report, attached to its own lease, that the writer of `term` is unresponsive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SilenceReport {
    pub(crate) term: i64,
}

/// A key attached to a lease. `value` is an error if the stored value cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LeasedKey<T> {
    pub(crate) key: String,
    pub(crate) create_revision: TermRevision,
    pub(crate) lease: LeaseId,
    pub(crate) value: Result<T, ElectionError>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct View {
    pub(crate) revision: Revision,
    pub(crate) writer: Option<LeasedKey<Member>>,
    pub(crate) handover: Option<LeasedKey<MemberName>>,
    pub(crate) members: Vec<LeasedKey<Member>>,
    pub(crate) silence_reports: Vec<LeasedKey<SilenceReport>>,
}

impl View {
    pub(crate) fn from_response(keys: &Keys, response: RangeResponse) -> Self {
        let revision = response.header.map_or(0, |it| it.revision);
        let mut view = Self {
            revision: Revision(revision),
            ..Self::default()
        };
        for row in response.kvs {
            if row.key == keys.writer.as_bytes() {
                view.writer = Some(parse_leased_key(row));
            } else if row.key == keys.handover.as_bytes() {
                view.handover = Some(parse_leased_key(row));
            } else if row.key.starts_with(keys.members_prefix.as_bytes()) {
                view.members.push(parse_leased_key(row));
            } else if row.key.starts_with(keys.silence_reports_prefix.as_bytes()) {
                view.silence_reports.push(parse_leased_key(row));
            }
        }
        view
    }

    /// The key of the member called `name`.
    pub(crate) fn member(&self, keys: &Keys, name: &MemberName) -> Option<&LeasedKey<Member>> {
        let key = keys.member(name);
        self.members.iter().find(|it| it.key == key)
    }

    /// The term whose writer the member `name` reports as unresponsive.
    pub(crate) fn reported_silent_term(&self, keys: &Keys, name: &MemberName) -> Option<TermRevision> {
        let key = keys.silence_report(name);
        let report = self.silence_reports.iter().find(|it| it.key == key)?;
        // An unparsable report matches no term, so it gets replaced or withdrawn.
        Some(TermRevision(
            report.value.as_ref().map_or(0, |silence| silence.term),
        ))
    }

    /// The reports that the writer of `term` is unresponsive.
    pub(crate) fn silence_reports_for(
        &self,
        term: TermRevision,
    ) -> impl Iterator<Item = &LeasedKey<SilenceReport>> {
        let is_for_term = move |it: &&LeasedKey<SilenceReport>| {
            it.value.as_ref().is_ok_and(|silence| silence.term == term.0)
        };
        self.silence_reports.iter().filter(is_for_term)
    }

    /// Whether a majority of at least two members reports the writer of `term` as unresponsive. Reports are
    /// attached to their member's lease, so only live members count.
    pub(crate) fn majority_reports_silence(&self, term: TermRevision) -> bool {
        let reports = self.silence_reports_for(term).count();
        reports >= 2 && 2 * reports > self.members.len()
    }

    /// Whether both views have the same contents, ignoring their revisions.
    pub(crate) fn has_same_contents(&self, other: &Self) -> bool {
        (&self.writer, &self.handover, &self.members, &self.silence_reports)
            == (
                &other.writer,
                &other.handover,
                &other.members,
                &other.silence_reports,
            )
    }

    /// The live members and their roles, ordered by name.
    pub(crate) fn live_members(&self) -> Result<Vec<LiveMember>, ElectionError> {
        let writer_lease = self.writer.as_ref().map(|it| it.lease);
        let mut live = Vec::with_capacity(self.members.len());
        for entry in &self.members {
            let member = entry.value.clone()?;
            let role = if writer_lease == Some(entry.lease) {
                Role::Writer
            } else if member.may_write {
                Role::Candidate
            } else {
                Role::Observer
            };
            live.push(LiveMember { member, role });
        }
        Ok(live)
    }
}

fn parse_leased_key<T: serde::de::DeserializeOwned>(row: KeyValue) -> LeasedKey<T> {
    let key = String::from_utf8_lossy(&row.key).into_owned();
    let value = serde_json::from_slice(&row.value).map_err(|error| ElectionError::InvalidValue {
        key: key.clone(),
        reason: error.to_string(),
    });
    LeasedKey {
        key,
        create_revision: TermRevision(row.create_revision),
        lease: LeaseId(row.lease),
        value,
    }
}
