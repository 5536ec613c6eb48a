//! Tests that the pain.001 parser refuses malformed, ambiguous and oversized XML.

use super::{assert_refused, parse, parse_error, read_golden_file};
use crate::support;
use payments::Pain001Version;
use support::{own_iban, pain001, test_payment};

#[test]
fn ambiguous_ids_reject_the_file_with_line_and_path() {
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    let error_after_replacing = |from: &str, to: &str| {
        assert!(xml.contains(from), "{from}");
        parse_error(&xml.replacen(from, to, 1))
    };
    for (from, to, expected) in [
        ("<MsgId>M1</MsgId>", "", "GrpHdr/MsgId is missing"),
        ("<MsgId>M1</MsgId>", "<MsgId> </MsgId>", "GrpHdr/MsgId is missing"),
        (
            "<MsgId>M1</MsgId>",
            "<MsgId>A</MsgId><MsgId>B</MsgId>",
            "line 3: Document/CstmrCdtTrfInitn/GrpHdr/MsgId: occurs twice",
        ),
        (
            "<MsgId>M1",
            "<MsgId>0123456789012345678901234567890123456789",
            "GrpHdr/MsgId: is longer than 35 characters",
        ),
        ("<PmtInfId>P1</PmtInfId>", "", "PmtInf[1]: PmtInfId is missing"),
        (
            "<Amt>",
            "<Amt><InstdAmt Ccy=\"EUR\">9</InstdAmt>",
            "CdtTrfTxInf[1]/Amt/InstdAmt: occurs twice",
        ),
        (
            "<EndToEndId>E1</EndToEndId>",
            "<EndToEndId><b/></EndToEndId>",
            "an element where text is expected",
        ),
    ] {
        let error = error_after_replacing(from, to);
        assert!(error.contains(expected), "{error}\nfor {to}");
    }
    let error = error_after_replacing("</PmtInf>", "</PmtInf><GrpHdr/>");
    assert!(
        error.starts_with("PAY-0004: line 7: Document/CstmrCdtTrfInitn/GrpHdr: occurs twice"),
        "{error}"
    );
}

#[test]
fn document_types_and_entities_are_refused() {
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    let bomb = "?>\n<!DOCTYPE lol [<!ENTITY a \"aaaaaaaa\"><!ENTITY b \"&a;&a;&a;&a;\">]>";
    let error = parse_error(&xml.replacen("?>", bomb, 1).replace("M1", "&b;"));
    assert!(
        error.starts_with("PAY-0002: line 2: ") && error.contains("DTD"),
        "{error}"
    );
    let external_dtd = "?><!DOCTYPE x SYSTEM \"file:///etc/passwd\">";
    assert_refused(&xml.replacen("?>", external_dtd, 1), "PAY-0002", "DTD");
    assert_refused(&xml.replace("M1", "&unknown;"), "PAY-0002", "&unknown;");
    let file = parse(xml.replace("M1", "&lt;M&#x31;&gt;").as_bytes()).expect("standard entities are valid");
    assert_eq!(file.message_id, "<M1>");
    assert_refused(&xml.replace("M1", "&#1;"), "PAY-0002", "U+0001");
}

#[test]
fn truncated_and_malformed_files_are_refused_wherever_they_break() {
    let xml = read_golden_file(Pain001Version::OLDEST);
    let end = xml.trim_end().len();
    for at in (0..end).step_by(7).chain(end - 20..end) {
        if xml.is_char_boundary(at) {
            parse(&xml.as_bytes()[..at]).expect_err("a truncated file is rejected");
        }
    }
    assert!(parse_error(&xml.replacen("</MsgId>", "</MsgIdx>", 1)).starts_with("PAY-0002: line 6"));
    assert_refused(&format!("{xml}<Document/>"), "PAY-0002", "second root");
    assert_refused(&format!("{xml}tail"), "PAY-0002", "text between");
    assert_refused(
        &xml.replacen("<GrpHdr>", "stray<GrpHdr>", 1),
        "PAY-0002: line 5: ",
        "text between",
    );
}

