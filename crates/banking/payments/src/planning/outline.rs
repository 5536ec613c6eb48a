//! The first pass over a file: checks its counts and totals, and collects what the later passes need in
//! advance.

use crate::planning::branches::BranchOwners;
use crate::planning::directory_reader::DirectoryReader;
use crate::planning::identity::hash;
use crate::planning::plan;
use crate::planning::sorter::{SortedRecords, Sorter};
use ledger::{AccountId, LedgerId};
use payment_model::calendar::{Calendar, Day};
use payment_model::sums::ControlTotals;
use payment_model::uetr::uetr_reference;
use payment_model::{
    BankMatch, Batch, Initiation, Issue, Mapping, PaymentFile, PaymentsError, Reason, SourceFormat,
    VisitedPayment, WalkEvent,
};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::io;

/// Debtors share this many import locks. Two files that share a lock are imported one after the other.
const LOCK_COUNT: u64 = 4_096;
/// Message ids and UETRs share this many further locks, because a corrected file may have another debtor. All locks
/// together fit into one request.
const REFERENCE_LOCK_COUNT: u64 = 4_000;
/// The day value of an undated row.
const UNDATED: u64 = u64::MAX;

fn reference_lock(reference: u64) -> u16 {
    (LOCK_COUNT + reference % REFERENCE_LOCK_COUNT) as u16
}

fn message_lock(id: &str) -> Option<u16> {
    (!id.is_empty()).then(|| reference_lock(payment_model::file_reference("lock", id)))
}

pub(crate) struct FileOutline {
    /// The file without its batches. Its issues include mismatched counts and totals.
    pub(crate) file: Initiation,
    pub(crate) row_count: u64,
    /// The day assigned to undated rows.
    pub(crate) undated_day: Day,
    /// Ties a confirmation to this file.
    pub(crate) confirmation_code: u32,
    pub(crate) lock_keys: Vec<u16>,
    pub(crate) branches: BranchOwners,
    /// The issues of the pain.001 batches that have any, by index. Some are known only at the end of a batch.
    issues_by_batch: BTreeMap<usize, Vec<Issue>>,
    /// One record for each row that repeats an earlier row's references: its position, its rank among the
    /// rows that also have the same content, and the line of the first of those.
    pub(crate) repeated_rows: SortedRecords<3>,
    /// Records of debited account (two words), ledger and day.
    debit_records: SortedRecords<4>,
}

/// The rows that debit one account.
pub(crate) struct AccountDebits {
    pub(crate) account: AccountId,
    pub(crate) ledger: LedgerId,
    pub(crate) dates: BTreeSet<Day>,
    pub(crate) has_undated: bool,
}

#[derive(Default)]
struct OutlineBuilder {
    file_sums: ControlTotals,
    batch_sums: ControlTotals,
    content_hash: u64,
    lock_keys: BTreeSet<u16>,
    branches: BranchOwners,
    batch_id_hashes: HashSet<u64>,
    issues_by_batch: BTreeMap<usize, Vec<Issue>>,
    /// Two records per row, each with its position and line: one keyed by a hash of the references alone, and
    /// one by a hash of the references and the content.
    row_keys: Sorter<4>,
    debit_records: Sorter<4>,
    /// The currency of the previous row of this batch.
    previous_currency: Option<String>,
}

