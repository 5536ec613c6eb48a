//! The day on which a transfer counts in the books.
//!
//! A transfer states it as an attribute of its [`Envelope`], or with a marker in `user_data_64` and the day in `user_data_32`. Nodes
//! write markers only before [`crate::ATTRIBUTES_SINCE`], but clients may at any time. [`DatedTransfer::day`] is the only reader of
//! both. Nothing derives the day from a bare [`Transfer`], which does not have its attributes.

use crate::envelope::{Envelope, metadata_at};
use crate::{EncryptedMetadata, EventMetadata, Events, Transfer, TransferFlags};

/// An accounting date as it is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AccountingDay {
    /// Bytes need no alignment, so a day fits into the padding of a [`crate::Row`].
    last_second: [u8; 4],
    is_closing: bool,
}

impl AccountingDay {
    /// The reserved `user_data_64` of a dated transfer.
    pub const DATE_MARKER: u64 = u64::from_be_bytes(*b"\xffACCDATE");
    /// The reserved `user_data_64` of a dated transfer that closes a year.
    pub const CLOSING_MARKER: u64 = u64::from_be_bytes(*b"\xffACCCLOS");
    /// Both reserved values.
    pub const MARKERS: [u64; 2] = [Self::DATE_MARKER, Self::CLOSING_MARKER];

    /// The day that ends with this second.
    #[must_use]
    pub const fn new(last_second: u32, is_closing: bool) -> Self {
        Self {
            last_second: last_second.to_le_bytes(),
            is_closing,
        }
    }

    /// The day's last second in the bank's time zone, in seconds since 1970.
    #[must_use]
    pub const fn last_second(self) -> u32 {
        u32::from_le_bytes(self.last_second)
    }

    /// Whether the transfer closes a year.
    #[must_use]
    pub const fn is_closing(self) -> bool {
        self.is_closing
    }

    /// The `user_data_64` by which a query finds the transfer, whichever way it states the day.
    #[must_use]
    pub const fn marker(self) -> u64 {
        match self.is_closing {
            true => Self::CLOSING_MARKER,
            false => Self::DATE_MARKER,
        }
    }
}

/// A transfer with all that decides its accounting day.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DatedTransfer {
    /// Its own fields.
    pub transfer: Transfer,
    /// The day in its envelope. Use [`Self::day`], which knows the markers too.
    pub day_attribute: Option<AccountingDay>,
}

impl std::ops::Deref for DatedTransfer {
    type Target = Transfer;

    fn deref(&self) -> &Transfer {
        &self.transfer
    }
}

impl DatedTransfer {
    /// Joins a transfer and the day in its envelope.
    #[must_use]
    #[inline]
    pub const fn new(transfer: Transfer, day_attribute: Option<AccountingDay>) -> Self {
        Self {
            transfer,
            day_attribute,
        }
    }

    /// Joins a transfer and its stored bytes.
    #[must_use]
    #[inline]
    pub fn read(transfer: Transfer, stored: Option<&EncryptedMetadata>) -> Self {
        Self::new(transfer, stored.and_then(|it| Envelope::parse(it).accounting_day))
    }

    /// The accounting day that it states.
    #[must_use]
    #[inline]
    pub fn day(&self) -> Option<AccountingDay> {
        self.day_attribute.or_else(|| marked_day(&self.transfer))
    }

    /// Whether it is marked as closing a year.
    #[must_use]
    pub fn is_closing_entry(&self) -> bool {
        self.day().is_some_and(AccountingDay::is_closing)
    }

    /// Moves the day from the attribute into the user data, if that is free and a marker would count.
    #[must_use]
    pub fn with_marker(self) -> Self {
        let is_free = (self.user_data_64, self.user_data_32) == (0, 0);
        let marked = self.day_attribute.filter(|_| is_free).map(|day| Transfer {
            user_data_64: day.marker(),
            user_data_32: day.last_second(),
            ..self.transfer
        });
        match marked.filter(|it| marked_day(it).is_some()) {
            Some(marked) => Self::new(marked, None),
            None => self,
        }
    }

    /// Moves the day from the user data into the attribute. Transfers that say the same are equal in this form.
    #[must_use]
    pub fn without_marker(self) -> Self {
        match (self.day_attribute, marked_day(&self.transfer)) {
            (None, Some(day)) => {
                let unmarked = Transfer {
                    user_data_64: 0,
                    user_data_32: 0,
                    ..self.transfer
                };
                Self::new(unmarked, Some(day))
            }
            _ => self,
        }
    }
}

