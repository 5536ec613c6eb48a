//! The identity of a payment in a file or in the ledger: its content, its references and the ids that it may
//! be booked under.
//!
//! Content decides whether two payments are the same. References and texts only confirm a match or reveal a
//! changed file.

use crate::planning::id_prefix::IdPrefix;
use crate::planning::plan::{self, PaymentView};
use jiff::civil::Date;
use ledger::{AccountId, Amount, LedgerId, TransferId};
use payment_model::calendar::{self, Calendar, Day, IMMEDIATE_DATE, encode_date, to_timestamp};
use payment_model::references::{References, reference_or_empty, uetr_or_empty, without_leading_zeros};
use payment_model::{AccountRef, Currency, Mapping, SourceFormat, StatedAccount, StoredTransfer, ids};
use std::hash::{DefaultHasher, Hash, Hasher};

/// A hash that is stable across runs of the same binary.
pub(crate) fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Who pays how much to whom. A party is represented by the id that its account would have at this bank. That
/// id does not depend on how the mapping routes the payment, and it equals the account id of a transfer
/// created through the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PaymentContent {
    pub(crate) debtor: AccountId,
    pub(crate) creditor: AccountId,
    pub(crate) amount: Amount,
    ledger: LedgerId,
}

fn party_id(
    mapping: &Mapping,
    account: Option<&AccountRef>,
    proxy: Option<&str>,
    currency: &Currency,
) -> Option<AccountId> {
    let own_account_id = |account: &AccountRef| mapping.own_account_id(account, &currency.code);
    let with_scheme = |scheme: &str, id: String| AccountRef::Other {
        scheme: scheme.to_owned(),
        id,
    };
    Some(match account {
        // Programs write another bank's account numbers with various schemes, separators and leading zeros.
        Some(account @ AccountRef::Other { id: number, .. }) if !mapping.is_own(account) => {
            let number = number
                .chars()
                .filter(|c| c.is_alphanumeric())
                .skip_while(|c| *c == '0');
            own_account_id(&with_scheme(
                "shanraq:foreign",
                number.flat_map(char::to_uppercase).collect(),
            ))
        }
        Some(account) => own_account_id(account),
        None => own_account_id(&with_scheme("shanraq:proxy", proxy?.to_owned())),
    })
}

/// Hashes a creditor and an amount as the payer states them, so that 100.00 EUR equals 100 JPY.
fn hash_without_currency(
    account: Option<&AccountRef>,
    proxy: Option<&str>,
    amount: Amount,
    mut scale: u8,
) -> u64 {
    let mut digits = amount.0;
    while scale > 0 && digits.is_multiple_of(10) {
        (digits, scale) = (digits / 10, scale - 1);
    }
    hash(&(
        account.map(AccountRef::id).or(proxy).map(without_leading_zeros),
        digits,
        scale,
    ))
}

/// The attributes by which a payment in a file or in the ledger is compared.
#[derive(Clone, Debug)]
pub(crate) struct PaymentAttributes {
    pub(crate) content: PaymentContent,
    /// The execution date as written, so that it does not depend on the mapping's time zone.
    pub(crate) execution_date: Option<Date>,
    /// For an undated payment, the creation date of its file, if stated.
    pub(crate) file_created: Option<Date>,
    /// Identifies that file after a change of the time zone has moved its date.
    file_created_at: Option<jiff::Timestamp>,
    /// The day on which the payment was imported or booked, or is due.
    pub(crate) recorded_on: Date,
    /// See [`hash_without_currency`].
    pub(crate) creditor_and_amount: u64,
    /// Whether the payment is known to come from a file.
    pub(crate) is_imported: bool,
    pub(crate) references: References,
    pub(crate) remittance: String,
    /// Whether the stored text was truncated.
    is_remittance_truncated: bool,
    /// Whether the transfer has no metadata. Under a row's own id, that means it was erased or its key is lost.
    lacks_text: bool,
    /// For a stored payment that had no date of any kind: the confirmation code of its file.
    pub(crate) undated_file: Option<u32>,
}

