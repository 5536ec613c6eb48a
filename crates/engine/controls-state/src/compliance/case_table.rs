//! The stored cases, by number. Closed cases, and the open ones that do not fit into memory, are kept on disk, with indexes
//! that spare most readers their bodies.
//!
//! Where a case is kept affects no result. A snapshot lists all cases in one sequence, and the indexes are derived from it.

use super::decisions::Confirmation;
use super::{CaseStatus, ComplianceCase, Map};
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use spill::SpillMap;
use std::borrow::Cow;
use std::fmt;

/// Further open cases are kept on disk.
const RESIDENT_CASES_MAX: usize = if cfg!(test) { 8 } else { 100_000 };
const RESIDENT_EVIDENCE_BYTES_MAX: usize = 4 << 20;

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

/// What stays in memory of an open case that is on disk.
#[derive(Clone, Copy, Debug)]
struct OpenOnDisk {
    opened_at: u64,
    is_hit: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct CaseTable {
    /// The open cases that are in memory.
    resident: Map<u64, ComplianceCase>,
    /// The size of their evidence.
    pub(super) resident_evidence_bytes: usize,
    /// All other cases, as JSON.
    on_disk: SpillMap<8>,
    outlines_on_disk: SpillMap<8>,
    open_on_disk: Map<u64, OpenOnDisk>,
    /// How many of the open cases are sanctions hits.
    pub(super) open_hits: usize,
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
        self.resident.size() + self.on_disk.size()
    }

    pub(super) fn open_on_disk_count(&self) -> usize {
        self.open_on_disk.size()
    }

    pub(super) fn is_open(&self, id: u64) -> bool {
        self.resident.contains_key(&id) || self.open_on_disk.contains_key(&id)
    }

    pub(super) fn get(&self, id: u64) -> Option<Cow<'_, ComplianceCase>> {
        match self.resident.get(&id) {
            Some(case) => Some(Cow::Borrowed(case)),
            None => Some(Cow::Owned(parse(&self.on_disk.get(id.to_be_bytes())?))),
        }
    }

    /// Adds or replaces a case. An open one goes into memory if there is room.
    pub(super) fn insert(&mut self, case: ComplianceCase) {
        self.remove(case.id);
        if !case.status.is_closed() {
            let (opened_at, is_hit) = (case.opened_at, case.evidence.is_some());
            self.open_hits += usize::from(is_hit);
            let evidence_bytes = self.resident_evidence_bytes + case.evidence.as_ref().map_or(0, String::len);
            if self.resident.size() < RESIDENT_CASES_MAX && evidence_bytes <= RESIDENT_EVIDENCE_BYTES_MAX {
                self.resident_evidence_bytes = evidence_bytes;
                self.resident.insert_mut(case.id, case);
                return;
            }
            self.open_on_disk
                .insert_mut(case.id, OpenOnDisk { opened_at, is_hit });
        }
        let json = serde_json::to_vec(&case).expect("a case serializes to JSON");
        self.on_disk.insert(case.id.to_be_bytes(), &json);
        self.outlines_on_disk
            .insert(case.id.to_be_bytes(), &CaseOutline::of(&case).pack());
        if let Some(confirmation) = case.confirmation() {
            self.confirmations.insert_mut(case.id, confirmation);
        }
    }

    /// Changes a stored case. A change of its status or its evidence must go through [`Self::insert`].
    pub(super) fn edit(&mut self, id: u64, edit: impl FnOnce(&mut ComplianceCase)) {
        if let Some(case) = self.resident.get_mut(&id) {
            edit(case);
            return;
        }
        let mut case = self.get(id).expect("the caller found the case").into_owned();
        edit(&mut case);
        self.insert(case);
    }

    pub(super) fn remove(&mut self, id: u64) {
        if let Some(evidence) = self.resident.get(&id).and_then(|it| it.evidence.as_ref()) {
            self.open_hits -= 1;
            self.resident_evidence_bytes -= evidence.len();
        }
        self.open_hits -= usize::from(self.open_on_disk.get(&id).is_some_and(|it| it.is_hit));
        self.resident.remove_mut(&id);
        self.open_on_disk.remove_mut(&id);
        self.on_disk.remove(id.to_be_bytes());
        self.outlines_on_disk.remove(id.to_be_bytes());
        self.confirmations.remove_mut(&id);
    }

    /// The open cases with a lower number, newest first.
    pub(super) fn open_before(&self, id: u64) -> impl Iterator<Item = Cow<'_, ComplianceCase>> {
        let resident = self
            .resident
            .range(..id)
            .rev()
            .map(|(_, case)| Cow::Borrowed(case));
        let on_disk = self.open_on_disk.range(..id).rev();
        merge(resident, on_disk.filter_map(|(id, _)| self.get(*id)), |a, b| {
            a.id > b.id
        })
    }

    /// When each open case was opened, in no particular order.
    pub(super) fn opening_times(&self) -> impl Iterator<Item = u64> {
        let resident = self.resident.values().map(|it| it.opened_at);
        resident.chain(self.open_on_disk.values().map(|it| it.opened_at))
    }

    /// Oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = Cow<'_, ComplianceCase>> {
        let on_disk = self.on_disk.iter().map(|(_, json)| Cow::Owned(parse(&json)));
        merge(self.resident.values().map(Cow::Borrowed), on_disk, |a, b| {
            a.id < b.id
        })
    }

    /// The cases with a lower number, newest first.
    pub(super) fn before(&self, id: u64) -> impl Iterator<Item = Cow<'_, ComplianceCase>> {
        let resident = self
            .resident
            .range(..id)
            .rev()
            .map(|(_, case)| Cow::Borrowed(case));
        // Numbers start at 1.
        let on_disk = self
            .on_disk
            .range([0; 8], id.saturating_sub(1).to_be_bytes())
            .rev();
        merge(
            resident,
            on_disk.map(|(_, json)| Cow::Owned(parse(&json))),
            |a, b| a.id > b.id,
        )
    }

    /// Newest first.
    pub(super) fn outlines(&self) -> impl Iterator<Item = CaseOutline> {
        let on_disk = self.outlines_on_disk.iter().rev();
        let on_disk = on_disk.map(|(id, bytes)| CaseOutline::unpack(u64::from_be_bytes(id), &bytes));
        merge(
            self.resident.values().rev().map(CaseOutline::of),
            on_disk,
            |a, b| a.id > b.id,
        )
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
                rule: None,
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
            let open = || newest().filter(|it| !it.status.is_closed());
            assert!(table.open_on_disk_count() > 0 && table.resident.size() <= RESIDENT_CASES_MAX);
            assert_eq!(table.resident_evidence_bytes, 3 * table.resident.size());
            assert_eq!(table.opening_times().count(), open().count());
            assert!(
                table
                    .open_before(u64::MAX)
                    .map(Cow::into_owned)
                    .eq(open().cloned())
            );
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
