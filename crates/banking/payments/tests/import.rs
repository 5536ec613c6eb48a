//! Tests imports against the real ledger: what is booked, what is rejected and why, and idempotency.

use crate::support;

use ledger::{AccountFlags, Transfer, TransferFlags, TransferId};
use payments::{AccountKind, AccountRef, Outcome, account_id};
use support::{
    MemoryLedger, foreign_iban, fund, import_xml, mapping, no_progress, own_iban, pain001, statuses,
    test_payment,
};

fn own_account_id(iban: &str, currency: &str) -> ledger::AccountId {
    account_id(AccountKind::Own, &AccountRef::Iban(iban.to_owned()), currency)
}

fn net_balance(ledger: &MemoryLedger, id: ledger::AccountId) -> i128 {
    let balances = ledger.balances(id).unwrap_or_default();
    balances.credits_posted.0 as i128 - balances.debits_posted.0 as i128
}

fn clearing_account_id(name: &str, currency: &str) -> ledger::AccountId {
    account_id(
        AccountKind::Clearing,
        &AccountRef::parse(name).expect("the account name is valid"),
        currency,
    )
}

#[test]
fn payments_move_money_between_own_accounts_and_through_clearing() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "1000.00")]);
    let mut to_deut = test_payment("E2", "200.50", "EUR", &foreign_iban(5));
    to_deut.bic = Some("DEUTDEFF".to_owned());
    let other = test_payment("E3", "1.01", "EUR", &foreign_iban(6));
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "100", "EUR", &own_iban(2)), to_deut, other],
    );
    let report = import_xml(&mut ledger, &xml).expect("the import succeeds");
    assert_eq!(statuses(&report), ["ACSC", "ACSC", "ACSC"]);
    assert_eq!(
        net_balance(&ledger, own_account_id(&own_iban(1), "EUR")),
        100_000 - 10_000 - 20_050 - 101
    );
    assert_eq!(net_balance(&ledger, own_account_id(&own_iban(2), "EUR")), 10_000);
    assert_eq!(
        net_balance(&ledger, clearing_account_id("DEUT-EUR", "EUR")),
        20_050
    );
    assert_eq!(
        net_balance(&ledger, clearing_account_id("CORRESPONDENTS", "EUR")),
        101
    );
    let transfer = &ledger.rows.last().expect("the ledger has a row").0.transfer;
    assert_eq!(transfer.user_data_32, 20_261_122);
    assert_eq!(transfer.user_data_128, payments::payment_reference("E3"));
    assert_eq!(transfer.user_data_64, payments::file_reference("Steppe Co", "M1"));
}

#[test]
fn importing_twice_changes_nothing() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "150.00")]);
    let payments = [
        test_payment("E1", "100", "EUR", &own_iban(2)),
        test_payment("E2", "100", "EUR", &own_iban(3)),
    ];
    let xml = pain001("M1", &own_iban(1), &payments);
    assert_eq!(
        statuses(&import_xml(&mut ledger, &xml).expect("the import succeeds")),
        ["ACSC", "AM04"]
    );
    let before = ledger.snapshot();
    let report = import_xml(&mut ledger, &xml).expect("the import succeeds");
    assert_eq!(statuses(&report), ["again", "AM04"]);
    assert_eq!(ledger.snapshot(), before);
}

#[test]
fn rejected_payments_are_paid_once_funds_and_accounts_exist() {
    let text = support::MAPPING.replace("opened_by_payments = true\n", "");
    let mapping = payments::Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    let mut ledger = MemoryLedger::default();
    fund(
        &mut ledger,
        &[(&own_iban(1), "EUR", "50.00"), (&own_iban(9), "EUR", "500.00")],
    );
    let payments = [
        test_payment("E1", "40", "EUR", &own_iban(9)),
        test_payment("E2", "100", "EUR", &own_iban(9)),
        test_payment("E3", "5", "EUR", &own_iban(2)),
    ];
    let xml = pain001("M1", &own_iban(1), &payments);
    let import = |ledger: &mut MemoryLedger, xml: &str| {
        let file = payments::read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
        statuses(&support::import_payments(&mapping, &file, ledger).expect("the import succeeds"))
    };
    assert_eq!(import(&mut ledger, &xml), ["ACSC", "AM04", "AC03"]);
    let funding_xml = pain001(
        "M2",
        &own_iban(9),
        &[test_payment("F1", "200", "EUR", &own_iban(1))],
    );
    assert_eq!(import(&mut ledger, &funding_xml), ["ACSC"]);
    assert_eq!(import(&mut ledger, &xml), ["again", "ACSC", "AC03"]);
    // A zero opening balance opens an account.
    fund(&mut ledger, &[(&own_iban(2), "EUR", "0")]);
    assert_eq!(import(&mut ledger, &xml), ["again", "again", "ACSC"]);
    assert_eq!(import(&mut ledger, &xml), ["again", "again", "again"]);
    assert_eq!(
        net_balance(&ledger, own_account_id(&own_iban(1), "EUR")),
        5_000 + 20_000 - 14_500
    );
    // A missing debtor account is not reported as insufficient funds.
    let from_unknown_debtor = pain001(
        "M3",
        &own_iban(7),
        &[test_payment("E1", "1", "EUR", &own_iban(9))],
    );
    assert_eq!(import(&mut ledger, &from_unknown_debtor), ["AC02"]);
}

