//! Tests payment routing. Money must never reach a local customer through another bank's account number,
//! leave for an unidentified bank, go to an unopened account, or move before its execution date.

use crate::support;

use ledger::{
    AccountId, CommandBody, CreateTransferResult, TimestampNs, Transfer, TransferFlags, TransferId,
};
use payments::{
    AccountKind, AccountRef, FuturePaymentPolicy, ImportOptions, Mapping, Outcome, account_id,
    import_collecting, read_csv, read_pain001,
};
use support::{MemoryLedger, fund, no_progress, own_iban, pain001, statuses, test_payment};

/// A bank whose accounts have plain numbers, as in the United States.
const PLAIN_NUMBER_MAPPING: &str = r#"
[bank]
name = "First Steppe Bank"
bics = ["fstbus33xxx"]

[[currency]]
code = "USD"

[[own]]
id_prefix = "100"
code = 2010
opened_by_payments = true

[[clearing]]
agent = "CHASUS33"
account = "CHASE"
code = 1101

[[clearing]]
account = "FEDWIRE"
code = 1100
"#;

fn parse_mapping(text: &str) -> Mapping {
    Mapping::parse(text, "mapping.toml").expect("the mapping is valid")
}

fn credited_amount(ledger: &MemoryLedger, mapping: &Mapping, kind: AccountKind, name: &str) -> u128 {
    let account = AccountRef::other("", name).expect("the account name is valid");
    let currency = mapping.currencies().next().expect("the mapping has a currency");
    let id: AccountId = account_id(kind, &account, &currency.code);
    ledger.balances(id).unwrap_or_default().credits_posted.0
}

/// Builds a file with one payment of 7.00 to the account number 100555777, between the given banks.
fn payment_to_account_number(debtor_agent: &str, creditor_agent: &str) -> String {
    let agent = |element: &str, id: &str| match id {
        "" => String::new(),
        _ => format!("<{element}><FinInstnId>{id}</FinInstnId></{element}>"),
    };
    let number = |id: &str| format!("<Id><Othr><Id>{id}</Id></Othr></Id>");
    format!(
        "<Document xmlns=\"urn:iso:std:iso:20022:tech:xsd:pain.001.001.09\"><CstmrCdtTrfInitn>\
         <GrpHdr><MsgId>M1</MsgId></GrpHdr><PmtInf><PmtInfId>P1</PmtInfId><PmtMtd>TRF</PmtMtd>\
         <ReqdExctnDt><Dt>2026-11-22</Dt></ReqdExctnDt><DbtrAcct>{}</DbtrAcct>{}\
         <CdtTrfTxInf><PmtId><EndToEndId>A</EndToEndId></PmtId><Amt><InstdAmt Ccy=\"USD\">7.00</InstdAmt></Amt>\
         {}<CdtrAcct>{}</CdtrAcct></CdtTrfTxInf></PmtInf></CstmrCdtTrfInitn></Document>",
        number("100200300"),
        agent("DbtrAgt", debtor_agent),
        agent("CdtrAgt", creditor_agent),
        number("100555777"),
    )
}

#[test]
fn account_number_is_local_only_at_its_own_bank() {
    let bic = |bic: &str| format!("<BICFI>{bic}</BICFI>");
    let member = |id: &str| format!("<ClrSysMmbId><MmbId>{id}</MmbId></ClrSysMmbId>");
    let with_member_ids = PLAIN_NUMBER_MAPPING.replace("bics =", "member_ids = [\"091000019\"]\nbics =");
    let cases = [
        (PLAIN_NUMBER_MAPPING, bic("FSTBUS33"), bic("CHASUS33XXX"), "CHASE"),
        (PLAIN_NUMBER_MAPPING, bic("FSTBUS33"), bic("CITIUS33"), "FEDWIRE"),
        (PLAIN_NUMBER_MAPPING, bic("FSTBUS33"), bic("FSTBUS33XXX"), "here"),
        // The payer identifies this bank by its BIC, so a clearing member id must be another bank's.
        (
            PLAIN_NUMBER_MAPPING,
            bic("FSTBUS33"),
            member("021000021"),
            "FEDWIRE",
        ),
        (
            PLAIN_NUMBER_MAPPING,
            member("091000019"),
            member("021000021"),
            "FEDWIRE",
        ),
        (
            PLAIN_NUMBER_MAPPING,
            member("091000019"),
            member("091000019"),
            "here",
        ),
        (
            with_member_ids.as_str(),
            String::new(),
            member("091000019"),
            "here",
        ),
        (
            with_member_ids.as_str(),
            String::new(),
            member("021000021"),
            "FEDWIRE",
        ),
        // The bank that holds this number cannot be determined.
        (PLAIN_NUMBER_MAPPING, String::new(), member("021000021"), "RC04"),
    ];
    for (text, debtor, creditor, expected) in cases {
        let mapping = parse_mapping(text);
        let mut ledger = MemoryLedger::default();
        let xml = payment_to_account_number(&debtor, &creditor);
        let file = read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
        let report = support::import_payments(&mapping, &file, &mut ledger).expect("the import succeeds");
        let destination = match statuses(&report)[0].as_str() {
            "ACSC" if credited_amount(&ledger, &mapping, AccountKind::Own, "100555777") == 700 => {
                "here".to_owned()
            }
            "ACSC" => ["CHASE", "FEDWIRE"]
                .into_iter()
                .find(|name| credited_amount(&ledger, &mapping, AccountKind::Clearing, name) == 700)
                .expect("a clearing account was credited")
                .to_owned(),
            code => code.to_owned(),
        };
        assert_eq!(destination, expected, "{debtor} {creditor}");
    }
}