impl OutlineBuilder {
    fn add_row(
        &mut self,
        mapping: &Mapping,
        calendar: &Calendar,
        is_csv: bool,
        visited: &VisitedPayment<'_>,
    ) {
        let VisitedPayment {
            batch,
            payment,
            index,
            ..
        } = visited;
        self.file_sums.add(payment);
        self.batch_sums.add(payment);
        let due = batch.execution_date.and_then(|stated| calendar.due_time(stated));
        let currency = payment
            .currency
            .as_deref()
            .and_then(|code| mapping.currency(code));
        let amount = currency
            .and_then(|currency| Some((payment.amount?.to_minor(currency.scale).ok()?, currency.ledger)));
        let creditor = &payment.creditor_account;
        let proxy = creditor
            .proxy
            .as_ref()
            .filter(|_| creditor.account.is_none())
            .map(|proxy| &proxy.id);
        // Ranks are hashed into ids, so the "execute immediately" date must count as a date here, as in
        // earlier releases.
        let day = batch.execution_date.map(|stated| stated.date);
        let undated_remittance = day.is_none().then_some(&payment.remittance);
        let reference_hash = hash(&plan::payment_key(is_csv, batch, payment, *index));
        let row_hash = hash(&(
            reference_hash,
            &batch.debtor_account.account,
            &creditor.account,
            proxy,
            amount,
            day,
            undated_remittance,
        ));
        self.content_hash = hash(&(self.content_hash, row_hash));
        self.row_keys
            .push([reference_hash, 0, self.file_sums.count, payment.line]);
        self.row_keys
            .push([row_hash, 1, self.file_sums.count, payment.line]);
        let Some(currency) = currency else { return };
        self.branches.add_row(mapping, batch, payment, currency);
        if let Some(reference) = payment.uetr.as_deref().and_then(uetr_reference) {
            self.lock_keys.insert(reference_lock(reference as u64));
        }
        if self.previous_currency == payment.currency {
            return;
        }
        self.previous_currency.clone_from(&payment.currency);
        if let Some(account) = plan::debited_account(mapping, batch, currency) {
            let debtor = batch
                .debtor_account
                .account
                .as_ref()
                .map(ToString::to_string)
                .unwrap_or_default();
            self.lock_keys
                .insert((payment_model::file_reference("lock", &debtor) % LOCK_COUNT) as u16);
            let day = due
                .and(batch.execution_date)
                .map_or(UNDATED, |stated| Day::from_date(stated.date).0.into());
            self.debit_records.push([
                (account.0 >> 64) as u64,
                account.0 as u64,
                currency.ledger.0.into(),
                day,
            ]);
        }
    }

    fn end_batch(&mut self, mapping: &Mapping, is_csv: bool, index: usize, batch: &Batch) {
        let sums = std::mem::take(&mut self.batch_sums);
        self.previous_currency = None;
        if is_csv {
            self.lock_keys.extend(message_lock(&batch.id));
            return;
        }
        let mut issues = batch_issues(mapping, batch, sums.check(batch.declared_totals, "PmtInf"));
        if !self.batch_id_hashes.insert(hash(&batch.id)) {
            let text = format!("PmtInfId {:?} appears twice in the file", batch.id);
            issues.push(issue(batch.line, "PmtInf/PmtInfId", Reason::Duplicate, text));
        }
        if !issues.is_empty() {
            self.issues_by_batch.insert(index, issues);
        }
    }
}

/// Sorts the row keys and derives [`FileOutline::repeats`] from them.
fn find_repeated_rows(row_keys: Sorter<4>) -> io::Result<SortedRecords<3>> {
    let (row_keys, mut repeats) = (row_keys.finish()?, Sorter::default());
    let mut row_keys = row_keys.reader()?;
    while let Some([key, has_content, _, first_line]) = row_keys.read()? {
        let mut rank = 0;
        while let Some([_, _, row, _]) = row_keys.next_with_key(key)? {
            rank += has_content;
            repeats.push([row, rank, first_line]);
        }
    }
    repeats.finish()
}

