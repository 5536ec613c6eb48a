//! Plans or pays an uploaded file. Everything here blocks, and runs on a worker thread.

use crate::gateway_port::GatewayPort;
use crate::payment_files::views::{count_outcomes, file_outcome, payments_of, receipt_entry};
use api::error::ApiError;
use api::service::call::Call;
use api_types::payment_files::PaymentFileOutcome;
use api_types::values::Decimal;
use aws_lc_rs::digest::{SHA256, digest};
use axum::body::Bytes;
use gateway::{Receipt, ReceiptEntry, UploadStatus};
use payments::{
    DryRun, ImportFailure, ImportOptions, ImportReport, Mapping, PaymentFile, PaymentsError,
    StatusReportHeader, WalkEvent, import_collecting, open_payments_from_bytes, write_status_report,
};
use std::collections::BTreeMap;
use std::time::Instant;

/// Bounds the size of a response and of a receipt.
const PAYMENTS_MAX: u32 = 100_000;
/// An import starts over when it loses its locks.
const ATTEMPTS_MAX: usize = 3;

/// A file with everything that its import needs.
pub(super) struct Upload {
    pub file: Bytes,
    pub mapping: Mapping,
    pub options: ImportOptions,
    pub port: GatewayPort,
    pub call: Call,
}

impl Upload {
    /// What the import would do.
    pub(super) fn plan(mut self) -> Result<PaymentFileOutcome, ApiError> {
        let (mut file, _) = self.open()?;
        Ok(file_outcome(&self.dry_run(file.as_mut())?))
    }

    /// Imports the file, and stores its receipt before and after.
    pub(super) fn pay(mut self, with_status_report: bool) -> Result<PaymentFileOutcome, ApiError> {
        let (mut file, payment_count) = self.open()?;
        let sha256 = data_encoding::HEXLOWER.encode(digest(&SHA256, &self.file).as_ref());
        self.port.plan = self.port.has_amount_rules().then(Vec::new);
        if !self.options.confirmations.is_empty() || self.port.plan.is_some() {
            self.dry_run(file.as_mut())?;
        }
        budget::begin_changes()?;
        self.port.check_plan(sha256.clone())?;
        let (id, started_at) = (u128::from(rand::random::<u64>()), self.port.now().0);
        let time_left = self.call.deadline.saturating_duration_since(Instant::now());
        let mut receipt = Receipt {
            status: UploadStatus::Running,
            actor: self.call.caller.actor_id().0,
            started_at,
            deadline_at: started_at + time_left.as_nanos() as u64,
            is_csv: file.is_csv(),
            sha256,
            payment_count,
            counts: BTreeMap::new(),
            waiting: Vec::new(),
        };
        self.put_receipt(id, receipt.clone(), Vec::new())?;
        let result = self.import(file.as_mut());
        let report = result
            .as_ref()
            .map_or_else(|failure| failure.report.as_deref(), Some);
        receipt.status = match result {
            Ok(_) => UploadStatus::Complete,
            Err(_) if self.port.may_have_booked => UploadStatus::Interrupted,
            Err(_) => UploadStatus::Failed,
        };
        let report = report.filter(|_| receipt.status != UploadStatus::Failed);
        receipt.counts = report.map(count_outcomes).unwrap_or_default();
        let waiting = report
            .into_iter()
            .flat_map(payments_of)
            .filter(|it| it.outcome == payments::Outcome::Waiting);
        receipt.waiting = waiting.filter_map(|it| Some(it.transfer_id?.0)).collect();
        let entries = report.into_iter().flat_map(payments_of).map(receipt_entry);
        let stored = self.put_receipt(id, receipt, entries.collect());
        let result = result.map_err(|failure| self.port.to_api_error(&failure.error));
        let report = result
            .and_then(|report| stored.map(|()| report))
            .map_err(|cause| match self.port.may_have_booked {
                true => ApiError::UploadInterrupted {
                    receipt_id: id,
                    cause: cause.code(),
                },
                false => cause,
            })?;
        let status_report = with_status_report
            .then(|| self.status_report(&report))
            .transpose()?;
        Ok(PaymentFileOutcome {
            receipt_id: Some(Decimal(id)),
            status_report,
            ..file_outcome(&report)
        })
    }

    /// Reads the whole file once, so that a damaged one leaves no receipt. Returns its number of payments too.
    fn open(&self) -> Result<(Box<dyn PaymentFile>, u32), ApiError> {
        let invalid = |error: PaymentsError| ApiError::from(&error);
        let mut file = open_payments_from_bytes(self.file.to_vec(), &self.mapping).map_err(invalid)?;
        let mut count = 0;
        file.walk(&mut |event| {
            count += u32::from(matches!(event, WalkEvent::Payment(_)));
            match count > PAYMENTS_MAX {
                true => Err(PaymentsError::Content(payments::LocatedError::new(
                    0,
                    "",
                    "too many payments",
                ))),
                false => Ok(()),
            }
        })
        .map_err(|error| match count > PAYMENTS_MAX {
            true => ApiError::InvalidFile {
                detail: format!(
                    "the file has more than {PAYMENTS_MAX} payments; use `shanraq payment-file import`"
                ),
                line: None,
            },
            false => invalid(error),
        })?;
        Ok((file, count))
    }

    /// Also rejects a confirmation that does not fit the file, which would otherwise be silently ignored.
    fn dry_run(&mut self, file: &mut dyn PaymentFile) -> Result<ImportReport, ApiError> {
        let mut ledger = DryRun::new(&mut self.port, self.options.now);
        ledger.begin_last_file();
        let mut result = import_collecting(&self.mapping, &self.options, file, &mut ledger, &mut |_| ());
        if let Ok(report) = &mut result {
            report.notes.extend(ledger.take_announcements());
        }
        let report = result.map_err(|failure| self.port.to_api_error(&failure.error))?;
        for confirmation in &self.options.confirmations {
            let mut rows = confirmation.rows.iter().flatten();
            if confirmation.code != report.confirmation_code
                || rows.any(|rows| *rows.end() > report.totals.total())
            {
                return Err(ApiError::invalid_parameter(
                    "confirm",
                    "does not match this file; plan it again. Nothing was booked",
                ));
            }
        }
        Ok(report)
    }

    fn import(&mut self, file: &mut dyn PaymentFile) -> Result<ImportReport, ImportFailure> {
        let mut attempts = 1;
        loop {
            match import_collecting(&self.mapping, &self.options, file, &mut self.port, &mut |_| ()) {
                Err(ImportFailure {
                    error: PaymentsError::Port(error),
                    ..
                }) if error.is_lock_lost && attempts < ATTEMPTS_MAX => attempts += 1,
                result => return result,
            }
        }
    }

    fn put_receipt(&self, id: u128, receipt: Receipt, entries: Vec<ReceiptEntry>) -> Result<(), ApiError> {
        self.port
            .call_regardless(self.call.operation.action.name, |step| async move {
                step.gateway
                    .writes
                    .put_receipt(step.request(), id, &receipt, &entries)
                    .await
            })
    }

    fn status_report(&self, report: &ImportReport) -> Result<String, ApiError> {
        let created_at = self.port.now();
        let header = StatusReportHeader {
            message_id: format!("S{:x}", created_at.0),
            created_at,
            agent_bic: self.mapping.bank_bic().map(str::to_owned),
        };
        let xml = write_status_report(report, &header, Vec::new()).map_err(|error| ApiError::from(&error))?;
        Ok(String::from_utf8_lossy(&xml).into_owned())
    }
}
