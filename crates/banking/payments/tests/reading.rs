//! Tests the pain.001 parser: every version, the encodings that banks use, and invalid input.

mod malformed;

use crate::support;

use payments::{
    AccountRef, Decimal, Initiation, Pain001Version, PaymentsError, Reason, SourceFormat, read_pain001,
};
use support::{foreign_iban, no_progress, own_iban, pain001, test_payment};

fn parse(bytes: &[u8]) -> Result<Initiation, PaymentsError> {
    read_pain001(bytes, &mut no_progress())
}

fn read_golden_file(version: Pain001Version) -> String {
    let path = format!(
        "{}/tests/golden/{}.xml",
        env!("CARGO_MANIFEST_DIR"),
        version.message_name()
    );
    std::fs::read_to_string(path).expect("the golden file exists")
}

fn parse_error(xml: &str) -> String {
    parse(xml.as_bytes())
        .expect_err("the file is rejected")
        .to_string()
}

/// Asserts the error's code, optionally followed by its location, and the `detail` that identifies the cause.
#[track_caller]
fn assert_refused(xml: &str, prefix: &str, detail: &str) {
    let error = parse_error(xml);
    assert!(error.starts_with(prefix) && error.contains(detail), "{error}");
}

#[test]
fn every_version_parses_to_the_same_payments() {
    for version in Pain001Version::all() {
        let file = parse(read_golden_file(version).as_bytes())
            .unwrap_or_else(|error| panic!("{version:?}: {error}"));
        assert_eq!(file.source, SourceFormat::Pain001(version));
        assert_eq!(file.message_id, format!("STEPPE-2026-11-{:02}", version.number()));
        assert_eq!(file.created.as_deref(), Some("2026-11-20T17:45:00"));
        assert_eq!(file.initiator.name.as_deref(), Some("Steppe & Söhne"));
        assert_eq!(file.initiator.id.as_deref(), Some("STEPKZKA"));
        assert_eq!(file.declared_totals.count, Some(3));
        assert_eq!(file.declared_totals.sum, Decimal::parse("4550.755").ok());
        assert_eq!(file.issues, []);
        let [salaries, supplier] = &file.batches[..] else {
            panic!("expected two batches")
        };
        assert_eq!(
            (
                salaries.id.as_str(),
                salaries.line,
                salaries.declared_totals.count
            ),
            ("SALARIES", 15, Some(2))
        );
        assert_eq!(
            salaries.execution_date.map(|stated| stated.date),
            "2026-11-25".parse().ok()
        );
        assert_eq!(
            supplier.execution_date.map(|stated| stated.date),
            "2026-11-26".parse().ok()
        );
        assert_eq!(salaries.category_purpose.as_deref(), Some("SALA"));
        assert_eq!(
            salaries.debtor_account.account,
            Some(AccountRef::Iban(own_iban(1)))
        );
        assert_eq!(salaries.debtor_account.currency.as_deref(), Some("EUR"));
        assert_eq!(salaries.debtor_agent.bic.as_deref(), Some("TULPKZKA"));
        assert_eq!(supplier.debtor_agent.member_id.as_deref(), Some("998"));
        let [first, second] = &salaries.payments[..] else {
            panic!("expected two payments")
        };
        assert_eq!(first.instruction_id.as_deref(), Some("S-1"));
        assert_eq!(first.end_to_end_id.as_deref(), Some("SAL-11-0001"));
        assert_eq!(first.uetr.is_some(), version.number() >= 9);
        assert_eq!(first.amount, Decimal::parse("2500.75").ok());
        assert_eq!(first.currency.as_deref(), Some("EUR"));
        assert_eq!(first.remittance, ["Salary November", "thank you"]);
        assert_eq!(second.creditor.name.as_deref(), Some("Jörg & Partner"));
        assert_eq!(second.creditor_agent.bic.as_deref(), Some("DEUTDEFF"));
        assert_eq!(
            second.creditor_account.account,
            Some(AccountRef::Iban(foreign_iban(7)))
        );
        assert_eq!(second.purpose.as_deref(), Some("BONU"));
        assert_eq!(second.remittance, ["RF18539007547034"]);
        let supplier_account = AccountRef::other("BBAN", "0007-123").ok();
        assert_eq!(supplier.payments[0].creditor_account.account, supplier_account);
    }
}

