//! Valid seed inputs, produced by the product's own encoders. Does no I/O.

use journal::Draft;
use ledger::{
    Account, AccountFlags, AccountId, ActorId, Amount, Code, Command, CommandBody, Ledger, LedgerDescription,
    LedgerId, NoArchive, Outcome, TimestampNs, Transfer, TransferFlags, TransferId,
};

/// The default time at which commands are applied.
pub const NOW: TimestampNs = TimestampNs(1_700_000_000_000_000_000);

/// Commands that create accounts, a ledger description, and every kind of transfer that leaves state behind.
fn commands(transfer_count: u32) -> Vec<Command> {
    let account = |id: u32| Account {
        id: AccountId(u128::from(id)),
        ledger: LedgerId(1),
        code: Code(u16::try_from(id % 500 + 1).expect("the code is at most 500")),
        user_data_64: u64::from(id),
        flags: if id == 3 {
            AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS
        } else {
            AccountFlags::empty()
        },
        ..Account::default()
    };
    let description = LedgerDescription {
        ledger: LedgerId(1),
        name: "Euro".into(),
        currency: "EUR".into(),
        scale: 2,
    };
    let bodies = vec![
        CommandBody::CreateAccounts(fixtures::events((1..=20).map(account).collect())),
        CommandBody::DescribeLedger(description),
        CommandBody::CreateTransfers(fixtures::events((1..=transfer_count).map(transfer).collect())),
        CommandBody::ExpirePending { limit: 10 },
    ];
    let with_actor = |body| Command {
        actor: ActorId(7),
        body,
    };
    bodies
        .into_iter()
        .filter(|body| !is_empty_transfer_batch(body))
        .map(with_actor)
        .collect()
}

fn is_empty_transfer_batch(body: &CommandBody) -> bool {
    matches!(body, CommandBody::CreateTransfers(events) if events.events.is_empty())
}

/// Every third transfer is pending, except that every ninth posts the previous pending one. Some have user
/// data.
pub fn transfer(number: u32) -> Transfer {
    let n = u128::from(number);
    let plain = Transfer {
        debit_account_id: AccountId(n % 20 + 1),
        credit_account_id: AccountId((n + 7) % 20 + 1),
        ..fixtures::transfer(n << 64 | n, n * 100)
    };
    match number % 9 {
        0 => Transfer {
            id: plain.id,
            pending_id: TransferId((n - 3) << 64 | (n - 3)),
            amount: Amount::ALL,
            flags: TransferFlags::POST_PENDING_TRANSFER,
            ..Transfer::default()
        },
        3 | 6 => Transfer {
            flags: TransferFlags::PENDING,
            timeout: number % 2 * 60,
            ..plain
        },
        5 => Transfer {
            user_data_128: n,
            user_data_64: 5,
            user_data_32: 6,
            ..plain
        },
        _ => plain,
    }
}

/// Applies the commands starting at time `start`, and returns the ledger and each command's outcome.
fn apply_commands(transfer_count: u32, start: TimestampNs) -> (Ledger, Vec<(Command, Outcome)>) {
    let mut ledger = Ledger::new();
    let mut now = start.0;
    let mut outcomes = Vec::new();
    for command in commands(transfer_count) {
        let mut outcome = Outcome::default();
        ledger
            .apply(&NoArchive, TimestampNs(now), &command, &mut outcome)
            .expect("lookups cannot fail without an archive");
        outcomes.push((command, outcome));
        now += 1_000_000_000;
    }
    (ledger, outcomes)
}

/// Blocks of several sizes.
pub fn blocks() -> Vec<Vec<u8>> {
    [0, 9, 300].map(block).to_vec()
}

/// Ledger snapshots of several sizes.
pub fn snapshots() -> Vec<Vec<u8>> {
    [0, 300].map(snapshot).to_vec()
}

/// A verifier key, a checkpoint, a proof, an audit record, an excerpt and an exported block.
pub fn evidence_files() -> Vec<Vec<u8>> {
    let signer = transparency::Signer::new("log", &[1; 32]);
    let transfers = fixtures::events(vec![ledger::Transfer::default(); 70]);
    let (actor, body) = (
        ledger::ActorId(1),
        ledger::CommandBody::CreateTransfers(transfers),
    );
    let block = journal::PlainBlock::from_block(&journal::Block {
        shard: Default::default(),
        height: ledger::Height(1),
        epoch: 1,
        writer: Default::default(),
        timestamp: ledger::TimestampNs(1),
        rules_version: ledger::RULES_VERSION,
        previous_hash: Default::default(),
        entries: vec![journal::Entry {
            timestamp: ledger::TimestampNs(1),
            command: ledger::Command { actor, body }.into(),
            results: journal::Results::Transfers(vec![ledger::CreateTransferResult::Created; 70]),
        }],
        hash: Default::default(),
    });
    let proof = transparency::ProofFile {
        extra: evidence::proof::transfer_excerpt(&block, 0, 65),
        index: 2,
        path: vec![[3; 32]; 3],
        checkpoint: signer.sign(5, [2; 32]),
    };
    let (mut record, mut exported) = (Vec::new(), Vec::new());
    evidence::record::Record::default().encode(&mut record);
    evidence::export::write_block(&block, &mut exported);
    let texts = [
        signer.verifier_key().to_string(),
        proof.checkpoint.to_string(),
        proof.to_string(),
    ];
    texts
        .map(String::into_bytes)
        .into_iter()
        .chain([record, proof.extra, exported])
        .collect()
}

