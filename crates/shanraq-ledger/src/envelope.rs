//! The unencrypted attributes that precede a transfer's encrypted text.
//!
//! The layout is `marker (8) · [tag (1) · length (1) · value]… · 0 · ciphertext`, with little-endian numbers. A transfer without
//! attributes has only its ciphertext. That starts with a key id, and ids count up from 1, so none reaches the marker's `u32::MAX`.
//!
//! [`Envelope::parse`] is the only reader. It also reads the headers that rules before [`crate::ATTRIBUTES_SINCE`] store, and
//! those stay valid under later rules. Equal envelopes can therefore have different bytes.

mod headers;

use crate::{
    AccountId, AccountingDay, Amount, EncryptedMetadata, EventMetadata, Events, LedgerId, Transfer,
    TransferId,
};

/// The start of the block's marker and of every header's.
const MARKER_PREFIX: &[u8] = b"\xff\xff\xff\xff";
const BLOCK_MARKER: &[u8] = b"\xff\xff\xff\xffattr";
const END_TAG: u8 = 0;
/// Enough for the attributes of most transfers.
const USUAL_BLOCK_BYTES: usize = 40;

/// Declares [`Envelope`] and its encoding from one list of tags and fields.
macro_rules! attributes {
    ($($(#[$doc:meta])* $tag:literal => $field:ident: $value:ty,)*) => {
        /// The parts of a transfer's [`EncryptedMetadata`].
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Envelope<'a> {
            $($(#[$doc])* pub $field: Option<$value>,)*
            /// `None` if the transfer has neither metadata nor a reference.
            pub ciphertext: Option<&'a [u8]>,
        }

        impl Envelope<'_> {
            fn read_attribute(&mut self, tag: u8, mut value: &[u8]) -> Option<()> {
                match tag {
                    $($tag => self.$field = Some(<$value as Value>::read(&mut value)?),)*
                    _ => return None,
                }
                value.is_empty().then_some(())
            }

            fn write_attributes(&self, out: &mut Vec<u8>) {
                $(write_attribute($tag, self.$field, out);)*
            }
        }
    };
}

// The tags are part of the journal format. An erasure cannot remove an attribute, so none may hold a customer's text.
attributes! {
    /// The transaction of which the transfer is a leg.
    1 => transaction_id: u128,
    /// The index key of the reference, if the ciphertext holds one.
    2 => reference_hash: u32,
    /// Present if a post or a refund names another party than its original.
    3 => party_change: PartyChange,
    /// Present if a hold continues another.
    4 => renewal: Renewal,
    /// Present if the transfer states an accounting date. Read it with [`crate::DatedTransfer::day`].
    5 => accounting_day: AccountingDay,
}

/// The value of an attribute, of at most 255 bytes.
trait Value: Sized {
    /// Takes the value from the start of `input`.
    fn read(input: &mut &[u8]) -> Option<Self>;
    fn write(self, out: &mut Vec<u8>);
}

macro_rules! number_values {
    ($($number:ty),*) => {$(
        impl Value for $number {
            fn read(input: &mut &[u8]) -> Option<Self> {
                let (bytes, rest) = input.split_first_chunk()?;
                *input = rest;
                Some(Self::from_le_bytes(*bytes))
            }

            fn write(self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_le_bytes());
            }
        }
    )*};
}
number_values!(u32, u128);

impl Value for AccountingDay {
    fn read(input: &mut &[u8]) -> Option<Self> {
        let last_second = u32::read(input)?;
        let kind = *input.split_off_first()?;
        (kind <= 1).then_some(Self::new(last_second, kind == 1))
    }

    fn write(self, out: &mut Vec<u8>) {
        self.last_second().write(out);
        out.push(self.is_closing().into());
    }
}

fn write_attribute(tag: u8, value: Option<impl Value>, out: &mut Vec<u8>) {
    let Some(value) = value else { return };
    out.extend_from_slice(&[tag, 0]);
    let start = out.len();
    value.write(out);
    let length = u8::try_from(out.len() - start).expect("a value has at most 255 bytes");
    out[start - 1] = length;
}

/// The verdict that a post or a refund names another party than its original, so that controls must treat it as a new
/// payment. It states what the transfer moves, which a post may leave to its hold.
///
/// Transfers have it from [`crate::PARTIES_SINCE`] on.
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

impl Value for PartyChange {
    fn read(input: &mut &[u8]) -> Option<Self> {
        Some(Self {
            debit_account_id: AccountId(u128::read(input)?),
            credit_account_id: AccountId(u128::read(input)?),
            amount: Amount(u128::read(input)?),
            ledger: LedgerId(u32::read(input)?),
        })
    }

    fn write(self, out: &mut Vec<u8>) {
        for number in [self.debit_account_id.0, self.credit_account_id.0, self.amount.0] {
            number.write(out);
        }
        self.ledger.0.write(out);
    }
}

/// Marks a hold that continues the one which the previous transfer of its chain posts or voids. It keeps the rest of a
/// partial capture, or increases or extends the hold. A renewal has no text of its own.
///
/// Holds have it from [`crate::RENEWALS_SINCE`] on.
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
    /// The mark in a transfer's stored bytes, if there is one.
    #[must_use]
    pub fn of(stored: Option<&EncryptedMetadata>) -> Option<Self> {
        Envelope::parse(stored?).renewal
    }
}