#[inline]
fn marked_day(transfer: &Transfer) -> Option<AccountingDay> {
    // An import chooses its own timestamp, and a capture inherits the user data of its hold.
    let is_marked = AccountingDay::MARKERS.contains(&transfer.user_data_64)
        && transfer.user_data_32 != 0
        && TransferFlags::LINKED.contains(transfer.flags);
    let is_closing = transfer.user_data_64 == AccountingDay::CLOSING_MARKER;
    is_marked.then_some(AccountingDay::new(transfer.user_data_32, is_closing))
}

impl Events<Transfer> {
    /// The transfer at this index.
    #[must_use]
    pub fn dated(&self, index: usize) -> DatedTransfer {
        DatedTransfer::read(self.events[index], metadata_at(&self.metadata, index))
    }

    /// All transfers, in order.
    pub fn all_dated(&self) -> impl Iterator<Item = DatedTransfer> {
        (0..self.events.len()).map(move |index| self.dated(index))
    }

    /// The days in the transfers' envelopes.
    pub fn day_attributes(&self) -> impl Iterator<Item = AccountingDay> {
        self.metadata.iter().filter_map(|it| it.envelope().accounting_day)
    }

    /// Replaces each transfer and the day in its envelope. `rewrite` also gets the transfer's index.
    pub fn rewrite_days(&mut self, mut rewrite: impl FnMut(usize, DatedTransfer) -> DatedTransfer) {
        let mut entries = std::mem::take(&mut self.metadata).into_iter().peekable();
        for (index, transfer) in (0_u32..).zip(&mut self.events) {
            let mut stored = entries.next_if(|it| it.index == index).map(|it| it.sealed);
            let old = DatedTransfer::read(*transfer, stored.as_ref());
            let new = rewrite(index as usize, old);
            *transfer = new.transfer;
            if new.day_attribute != old.day_attribute {
                let envelope = Envelope {
                    accounting_day: new.day_attribute,
                    ..stored.as_deref().map(Envelope::parse).unwrap_or_default()
                };
                let encoded = (envelope != Envelope::default()).then(|| envelope.encode());
                stored = encoded;
            }
            self.metadata
                .extend(stored.map(|sealed| EventMetadata { index, sealed }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: AccountingDay = AccountingDay::new(86_399, true);
    const TEXT: &[u8] = b"ciphertext";

    #[test]
    fn a_day_has_a_marker_only_on_a_plain_transfer_without_user_data() {
        for (flags, user_data_32, has_marker) in [
            (TransferFlags::empty(), 0, true),
            (TransferFlags::LINKED, 0, true),
            (TransferFlags::empty(), 7, false),
            (TransferFlags::PENDING, 0, false),
            (TransferFlags::POST_PENDING_TRANSFER, 0, false),
        ] {
            let transfer = Transfer {
                flags,
                user_data_32,
                ..Transfer::default()
            };
            let dated = DatedTransfer::new(transfer, Some(DAY));
            let marked = dated.with_marker();
            assert_eq!(marked.day_attribute.is_none(), has_marker, "{transfer:?}");
            assert_eq!((marked.day(), marked.without_marker()), (Some(DAY), dated));
        }
    }

    #[test]
    fn earlier_rules_get_a_marker_and_the_bytes_of_an_undated_request() {
        let undated = Events {
            events: vec![Transfer::default(); 2],
            metadata: vec![EventMetadata {
                index: 1,
                sealed: TEXT.into(),
            }],
        };
        let mut request = undated.clone();
        request.rewrite_days(|_, it| DatedTransfer::new(it.transfer, Some(DAY)));
        assert_eq!(request.events, undated.events);
        assert_eq!(request.metadata[1].envelope().ciphertext, Some(TEXT));
        assert_eq!(Vec::from_iter(request.day_attributes()), [DAY; 2]);

        let mut hold = request.clone();
        hold.events[0].flags = TransferFlags::PENDING;
        assert!(!hold.rewrite_as_headers());
        assert!(request.rewrite_as_headers());
        assert_eq!(request.metadata, undated.metadata);
        assert!(request.all_dated().all(|it| it.day() == Some(DAY)));
    }

    #[test]
    fn a_day_does_not_enlarge_a_row() {
        use crate::{AccountNumber, Balances, Row, RowKind};
        type UndatedRow = (RowKind, Transfer, [AccountNumber; 2], [Balances; 2]);
        assert_eq!(size_of::<Row>(), size_of::<UndatedRow>());
    }
}