impl PaymentAttributes {
    /// `None` if the currency, the amount or an account is missing or invalid.
    pub(crate) fn from_row(mapping: &Mapping, calendar: &Calendar, view: PaymentView<'_>) -> Option<Self> {
        let PaymentView {
            file, batch, payment, ..
        } = view;
        let currency = mapping.currency(payment.currency.as_deref()?)?;
        let party_id_of = |account: &StatedAccount| {
            party_id(
                mapping,
                account.account.as_ref(),
                account.proxy.as_ref().map(|proxy| proxy.id.as_str()),
                currency,
            )
        };
        let amount = payment.amount?.to_minor(currency.scale).ok()?;
        let execution_date = batch
            .execution_date
            .map(|stated| stated.date)
            .filter(|date| *date != IMMEDIATE_DATE);
        Some(Self {
            content: PaymentContent {
                debtor: party_id_of(&batch.debtor_account)?,
                creditor: party_id_of(&payment.creditor_account)?,
                amount,
                ledger: currency.ledger,
            },
            execution_date,
            file_created: execution_date
                .is_none()
                .then(|| file.creation_date(calendar))
                .flatten(),
            file_created_at: execution_date
                .is_none()
                .then(|| file.creation_instant())
                .flatten(),
            recorded_on: calendar.today(),
            creditor_and_amount: hash_without_currency(
                payment.creditor_account.account.as_ref(),
                payment
                    .creditor_account
                    .proxy
                    .as_ref()
                    .map(|proxy| proxy.id.as_str()),
                amount,
                currency.scale,
            ),
            is_imported: true,
            references: References {
                message: (file.source != SourceFormat::Csv).then(|| file.message_id.clone()),
                batch: batch.id.clone(),
                instruction: reference_or_empty(payment.instruction_id.as_deref()),
                end_to_end: reference_or_empty(payment.end_to_end_id.as_deref()),
                uetr: uetr_or_empty(payment.uetr.as_deref()),
            },
            remittance: payment.remittance.join("\n"),
            is_remittance_truncated: false,
            lacks_text: false,
            undated_file: None,
        })
    }

    /// `None` if the transfer is in none of the mapping's currencies.
    pub(crate) fn from_stored(
        mapping: &Mapping,
        calendar: &Calendar,
        stored: &StoredTransfer,
    ) -> Option<Self> {
        let transfer = &stored.transfer;
        let currency = mapping.currency_of_ledger(transfer.ledger)?;
        let fields = stored.metadata_json();
        let text_field = |name: &str| fields[name].as_str();
        // Earlier versions stored some accounts as they were typed.
        let account_field = |name: &str| AccountRef::parse(text_field(name)?).ok();
        let creditor = account_field("creditor_account");
        let proxy = fields["creditor_proxy"]["id"].as_str();
        Some(Self {
            content: PaymentContent {
                debtor: party_id(mapping, account_field("debtor_account").as_ref(), None, currency)
                    .unwrap_or(transfer.debit_account_id),
                creditor: party_id(mapping, creditor.as_ref(), proxy, currency)
                    .unwrap_or(transfer.credit_account_id),
                amount: transfer.amount,
                ledger: transfer.ledger,
            },
            execution_date: calendar::decode_date(transfer.user_data_32),
            file_created: text_field("file_created").and_then(|text| text.parse().ok()),
            file_created_at: text_field("file_created_at").and_then(|text| text.parse().ok()),
            recorded_on: calendar.date_at(to_timestamp(transfer.timestamp)),
            creditor_and_amount: hash_without_currency(
                creditor.as_ref(),
                proxy,
                transfer.amount,
                currency.scale,
            ),
            is_imported: transfer.user_data_64 != 0
                && text_field("debtor_account").is_some()
                && text_field("message_id")
                    .or(text_field("instruction_id"))
                    .is_some(),
            references: References::from_metadata(&fields),
            remittance: text_field("remittance").unwrap_or("").to_owned(),
            is_remittance_truncated: !fields["whole_sha256"].is_null(),
            lacks_text: stored.metadata.is_none(),
            undated_file: text_field("undated_file").and_then(|text| u32::from_str_radix(text, 16).ok()),
        })
    }

