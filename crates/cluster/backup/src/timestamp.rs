//! Formats ledger timestamps.

use ledger::TimestampNs;

/// Formats a timestamp as RFC 3339.
pub fn format_timestamp(at: TimestampNs) -> String {
    jiff::Timestamp::from_nanosecond(at.0.into()).map_or_else(|_| at.0.to_string(), |at| at.to_string())
}
