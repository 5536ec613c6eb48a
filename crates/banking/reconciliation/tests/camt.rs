//! Reading camt.053.

use crate::support::{camt, camt_balance, camt_detail, camt_document, camt_entry, read};
use reconciliation::{Format, StatementError, read_statements, summarize};

#[test]
fn every_version_is_read_with_any_prefix_and_envelope() {
    let plain = camt("5", &camt_entry("5.000", "<Sts>BOOK</Sts>"));
    for version in 2..=13 {
        let text = plain.replace("001.08", &format!("001.{version:02}"));
        let prefixed = text
            .replace('<', "<c:")
            .replace("<c:/", "</c:")
            .replace("xmlns", "xmlns:c");
        let header = "<AppHdr xmlns=\"urn:head\"><BizMsgIdr>1</BizMsgIdr></AppHdr>";
        let wrapped = format!("<Envelope>{header}<Body>{text}</Body></Envelope>");
        let expected = read(&text);
        assert_eq!(
            expected[0].format,
            Format::Camt053 {
                version: Some(version)
            }
        );
        assert!(expected[0].adds_up());
        for variant in [prefixed, wrapped, format!("{header}{text}")] {
            assert_eq!(read(&variant), expected);
        }
    }
}

#[test]
fn statements_that_shanraq_writes_are_read() {
    for text in [
        include_str!("../../payments/tests/golden/camt.053.001.02.xml"),
        include_str!("../../payments/tests/golden/camt.053.001.08.xml"),
    ] {
        let report = summarize(&read(text));
        assert_eq!(
            (report.entries, report.statements_that_add_up),
            (text.matches("<Ntry>").count(), 1)
        );
    }
}

#[test]
fn reversals_keep_their_stated_direction_and_pending_entries_are_not_added() {
    let entries = camt_entry("-5", "<RvslInd>true</RvslInd>")
        + &camt_entry("9", "<Sts>PDNG</Sts>")
        + &camt_entry("9", "<Sts><Cd>INFO</Cd></Sts>");
    let statements = read(&camt("-5", &entries).replace("OPBD", "PRCD"));
    assert!(statements[0].adds_up() && statements[0].entries[0].is_reversal);
    assert_eq!(summarize(&statements).statements[0].pending_entries, 2);
}

#[test]
fn a_detail_has_the_amount_that_is_in_the_currency_of_its_entry() {
    let details = "<NtryDtls><TxDtls><Refs><EndToEndId>NOTPROVIDED</EndToEndId></Refs><AmtDtls>\
        <InstdAmt><Amt Ccy='EUR'>6</Amt></InstdAmt><TxAmt><Amt Ccy='USD'>7</Amt></TxAmt>\
        <CntrValAmt><Amt Ccy='EUR'>5</Amt></CntrValAmt></AmtDtls>\
        <RltdPties><Cdtr><Pty><Nm>A &amp; B</Nm></Pty></Cdtr></RltdPties><RmtInf><Ustrd>Rent</Ustrd></RmtInf>\
        </TxDtls></NtryDtls>";
    let statements = read(&camt("-5", &camt_entry("-5", details)));
    let detail = &statements[0].entries[0].details[0];
    assert_eq!(detail.amount.unwrap().to_string(), "-5.00");
    assert_eq!(
        (detail.end_to_end_id.as_deref(), detail.description.as_str()),
        (None, "A & B Rent")
    );
}

#[test]
fn pages_are_joined_unless_they_have_their_own_balances() {
    let page = |number: u8, balances: &[(&str, &str)]| {
        let balances: String = balances
            .iter()
            .map(|(code, amount)| camt_balance(code, amount))
            .collect();
        let pagination = format!(
            "<StmtPgntn><PgNb>{number}</PgNb><LastPgInd>{}</LastPgInd></StmtPgntn>",
            number == 2
        );
        camt_document(&(pagination + &balances + &camt_entry("5", "")))
    };
    let (opening, interim, closing) = (("OPBD", "0"), ("ITBD", "5"), ("CLBD", "10"));
    for (text, count) in [
        (page(1, &[opening]) + &page(2, &[closing]), 1),
        (page(1, &[opening, closing]) + &page(2, &[opening, closing]), 1),
        (page(1, &[opening, interim]) + &page(2, &[interim, closing]), 2),
    ] {
        let report = summarize(&read(&text));
        assert_eq!(
            (
                report.statements.len(),
                report.statements_that_add_up,
                report.entries
            ),
            (count, count, 2)
        );
    }
}

#[test]
fn a_truncated_document_is_always_an_error() {
    let text = camt(
        "5",
        &camt_entry("5", &format!("<NtryDtls>{}</NtryDtls>", camt_detail("5", "A"))),
    );
    for length in 1..text.len() {
        assert_eq!(
            read_statements(&text.as_bytes()[..length]).unwrap_err().code(),
            "RCN-0002",
            "{length}"
        );
    }
}

#[test]
fn an_invalid_entry_is_an_error_with_its_line_and_path() {
    let entry = camt_entry("5", "");
    for (intact, damaged) in [
        (">5<", ">5,0<"),
        (">5<", ">-5<"),
        (">5<", "><"),
        (">5<", ">1000000000000000000<"),
        ("CRDT", "CR"),
        ("<CdtDbtInd>CRDT</CdtDbtInd>", ""),
        ("2026-03-10", "2026-13-10"),
        ("</Ntry>", "<Amt>6</Amt></Ntry>"),
    ] {
        let outcome = read_statements(camt("5", &entry.replace(intact, damaged)).as_bytes());
        let is_located = matches!(&outcome, Err(StatementError::Damaged(at)) if at.line == 5 && at.path.contains("Stmt[1]"));
        assert!(is_located, "{damaged}: {outcome:?}");
    }
}

#[test]
fn other_messages_and_document_types_are_refused() {
    let text = camt("0", "");
    let code = |text: String| read_statements(text.as_bytes()).unwrap_err().code();
    assert_eq!(
        code(text.replace("BkToCstmrStmt", "BkToCstmrAcctRpt")),
        "RCN-0001"
    );
    assert_eq!(code(format!("<!DOCTYPE Document>{text}")), "RCN-0002");
}
