//! Parses the fixed parts of MT940 fields: balances and statement lines.

use crate::references::reference;
use crate::statement::{bank_date, join_words};
use crate::{Amount, Balance, Entry};
use jiff::civil::Date;
use text_input::cells::{DecimalMark, Number};

/// The length of the account owner's reference in the standard. Some banks write longer ones.
const REFERENCE_CHARS: usize = 16;

/// A `:61:` field.
pub(super) struct StatementLine {
    /// The entry, with the supplementary details as its description.
    pub(super) entry: Entry,
    pub(super) owner_reference: Option<String>,
    /// Whether the transaction type is a cheque, whose number is the owner's reference.
    pub(super) is_cheque: bool,
}

impl StatementLine {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (first, others) = text.split_once('\n').unwrap_or((text, ""));
        Self::parse_lines(first, others).or_else(|| {
            // Some banks wrap the line before the amount.
            let (second, others) = others.split_once('\n').unwrap_or((others, ""));
            Self::parse_lines(&format!("{}{second}", first.trim_end()), others)
        })
    }

    fn parse_lines(first: &str, supplement: &str) -> Option<Self> {
        let mut scanner = Scanner(first.trim());
        let mut entry = scanner.entry()?;
        let is_cheque = scanner.0.get(1..4) == Some("CHK");
        // The transaction type is a letter and three characters, which may be blank.
        if !scanner.0.is_empty() && !scanner.0.starts_with("//") {
            scanner.take(1, |byte| byte.is_ascii_alphabetic())?;
            // Where the type is missing, that letter was the start of NONREF.
            if !scanner.skip("ONREF") {
                scanner.0 = scanner.0.get(3..).unwrap_or_default();
            }
        }
        let (owner, bank) = scanner.0.split_once("//").unwrap_or((scanner.0, ""));
        // Some banks pad the reference to its full length, and append the counterparty's name.
        let (owner, name) = match owner.split_at_checked(REFERENCE_CHARS) {
            Some((padded, name)) if padded.ends_with("  ") => (padded, name),
            _ => (owner, ""),
        };
        entry.bank_reference = reference(bank);
        entry.description = join_words([name, supplement]);
        Some(Self {
            entry,
            owner_reference: reference(owner),
            is_cheque,
        })
    }
}

/// Whether the text starts like the value of a `:61:` field, up to the transaction type.
pub(super) fn resembles_entry(text: &str) -> bool {
    let mut scanner = Scanner(text);
    scanner.entry().is_some() && scanner.0.starts_with(['N', 'F', 'S'])
}

pub(super) fn parse_balance(text: &str, is_intermediate: bool) -> Option<Balance> {
    let mut scanner = Scanner(text);
    let is_debit = scanner.is_debit()?;
    // The first statement of an account has no previous closing date.
    let date = if scanner.skip("000000") {
        None
    } else {
        Some(scanner.date()?)
    };
    scanner.skip_spaces();
    let currency = scanner
        .take(3, |byte| byte.is_ascii_alphabetic())
        .map(str::to_ascii_uppercase);
    let amount = scanner.amount()?.negated_if(is_debit);
    let is_end = scanner.0.trim_matches([' ', '-', '}']).is_empty() || scanner.0.starts_with("-}");
    is_end.then_some(Balance {
        amount,
        currency,
        date,
        is_intermediate,
    })
}

/// The unread rest of a value.
struct Scanner<'a>(&'a str);

impl<'a> Scanner<'a> {
    /// Consumes `length` bytes if all of them pass the test.
    fn take(&mut self, length: usize, test: fn(u8) -> bool) -> Option<&'a str> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        taken.bytes().all(test).then(|| {
            self.0 = rest;
            taken
        })
    }

    fn skip(&mut self, prefix: &str) -> bool {
        self.0.strip_prefix(prefix).map(|rest| self.0 = rest).is_some()
    }

    fn skip_spaces(&mut self) {
        self.0 = self.0.trim_start_matches(' ');
    }

    fn two_digits(&mut self) -> Option<i8> {
        self.take(2, |byte| byte.is_ascii_digit())?.parse().ok()
    }

    fn date(&mut self) -> Option<Date> {
        let year = i16::from(self.two_digits()?);
        let century = if year < 80 { 2000 } else { 1900 };
        bank_date(century + year, self.two_digits()?, self.two_digits()?)
    }

    /// Reads a month and a day, in the year that puts them closest to `near`.
    fn date_near(&mut self, near: Date) -> Option<Date> {
        let (month, day) = (self.two_digits()?, self.two_digits()?);
        (near.year() - 1..=near.year() + 1)
            .filter_map(|year| bank_date(year, month, day))
            .min_by_key(|date| date.duration_since(near).abs())
    }

    fn is_debit(&mut self) -> Option<bool> {
        self.take(1, |byte| matches!(byte, b'C' | b'D'))
            .map(|mark| mark == "D")
    }

    fn amount(&mut self) -> Option<Amount> {
        self.skip_spaces();
        let is_part = |byte: &u8| matches!(byte, b'0'..=b'9' | b',' | b'.');
        let (digits, rest) = self.0.split_at(self.0.bytes().take_while(is_part).count());
        self.0 = rest;
        // The standard has a decimal comma, so the point of `10.000` may group thousands.
        let is_ambiguous =
            Number::parse(digits, DecimalMark::Comma).is_ok_and(|it| it.unclear_separator == Some('.'));
        Amount::parse(&digits.replace(',', ".")).filter(|_| !is_ambiguous)
    }

    /// Reads the dates, the marks and the amount of a statement line.
    fn entry(&mut self) -> Option<Entry> {
        let value_date = self.date()?;
        let has_booking_date = !self.skip("0000") && self.0.starts_with(|c: char| c.is_ascii_digit());
        let booking_date = if has_booking_date {
            Some(self.date_near(value_date)?)
        } else {
            None
        };
        self.skip_spaces();
        let is_reversal = self.skip("R");
        let is_pending = !is_reversal && self.skip("E");
        let is_debit = self.is_debit()?;
        // The funds code is the last letter of the currency.
        self.take(1, |byte| byte.is_ascii_alphabetic());
        let amount = self.amount()?.negated_if(is_debit != is_reversal);
        self.skip_spaces();
        Some(Entry {
            amount,
            is_pending,
            is_reversal,
            booking_date,
            value_date: Some(value_date),
            ..Entry::default()
        })
    }
}