#[test]
fn own_iban_with_another_banks_bic_is_rejected() {
    let mut ledger = MemoryLedger::default();
    fund(
        &mut ledger,
        &[(&own_iban(1), "EUR", "10"), (&own_iban(2), "EUR", "1")],
    );
    let mut with_other_bic = test_payment("E1", "1", "EUR", &own_iban(2));
    with_other_bic.bic = Some("DEUTDEFF".to_owned());
    let report = support::import_xml(&mut ledger, &pain001("M1", &own_iban(1), &[with_other_bic]))
        .expect("the import succeeds");
    assert_eq!(statuses(&report), ["RC04"]);
}

#[test]
fn payments_open_accounts_only_if_the_mapping_asks_for_it() {
    let text = support::MAPPING.replace("opened_by_payments = true\n", "");
    let with_setting = |value: &str| {
        text.replace(
            "code = 2010\n",
            &format!("code = 2010\nopened_by_payments = {value}\n"),
        )
    };
    for (text, has_opened_account, expected) in [
        (text.clone(), true, "AC03"),
        (text.clone(), false, "AC03"),
        (with_setting("true"), true, "ACSC"),
        (with_setting("false"), false, "AC03"),
    ] {
        let mapping = parse_mapping(&text);
        let mut ledger = MemoryLedger::default();
        let debtor = if has_opened_account {
            own_iban(1)
        } else {
            "CUST:1".to_owned()
        };
        fund(&mut ledger, &[(&debtor, "EUR", "10")]);
        let csv = format!(
            "payment_id,debtor_account,creditor_account,amount,currency\n1,{debtor},{},1.00,EUR\n",
            own_iban(2)
        );
        let file = read_csv(csv.as_bytes(), &mapping, &mut no_progress()).expect("the file parses");
        let report = support::import_payments(&mapping, &file, &mut ledger).expect("the import succeeds");
        assert_eq!(statuses(&report), [expected], "{has_opened_account}");
    }
}

#[test]
fn nothing_is_booked_before_its_execution_date() {
    let mapping = parse_mapping(support::MAPPING);
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "10")]);
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    let mut file = read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
    let mut import = |day: &str, future_payments: FuturePaymentPolicy| {
        let options = ImportOptions {
            future_payments,
            ..ImportOptions::new(format!("{day}T12:00Z").parse().expect("the date parses"))
        };
        let report = import_collecting(&mapping, &options, &mut file, &mut ledger, &mut no_progress())
            .expect("the import succeeds");
        report.batches[0].payments[0].outcome.clone()
    };
    let refused = import("2026-11-21", FuturePaymentPolicy::Refuse);
    let Outcome::Refused(issues) = refused else {
        panic!("{refused:?}")
    };
    assert_eq!(issues[0].reason.code(), "DT01");
    assert!(issues[0].text.contains("2026-11-22"), "{}", issues[0].text);
    let day = "2026-11-22".parse().expect("the date parses");
    assert_eq!(
        import("2026-11-21", FuturePaymentPolicy::Wait),
        Outcome::NotDue(day)
    );
    assert_eq!(
        import("2026-11-22", FuturePaymentPolicy::Refuse),
        Outcome::Settled
    );
    assert_eq!(
        import("2026-11-21", FuturePaymentPolicy::Refuse),
        Outcome::AlreadySettled
    );
}

