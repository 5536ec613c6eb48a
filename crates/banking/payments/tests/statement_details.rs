//! Tests how statements present payment metadata from any writer: parties, references, batches and dates.

use crate::support;
use crate::support::xml;

use jiff::tz::{TimeZone, offset};
use ledger::{
    AccountId, Amount, Code, CreateTransferResult, LedgerId, TimestampNs, Transfer, TransferFlags, TransferId,
};
use payments::{
    AccountKind, AccountRef, LedgerPort, NewTransfer, StatementFormat, StatementRequest, account_id,
    write_statement_in_zone,
};
use serde_json::{Value, json};
use support::{MemoryLedger, START_NS, fund, no_progress, own_iban};
use xml::{check_schema_constraints, leaf_elements, texts_at};

const CAMT_FORMATS: [StatementFormat; 4] = [
    StatementFormat::Camt053V08,
    StatementFormat::Camt053V02,
    StatementFormat::Camt052V08,
    StatementFormat::Camt052V02,
];

fn own_account_id(number: u64) -> AccountId {
    account_id(AccountKind::Own, &AccountRef::Iban(own_iban(number)), "EUR")
}

/// Returns a ledger in which accounts 1 and 2 are funded, with nothing booked between them.
fn funded_ledger() -> MemoryLedger {
    let mut ledger = MemoryLedger::default();
    fund(
        &mut ledger,
        &[(&own_iban(1), "EUR", "10000.00"), (&own_iban(2), "EUR", "1.00")],
    );
    ledger
}

/// Builds a transfer from account 1 to account 2.
fn transfer(number: u128, cents: u128) -> Transfer {
    Transfer {
        id: TransferId(number),
        debit_account_id: own_account_id(1),
        credit_account_id: own_account_id(2),
        amount: Amount(cents),
        user_data_64: 7,
        ledger: LedgerId(978),
        code: Code(1),
        ..Transfer::default()
    }
}

fn book(ledger: &mut MemoryLedger, transfers: &[(Transfer, &Value)]) {
    let new_transfers: Vec<NewTransfer> = transfers
        .iter()
        .map(|(transfer, metadata)| NewTransfer {
            transfer: *transfer,
            metadata: (!metadata.is_null()).then(|| metadata.to_string()),
        })
        .collect();
    for reply in ledger
        .create_transfers(&new_transfers)
        .expect("the ledger responds")
    {
        assert_eq!(reply.result, CreateTransferResult::Created);
    }
}

