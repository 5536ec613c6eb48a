//! Writes status reports and statements.

pub(crate) mod iso20022;
pub(crate) mod pain002;
pub(crate) mod spool;
pub(crate) mod statement;
pub(crate) mod xml_writer;

pub use pain002::{BatchOutcome, GroupOutcome, StatusReportHeader, StatusReportWriter, write_status_report};
pub use spool::StatusReportSpool;
pub use statement::{
    Direction, PeriodError, StatementFormat, StatementPeriod, StatementRequest, StatementSummary,
    write_statement, write_statement_in_zone,
};