/// Release `790cf8f` sent payments that the account could not cover, and the ledger's rejection used up their
/// ids.
#[test]
fn payments_rejected_by_an_earlier_version_are_paid_only_on_request() {
    let mut ledger = MemoryLedger::default();
    fund(
        &mut ledger,
        &[(&own_iban(1), "EUR", "50.00"), (&own_iban(2), "EUR", "1")],
    );
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "10", "EUR", &own_iban(2))],
    );
    let id = payments::transfer_id(&["pain.001", "Steppe Co", "M1", "P1", "", "E1", "", ""]);
    let unfunded = Transfer {
        id,
        debit_account_id: own_account_id(&own_iban(1), "EUR"),
        credit_account_id: own_account_id(&own_iban(2), "EUR"),
        amount: ledger::Amount(1_000_000),
        ledger: ledger::LedgerId(978),
        code: ledger::Code(1),
        ..Transfer::default()
    };
    assert_eq!(
        ledger.book_transfer(unfunded).result,
        ledger::CreateTransferResult::ExceedsCredits
    );
    let mut file = payments::read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
    let mut import = |ledger: &mut MemoryLedger, retry_legacy_rejections: bool| {
        let options = payments::ImportOptions {
            retry_legacy_rejections,
            ..support::import_options(ledger)
        };
        let report = payments::import_collecting(&mapping(), &options, &mut file, ledger, &mut no_progress());
        report.expect("the import succeeds").batches[0].payments[0]
            .outcome
            .clone()
    };
    let Outcome::Refused(issues) = import(&mut ledger, false) else {
        panic!("the payment was not rejected")
    };
    assert!(issues[0].text.contains("--retry-refused"), "{}", issues[0].text);
    assert_eq!(import(&mut ledger, true), Outcome::Settled);
    assert_eq!(import(&mut ledger, true), Outcome::AlreadySettled);
    assert_eq!(import(&mut ledger, false), Outcome::AlreadySettled);
    assert_eq!(net_balance(&ledger, own_account_id(&own_iban(1), "EUR")), 4_000);
}

/// A concurrent transfer spends the money between the balance check and the payment.
#[test]
fn a_payment_that_lost_a_race_for_the_money_is_paid_by_a_later_import() {
    let mut ledger = MemoryLedger::default();
    fund(
        &mut ledger,
        &[(&own_iban(1), "EUR", "100.00"), (&own_iban(2), "EUR", "1")],
    );
    let spend = |id: u128, debit: u64, credit: u64| Transfer {
        id: TransferId(id),
        debit_account_id: own_account_id(&own_iban(debit), "EUR"),
        credit_account_id: own_account_id(&own_iban(credit), "EUR"),
        amount: ledger::Amount(5_000),
        ledger: ledger::LedgerId(978),
        code: ledger::Code(1),
        ..Transfer::default()
    };
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "80", "EUR", &own_iban(2))],
    );
    ledger.racing_transfer = Some(spend(1, 1, 2));
    assert_eq!(
        statuses(&import_xml(&mut ledger, &xml).expect("the import succeeds")),
        ["AM04"]
    );
    assert_eq!(
        ledger.book_transfer(spend(2, 2, 1)).result,
        ledger::CreateTransferResult::Created
    );
    assert_eq!(
        statuses(&import_xml(&mut ledger, &xml).expect("the import succeeds")),
        ["ACSC"]
    );
    assert_eq!(
        statuses(&import_xml(&mut ledger, &xml).expect("the import succeeds")),
        ["again"]
    );
    assert_eq!(net_balance(&ledger, own_account_id(&own_iban(1), "EUR")), 2_000);
}

#[test]
fn interrupted_import_is_completed_by_the_next_one() {
    let payments: Vec<_> = (0..20)
        .map(|n| test_payment(&format!("E{n}"), "1.00", "EUR", &own_iban(100 + n)))
        .collect();
    let xml = pain001("M1", &own_iban(1), &payments);
    let mut uninterrupted = MemoryLedger::default();
    fund(&mut uninterrupted, &[(&own_iban(1), "EUR", "100")]);
    let requests_before = uninterrupted.write_requests;
    import_xml(&mut uninterrupted, &xml).expect("the import succeeds");
    let requests = uninterrupted.write_requests - requests_before;
    assert!(requests >= 3, "{requests}");
    for fail_at in 1..=requests {
        let mut ledger = MemoryLedger::default();
        fund(&mut ledger, &[(&own_iban(1), "EUR", "100")]);
        ledger.fail_at_request = Some(ledger.write_requests + fail_at);
        import_xml(&mut ledger, &xml).expect_err("the ledger did not answer");
        let report = import_xml(&mut ledger, &xml).expect("the import succeeds");
        assert_eq!(report.totals().accepted(), 20, "failed at {fail_at}");
        assert_eq!(net_balance(&ledger, own_account_id(&own_iban(1), "EUR")), 8_000);
    }
}

/// Payments with so much text that they reach the request size limit.
fn payments_with_long_text(count: u64) -> Vec<support::TestPayment> {
    (0..count)
        .map(|n| {
            let mut pay = test_payment(&format!("E{n}"), "0.01", "EUR", &own_iban(2));
            pay.extra_xml = format!("<RmtInf><Ustrd>{}</Ustrd></RmtInf>", "x".repeat(3_000));
            pay
        })
        .collect()
}

