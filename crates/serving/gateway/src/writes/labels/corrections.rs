//! Corrects the name, address and date of birth of an account's holder. A correction is a new version of the account's label,
//! so it shares the label's history, encryption and erasure. The account's metadata stays, and is still screened.

use super::{AccountLabel, Change, Management};
use crate::{AuthError, Request, Writes};
use api_types::accounts::CorrectHolder;
use boxed_async::boxed;
use controls_state::FAIL_CLOSED_SINCE;
use jiff::civil::Date;
use ledger::{AccountId, TimestampNs};
use node::ReadError;
use records::DOCUMENTS_PER_COMMAND_MAX;

const FIRST_BIRTH_YEAR: i16 = 1900;

/// The fields of a label that a request replaces. The others are empty.
fn corrected_fields(correction: &CorrectHolder, now: TimestampNs) -> Result<AccountLabel, AuthError> {
    let name = correction.name.as_ref().map(|it| it.0.trim());
    if name == Some("") {
        return Err(AuthError::invalid_field("/name", "must not be empty"));
    }
    let fields = AccountLabel {
        name: name.unwrap_or_default().to_owned(),
        aliases: Vec::new(),
        address: correction.address.as_ref().map(|it| it.0.trim().to_owned()),
        date_of_birth: correction.date_of_birth.as_ref().map(|it| it.0.clone()),
    };
    if fields == AccountLabel::default() {
        let detail = "is required, unless `address` or `date_of_birth` is given";
        return Err(AuthError::invalid_field("/name", detail));
    }
    if !fields
        .date_of_birth
        .as_deref()
        .is_none_or(|it| is_date_of_birth(it, now))
    {
        let detail = "must be a date from 1900 until today, as YYYY-MM-DD";
        return Err(AuthError::invalid_field("/date_of_birth", detail));
    }
    Ok(fields)
}

fn is_date_of_birth(text: &str, now: TimestampNs) -> bool {
    let today = jiff::Timestamp::from_nanosecond(now.0.into())
        .expect("64 bits of nanoseconds are in range")
        .to_zoned_datetime(jiff::tz::TimeZone::UTC)
        .date();
    text.parse::<Date>()
        .is_ok_and(|date| date.to_string() == text && date.year() >= FIRST_BIRTH_YEAR && date <= today)
}

impl Writes {
    /// Corrects the holder of one account.
    #[boxed]
    pub async fn correct_account(
        &self,
        request: Request<'_>,
        id: AccountId,
        correction: &CorrectHolder,
    ) -> Result<(), AuthError> {
        let fields = corrected_fields(correction, self.node.now())?;
        if self.first_unmanageable(request, vec![id]).await?.is_some() {
            return Err(ReadError::AccountNotFound(id).into());
        }
        self.correct(request, &[id], &fields).await
    }

    /// Corrects all accounts of a customer at once, apart from erased ones and those that are hidden from the caller. Returns
    /// their ids.
    #[boxed]
    pub async fn correct_customer(
        &self,
        request: Request<'_>,
        owner: u128,
        correction: &CorrectHolder,
    ) -> Result<Vec<AccountId>, AuthError> {
        let fields = corrected_fields(correction, self.node.now())?;
        self.admit(request.caller, request.action)?;
        let accounts = self.reads.customer_accounts(request.deadline, owner).await?;
        let all = Vec::from_iter(accounts.iter().map(|it| it.id));
        let rights = self.management_of(request, &all).await?;
        let mut ids = Vec::new();
        for (id, right) in all.into_iter().zip(rights) {
            if right != Management::Hidden && !self.node.is_erased(id) {
                ids.push(id);
            }
        }
        if ids.is_empty() || self.first_unmanageable(request, ids.clone()).await?.is_some() {
            return Err(AuthError::NotFound("customer"));
        }
        if ids.len() > DOCUMENTS_PER_COMMAND_MAX {
            let detail = "the customer has more than 1000 accounts; correct each account by itself";
            return Err(AuthError::invalid_field("", detail));
        }
        self.correct(request, &ids, &fields).await?;
        Ok(ids)
    }

    async fn correct(
        &self,
        request: Request<'_>,
        ids: &[AccountId],
        fields: &AccountLabel,
    ) -> Result<(), AuthError> {
        // A writer of an earlier release would ignore these fields, and drop them with the next renaming.
        if fields.address.is_some() || fields.date_of_birth.is_some() {
            self.require_rules(FAIL_CLOSED_SINCE)?;
        }
        self.change_labels(request, ids, Change::Correct(fields)).await
    }
}
