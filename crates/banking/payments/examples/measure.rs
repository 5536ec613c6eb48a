//! Benchmarks parsing, planning and statement writing against a stub ledger, and prints the results as JSON.
//!
//! `cargo run --release -p payments --example measure -- [PAYMENTS]`

use ledger::{
    Account, AccountId, AccountReply, Amount, Balances, Code, CreateAccountResult, CreateTransferResult,
    DescribeLedgerResult, LedgerDescription, LedgerId, RowKind, RowNumber, TimestampNs, Transfer, TransferId,
    TransferReply,
};
use payments::{
    BalanceReading, EntryPage, EntryRow, HistoryQuery, IdState, LedgerPort, Mapping, NewAccount, NewTransfer,
    PortError, StatementFormat, StatementPort, StatementRequest, StoredTransfer, demo, make_iban,
};
use std::fmt::Write as _;
use std::time::Instant;

/// A stub ledger that accepts everything and stores nothing.
struct AcceptingLedger;

impl LedgerPort for AcceptingLedger {
    fn create_accounts(&mut self, accounts: &[NewAccount]) -> Result<Vec<AccountReply>, PortError> {
        let reply = AccountReply {
            result: CreateAccountResult::Created,
            timestamp: TimestampNs(1),
        };
        Ok(vec![reply; accounts.len()])
    }

    fn create_transfers(&mut self, transfers: &[NewTransfer]) -> Result<Vec<TransferReply>, PortError> {
        let (debit, credit) = (Balances::default(), Balances::default());
        let result = CreateTransferResult::Created;
        Ok(vec![
            TransferReply {
                result,
                timestamp: TimestampNs(1),
                debit,
                credit,
                reason: None,
            };
            transfers.len()
        ])
    }

    fn lookup_accounts(&mut self, ids: &[AccountId]) -> Result<Vec<Account>, PortError> {
        let account = |id: &AccountId| Account {
            id: *id,
            ..Account::default()
        };
        Ok(ids.iter().map(account).collect())
    }

    fn accounts_with_code(&mut self, _: Code, _: usize) -> Result<Vec<Account>, PortError> {
        Ok(Vec::new())
    }

    fn lookup_transfers(&mut self, _: &[TransferId]) -> Result<Vec<StoredTransfer>, PortError> {
        Ok(Vec::new())
    }

    fn transfer_states(&mut self, ids: &[TransferId]) -> Result<Vec<IdState>, PortError> {
        Ok(vec![IdState::Unused; ids.len()])
    }

    fn visit_history(
        &mut self,
        _: &HistoryQuery,
        _: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        Ok(())
    }

    fn visit_scheduled(
        &mut self,
        _: Option<AccountId>,
        _: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        Ok(())
    }

    fn latest_transfers(&mut self, _: AccountId, _: usize) -> Result<Vec<StoredTransfer>, PortError> {
        Ok(Vec::new())
    }

    fn lock(&mut self, _: &[u16]) -> Result<(), PortError> {
        Ok(())
    }

    fn unlock(&mut self) {}

    fn ledger_descriptions(&mut self) -> Result<Vec<LedgerDescription>, PortError> {
        Ok(Vec::new())
    }

    fn describe_ledger(&mut self, _: &LedgerDescription) -> Result<DescribeLedgerResult, PortError> {
        Ok(DescribeLedgerResult::Described)
    }
}

const ACCOUNT: AccountId = AccountId(1);

/// An account with this many credits of one unit each.
struct StubAccountHistory(u64);

impl StatementPort for StubAccountHistory {
    fn account(&mut self, id: AccountId) -> Result<Option<Account>, PortError> {
        Ok(Some(Account {
            id,
            ..Account::default()
        }))
    }

    fn balances_at(&mut self, _: AccountId, at: TimestampNs) -> Result<BalanceReading, PortError> {
        if at.0 < 1_000 {
            return Ok(BalanceReading::default());
        }
        Ok(BalanceReading {
            balances: Balances {
                credits_posted: Amount(u128::from(self.0)),
                ..Balances::default()
            },
            timestamp: TimestampNs(999 + self.0),
        })
    }

    fn entries(
        &mut self,
        _: AccountId,
        _: TimestampNs,
        _: TimestampNs,
        after: Option<RowNumber>,
    ) -> Result<EntryPage, PortError> {
        let first = after.map_or(0, |after| after.0 + 1);
        let end = (first + 8_190).min(self.0);
        let rows: Vec<EntryRow> = (first..end).map(credit_entry).collect();
        Ok(EntryPage {
            rows,
            next_cursor: (end < self.0).then_some(RowNumber(end - 1)),
        })
    }
}

