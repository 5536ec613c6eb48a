//! The later passes over a file: yields its rows in chunks of a few thousand, each with everything that is
//! known without the ledger.

use crate::planning::FuturePaymentPolicy;
use crate::planning::id_prefix::IdPrefix;
use crate::planning::identity::RowIdentity;
use crate::planning::options::ImportContext;
use crate::planning::outline::FileOutline;
use crate::planning::plan::{self, PaymentView, PlannedTransfer};
use ledger::TransferId;
use payment_model::calendar::DueTime;
use payment_model::outcome::rejected_outcome;
use payment_model::{
    Batch, BatchReport, Issue, Outcome, OutcomeCounts, Payment, PaymentFile, PaymentsError, Reason,
    SourceFormat, Suspicion, WalkEvent,
};
use std::sync::{Arc, mpsc};

/// The maximum number of rows in a chunk.
const CHUNK_ROWS: usize = 2_000;
/// A chunk ends early when its remittance texts reach this size.
const CHUNK_TEXT_BYTES: usize = 12 << 20;

/// A payment of the file.
pub(crate) struct PaymentRow {
    /// The row's position in the file, from 1.
    pub(crate) number: u64,
    pub(crate) batch: Arc<Batch>,
    /// The row's position in its batch, from 0.
    pub(crate) index_in_batch: usize,
    pub(crate) payment: Payment,
    /// Set as long as the row may still be booked.
    pub(crate) bookable: Option<BookableRow>,
    /// Set once the row's outcome is known.
    pub(crate) outcome: Option<Outcome>,
    /// The transfer id, if the row reached the ledger.
    pub(crate) transfer_id: Option<TransferId>,
    pub(crate) suspicion: Option<Suspicion>,
    /// The batch's report, if this is its last row.
    pub(crate) completed_batch: Option<BatchReport>,
}

/// A row that may be booked.
#[derive(Clone)]
pub(crate) struct BookableRow {
    pub(crate) plan: PlannedTransfer,
    pub(crate) identity: RowIdentity,
    /// The due time, if it is in the future and the import does not book the row early.
    pub(crate) future_due: Option<DueTime>,
}

impl BookableRow {
    /// Returns the lowest attempt whose id the row may use. A scheduled row never uses its primary id
    /// (attempt 0): another payer may derive the same id, and a cancellation would leave no record of whose
    /// it was.
    pub(crate) fn min_attempt(&self, context: &ImportContext<'_>) -> u32 {
        u32::from(
            self.future_due.is_some() && context.options.future_payments == FuturePaymentPolicy::Schedule,
        )
    }
}

impl PaymentRow {
    pub(crate) fn set_outcome(&mut self, outcome: Outcome) {
        self.outcome = Some(outcome);
        self.bookable = None;
    }

    pub(crate) fn refuse(&mut self, path: &str, reason: Reason, text: String) {
        self.set_outcome(rejected_outcome(self.payment.line, path, reason, text));
    }

    pub(crate) fn view<'a>(&'a self, outline: &'a FileOutline) -> PaymentView<'a> {
        PaymentView {
            file: &outline.file,
            batch: &self.batch,
            payment: &self.payment,
            index: self.index_in_batch,
        }
    }

    /// Plans the row's transfer, identity and due time. If an earlier row has the same references, `repeat`
    /// is this row's rank among the equal rows and the line of the first.
    fn plan(
        &self,
        context: &ImportContext<'_>,
        outline: &FileOutline,
        repeat: Option<(u64, u64)>,
    ) -> Result<BookableRow, Vec<Issue>> {
        let (view, calendar) = (self.view(outline), &context.calendar);
        let plan = plan::plan_transfer(context.mapping, view)?;
        let issue = |path: &str, reason, text| {
            vec![Issue {
                line: self.payment.line,
                path: path.to_owned(),
                reason,
                text,
            }]
        };
        let identity = RowIdentity::from_row(context.mapping, calendar, view);
        let mut identity =
            identity.ok_or_else(|| issue("amount", Reason::InvalidAmount, "is missing".to_owned()))?;
        identity.prefix = IdPrefix::of_debtor(plan.debit.number_state);
        if let Some((rank, first_line)) = repeat {
            // An `EndToEndId` is reused too often to be treated as unique.
            let references = &identity.attributes.references;
            let has_unique_reference = outline.file.source == SourceFormat::Csv
                || !references.instruction.is_empty()
                || !references.uetr.is_empty();
            if rank > 0 && has_unique_reference {
                return Err(issue(
                    "PmtId",
                    Reason::Duplicate,
                    format!("duplicates the id and content of the payment at line {first_line}"),
                ));
            }
            (identity.repeat_rank, identity.may_use_primary_id) = (rank, false);
        }
        let due = self
            .batch
            .execution_date
            .and_then(|stated| calendar.due_time(stated));
        let future_due = due.filter(|due| {
            due.at > calendar.now && context.options.future_payments != FuturePaymentPolicy::Book
        });
        Ok(BookableRow {
            plan,
            identity,
            future_due,
        })
    }
}

