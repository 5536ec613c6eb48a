//! Reduces a payment to a few hashes, so that millions of payments can be sorted and compared.

use crate::planning::identity::{PaymentAttributes, hash};
use ledger::{TimestampNs, Transfer, TransferId};
use payment_model::calendar::{Calendar, Day};
use payment_model::references::{References, without_leading_zeros};
use std::ops::RangeInclusive;

/// The ledger transfer that a row is matched with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct MatchedTransfer {
    pub(crate) id: TransferId,
    /// When it was booked, or is due.
    pub(crate) timestamp: TimestampNs,
    pub(crate) is_scheduled: bool,
}

impl MatchedTransfer {
    /// Timestamps never use the highest bit.
    const SCHEDULED_BIT: u64 = 1 << 63;

    pub(crate) fn new(transfer: &Transfer, is_scheduled: bool) -> Self {
        Self {
            id: transfer.id,
            timestamp: transfer.timestamp,
            is_scheduled,
        }
    }

    pub(crate) fn to_words(self) -> [u64; 3] {
        [
            (self.id.0 >> 64) as u64,
            self.id.0 as u64,
            self.timestamp.0 | if self.is_scheduled { Self::SCHEDULED_BIT } else { 0 },
        ]
    }

    pub(crate) fn from_words([high, low, timestamp]: [u64; 3]) -> Self {
        Self {
            id: TransferId(u128::from(high) << 64 | u128::from(low)),
            timestamp: TimestampNs(timestamp & !Self::SCHEDULED_BIT),
            is_scheduled: timestamp & Self::SCHEDULED_BIT != 0,
        }
    }
}

/// The day by which a payment is compared. Dated payments sort before undated ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ComparisonDay {
    pub(crate) is_undated: bool,
    pub(crate) day: Day,
}

impl ComparisonDay {
    /// The day of an open hold, which may be captured at any time. It sorts last.
    pub(crate) const ANY: Self = Self {
        is_undated: true,
        day: Day(u32::MAX),
    };

    /// The days that match this one, as disjoint ranges in ascending order.
    pub(crate) fn matching(self, calendar: &Calendar) -> [RangeInclusive<Self>; 3] {
        let range = |is_undated: bool| {
            let window = match self.is_undated || is_undated {
                true if self == Self::ANY => u32::MAX,
                true => calendar.undated_window_days,
                false => 0,
            };
            let at = |day: u32| Self {
                is_undated,
                day: Day(day.min(u32::MAX - 1)),
            };
            at(self.day.0.saturating_sub(window))..=at(self.day.0.saturating_add(window))
        };
        [range(false), range(true), Self::ANY..=Self::ANY]
    }

    pub(crate) fn to_word(self) -> u64 {
        u64::from(self.is_undated) << 32 | u64::from(self.day.0)
    }

    pub(crate) fn from_word(word: u64) -> Self {
        Self {
            is_undated: word >> 32 != 0,
            day: Day(word as u32),
        }
    }
}

/// The evidence that confirms a content match, strongest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Evidence {
    /// All references are equal, ignoring leading zeros. For an undated payment, the text is equal too.
    AllReferences,
    EndToEndIdAndText,
    Text,
}

/// The number of 64-bit words in an encoded fingerprint.
pub(crate) const FINGERPRINT_WORDS: usize = 15;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Fingerprint {
    pub(crate) content_hash: u64,
    /// A hash of the creditor in one half, and of the amount in the other.
    pub(crate) creditor_amount_hash: u64,
    pub(crate) comparison_day: ComparisonDay,
    /// One key for each kind of [`Evidence`].
    evidence_keys: [u64; 3],
    /// One key per reference, combined with the debtor. 0 means no reference.
    pub(crate) reference_keys: [u64; 3],
    /// The position of a row in its file, from 1.
    pub(crate) row_number: u64,
    /// For a transfer, the transfer itself. For a row, the transfer stored under the row's own id, if any.
    pub(crate) transfer: MatchedTransfer,
}