    /// The day used for comparison.
    pub(crate) fn comparison_date(&self) -> Day {
        Day::from_date(
            self.execution_date
                .or(self.file_created)
                .unwrap_or(self.recorded_on),
        )
    }

    /// Whether both are undated, and their files were created too far apart to belong to the same payment
    /// run.
    pub(crate) fn is_from_another_payment_run(&self, other: &Self, calendar: &Calendar) -> bool {
        if self.file_created_at.is_some() && self.file_created_at == other.file_created_at {
            return false;
        }
        self.file_created
            .zip(other.file_created)
            .is_some_and(|(one, other)| {
                !calendar.is_within_undated_window(Day::from_date(one), Day::from_date(other))
            })
    }

    /// Whether this transfer, stored under the row's own id, is that row. Undated rows must also have the
    /// same text, because nothing else distinguishes this month's rent from next month's.
    pub(crate) fn matches_row(&self, row: &RowIdentity, calendar: &Calendar) -> bool {
        // Without its text, only the books can tell the two apart. A doubt must not pay twice.
        if self.lacks_text {
            let creditor = row.attributes.content.creditor;
            return PaymentContent {
                creditor,
                ..self.content
            } == row.attributes.content
                && self.execution_date == row.attributes.execution_date;
        }
        let text = &row.attributes.remittance;
        let has_same_text = if self.is_remittance_truncated {
            text.starts_with(&self.remittance)
        } else {
            *text == self.remittance
        };
        let is_same_payment_run =
            has_same_text && !self.is_from_another_payment_run(&row.attributes, calendar);
        self.content == row.attributes.content
            && self.execution_date == row.attributes.execution_date
            && (self.execution_date.is_some() || is_same_payment_run)
    }

    /// Whether both have an `EndToEndId`, and these differ.
    pub(crate) fn has_other_end_to_end_id(&self, other: &Self) -> bool {
        let [one, other] = [self, other].map(|facts| without_leading_zeros(&facts.references.end_to_end));
        !one.is_empty() && !other.is_empty() && one != other
    }

    /// Whether the payment came from a message with an unknown creation time, and was booked recently enough
    /// to be from the current file.
    pub(crate) fn is_recent_undated_message(&self, calendar: &Calendar) -> bool {
        let has_no_date =
            self.execution_date.is_none() && self.file_created.is_none() && self.references.message.is_some();
        has_no_date
            && calendar.is_within_undated_window(self.comparison_date(), Day::from_date(calendar.today()))
    }
}

/// The attempt that stands for a row's [schedule id](crate::planning::schedule_ids).
pub(crate) const SCHEDULE_ATTEMPT: u32 = u32::MAX;
/// The attempt that stands for the schedule id without the execution date.
pub(crate) const DATELESS_SCHEDULE_ATTEMPT: u32 = u32::MAX - 1;

/// A row of a file, and the ids that it may be booked under.
#[derive(Clone, Debug)]
pub(crate) struct RowIdentity {
    pub(crate) attributes: PaymentAttributes,
    pub(crate) prefix: IdPrefix,
    /// The primary id without the prefix.
    reference_id: TransferId,
    /// Whether no earlier row of the file has the same primary id.
    pub(crate) may_use_primary_id: bool,
    /// The row's rank, from 0, among the rows with the same references and content.
    pub(crate) repeat_rank: u64,
    /// The execution date as written, in the format of `user_data_32`; 0 if absent.
    stated_day: u32,
    /// The debtor and creditor accounts, as hashed into an id.
    account_keys: [String; 2],
    /// See [`plan::payment_key`].
    payment_key: [String; 5],
}

