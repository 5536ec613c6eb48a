//! Test support: the real ledger in memory behind this crate's port traits, and a mapping shared by most
//! tests.
#![allow(dead_code, reason = "each test file uses its part")]

pub mod xml;

use ledger::{
    Account, AccountId, AccountReply, ActorId, Balances, Command, CommandBody, DescribeLedgerResult,
    EventMetadata, Events, Ledger, LedgerDescription, NoArchive, Outcome, Row, RowKind, RowNumber,
    TimestampNs, Transfer, TransferId, TransferReply,
};
use payments::{
    BalanceReading, EntryPage, EntryRow, FuturePaymentPolicy, HistoryKey, HistoryQuery, IdState,
    ImportFailure, ImportOptions, ImportReport, Initiation, LedgerPort, Mapping, NewAccount, NewTransfer,
    PaymentsError, PortError, Progress, StatementPort, StoredTransfer,
};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// 2026-01-01T00:00:00Z.
pub const START_NS: u64 = 1_767_225_600_000_000_000;

pub struct MemoryLedger {
    pub state: Ledger,
    pub now_ns: u64,
    pub rows: Vec<(Row, Option<Vec<u8>>)>,
    /// The number of write requests so far.
    pub write_requests: usize,
    pub history_requests: usize,
    /// Fails the request with that number, before it is applied.
    pub fail_at_request: Option<usize>,
    /// Books only this many transfers of the next call, and then drops the response.
    pub interrupt_after: Option<usize>,
    /// Rows in a page of entries.
    pub page_size: usize,
    /// A transfer to book just before the next `create_transfers` call.
    pub racing_transfer: Option<Transfer>,
    /// A transfer to book, each time under a new id, before every statement query.
    pub concurrent_transfer: Option<Transfer>,
}

impl Default for MemoryLedger {
    fn default() -> Self {
        Self {
            state: Ledger::new(),
            now_ns: START_NS,
            rows: Vec::new(),
            write_requests: 0,
            history_requests: 0,
            fail_at_request: None,
            interrupt_after: None,
            page_size: 3,
            racing_transfer: None,
            concurrent_transfer: None,
        }
    }
}

impl MemoryLedger {
    pub fn apply(&mut self, body: CommandBody) -> Result<Outcome, PortError> {
        self.write_requests += 1;
        if self.fail_at_request == Some(self.write_requests) {
            return Err(PortError::new("no writer now", true));
        }
        self.now_ns += 1_000_000_000;
        let mut outcome = Outcome::default();
        let command = Command {
            actor: ActorId(0),
            body,
        };
        self.state
            .apply(&NoArchive, TimestampNs(self.now_ns), &command, &mut outcome)
            .map_err(|error| PortError::new(error.to_string(), false))?;
        let first_row = self.rows.len() as u32;
        self.rows.extend(outcome.rows.iter().map(|row| (*row, None)));
        for (index, sealed) in &outcome.row_metadata {
            self.rows[(first_row + index) as usize].1 = Some(sealed.to_vec());
        }
        Ok(outcome)
    }

    pub fn book_transfer(&mut self, transfer: Transfer) -> TransferReply {
        let events = fixtures::events(vec![transfer]);
        self.apply(CommandBody::CreateTransfers(events))
            .expect("the command applies")
            .transfers[0]
    }

    /// Books the transfer that refunds `amount` of `original`.
    pub fn refund(&mut self, original: Transfer, amount: u128) {
        let reply = self.book_transfer(Transfer {
            id: TransferId(self.rows.len() as u128),
            debit_account_id: original.credit_account_id,
            credit_account_id: original.debit_account_id,
            amount: ledger::Amount(amount),
            user_data_128: original.id.0,
            ledger: original.ledger,
            code: original.code,
            ..Transfer::default()
        });
        assert_eq!(reply.result, ledger::CreateTransferResult::Created);
    }

    fn book_concurrent_transfer(&mut self) {
        if let Some(transfer) = self.concurrent_transfer.as_mut() {
            transfer.id.0 += 1;
            let transfer = *transfer;
            assert_eq!(
                self.book_transfer(transfer).result,
                ledger::CreateTransferResult::Created
            );
        }
    }

    /// The ledger's time.
    pub fn time(&self) -> jiff::Timestamp {
        jiff::Timestamp::from_nanosecond(self.now_ns.into()).expect("the time is valid")
    }

