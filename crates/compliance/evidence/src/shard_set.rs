//! Checks that the exports of all shards belong together: each added shard must have received exactly the users,
//! rules and approvals that shard 0 decided, in order, and a copy of each transfer on its accounts.
//! The exports may end at different times.

use crate::{HistoryReport, VerifyError, format_time};
use access_state::Access;
use controls_state::{Controls, Proposal};
use ledger::TimestampNs;
use transparency::tree::{Hash, sha256};

/// A state or a change that shard 0 replicates, with shard 0's timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    at: u64,
    digest: Hash,
}

impl Fingerprint {
    pub(crate) fn of_change(at: TimestampNs, command: &[u8]) -> Self {
        Self {
            at: at.0,
            digest: sha256(&[command]),
        }
    }

    /// Covers the state that decides whether a transfer is permitted.
    pub(crate) fn of_state(at: TimestampNs, access: &Access, controls: &Controls) -> Self {
        let proposals: Vec<&Proposal> = controls.proposals().map(|it| &**it).collect();
        let rules = serde_json::to_vec(&(controls.approval(), proposals, controls.recovery().is_replaying()))
            .expect("the controls serialize to JSON");
        Self {
            at: at.0,
            digest: sha256(&[access.encode().as_slice(), rules.as_slice()]),
        }
    }
}

/// What one export says about replication.
#[derive(Debug, Default)]
pub(crate) struct Replication {
    /// On shard 0, the first state of each added shard. On an added shard, its own.
    pub(crate) initial_states: Vec<Fingerprint>,
    /// The changes that shard 0 sent, or that an added shard received.
    pub(crate) changes: Vec<Fingerprint>,
    /// The timestamp of the export's last entry.
    pub(crate) ends_at: u64,
}

impl Replication {
    /// What the export of this shard cannot show by itself.
    pub(crate) fn unchecked_alone(&self, shard: u32) -> Vec<String> {
        let missing = match (shard, self.initial_states.len()) {
            (0, 0) => return Vec::new(),
            (0, 1) => "the transfers of shard 1".to_owned(),
            (0, last) => format!("the transfers of shards 1 to {last}"),
            _ => "the other shards' transfers, and whether shard 0 decided these users, rules and approvals"
                .to_owned(),
        };
        vec![format!(
            "{missing}. This export holds only shard {shard}; verify the exports of all shards together"
        )]
    }

    /// Compares an added shard with shard 0, and returns what only one of the two exports covers.
    fn compare(&self, shard: usize, first: &Self) -> Result<Option<String>, String> {
        let initial = first.initial_states[shard - 1];
        if self.initial_states != [initial] {
            return Err(format!(
                "shard {shard} did not start with the users and rules of this shard 0"
            ));
        }
        let mut sent = first.changes.iter().filter(|it| it.at > initial.at);
        for received in &self.changes {
            match sent.next() {
                Some(change) if change == received => {}
                None if received.at > first.ends_at => {
                    return Ok(Some(format!(
                        "whether shard 0 decided the changes that shard {shard} received from {} on. Ask for a newer export of shard 0",
                        format_time(received.at)
                    )));
                }
                _ => {
                    return Err(format!(
                        "shard {shard} received a change dated {} that is not the next one of shard 0",
                        format_time(received.at)
                    ));
                }
            }
        }
        Ok(sent.next().map(|change| {
            format!(
                "whether shard {shard} applied the changes of shard 0 from {} on. Its export ends at {}",
                format_time(change.at),
                format_time(self.ends_at)
            )
        }))
    }
}

/// Sorts at least one verified export by shard, compares them, and updates what each leaves unchecked.
pub(crate) fn verify_set(reports: &mut [HistoryReport]) -> Result<(), VerifyError> {
    reports.sort_by_key(|it| it.findings.shard);
    let given: Vec<usize> = reports.iter().map(|it| it.findings.shard as usize).collect();
    let (first, added) = reports.split_first_mut().expect("there is an export");
    if first.findings.shard != 0 {
        return Err(VerifyError::Shards("the export of shard 0 is missing".to_owned()));
    }
    let expected: Vec<usize> = (0..=first.findings.replication.initial_states.len()).collect();
    if given != expected {
        return Err(VerifyError::Shards(format!(
            "shard 0 records the shards {expected:?}, but the exports are of {given:?}"
        )));
    }
    first.findings.unchecked.clear();
    for report in added {
        let findings = &mut report.findings;
        let compared = findings
            .replication
            .compare(findings.shard as usize, &first.findings.replication);
        findings.unchecked = compared.map_err(VerifyError::Shards)?.into_iter().collect();
    }
    let crossings: Vec<_> = reports.iter().map(|it| &it.findings.crossings).collect();
    let unchecked = crate::copies::compare_all(&crossings).map_err(VerifyError::Shards)?;
    for (report, lines) in reports.iter_mut().zip(unchecked) {
        report.findings.unchecked.extend(lines);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(changes: &[(u64, u8)]) -> Replication {
        let fingerprint = |at: u64, content: u8| Fingerprint::of_change(TimestampNs(at), &[content]);
        Replication {
            initial_states: vec![fingerprint(2, 0)],
            changes: changes
                .iter()
                .map(|&(at, content)| fingerprint(at, content))
                .collect(),
            ends_at: 5,
        }
    }

    #[test]
    fn an_added_shard_may_end_at_another_time_but_may_not_differ() {
        let first = history(&[(1, 0), (3, 0), (4, 0)]);
        let compare = |changes: &[(u64, u8)]| history(changes).compare(1, &first);
        assert_eq!(compare(&[(3, 0), (4, 0)]), Ok(None));
        assert!(compare(&[(3, 0)]).unwrap().is_some(), "older");
        assert!(compare(&[(3, 0), (4, 0), (6, 0)]).unwrap().is_some(), "newer");
        assert!(compare(&[(4, 0)]).is_err(), "skipped");
        assert!(compare(&[(3, 1)]).is_err(), "altered");
        assert!(compare(&[(3, 0), (4, 0), (5, 0)]).is_err(), "invented");
        assert!(
            Replication::default().compare(1, &first).is_err(),
            "another start"
        );
    }
}