/// Visits all rows, in order. Another thread reads and plans the next chunk meanwhile.
pub(crate) fn for_each_chunk(
    context: &ImportContext<'_>,
    outline: &FileOutline,
    file: &mut dyn PaymentFile,
    visit: &mut dyn FnMut(Vec<PaymentRow>) -> Result<(), PaymentsError>,
) -> Result<(), PaymentsError> {
    if outline.row_count <= CHUNK_ROWS as u64 {
        return read_chunks(context, outline, file, visit);
    }
    std::thread::scope(|scope| {
        let (sender, chunks) = mpsc::sync_channel(0);
        // Sending fails only after `visit` has, whose error is the one that is returned.
        let mut send = move |chunk| {
            // Entering the scope again attributes the chunk to the request, without a checkpoint that could fail.
            budget::inherit(|| sender.send(chunk))()
                .map_err(|_| PaymentsError::Read(std::io::ErrorKind::BrokenPipe.into()))
        };
        let reader = scope.spawn(budget::inherit(move || {
            read_chunks(context, outline, file, &mut send)
        }));
        chunks.into_iter().try_for_each(visit)?;
        reader
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

fn read_chunks(
    context: &ImportContext<'_>,
    outline: &FileOutline,
    file: &mut dyn PaymentFile,
    visit: &mut dyn FnMut(Vec<PaymentRow>) -> Result<(), PaymentsError>,
) -> Result<(), PaymentsError> {
    let mut repeats = outline.repeated_rows.reader()?;
    let (mut chunk, mut text_bytes, mut number) = (Vec::<PaymentRow>::new(), 0, 0);
    let mut current_batch: Option<(Arc<Batch>, Vec<Issue>)> = None;
    file.walk(&mut |event| {
        let visited = match event {
            WalkEvent::Payment(visited) => visited,
            WalkEvent::BatchEnd(_, batch) => {
                if let (Some((_, issues)), Some(last_row)) = (current_batch.take(), chunk.last_mut()) {
                    let (id, declared) = (batch.id.clone(), batch.declared_totals);
                    last_row.completed_batch = Some(BatchReport {
                        id,
                        declared_totals: declared,
                        issues,
                        totals: OutcomeCounts::default(),
                        payments: Vec::new(),
                    });
                }
                return Ok(());
            }
        };
        if chunk.len() >= CHUNK_ROWS || text_bytes >= CHUNK_TEXT_BYTES {
            text_bytes = 0;
            visit(std::mem::replace(&mut chunk, Vec::with_capacity(CHUNK_ROWS)))?;
        }
        let (batch, batch_issues) = current_batch.get_or_insert_with(|| {
            (
                Arc::new(visited.batch.clone()),
                outline.issues_of_batch(context.mapping, visited.batch_index, visited.batch),
            )
        });
        number += 1;
        text_bytes += visited.payment.remittance.iter().map(String::len).sum::<usize>();
        let mut repeat = None;
        while let Some([_, rank, first_line]) = repeats.next_with_key(number)? {
            repeat = Some((rank, first_line));
        }
        let (batch, index, payment) = (batch.clone(), visited.index, visited.payment);
        let mut row = PaymentRow {
            number,
            batch,
            index_in_batch: index,
            payment,
            bookable: None,
            outcome: None,
            transfer_id: None,
            suspicion: None,
            completed_batch: None,
        };
        let planned = match [outline.file.issues.as_slice(), batch_issues].concat() {
            blocking_issues if blocking_issues.is_empty() => row.plan(context, outline, repeat),
            blocking_issues => Err([blocking_issues, row.payment.issues.clone()].concat()),
        };
        match planned {
            Ok(bookable) => row.bookable = Some(bookable),
            Err(issues) => row.set_outcome(Outcome::Refused(issues)),
        }
        chunk.push(row);
        Ok(())
    })?;
    visit(chunk)
}
