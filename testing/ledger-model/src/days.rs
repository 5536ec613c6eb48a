//! The reference model's reading of accounting dates, which a transfer states as an attribute or in its user data.

use ledger::envelope::Envelope;
use ledger::{AccountingDay, CreateTransferResult as R, EncryptedMetadata, Transfer, TransferFlags};

pub(crate) fn attribute(metadata: Option<&EncryptedMetadata>) -> Option<AccountingDay> {
    Envelope::parse(metadata?).accounting_day
}

/// What one side of a retry says.
pub(crate) struct Stated<'a> {
    /// Without a marker, if the other side has an attribute.
    pub transfer: Transfer,
    day: Option<AccountingDay>,
    pub text: Option<&'a [u8]>,
}

impl<'a> Stated<'a> {
    pub(crate) fn new(
        transfer: &Transfer,
        metadata: Option<&'a EncryptedMetadata>,
        other_side: Option<&EncryptedMetadata>,
    ) -> Self {
        let (mut transfer, mut day) = (*transfer, attribute(metadata));
        let is_marked = AccountingDay::MARKERS.contains(&transfer.user_data_64)
            && transfer.user_data_32 != 0
            && (transfer.flags - TransferFlags::LINKED).is_empty();
        if is_marked && day.is_none() && attribute(other_side).is_some() {
            let is_closing = transfer.user_data_64 == AccountingDay::CLOSING_MARKER;
            day = Some(AccountingDay::new(transfer.user_data_32, is_closing));
            (transfer.user_data_64, transfer.user_data_32) = (0, 0);
        }
        Self {
            transfer,
            day,
            text: metadata.and_then(|it| Envelope::parse(it).ciphertext),
        }
    }

    /// The check that the days are equal, as a row of a table of checks.
    pub(crate) fn day_check(&self, other: &Self) -> (bool, R) {
        let code = match (self.day, other.day) {
            (Some(one), Some(two)) if one.is_closing() == two.is_closing() => {
                R::ExistsWithDifferentUserData32
            }
            _ => R::ExistsWithDifferentUserData64,
        };
        (self.day != other.day, code)
    }
}