#[test]
fn unsupported_versions_and_messages_are_named() {
    let xml = read_golden_file(Pain001Version::NEWEST);
    for (uri, expected) in [
        (
            "urn:iso:std:iso:20022:tech:xsd:pain.001.001.02",
            "version pain.001.001.02 is not supported; use 03 to 13",
        ),
        (
            "urn:iso:std:iso:20022:tech:xsd:pain.001.001.14",
            "version pain.001.001.14 is not supported; use 03 to 13",
        ),
        (
            "urn:iso:std:iso:20022:tech:xsd:pain.001.001.009",
            "version pain.001.001.009 is not supported; use 03 to 13",
        ),
        (
            "urn:iso:std:iso:20022:tech:xsd:pain.008.001.02",
            "is not pain.001.001.03 to .13, but direct debits",
        ),
        (
            "urn:iso:std:iso:20022:tech:xsd:pain.001.003.02",
            "is not pain.001.001.03 to .13",
        ),
        ("urn:example", "is not pain.001.001.03 to .13"),
    ] {
        let error = parse_error(&xml.replace("urn:iso:std:iso:20022:tech:xsd:pain.001.001.13", uri));
        assert!(
            error.starts_with("PAY-0003: line 3: ") && error.contains(expected),
            "{error}"
        );
    }
    assert_refused("<html><body/></html>", "PAY-0003: line 1: ", "\"html\"");
    assert_refused("", "PAY-0003", "no Document");
    assert_refused(
        "<Document><CstmrCdtTrfInitn/></Document>",
        "PAY-0003",
        "no namespace",
    );
    let error = parse_error(&xml.replace("CstmrCdtTrfInitn", "CstmrDrctDbtInitn"));
    assert!(
        error.starts_with("PAY-0003") && error.contains("\"CstmrDrctDbtInitn\""),
        "{error}"
    );
}

#[test]
fn odd_namespaces_and_envelopes_are_understood() {
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    let bank_namespace = xml.replace(
        "urn:iso:std:iso:20022:tech:xsd:pain.001.001.09",
        "http://www.bank.example/de/pain.001.001.03.ch.02.xsd",
    );
    assert_eq!(
        parse(bank_namespace.as_bytes()).expect("the file parses").source,
        SourceFormat::Pain001(Pain001Version::OLDEST)
    );
    let schema_location = xml.replace(
        "xmlns=\"urn:iso:std:iso:20022:tech:xsd:pain.001.001.09\"",
        "xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" xsi:noNamespaceSchemaLocation=\"pain.001.001.05.xsd\"",
    );
    assert_eq!(
        parse(schema_location.as_bytes()).expect("the file parses").source,
        SourceFormat::Pain001(Pain001Version::new(5).expect("version 5 is supported"))
    );
    let (declaration, document) = xml.split_once("?>").expect("the file has an XML declaration");
    let wrapped = format!("{declaration}?><Envelope><AppHdr><To>x</To></AppHdr>{document}</Envelope>");
    assert_eq!(
        parse(wrapped.as_bytes()).expect("the file parses"),
        parse(xml.as_bytes()).expect("the file parses")
    );
}