impl Fingerprint {
    /// `position_id` is the id that a pain.001 payment without references derives from its position in the
    /// message. `undated_day` is the day assigned to the undated rows of the imported file.
    pub(crate) fn new(
        facts: &PaymentAttributes,
        position_id: TransferId,
        undated_day: Day,
        calendar: &Calendar,
    ) -> Self {
        let References { message, uetr, .. } = &facts.references;
        let References {
            batch,
            instruction,
            end_to_end,
            ..
        } = &facts.references;
        let [batch, instruction, end_to_end] =
            [batch, instruction, end_to_end].map(|id| without_leading_zeros(id));
        let comparison_day = ComparisonDay {
            is_undated: facts.execution_date.is_none(),
            day: if facts.is_recent_undated_message(calendar) {
                undated_day
            } else {
                facts.comparison_date()
            },
        };
        let key_day = if comparison_day.is_undated
            && calendar.is_within_undated_window(comparison_day.day, undated_day)
        {
            undated_day
        } else {
            comparison_day.day
        };
        let content_hash = hash(&facts.content);
        let content_and_day = (content_hash, comparison_day.is_undated, key_day);
        let (text, no_text) = (facts.remittance.as_str(), "");
        let all_references = match message {
            None => [batch, instruction, end_to_end, ""],
            Some(_) => [batch, instruction, end_to_end, uetr],
        };
        let reference_key = |scope: &str, id: &str| match id {
            "" => 0,
            _ => hash(&(facts.content.debtor, scope, id)),
        };
        // In a message, `InstrId` is often just a counter, so it only distinguishes payments that share an
        // `EndToEndId`.
        let scope = if message.is_some() && !end_to_end.is_empty() {
            end_to_end
        } else {
            batch
        };
        let mut reference_keys = [
            reference_key(scope, instruction),
            reference_key("", end_to_end),
            reference_key("", uetr),
        ];
        if reference_keys == [0; 3] && message.is_some() {
            reference_keys[0] = hash(&(facts.content.debtor, position_id));
        }
        if reference_keys[0] == reference_keys[1] {
            reference_keys[1] = 0;
        }
        Self {
            content_hash,
            creditor_amount_hash: hash(&facts.content.creditor) << 32 | hash(&facts.content.amount) >> 32,
            comparison_day,
            evidence_keys: [
                hash(&(
                    content_and_day,
                    message,
                    all_references,
                    if comparison_day.is_undated { text } else { no_text },
                )),
                hash(&(content_and_day, end_to_end, text)),
                hash(&(content_and_day, text)),
            ],
            reference_keys,
            row_number: 0,
            transfer: MatchedTransfer::default(),
        }
    }

    /// Keeps a hold from proving that a row is paid. The row can still be its duplicate.
    pub(crate) fn mark_unpaid(&mut self) {
        self.evidence_keys[Evidence::AllReferences as usize] = 0;
    }

    /// Encodes a record that sorts by content, then by the given evidence or else by day. On ties, rows with
    /// their own transfer come first, followed by file order.
    pub(crate) fn to_words(self, sort_by: Option<Evidence>) -> [u64; FINGERPRINT_WORDS] {
        let key = sort_by.map_or(self.comparison_day.to_word(), |evidence| {
            self.evidence_keys[evidence as usize]
        });
        let ([high, low, timestamp], [k0, k1, k2], [r0, r1, r2]) =
            (self.transfer.to_words(), self.evidence_keys, self.reference_keys);
        let is_unbooked = u64::from(self.transfer.id.0 == 0);
        [
            self.content_hash,
            key,
            is_unbooked,
            self.row_number,
            high,
            low,
            timestamp,
            self.comparison_day.to_word(),
            k0,
            k1,
            k2,
            r0,
            r1,
            r2,
            self.creditor_amount_hash,
        ]
    }

    pub(crate) fn from_words(words: [u64; FINGERPRINT_WORDS]) -> Self {
        let [
            content_hash,
            _,
            _,
            row_number,
            high,
            low,
            timestamp,
            day_word,
            k0,
            k1,
            k2,
            r0,
            r1,
            r2,
            creditor_amount_hash,
        ] = words;
        Self {
            content_hash,
            creditor_amount_hash,
            comparison_day: ComparisonDay::from_word(day_word),
            evidence_keys: [k0, k1, k2],
            reference_keys: [r0, r1, r2],
            row_number,
            transfer: MatchedTransfer::from_words([high, low, timestamp]),
        }
    }
}