#[test]
fn requests_are_size_limited_and_preserve_payment_order() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "100")]);
    let (requests_before, first_row) = (ledger.write_requests, ledger.rows.len());
    let report = import_xml(
        &mut ledger,
        &pain001("M1", &own_iban(1), &payments_with_long_text(3_000)),
    )
    .expect("the import succeeds");
    assert_eq!(report.totals().settled, 3_000);
    let transfer_requests = 3;
    let setup_requests = 2;
    assert_eq!(
        ledger.write_requests - requests_before,
        setup_requests + transfer_requests
    );
    let booked: Vec<_> = ledger.rows[first_row..]
        .iter()
        .map(|(row, _)| row.transfer.id)
        .collect();
    let planned: Vec<_> = report.batches[0]
        .payments
        .iter()
        .filter_map(|payment| payment.transfer_id)
        .collect();
    assert_eq!(booked, planned);
}

#[test]
fn interrupted_import_reports_the_known_outcomes() {
    let xml = pain001("M1", &own_iban(1), &payments_with_long_text(3_000));
    let file = payments::read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "18.00")]);
    // The ledger description, the accounts and one request of transfers succeed. The next request fails.
    ledger.fail_at_request = Some(ledger.write_requests + 4);
    let failure =
        support::import_payments(&mapping(), &file, &mut ledger).expect_err("the ledger does not respond");
    assert_eq!(failure.error.code(), "PAY-0007");
    let report = failure.report.expect("booking had begun");
    let totals = report.totals();
    assert_eq!(totals.total(), 3_000);
    assert!((1_000..2_500).contains(&totals.settled), "{totals:?}");
    assert!(totals.refused > 0 && totals.pending > 0, "{totals:?}");
    let header = payments::StatusReportHeader {
        message_id: "S".to_owned(),
        created_at: ledger::TimestampNs(support::START_NS),
        agent_bic: None,
    };
    let out = payments::write_status_report(&report, &header, Vec::new()).expect("the report is written");
    let text = String::from_utf8(out).expect("the report is UTF-8");
    assert_eq!(text.matches("<TxSts>ACSC</TxSts>").count() as u64, totals.settled);
    assert_eq!(text.matches("<TxSts>RJCT</TxSts>").count() as u64, totals.refused);
    assert_eq!(text.matches("<TxSts>PDNG</TxSts>").count() as u64, totals.pending);
    assert!(text.contains("<GrpSts>PART</GrpSts>") && text.contains("<DtldSts>PDNG</DtldSts>"));
    assert!(text.contains("the import stopped before this payment had a result"));
    // A failure before booking produces no report.
    let mut ledger = MemoryLedger {
        fail_at_request: Some(1),
        ..MemoryLedger::default()
    };
    let failure =
        support::import_payments(&mapping(), &file, &mut ledger).expect_err("the ledger does not respond");
    assert!(failure.report.is_none());
}

#[test]
fn spooled_report_equals_the_in_memory_report() {
    let mut file =
        payments::read_pain001(payments::demo::PAYMENTS_XML, &mut no_progress()).expect("the file parses");
    let options = support::import_options(&MemoryLedger::default());
    let header = payments::StatusReportHeader {
        message_id: "S".to_owned(),
        created_at: ledger::TimestampNs(support::START_NS),
        agent_bic: None,
    };
    let mut ledger = MemoryLedger::default();
    let report =
        payments::import_collecting(&mapping(), &options, &mut file, &mut ledger, &mut no_progress());
    let expected = payments::write_status_report(&report.expect("the import succeeds"), &header, Vec::new())
        .expect("the report is written");
    let mut spool = payments::StatusReportSpool::default();
    let mut ledger = MemoryLedger::default();
    let report = payments::import_file(
        &mapping(),
        &options,
        &mut file,
        &mut ledger,
        &mut no_progress(),
        &mut spool,
    );
    let written = spool
        .write(&report.expect("the import succeeds"), &header, Vec::new())
        .expect("the report is written");
    assert!(String::from_utf8_lossy(&written).contains("<TxSts>"));
    assert!(written == expected, "{}", String::from_utf8_lossy(&written));
}

#[test]
fn a_message_that_was_changed_after_it_was_booked_is_refused() {
    let mut ledger = MemoryLedger::default();
    fund(
        &mut ledger,
        &[(&own_iban(1), "EUR", "1000.00"), (&own_iban(9), "EUR", "1000.00")],
    );
    let original = test_payment("E1", "100", "EUR", &own_iban(2));
    let import = |ledger: &mut MemoryLedger, message: &str, debtor: &str, pay: &support::TestPayment| {
        let xml = pain001(message, debtor, std::slice::from_ref(pay));
        let report = import_xml(ledger, &xml).expect("the import succeeds");
        (statuses(&report).remove(0), report.notes.len())
    };
    assert_eq!(
        import(&mut ledger, "M1", &own_iban(1), &original),
        ("ACSC".to_owned(), 0)
    );
    let before = ledger.snapshot().0;
    for changed in [
        test_payment("E1", "101", "EUR", &own_iban(2)),
        test_payment("E1", "100", "EUR", &own_iban(3)),
    ] {
        assert_eq!(import(&mut ledger, "M1", &own_iban(1), &changed).0, "AM05");
    }
    // A different text does not make it a different payment.
    let mut with_other_text = original.clone();
    with_other_text.extra_xml = "<RmtInf><Ustrd>another text</Ustrd></RmtInf>".to_owned();
    assert_eq!(
        import(&mut ledger, "M1", &own_iban(1), &with_other_text).0,
        "again"
    );
    assert_eq!(ledger.snapshot().0, before, "no transfer was created");
    // Only the debtor was corrected.
    assert_eq!(import(&mut ledger, "M1", &own_iban(9), &original).0, "AM05");
    // Another company uses the same message and payment ids.
    let unrelated = test_payment("E1", "70", "EUR", &own_iban(2));
    assert_eq!(
        import(&mut ledger, "M1", &own_iban(9), &unrelated),
        ("ACSC".to_owned(), 1)
    );
    assert_eq!(
        import(&mut ledger, "M1", &own_iban(9), &unrelated),
        ("again".to_owned(), 0)
    );
}

