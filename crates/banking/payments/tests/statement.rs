//! Tests the content of statements and status reports, and that their XML is structurally valid.

use crate::support;
use crate::support::xml;

use ledger::{AccountId, Code, LedgerId, TimestampNs, Transfer, TransferFlags, TransferId};
use payments::{
    AccountKind, AccountRef, PaymentsError, StatementFormat, StatementRequest, StatusReportHeader,
    account_id, write_statement, write_status_report,
};
use support::{MemoryLedger, START_NS, fund, import_xml, no_progress, own_iban, pain001, test_payment};
use xml::{check_schema_constraints, leaf_elements, texts_at};

fn own_account_id(number: u64) -> AccountId {
    account_id(AccountKind::Own, &AccountRef::Iban(own_iban(number)), "EUR")
}

fn ledger_with_entries() -> MemoryLedger {
    let mut ledger = MemoryLedger::default();
    fund(
        &mut ledger,
        &[(&own_iban(1), "EUR", "1000.00"), (&own_iban(2), "EUR", "50.00")],
    );
    let mut with_formula_text = test_payment("E2", "20.50", "EUR", &own_iban(3));
    with_formula_text.extra_xml =
        "<RmtInf><Ustrd>=1+1 &amp; \"more\"</Ustrd><Ustrd>line two</Ustrd></RmtInf>".to_owned();
    import_xml(
        &mut ledger,
        &pain001(
            "M1",
            &own_iban(1),
            &[test_payment("E1", "100", "EUR", &own_iban(2)), with_formula_text],
        ),
    )
    .expect("the import succeeds");
    import_xml(
        &mut ledger,
        &pain001(
            "M2",
            &own_iban(2),
            &[test_payment("E1", "149.99", "EUR", &own_iban(1))],
        ),
    )
    .expect("the import succeeds");
    ledger
}

fn book_two_phase_transfer(
    ledger: &mut MemoryLedger,
    number: u128,
    flags: TransferFlags,
    pending_id: u128,
    amount: u128,
) {
    let transfer = Transfer {
        id: TransferId(number),
        debit_account_id: own_account_id(1),
        credit_account_id: own_account_id(2),
        amount: ledger::Amount(amount),
        pending_id: TransferId(pending_id),
        ledger: LedgerId(978),
        code: Code(7),
        flags,
        ..Transfer::default()
    };
    assert_eq!(
        ledger.book_transfer(transfer).result,
        ledger::CreateTransferResult::Created
    );
}

fn statement_request(number: u64, ledger: &MemoryLedger) -> StatementRequest {
    StatementRequest {
        account: own_account_id(number),
        identification: AccountRef::parse(&own_iban(number)).ok(),
        currency: "EUR".to_owned(),
        scale: 2,
        owner: Some("Steppe & Co".to_owned()),
        servicer_bic: Some("TULPKZKA".to_owned()),
        from: TimestampNs(START_NS),
        to: TimestampNs(ledger.now_ns),
        created_at: TimestampNs(ledger.now_ns),
        message_id: "ST-1".to_owned(),
        with_pending: false,
    }
}

fn render_statement(
    ledger: &mut MemoryLedger,
    request: &StatementRequest,
    format: StatementFormat,
) -> String {
    let mut out = Vec::new();
    write_statement(ledger, request, format, &mut out, &mut no_progress()).expect("the statement is written");
    let text = String::from_utf8(out).expect("the output is UTF-8");
    if !matches!(format, StatementFormat::Csv | StatementFormat::Json) {
        check_schema_constraints(&text);
    }
    text
}

fn assert_matches_golden(name: &str, text: &str) {
    let path = format!("{}/tests/golden/{name}", env!("CARGO_MANIFEST_DIR"));
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(&path, text).expect("the file is written");
    }
    let expected = std::fs::read_to_string(&path).expect("the golden file exists");
    assert_eq!(
        text, expected,
        "set UPDATE_GOLDEN=1 to regenerate the golden file"
    );
}