#[test]
fn nesting_and_text_are_bounded() {
    let deep = "<a>".repeat(100_000);
    assert_refused(&deep, "PAY-0002", "40 deep");
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    let deep = xml.replacen("<PmtInf>", &format!("<PmtInf>{}", "<x>".repeat(100)), 1);
    assert_refused(&deep, "PAY-0002", "40 deep");
    let long = xml.replace("<Nm>Creditor</Nm>", &format!("<Nm>{}</Nm>", "x".repeat(70_000)));
    assert_refused(&long, "PAY-0002", "65536 bytes");
}

#[test]
fn second_document_rejects_the_file_in_any_position() {
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    let (declaration, document) = xml.split_once("?>").expect("the file has an XML declaration");
    let document = document.trim();
    let in_envelope = |inside: &str| format!("{declaration}?>\n<Envelope>\n{inside}</Envelope>");
    let error = parse_error(&in_envelope(&format!("{document}\n{document}\n")));
    assert!(
        error.starts_with("PAY-0002: line 9: Envelope/Document: ") && error.contains("second"),
        "{error}"
    );
    for hidden in [
        format!("{document}\n<Body>{document}</Body>\n"),
        format!("<Body>{document}</Body>\n{document}\n"),
    ] {
        assert_refused(&in_envelope(&hidden), "PAY-0002", "second Document");
    }
    // An unrelated element named `Document` is ignored.
    let header = "<AppHdr><Document>pain.001</Document></AppHdr>\n";
    assert_eq!(
        parse(in_envelope(&format!("{header}{document}")).as_bytes()).expect("the file parses"),
        parse(in_envelope(&format!("<AppHdr/>\n{document}")).as_bytes()).expect("the file parses")
    );
}

#[test]
fn prefixes_that_are_not_declared_are_malformed() {
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    for (from, to) in [
        ("<MsgId>M1</MsgId>", "<x:MsgId>M1</x:MsgId>"),
        ("<PmtMtd>TRF</PmtMtd>", "<x:PmtMtd>TRF</x:PmtMtd>"),
        (
            "<Nm>Steppe Co</Nm></InitgPty>",
            "<x:Nm>Steppe Co</x:Nm></InitgPty>",
        ),
    ] {
        let error = parse_error(&xml.replacen(from, to, 1));
        let line = 1 + xml[..xml.find(from).expect("the file has the element")]
            .matches('\n')
            .count();
        assert!(
            error.starts_with(&format!("PAY-0002: line {line}: ")) && error.contains("\"x\" is not declared"),
            "{error}"
        );
    }
}

#[test]
fn duplicate_or_invalid_attributes_are_malformed() {
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    for attributes in [
        "Ccy=\"EUR\" Ccy=\"JPY\"",
        "x=\"1\" x=\"2\" Ccy=\"EUR\"",
        "Ccy=\"&e;\"",
    ] {
        let error = parse_error(&xml.replacen("Ccy=\"EUR\"", attributes, 1));
        assert!(
            error.starts_with("PAY-0002: line 6: ") && error.contains("Amt/InstdAmt: "),
            "{error}\nfor {attributes}"
        );
    }
}