#[test]
fn re_exported_payment_run_is_detected() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "1000.00")]);
    let payments = [
        test_payment("E1", "100", "EUR", &own_iban(2)),
        test_payment("E2", "7", "EUR", &foreign_iban(1)),
    ];
    let other = test_payment("E3", "7", "EUR", &foreign_iban(2));
    let xml = |message: &str| pain001(message, &own_iban(1), &payments);
    assert!(
        import_xml(&mut ledger, &xml("M1"))
            .expect("the import succeeds")
            .notes
            .is_empty()
    );
    let different =
        import_xml(&mut ledger, &pain001("M2", &own_iban(1), &[other])).expect("the import succeeds");
    assert_eq!(
        (statuses(&different).remove(0), different.notes.len()),
        ("ACSC".to_owned(), 0)
    );
    let re_exported = import_xml(&mut ledger, &xml("M3")).expect("the import succeeds");
    assert_eq!(statuses(&re_exported), ["ACSC", "ACSC"]);
    assert!(
        re_exported.notes[0].starts_with("2 payments have the same debtor, creditor, amount and day"),
        "{:?}",
        re_exported.notes
    );
    let text = format!("{}\n[payments]\nrepeated = \"refuse\"\n", support::MAPPING);
    let strict_mapping = payments::Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    let file = payments::read_pain001(xml("M4").as_bytes(), &mut no_progress()).expect("the file parses");
    let refused = support::import_payments(&strict_mapping, &file, &mut ledger).expect("the import succeeds");
    assert_eq!(statuses(&refused), ["AM05", "AM05"]);
    // A message's own earlier payments do not count as duplicates.
    assert_eq!(
        statuses(&import_xml(&mut ledger, &xml("M3")).expect("the import succeeds")),
        ["again", "again"]
    );
}

#[test]
fn payments_with_the_same_reference_are_distinguished_by_content() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "1000.00")]);
    let payments = [
        test_payment("E1", "1", "EUR", &own_iban(2)),
        test_payment("E1", "2", "EUR", &own_iban(2)),
        test_payment("E1", "1", "EUR", &own_iban(2)),
        test_payment("E1", "1", "EUR", &own_iban(3)),
        test_payment("NOTPROVIDED", "5", "EUR", &own_iban(2)),
        test_payment("NOTPROVIDED", "5", "EUR", &own_iban(2)),
    ];
    let xml = pain001("M1", &own_iban(1), &payments);
    let report = import_xml(&mut ledger, &xml).expect("the import succeeds");
    assert_eq!(statuses(&report), ["ACSC"; 6]);
    assert!(
        report.notes[0].contains("identical to an earlier one"),
        "{:?}",
        report.notes
    );
    assert_eq!(net_balance(&ledger, own_account_id(&own_iban(2), "EUR")), 1_400);
    // The payments are recognized in any order.
    let mut reordered = payments.to_vec();
    reordered[..4].reverse();
    let second_import =
        import_xml(&mut ledger, &pain001("M1", &own_iban(1), &reordered)).expect("the import succeeds");
    assert_eq!(statuses(&second_import), ["again"; 6]);
    // Payments without references are recognized even if their position changes.
    reordered.remove(0);
    let moved =
        import_xml(&mut ledger, &pain001("M1", &own_iban(1), &reordered)).expect("the import succeeds");
    assert_eq!(statuses(&moved), ["again"; 5]);
    // An `InstrId` is expected to be unique.
    let with_instruction_ids = xml
        .replace("<PmtId>", "<PmtId><InstrId>I1</InstrId>")
        .replace("M1", "M2");
    let report = import_xml(&mut ledger, &with_instruction_ids).expect("the import succeeds");
    assert_eq!(
        statuses(&report),
        ["ACSC", "ACSC", "AM05", "ACSC", "ACSC", "AM05"]
    );
    let Outcome::Refused(issues) = &report.batches[0].payments[2].outcome else {
        panic!("the payment was not rejected")
    };
    assert_eq!(
        (issues[0].line, issues[0].text.as_str()),
        (8, "duplicates the id and content of the payment at line 6")
    );
}