#[test]
fn every_encoding_gives_the_same_payments() {
    let xml = read_golden_file(Pain001Version::OLDEST);
    let plain = parse(xml.as_bytes()).expect("the file parses");
    let mut with_bom = vec![0xef, 0xbb, 0xbf];
    with_bom.extend(xml.as_bytes());
    let mut files = vec![with_bom];
    for is_big_endian in [false, true] {
        let utf16 = xml.replace("encoding=\"UTF-8\"", "encoding=\"UTF-16\"");
        let mut bytes = if is_big_endian {
            vec![0xfe, 0xff]
        } else {
            vec![0xff, 0xfe]
        };
        bytes.extend(utf16.encode_utf16().flat_map(|u| {
            if is_big_endian {
                u.to_be_bytes()
            } else {
                u.to_le_bytes()
            }
        }));
        files.push(bytes);
    }
    for label in ["ISO-8859-1", "iso-8859-15", "windows-1252"] {
        let text = xml.replace("UTF-8", label);
        files.push(
            text.chars()
                .map(|c| u8::try_from(u32::from(c)).expect("the character fits one byte"))
                .collect(),
        );
    }
    files.push(xml.replace('\n', "\r\n").into_bytes());
    for bytes in files {
        assert_eq!(parse(&bytes).expect("the file parses"), plain);
    }
    let latin1_bytes: Vec<u8> = xml
        .chars()
        .map(|c| u8::try_from(u32::from(c)).expect("the character fits one byte"))
        .collect();
    let error = parse(&latin1_bytes)
        .expect_err("the file declares UTF-8, but is not UTF-8")
        .to_string();
    assert!(
        error.starts_with("PAY-0001: line 11: ") && error.contains("valid UTF-8"),
        "{error}"
    );
}

#[test]
fn optional_groups_may_be_missing() {
    let xml = "<Document xmlns='urn:iso:std:iso:20022:tech:xsd:pain.001.001.03'><CstmrCdtTrfInitn>\
               <GrpHdr><MsgId>M</MsgId></GrpHdr><PmtInf><PmtInfId>P</PmtInfId><CdtTrfTxInf>\
               <Amt><InstdAmt Ccy='EUR'>1</InstdAmt></Amt></CdtTrfTxInf></PmtInf></CstmrCdtTrfInitn></Document>";
    let file = parse(xml.as_bytes()).expect("the file parses");
    assert_eq!(file.batches[0].payments[0].amount, Decimal::parse("1").ok());
    assert_eq!(file.batches[0].execution_date, None);
    assert_eq!(file.batches[0].payments[0].issues, []);
}

#[test]
fn issues_affect_only_their_payment_and_carry_line_and_path() {
    let mut equivalent = test_payment("E2", "1", "EUR", &own_iban(2));
    equivalent.extra_xml = String::new();
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[
            test_payment("E1", "1.x", "EUR", &own_iban(2)),
            equivalent,
            test_payment("E3", "3", "EUR", &own_iban(2)),
        ],
    )
    .replacen(
        "<InstdAmt Ccy=\"EUR\">1</InstdAmt>",
        "<EqvtAmt><Amt Ccy=\"EUR\">1</Amt><CcyOfTrf>USD</CcyOfTrf></EqvtAmt>",
        1,
    );
    let file = parse(xml.as_bytes()).expect("the file parses");
    let [first, second, third] = &file.batches[0].payments[..] else {
        panic!("expected three payments")
    };
    assert_eq!(
        (first.issues[0].line, first.issues[0].reason),
        (6, Reason::InvalidAmount)
    );
    assert_eq!(
        first.issues[0].path,
        "Document/CstmrCdtTrfInitn/PmtInf[1]/CdtTrfTxInf[1]/Amt/InstdAmt"
    );
    assert_eq!(
        first.issues[0].text,
        "\"1.x\" is not a decimal number (digits, at most one point, no sign, no exponent)"
    );
    assert_eq!(
        (second.issues[0].line, second.issues[0].reason),
        (7, Reason::NotSupported)
    );
    assert_eq!(
        second.amount,
        Decimal::parse("1").ok(),
        "the amount still counts towards the control sum"
    );
    assert_eq!(third.issues, []);
}