    /// Moves the ledger's time forward, and applies what is due by then.
    pub fn advance_to(&mut self, time: &str) {
        let time: jiff::Timestamp = time.parse().expect("the time is valid");
        self.now_ns = self
            .now_ns
            .max(u64::try_from(time.as_nanosecond()).expect("the time is after 1970"));
        let due = self.state.due_transfers(TimestampNs(self.now_ns), usize::MAX);
        if !due.events.is_empty() {
            self.apply(CommandBody::ApplyScheduled(due))
                .expect("the command applies");
        }
    }

    /// The transfers on the schedule.
    pub fn scheduled_transfers(&self) -> Vec<StoredTransfer> {
        let all = self.state.due_transfers(TimestampNs::MAX, usize::MAX).events;
        let metadata_of = |id| {
            Some(
                String::from_utf8(self.state.scheduled(id)?.metadata.as_ref()?.to_vec())
                    .expect("the metadata is UTF-8"),
            )
        };
        all.into_iter()
            .map(|transfer| StoredTransfer {
                transfer,
                metadata: metadata_of(transfer.id),
            })
            .collect()
    }

    pub fn applied_transfers(
        &self,
        filter: impl Fn(&Transfer) -> bool,
    ) -> impl Iterator<Item = StoredTransfer> {
        let rows = self.rows.iter().filter(|(row, _)| row.kind == RowKind::Applied);
        rows.filter(move |(row, _)| filter(&row.transfer))
            .map(|(row, metadata)| StoredTransfer {
                transfer: row.transfer,
                metadata: metadata
                    .clone()
                    .map(|bytes| String::from_utf8(bytes).expect("the metadata is UTF-8")),
            })
    }

    pub fn balances(&self, id: AccountId) -> Option<Balances> {
        self.state.account(id).map(|(_, account)| account.balances)
    }

    /// Returns everything that an import could change: the number of rows, the number of accounts, and the
    /// accounts.
    pub fn snapshot(&self) -> (u64, u32, Vec<Account>) {
        let accounts: Vec<Account> = (0..self.state.accounts_len())
            .map(|n| *self.state.account_at(ledger::AccountNumber(n)))
            .collect();
        (self.state.rows().0, self.state.accounts_len(), accounts)
    }
}

fn involves_account(transfer: &Transfer, account: AccountId) -> bool {
    [transfer.debit_account_id, transfer.credit_account_id].contains(&account)
}

fn to_events<T>(items: impl Iterator<Item = (T, Option<String>)>) -> Events<T> {
    let mut events = fixtures::events(Vec::new());
    let mut bytes = 0;
    for (index, (event, metadata)) in items.enumerate() {
        events.events.push(event);
        if let Some(text) = metadata {
            assert!(text.len() <= 4096, "metadata of {} bytes", text.len());
            bytes += text.len();
            assert!(
                bytes <= payments::METADATA_BYTES_PER_CALL_MAX,
                "the request exceeds the node's size limit"
            );
            let sealed: Arc<[u8]> = Arc::from(text.into_bytes());
            events.metadata.push(EventMetadata {
                index: index as u32,
                sealed,
            });
        }
    }
    events
}

impl LedgerPort for MemoryLedger {
    fn create_accounts(&mut self, accounts: &[NewAccount]) -> Result<Vec<AccountReply>, PortError> {
        let events = to_events(accounts.iter().map(|new| (new.account, new.metadata.clone())));
        self.apply(CommandBody::CreateAccounts(events))
            .map(|outcome| outcome.accounts)
    }

    fn create_transfers(&mut self, transfers: &[NewTransfer]) -> Result<Vec<TransferReply>, PortError> {
        if let Some(transfer) = self.racing_transfer.take() {
            let result = self.book_transfer(transfer).result;
            assert_eq!(result, ledger::CreateTransferResult::Created);
        }
        if let Some(count) = self.interrupt_after.take() {
            if count > 0 {
                self.create_transfers(&transfers[..count.min(transfers.len())])?;
            }
            return Err(PortError::new("the response was lost", true));
        }
        let events = to_events(transfers.iter().map(|new| (new.transfer, new.metadata.clone())));
        self.apply(CommandBody::CreateTransfers(events))
            .map(|outcome| outcome.transfers)
    }