#[test]
fn notprovided_is_not_a_reference_in_any_field() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "1000.00")]);
    let unreferenced = test_payment("NOTPROVIDED", "5", "EUR", &own_iban(2));
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[unreferenced.clone(), unreferenced.clone(), unreferenced],
    )
    .replace(
        "<PmtId>",
        "<PmtId><InstrId>NOTPROVIDED</InstrId><UETR>NOTPROVIDED</UETR>",
    );
    let report = import_xml(&mut ledger, &xml).expect("the import succeeds");
    assert_eq!(statuses(&report), ["ACSC", "ACSC", "ACSC"]);
    let second_import = import_xml(&mut ledger, &xml).expect("the import succeeds");
    assert_eq!(statuses(&second_import), ["again", "again", "again"]);
    // A payment with a reference keeps its established id, even if other fields are `NOTPROVIDED`.
    let xml = pain001(
        "M2",
        &own_iban(1),
        &[test_payment("E1", "5", "EUR", &own_iban(2))],
    )
    .replace("<PmtId>", "<PmtId><InstrId>NOTPROVIDED</InstrId>");
    let report = import_xml(&mut ledger, &xml).expect("the import succeeds");
    let parts = ["pain.001", "Steppe Co", "M2", "P1", "NOTPROVIDED", "E1", "", ""];
    assert_eq!(
        report.batches[0].payments[0].transfer_id,
        Some(payments::transfer_id(&parts))
    );
}

#[test]
fn second_batch_with_the_same_id_is_rejected_entirely() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "1000.00")]);
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    let (from, to) = (
        xml.find("<PmtInf>").expect("the file has the element"),
        xml.find("</CstmrCdtTrfInitn>").expect("the file has the element"),
    );
    let second_batch = xml[from..to].replace("E1", "E2");
    let xml = format!("{}{second_batch}{}", &xml[..to], &xml[to..]);
    let report = import_xml(&mut ledger, &xml).expect("the import succeeds");
    assert_eq!(statuses(&report), ["ACSC", "AM05"]);
}

#[test]
fn every_rejection_has_a_reason_code() {
    let mut ledger = MemoryLedger::default();
    fund(
        &mut ledger,
        &[
            (&own_iban(1), "EUR", "100.00"),
            (&own_iban(1), "JPY", "5000"),
            (&own_iban(1), "KWD", "10.500"),
        ],
    );
    let mut bad_bic = test_payment("E13", "1", "EUR", &foreign_iban(1));
    bad_bic.bic = Some("NOTABIC".to_owned());
    let mut with_own_bic = test_payment("E14", "1", "EUR", &foreign_iban(1));
    with_own_bic.bic = Some("TULPKZKAXXX".to_owned());
    let payments = [
        (test_payment("E1", "1000", "EUR", &own_iban(2)), "AM04"),
        (test_payment("E2", "1", "XTS", &own_iban(2)), "AM03"),
        (test_payment("E3", "1", "", &own_iban(2)), "AM03"),
        (test_payment("E4", "1.001", "EUR", &own_iban(2)), "AM12"),
        (test_payment("E5", "100.5", "JPY", &own_iban(2)), "AM12"),
        (test_payment("E6", "1.2345", "KWD", &own_iban(2)), "AM12"),
        (test_payment("E7", "0.00", "EUR", &own_iban(2)), "AM01"),
        (test_payment("E8", "-5", "EUR", &own_iban(2)), "AM12"),
        (test_payment("E9", "five", "EUR", &own_iban(2)), "AM12"),
        (test_payment("E10", "1", "EUR", "DE00370400440532013000"), "AC03"),
        (test_payment("E11", "1", "EUR", ""), "AC03"),
        (test_payment("E12", "1", "EUR", &own_iban(1)), "AC03"),
        (bad_bic, "RC04"),
        (with_own_bic, "AC03"),
        (test_payment("E15", "2500", "JPY", &own_iban(2)), "ACSC"),
        (test_payment("E16", "10.499", "KWD", &own_iban(2)), "ACSC"),
    ];
    let file_payments: Vec<_> = payments.iter().map(|(pay, _)| pay.clone()).collect();
    let report =
        import_xml(&mut ledger, &pain001("M1", &own_iban(1), &file_payments)).expect("the import succeeds");
    let expected: Vec<_> = payments.iter().map(|(_, code)| *code).collect();
    assert_eq!(statuses(&report), expected);
    assert_eq!(net_balance(&ledger, own_account_id(&own_iban(1), "KWD")), 1);
    assert_eq!(net_balance(&ledger, own_account_id(&own_iban(1), "JPY")), 2_500);
    let json = report.to_json();
    assert_eq!(json["refusals"][0]["reasons"][0]["code"], "AM04");
    assert_eq!((&json["settled"], &json["refused"]), (&2.into(), &14.into()));
}

#[test]
fn closed_debtor_and_creditor_accounts_have_different_codes() {
    let mut ledger = MemoryLedger::default();
    fund(
        &mut ledger,
        &[(&own_iban(1), "EUR", "100.00"), (&own_iban(2), "EUR", "100.00")],
    );
    let close = Transfer {
        id: TransferId(1),
        debit_account_id: own_account_id(&own_iban(2), "EUR"),
        credit_account_id: own_account_id(&own_iban(1), "EUR"),
        ledger: ledger::LedgerId(978),
        code: ledger::Code(9),
        flags: TransferFlags::PENDING | TransferFlags::CLOSING_DEBIT,
        ..Transfer::default()
    };
    assert_eq!(
        ledger.book_transfer(close).result,
        ledger::CreateTransferResult::Created
    );
    let to_closed = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    assert_eq!(
        statuses(&import_xml(&mut ledger, &to_closed).expect("the import succeeds")),
        ["AC07"]
    );
    let from_closed = pain001(
        "M2",
        &own_iban(2),
        &[test_payment("E1", "1", "EUR", &own_iban(1))],
    );
    assert_eq!(
        statuses(&import_xml(&mut ledger, &from_closed).expect("the import succeeds")),
        ["AC04"]
    );
}

