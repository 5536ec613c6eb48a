//! Tests that the encoding is canonical: it round-trips, and every other form is rejected.

use crate::common;

use access_state::{ActorKind, Change, ChangeResult, Key, KeyVerifier};
use common::{TERM, draft, keys, request};
use journal::{
    Block, BlockDecryptor, BlockEncryptor, BlockHash, Command, Damage, DecodeError, DecodeErrorKind, Draft,
    Entry, HEADER_BYTES, Head, Header, Results, ShardId, fuzz_decode,
};
use ledger::*;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use storage::hex;

fn edge_biased_number(max: u128) -> impl Strategy<Value = u128> {
    prop_oneof![2 => Just(0), 2 => 0..=max.min(300), 1 => Just(max), 1 => 0..=max]
}

fn u64s() -> impl Strategy<Value = u64> {
    edge_biased_number(u64::MAX.into()).prop_map(|value| value as u64)
}

fn u32s() -> impl Strategy<Value = u32> {
    edge_biased_number(u32::MAX.into()).prop_map(|value| value as u32)
}

fn u16s() -> impl Strategy<Value = u16> {
    edge_biased_number(u16::MAX.into()).prop_map(|value| value as u16)
}

fn optional_metadata() -> impl Strategy<Value = Option<EncryptedMetadata>> {
    proptest::option::weighted(
        0.2,
        proptest::collection::vec(any::<u8>(), 0..40).prop_map(Into::into),
    )
}

fn transfers() -> impl Strategy<Value = Transfer> {
    let ids = [(); 5].map(|()| edge_biased_number(u128::MAX));
    (
        ids,
        edge_biased_number(u128::MAX),
        u64s(),
        [u32s(), u32s(), u32s()],
        [u16s(), u16s()],
        u64s(),
    )
        .prop_map(
            |(
                [id, debit, credit, pending, data],
                amount,
                data_64,
                [data_32, timeout, ledger],
                [code, flags],
                time,
            )| {
                Transfer {
                    id: TransferId(id),
                    debit_account_id: AccountId(debit),
                    credit_account_id: AccountId(credit),
                    amount: Amount(amount),
                    pending_id: TransferId(pending),
                    user_data_128: data,
                    user_data_64: data_64,
                    user_data_32: data_32,
                    timeout,
                    ledger: LedgerId(ledger),
                    code: Code(code),
                    flags: TransferFlags::from_bits_retain(flags),
                    timestamp: TimestampNs(time),
                }
            },
        )
}

fn accounts() -> impl Strategy<Value = Account> {
    let wide = [(); 6].map(|()| edge_biased_number(u128::MAX));
    (wide, u64s(), [u32s(), u32s()], [u16s(), u16s()], u64s()).prop_map(
        |(
            [
                id,
                debits_pending,
                debits_posted,
                credits_pending,
                credits_posted,
                data,
            ],
            data_64,
            [data_32, ledger],
            [code, flags],
            time,
        )| Account {
            id: AccountId(id),
            balances: Balances {
                debits_pending: Amount(debits_pending),
                debits_posted: Amount(debits_posted),
                credits_pending: Amount(credits_pending),
                credits_posted: Amount(credits_posted),
            },
            user_data_128: data,
            user_data_64: data_64,
            user_data_32: data_32,
            ledger: LedgerId(ledger),
            code: Code(code),
            flags: AccountFlags::from_bits_retain(flags),
            timestamp: TimestampNs(time),
        },
    )
}

/// Generates events with their metadata and a result index for each.
fn events<E: Clone + std::fmt::Debug>(
    event: impl Strategy<Value = E> + 'static,
) -> impl Strategy<Value = (Events<E>, Vec<usize>)> {
    let code = prop_oneof![3 => Just(0), 1 => 0..69_usize];
    let length = prop_oneof![4 => 1..5_usize, 1 => 1..200_usize];
    length
        .prop_flat_map({
            let event = event.boxed();
            move |length| {
                proptest::collection::vec((event.clone(), optional_metadata(), code.clone()), length)
            }
        })
        .prop_map(|all| {
            let mut events = Vec::new();
            let mut metadata = Vec::new();
            let mut codes = Vec::new();
            for (index, (event, ciphertext, code)) in all.into_iter().enumerate() {
                events.push(event);
                metadata.extend(ciphertext.map(|sealed| EventMetadata {
                    index: index as u32,
                    sealed,
                }));
                codes.push(code);
            }
            (Events { events, metadata }, codes)
        })
}