#[test]
fn camt053_has_balances_and_entries_that_agree_with_the_ledger() {
    let mut ledger = ledger_with_entries();
    let request = statement_request(1, &ledger);
    for (format, version) in [
        (StatementFormat::Camt053V08, "08"),
        (StatementFormat::Camt053V02, "02"),
    ] {
        let xml = render_statement(&mut ledger, &request, format);
        assert!(xml.contains(&format!(
            "xmlns=\"urn:iso:std:iso:20022:tech:xsd:camt.053.001.{version}\""
        )));
        assert_matches_golden(&format!("camt.053.001.{version}.xml"), &xml);
        let leaves = leaf_elements(&xml);
        assert_eq!(texts_at(&leaves, "Stmt/Acct/Id/IBAN"), [own_iban(1)]);
        assert_eq!(texts_at(&leaves, "Bal/Tp/CdOrPrtry/Cd"), ["OPBD", "CLBD"]);
        assert_eq!(texts_at(&leaves, "Bal/Amt"), ["0.00", "1029.49"]);
        assert_eq!(
            texts_at(&leaves, "Ntry/Amt"),
            ["1000.00", "100.00", "20.50", "149.99"]
        );
        assert_eq!(
            texts_at(&leaves, "Ntry/CdtDbtInd"),
            ["CRDT", "DBIT", "DBIT", "CRDT"]
        );
        assert_eq!(texts_at(&leaves, "TtlCdtNtries/Sum"), ["1149.99"]);
        assert_eq!(texts_at(&leaves, "TtlDbtNtries/Sum"), ["120.50"]);
        assert_eq!(texts_at(&leaves, "Refs/EndToEndId"), ["E1", "E2", "E1"]);
        let debtor = if version == "08" {
            "RltdPties/Dbtr/Pty/Nm"
        } else {
            "RltdPties/Dbtr/Nm"
        };
        assert_eq!(texts_at(&leaves, debtor).len(), 3);
        assert_eq!(
            texts_at(&leaves, "RmtInf/Ustrd"),
            ["opening balance", "=1+1 &amp; &quot;more&quot;", "line two"]
        );
        let status = if version == "08" {
            "Ntry/Sts/Cd"
        } else {
            "Ntry/Sts"
        };
        assert_eq!(texts_at(&leaves, status), ["BOOK"; 4]);
    }
}

#[test]
fn partial_statement_opens_with_the_preceding_balance() {
    let mut ledger = ledger_with_entries();
    let mut request = statement_request(1, &ledger);
    let last_timestamp = ledger
        .rows
        .last()
        .expect("the ledger has a row")
        .0
        .transfer
        .timestamp;
    request.from = last_timestamp;
    let leaves = leaf_elements(&render_statement(
        &mut ledger,
        &request,
        StatementFormat::Camt053V08,
    ));
    assert_eq!(texts_at(&leaves, "Bal/Amt"), ["879.50", "1029.49"]);
    assert_eq!(texts_at(&leaves, "Ntry/Amt"), ["149.99"]);
    request.from = TimestampNs(last_timestamp.0 + 1);
    request.to = TimestampNs(last_timestamp.0 + 2);
    let csv = render_statement(&mut ledger, &request, StatementFormat::Csv);
    assert_eq!(csv.lines().count(), 1, "no entries: {csv}");
}

#[test]
fn csv_and_json_carry_the_same_entries() {
    let mut ledger = ledger_with_entries();
    let request = statement_request(1, &ledger);
    let csv = render_statement(&mut ledger, &request, StatementFormat::Csv);
    let rows: Vec<csv::StringRecord> = csv::Reader::from_reader(csv.as_bytes())
        .records()
        .map(|row| row.expect("the CSV row parses"))
        .collect();
    let column = |at: usize| rows.iter().map(|row| row[at].to_owned()).collect::<Vec<_>>();
    assert_eq!(column(3), ["1000.00", "100.00", "20.50", "149.99"]);
    assert_eq!(column(5), ["1000.00", "900.00", "879.50", "1029.49"]);
    assert_eq!(
        &rows[2][11], "'=1+1 & \"more\" line two",
        "text that looks like a formula is escaped"
    );
    let json: serde_json::Value =
        serde_json::from_str(&render_statement(&mut ledger, &request, StatementFormat::Json))
            .expect("the statement is JSON");
    assert_eq!(json["closing_balance"], "1029.49");
    let amounts: Vec<_> = json["entries"]
        .as_array()
        .expect("`entries` is an array")
        .iter()
        .map(|e| e["amount"].clone())
        .collect();
    assert_eq!(amounts, column(3));
    assert_eq!(json["entries"][0]["timestamp"], "2026-01-01T00:00:03.000000000Z");
}