fn statement_request(number: u64, ledger: &MemoryLedger) -> StatementRequest {
    StatementRequest {
        account: own_account_id(number),
        identification: AccountRef::parse(&own_iban(number)).ok(),
        currency: "EUR".to_owned(),
        scale: 2,
        owner: None,
        servicer_bic: None,
        from: TimestampNs(START_NS + 4_000_000_000),
        // The events of one request have consecutive timestamps.
        to: TimestampNs(ledger.now_ns + 100),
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
    render_statement_in_zone(&TimeZone::UTC, ledger, request, format)
}

fn render_statement_in_zone(
    zone: &TimeZone,
    ledger: &mut MemoryLedger,
    request: &StatementRequest,
    format: StatementFormat,
) -> String {
    let mut out = Vec::new();
    write_statement_in_zone(zone, ledger, request, format, &mut out, &mut no_progress())
        .expect("the statement is written");
    let text = String::from_utf8(out).expect("the output is UTF-8");
    if CAMT_FORMATS.contains(&format) {
        check_schema_constraints(&text);
        if let Some(folder) = std::env::var_os("STATEMENTS_KEPT_IN") {
            let name = format!(
                "{:016x}.xml",
                text.bytes().fold(7u64, |hash, byte| {
                    hash.wrapping_mul(1_099_511_628_211) ^ u64::from(byte)
                })
            );
            std::fs::write(std::path::Path::new(&folder).join(name), &text).expect("the file is written");
        }
    }
    text
}

#[test]
fn statements_stay_within_the_schema_whatever_the_texts_are() {
    let texts: [Value; 12] = [
        json!(""),
        json!(" \n\t "),
        json!("\u{1}\u{2}"),
        json!("a\u{0}b\u{fffe}\r\nc"),
        json!("ü".repeat(200)),
        json!("<Nm>&amp;\"'</Nm>".repeat(20)),
        json!("AB12345678901234"),
        json!("KTO:4711"),
        json!(":"),
        json!("DE89 3704 0044 0532 0130 00"),
        json!(4711),
        json!({ "id": "\u{1}", "scheme": " ", "type": "longer than any code and any other text is" }),
    ];
    let keys = [
        "creditor_account",
        "creditor_agent",
        "creditor_name",
        "debtor_account",
        "debtor_agent",
        "debtor_name",
        "end_to_end_id",
        "instruction_id",
        "message_id",
        "payment_information_id",
        "purpose",
        "remittance",
        "uetr",
        "creditor_account_other",
        "debtor_account_other",
        "creditor_proxy",
        "ultimate_creditor_name",
        "ultimate_debtor_name",
        "remittance_omitted",
    ];
    let mut ledger = funded_ledger();
    let mut number = 0;
    for text in &texts {
        // A transfer's metadata is limited to 4 KiB.
        let flat_metadata = keys.chunks(5).map(|keys| {
            let fields = keys.iter().map(|key| ((*key).to_owned(), text.clone()));
            fields.collect::<Value>()
        });
        let structured = json!({
            "creditor_account_other": { "id": text, "scheme": text }, "creditor_proxy": { "id": text, "type": text },
            "references": [{ "reference": text, "type": text, "issuer": text }],
        });
        for metadata in flat_metadata.chain([structured]) {
            number += 1;
            book(&mut ledger, &[(transfer(number, 100), &metadata)]);
        }
    }
    for format in CAMT_FORMATS {
        let mut request = statement_request(2, &ledger);
        let xml = render_statement(&mut ledger, &request, format);
        assert_eq!(
            xml::texts_at(&leaf_elements(&xml), "Ntry/Amt").len() as u128,
            number
        );
        for unusual_text in [
            "",
            "\u{1}",
            "clearing:NORTH",
            &"x".repeat(50),
            "ABCDEFGHIJKLMNOPQRSTUVWXYZ-0123456789",
        ] {
            request.identification = AccountRef::other("a scheme", unusual_text).ok();
            request.owner = Some(unusual_text.to_owned());
            request.servicer_bic = Some(unusual_text.to_owned());
            request.message_id = unusual_text.to_owned();
            render_statement(&mut ledger, &request, format);
        }
    }
}

#[test]
fn parties_banks_and_references_use_the_standard_elements() {
    let metadata = json!({
        "creditor_account": "KTO:4711", "creditor_account_other": { "id": "KTO:4711" },
        "creditor_agent": "TULPKZKA", "creditor_name": "Mill", "debtor_account": "CUST:17",
        "debtor_account_other": { "id": "17", "scheme": "CUST" }, "debtor_agent": "120120", "debtor_name": "Anna",
        "ultimate_creditor_name": "The mill's owner", "ultimate_debtor_name": "Anna's daughter",
        "remittance": "Invoice 12\nRF18539007547034\n000000000020261100000047114",
        "references": [
            { "reference": "RF18539007547034", "type": "SCOR", "issuer": "ISO" },
            { "reference": "000000000020261100000047114", "type": "QRR" },
        ],
        "creditor_proxy": { "id": "+7 701 000 00 00", "type": "TELE" }, "purpose": "GDDS",
        "remittance_omitted": 58,
    });
    let mut ledger = funded_ledger();
    book(&mut ledger, &[(transfer(1, 1_250), &metadata)]);
    let request = statement_request(2, &ledger);
    let leaves = leaf_elements(&render_statement(
        &mut ledger,
        &request,
        StatementFormat::Camt053V08,
    ));
    for (path_suffix, expected) in [
        ("CdtrAcct/Id/Othr/Id", vec!["KTO:4711"]),
        ("CdtrAcct/Prxy/Tp/Cd", vec!["TELE"]),
        ("DbtrAcct/Id/Othr/Id", vec!["17"]),
        ("DbtrAcct/Id/Othr/SchmeNm/Prtry", vec!["CUST"]),
        ("RltdPties/UltmtCdtr/Pty/Nm", vec!["The mill's owner"]),
        ("RltdPties/UltmtDbtr/Pty/Nm", vec!["Anna's daughter"]),
        ("RltdAgts/CdtrAgt/FinInstnId/BICFI", vec!["TULPKZKA"]),
        ("RltdAgts/DbtrAgt/FinInstnId/ClrSysMmbId/MmbId", vec!["120120"]),
        ("TxDtls/Purp/Cd", vec!["GDDS"]),
        ("RmtInf/Ustrd", vec!["Invoice 12"]),
        (
            "CdtrRefInf/Ref",
            vec!["RF18539007547034", "000000000020261100000047114"],
        ),
        ("CdtrRefInf/Tp/CdOrPrtry/Cd", vec!["SCOR"]),
        ("CdtrRefInf/Tp/CdOrPrtry/Prtry", vec!["QRR"]),
        ("CdtrRefInf/Tp/Issr", vec!["ISO"]),
        (
            "TxDtls/AddtlTxInf",
            vec!["remittance information was cut, lines missing or shortened: 58"],
        ),
    ] {
        assert_eq!(texts_at(&leaves, path_suffix), expected, "{path_suffix}");
    }
    let csv = render_statement(&mut ledger, &request, StatementFormat::Csv);
    assert!(csv.contains("[cut, lines missing or shortened: 58]"), "{csv}");
    let json: Value = serde_json::from_str(&render_statement(&mut ledger, &request, StatementFormat::Json))
        .expect("the statement is JSON");
    assert_eq!(json["entries"][0]["references"][1]["type"], "QRR");
    assert_eq!(json["entries"][0]["remittance_omitted"], 58);
}

/// Books a batch payment as a pending transfer that is posted in the same request.
fn book_batch_payment(ledger: &mut MemoryLedger, number: u128, cents: u128, batch: &str) {
    let metadata = json!({
        "batch_booking": true, "payment_information_id": batch, "message_id": "M1", "creditor_name": "Worker",
    });
    let pending = Transfer {
        flags: TransferFlags::PENDING | TransferFlags::LINKED,
        ..transfer(number + 1_000, cents)
    };
    let posted = Transfer {
        pending_id: pending.id,
        flags: TransferFlags::POST_PENDING_TRANSFER,
        ..transfer(number, cents)
    };
    book(ledger, &[(pending, &Value::Null), (posted, &metadata)]);
}

#[test]
fn a_batch_is_one_entry_for_the_debtor_and_many_for_the_creditors() {
    let mut ledger = funded_ledger();
    for (number, cents) in [(1, 210_000), (2, 200_000), (3, 220_000)] {
        book_batch_payment(&mut ledger, number, cents, "SALARIES");
    }
    book_batch_payment(&mut ledger, 4, 100, "BONUS");
    book(&mut ledger, &[(transfer(5, 50), &Value::Null)]);
    book_batch_payment(&mut ledger, 6, 300, "BONUS");
    book_batch_payment(&mut ledger, 7, 400, "BONUS");
    let mut debtor_request = statement_request(1, &ledger);
    for format in CAMT_FORMATS {
        let leaves = leaf_elements(&render_statement(&mut ledger, &debtor_request, format));
        assert_eq!(texts_at(&leaves, "Ntry/Amt"), ["6300.00", "1.00", "0.50", "7.00"]);
        assert_eq!(texts_at(&leaves, "Btch/NbOfTxs"), ["3", "2"]);
        assert_eq!(texts_at(&leaves, "Btch/PmtInfId"), ["SALARIES", "BONUS"]);
        assert_eq!(texts_at(&leaves, "Btch/TtlAmt"), ["6300.00", "7.00"]);
        assert_eq!(texts_at(&leaves, "Btch/CdtDbtInd"), ["DBIT", "DBIT"]);
        assert_eq!(
            texts_at(&leaves, "Refs/PmtInfId"),
            ["BONUS"],
            "a batch of one payment keeps its details"
        );
    }
    debtor_request.with_pending = true;
    let csv = render_statement(&mut ledger, &debtor_request, StatementFormat::Csv);
    assert_eq!(
        csv.lines().count(),
        8,
        "CSV lists every payment, and none is pending: {csv}"
    );
    let creditor_request = statement_request(2, &ledger);
    let leaves = leaf_elements(&render_statement(
        &mut ledger,
        &creditor_request,
        StatementFormat::Camt053V08,
    ));
    assert_eq!(texts_at(&leaves, "Ntry/Amt").len(), 7);
}

#[test]
fn batch_that_spans_midnight_has_one_entry_per_day() {
    let mut ledger = funded_ledger();
    ledger.now_ns = START_NS + 24 * 3_600_000_000_000 - 3_000_000_000;
    for number in 1..=4 {
        book_batch_payment(&mut ledger, number, 100, "SALARIES");
    }
    let request = statement_request(1, &ledger);
    let mut entries = |hours| {
        let zone = TimeZone::fixed(offset(hours));
        let leaves = leaf_elements(&render_statement_in_zone(
            &zone,
            &mut ledger,
            &request,
            StatementFormat::Camt053V08,
        ));
        let joined_texts = |path_suffix| texts_at(&leaves, path_suffix).join(" ");
        (joined_texts("Ntry/Amt"), joined_texts("Ntry/ValDt/Dt"))
    };
    let pair = |amounts: &str, days: &str| (amounts.to_owned(), days.to_owned());
    assert_eq!(entries(0), pair("2.00 2.00", "2026-01-01 2026-01-02"));
    assert_eq!(entries(5), pair("4.00", "2026-01-02"));
}

#[test]
fn dates_and_times_use_the_given_zone() {
    let mut ledger = funded_ledger();
    ledger.now_ns = START_NS + 21 * 3_600_000_000_000;
    book(&mut ledger, &[(transfer(1, 100), &Value::Null)]);
    let zone = TimeZone::fixed(offset(5));
    let request = statement_request(1, &ledger);
    let leaves = leaf_elements(&render_statement_in_zone(
        &zone,
        &mut ledger,
        &request,
        StatementFormat::Camt053V08,
    ));
    assert_eq!(texts_at(&leaves, "ValDt/Dt"), ["2026-01-02"]);
    assert_eq!(texts_at(&leaves, "BookgDt/DtTm"), ["2026-01-02T02:00:01+05:00"]);
    assert_eq!(
        texts_at(&leaves, "Bal/Dt/DtTm"),
        ["2026-01-01T05:00:04+05:00", "2026-01-02T02:00:01+05:00"]
    );
    let csv = render_statement_in_zone(&zone, &mut ledger, &request, StatementFormat::Csv);
    assert!(
        csv.contains("\n2026-01-02T02:00:01.000000000+05:00,booked,"),
        "{csv}"
    );
}

#[test]
fn amounts_have_the_decimals_of_the_currency_whatever_the_ledgers_scale() {
    let mut ledger = funded_ledger();
    book(&mut ledger, &[(transfer(1, 12_500), &Value::Null)]);
    let mut request = statement_request(2, &ledger);
    request.scale = 4;
    let result = write_statement_in_zone(
        &TimeZone::UTC,
        &mut ledger,
        &request,
        StatementFormat::Camt053V08,
        &mut Vec::new(),
        &mut no_progress(),
    );
    assert!(result.is_ok(), "0.0100 and 1.2500 are whole cents");
    let leaves = leaf_elements(&render_statement(
        &mut ledger,
        &request,
        StatementFormat::Camt053V08,
    ));
    assert_eq!(texts_at(&leaves, "Ntry/Amt"), ["1.25"]);
    book(&mut ledger, &[(transfer(2, 1), &Value::Null)]);
    request.to = TimestampNs(ledger.now_ns + 100);
    let result = write_statement_in_zone(
        &TimeZone::UTC,
        &mut ledger,
        &request,
        StatementFormat::Camt053V08,
        &mut Vec::new(),
        &mut no_progress(),
    );
    let error = result
        .expect_err("camt cannot show a fraction of a cent")
        .to_string();
    assert!(
        error.starts_with("PAY-0009")
            && error.contains("EUR")
            && error.contains("2 decimals")
            && error.contains("use CSV or JSON"),
        "{error}"
    );
    assert!(render_statement(&mut ledger, &request, StatementFormat::Csv).contains(",0.0001,EUR,"));
}

#[test]
fn payer_text_cannot_inject_a_spreadsheet_formula() {
    let mut ledger = funded_ledger();
    for (number, text) in (1..).zip([
        "=1+1", "+1", "-1", "@SUM(1)", "\t=1", "\r=1", "\n=1", " =1", "＝1+1",
    ]) {
        let metadata = json!({
            "debtor_name": text, "debtor_account": text, "end_to_end_id": text, "remittance": text,
        });
        book(&mut ledger, &[(transfer(number, 1), &metadata)]);
    }
    let mut request = statement_request(2, &ledger);
    request.currency = "=CMD".to_owned();
    let csv = render_statement(&mut ledger, &request, StatementFormat::Csv);
    let mut reader = csv::Reader::from_reader(csv.as_bytes());
    for row in reader.records() {
        let row = row.expect("the CSV row parses");
        for column in [4, 8, 9, 10, 11] {
            assert!(row[column].starts_with('\''), "{:?}", &row[column]);
        }
    }
}
