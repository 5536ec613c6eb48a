//! Finds the rows of a file that the ledger already has. It writes nothing.

use crate::planning::corrected_rows::CorrectedRows;
use crate::planning::findings::Findings;
use crate::planning::fingerprint::Fingerprint;
use crate::planning::options::ImportContext;
use crate::planning::outline::FileOutline;
use crate::planning::resolve::{Resolution, RowToResolve, resolve_ids};
use crate::planning::sorter::SortedRecords;
use crate::planning::{cancellations, history, id_prefix, reversals, rows};
use payment_model::{LedgerPort, PaymentFile, PaymentsError, Progress, Stage};

/// Determines which rows the ledger already has, in any form. Read-only.
pub(crate) fn find_existing_payments(
    context: &ImportContext<'_>,
    outline: &mut FileOutline,
    file: &mut dyn PaymentFile,
    port: &mut dyn LedgerPort,
    progress: &mut dyn FnMut(Progress),
) -> Result<SortedRecords<5>, PaymentsError> {
    let mut findings = Findings::default();
    if !outline.file.issues.is_empty() {
        return Ok(findings.finish()?);
    }
    outline.branches.read_history(port)?;
    let (mut history, mut is_history_loaded) = (history::History::default(), false);
    let file_code = outline.confirmation_code;
    let mut corrected_rows = CorrectedRows::default();
    rows::for_each_chunk(context, outline, file, &mut |chunk| {
        budget::reserve(0)?;
        let bookable_rows = || {
            chunk
                .iter()
                .filter_map(|row| Some((row.number, row.bookable.as_ref()?)))
        };
        let candidates = bookable_rows().map(|(_, bookable)| RowToResolve {
            identity: &bookable.identity,
            min_attempt: bookable.min_attempt(context),
            file_code,
        });
        let mut resolutions = resolve_ids(context, &candidates.collect::<Vec<_>>(), port)?;
        if !is_history_loaded && resolutions.iter().any(|it| matches!(it, Resolution::Unused(_))) {
            history::load_transfers(context, outline, port, &mut history)?;
            is_history_loaded = true;
        }
        let bookables: Vec<_> = bookable_rows().map(|(_, bookable)| bookable).collect();
        history
            .schedule_ids
            .resolve(context, &bookables, &mut resolutions, port)?;
        id_prefix::check_unprefixed_ids(
            context,
            &mut history.schedule_ids,
            &bookables,
            &mut resolutions,
            file_code,
            port,
        )?;
        cancellations::check_markers(&bookables, &mut resolutions, port)?;
        for ((row_number, bookable), resolution) in bookable_rows().zip(resolutions) {
            let is_stored = matches!(resolution, Resolution::AlreadyStored(_));
            corrected_rows.add_row(row_number, &bookable.identity.attributes, is_stored);
            let mut own_transfer = Default::default();
            match resolution {
                Resolution::Unused(unused_id) => {
                    findings.record_unused_id(row_number, unused_id);
                    history
                        .corrections
                        .add_row(row_number, bookable, &context.calendar);
                }
                Resolution::AlreadyStored(transfer) => {
                    findings.record_own_transfer(row_number, transfer);
                    own_transfer = transfer;
                }
            }
            if !is_history_loaded || history.comparison.has_transfers() {
                let mut fingerprint = Fingerprint::new(
                    &bookable.identity.attributes,
                    bookable.identity.primary_id(),
                    outline.undated_day,
                    &context.calendar,
                );
                (fingerprint.row_number, fingerprint.transfer) = (row_number, own_transfer);
                history.comparison.add_row(fingerprint);
            }
        }
        progress(Progress {
            stage: Stage::Planning,
            done: chunk.last().map_or(0, |row| row.number),
            total: outline.row_count,
        });
        Ok(())
    })?;
    if !is_history_loaded {
        history::check_readable(context, outline, port)?;
    }
    if is_history_loaded {
        history.comparison.finish(&context.calendar, &mut findings)?;
        let claimed = findings.take_claimed()?;
        corrected_rows.finish(&claimed, &mut findings)?;
        reversals::check_claimed(port, &claimed, &mut findings)?;
        history
            .corrections
            .finish(context, port, &claimed, &mut findings)?;
    }
    Ok(findings.finish()?)
}