    fn lookup_accounts(&mut self, ids: &[AccountId]) -> Result<Vec<Account>, PortError> {
        let found = ids.iter().filter_map(|id| self.state.account(*id));
        Ok(found.map(|(_, account)| *account).collect())
    }

    fn lookup_transfers(&mut self, ids: &[TransferId]) -> Result<Vec<StoredTransfer>, PortError> {
        let ids: HashSet<TransferId> = ids.iter().copied().collect();
        let found = self.applied_transfers(|transfer| ids.contains(&transfer.id));
        Ok(found.collect())
    }

    fn transfer_states(&mut self, ids: &[TransferId]) -> Result<Vec<IdState>, PortError> {
        let rows: HashMap<TransferId, &Row> =
            self.rows.iter().map(|(row, _)| (row.transfer.id, row)).collect();
        let states = ids
            .iter()
            .map(|id| match (self.state.scheduled(*id), rows.get(id)) {
                (Some(scheduled), _) => IdState::Scheduled(scheduled.transfer.timestamp),
                (_, Some(row)) if row.kind == RowKind::Burnt => IdState::Failed(row.reason()),
                (_, Some(row)) => IdState::Applied(row.transfer.timestamp),
                _ => IdState::Unused,
            });
        Ok(states.collect())
    }

    fn visit_history(
        &mut self,
        query: &HistoryQuery,
        visit: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        self.history_requests += 1;
        self.applied_transfers(|transfer| query.matches(transfer))
            .for_each(visit);
        Ok(())
    }

    fn visit_histories(
        &mut self,
        query: &HistoryQuery,
        key: HistoryKey,
        values: &[u128],
        visit: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        self.history_requests += 1;
        let values: HashSet<u128> = values.iter().copied().collect();
        self.applied_transfers(|transfer| {
            query.matches(transfer) && values.contains(&key.value_of(transfer))
        })
        .for_each(visit);
        Ok(())
    }

    fn visit_scheduled(
        &mut self,
        account: Option<AccountId>,
        visit: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        let scheduled = self.scheduled_transfers().into_iter();
        scheduled
            .filter(|stored| account.is_none_or(|account| involves_account(&stored.transfer, account)))
            .for_each(visit);
        Ok(())
    }

    fn latest_transfers(
        &mut self,
        account: AccountId,
        limit: usize,
    ) -> Result<Vec<StoredTransfer>, PortError> {
        let all: Vec<_> = self
            .applied_transfers(|transfer| involves_account(transfer, account))
            .collect();
        Ok(all.into_iter().rev().take(limit).collect())
    }

    /// Imports into this ledger cannot overlap.
    fn lock(&mut self, _: &[u16]) -> Result<(), PortError> {
        Ok(())
    }

    fn unlock(&mut self) {}

    fn ledger_descriptions(&mut self) -> Result<Vec<LedgerDescription>, PortError> {
        Ok(self.state.descriptions().cloned().collect())
    }

    fn describe_ledger(
        &mut self,
        description: &LedgerDescription,
    ) -> Result<DescribeLedgerResult, PortError> {
        let outcome = self.apply(CommandBody::DescribeLedger(description.clone()))?;
        outcome
            .described
            .ok_or_else(|| PortError::new("no response", false))
    }
}

impl StatementPort for MemoryLedger {
    fn account(&mut self, id: AccountId) -> Result<Option<Account>, PortError> {
        Ok(self.state.account(id).map(|(_, account)| *account))
    }

    fn balances_at(&mut self, id: AccountId, at: TimestampNs) -> Result<BalanceReading, PortError> {
        self.book_concurrent_transfer();
        let rows = self
            .rows
            .iter()
            .filter(|(row, _)| row.kind != RowKind::Burnt && row.transfer.timestamp <= at);
        Ok(rows
            .filter_map(|(row, _)| {
                let balances = if row.transfer.debit_account_id == id {
                    row.debit_balances
                } else if row.transfer.credit_account_id == id {
                    row.credit_balances
                } else {
                    return None;
                };
                Some(BalanceReading {
                    balances,
                    timestamp: row.transfer.timestamp,
                })
            })
            .next_back()
            .unwrap_or_default())
    }