#[test]
fn foreign_debtors_are_rejected_with_their_whole_batch() {
    let mut ledger = MemoryLedger::default();
    let xml = pain001(
        "M1",
        &foreign_iban(1),
        &[
            test_payment("E1", "1", "EUR", &own_iban(2)),
            test_payment("E2", "1", "EUR", &own_iban(3)),
        ],
    );
    let report = import_xml(&mut ledger, &xml).expect("the import succeeds");
    assert_eq!(statuses(&report), ["AC02", "AC02"]);
    assert_eq!(report.batches[0].issues.len(), 1);
    assert_eq!(ledger.snapshot().1, 0, "no account was created");
}

#[test]
fn a_file_meant_for_another_bank_is_refused() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "100.00")]);
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    for (bic, expected) in [("DEUTDEFF", "RC03"), ("TULPKZKAXXX", "ACSC")] {
        let agent = format!("</DbtrAcct><DbtrAgt><FinInstnId><BICFI>{bic}</BICFI></FinInstnId></DbtrAgt>");
        let report =
            import_xml(&mut ledger, &xml.replace("</DbtrAcct>", &agent)).expect("the import succeeds");
        assert_eq!(statuses(&report), [expected]);
    }
}

#[test]
fn foreign_debtors_are_booked_through_clearing_if_enabled() {
    let text = support::MAPPING.replace("bics = [", "accept_foreign_debtors = true\nbics = [");
    let mapping = payments::Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    let mut ledger = MemoryLedger::default();
    let payments = [
        test_payment("E1", "7", "EUR", &own_iban(2)),
        test_payment("E2", "7", "EUR", &foreign_iban(3)),
    ];
    let xml = pain001("M1", &foreign_iban(1), &payments);
    let file = payments::read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
    let report = support::import_payments(&mapping, &file, &mut ledger).expect("the import succeeds");
    // Both parties are at other banks that use the same clearing account.
    assert_eq!(statuses(&report), ["ACSC", "AC03"]);
    assert_eq!(
        net_balance(&ledger, clearing_account_id("CORRESPONDENTS", "EUR")),
        -700
    );
}

#[test]
fn mismatched_control_totals_reject_their_group_or_batch() {
    let payments = [
        test_payment("E1", "1.50", "EUR", &own_iban(2)),
        test_payment("E2", "2.25", "EUR", &own_iban(3)),
    ];
    let xml = pain001("M1", &own_iban(1), &payments);
    let with_group_totals = |claims: &str| xml.replace("<CreDtTm>", &format!("{claims}<CreDtTm>"));
    let with_batch_totals =
        |claims: &str| xml.replace("<PmtMtd>TRF</PmtMtd>", &format!("<PmtMtd>TRF</PmtMtd>{claims}"));
    for (xml, expected) in [
        (
            with_group_totals("<NbOfTxs>2</NbOfTxs><CtrlSum>3.750</CtrlSum>"),
            "ACSC",
        ),
        (with_group_totals("<NbOfTxs>3</NbOfTxs>"), "AM18"),
        (with_group_totals("<CtrlSum>3.74</CtrlSum>"), "AM10"),
        (with_group_totals("<CtrlSum>much</CtrlSum>"), "AM10"),
        (with_group_totals("<NbOfTxs>two</NbOfTxs>"), "AM18"),
        (
            with_batch_totals("<NbOfTxs>2</NbOfTxs><CtrlSum>3.75</CtrlSum>"),
            "ACSC",
        ),
        (
            with_batch_totals("<NbOfTxs>1</NbOfTxs><CtrlSum>3.76</CtrlSum>"),
            "AM18+AM10",
        ),
        (
            with_batch_totals("<CtrlSum>3.75</CtrlSum>").replace("2.25", "2.2.5"),
            "AM10",
        ),
    ] {
        let mut ledger = MemoryLedger::default();
        fund(&mut ledger, &[(&own_iban(1), "EUR", "100.00")]);
        let report = import_xml(&mut ledger, &xml).expect("the import succeeds");
        let statuses = statuses(&report);
        assert!(
            statuses.iter().all(|status| status.starts_with(expected)),
            "{statuses:?} for {expected}"
        );
        let is_booked = net_balance(&ledger, own_account_id(&own_iban(1), "EUR")) != 10_000;
        assert_eq!(is_booked, expected == "ACSC", "{expected}");
    }
}

