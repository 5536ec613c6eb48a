//! A position in the events of one shard, and its text form.

use journal::{Block, BlockHash};
use ledger::{Height, TimestampNs};
use std::fmt;
use std::str::FromStr;

/// Where reading continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventCursor {
    /// After the last final block.
    Now,
    /// At the first event with this timestamp or a later one.
    Since(TimestampNs),
    /// After the events of a block up to a timestamp. The hash exposes a block that a restore or the loss of a
    /// region has replaced.
    After {
        height: Height,
        timestamp: TimestampNs,
        hash_prefix: u64,
    },
}

/// The timestamp of a cursor that has passed its whole block.
pub(crate) const END_OF_BLOCK: TimestampNs = TimestampNs(u64::MAX);

/// Marks the timestamp of a cursor that lies between a row's own event and the event about its order.
const BEFORE_ORDER_EVENT: u64 = 1 << 63;

/// Marks the timestamp of a cursor that lies between the event about the accounts that a row closed and the row's own event.
const BEFORE_ROW_EVENT: u64 = 1 << 62;

pub(crate) fn hash_prefix(hash: &BlockHash) -> u64 {
    u64::from_be_bytes(*hash.0.first_chunk().expect("a hash has 32 bytes"))
}

impl EventCursor {
    pub const BEGINNING: Self = Self::Since(TimestampNs(0));

    pub(crate) fn after(block: &Block, timestamp: TimestampNs) -> Self {
        Self::After {
            height: block.height,
            timestamp,
            hash_prefix: hash_prefix(&block.hash),
        }
    }

    /// The position between the two events that precede this one and have its timestamp.
    pub(crate) fn before_order_event(mut self) -> Self {
        if let Self::After { timestamp, .. } = &mut self {
            timestamp.0 |= BEFORE_ORDER_EVENT;
        }
        self
    }

    /// The position just before the event of the row at which this cursor is.
    pub(crate) fn before_row_event(mut self) -> Self {
        if let Self::After { timestamp, .. } = &mut self {
            timestamp.0 = (timestamp.0 & !BEFORE_ORDER_EVENT) | BEFORE_ROW_EVENT;
        }
        self
    }

    /// Moves a cursor that lies after a row's own event and before that of its order to before all events of the row, and
    /// returns their timestamp.
    pub(crate) fn rewind_to_row(&mut self) -> Option<TimestampNs> {
        self.rewind(BEFORE_ORDER_EVENT)
    }

    /// The same for a cursor from [`Self::before_row_event`]. It must follow [`Self::rewind_to_row`].
    pub(crate) fn rewind_to_closing(&mut self) -> Option<TimestampNs> {
        self.rewind(BEFORE_ROW_EVENT)
    }

    fn rewind(&mut self, mark: u64) -> Option<TimestampNs> {
        match self {
            Self::After { timestamp, .. } if *timestamp != END_OF_BLOCK && timestamp.0 > mark => {
                let row = timestamp.0 - mark;
                timestamp.0 = row - 1;
                Some(TimestampNs(row))
            }
            _ => None,
        }
    }
}

impl fmt::Display for EventCursor {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Now => out.write_str("now"),
            Self::Since(timestamp) => write!(out, "t{:016x}", timestamp.0),
            Self::After {
                height,
                timestamp,
                hash_prefix,
            } => write!(out, "b{:x}-{:x}-{hash_prefix:016x}", height.0, timestamp.0),
        }
    }
}

impl FromStr for EventCursor {
    type Err = ();

    /// Accepts only what `Display` writes, so that a truncated cursor is not taken for another position.
    fn from_str(text: &str) -> Result<Self, ()> {
        let number = |digits| u64::from_str_radix(digits, 16).map_err(drop);
        let (kind, rest) = text.split_at_checked(1).ok_or(())?;
        let cursor = match (kind, &rest.splitn(4, '-').collect::<Vec<_>>()[..]) {
            ("t", [timestamp]) => Self::Since(TimestampNs(number(timestamp)?)),
            ("b", [height, timestamp, hash]) if *height != "0" => Self::After {
                height: Height(number(height)?),
                timestamp: TimestampNs(number(timestamp)?),
                hash_prefix: number(hash)?,
            },
            _ => Self::Now,
        };
        (cursor.to_string() == text).then_some(cursor).ok_or(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_cursors_parse() {
        for text in ["now", "t000000000000018f", "b1-ffffffffffffffff-00000000000000a1"] {
            assert_eq!(text.parse::<EventCursor>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "é",
            "no",
            "t",
            "t18f",
            "b1-5-00a1",
            "b0-5-00000000000000a1",
            "b1-5",
        ] {
            assert_eq!(text.parse::<EventCursor>(), Err(()), "{text}");
        }
    }
}