#[test]
fn cheques_and_invalid_dates_reject_their_batch() {
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    let cheque = parse(xml.replace("TRF", "CHK").as_bytes()).expect("the file parses");
    assert_eq!(cheque.batches[0].issues[0].reason, Reason::NotSupported);
    for date in ["2026-02-30", "22.11.2026", "2026-11-22x"] {
        let file =
            parse(xml.replace("<Dt>2026-11-22", &format!("<Dt>{date}")).as_bytes()).expect("the file parses");
        assert_eq!(file.batches[0].issues[0].reason, Reason::InvalidDate, "{date}");
    }
    let zoned =
        parse(xml.replace("<Dt>2026-11-22", "<Dt>2026-11-22+05:00").as_bytes()).expect("the file parses");
    assert_eq!(zoned.batches[0].issues, []);
}

#[test]
fn progress_is_monotonic_and_bounded() {
    let payments: Vec<_> = (0..2_500)
        .map(|n| test_payment(&format!("E{n}"), "1", "EUR", &own_iban(2)))
        .collect();
    let xml = pain001("M1", &own_iban(1), &payments);
    let mut updates = Vec::new();
    read_pain001(xml.as_bytes(), &mut |progress| updates.push(progress.done)).expect("the file parses");
    assert_eq!(updates.len(), 3);
    assert!(updates.is_sorted() && updates.iter().all(|done| *done <= xml.len() as u64));
}

#[test]
fn document_is_found_in_envelopes_of_any_depth() {
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    let document = xml.split_once("?>").expect("the file has an XML declaration").1;
    let plain = parse(xml.as_bytes()).expect("the file parses").batches[0].payments[0]
        .creditor_account
        .clone();
    for (open, close) in [
        (
            "<s:DataPDU xmlns:s='urn:swift:saa:xsd:saa.2.0'><s:Revision>2.0.13</s:Revision><s:Body><AppHdr xmlns='urn:head'><BizMsgIdr>B</BizMsgIdr></AppHdr>",
            "</s:Body></s:DataPDU>",
        ),
        (
            "<e:Envelope xmlns:e='http://schemas.xmlsoap.org/soap/envelope/'><e:Header/><e:Body><send><file>",
            "</file></send></e:Body></e:Envelope>",
        ),
        ("<BizMsgEnvlp><Hdr><AppHdr/></Hdr>", "</BizMsgEnvlp>"),
    ] {
        let file =
            parse(format!("{open}{document}{close}").as_bytes()).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(file.batches[0].payments[0].creditor_account, plain);
    }
    let statement = document.replace("pain.001.001.09", "camt.053.001.08");
    let error = parse_error(&format!("<a><b>{statement}</b></a>"));
    assert!(
        error.starts_with("PAY-0003") && error.contains("(camt.053)"),
        "{error}"
    );
}

#[test]
fn german_variants_keep_their_message_names() {
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    for variant in [2, 3] {
        let name = format!("pain.001.00{variant}.03");
        let file = parse(xml.replace("pain.001.001.09", &name).as_bytes()).expect("the file parses");
        let SourceFormat::Pain001(version) = file.source else {
            panic!("expected a pain.001 file")
        };
        assert_eq!((version.number(), version.message_name()), (3, name));
        assert_eq!(version.status_report_number(), 3);
    }
}