#[test]
fn pending_entries_are_listed_only_on_request_and_while_pending() {
    let mut ledger = ledger_with_entries();
    book_two_phase_transfer(&mut ledger, 1, TransferFlags::PENDING, 0, 1_000);
    book_two_phase_transfer(&mut ledger, 2, TransferFlags::PENDING, 0, 2_000);
    book_two_phase_transfer(&mut ledger, 3, TransferFlags::PENDING, 0, 3_000);
    book_two_phase_transfer(&mut ledger, 4, TransferFlags::POST_PENDING_TRANSFER, 1, 400);
    book_two_phase_transfer(&mut ledger, 5, TransferFlags::VOID_PENDING_TRANSFER, 2, 0);
    let mut request = statement_request(1, &ledger);
    let booked_only = leaf_elements(&render_statement(
        &mut ledger,
        &request,
        StatementFormat::Camt053V08,
    ));
    assert_eq!(
        texts_at(&booked_only, "Ntry/Amt"),
        ["1000.00", "100.00", "20.50", "149.99", "4.00"]
    );
    request.with_pending = true;
    for (format, version, status) in [
        (StatementFormat::Camt053V08, "08", "Ntry/Sts/Cd"),
        (StatementFormat::Camt053V02, "02", "Ntry/Sts"),
    ] {
        let xml = render_statement(&mut ledger, &request, format);
        assert!(
            xml.contains(&format!("xsd:camt.052.001.{version}\"")),
            "camt.053 is for booked entries only"
        );
        let leaves = leaf_elements(&xml);
        assert_eq!(
            texts_at(&leaves, "Ntry/Amt"),
            ["1000.00", "100.00", "20.50", "149.99", "4.00", "30.00"]
        );
        assert_eq!(texts_at(&leaves, status).last(), Some(&"PDNG"));
        assert_eq!(
            texts_at(&leaves, "Bal/Amt"),
            ["0.00", "1025.49"],
            "the closing balance is the booked one"
        );
        assert!(
            texts_at(&leaves, "Sum").is_empty(),
            "sums that exclude pending entries are omitted"
        );
    }
    let csv = render_statement(&mut ledger, &request, StatementFormat::Csv);
    assert_eq!(csv.matches(",pending,").count(), 1);
}

#[test]
fn an_overdrawn_account_shows_its_debit_balance() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[("clearing:DEUT-EUR", "EUR", "-12.34")]);
    let account = account_id(
        AccountKind::Clearing,
        &AccountRef::parse("DEUT-EUR").expect("the account name is valid"),
        "EUR",
    );
    let mut request = statement_request(1, &ledger);
    request.account = account;
    request.identification = None;
    let json: serde_json::Value =
        serde_json::from_str(&render_statement(&mut ledger, &request, StatementFormat::Json))
            .expect("the statement is JSON");
    assert_eq!(json["closing_balance"], "-12.34");
    let leaves = leaf_elements(&render_statement(
        &mut ledger,
        &request,
        StatementFormat::Camt053V08,
    ));
    assert_eq!(texts_at(&leaves, "Bal/CdtDbtInd"), ["CRDT", "DBIT"]);
}

#[test]
fn long_remittance_lines_continue_in_the_next_element() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "10.00")]);
    let line: String = ('a'..='z').cycle().take(300).collect();
    let mut long = test_payment("E1", "1", "EUR", &own_iban(2));
    long.extra_xml = format!("<RmtInf><Ustrd>{line}</Ustrd><Ustrd>short</Ustrd></RmtInf>");
    import_xml(&mut ledger, &pain001("M1", &own_iban(1), &[long])).expect("the import succeeds");
    let request = statement_request(2, &ledger);
    let leaves = leaf_elements(&render_statement(
        &mut ledger,
        &request,
        StatementFormat::Camt053V08,
    ));
    let found = texts_at(&leaves, "RmtInf/Ustrd");
    assert_eq!(found, [&line[..140], &line[140..280], &line[280..], "short"]);
}