    fn entries(
        &mut self,
        id: AccountId,
        from: TimestampNs,
        to: TimestampNs,
        after: Option<RowNumber>,
    ) -> Result<EntryPage, PortError> {
        self.book_concurrent_transfer();
        let rows: Vec<EntryRow> = self
            .rows
            .iter()
            .enumerate()
            .filter(|(number, _)| after.is_none_or(|after| *number as u64 > after.0))
            .filter(|(_, (row, _))| {
                let transfer = &row.transfer;
                row.kind != RowKind::Burnt
                    && (transfer.debit_account_id == id || transfer.credit_account_id == id)
                    && (from..=to).contains(&transfer.timestamp)
            })
            .take(self.page_size)
            .map(|(number, (row, metadata))| EntryRow {
                pooled_in: None,
                number: RowNumber(number as u64),
                kind: row.kind,
                transfer: row.transfer,
                metadata: metadata
                    .clone()
                    .map(|bytes| String::from_utf8(bytes).expect("the metadata is UTF-8")),
            })
            .collect();
        let next = if rows.len() == self.page_size {
            rows.last().map(|row| row.number)
        } else {
            None
        };
        Ok(EntryPage {
            rows,
            next_cursor: next,
        })
    }
}

/// The one account of [`MAPPING`] that may be overdrawn.
pub const OVERDRAFT_ACCOUNT: &str = "KZ269989999999999999";

pub const MAPPING: &str = r#"
overdraft = ["KZ269989999999999999"]

[bank]
name = "Tulpar Bank"
bics = ["TULPKZKA"]

[opening]
account = "OPENING-EQUITY"
code = 3900

[transfer_codes]
payment = 1
opening = 2
purpose = { SALA = 11 }

[[currency]]
code = "EUR"

[[currency]]
code = "JPY"

[[currency]]
code = "KWD"

[[own]]
iban_prefix = "KZ??998"
code = 2010
flags = ["debits_must_not_exceed_credits"]
per_currency = true
opened_by_payments = true

[[own]]
scheme = "CUST"
id_prefix = ""
code = 2020
currencies = ["EUR"]
opened_by_payments = true

[[clearing]]
agent = "DEUT"
currency = "EUR"
account = "DEUT-EUR"
code = 1110

[[clearing]]
account = "CORRESPONDENTS"
code = 1100

[[clearing]]
iban_prefix = "GB"
account = "LONDON"
code = 1120
"#;

pub fn mapping() -> Mapping {
    Mapping::parse(MAPPING, "mapping.toml").expect("the mapping is valid")
}

pub fn no_progress() -> impl FnMut(Progress) {
    |_| {}
}

/// An IBAN at this bank.
pub fn own_iban(number: u64) -> String {
    payments::make_iban("KZ", &format!("998{number:013}"))
}

/// An IBAN at another bank.
pub fn foreign_iban(number: u64) -> String {
    payments::make_iban("DE", &format!("37040044{number:010}"))
}

/// Import options at the ledger's current time that book future-dated payments immediately.
pub fn import_options(ledger: &MemoryLedger) -> ImportOptions {
    ImportOptions {
        future_payments: FuturePaymentPolicy::Book,
        ..ImportOptions::new(ledger.time())
    }
}

pub fn import_payments(
    mapping: &Mapping,
    file: &Initiation,
    ledger: &mut MemoryLedger,
) -> Result<ImportReport, ImportFailure> {
    payments::import_collecting(
        mapping,
        &import_options(ledger),
        &mut file.clone(),
        ledger,
        &mut no_progress(),
    )
}

/// Imports a file whose suspected duplicates an operator has confirmed after a dry run.
pub fn import_confirmed(mapping: &Mapping, file: &Initiation, ledger: &mut MemoryLedger) -> ImportReport {
    let mut options = import_options(ledger);
    let import = |options: &_, ledger: &mut dyn LedgerPort| {
        payments::import_collecting(mapping, options, &mut file.clone(), ledger, &mut no_progress()).unwrap()
    };
    let code = import(&options, &mut payments::DryRun::new(ledger, options.now)).confirmation_code;
    options
        .confirmations
        .push(payments::Confirmation { code, rows: None });
    import(&options, ledger)
}

pub fn import_xml_confirmed(ledger: &mut MemoryLedger, xml: &str) -> ImportReport {
    let file = payments::read_pain001(xml.as_bytes(), &mut no_progress()).unwrap();
    import_confirmed(&mapping(), &file, ledger)
}

pub fn import_xml(ledger: &mut MemoryLedger, xml: &str) -> Result<ImportReport, PaymentsError> {
    let file = payments::read_pain001(xml.as_bytes(), &mut no_progress())?;
    Ok(import_payments(&mapping(), &file, ledger)?)
}