impl RowIdentity {
    pub(crate) fn from_row(mapping: &Mapping, calendar: &Calendar, view: PaymentView<'_>) -> Option<Self> {
        let account_key = |account_key: &StatedAccount| match (&account_key.account, &account_key.proxy) {
            (Some(account), _) => account.to_string(),
            (None, proxy) => format!("proxy:{}", proxy.as_ref().map_or("", |proxy| &proxy.id)),
        };
        Some(Self {
            attributes: PaymentAttributes::from_row(mapping, calendar, view)?,
            prefix: IdPrefix::NONE,
            reference_id: plan::transfer_id(view),
            may_use_primary_id: true,
            repeat_rank: 0,
            stated_day: view
                .batch
                .execution_date
                .map_or(0, |stated| encode_date(stated.date)),
            payment_key: plan::payment_key(
                view.file.source == SourceFormat::Csv,
                view.batch,
                view.payment,
                view.index,
            ),
            account_keys: [
                account_key(&view.batch.debtor_account),
                account_key(&view.payment.creditor_account),
            ],
        })
    }

    pub(crate) fn creditor_key(&self) -> &str {
        &self.account_keys[1]
    }

    /// The id derived from the row's references. Many payers use the same references, so it may be taken.
    pub(crate) fn primary_id(&self) -> TransferId {
        self.id_for_attempt(0)
    }

    /// Returns the id for an attempt. Attempt 0 is the primary id; the others also depend on the row's
    /// content.
    pub(crate) fn id_for_attempt(&self, attempt: u32) -> TransferId {
        self.prefix
            .apply(match (attempt, self.attributes.execution_date) {
                (0, _) => self.reference_id,
                (SCHEDULE_ATTEMPT, _) => self.schedule_id(self.stated_day),
                (DATELESS_SCHEDULE_ATTEMPT, _) => self.schedule_id(0),
                (_, Some(_)) => self.derive_id(self.stated_day, "", attempt),
                (_, None) => self.derive_id(0, &self.attributes.remittance, attempt),
            })
    }

    /// The id used by releases up to `3974bf1`, which treated the "execute immediately" date as a real date.
    pub(crate) fn legacy_id(&self) -> Option<TransferId> {
        (self.stated_day == encode_date(IMMEDIATE_DATE)).then(|| self.derive_id(self.stated_day, "", 1))
    }

    fn schedule_id(&self, day: u32) -> TransferId {
        let PaymentContent { amount, ledger, .. } = self.attributes.content;
        let [_batch, instruction, end_to_end, uetr, position] = &self.payment_key;
        // The key of a CSV row lacks its UETR, which alone tells a dateless id from next month's.
        let uetr = if day == 0 {
            &self.attributes.references.uetr
        } else {
            uetr
        };
        ids::transfer_id(&[
            "scheduled",
            instruction,
            end_to_end,
            &uetr_or_empty(Some(uetr.as_str())),
            position,
            &self.account_keys[0],
            &self.account_keys[1],
            &amount.0.to_string(),
            &ledger.0.to_string(),
            &day.to_string(),
            &self.repeat_rank.to_string(),
        ])
    }

    fn derive_id(&self, day: u32, text: &str, attempt: u32) -> TransferId {
        let PaymentContent { amount, ledger, .. } = self.attributes.content;
        ids::transfer_id(&[
            "another",
            &self.reference_id.0.to_string(),
            &self.account_keys[0],
            &self.account_keys[1],
            &amount.0.to_string(),
            &ledger.0.to_string(),
            &day.to_string(),
            text,
            &self.repeat_rank.to_string(),
            &attempt.to_string(),
        ])
    }
}

/// The id of the marker that allows an import to retry a failed id under its next attempt.
pub(crate) fn failure_marker_id(prefix: IdPrefix, id: TransferId) -> TransferId {
    prefix.apply(ids::transfer_id(&["burnt", &id.0.to_string()]))
}
