//! The stored cases, by number. Closed cases are kept outside memory, with indexes that spare most readers their bodies.
//!
//! A snapshot lists all cases in one sequence, and the indexes are derived from it.

use super::decisions::Confirmation;
use super::{CaseStatus, ComplianceCase, Map};
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use spill::SpillMap;
use std::borrow::Cow;
use std::fmt;

/// What retention and erasure need to know about every case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CaseOutline {
    /// The case's number.
    pub id: u64,
    /// See [`ComplianceCase::subject_accounts`].
    pub subject_accounts: [u128; 2],
    /// See [`ComplianceCase::closed_at`].
    pub closed_at: Option<u64>,
    /// Whether it was closed as a false alarm.
    pub is_cleared: bool,
}

impl CaseOutline {
    fn of(case: &ComplianceCase) -> Self {
        Self {
            id: case.id,
            subject_accounts: case.subject_accounts(),
            closed_at: case.closed_at(),
            is_cleared: case.status == CaseStatus::Cleared,
        }
    }

    fn pack(&self) -> Vec<u8> {
        let mut bytes = vec![u8::from(self.is_cleared)];
        bytes.extend(self.subject_accounts.into_iter().flat_map(u128::to_le_bytes));
        bytes.extend(self.closed_at.into_iter().flat_map(u64::to_le_bytes));
        bytes
    }

    fn unpack(id: u64, bytes: &[u8]) -> Self {
        let (accounts, closed_at) = bytes[1..].as_chunks::<16>();
        Self {
            id,
            subject_accounts: [accounts[0], accounts[1]].map(u128::from_le_bytes),
            closed_at: closed_at.first_chunk::<8>().copied().map(u64::from_le_bytes),
            is_cleared: bytes[0] == 1,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct CaseTable {
    /// A change of a case's status must go through [`Self::insert`].
    pub(super) open: Map<u64, ComplianceCase>,
    /// How many of the open cases are sanctions hits.
    pub(super) open_hits: usize,
    /// The size of their evidence.
    pub(super) open_evidence_bytes: usize,
    /// As JSON.
    closed: SpillMap<8>,
    closed_outlines: SpillMap<8>,
    confirmations: Map<u64, Confirmation>,
}

fn parse(json: &[u8]) -> ComplianceCase {
    serde_json::from_slice(json).expect("the table wrote a case")
}

/// Merges two sequences that are both in the order of `precedes`.
pub(crate) fn merge<T>(
    left: impl Iterator<Item = T>,
    right: impl Iterator<Item = T>,
    precedes: impl Fn(&T, &T) -> bool,
) -> impl Iterator<Item = T> {
    let (mut left, mut right) = (left.peekable(), right.peekable());
    std::iter::from_fn(move || {
        let next = left.next_if(|it| right.peek().is_none_or(|other| precedes(it, other)));
        next.or_else(|| right.next())
    })
}

impl CaseTable {
    pub(super) fn size(&self) -> usize {
        self.open.size() + self.closed.size()
    }

    pub(super) fn get(&self, id: u64) -> Option<Cow<'_, ComplianceCase>> {
        match self.open.get(&id) {
            Some(case) => Some(Cow::Borrowed(case)),
            None => Some(Cow::Owned(parse(&self.closed.get(id.to_be_bytes())?))),
        }
    }

    /// Adds or replaces a case.
    pub(super) fn insert(&mut self, case: ComplianceCase) {
        self.remove(case.id);
        if !case.status.is_closed() {
            self.open_hits += usize::from(case.evidence.is_some());
            self.open_evidence_bytes += case.evidence.as_ref().map_or(0, String::len);
            self.open.insert_mut(case.id, case);
            return;
        }
        let json = serde_json::to_vec(&case).expect("a case serializes to JSON");
        self.closed.insert(case.id.to_be_bytes(), &json);
        self.closed_outlines
            .insert(case.id.to_be_bytes(), &CaseOutline::of(&case).pack());
        if let Some(confirmation) = case.confirmation() {
            self.confirmations.insert_mut(case.id, confirmation);
        }
    }

    pub(super) fn remove(&mut self, id: u64) {
        if let Some(evidence) = self.open.get(&id).and_then(|it| it.evidence.as_ref()) {
            self.open_hits -= 1;
            self.open_evidence_bytes -= evidence.len();
        }
        self.open.remove_mut(&id);
        self.closed.remove(id.to_be_bytes());
        self.closed_outlines.remove(id.to_be_bytes());
        self.confirmations.remove_mut(&id);
    }

    /// Oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = Cow<'_, ComplianceCase>> {
        let closed = self.closed.iter().map(|(_, json)| Cow::Owned(parse(&json)));
        merge(self.open.values().map(Cow::Borrowed), closed, |a, b| a.id < b.id)
    }

    /// The cases with a lower number, newest first.
    pub(super) fn before(&self, id: u64) -> impl Iterator<Item = Cow<'_, ComplianceCase>> {
        let open = self.open.range(..id).rev().map(|(_, case)| Cow::Borrowed(case));
        // Numbers start at 1.
        let closed = self
            .closed
            .range([0; 8], id.saturating_sub(1).to_be_bytes())
            .rev();
        merge(open, closed.map(|(_, json)| Cow::Owned(parse(&json))), |a, b| {
            a.id > b.id
        })
    }

