//! Tests of snapshots, restores, archive lookups and the invariant check.

use crate::fixture;

use fixture::{Fixture, WithFlags, account, pending, transfer};
use shanraq_ledger::{
    Account, AccountFlags, ActorId, Amount, Archive, ArchiveFault, Command, CommandBody,
    CreateTransferResult as R, Events, Ledger, LedgerId, NoArchive, Outcome, Resolution, RestoreError,
    RowNumber, TimestampNs, Transfer, TransferId, Used, Violation,
};
use std::cell::RefCell;
use std::collections::BTreeMap;

fn small_ledger() -> Fixture {
    let accounts: Vec<_> = (1..=200).map(account).collect();
    let mut fixture = Fixture::with_accounts(&accounts);
    assert_eq!(
        fixture.create_transfers(&[transfer(1, 1, 2, 5), pending(2, 3, 4, 6, 9)]),
        [R::Created; 2]
    );
    fixture
}

#[test]
fn a_snapshot_is_unaffected_by_later_commands() {
    let mut fixture = small_ledger();
    let snapshot = fixture.ledger.snapshot();
    let encode = |snapshot: &shanraq_ledger::Snapshot| {
        let mut bytes = Vec::new();
        snapshot.encode(&mut bytes).unwrap();
        bytes
    };
    let encoded_before = encode(&snapshot);
    let later_transfers: Vec<_> = (0..100).map(|i| transfer(10 + i, 1 + i, 2 + i, 1)).collect();
    fixture.create_transfers(&later_transfers);
    fixture.create_accounts(&[account(900)]);
    assert_eq!(encode(&snapshot), encoded_before);
    assert_eq!(snapshot.accounts().count(), 200);
    assert_eq!(snapshot.open_pendings().count(), 1);
    assert_eq!(fixture.ledger.accounts().count(), 201);
    assert_ne!(fixture.encoded_snapshot(), encoded_before);
}

#[test]
fn account_counts_omit_a_failed_chain_and_survive_a_restore() {
    let in_ledger = |id, ledger| Account {
        ledger: LedgerId(ledger),
        ..account(id)
    };
    let mut fixture = Fixture::with_accounts(&[account(1), account(2), in_ledger(3, 2)]);
    let linked = |id, ledger| in_ledger(id, ledger).with_flags(AccountFlags::LINKED);
    fixture.create_accounts(&[linked(4, 2), linked(5, 3), account(0)]);
    let expected = BTreeMap::from([(LedgerId(1), 2), (LedgerId(2), 1)]);
    assert_eq!(fixture.ledger.account_counts(), &expected);
    let restored = Ledger::restore(&fixture.encoded_snapshot()).unwrap();
    assert_eq!(restored.account_counts(), &expected);
}

#[test]
fn a_snapshot_may_be_encoded_on_another_thread() {
    let mut fixture = small_ledger();
    let (snapshot, expected) = (fixture.ledger.snapshot(), fixture.encoded_snapshot());
    let encoder_thread = std::thread::spawn(move || {
        let mut bytes = Vec::new();
        snapshot.encode(&mut bytes).unwrap();
        bytes
    });
    assert_eq!(encoder_thread.join().unwrap(), expected);
}

#[test]
fn truncated_or_malformed_snapshots_are_rejected() {
    let bytes = small_ledger().encoded_snapshot();
    for len in 0..bytes.len() {
        assert!(
            Ledger::restore(&bytes[..len]).is_err(),
            "truncated to {len} bytes"
        );
    }
    let longer = [&bytes[..], &[0]].concat();
    assert_eq!(Ledger::restore(&longer).unwrap_err(), RestoreError::Length);
    assert_eq!(
        Ledger::restore(b"something else").unwrap_err(),
        RestoreError::Magic
    );
    let mut newer_version = bytes;
    newer_version[4] = 3;
    assert_eq!(
        Ledger::restore(&newer_version).unwrap_err(),
        RestoreError::Version(3)
    );
}

#[test]
fn a_corrupt_snapshot_is_rejected_or_restores_to_a_different_ledger() {
    let bytes = small_ledger().encoded_snapshot();
    let (mut rejected, mut inconsistent) = (0, 0);
    for position in 0..bytes.len() {
        let mut damaged = bytes.clone();
        damaged[position] ^= 0x40;
        // The storage layer authenticates snapshots. This layer must not panic, and must not ignore any byte.
        let Ok(mut ledger) = Ledger::restore(&damaged) else {
            rejected += 1;
            continue;
        };
        inconsistent += usize::from(!ledger.check_invariants().is_empty());
        let mut encoded = Vec::new();
        ledger.snapshot().encode(&mut encoded).unwrap();
        assert_ne!(encoded, bytes, "byte {position} is ignored");
    }
    assert!(
        rejected > 0 && inconsistent > 0,
        "{rejected} rejected, {inconsistent} inconsistent"
    );
}