fn bodies() -> impl Strategy<Value = (Option<CommandBody>, Results)> {
    prop_oneof![
        1 => Just((None, Results::None)),
        6 => ledger_bodies().prop_map(|(body, results)| (Some(body), results)),
    ]
}

fn ledger_bodies() -> impl Strategy<Value = (CommandBody, Results)> {
    let wrap_indexes = |codes: &[usize], result_count: usize| -> Vec<usize> {
        codes.iter().map(|code| code % result_count).collect()
    };
    prop_oneof![
        events(accounts()).prop_map(move |(events, codes)| {
            let all = CreateAccountResult::ALL;
            let results = wrap_indexes(&codes, all.len())
                .into_iter()
                .map(|i| all[i])
                .collect();
            (CommandBody::CreateAccounts(events), Results::Accounts(results))
        }),
        events(transfers()).prop_map(move |(events, codes)| {
            let all = CreateTransferResult::ALL;
            let results = wrap_indexes(&codes, all.len())
                .into_iter()
                .map(|i| all[i])
                .collect();
            (CommandBody::CreateTransfers(events), Results::Transfers(results))
        }),
        events(transfers()).prop_map(move |(events, codes)| {
            let all = CreateTransferResult::ALL;
            let results = wrap_indexes(&codes, all.len())
                .into_iter()
                .map(|i| all[i])
                .collect();
            (CommandBody::ApplyScheduled(events), Results::Transfers(results))
        }),
        events(edge_biased_number(u128::MAX)).prop_map(move |(ids, codes)| {
            let all = CancelTransferResult::ALL;
            let results = wrap_indexes(&codes, all.len())
                .into_iter()
                .map(|i| all[i])
                .collect();
            let ids = ids.events.into_iter().map(TransferId).collect();
            (CommandBody::CancelScheduled(ids), Results::Cancelled(results))
        }),
        (
            proptest::collection::vec(edge_biased_number(u128::MAX), 0..150),
            0..5_u32
        )
            .prop_map(|(ids, spare_limit)| {
                let limit = ids.len() as u32 + spare_limit;
                let ids = ids.into_iter().map(TransferId).collect();
                (CommandBody::ExpirePending { limit }, Results::Expired(ids))
            }),
        (u32s(), ".{0,40}", ".{0,5}", any::<u8>(), 0..8_usize).prop_map(
            |(ledger, name, currency, scale, i)| {
                let result = DescribeLedgerResult::ALL[i];
                let description = LedgerDescription {
                    ledger: LedgerId(ledger),
                    name,
                    currency,
                    scale,
                };
                (
                    CommandBody::DescribeLedger(description),
                    Results::Described(result),
                )
            }
        ),
    ]
}

fn entries() -> impl Strategy<Value = Vec<Entry>> {
    let entry = (bodies(), edge_biased_number(u128::MAX), 1..1_000_000_000_000_u64);
    (u64s(), proptest::collection::vec(entry, 1..6)).prop_map(|(start, entries)| {
        let mut time = start >> 2;
        entries
            .into_iter()
            .map(|((body, results), actor, step)| {
                time += step;
                let actor = ActorId(actor);
                let command = match body {
                    None => Command::BeginEpoch,
                    Some(body) => ledger::Command { actor, body }.into(),
                };
                Entry {
                    timestamp: TimestampNs(time),
                    command,
                    results,
                }
            })
            .collect()
    })
}

fn draft_from(entries: &[Entry]) -> Draft {
    let mut draft = Draft::new();
    entries.iter().for_each(|entry| draft.push_entry(entry));
    draft
}

fn round_trip(draft: &Draft) -> Result<Block, Damage> {
    let mut bytes = Vec::new();
    BlockEncryptor::new(&keys(), ShardId(3)).encrypt(&Head::default(), TERM, draft, &mut bytes);
    let header = Header::decode(&bytes).unwrap();
    BlockDecryptor::new(keys()).decrypt(&header, &mut bytes[HEADER_BYTES..])
}

