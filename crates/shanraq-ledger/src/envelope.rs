//! The unencrypted headers that may precede a transfer's encrypted text.
//!
//! The layout is `[marker (8) · transaction id (16)] · [marker (8) · reference hash (4)] · [ciphertext]`, with
//! little-endian numbers. A ciphertext starts with a key id and a nonce, which do not form a marker. A [`PartyChange`]
//! or a [`Renewal`] precedes all of this.

use crate::{AccountId, Amount, EncryptedMetadata, EventMetadata, LedgerId, Transfer, TransferId};

const TRANSACTION_MARKER: &[u8] = b"\xff\xff\xff\xfftxid";
const REFERENCE_MARKER: &[u8] = b"\xff\xff\xff\xffrefh";
const PARTY_CHANGE_MARKER: &[u8] = b"\xff\xff\xff\xffprty";
const PARTY_CHANGE_BYTES: usize = 52;
const RENEWAL_MARKER: &[u8] = b"\xff\xff\xff\xffrnew";
const RENEWAL_BYTES: usize = 48;

/// The verdict that a post or a refund names another party than its original, so that controls must treat it as a new
/// payment. It states what the transfer moves, which a post may leave to its hold.
///
/// The layout is `marker (8) · debit account (16) · credit account (16) · amount (16) · ledger (4)`. Transfers have it from
/// [`crate::PARTIES_SINCE`] on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartyChange {
    debit_account_id: AccountId,
    credit_account_id: AccountId,
    amount: Amount,
    ledger: LedgerId,
}

impl PartyChange {
    /// The verdict on a transfer whose accounts, amount and ledger are resolved.
    #[must_use]
    pub fn new(effect: &Transfer) -> Self {
        Self {
            debit_account_id: effect.debit_account_id,
            credit_account_id: effect.credit_account_id,
            amount: effect.amount,
            ledger: effect.ledger,
        }
    }

    /// Splits stored bytes into the verdict, if they have one, and the rest.
    #[must_use]
    pub fn split(stored: &[u8]) -> (Option<Self>, &[u8]) {
        let (header, rest) = split_header::<PARTY_CHANGE_BYTES>(stored, PARTY_CHANGE_MARKER);
        let change = header.and_then(|bytes| {
            let (numbers, ledger) = bytes.as_chunks::<16>();
            Some(Self {
                debit_account_id: AccountId(u128::from_le_bytes(numbers[0])),
                credit_account_id: AccountId(u128::from_le_bytes(numbers[1])),
                amount: Amount(u128::from_le_bytes(numbers[2])),
                ledger: LedgerId(u32::from_le_bytes(ledger.try_into().ok()?)),
            })
        });
        (change, rest)
    }

    /// The stored form of the verdict and an encoded [`Envelope`], which may be empty.
    #[must_use]
    pub fn prepend_to(self, envelope: &[u8]) -> EncryptedMetadata {
        let numbers =
            [self.debit_account_id.0, self.credit_account_id.0, self.amount.0].map(u128::to_le_bytes);
        let ledger = self.ledger.0.to_le_bytes();
        [PARTY_CHANGE_MARKER, numbers.as_flattened(), &ledger, envelope]
            .concat()
            .into()
    }

    /// The transfer with its accounts, amount and ledger resolved.
    #[must_use]
    pub fn resolve(self, transfer: &Transfer) -> Transfer {
        Transfer {
            debit_account_id: self.debit_account_id,
            credit_account_id: self.credit_account_id,
            amount: self.amount,
            ledger: self.ledger,
            ..*transfer
        }
    }
}

/// Marks a hold that continues the one which the previous transfer of its chain posts or voids. It keeps the rest of a
/// partial capture, or increases or extends the hold. A renewal has no text of its own.
///
/// The layout is `marker (8) · original (16) · added (16) · total (16)`. Holds have it from [`crate::RENEWALS_SINCE`] on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Renewal {
    /// The hold with which the payment began.
    pub original: TransferId,
    /// What it reserves beyond the rest of the previous hold.
    pub added: Amount,
    /// If it adds anything: the most that one of its two accounts pays or receives in the whole payment, captured or held.
    pub total: Amount,
}

impl Renewal {
    /// Splits stored bytes into the mark, if they have one, and the rest.
    #[must_use]
    pub fn split(stored: &[u8]) -> (Option<Self>, &[u8]) {
        let (header, rest) = split_header::<RENEWAL_BYTES>(stored, RENEWAL_MARKER);
        let renewal = header.map(|bytes| {
            let (numbers, _) = bytes.as_chunks::<16>();
            Self {
                original: TransferId(u128::from_le_bytes(numbers[0])),
                added: Amount(u128::from_le_bytes(numbers[1])),
                total: Amount(u128::from_le_bytes(numbers[2])),
            }
        });
        (renewal, rest)
    }

