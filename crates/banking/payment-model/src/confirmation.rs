//! An operator's approval to pay rows that duplicate detection has held back.

use crate::SuspicionKind;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// Written as `3,5-9@1a2b3c4d` or `all@1a2b3c4d`: positions in a file, and the code that a dry run prints for
/// that file. The code changes with the file's payments, so a confirmation applies only to the rows that were
/// reviewed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Confirmation {
    pub code: u32,
    /// `None` means all suspected duplicates. Changed and cancelled rows must be listed explicitly.
    pub rows: Option<Vec<RangeInclusive<u64>>>,
}

impl Confirmation {
    pub fn covers(&self, code: u32, row: u64, kind: SuspicionKind) -> bool {
        let is_listed = |rows: &Vec<RangeInclusive<u64>>| rows.iter().any(|rows| rows.contains(&row));
        self.code == code
            && self
                .rows
                .as_ref()
                .map_or(kind == SuspicionKind::Duplicate, is_listed)
    }
}

impl FromStr for Confirmation {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let range = |text: &str| {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            Some(first.trim().parse().ok()?..=last.trim().parse().ok()?)
                .filter(|rows| !rows.is_empty() && *rows.start() > 0)
        };
        let parse = || {
            let (rows, code) = text.trim().split_once('@')?;
            let rows = match rows {
                "all" => None,
                _ => Some(rows.split(',').map(range).collect::<Option<_>>()?),
            };
            Some(Self {
                code: u32::from_str_radix(code, 16).ok()?,
                rows,
            })
        };
        parse().ok_or(
            "expected 3,5-9@CODE or all@CODE, with the payment numbers and the code that --dry-run prints",
        )
    }
}