/// Builds the input for [`fuzz_decode`]: the counts, then the body.
fn fuzz_input(draft: &Draft) -> Vec<u8> {
    let mut bytes = vec![draft.entry_count() as u8];
    bytes.extend((draft.event_count() as u16).to_le_bytes());
    bytes.extend(draft.body());
    bytes
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn an_encrypted_block_decrypts_to_the_same_entries(entries in entries()) {
        let draft = draft_from(&entries);
        let block = round_trip(&draft).unwrap();
        prop_assert_eq!(&block.entries, &entries);
        prop_assert_eq!(block.timestamp, entries[0].timestamp);
        prop_assert_eq!((block.shard, block.height, block.epoch), (ShardId(3), Height(1), 1));
        prop_assert!(fuzz_decode(&fuzz_input(&draft)));
    }

    #[test]
    fn changed_bytes_never_panic_and_never_decode_to_something_that_encodes_differently(
        entries in entries(),
        changes in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>(), 0..4_u8), 1..4),
    ) {
        let mut bytes = fuzz_input(&draft_from(&entries));
        for (index, byte, kind) in changes {
            let at = index.index(bytes.len());
            match kind {
                0 => bytes[at] = byte,
                1 => bytes[at] ^= 1 << (byte % 8),
                2 => bytes.insert(at, byte),
                _ => bytes.truncate(at.max(1)),
            }
        }
        let _ = fuzz_decode(&bytes);
    }
}

#[test]
fn an_ordinary_transfer_takes_less_than_sixty_bytes() {
    let draft = draft(1, 8_190);
    assert_eq!((draft.entry_count(), draft.event_count()), (1, 8_190));
    let bytes_per_transfer = draft.body_bytes() / 8_190;
    assert!(bytes_per_transfer < 60, "{bytes_per_transfer} bytes");
}

#[test]
fn pushing_a_command_and_pushing_its_entry_give_the_same_bytes() {
    let (command, outcome) = request(5, 200);
    let mut from_command = Draft::new();
    from_command.push(TimestampNs(7), &command, &outcome);
    let results = Results::Transfers(outcome.transfers.iter().map(|reply| reply.result).collect());
    let from_entry = draft_from(&[Entry {
        timestamp: TimestampNs(7),
        command,
        results,
    }]);
    assert_eq!(from_command.body(), from_entry.body());
}

#[test]
fn compression_shrinks_a_large_block_and_keeps_its_hash_and_entries() {
    let encrypt = |count, compresses| {
        let (mut bytes, mut draft, (command, outcome)) = (Vec::new(), Draft::new(), request(1, count));
        draft.push(TimestampNs(5), &command, &outcome);
        let mut encryptor = BlockEncryptor::new(&keys(), ShardId(3)).with_compression(compresses);
        encryptor.encrypt(&Head::default(), TERM, &draft, &mut bytes);
        bytes
    };
    let decrypt = |bytes: &mut [u8]| {
        let header = Header::decode(bytes)?;
        assert_eq!(bytes.len(), HEADER_BYTES + header.stored_bytes());
        BlockDecryptor::new(keys()).decrypt(&header, &mut bytes[HEADER_BYTES..])
    };
    let (mut plain, mut compressed) = (encrypt(1_000, false), encrypt(1_000, true));
    assert!(compressed.len() < plain.len() * 3 / 4);
    let mut damaged = compressed.clone();
    damaged[HEADER_BYTES] ^= 1;
    assert!(matches!(decrypt(&mut damaged), Err(Damage::DecryptionFailed(_))));
    let (expected, found) = (decrypt(&mut plain).unwrap(), decrypt(&mut compressed).unwrap());
    assert_eq!((found.hash, found.entries), (expected.hash, expected.entries));
    assert_eq!(encrypt(10, true).len(), encrypt(10, false).len());
}

#[test]
fn a_cleared_draft_behaves_like_a_new_one() {
    let mut reused = draft(1, 100);
    reused.clear();
    assert!(reused.is_empty());
    let (command, outcome) = request(2 << 32, 70);
    reused.push(common::block_timestamp(2), &command, &outcome);
    let fresh = draft(2, 70);
    let hash = |draft| round_trip(draft).unwrap().hash;
    assert_eq!(hash(&reused), hash(&fresh));
}

#[test]
#[should_panic(expected = "2 events have 1 results")]
fn a_draft_rejects_the_outcome_of_another_command() {
    let (command, _) = request(1, 2);
    let (_, outcome) = request(1, 1);
    Draft::new().push(TimestampNs(1), &command, &outcome);
}