impl Value for Renewal {
    fn read(input: &mut &[u8]) -> Option<Self> {
        Some(Self {
            original: TransferId(u128::read(input)?),
            added: Amount(u128::read(input)?),
            total: Amount(u128::read(input)?),
        })
    }

    fn write(self, out: &mut Vec<u8>) {
        for number in [self.original.0, self.added.0, self.total.0] {
            number.write(out);
        }
    }
}

impl<'a> Envelope<'a> {
    /// Splits stored bytes of any rules version. Bytes without a well-formed block or header are all ciphertext.
    #[must_use]
    #[inline]
    pub fn parse(stored: &'a [u8]) -> Self {
        match stored.starts_with(MARKER_PREFIX) {
            true => Self::parse_block(stored).unwrap_or_else(|| headers::parse(stored)),
            false => Self {
                ciphertext: Some(stored),
                ..Self::default()
            },
        }
    }

    fn parse_block(stored: &'a [u8]) -> Option<Self> {
        let mut rest = stored.strip_prefix(BLOCK_MARKER)?;
        let mut envelope = Self::default();
        loop {
            let tag = *rest.split_off_first()?;
            if tag == END_TAG {
                envelope.ciphertext = (!rest.is_empty()).then_some(rest);
                return Some(envelope);
            }
            let length = usize::from(*rest.split_off_first()?);
            envelope.read_attribute(tag, rest.split_off(..length)?)?;
        }
    }

    /// The stored form from [`crate::ATTRIBUTES_SINCE`] on.
    #[must_use]
    pub fn encode(&self) -> EncryptedMetadata {
        let ciphertext = self.ciphertext.unwrap_or_default();
        let mut stored = Vec::with_capacity(USUAL_BLOCK_BYTES + ciphertext.len());
        stored.extend_from_slice(BLOCK_MARKER);
        self.write_attributes(&mut stored);
        if stored.len() == BLOCK_MARKER.len() {
            return ciphertext.into();
        }
        stored.push(END_TAG);
        stored.extend_from_slice(ciphertext);
        stored.into()
    }

    /// The stored form before [`crate::ATTRIBUTES_SINCE`], or `None` if an attribute has no header.
    #[must_use]
    pub fn encode_as_headers(&self) -> Option<EncryptedMetadata> {
        let stored = headers::encode(self);
        let is_complete = headers::parse(&stored) == *self;
        is_complete.then(|| stored.into())
    }
}

/// The part that a retry must repeat, besides the accounting day. The other attributes follow from the transfer's id and text.
#[must_use]
pub fn ciphertext(stored: Option<&EncryptedMetadata>) -> Option<&[u8]> {
    Envelope::parse(stored?).ciphertext
}

/// The stored bytes of the event at `index` of a request.
#[must_use]
#[inline]
pub fn metadata_at(metadata: &[EventMetadata], index: usize) -> Option<&EncryptedMetadata> {
    let position = metadata.binary_search_by_key(&index, |it| it.index as usize);
    position.ok().map(|position| &metadata[position].sealed)
}

/// Whether stored bytes need [`crate::ATTRIBUTES_SINCE`].
#[must_use]
pub fn has_attribute_block(stored: &[u8]) -> bool {
    stored.starts_with(BLOCK_MARKER)
}

impl Events<Transfer> {
    /// Whether any of the transfers needs [`crate::ATTRIBUTES_SINCE`].
    #[must_use]
    pub fn has_attribute_block(&self) -> bool {
        self.metadata.iter().any(|it| has_attribute_block(&it.sealed))
    }

    /// Replaces each block of attributes by headers, and each day by a marker. Returns `false` if an attribute has neither.
    #[must_use]
    pub fn rewrite_as_headers(&mut self) -> bool {
        if self.day_attributes().next().is_some() {
            self.rewrite_days(|_, it| it.with_marker());
        }
        for entry in &mut self.metadata {
            if has_attribute_block(&entry.sealed) {
                let Some(stored) = entry.envelope().encode_as_headers() else {
                    return false;
                };
                entry.sealed = stored;
            }
        }
        true
    }
}

