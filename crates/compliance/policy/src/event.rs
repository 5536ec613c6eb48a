//! The request attributes available to policies: the affected record, and the request's origin and time.

use std::fmt;
use std::net::IpAddr;

/// One account, transfer or ledger that is read or written. Fields that do not apply are 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Event {
    /// The ledger.
    pub ledger: u32,
    /// The transfer's amount, in minor units.
    pub amount: u128,
    /// The transfer's code.
    pub code: u16,
    /// How many days before its booking the transfer's accounting date is.
    pub backdated_days: u16,
    /// The transfer's flags.
    pub flags: Flags,
    /// The account that a transfer debits.
    pub debit: Party,
    /// The account that a transfer credits.
    pub credit: Party,
    /// The account that is read or created.
    pub account: Party,
}

/// The account attributes available to policies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Party {
    /// The account's id.
    pub id: u128,
    /// The account's `user_data_128`.
    pub owner: u128,
    /// The account's code.
    pub code: u16,
}

/// The flags exposed to policies as `context.flags`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Flags {
    /// The transfer places a hold.
    pub pending: bool,
    /// The transfer posts a hold.
    pub post: bool,
    /// The transfer voids a hold.
    pub void: bool,
    /// The transfer moves at most what is available.
    pub balancing: bool,
    /// The write closes an account, or reopens one.
    pub closing: bool,
    /// The client chooses the timestamp.
    pub imported: bool,
    /// The transfer is booked at a later time.
    pub scheduled: bool,
}

/// The origin, time and authentication state of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Environment {
    /// The client's address.
    pub network: IpAddr,
    /// Seconds since the epoch.
    pub time_s: u64,
    /// Seconds since the user presented a second factor; `None` if they have not.
    pub second_factor_age_s: Option<u64>,
}

/// The fields of an [`Event`] that are known when one decision covers many records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KnownFields {
    /// Everything but the amount, the code, the accounting date, the credited account and whether the transfer is scheduled.
    DebitedAccount,
    /// Like `DebitedAccount`, except that only the id of the debited or read account is known.
    AccountId,
}

impl KnownFields {
    pub(crate) fn unknown_fields(self) -> Fields {
        use Field as F;
        let account_details: &[Field] = match self {
            Self::DebitedAccount => &[],
            Self::AccountId => &[F::DebitOwner, F::DebitCode, F::AccountOwner, F::AccountCode],
        };
        let transfer_fields = [
            F::Amount,
            F::Code,
            F::CreditId,
            F::CreditOwner,
            F::CreditCode,
            F::Scheduled,
            F::BackdatedDays,
        ];
        transfer_fields.iter().chain(account_details).copied().collect()
    }
}

/// A scalar field of an [`Event`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Field {
    Ledger,
    Amount,
    Code,
    DebitId,
    DebitOwner,
    DebitCode,
    CreditId,
    CreditOwner,
    CreditCode,
    AccountId,
    AccountOwner,
    AccountCode,
    Pending,
    Post,
    Void,
    Balancing,
    Closing,
    Imported,
    Scheduled,
    BackdatedDays,
}

/// The Cedar type of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FieldType {
    Entity,
    Number,
    /// A decimal number as a string, which is empty for 0.
    Text,
    Flag,
}

/// Cedar integers are 64-bit, so larger amounts are clamped to this value.
pub(crate) const NUMBER_MAX: u128 = i64::MAX as u128;

impl Field {
    #[rustfmt::skip]
    pub(crate) const ALL: [Self; 20] = [
        Self::Ledger, Self::Amount, Self::Code,
        Self::DebitId, Self::DebitOwner, Self::DebitCode,
        Self::CreditId, Self::CreditOwner, Self::CreditCode,
        Self::AccountId, Self::AccountOwner, Self::AccountCode,
        Self::Pending, Self::Post, Self::Void, Self::Balancing, Self::Closing, Self::Imported, Self::Scheduled,
        Self::BackdatedDays,
    ];

    /// The field's path in policy text, its type and its maximum value.
    fn declaration(self) -> (&'static str, FieldType, u128) {
        const CODE_MAX: u128 = u16::MAX as u128;
        match self {
            Self::Ledger => ("resource", FieldType::Entity, u32::MAX.into()),
            Self::Amount => ("context.amount", FieldType::Number, NUMBER_MAX),
            Self::Code => ("context.code", FieldType::Number, CODE_MAX),
            Self::DebitId => ("context.debit.id", FieldType::Text, u128::MAX),
            Self::DebitOwner => ("context.debit.owner", FieldType::Text, u128::MAX),
            Self::DebitCode => ("context.debit.code", FieldType::Number, CODE_MAX),
            Self::CreditId => ("context.credit.id", FieldType::Text, u128::MAX),
            Self::CreditOwner => ("context.credit.owner", FieldType::Text, u128::MAX),
            Self::CreditCode => ("context.credit.code", FieldType::Number, CODE_MAX),
            Self::AccountId => ("context.account.id", FieldType::Text, u128::MAX),
            Self::AccountOwner => ("context.account.owner", FieldType::Text, u128::MAX),
            Self::AccountCode => ("context.account.code", FieldType::Number, CODE_MAX),
            Self::Pending => ("context.flags.pending", FieldType::Flag, 1),
            Self::Post => ("context.flags.post", FieldType::Flag, 1),
            Self::Void => ("context.flags.void", FieldType::Flag, 1),
            Self::Balancing => ("context.flags.balancing", FieldType::Flag, 1),
            Self::Closing => ("context.flags.closing", FieldType::Flag, 1),
            Self::Imported => ("context.flags.imported", FieldType::Flag, 1),
            Self::Scheduled => ("context.flags.scheduled", FieldType::Flag, 1),
            Self::BackdatedDays => ("context.backdated_days", FieldType::Number, u16::MAX.into()),
        }
    }

