//! Page tokens. They are opaque to clients, versioned, and valid only for the kind of list that issued them.

use gateway::PageToken;
use ledger::{RowNumber, TimestampNs, TransferId};

/// The kind of item in a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Accounts,
    Transfers,
}

/// The number of results that a query returns if it has no limit.
pub const LIMIT_DEFAULT: u32 = 100;

pub const INVALID_PAGE_TOKEN: &str = "must be the next_page value from a previous query of the same kind";

/// The prefixes of row-based and timestamp-based tokens, in that order.
const fn prefixes(kind: Kind) -> [&'static str; 2] {
    match kind {
        Kind::Accounts => ["a1.", "a2."],
        Kind::Transfers => ["t1.", "t2."],
    }
}

pub fn format_token(kind: Kind, after: PageToken) -> String {
    match (after, prefixes(kind)) {
        (PageToken::Row(row), [prefix, _]) => format!("{prefix}{}", row.0),
        (PageToken::Time(time), [_, prefix]) => format!("{prefix}{}", time.0),
    }
}

pub fn parse(token: &str, kind: Kind) -> Option<PageToken> {
    let [row, time] = prefixes(kind).map(|prefix| {
        let number =
            crate::service::number::parse_decimal(token.strip_prefix(prefix)?, u128::from(u64::MAX)).ok()?;
        u64::try_from(number).ok()
    });
    row.map(|row| PageToken::Row(RowNumber(row)))
        .or(time.map(|time| PageToken::Time(TimestampNs(time))))
}

/// Parses a page token into the position to continue after.
pub(crate) fn parse_continuation(token: &str, kind: Kind) -> Result<PageToken, &'static str> {
    parse(token, kind).ok_or(INVALID_PAGE_TOKEN)
}

/// A token for the list of scheduled transfers, which is ordered by due time and id.
pub fn format_scheduled_token((due, id): (TimestampNs, TransferId)) -> String {
    format!("s1.{due}.{id}")
}

/// Parses a schedule token into the position to continue after.
pub(crate) fn parse_scheduled_token(token: &str) -> Result<(TimestampNs, TransferId), &'static str> {
    let parse = || {
        let (due, id) = token.strip_prefix("s1.")?.split_once('.')?;
        let due = crate::service::number::parse_decimal(due, u128::from(u64::MAX)).ok()?;
        let id = crate::service::number::parse_decimal(id, u128::MAX).ok()?;
        Some((TimestampNs(u64::try_from(due).ok()?), TransferId(id)))
    };
    parse().ok_or(INVALID_PAGE_TOKEN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_valid_only_for_its_own_kind_of_list() {
        for after in [
            PageToken::Row(RowNumber(u64::MAX)),
            PageToken::Time(TimestampNs(7)),
        ] {
            let token = format_token(Kind::Accounts, after);
            assert_eq!(parse(&token, Kind::Accounts), Some(after));
            assert_eq!(parse(&token, Kind::Transfers), None);
        }
        for bad in ["", "a1.", "a3.1", "a1.-1", "a1.01", "a1.18446744073709551616"] {
            assert_eq!(parse(bad, Kind::Accounts), None, "{bad}");
        }
    }

    #[test]
    fn a_schedule_token_round_trips_due_time_and_id() {
        let position = (TimestampNs(u64::MAX), TransferId(u128::MAX));
        assert_eq!(
            parse_scheduled_token(&format_scheduled_token(position)),
            Ok(position)
        );
        for bad in ["", "s1.", "s1.5", "s1.5.", "t1.5", "s1.18446744073709551616.1"] {
            assert_eq!(parse_scheduled_token(bad), Err(INVALID_PAGE_TOKEN), "{bad}");
        }
    }
}