#[test]
fn mismatched_control_totals_are_reported_with_their_line() {
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1.50", "EUR", &own_iban(2))],
    )
    .replace(
        "<CreDtTm>",
        "\n<NbOfTxs>2</NbOfTxs>\n<CtrlSum>3</CtrlSum><CreDtTm>",
    )
    .replace(
        "<PmtMtd>",
        "\n<NbOfTxs>two</NbOfTxs>\n<CtrlSum>4</CtrlSum><PmtMtd>",
    );
    let report = import_xml(&mut MemoryLedger::default(), &xml).expect("the import succeeds");
    let lines = |issues: &[payments::Issue]| {
        let mismatches = issues
            .iter()
            .filter(|issue| issue.path.contains("NbOfTxs") || issue.path.contains("CtrlSum"));
        mismatches
            .map(|issue| (issue.reason.code(), issue.line))
            .collect::<Vec<_>>()
    };
    assert_eq!(lines(&report.issues), [("AM18", 4), ("AM10", 5)]);
    assert_eq!(lines(&report.batches[0].issues), [("AM18", 7), ("AM10", 8)]);
    for (number, line) in (1..).zip(xml.lines()) {
        let declares_total = line.contains("NbOfTxs") || line.contains("CtrlSum");
        assert_eq!(
            declares_total,
            [4, 5, 7, 8].contains(&number),
            "line {number}: {line}"
        );
    }
}

#[test]
fn an_account_named_in_another_currency_is_not_used() {
    let mut ledger = MemoryLedger::default();
    fund(
        &mut ledger,
        &[(&own_iban(1), "EUR", "10"), ("CUST:77", "EUR", "10")],
    );
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    )
    .replacen("</DbtrAcct>", "<Ccy>USD</Ccy></DbtrAcct>", 1);
    assert_eq!(
        statuses(&import_xml(&mut ledger, &xml).expect("the import succeeds")),
        ["AC10"]
    );
    let cust = "<Othr><Id>77</Id><SchmeNm><Prtry>CUST</Prtry></SchmeNm></Othr>";
    let iban = format!("<IBAN>{}</IBAN>", own_iban(1));
    let usd = xml.replacen(&iban, cust, 1).replace("<MsgId>M1", "<MsgId>M2");
    assert_eq!(
        statuses(&import_xml(&mut ledger, &usd).expect("the import succeeds")),
        ["AC10"]
    );
    let eur = usd.replace("<Ccy>USD</Ccy>", "<Ccy>EUR</Ccy>");
    assert_eq!(
        statuses(&import_xml(&mut ledger, &eur).expect("the import succeeds")),
        ["ACSC"]
    );
    let jpy = eur
        .replace("Ccy=\"EUR\"", "Ccy=\"JPY\"")
        .replace("<Ccy>EUR</Ccy>", "")
        .replace("M2", "M3");
    assert_eq!(
        statuses(&import_xml(&mut ledger, &jpy).expect("the import succeeds")),
        ["AC10"]
    );
}

#[test]
fn ledgers_are_described_and_a_contradiction_stops_before_anything_is_booked() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "KWD", "10")]);
    let description = ledger
        .state
        .description(ledger::LedgerId(414))
        .expect("the ledger has a description")
        .clone();
    assert_eq!((description.currency.as_str(), description.scale), ("KWD", 3));
    let text = support::MAPPING.replace("code = \"KWD\"", "code = \"KWD\"\nscale = 2");
    let wrong_scale_mapping = payments::Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1.00", "KWD", &own_iban(2))],
    );
    let file = payments::read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
    let before = ledger.snapshot();
    let error = support::import_payments(&wrong_scale_mapping, &file, &mut ledger)
        .expect_err("the mapping contradicts the ledger");
    let error = error.to_string();
    assert!(
        error.starts_with("PAY-0012: ledger 414: ") && error.contains("KWD with 2"),
        "{error}"
    );
    assert_eq!(ledger.snapshot(), before);
}

#[test]
fn accounts_that_differ_from_the_mapping_are_used_and_reported() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "10")]);
    let text = support::MAPPING.replace("code = 2010", "code = 2011");
    let changed_mapping = payments::Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1.00", "EUR", &own_iban(2))],
    );
    let file = payments::read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
    let report = support::import_payments(&changed_mapping, &file, &mut ledger).expect("the import succeeds");
    assert_eq!(statuses(&report), ["ACSC"]);
    assert_eq!(report.notes.len(), 1);
    assert!(
        report.notes[0].contains("exists_with_different_code"),
        "{:?}",
        report.notes
    );
}

#[test]
fn only_listed_accounts_may_be_overdrawn() {
    let text = support::MAPPING.replace(support::OVERDRAFT_ACCOUNT, &own_iban(5));
    let mapping = payments::Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    for (debtor, expected) in [(own_iban(5), "ACSC"), (own_iban(6), "AM04")] {
        let mut ledger = MemoryLedger::default();
        let xml = pain001("M1", &debtor, &[test_payment("E1", "1.00", "EUR", &own_iban(2))]);
        let file = payments::read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
        let report = support::import_payments(&mapping, &file, &mut ledger).expect("the import succeeds");
        assert_eq!(statuses(&report), [expected]);
        let (_, account) = ledger
            .state
            .account(own_account_id(&debtor, "EUR"))
            .expect("the account was created");
        let is_limited = account
            .flags
            .contains(AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS);
        assert_eq!(is_limited, expected == "AM04");
    }
}