#[test]
fn the_invariant_check_detects_corrupt_balances_and_flags() {
    let mut fixture = small_ledger();
    let bytes = fixture.encoded_snapshot();
    // The first account follows the 36-byte header: a 16-byte id, then its four balances.
    let balance_offset = |index: usize| 36 + 16 + 16 * index;
    let violations_after_flip = |position: usize| {
        let mut bytes = bytes.clone();
        bytes[position] ^= 1;
        Ledger::restore(&bytes).unwrap().check_invariants()
    };
    let pending_violations = violations_after_flip(balance_offset(0));
    assert!(
        pending_violations.contains(&Violation::PendingUnbalanced(shanraq_ledger::LedgerId(1))),
        "{pending_violations:?}"
    );
    assert!(
        pending_violations.contains(&Violation::PendingDiffers(account(1).id)),
        "{pending_violations:?}"
    );
    assert_eq!(
        violations_after_flip(balance_offset(1)),
        [Violation::PostedUnbalanced(shanraq_ledger::LedgerId(1))]
    );
    // Flags come after user data (28 bytes), ledger and code.
    let flags_offset = balance_offset(4) + 28 + 4 + 2;
    let mut limited = bytes.clone();
    limited[flags_offset] |= 2;
    let violations = Ledger::restore(&limited).unwrap().check_invariants();
    assert_eq!(violations, [Violation::LimitExceeded(account(1).id)]);
    let mut closed = bytes.clone();
    closed[flags_offset] |= 32;
    let violations = Ledger::restore(&closed).unwrap().check_invariants();
    assert_eq!(violations, [Violation::ClosedWithoutCause(account(1).id)]);
}

#[test]
fn sums_beyond_128_bits_do_not_wrap_around() {
    let mut bytes = small_ledger().encoded_snapshot();
    // An account without metadata takes 126 bytes; its posted debits begin after id and pending debits.
    let debits_posted_offset = |account: usize| 36 + 126 * (account - 1) + 32;
    let mut set_debits_posted = |account: usize, amount: u128| {
        bytes[debits_posted_offset(account)..][..16].copy_from_slice(&amount.to_le_bytes());
    };
    // Total debits are 2^128 more than the total credits of 5.
    set_debits_posted(1, u128::MAX);
    set_debits_posted(3, 6);
    let violations = Ledger::restore(&bytes).unwrap().check_invariants();
    assert_eq!(
        violations,
        [Violation::PostedUnbalanced(shanraq_ledger::LedgerId(1))]
    );
}

/// An empty archive that records id lookups and can be made to fail.
#[derive(Default)]
struct RecordingArchive {
    lookups: RefCell<Vec<(TransferId, RowNumber)>>,
    fails: bool,
}

impl Archive for RecordingArchive {
    fn find(&self, id: TransferId, before: RowNumber) -> Result<Option<Used>, ArchiveFault> {
        self.lookups.borrow_mut().push((id, before));
        if self.fails {
            Err(ArchiveFault("the disk is gone".into()))
        } else {
            Ok(None)
        }
    }

    fn resolution(&self, _: TransferId, _: RowNumber) -> Result<Option<Resolution>, ArchiveFault> {
        Ok(None)
    }

    fn timestamp_taken(&self, _: TimestampNs, _: RowNumber) -> Result<bool, ArchiveFault> {
        Ok(false)
    }
}

fn request(events: &[Transfer]) -> Command {
    let body = CommandBody::CreateTransfers(Events {
        events: events.to_vec(),
        metadata: Vec::new(),
    });
    Command {
        actor: ActorId(1),
        body,
    }
}