#[test]
fn amounts_that_camt053_cannot_hold_fail_the_statement() {
    for (amount, fits) in [("9999999999999999.99", true), ("10000000000000000.00", false)] {
        let mut ledger = MemoryLedger::default();
        fund(&mut ledger, &[(&own_iban(1), "EUR", amount)]);
        let request = statement_request(1, &ledger);
        for format in [StatementFormat::Camt053V08, StatementFormat::Camt053V02] {
            let result = write_statement(&mut ledger, &request, format, &mut Vec::new(), &mut no_progress());
            assert_eq!(result.is_ok(), fits, "{amount}");
            if let Err(error) = result {
                let error = error.to_string();
                assert!(
                    error.starts_with("PAY-0009") && error.contains("18 digits"),
                    "{error}"
                );
            }
        }
        assert!(render_statement(&mut ledger, &request, StatementFormat::Json).contains(amount));
    }
}

#[test]
fn concurrent_bookings_are_excluded_from_a_statement() {
    let busy_ledger = || {
        let mut ledger = ledger_with_entries();
        ledger.concurrent_transfer = Some(Transfer {
            id: TransferId(1_000),
            debit_account_id: own_account_id(1),
            credit_account_id: own_account_id(2),
            amount: ledger::Amount(1),
            ledger: LedgerId(978),
            code: Code(7),
            ..Transfer::default()
        });
        ledger
    };
    let mut ledger = busy_ledger();
    let mut request = statement_request(1, &ledger);
    let in_one_hour = TimestampNs(ledger.now_ns + 3_600_000_000_000);
    request.to = in_one_hour;
    let json: serde_json::Value =
        serde_json::from_str(&render_statement(&mut ledger, &request, StatementFormat::Json))
            .expect("the statement is JSON");
    assert!(ledger.rows.len() > 6, "transfers were booked concurrently");
    assert_eq!(json["closing_balance"], "1029.48");
    assert_eq!(json["entries"].as_array().map(Vec::len), Some(5));
    // A period that is entirely in the future has no entries.
    let mut ledger = busy_ledger();
    (request.from, request.to) = (in_one_hour, TimestampNs(in_one_hour.0 + 1));
    let json: serde_json::Value =
        serde_json::from_str(&render_statement(&mut ledger, &request, StatementFormat::Json))
            .expect("the statement is JSON");
    assert_eq!(json["opening_balance"], json["closing_balance"]);
    assert_eq!(json["entries"].as_array().map(Vec::len), Some(0));
}

#[test]
fn a_statement_that_does_not_add_up_fails() {
    let mut ledger = ledger_with_entries();
    let last_index = ledger.rows.len() - 1;
    ledger.rows[last_index].0.transfer.amount.0 += 1;
    let request = statement_request(1, &ledger);
    let error = write_statement(
        &mut ledger,
        &request,
        StatementFormat::Json,
        &mut Vec::new(),
        &mut no_progress(),
    );
    assert!(matches!(error, Err(PaymentsError::Statement(_))), "{error:?}");
}

#[test]
fn invalid_statement_requests_are_rejected() {
    let mut ledger = ledger_with_entries();
    let valid = statement_request(1, &ledger);
    let mut missing_account = valid.clone();
    missing_account.account = AccountId(12_345);
    let mut reversed_period = valid.clone();
    reversed_period.to = TimestampNs(1);
    let mut too_many_decimals = valid.clone();
    too_many_decimals.scale = 8;
    let mut non_iso_currency = valid.clone();
    non_iso_currency.currency = "POINTS".to_owned();
    for (request, expected) in [
        (missing_account, "does not exist"),
        (reversed_period, "not after `to`"),
        (too_many_decimals, "the 2 decimals defined by ISO 4217"),
        (non_iso_currency, "three letters"),
    ] {
        let error = write_statement(
            &mut ledger,
            &request,
            StatementFormat::Camt053V08,
            &mut Vec::new(),
            &mut no_progress(),
        )
        .expect_err("the request is rejected")
        .to_string();
        assert!(
            error.starts_with("PAY-0009") && error.contains(expected),
            "{error}"
        );
    }
}