/// A request body for each route, prefixed with a byte that selects the route.
pub fn rest_bodies() -> Vec<Vec<u8>> {
    let bodies: [&str; 9] = [
        r#"{"accounts":[{"id":"1","ledger":1,"code":1,"flags":["linked","history"],"metadata":{"a":[1,null]}},
            {"id":2,"ledger":1,"code":1,"user_data_128":"7","user_data_64":8,"user_data_32":9}]}"#,
        r#"{"transfers":[{"id":"18446744073709551616","debit_account_id":"1","credit_account_id":2,"amount":"100",
            "ledger":1,"code":1,"flags":["pending"],"timeout":60},{"id":4,"pending_id":"3","flags":["post_pending_transfer"],
            "amount":"340282366920938463463374607431768211455"}]}"#,
        r#"{"ids":["1",2,"340282366920938463463374607431768211454"]}"#,
        r#"{"id":"1","code":1,"postings":[{"account_id":"1","side":"debit","amount":"5","ledger":1},
            {"account_id":"2","side":"credit","amount":"3","ledger":1},
            {"account_id":"3","side":"credit","amount":"2","ledger":1}]}"#,
        r#"{"ledger":1,"code":1,"timestamp_min":"1","timestamp_max":"2026-11-22T10:00:00Z","limit":10,
            "order":"oldest_first","page":"1","user_data_64":"5"}"#,
        r#"{"name":"Euro","currency":"EUR","scale":2}"#,
        "at=2026-11-22T10:00:00Z&limit=10",
        r#"{"debit_account_id":"1","credit_account_id":2,"amount":"100","ledger":1,"code":1,"metadata":null}"#,
        "b1f-ffffffffffffffff-00000000000000a1.t188f000000000000\nhttp://127.0.0.1:9/a?b\nFri, 31 Dec 2399 23:59:59 GMT",
    ];
    let with_route_prefix = |(route, body): (usize, &str)| {
        let route = u8::try_from(route).expect("there are fewer than 256 routes");
        std::iter::once(route).chain(body.bytes()).collect()
    };
    bodies.into_iter().enumerate().map(with_route_prefix).collect()
}

/// pain.001 files in the oldest, the most common and the newest version of the message.
pub fn pain001() -> Vec<Vec<u8>> {
    let files: [&[u8]; 3] = [
        include_bytes!("../../../../crates/banking/payments/tests/golden/pain.001.001.03.xml"),
        include_bytes!("../../../../crates/banking/payments/tests/golden/pain.001.001.09.xml"),
        include_bytes!("../../../../crates/banking/payments/tests/golden/pain.001.001.13.xml"),
    ];
    files.map(<[u8]>::to_vec).to_vec()
}

/// A few lines of the demo payments, and a table as exported by a spreadsheet.
pub fn csv() -> Vec<Vec<u8>> {
    const SPREADSHEET: &str = "sep=;\r\nRents;;;;;;\r\n;;;;;;\r\n\
        Payment ID;debtor_account;creditor_account;amount;currency;execution_date;remittance\r\n\
        1;IBAN KZ98 9980 0000 0000 9000;'KZ169980000000000000;1 250.50;eur;22.11.2026;\"Rent \"\"November\"\"\r\nand heat\"\r\n\
        Total;;;1,250.50;;;\r\n";
    let lines = payments::demo::RENTS_CSV.split_inclusive(|byte| *byte == b'\n');
    vec![lines.take(12).flatten().copied().collect(), SPREADSHEET.into()]
}

/// Sanctions lists in XML and CSV.
pub fn sanctions_lists() -> Vec<Vec<u8>> {
    let lists = [
        "<sdnList><publshInformation><Record_Count>1</Record_Count></publshInformation><sdnEntry><uid>7</uid>\
         <firstName>Orlo</firstName><lastName>VANTREK</lastName><sdnType>Individual</sdnType></sdnEntry></sdnList>",
        "<CONSOLIDATED_LIST><ENTITIES><ENTITY><FIRST_NAME>Квелмар &amp; Co</FIRST_NAME>\
         <REFERENCE_NUMBER>XXe.001</REFERENCE_NUMBER></ENTITY></ENTITIES></CONSOLIDATED_LIST>",
        "name,reference,kind\nOrlo Vantrék,A,individual\n\"Quellmar, Ltd\",,entity\n",
    ];
    lists.map(Vec::from).to_vec()
}