#[test]
fn the_archive_is_queried_once_per_id_not_in_memory() {
    let mut fixture = small_ledger();
    let rows = fixture.ledger.rows();
    let mut ledger = Ledger::restore(&fixture.encoded_snapshot()).unwrap();
    let (archive, mut outcome) = (RecordingArchive::default(), Outcome::default());
    let events = [
        transfer(50, 1, 2, 1),
        transfer(50, 1, 2, 1),
        transfer(51, 1, 2, 1),
    ];
    ledger
        .apply(&archive, TimestampNs(9_000), &request(&events), &mut outcome)
        .unwrap();
    let results: Vec<_> = outcome.transfers.iter().map(|reply| reply.result).collect();
    assert_eq!(results, [R::Created, R::Exists, R::Created]);
    assert_eq!(
        archive.lookups.take(),
        [(TransferId(50), rows), (TransferId(51), rows)]
    );
}

#[test]
fn an_id_above_the_evicted_ones_is_new_without_asking_the_archive() {
    const HIGH_ID: u128 = 0xffff << 112;
    let mut fixture = small_ledger();
    fixture.ledger.set_generation_rows_min(1);
    for id in [HIGH_ID, 100, 101] {
        fixture.create_transfers(&[transfer(id, 1, 2, 5)]);
        fixture.ledger.forget_archived(RowNumber(u64::MAX));
    }
    let archive = RecordingArchive::default();
    for id in [50, 100, 101, 102, HIGH_ID, HIGH_ID + 1] {
        fixture.ledger.is_used(&archive, TransferId(id)).unwrap();
    }
    let asked: Vec<_> = archive.lookups.take().iter().map(|(id, _)| id.0).collect();
    assert_eq!(asked, [50, 100, HIGH_ID]);
}

#[test]
fn ids_are_not_evicted_before_they_are_archived() {
    let mut fixture = small_ledger();
    fixture.ledger.set_generation_rows_min(1);
    fixture.ledger.forget_archived(RowNumber(0));
    fixture.ledger.forget_archived(RowNumber(1));
    assert!(fixture.ledger.remembered_from() <= RowNumber(1));
    fixture.ledger.forget_archived(RowNumber(u64::MAX));
    assert!(fixture.ledger.remembered_from() <= fixture.ledger.rows());
    assert_eq!(fixture.create_transfers(&[transfer(3, 1, 2, 5)]), [R::Created]);
    assert_eq!(fixture.create_transfers(&[transfer(3, 1, 2, 5)]), [R::Exists]);
}

#[test]
fn an_archive_fault_stops_the_command() {
    let mut fixture = small_ledger();
    let mut ledger = Ledger::restore(&fixture.encoded_snapshot()).unwrap();
    let archive = RecordingArchive {
        fails: true,
        ..RecordingArchive::default()
    };
    let result = ledger.apply(
        &archive,
        TimestampNs(9_000),
        &request(&[transfer(50, 1, 2, 1)]),
        &mut Outcome::default(),
    );
    assert!(result.unwrap_err().to_string().starts_with("LGR-0001"));
}

#[test]
fn a_resolution_missing_from_the_archive_is_a_fault() {
    struct IncompleteArchive;
    impl Archive for IncompleteArchive {
        fn find(&self, id: TransferId, _: RowNumber) -> Result<Option<Used>, ArchiveFault> {
            let applied = Used::Applied {
                transfer: pending(2, 3, 4, 6, 0),
                metadata: None,
            };
            Ok((id == TransferId(2)).then_some(applied))
        }
        fn resolution(&self, _: TransferId, _: RowNumber) -> Result<Option<Resolution>, ArchiveFault> {
            Ok(None)
        }
        fn timestamp_taken(&self, _: TimestampNs, _: RowNumber) -> Result<bool, ArchiveFault> {
            Ok(false)
        }
    }
    let mut fixture = small_ledger();
    fixture.create_transfers(&[Transfer {
        amount: Amount(6),
        ..fixture::post(3, 2)
    }]);
    let mut ledger = Ledger::restore(&fixture.encoded_snapshot()).unwrap();
    let result = ledger.apply(
        &IncompleteArchive,
        TimestampNs(9_000),
        &request(&[fixture::void(50, 2)]),
        &mut Outcome::default(),
    );
    assert!(
        std::error::Error::source(&result.unwrap_err())
            .unwrap()
            .to_string()
            .starts_with("LGR-0003")
    );
}

#[test]
fn the_maximum_timestamp_is_usable() {
    let mut fixture = Fixture::with_accounts(&[]);
    let command = Command {
        actor: ActorId(1),
        body: CommandBody::ExpirePending { limit: 1 },
    };
    fixture
        .ledger
        .apply(&NoArchive, TimestampNs::MAX, &command, &mut Outcome::default())
        .unwrap();
    assert_eq!(fixture.ledger.last_timestamp(), TimestampNs::MAX);
}