    pub(crate) fn path(self) -> &'static str {
        self.declaration().0
    }

    pub(crate) fn kind(self) -> FieldType {
        self.declaration().1
    }

    pub(crate) fn max_value(self) -> u128 {
        self.declaration().2
    }

    /// Parses a string literal or entity id from a policy. Returns `None` unless the text is the canonical
    /// form of a valid value.
    pub(crate) fn parse(self, text: &str) -> Option<u128> {
        let value = if text.is_empty() { 0 } else { text.parse().ok()? };
        (value <= self.max_value() && self.format(value) == text).then_some(value)
    }

    pub(crate) fn format(self, value: u128) -> String {
        match (self.kind(), value) {
            (FieldType::Text, 0) => String::new(),
            _ => value.to_string(),
        }
    }
}

/// A set of fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Fields(u32);

impl Fields {
    pub(crate) const NONE: Self = Self(0);

    pub(crate) fn has(self, field: Field) -> bool {
        self.0 & 1 << field as u32 != 0
    }

    pub(crate) fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(crate) fn intersects(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = Field> {
        Field::ALL.into_iter().filter(move |field| self.has(*field))
    }
}

impl FromIterator<Field> for Fields {
    fn from_iter<I: IntoIterator<Item = Field>>(fields: I) -> Self {
        Self(fields.into_iter().fold(0, |bits, field| bits | 1 << field as u32))
    }
}

impl Event {
    #[inline]
    pub(crate) fn get(&self, field: Field) -> u128 {
        match field {
            Field::Ledger => self.ledger.into(),
            Field::Amount => self.amount.min(NUMBER_MAX),
            Field::Code => self.code.into(),
            Field::DebitId => self.debit.id,
            Field::DebitOwner => self.debit.owner,
            Field::DebitCode => self.debit.code.into(),
            Field::CreditId => self.credit.id,
            Field::CreditOwner => self.credit.owner,
            Field::CreditCode => self.credit.code.into(),
            Field::AccountId => self.account.id,
            Field::AccountOwner => self.account.owner,
            Field::AccountCode => self.account.code.into(),
            Field::Pending => self.flags.pending.into(),
            Field::Post => self.flags.post.into(),
            Field::Void => self.flags.void.into(),
            Field::Balancing => self.flags.balancing.into(),
            Field::Closing => self.flags.closing.into(),
            Field::Imported => self.flags.imported.into(),
            Field::Scheduled => self.flags.scheduled.into(),
            Field::BackdatedDays => self.backdated_days.into(),
        }
    }

    /// `value` must not exceed [`Field::max_value`].
    pub(crate) fn set(&mut self, field: Field, value: u128) {
        match field {
            Field::Ledger => self.ledger = value as u32,
            Field::Amount => self.amount = value,
            Field::Code => self.code = value as u16,
            Field::DebitId => self.debit.id = value,
            Field::DebitOwner => self.debit.owner = value,
            Field::DebitCode => self.debit.code = value as u16,
            Field::CreditId => self.credit.id = value,
            Field::CreditOwner => self.credit.owner = value,
            Field::CreditCode => self.credit.code = value as u16,
            Field::AccountId => self.account.id = value,
            Field::AccountOwner => self.account.owner = value,
            Field::AccountCode => self.account.code = value as u16,
            Field::Pending => self.flags.pending = value != 0,
            Field::Post => self.flags.post = value != 0,
            Field::Void => self.flags.void = value != 0,
            Field::Balancing => self.flags.balancing = value != 0,
            Field::Closing => self.flags.closing = value != 0,
            Field::Imported => self.flags.imported = value != 0,
            Field::Scheduled => self.flags.scheduled = value != 0,
            Field::BackdatedDays => self.backdated_days = value as u16,
        }
    }

    /// Returns a copy in which every field outside `fields` is 0.
    pub(crate) fn restricted_to(&self, fields: Fields) -> Self {
        let mut copy = Self::default();
        if fields != Fields::NONE {
            fields.iter().for_each(|field| copy.set(field, self.get(field)));
        }
        copy
    }
}

/// Lists the ledger, the amount and every other field that is not 0.
impl fmt::Display for Event {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "ledger {}, amount {}", self.ledger, self.amount)?;
        let other_fields = Field::ALL.into_iter().filter(|field| *field > Field::Amount);
        for field in other_fields.filter(|field| self.get(*field) != 0) {
            let name = field.path().trim_start_matches("context.");
            match field.kind() {
                FieldType::Flag => write!(out, ", {name}")?,
                _ => write!(out, ", {name} {}", self.get(field))?,
            }
        }
        Ok(())
    }
}