/// An MT940 and a camt.053 statement.
pub fn statements() -> Vec<Vec<u8>> {
    let statements = [
        ":20:A\n:25:DE89370400440532013000\n:28C:1/1\n:60F:C260310EUR0,\n:61:2603100310C1,50NTRFNONREF\n\
         :86:166?20EREF+A-1\n:62F:C260310EUR1,50\n-\n",
        "<Document xmlns=\"urn:iso:std:iso:20022:tech:xsd:camt.053.001.08\"><BkToCstmrStmt><Stmt><Id>1</Id><Acct><Id>\
         <IBAN>DE89370400440532013000</IBAN></Id></Acct><Ntry><Amt Ccy=\"EUR\">1.50</Amt><CdtDbtInd>CRDT</CdtDbtInd>\
         <BookgDt><Dt>2026-03-10</Dt></BookgDt></Ntry></Stmt></BkToCstmrStmt></Document>",
    ];
    let notification = statements[1]
        .replace("BkToCstmrStmt", "BkToCstmrDbtCdtNtfctn")
        .replace("Stmt>", "Ntfctn>");
    let archive = include_bytes!("../../../../crates/banking/reconciliation/tests/archives/zip64.zip");
    let mut seeds = statements.map(Vec::from).to_vec();
    seeds.extend([notification.into_bytes(), archive.to_vec()]);
    seeds
}

/// The demo mapping.
pub fn mappings() -> Vec<Vec<u8>> {
    vec![payments::demo::MAPPING_TOML.into()]
}

/// Policies with every kind of comparison.
pub fn policies() -> Vec<Vec<u8>> {
    let conditions = [
        r#"context.amount > 1000000 || context.flags.closing && context.code != 7"#,
        r#"["1", "2"].containsAny([context.debit.id, context.credit.id]) || resource in [Ledger::"840"]"#,
        r#"principal.hasTag("customer") && context.debit.owner == principal.getTag("customer")"#,
        r#"if context.time.toTime() < duration("6h") then context.amount * 2 > 9 else context.network.isLoopback()"#,
    ];
    let policy = |condition| {
        format!(
            "// A comment.\n@id(\"one\")\nforbid (principal in Role::\"teller\", action == Action::\"createTransfers\", resource) when {{ {condition} }};"
        )
    };
    conditions.map(|condition| policy(condition).into_bytes()).into()
}

/// The body of a block with `transfer_count` transfers, prefixed with the counts that
/// [`journal::fuzz_decode`] expects.
fn block(transfer_count: u32) -> Vec<u8> {
    // The decoder assumes this timestamp for the first entry.
    let first_timestamp = TimestampNs(1_000);
    let mut draft = Draft::new();
    for (command, outcome) in apply_commands(transfer_count, first_timestamp).1 {
        draft.push(outcome.timestamp, &command.into(), &outcome);
    }
    let mut bytes = vec![u8::try_from(draft.entry_count()).expect("the entry count fits a byte")];
    bytes.extend_from_slice(
        &u16::try_from(draft.event_count())
            .expect("the event count fits 16 bits")
            .to_le_bytes(),
    );
    bytes.extend_from_slice(draft.body());
    bytes
}

/// A ledger snapshot after `transfer_count` transfers.
fn snapshot(transfer_count: u32) -> Vec<u8> {
    let mut bytes = Vec::new();
    apply_commands(transfer_count, NOW)
        .0
        .snapshot()
        .encode(&mut bytes)
        .expect("writing to memory cannot fail");
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::CreateTransferResult;

    #[test]
    fn the_payment_seeds_are_valid() {
        let mapping =
            payments::Mapping::parse(payments::demo::MAPPING_TOML, "demo").expect("the demo mapping parses");
        for file in pain001() {
            payments::read_pain001(&file, &mut |_| ()).expect("the pain.001 seed parses");
        }
        for file in csv() {
            payments::read_csv(&file, &mapping, &mut |_| ()).expect("the CSV seed parses");
        }
    }

    #[test]
    fn the_block_seeds_are_valid() {
        assert!(journal::fuzz_decode(&block(0)) && journal::fuzz_decode(&block(300)));
    }

    #[test]
    fn the_seeds_contain_applied_rejected_and_pending_transfers() {
        let (mut ledger, outcomes) = apply_commands(90, NOW);
        let results: Vec<_> = outcomes
            .iter()
            .flat_map(|(_, outcome)| &outcome.transfers)
            .map(|r| r.result)
            .collect();
        let count = |result| results.iter().filter(|other| **other == result).count();
        let (created, rejected) = (
            count(CreateTransferResult::Created),
            count(CreateTransferResult::ExceedsCredits),
        );
        assert_eq!(created + rejected, 90, "{results:?}");
        assert!(created > 80 && rejected > 0, "{results:?}");
        assert!(ledger.snapshot().open_pendings().count() > 0);
    }
}