impl FileOutline {
    /// `directory` looks up the numbers on the way, which saves a pass over the file.
    pub(crate) fn read(
        mapping: &Mapping,
        calendar: &Calendar,
        file: &mut dyn PaymentFile,
        mut directory: Option<&mut DirectoryReader<'_>>,
    ) -> Result<Self, PaymentsError> {
        let (mut builder, is_csv) = (OutlineBuilder::default(), file.is_csv());
        let mut file = file.walk(&mut |event| {
            budget::checkpoint()?;
            match event {
                WalkEvent::Payment(visited) => {
                    if let Some(directory) = &mut directory {
                        directory.add_payment(mapping, &visited)?;
                    }
                    builder.add_row(mapping, calendar, is_csv, &visited);
                }
                WalkEvent::BatchEnd(index, batch) => builder.end_batch(mapping, is_csv, index, batch),
            }
            Ok(())
        })?;
        file.issues
            .extend(builder.file_sums.check(file.declared_totals, "GrpHdr"));
        if !is_csv {
            builder.lock_keys.extend(message_lock(&file.message_id));
        }
        Ok(Self {
            row_count: builder.file_sums.count,
            undated_day: Day::from_date(file.creation_date(calendar).unwrap_or(calendar.today())),
            confirmation_code: hash(&(builder.content_hash, &file.message_id)) as u32,
            lock_keys: builder.lock_keys.into_iter().collect(),
            branches: builder.branches,
            issues_by_batch: builder.issues_by_batch,
            repeated_rows: find_repeated_rows(builder.row_keys)?,
            debit_records: builder.debit_records.finish()?,
            file,
        })
    }

    /// Whether any row has a message id or a UETR.
    pub(crate) fn has_references(&self) -> bool {
        self.lock_keys.iter().any(|key| u64::from(*key) >= LOCK_COUNT)
    }

    /// Returns the issues that prevent all payments of a batch from being booked.
    pub(crate) fn issues_of_batch(&self, mapping: &Mapping, index: usize, batch: &Batch) -> Vec<Issue> {
        match self.file.source {
            SourceFormat::Csv => batch_issues(mapping, batch, Vec::new()),
            SourceFormat::Pain001(_) => self.issues_by_batch.get(&index).cloned().unwrap_or_default(),
        }
    }

    /// The accounts that the file debits, each once.
    pub(crate) fn debited_accounts(&self) -> impl Iterator<Item = io::Result<AccountDebits>> {
        let mut reader = None;
        let mut next = move || {
            budget::checkpoint()?;
            let reader = match &mut reader {
                Some(reader) => reader,
                None => reader.insert(self.debit_records.reader()?),
            };
            let Some(&[high, low, ledger, _]) = reader.peek() else {
                return Ok(None);
            };
            let account = AccountId(u128::from(high) << 64 | u128::from(low));
            let mut debits = AccountDebits {
                account,
                ledger: LedgerId(ledger as u32),
                dates: BTreeSet::new(),
                has_undated: false,
            };
            while let Some(&[.., day]) = reader.peek().filter(|words| words[..3] == [high, low, ledger]) {
                debits.has_undated |= day == UNDATED;
                debits.dates.extend(u32::try_from(day).map(Day));
                reader.read()?;
            }
            Ok(Some(debits))
        };
        std::iter::from_fn(move || next().transpose())
    }
}

fn issue(line: u64, path: &str, reason: Reason, text: String) -> Issue {
    Issue {
        line,
        path: path.to_owned(),
        reason,
        text,
    }
}

fn batch_issues(mapping: &Mapping, batch: &Batch, sum_issues: Vec<Issue>) -> Vec<Issue> {
    let mut issues = batch.issues.clone();
    issues.extend(sum_issues);
    let accepts_foreign = mapping.accepts_foreign_debtors();
    if mapping.match_bank(&batch.debtor_agent) == BankMatch::OtherBank && !accepts_foreign {
        let agent = &batch.debtor_agent;
        let bank = agent.bic.as_ref().or(agent.member_id.as_ref());
        let text = format!(
            "the debtor's bank is {}, which is not this bank",
            bank.map_or("", String::as_str)
        );
        issues.push(issue(batch.line, "PmtInf/DbtrAgt", Reason::DebtorAgent, text));
    }
    let already_reported = issues
        .iter()
        .any(|issue| issue.reason == Reason::InvalidDebtorAccount);
    let debtor_account = batch.debtor_account.account.as_ref();
    let text = match debtor_account.map(|account| (account, mapping.is_own(account))) {
        None if !already_reported => "the debtor's account is missing".to_owned(),
        Some((account, false)) if !accepts_foreign => format!("{account} is not an account of this bank"),
        _ => return issues,
    };
    let path = "PmtInf/DbtrAcct";
    issues.push(issue(batch.line, path, Reason::InvalidDebtorAccount, text));
    issues
}