fn entry(time: u64, actor: u128, body: CommandBody, results: Results) -> Entry {
    let actor = ActorId(actor);
    Entry {
        timestamp: TimestampNs(time),
        command: ledger::Command { actor, body }.into(),
        results,
    }
}

/// Pins the format: if this fails, old journals can no longer be verified. Never change the expected values;
/// a new format gets a new version.
#[test]
fn format_version_1_is_stable() {
    let mut draft = Draft::new();
    draft.set_rules_version(1);
    draft.push_entry(&Entry {
        timestamp: TimestampNs(1_000),
        command: Command::BeginEpoch,
        results: Results::None,
    });
    let description = LedgerDescription {
        ledger: LedgerId(1),
        name: "Euro".into(),
        currency: "EUR".into(),
        scale: 2,
    };
    let described = Results::Described(DescribeLedgerResult::Described);
    draft.push_entry(&entry(
        1_001,
        5,
        CommandBody::DescribeLedger(description),
        described,
    ));
    let transfer = Transfer {
        id: TransferId(1),
        debit_account_id: AccountId(2),
        credit_account_id: AccountId(3),
        amount: Amount(300),
        ledger: LedgerId(1),
        code: Code(10),
        ..Transfer::default()
    };
    let metadata = vec![EventMetadata {
        index: 1,
        sealed: [0xee; 3].into(),
    }];
    let events = Events {
        events: vec![transfer; 2],
        metadata,
    };
    let results = Results::Transfers(vec![CreateTransferResult::Created, CreateTransferResult::Exists]);
    draft.push_entry(&entry(1_300, 5, CommandBody::CreateTransfers(events), results));
    draft.push_entry(&entry(
        2_000,
        0,
        CommandBody::ExpirePending { limit: 200 },
        Results::Expired(vec![TransferId(1)]),
    ));
    let block = round_trip(&draft).unwrap();
    assert_eq!(hex(draft.body()), include_str!("golden/body-1.hex").trim());
    assert_eq!(hex(&block.hash.0), include_str!("golden/hash-1.hex").trim());
}

#[test]
fn format_version_2_is_stable() {
    let transfer = Transfer {
        id: TransferId(1),
        debit_account_id: AccountId(2),
        credit_account_id: AccountId(3),
        amount: Amount(300),
        ledger: LedgerId(1),
        code: Code(10),
        flags: TransferFlags::SCHEDULED,
        timestamp: TimestampNs(1_500),
        ..Transfer::default()
    };
    let due = fixtures::events(vec![transfer]);
    let applied = Results::Transfers(vec![CreateTransferResult::Created]);
    let cancelled = Results::Cancelled(vec![CancelTransferResult::TransferAlreadyApplied]);
    let entries = [
        entry(2_000, 0, CommandBody::ApplyScheduled(due), applied),
        entry(
            2_001,
            5,
            CommandBody::CancelScheduled(vec![TransferId(1)]),
            cancelled,
        ),
    ];
    let mut draft = Draft::new();
    draft.set_rules_version(2);
    entries.iter().for_each(|entry| draft.push_entry(entry));
    let block = round_trip(&draft).unwrap();
    assert_eq!(block.rules_version, 2);
    assert_eq!(hex(draft.body()), include_str!("golden/body-2.hex").trim());
    assert_eq!(hex(&block.hash.0), include_str!("golden/hash-2.hex").trim());
}

#[test]
fn format_version_3_is_stable() {
    let changes = vec![
        Change::AddActor {
            name: "root".to_owned(),
            kind: ActorKind::Person,
            roles: BTreeSet::from(["administrator".to_owned()]),
            attributes: BTreeMap::new(),
        },
        Change::AddKey {
            name: "root".to_owned(),
            key: Key {
                id: "0123456789ab".to_owned(),
                actor: 0,
                verifier: KeyVerifier {
                    data_key: 1,
                    mac: "00ff".to_owned(),
                },
                made: 0,
                ends: Some(5_000),
                scope: None,
                note: "first".to_owned(),
                session: None,
            },
        },
        Change::EndKey {
            id: "0123456789ab".to_owned(),
            at: 0,
        },
    ];
    let mut draft = Draft::new();
    draft.set_rules_version(3);
    draft.push_entry(&Entry {
        timestamp: TimestampNs(3_000),
        command: Command::Access(access_state::Command { actor: 7, changes }),
        results: Results::Access(ChangeResult::LastAdministrator),
    });
    let block = round_trip(&draft).unwrap();
    assert_eq!(block.rules_version, 3);
    assert_eq!(hex(draft.body()), include_str!("golden/body-3.hex").trim());
    assert_eq!(hex(&block.hash.0), include_str!("golden/hash-3.hex").trim());
}