#[test]
fn status_report_version_matches_the_imported_file() {
    let folder = format!("{}/tests/golden", env!("CARGO_MANIFEST_DIR"));
    let reports = [
        (3, 3),
        (4, 4),
        (5, 5),
        (6, 6),
        (7, 7),
        (8, 8),
        (9, 10),
        (10, 11),
        (11, 12),
        (12, 14),
        (13, 15),
    ];
    for (initiation_version, report_version) in reports {
        let xml = std::fs::read_to_string(format!("{folder}/pain.001.001.{initiation_version:02}.xml"))
            .expect("the golden file exists");
        let mut ledger = MemoryLedger::default();
        fund(&mut ledger, &[(&own_iban(1), "EUR", "4500.00")]);
        let imported = import_xml(&mut ledger, &xml).expect("the import succeeds");
        let header = StatusReportHeader {
            message_id: "STATUS-1".to_owned(),
            created_at: TimestampNs(START_NS),
            agent_bic: Some("TULPKZKA".to_owned()),
        };
        let out = write_status_report(&imported, &header, Vec::new()).expect("the report is written");
        let text = String::from_utf8(out).expect("the output is UTF-8");
        assert_matches_golden(&format!("pain.002.001.{report_version:02}.xml"), &text);
        let leaves = leaf_elements(&text);
        assert_eq!(
            texts_at(&leaves, "OrgnlMsgNmId"),
            [format!("pain.001.001.{initiation_version:02}")]
        );
        assert_eq!(texts_at(&leaves, "GrpSts"), ["PART"]);
        assert_eq!(texts_at(&leaves, "PmtInfSts"), ["PART", "RJCT"]);
        assert_eq!(texts_at(&leaves, "TxSts"), ["ACSC", "RJCT", "RJCT"]);
        assert_eq!(
            texts_at(&leaves, "TxInfAndSts/StsRsnInf/Rsn/Cd"),
            ["AM04", "RC04"]
        );
        assert_eq!(
            texts_at(&leaves, "TxInfAndSts/OrgnlUETR").len(),
            usize::from(report_version >= 10)
        );
    }
}

#[test]
fn a_file_that_is_refused_as_a_whole_has_reasons_at_every_level() {
    let folder = format!("{}/tests/golden", env!("CARGO_MANIFEST_DIR"));
    let xml =
        std::fs::read_to_string(format!("{folder}/pain.001.001.11.xml")).expect("the golden file exists");
    let xml = xml
        .replacen("<ns0:NbOfTxs>3<", "<ns0:NbOfTxs>99999999999999999<", 1)
        .replacen(">4550.755<", ">4550.7550000000000000001<", 1)
        .replacen(">2500.75<", ">2500.7500001<", 1)
        .replacen(">2000<", ">123456789012345678901<", 1)
        .replace(
            "DEUTDEFF",
            "<![CDATA[<&> a very long thing that is not a bank ]]>",
        )
        .replace("Ccy=\"KWD\"", "Ccy=\"kwd&quot;\"");
    let imported = import_xml(&mut MemoryLedger::default(), &xml).expect("the import succeeds");
    let header = StatusReportHeader {
        message_id: "STATUS-1".to_owned(),
        created_at: TimestampNs(START_NS),
        agent_bic: None,
    };
    let out = write_status_report(&imported, &header, Vec::new()).expect("the report is written");
    let text = String::from_utf8(out).expect("the output is UTF-8");
    assert_matches_golden("refused.pain.002.001.12.xml", &text);
    let leaves = leaf_elements(&text);
    assert_eq!(texts_at(&leaves, "GrpSts"), ["RJCT"]);
    assert_eq!(
        texts_at(&leaves, "OrgnlGrpInfAndSts/StsRsnInf/Rsn/Cd"),
        ["AM18", "AM10"]
    );
    assert_eq!(texts_at(&leaves, "OrgnlPmtInfAndSts/StsRsnInf/Rsn/Cd"), ["AM10"]);
    assert!(
        texts_at(&leaves, "OrgnlTxRef/Amt/InstdAmt").is_empty(),
        "amounts that the standard cannot represent are omitted"
    );
}