#[test]
fn everything_that_the_creditor_needs_is_read() {
    let mut full = test_payment("E1", "1", "EUR", &own_iban(2));
    full.extra_xml = "<UltmtDbtr><Nm>Daughter Ltd</Nm></UltmtDbtr><UltmtCdtr><Nm>Shop 7</Nm></UltmtCdtr><RmtInf>\
        <Ustrd>Thanks</Ustrd><Strd><RfrdDocInf><Nb>INV-1</Nb></RfrdDocInf><RfrdDocAmt><DuePyblAmt Ccy='EUR'>2</DuePyblAmt>\
        <RmtdAmt Ccy='EUR'>1.00</RmtdAmt></RfrdDocAmt><CdtrRefInf><Tp><CdOrPrtry><Prtry>QRR</Prtry></CdOrPrtry>\
        <Issr>SIX</Issr></Tp><Ref>000000000020261100000047114</Ref></CdtrRefInf><AddtlRmtInf>Order 88</AddtlRmtInf></Strd>\
        </RmtInf>"
        .to_owned();
    let xml = pain001("M1", &own_iban(1), &[full])
        .replacen(
            "<Dbtr>",
            "<BtchBookg>true</BtchBookg><UltmtDbtr><Nm>Mother Ltd</Nm></UltmtDbtr><Dbtr>",
            1,
        )
        .replacen(
            "</CdtrAcct>",
            "<Prxy><Tp><Cd>TELE</Cd></Tp><Id>+7 701 000 00 00</Id></Prxy></CdtrAcct>",
            1,
        );
    let file = parse(xml.as_bytes()).expect("the file parses");
    let batch = &file.batches[0];
    assert!(batch.batch_booking);
    assert_eq!(batch.ultimate_debtor.name.as_deref(), Some("Mother Ltd"));
    let payment = &batch.payments[0];
    assert_eq!(payment.ultimate_debtor.name.as_deref(), Some("Daughter Ltd"));
    assert_eq!(payment.ultimate_creditor.name.as_deref(), Some("Shop 7"));
    let proxy = payment
        .creditor_account
        .proxy
        .as_ref()
        .expect("the account has a proxy");
    assert_eq!(
        (proxy.kind.as_deref(), proxy.id.as_str()),
        (Some("TELE"), "+7 701 000 00 00")
    );
    let reference = &payment.references[0];
    assert_eq!(
        (reference.kind.as_deref(), reference.issuer.as_deref()),
        (Some("QRR"), Some("SIX"))
    );
    assert_eq!(reference.reference, "000000000020261100000047114");
    let document = &payment.documents[0];
    assert_eq!(
        (document.number.as_deref(), document.amount.as_deref()),
        (Some("INV-1"), Some("1.00"))
    );
    assert_eq!(
        payment.remittance,
        ["Thanks", "INV-1", "000000000020261100000047114", "Order 88"]
    );
}

#[test]
fn iban_given_as_other_id_is_validated_as_an_iban() {
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    let payment_to_other_id = |id: &str| {
        let iban = format!("<IBAN>{}</IBAN>", own_iban(2));
        assert!(xml.contains(&iban));
        let xml = xml.replace(&iban, &format!("<Othr><Id>{id}</Id></Othr>"));
        parse(xml.as_bytes()).expect("the file parses").batches[0].payments[0].clone()
    };
    assert_eq!(
        payment_to_other_id(&own_iban(2)).creditor_account.account,
        Some(AccountRef::Iban(own_iban(2)))
    );
    let mistyped = payment_to_other_id(&own_iban(2).replacen("KZ", "KZ9", 1)[..20]);
    assert_eq!(mistyped.creditor_account.account, None);
    assert_eq!(mistyped.issues[0].reason, Reason::InvalidCreditorAccount);
    assert_eq!(payment_to_other_id("100200300").issues, []);
}

#[test]
fn amounts_follow_xml_schema_decimals() {
    for (given, scale, minor) in [("250000.00", 0, 250_000), ("+1.07", 2, 107), ("10.000", 2, 1_000)] {
        let xml = pain001(
            "M1",
            &own_iban(1),
            &[test_payment("E1", given, "EUR", &own_iban(2))],
        );
        let file = parse(xml.as_bytes()).expect("the file parses");
        let amount = file.batches[0].payments[0]
            .amount
            .expect("the payment has an amount");
        assert_eq!(amount.to_minor(scale).map(|minor| minor.0), Ok(minor), "{given}");
    }
}