#[test]
fn duplicate_elements_are_rejected() {
    let agent = |name: &str| format!("<{name}><FinInstnId><BICFI>DEUTDEFF</BICFI></FinInstnId></{name}>");
    let (debtor_agent, creditor_agent) = (agent("DbtrAgt"), agent("CdtrAgt"));
    let mut full = test_payment("E1", "1", "EUR", &own_iban(2));
    full.bic = Some("DEUTDEFF".to_owned());
    full.extra_xml = "<Purp><Cd>SALA</Cd></Purp><RmtInf><Ustrd>x</Ustrd></RmtInf>".to_owned();
    let xml = pain001("M1", &own_iban(1), &[full])
        .replacen("<Dbtr>", &format!("<PmtTpInf/>{debtor_agent}<Dbtr>"), 1)
        .replacen(
            "<Amt>",
            "<PmtTpInf><CtgyPurp><Cd>SALA</Cd></CtgyPurp></PmtTpInf><Amt>",
            1,
        );
    parse(xml.as_bytes()).expect("a file without duplicates parses");
    let account = |iban: &str| format!("<Id><IBAN>{iban}</IBAN></Id>");
    let (debtor, creditor) = (account(&own_iban(1)), account(&own_iban(2)));
    for (element, path) in [
        ("<InitgPty><Nm>Steppe Co</Nm></InitgPty>", "GrpHdr/InitgPty"),
        ("<Nm>Steppe Co</Nm>", "InitgPty/Nm"),
        ("<CreDtTm>2026-11-22T10:00:00</CreDtTm>", "GrpHdr/CreDtTm"),
        ("<PmtTpInf/>", "PmtInf[1]/PmtTpInf"),
        (
            "<ReqdExctnDt><Dt>2026-11-22</Dt></ReqdExctnDt>",
            "PmtInf[1]/ReqdExctnDt",
        ),
        ("<Dbtr><Nm>Steppe Co</Nm></Dbtr>", "PmtInf[1]/Dbtr"),
        (&format!("<DbtrAcct>{debtor}</DbtrAcct>"), "PmtInf[1]/DbtrAcct"),
        (&debtor, "DbtrAcct/Id"),
        (&debtor_agent, "PmtInf[1]/DbtrAgt"),
        (
            "<PmtId><EndToEndId>E1</EndToEndId></PmtId>",
            "CdtTrfTxInf[1]/PmtId",
        ),
        (
            "<PmtTpInf><CtgyPurp><Cd>SALA</Cd></CtgyPurp></PmtTpInf>",
            "CdtTrfTxInf[1]/PmtTpInf",
        ),
        ("<CtgyPurp><Cd>SALA</Cd></CtgyPurp>", "PmtTpInf/CtgyPurp"),
        (
            "<Amt><InstdAmt Ccy=\"EUR\">1</InstdAmt></Amt>",
            "CdtTrfTxInf[1]/Amt",
        ),
        (&creditor_agent, "CdtTrfTxInf[1]/CdtrAgt"),
        (
            "<FinInstnId><BICFI>DEUTDEFF</BICFI></FinInstnId>",
            "DbtrAgt/FinInstnId",
        ),
        ("<Cdtr><Nm>Creditor</Nm></Cdtr>", "CdtTrfTxInf[1]/Cdtr"),
        (
            &format!("<CdtrAcct>{creditor}</CdtrAcct>"),
            "CdtTrfTxInf[1]/CdtrAcct",
        ),
        ("<Purp><Cd>SALA</Cd></Purp>", "CdtTrfTxInf[1]/Purp"),
        ("<RmtInf><Ustrd>x</Ustrd></RmtInf>", "CdtTrfTxInf[1]/RmtInf"),
    ] {
        assert!(xml.contains(element), "{element}");
        let error = parse_error(&xml.replacen(element, &format!("{element}{element}"), 1));
        assert!(
            error.starts_with("PAY-0004: line ") && error.ends_with(&format!("{path}: occurs twice")),
            "{error}\nfor {element}"
        );
    }
    let error = parse_error(&xml.replacen("<MsgId>M1</MsgId>", "<MsgId/><MsgId>M1</MsgId>", 1));
    assert!(
        error.starts_with("PAY-0004") && error.contains("GrpHdr/MsgId: occurs twice"),
        "an empty element counts as an occurrence: {error}"
    );
    let error = parse_error(&xml.replacen("<Dt>2026", "<Dt/><Dt>2026", 1));
    assert!(
        error.starts_with("PAY-0002") && error.contains("not expected"),
        "{error}"
    );
}