#[test]
fn schedule_pays_when_due_and_reimport_retries_unfunded_payments() {
    let mapping = parse_mapping(support::MAPPING);
    let mut ledger = MemoryLedger::default();
    ledger.state.follow_rules(2);
    fund(&mut ledger, &[(&own_iban(1), "EUR", "10")]);
    let payments = [
        test_payment("E1", "4", "EUR", &own_iban(2)),
        test_payment("E2", "9", "EUR", &own_iban(2)),
    ];
    let xml = pain001("M1", &own_iban(1), &payments);
    let mut file = read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
    let mut import = |ledger: &mut MemoryLedger, today: &str| {
        let options = ImportOptions {
            future_payments: FuturePaymentPolicy::Schedule,
            ..ImportOptions::new(format!("{today}T12:00Z").parse().expect("the date parses"))
        };
        let report = import_collecting(&mapping, &options, &mut file, ledger, &mut no_progress())
            .expect("the import succeeds");
        let payments = &report.batches[0].payments;
        [payments[0].outcome.clone(), payments[1].outcome.clone()]
    };
    let day = "2026-11-22".parse().expect("the date parses");
    for outcome in [Outcome::Scheduled(day), Outcome::AlreadyScheduled(day)] {
        assert_eq!(import(&mut ledger, "2026-11-21"), [outcome.clone(), outcome]);
    }
    assert_eq!(ledger.state.scheduled_len(), 2);
    let due_at = ledger
        .state
        .next_scheduled()
        .expect("two transfers are scheduled");
    assert_eq!(
        due_at.0, 1_795_305_600_000_000_000,
        "transfers are due at the bank's midnight"
    );
    ledger.now_ns = due_at.0;
    let due = ledger.state.due_transfers(due_at, 9);
    let applied = ledger
        .apply(CommandBody::ApplyScheduled(due))
        .expect("the command applies");
    let paid = applied
        .transfers
        .iter()
        .filter(|reply| reply.result == CreateTransferResult::Created);
    assert_eq!(paid.count(), 1, "a balance of 10 covers only one of 4 and 9");
    let paid = applied
        .rows
        .iter()
        .find(|row| row.reason().is_none())
        .expect("one transfer was paid")
        .transfer;
    let refund = ledger.book_transfer(Transfer {
        id: TransferId(1),
        debit_account_id: paid.credit_account_id,
        credit_account_id: paid.debit_account_id,
        flags: TransferFlags::empty(),
        timestamp: TimestampNs(0),
        ..paid
    });
    assert_eq!(
        refund.result,
        CreateTransferResult::Created,
        "the debtor is paid back"
    );
    let mut outcomes = import(&mut ledger, "2026-11-22").map(|outcome| format!("{outcome:?}"));
    outcomes.sort();
    assert_eq!(outcomes, ["AlreadySettled", "Settled"]);
}

#[test]
fn next_months_file_may_reuse_this_months_ids() {
    let mapping = parse_mapping(support::MAPPING);
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "2000")]);
    let mut import = |date: &str, text: &str, amount: &str| {
        let csv = format!(
            "payment_id,debtor_account,creditor_account,amount,currency,execution_date,remittance\n\
             1,{},{},{amount},EUR,{date},{text}\n",
            own_iban(1),
            own_iban(2)
        );
        let file = read_csv(csv.as_bytes(), &mapping, &mut no_progress()).expect("the file parses");
        // Two undated rows within one window are suspected duplicates.
        let report = match text {
            "February" => support::import_confirmed(&mapping, &file, &mut ledger),
            _ => support::import_payments(&mapping, &file, &mut ledger).expect("the import succeeds"),
        };
        statuses(&report).remove(0)
    };
    for (date, text, amount, expected) in [
        ("2026-11-01", "Rent", "500.00", "ACSC"),
        ("2026-12-01", "Rent", "500.00", "ACSC"),
        ("2026-11-01", "Rent", "500.00", "again"),
        // The amount of a paid row was corrected.
        ("2026-12-01", "Rent", "510.00", "AM05"),
        // Without a date, only the text distinguishes the months.
        ("", "January", "0.10", "ACSC"),
        ("", "February", "0.10", "ACSC"),
        ("", "January", "0.10", "again"),
        ("", "January", "0.20", "AM05"),
    ] {
        assert_eq!(import(date, text, amount), expected, "{date} {text} {amount}");
    }
}