impl EventMetadata {
    /// The event's attributes and ciphertext.
    #[must_use]
    #[inline]
    pub fn envelope(&self) -> Envelope<'_> {
        Envelope::parse(&self.sealed)
    }

    /// Whether the event has metadata or a reference, and not only attributes.
    #[must_use]
    pub fn has_text(&self) -> bool {
        self.envelope().ciphertext.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &[u8] = &[0xff; 40];
    const CHANGE: PartyChange = PartyChange {
        debit_account_id: AccountId(1),
        credit_account_id: AccountId(2),
        amount: Amount(3),
        ledger: LedgerId(4),
    };
    const RENEWAL: Renewal = Renewal {
        original: TransferId(5),
        added: Amount(6),
        total: Amount(8),
    };

    fn numbers(values: &[u128]) -> Vec<u8> {
        values.iter().flat_map(|it| it.to_le_bytes()).collect()
    }

    #[test]
    fn every_combination_reads_the_same_from_a_block_and_from_headers() {
        for bits in 1..32_u32 {
            let has = |bit: u32| bits & (1 << bit) != 0;
            let envelope = Envelope {
                transaction_id: has(0).then_some(7),
                reference_hash: has(1).then_some(0),
                party_change: has(2).then_some(CHANGE),
                renewal: has(3).then_some(RENEWAL),
                accounting_day: None,
                ciphertext: (has(1) || has(4)).then_some(TEXT),
            };
            let (block, headers) = (envelope.encode(), envelope.encode_as_headers().unwrap());
            assert_eq!(Envelope::parse(&block), envelope);
            assert_eq!(Envelope::parse(&headers), envelope);
            assert_eq!(has_attribute_block(&block), bits != 16, "{envelope:?}");
            assert!(!has_attribute_block(&headers));
        }
    }

    #[test]
    fn the_stored_bytes_are_those_of_the_journal_format() {
        let id = numbers(&[7]);
        let change = [numbers(&[1, 2, 3]), vec![4, 0, 0, 0]].concat();
        let renewal = numbers(&[5, 6, 8]);
        let leg = Envelope {
            transaction_id: Some(7),
            ..Envelope::default()
        };
        let post = Envelope {
            reference_hash: Some(9),
            party_change: Some(CHANGE),
            ciphertext: Some(TEXT),
            ..leg
        };
        let hold = Envelope {
            renewal: Some(RENEWAL),
            ..leg
        };
        let assert_stored = |envelope: Envelope<'_>, block: &[&[u8]], headers: &[&[u8]]| {
            assert_eq!(envelope.encode().to_vec(), block.concat());
            assert_eq!(envelope.encode_as_headers().unwrap().to_vec(), headers.concat());
        };
        let marker: &[u8] = b"\xff\xff\xff\xff";
        assert_stored(
            post,
            &[
                marker,
                b"attr\x01\x10",
                &id,
                b"\x02\x04\x09\0\0\0\x03\x34",
                &change,
                b"\0",
                TEXT,
            ],
            &[
                marker,
                b"prty",
                &change,
                marker,
                b"txid",
                &id,
                marker,
                b"refh\x09\0\0\0",
                TEXT,
            ],
        );
        assert_stored(
            hold,
            &[marker, b"attr\x01\x10", &id, b"\x04\x30", &renewal, b"\0"],
            &[marker, b"rnew", &renewal, marker, b"txid", &id],
        );
        let dated = Envelope {
            accounting_day: Some(AccountingDay::new(9, true)),
            ..Envelope::default()
        };
        let stored = b"\xff\xff\xff\xffattr\x05\x05\x09\0\0\0\x01\0";
        assert_eq!(dated.encode().to_vec(), stored);
        assert_eq!(Envelope::parse(stored), dated);
        assert_eq!(dated.encode_as_headers(), None);
    }

    #[test]
    fn anything_but_a_well_formed_block_or_header_is_ciphertext() {
        let leg = Envelope {
            transaction_id: Some(7),
            ..Envelope::default()
        };
        let block = leg.encode();
        let mut others = Vec::from_iter((0..block.len()).map(|length| block[..length].to_vec()));
        // An unknown tag, a value that is too long, and one that is too short.
        for attribute in [&b"\xfe\x00"[..], &b"\x02\x05aaaaa"[..], &b"\x02\x03aaa"[..]] {
            others.push([BLOCK_MARKER, attribute, &[END_TAG][..]].concat());
        }
        for key_id in [0_u32, 1, u32::MAX - 1] {
            others.push([&key_id.to_le_bytes()[..], &block[4..]].concat());
        }
        for stored in &others {
            let bare = Envelope {
                ciphertext: Some(stored.as_slice()),
                ..Envelope::default()
            };
            assert_eq!(Envelope::parse(stored), bare);
            assert_eq!(&bare.encode().to_vec(), stored);
        }
    }
}