    /// Newest first.
    pub(super) fn outlines(&self) -> impl Iterator<Item = CaseOutline> {
        let closed = self.closed_outlines.iter().rev();
        let closed = closed.map(|(id, bytes)| CaseOutline::unpack(u64::from_be_bytes(id), &bytes));
        merge(self.open.values().rev().map(CaseOutline::of), closed, |a, b| {
            a.id > b.id
        })
    }

    /// Those of the confirmed sanctions cases, newest first.
    pub(super) fn confirmations(&self) -> impl Iterator<Item = &Confirmation> {
        self.confirmations.values().rev()
    }
}

impl Serialize for CaseTable {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter().map(|case| (case.id, case)))
    }
}

impl<'de> Deserialize<'de> for CaseTable {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Self::default())
    }
}

impl<'de> Visitor<'de> for CaseTable {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list of numbered cases")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut cases: A) -> Result<Self, A::Error> {
        while let Some((_, case)) = cases.next_element::<(u64, ComplianceCase)>()? {
            self.insert(case);
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{CaseEvent, CaseStep, Finding, Observation, Stamp, Target};
    use super::*;
    use std::collections::BTreeMap;

    fn case(id: u64, status: CaseStatus) -> ComplianceCase {
        let finding = Finding {
            kind: "sanctions_hit".to_owned(),
            key: id.to_string(),
            target: Target::Pattern,
            matches: Vec::new(),
            evidence: Some("abc".to_owned()),
            observation: Observation {
                at: 1,
                detail: String::new(),
                accounts: vec![u128::MAX, 7],
                transfers: Vec::new(),
            },
        };
        let mut case = ComplianceCase::new(id, 1, &finding);
        case.status = status;
        case.observations.push(finding.observation);
        case.events.push(CaseEvent {
            stamp: Stamp { by: 0, at: id },
            step: CaseStep::Comment,
            note: None,
        });
        case
    }

    #[test]
    fn the_table_and_its_indexes_agree_with_one_map_of_all_cases() {
        let (mut table, mut model) = (CaseTable::default(), BTreeMap::<u64, ComplianceCase>::new());
        for step in 0..250_u64 {
            let id = 1 + step * 37 % 101;
            let status = [CaseStatus::Open, CaseStatus::Cleared, CaseStatus::Confirmed][step as usize % 3];
            table.insert(case(id, status));
            model.insert(id, case(id, status));
            table.remove(step / 20);
            model.remove(&(step / 20));
        }
        let json = serde_json::to_string(&model.iter().collect::<Vec<_>>()).unwrap();
        assert_eq!(serde_json::to_string(&table).unwrap(), json);
        for table in [table, serde_json::from_str(&json).unwrap()] {
            let newest = || model.values().rev();
            assert_eq!(
                table.open_hits,
                newest().filter(|it| !it.status.is_closed()).count()
            );
            assert_eq!(table.open_evidence_bytes, 3 * table.open_hits);
            assert!(
                table
                    .before(50)
                    .map(Cow::into_owned)
                    .eq(newest().filter(|it| it.id < 50).cloned())
            );
            assert!(table.outlines().eq(newest().map(CaseOutline::of)));
            assert!(
                table
                    .confirmations()
                    .cloned()
                    .eq(newest().filter_map(ComplianceCase::confirmation))
            );
        }
    }
}