    /// The mark in a transfer's stored bytes, if there is one.
    #[must_use]
    pub fn of(stored: Option<&EncryptedMetadata>) -> Option<Self> {
        Self::split(stored?).0
    }

    /// The stored form of the mark and an encoded [`Envelope`].
    #[must_use]
    pub fn prepend_to(self, envelope: &[u8]) -> EncryptedMetadata {
        let numbers = [self.original.0, self.added.0, self.total.0].map(u128::to_le_bytes);
        [RENEWAL_MARKER, numbers.as_flattened(), envelope].concat().into()
    }
}

/// The parts of a transfer's [`EncryptedMetadata`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Envelope<'a> {
    /// The transaction of which the transfer is a leg.
    pub transaction_id: Option<u128>,
    /// The index key of the reference, if the ciphertext holds one.
    pub reference_hash: Option<u32>,
    /// `None` if the transfer has neither metadata nor a reference.
    pub ciphertext: Option<&'a [u8]>,
}

fn split_header<'a, const N: usize>(stored: &'a [u8], marker: &[u8]) -> (Option<[u8; N]>, &'a [u8]) {
    let header = stored
        .strip_prefix(marker)
        .and_then(|rest| rest.split_first_chunk::<N>());
    header.map_or((None, stored), |(value, rest)| (Some(*value), rest))
}

impl<'a> Envelope<'a> {
    /// Splits stored bytes, and skips a [`PartyChange`] or a [`Renewal`]. Bytes without a header are all ciphertext.
    #[must_use]
    pub fn parse(stored: &'a [u8]) -> Self {
        let (_, rest) = PartyChange::split(stored);
        let (_, rest) = Renewal::split(rest);
        let (transaction_id, rest) = split_header::<16>(rest, TRANSACTION_MARKER);
        let may_lack_text = rest.len() < stored.len();
        let (reference_hash, rest) = split_header::<4>(rest, REFERENCE_MARKER);
        Self {
            transaction_id: transaction_id.map(u128::from_le_bytes),
            reference_hash: reference_hash.map(u32::from_le_bytes),
            ciphertext: (!may_lack_text || !rest.is_empty()).then_some(rest),
        }
    }

    /// The stored form.
    #[must_use]
    pub fn encode(&self) -> EncryptedMetadata {
        let header_bytes =
            TRANSACTION_MARKER.len() + size_of::<u128>() + REFERENCE_MARKER.len() + size_of::<u32>();
        let mut stored = Vec::with_capacity(header_bytes + self.ciphertext.map_or(0, <[u8]>::len));
        if let Some(id) = self.transaction_id {
            stored.extend_from_slice(TRANSACTION_MARKER);
            stored.extend_from_slice(&id.to_le_bytes());
        }
        if let Some(hash) = self.reference_hash {
            stored.extend_from_slice(REFERENCE_MARKER);
            stored.extend_from_slice(&hash.to_le_bytes());
        }
        stored.extend_from_slice(self.ciphertext.unwrap_or_default());
        stored.into()
    }
}

/// The part that a retry must repeat. The headers follow from the transfer's id and text, so they are never compared.
#[must_use]
pub fn ciphertext(stored: Option<&EncryptedMetadata>) -> Option<&[u8]> {
    Envelope::parse(stored?).ciphertext
}

impl EventMetadata {
    /// Whether the event has metadata or a reference, and not only the id of its transaction.
    #[must_use]
    pub fn has_text(&self) -> bool {
        Envelope::parse(&self.sealed).ciphertext.is_some()
    }

    /// The entry without its headers, or `None` if it has no text.
    #[must_use]
    pub fn without_headers(&self) -> Option<Self> {
        Some(Self {
            index: self.index,
            sealed: Envelope::parse(&self.sealed).ciphertext?.into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_combination_of_headers_round_trips() {
        let text = Some([0xff_u8; 40].as_slice());
        for (transaction_id, reference_hash, ciphertext) in [
            (None, None, text),
            (None, None, Some(b"".as_slice())),
            (None, Some(0), text),
            (Some(7), None, None),
            (Some(7), None, text),
            (Some(7), Some(9), text),
        ] {
            let envelope = Envelope {
                transaction_id,
                reference_hash,
                ciphertext,
            };
            assert_eq!(Envelope::parse(&envelope.encode()), envelope);
        }
    }
}