#[test]
fn refunds_and_documents_have_a_fixed_encoding_that_needs_rules_version_5() {
    let document = records::PutDocument {
        collection: records::Collection::ImportReceipts,
        key: 0x22,
        value: [0xaa].into(),
        attachment: [0xbb, 0xcc].into(),
    };
    let (actor, documents) = (ActorId(0), vec![document]);
    let body = CommandBody::CreateTransfers(fixtures::events(vec![Transfer {
        amount: Amount(5),
        ..Transfer::default()
    }]));
    for (command, results, expected) in [
        (
            Command::Documents(records::Command { actor, documents }),
            Results::Documents(1),
            "0a0001032200000000000000000000000000000001aa02bbcc",
        ),
        (
            Command::Refund(ledger::Command { actor, body }),
            Results::Transfers(vec![CreateTransferResult::Created]),
            "0900010800050101",
        ),
    ] {
        let entries = [Entry {
            timestamp: TimestampNs(3_000),
            command,
            results,
        }];
        let [old, new] = [4, 5].map(|rules_version| {
            let mut draft = Draft::new();
            draft.set_rules_version(rules_version);
            draft.push_entry(&entries[0]);
            draft
        });
        assert_eq!(hex(new.body()), expected);
        assert_eq!(round_trip(&new).unwrap().entries, entries);
        assert!(round_trip(&old).is_err());
    }
}

#[test]
fn an_epoch_block_under_newer_rules_is_readable_by_older_binaries() {
    let versions_of = |draft: &Draft| {
        let mut bytes = Vec::new();
        BlockEncryptor::new(&keys(), ShardId(3)).encrypt(&Head::default(), TERM, draft, &mut bytes);
        let header = Header::decode(&bytes).unwrap();
        (header.body_version, header.rules_version)
    };
    let mut epoch = Draft::new();
    epoch.push(TimestampNs(5), &Command::BeginEpoch, &Outcome::default());
    assert_eq!(versions_of(&epoch), (1, ledger::RULES_VERSION));
    let (command, outcome) = request(7, 1);
    epoch.push(TimestampNs(6), &command, &outcome);
    assert_eq!(versions_of(&epoch), (6, ledger::RULES_VERSION));
    let mut rules_2_draft = Draft::new();
    rules_2_draft.set_rules_version(2);
    rules_2_draft.push(TimestampNs(6), &command, &outcome);
    assert_eq!(versions_of(&rules_2_draft), (2, 2));
    let mut rules_1_draft = Draft::new();
    rules_1_draft.set_rules_version(1);
    rules_1_draft.push(TimestampNs(6), &command, &outcome);
    assert_eq!(versions_of(&rules_1_draft), (1, 1));
}

/// Encrypts a body that no draft would produce, and returns the decoder's error.
fn decode_error(body: &[u8], entries: u32, events: u32) -> DecodeError {
    // Use the real key and a valid tag, so that only the decoder can reject these bytes.
    let key = keys()
        .current()
        .derive(b"journal block \0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0");
    let mut header = Header {
        body_version: 1,
        rules_version: 1,
        shard: ShardId(0),
        key_id: key.id(),
        height: Height(1),
        epoch: 1,
        writer: TERM.writer,
        timestamp: TimestampNs(1_000),
        entry_count: entries,
        event_count: events,
        body_bytes: body.len() as u32,
        compressed_bytes: None,
        nonce: [0; 12],
        salt: [0; 16],
        previous_hash: BlockHash::default(),
        hash: BlockHash::default(),
        tag: [0; 16],
    };
    let mut bytes = body.to_vec();
    header.tag = key.encrypt(header.nonce, &header.encode()[..176], &mut bytes);
    match BlockDecryptor::new(keys()).decrypt(&header, &mut bytes) {
        Err(Damage::InvalidBody(error)) => error,
        other => panic!("{body:02x?} was not rejected by the decoder: {other:?}"),
    }
}