fn credit_entry(number: u64) -> EntryRow {
    let transfer = Transfer {
        id: ledger::TransferId(u128::from(number) + 1),
        credit_account_id: ACCOUNT,
        debit_account_id: AccountId(2),
        amount: Amount(1),
        ledger: LedgerId(978),
        timestamp: TimestampNs(1_000 + number),
        ..Transfer::default()
    };
    let metadata =
        "{\"debtor_name\":\"Aigerim Sadykova\",\"end_to_end_id\":\"E1\",\"remittance\":\"Rent\"}".to_owned();
    EntryRow {
        pooled_in: None,
        number: RowNumber(number),
        kind: RowKind::Applied,
        transfer,
        metadata: Some(metadata),
    }
}

fn generate_pain001(count: u64) -> String {
    let mut xml = String::from(
        "<Document xmlns=\"urn:iso:std:iso:20022:tech:xsd:pain.001.001.09\"><CstmrCdtTrfInitn>\n\
         <GrpHdr><MsgId>M</MsgId></GrpHdr><PmtInf><PmtInfId>P</PmtInfId><DbtrAcct><Id><IBAN>",
    );
    let own_iban = |number: u64| make_iban("KZ", &format!("998{number:013}"));
    xml.push_str(&own_iban(9_000));
    xml.push_str("</IBAN></Id></DbtrAcct>\n");
    for number in 0..count {
        let _ = writeln!(
            xml,
            "<CdtTrfTxInf><PmtId><EndToEndId>E{number}</EndToEndId></PmtId><Amt><InstdAmt Ccy=\"EUR\">10.50</InstdAmt>\
             </Amt><Cdtr><Nm>Aigerim Sadykova</Nm></Cdtr><CdtrAcct><Id><IBAN>{}</IBAN></Id></CdtrAcct>\
             <RmtInf><Ustrd>Salary November</Ustrd></RmtInf></CdtTrfTxInf>",
            own_iban(number % 5_000)
        );
    }
    xml.push_str("</PmtInf></CstmrCdtTrfInitn></Document>");
    xml
}

fn main() -> Result<(), payments::PaymentsError> {
    let count: u64 = std::env::args()
        .nth(1)
        .and_then(|text| text.parse().ok())
        .unwrap_or(100_000);
    let mapping = Mapping::parse(demo::MAPPING_TOML, "demo")?;
    let xml = generate_pain001(count);
    let start = Instant::now();
    let initiation = payments::read_pain001(xml.as_bytes(), &mut |_| ())?;
    let read_seconds = start.elapsed().as_secs_f64();
    let start = Instant::now();
    let options = payments::ImportOptions::new(jiff::Timestamp::MAX);
    let report = payments::import_collecting(
        &mapping,
        &options,
        &mut initiation.clone(),
        &mut AcceptingLedger,
        &mut |_| (),
    )?;
    let plan_seconds = start.elapsed().as_secs_f64();
    assert_eq!(report.totals().settled, count, "all payments are booked");
    let request = StatementRequest {
        account: ACCOUNT,
        identification: None,
        currency: "EUR".to_owned(),
        scale: 2,
        owner: None,
        servicer_bic: None,
        from: TimestampNs(1_000),
        to: TimestampNs(u64::MAX / 2),
        created_at: TimestampNs(1_000),
        message_id: "S".to_owned(),
        with_pending: false,
    };
    let per_second = |seconds: f64| (count as f64 / seconds) as u64;
    let mut results = serde_json::json!({
        "workload": "payments", "payments": count, "bytes": xml.len(),
        "read_per_s": per_second(read_seconds), "plan_per_s": per_second(plan_seconds),
    });
    for (name, format) in [
        ("camt053_entries_per_s", StatementFormat::Camt053V08),
        ("csv_entries_per_s", StatementFormat::Csv),
        ("json_entries_per_s", StatementFormat::Json),
    ] {
        let start = Instant::now();
        payments::write_statement(
            &mut StubAccountHistory(count),
            &request,
            format,
            &mut std::io::sink(),
            &mut |_| (),
        )?;
        results[name] = per_second(start.elapsed().as_secs_f64()).into();
    }
    println!("{results}");
    Ok(())
}