#[test]
fn overdrafts_are_found_however_the_account_is_written() {
    let iban = own_iban(5).to_lowercase();
    let grouped = format!("{} {}", &iban[..4], &iban[4..]);
    let text = support::MAPPING
        .replace(support::OVERDRAFT_ACCOUNT, &format!("{grouped}\", \"CUST:77"))
        .replace(
            "currencies = [\"EUR\"]",
            "flags = [\"debits_must_not_exceed_credits\"]",
        );
    let mapping = payments::Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    let euro = mapping.currency("EUR").expect("the mapping defines EUR");
    for (account, is_limited) in [
        (own_iban(5).as_str(), false),
        (own_iban(6).as_str(), true),
        ("CUST:77", false),
        ("CUST:7", true),
    ] {
        let account = AccountRef::parse(account).expect("the account parses");
        let mapped = mapping
            .own_account(&account, None, euro)
            .expect("the account belongs to the bank");
        let flags = mapped.definition.account.flags;
        assert_eq!(
            flags.contains(AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS),
            is_limited,
            "{account}"
        );
    }
}

#[test]
fn clearing_rule_matches_by_bic_or_member_id() {
    let text = support::MAPPING.replace(
        "[[clearing]]\naccount = \"CORRESPONDENTS\"",
        "[[clearing]]\nagent = \"37040044\"\naccount = \"GERMANY\"\ncode = 1130\n\n\
         [[clearing]]\naccount = \"CORRESPONDENTS\"",
    );
    let mapping = payments::Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    let euro = mapping.currency("EUR").expect("the mapping defines EUR");
    for (bic, member_id, name) in [
        (Some("COBADEFF"), Some("37040044"), "GERMANY"),
        (None, Some("37040044"), "GERMANY"),
        (Some("COBADEFF"), None, "CORRESPONDENTS"),
        (Some("DEUTDEFF"), Some("99999999"), "DEUT-EUR"),
        // Both rules match, and the longer agent prefix wins.
        (Some("DEUTDEFF"), Some("37040044"), "GERMANY"),
    ] {
        let agent = payments::Agent {
            bic: bic.map(str::to_owned),
            member_id: member_id.map(str::to_owned),
            ..payments::Agent::default()
        };
        let found = mapping
            .clearing_account(&agent, None, euro)
            .expect("a clearing rule matches");
        assert_eq!(
            found.id(),
            clearing_account_id(name, "EUR"),
            "{bic:?} {member_id:?}"
        );
    }
}

#[test]
fn opening_balances_are_booked_once_and_cannot_change() {
    let mut ledger = MemoryLedger::default();
    let csv = format!(
        "Account;Currency;Amount;x_note\n{};EUR;100.50;\nclearing:DEUT-EUR;EUR;-5000;nostro\n{};EUR;0;\n{};EUR;1.001;\n\
         {};EUR;7;\nDE00;XTS;1;\nclearing:NOBODY;EUR;1;\n{};EUR;1;1;1\n",
        own_iban(1),
        own_iban(2),
        own_iban(3),
        own_iban(1),
        own_iban(4)
    );
    let mapping = mapping();
    let import_openings = |ledger: &mut MemoryLedger, csv: &str| {
        let reports = payments::import_opening_balances(
            csv.as_bytes(),
            &mapping,
            ledger,
            &mut no_progress(),
            &mut Vec::new(),
        )
        .expect("the file parses");
        reports
            .iter()
            .map(|report| match &report.outcome {
                Outcome::Refused(issues) => issues[0].reason.code(),
                Outcome::Settled => "ACSC",
                Outcome::AlreadySettled => "again",
                Outcome::Pending
                | Outcome::NotDue(_)
                | Outcome::Scheduled(_)
                | Outcome::AlreadyScheduled(_) => "PDNG",
            })
            .collect::<Vec<_>>()
    };
    // The third row opens an account with a zero balance.
    let expected = ["ACSC", "ACSC", "ACSC", "AM12", "AM05", "AM03", "AC01", "FF01"];
    assert_eq!(import_openings(&mut ledger, &csv), expected);
    assert_eq!(net_balance(&ledger, own_account_id(&own_iban(1), "EUR")), 10_050);
    assert_eq!(
        net_balance(&ledger, clearing_account_id("DEUT-EUR", "EUR")),
        -500_000
    );
    let before = ledger.snapshot();
    assert_eq!(import_openings(&mut ledger, &csv)[..2], ["again", "again"]);
    let changed = import_openings(&mut ledger, &csv.replace("100.50", "200.50"));
    assert_eq!(changed[0], "AM05");
    assert_eq!(ledger.snapshot(), before);
}

#[test]
fn long_remittance_is_truncated_and_omitted_lines_are_counted() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "10")]);
    let lines: String = (0..100).map(|n| format!("<Ustrd>{n:0>120}</Ustrd>")).collect();
    let mut long = test_payment("E1", "1", "EUR", &own_iban(2));
    long.extra_xml = format!("<RmtInf>{lines}</RmtInf>");
    let xml = pain001("M1", &own_iban(1), &[long]);
    assert_eq!(
        statuses(&import_xml(&mut ledger, &xml).expect("the import succeeds")),
        ["ACSC"]
    );
    let metadata = ledger
        .rows
        .last()
        .and_then(|(_, metadata)| metadata.clone())
        .expect("the transfer has metadata");
    let fields: serde_json::Value = serde_json::from_slice(&metadata).expect("the metadata is JSON");
    let lines = fields["remittance"]
        .as_str()
        .expect("the remittance is a string")
        .lines()
        .count() as u64;
    assert!(lines >= 25, "{lines} lines in {} bytes", metadata.len());
    assert_eq!(fields["remittance_omitted"], 100 - lines);
    assert_eq!(
        statuses(&import_xml(&mut ledger, &xml).expect("the import succeeds")),
        ["again"]
    );
}