#[test]
fn non_canonical_bodies_are_rejected() {
    let error_kind = |body: &[u8], entries, events| decode_error(body, entries, events).kind;
    // Layout: kind and time, then for transfers the count, bitmap, fields and result runs.
    assert_eq!(error_kind(&[], 0, 0), DecodeErrorKind::InvalidCount);
    assert_eq!(error_kind(&[], 1, 0), DecodeErrorKind::UnexpectedEnd);
    assert_eq!(error_kind(&[1, 0, 0], 1, 0), DecodeErrorKind::TrailingBytes);
    assert_eq!(error_kind(&[0, 0], 1, 0), DecodeErrorKind::UnknownKind(0));
    assert_eq!(error_kind(&[6, 0], 1, 0), DecodeErrorKind::UnknownKind(6));
    assert_eq!(error_kind(&[1, 0x80, 0], 1, 0), DecodeErrorKind::InvalidNumber);
    assert_eq!(error_kind(&[1, 1], 1, 0), DecodeErrorKind::TimestampOutOfOrder);
    assert_eq!(
        error_kind(&[1, 0, 1, 0], 2, 0),
        DecodeErrorKind::TimestampOutOfOrder
    );
    assert_eq!(error_kind(&[3, 0, 0], 1, 0), DecodeErrorKind::InvalidCount);
    assert_eq!(
        error_kind(&[3, 0, 0xff, 0x3f], 1, 8_191),
        DecodeErrorKind::InvalidCount
    );
    assert_eq!(
        error_kind(&[3, 0, 1, 0, 0x40], 1, 1),
        DecodeErrorKind::UnknownFields(0x4000)
    );
    assert_eq!(
        error_kind(&[2, 0, 1, 0, 0x20], 1, 1),
        DecodeErrorKind::UnknownFields(0x2000)
    );
    assert_eq!(
        error_kind(&[3, 0, 1, 8, 0, 0, 1, 1], 1, 1),
        DecodeErrorKind::ExplicitZero
    );
    assert_eq!(
        error_kind(&[3, 0, 1, 0, 4, 0x80, 0x80, 0x04, 1, 1], 1, 1),
        DecodeErrorKind::InvalidNumber
    );
    assert_eq!(
        error_kind(&[3, 0, 2, 0, 0, 0, 0, 1, 1, 1, 1], 1, 2),
        DecodeErrorKind::InvalidRun
    );
    assert_eq!(
        error_kind(&[3, 0, 1, 0, 0, 2, 1], 1, 1),
        DecodeErrorKind::InvalidRun
    );
    assert_eq!(
        error_kind(&[3, 0, 1, 0, 0, 0, 1, 1, 1], 1, 1),
        DecodeErrorKind::InvalidRun
    );
    assert_eq!(
        error_kind(&[3, 0, 1, 0, 0, 1, 80], 1, 1),
        DecodeErrorKind::UnknownResult(80)
    );
    assert_eq!(
        error_kind(&[3, 0, 1, 0, 0, 1, 1], 1, 2),
        DecodeErrorKind::EventCountMismatch { header: 2, body: 1 }
    );
    assert_eq!(
        error_kind(&[3, 0, 1, 0, 0x20, 5, 1], 1, 1),
        DecodeErrorKind::UnexpectedEnd
    );
    assert_eq!(error_kind(&[4, 0, 1, 2], 1, 2), DecodeErrorKind::InvalidCount);
    assert_eq!(
        error_kind(&[5, 0, 1, 1, 0xff, 0, 0, 1], 1, 1),
        DecodeErrorKind::InvalidUtf8
    );
    let mut zero_actor = vec![0x81];
    zero_actor.extend([0; 17]);
    assert_eq!(error_kind(&zero_actor, 1, 0), DecodeErrorKind::ExplicitZero);
}

#[test]
fn an_inflated_count_does_not_cause_a_large_allocation() {
    // A body of a few bytes that claims 4 billion expiries and entries.
    let body = [4, 0, 0xff, 0xff, 0xff, 0xff, 0x0f, 0xff, 0xff, 0xff, 0xff, 0x0f];
    assert_eq!(
        decode_error(&body, u32::MAX, u32::MAX).kind,
        DecodeErrorKind::UnexpectedEnd
    );
}