/// Puts money on accounts: `(account, currency, amount)`.
pub fn fund(ledger: &mut MemoryLedger, balances: &[(&str, &str, &str)]) {
    let mut csv = String::from("account,currency,amount\n");
    for (account, currency, amount) in balances {
        csv.push_str(&format!("{account},{currency},{amount}\n"));
    }
    let reports = payments::import_opening_balances(
        csv.as_bytes(),
        &mapping(),
        ledger,
        &mut no_progress(),
        &mut Vec::new(),
    )
    .expect("the file parses");
    for report in reports {
        assert!(report.outcome.is_settled(), "{report:?}");
    }
}

/// One payment for [`pain001`].
#[derive(Clone)]
pub struct TestPayment {
    pub id: String,
    pub amount: String,
    pub currency: String,
    pub creditor: String,
    pub bic: Option<String>,
    pub extra_xml: String,
}

pub fn test_payment(id: &str, amount: &str, currency: &str, creditor: &str) -> TestPayment {
    TestPayment {
        id: id.to_owned(),
        amount: amount.to_owned(),
        currency: currency.to_owned(),
        creditor: creditor.to_owned(),
        bic: None,
        extra_xml: String::new(),
    }
}

/// Builds a pain.001.001.09 with one `PmtInf` for the debtor and no control totals.
pub fn pain001(message: &str, debtor: &str, payments: &[TestPayment]) -> String {
    let mut xml = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
         <Document xmlns=\"urn:iso:std:iso:20022:tech:xsd:pain.001.001.09\"><CstmrCdtTrfInitn>\n\
         <GrpHdr><MsgId>{message}</MsgId><CreDtTm>2026-11-22T10:00:00</CreDtTm><InitgPty><Nm>Steppe Co</Nm></InitgPty></GrpHdr>\n\
         <PmtInf><PmtInfId>P1</PmtInfId><PmtMtd>TRF</PmtMtd><ReqdExctnDt><Dt>2026-11-22</Dt></ReqdExctnDt>\n\
         <Dbtr><Nm>Steppe Co</Nm></Dbtr><DbtrAcct><Id><IBAN>{debtor}</IBAN></Id></DbtrAcct>\n"
    );
    for payment in payments {
        let agent = payment.bic.as_ref().map_or(String::new(), |bic| {
            format!("<CdtrAgt><FinInstnId><BICFI>{bic}</BICFI></FinInstnId></CdtrAgt>")
        });
        xml.push_str(&format!(
            "<CdtTrfTxInf><PmtId><EndToEndId>{}</EndToEndId></PmtId>\
             <Amt><InstdAmt Ccy=\"{}\">{}</InstdAmt></Amt>{agent}<Cdtr><Nm>Creditor</Nm></Cdtr>\
             <CdtrAcct><Id><IBAN>{}</IBAN></Id></CdtrAcct>{}</CdtTrfTxInf>\n",
            payment.id, payment.currency, payment.amount, payment.creditor, payment.extra_xml
        ));
    }
    xml.push_str("</PmtInf></CstmrCdtTrfInitn></Document>\n");
    xml
}

/// Returns a short status for each payment, in order: `ACSC` if it was booked, `again` if an earlier import
/// booked it, its reason codes joined by `+` if it was rejected, `PDNG` if its outcome is unknown, or its
/// date if it is not due yet.
pub fn statuses(report: &ImportReport) -> Vec<String> {
    let payments = report.batches.iter().flat_map(|batch| &batch.payments);
    payments
        .map(|payment| match &payment.outcome {
            payments::Outcome::Refused(issues) => {
                assert!(!issues.is_empty(), "a refusal without a reason: {payment:?}");
                issues
                    .iter()
                    .map(|issue| issue.reason.code())
                    .collect::<Vec<_>>()
                    .join("+")
            }
            payments::Outcome::Settled => "ACSC".to_owned(),
            payments::Outcome::AlreadySettled => "again".to_owned(),
            payments::Outcome::Pending | payments::Outcome::Waiting => "PDNG".to_owned(),
            payments::Outcome::AlreadyScheduled(date) => format!("again {date}"),
            payments::Outcome::NotDue(date) | payments::Outcome::Scheduled(date) => date.to_string(),
        })
        .collect()
}
