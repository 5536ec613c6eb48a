//! Builders of small statement files and ledger entries.

use jiff::civil::{Date, date};
use reconciliation::{
    Book, BreakKind, LedgerEntry, Options, Record, Report, Side, Statement, read_statements,
};

/// Noon UTC on 20 March 2026.
pub const NOW_NS: u64 = 1_774_008_000 * 1_000_000_000;
pub const IBAN: &str = "DE89370400440532013000";

pub fn march(day: i8) -> Date {
    date(2026, 3, day)
}

pub fn read(text: &str) -> Vec<Statement> {
    read_statements(text.as_bytes()).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn mark_and_amount(cents: i64) -> (char, String) {
    let mark = if cents < 0 { 'D' } else { 'C' };
    (mark, format!("{},{:02}", cents.abs() / 100, cents.abs() % 100))
}

/// An MT940 statement for one day of March. Each entry is an amount in cents and an end-to-end id.
pub fn mt940(day: i8, opening: i64, entries: &[(i64, &str)]) -> String {
    let (mark, amount) = mark_and_amount(opening);
    let mut text = format!(":20:DAILY\n:25:{IBAN}\n:28C:{day}/1\n:60F:{mark}2603{day:02}EUR{amount}\n");
    for (cents, reference) in entries {
        let (mark, amount) = mark_and_amount(*cents);
        text += &format!(":61:2603{day:02}{mark}{amount}NTRFNONREF\n:86:/EREF/{reference}/NAME/Jörg Weiß\n");
    }
    let (mark, amount) = mark_and_amount(opening + entries.iter().map(|entry| entry.0).sum::<i64>());
    text + &format!(":62F:{mark}2603{day:02}EUR{amount}\n-\n")
}

fn camt_amount(amount: &str) -> String {
    let direction = if amount.starts_with('-') { "DBIT" } else { "CRDT" };
    format!(
        "<Amt Ccy=\"EUR\">{}</Amt><CdtDbtInd>{direction}</CdtDbtInd>",
        amount.trim_start_matches('-')
    )
}

pub fn camt_balance(code: &str, amount: &str) -> String {
    let amount = camt_amount(amount);
    format!(
        "<Bal><Tp><CdOrPrtry><Cd>{code}</Cd></CdOrPrtry></Tp>{amount}<Dt><Dt>2026-03-10</Dt></Dt></Bal>\n"
    )
}

pub fn camt_entry(amount: &str, content: &str) -> String {
    format!(
        "<Ntry>{}<BookgDt><Dt>2026-03-10</Dt></BookgDt>{content}</Ntry>\n",
        camt_amount(amount)
    )
}

/// A `TxDtls` element, which has no amount if `amount` is empty.
pub fn camt_detail(amount: &str, end_to_end_id: &str) -> String {
    let amount = if amount.is_empty() {
        String::new()
    } else {
        camt_amount(amount)
    };
    format!("<TxDtls><Refs><EndToEndId>{end_to_end_id}</EndToEndId></Refs>{amount}</TxDtls>")
}

pub fn camt_document(content: &str) -> String {
    format!(
        "<Document xmlns=\"urn:iso:std:iso:20022:tech:xsd:camt.053.001.08\"><BkToCstmrStmt>\n<Stmt><Id>S1</Id>\
         <Acct><Id><IBAN>{IBAN}</IBAN></Id></Acct>\n{content}</Stmt></BkToCstmrStmt></Document>"
    )
}

/// A camt.053 statement for 10 March that opens with zero.
pub fn camt(closing: &str, entries: &str) -> String {
    camt_document(&(camt_balance("OPBD", "0") + &camt_balance("CLBD", closing) + entries))
}

/// The ledger's mirror of a statement entry of `cents`.
pub fn transfer(transfer_id: u128, day: i8, cents: i64, references: &[&str]) -> LedgerEntry {
    LedgerEntry {
        backdated_days: 0,
        transfer_id,
        amount: cents.unsigned_abs().into(),
        side: if cents < 0 { Side::Credit } else { Side::Debit },
        date: march(day),
        references: references.iter().map(|text| (*text).to_owned()).collect(),
        aliases: Vec::new(),
        counterparty: reconciliation::Counterparty::default(),
        transaction: None,
    }
}

/// Imports a file, and applies its record after a round trip through JSON.
pub fn import(book: &mut Book, text: &str, ledger: &[LedgerEntry]) -> Report {
    let import = book
        .plan_import(&read(text), ledger, &Options::default(), NOW_NS, 7)
        .unwrap();
    if let Some(record) = &import.record {
        let stored: Record = serde_json::from_str(&serde_json::to_string(record).unwrap()).unwrap();
        assert_eq!(&stored, record);
        assert!(book.apply(&stored));
    }
    assert_eq!(import.report.open_breaks, book.breaks(NOW_NS).len());
    import.report
}

pub fn kinds(book: &Book) -> Vec<BreakKind> {
    book.breaks(NOW_NS).iter().map(|open| open.kind).collect()
}
