//! Buffers the batches of a status report, which cannot be written until the totals in its header are known.
//!
//! They are spooled to temporary files, so memory use does not grow with the number of payments.

use crate::booking::ReportSink;
use crate::reports::pain002::{version_for, write_batch_head, write_payment};
use crate::reports::xml_writer::XmlWriter;
use crate::reports::{StatusReportHeader, StatusReportWriter};
use payment_model::{BatchReport, ImportReport, PaymentReport, PaymentsError};
use std::io::{self, BufWriter, Seek, Write};
use tempfile::SpooledTempFile;

/// The element path of a batch, which contains its payments.
const BATCH_PATH: [&str; 3] = ["Document", "CstmrPmtStsRpt", "OrgnlPmtInfAndSts"];
/// Spooled XML larger than this is spilled to disk.
const MEMORY_BYTES_MAX: usize = 256 << 10;

type SpooledXml = XmlWriter<BufWriter<SpooledTempFile>>;

fn new_spooled_xml(path: &[&'static str]) -> SpooledXml {
    XmlWriter::new_fragment(BufWriter::new(SpooledTempFile::new(MEMORY_BYTES_MAX)), path)
}

fn flush_and_rewind(xml: &mut SpooledXml) -> io::Result<&mut SpooledTempFile> {
    xml.output().flush()?;
    let file = xml.output().get_mut();
    file.rewind()?;
    Ok(file)
}

/// Collects import outcomes for a status report.
pub struct StatusReportSpool {
    version: u8,
    batches: SpooledXml,
    /// The payments of the current batch.
    payments: SpooledXml,
}

impl Default for StatusReportSpool {
    fn default() -> Self {
        Self {
            version: 0,
            batches: new_spooled_xml(&BATCH_PATH[..2]),
            payments: new_spooled_xml(&BATCH_PATH),
        }
    }
}

impl StatusReportSpool {
    /// Writes the whole report.
    ///
    /// # Errors
    /// Fails if reading or writing fails.
    pub fn write<W: Write>(
        mut self,
        report: &ImportReport,
        header: &StatusReportHeader,
        out: W,
    ) -> Result<W, PaymentsError> {
        let mut writer = StatusReportWriter::begin(out, header, &report.into())?;
        writer.copy_batches(flush_and_rewind(&mut self.batches)?)?;
        writer.finish()
    }
}

impl ReportSink for StatusReportSpool {
    fn begin(&mut self, report: &ImportReport) {
        self.version = version_for(report.source);
    }

    fn add_payment(&mut self, payment: PaymentReport) -> Result<(), PaymentsError> {
        write_payment(&mut self.payments, &payment, self.version)
    }

    fn end_batch(&mut self, batch: BatchReport) -> Result<(), PaymentsError> {
        write_batch_head(&mut self.batches, &(&batch).into())?;
        let payments = flush_and_rewind(&mut self.payments)?;
        // `io::copy` would flush the destination for every batch.
        let mut buffer = [0; 8 << 10];
        while let length @ 1.. = io::Read::read(payments, &mut buffer)? {
            self.batches.output().write_all(&buffer[..length])?;
        }
        self.payments = new_spooled_xml(&BATCH_PATH);
        Ok(self.batches.close()?)
    }
}
