//! Reads dates of birth. The one in an account's label, or else in its metadata, is the bank's own record; a payer can type
//! anything into a payment.

use super::search::{Flagged, Suspect};
use crate::names::fold;
use controls_state::compliance::Target;
use foldhash::HashMap;
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX};
use node::{AccountView, Node, ReadError, Withheld};
use records::Collection;
use screening::BirthDate;
use serde_json::Value;

const DATE_KEYS: [&str; 3] = ["dateofbirth", "birthdate", "dob"];
#[rustfmt::skip]
const HOLDER_KEYS: [&str; 12] = [
    "name", "fullname", "holder", "holdername", "customername", "ownername", "firstname", "givenname", "middlename", "lastname",
    "familyname", "surname",
];
const CONJUNCTIONS: [&str; 9] = ["and", "or", "und", "oder", "et", "ou", "y", "e", "и"];

/// The dates under the folded keys that start with `party`, which may also be an object's key.
fn dates_in<'a>(value: &'a Value, party: &str) -> Vec<&'a str> {
    let mut dates = Vec::new();
    for (key, value) in value.as_object().into_iter().flatten() {
        match fold(key).strip_prefix(party) {
            Some("") => dates.extend(dates_in(value, "")),
            Some(rest) if DATE_KEYS.contains(&rest) => dates.extend(value.as_str()),
            _ => {}
        }
    }
    dates
}

/// `None` unless the party has exactly one date, and it is in the past.
fn date_of(json: &[u8], party: &str) -> Option<BirthDate> {
    let value = serde_json::from_slice(json).ok()?;
    let [text] = dates_in(&value, party)[..] else {
        return None;
    };
    past_date(text)
}

fn past_date(text: &str) -> Option<BirthDate> {
    let today = jiff::Timestamp::now()
        .to_zoned_datetime(jiff::tz::TimeZone::UTC)
        .date();
    BirthDate::parse(text).filter(|_| {
        text.trim()
            .parse::<jiff::civil::Date>()
            .is_ok_and(|it| it <= today)
    })
}

/// Adds the date of birth in a new account's metadata to its label, because screening cannot look the account up yet.
#[must_use]
pub fn with_birth_date(mut label: Value, metadata: Option<&str>) -> Value {
    let metadata: Value = serde_json::from_str(metadata.unwrap_or_default()).unwrap_or_default();
    if let [date] = dates_in(&metadata, "")[..] {
        label["date_of_birth"] = date.into();
    }
    label
}

/// A corrected date hides the one in the metadata, even if it is a placeholder.
fn stored_date(node: &Node, view: &AccountView) -> Result<Option<BirthDate>, ReadError> {
    if view.withheld == Some(Withheld::KeyUnavailable) {
        return Err(ReadError::Unavailable);
    }
    let records = node.records();
    let label = records.document(Collection::AccountLabels, view.account.id.0);
    let label = node.decrypt_metadata(label.map(|it| it.value.clone()))?;
    let label: Value = serde_json::from_slice(&label.unwrap_or_default()).unwrap_or_default();
    Ok(match label["date_of_birth"].as_str() {
        Some(corrected) => past_date(corrected),
        None => date_of(view.metadata.as_deref().unwrap_or_default(), ""),
    })
}

/// The dates of the flagged holders. A new account's is in its request, and `corrected` replaces that of an existing one. The
/// result is empty if an account cannot be read.
pub(super) async fn of_holders(
    node: &Node,
    flagged: &[Flagged],
    corrected: Option<&str>,
) -> HashMap<u128, Option<BirthDate>> {
    let mut dates = HashMap::<AccountId, Option<BirthDate>>::default();
    for it in flagged {
        if let Target::Holder(id) = it.target {
            // Of two requests for one id, it is unknown which will open the account, so their dates must agree.
            let date = date_of(&it.json, "");
            dates
                .entry(AccountId(id))
                .and_modify(|known| *known = known.filter(|it| Some(*it) == date))
                .or_insert(date);
        }
    }
    for ids in Vec::from_iter(dates.keys().copied()).chunks(EVENTS_PER_REQUEST_MAX) {
        let Ok(stored) = node.accounts(ids.to_vec()).await else {
            return HashMap::default();
        };
        for view in stored {
            let Ok(date) = corrected.map_or_else(|| stored_date(node, &view), |it| Ok(past_date(it))) else {
                return HashMap::default();
            };
            dates.insert(view.account.id, date);
        }
    }
    dates.into_iter().map(|(id, date)| (id.0, date)).collect()
}

/// The account's date says nothing about a signatory, the second holder of a joint account, or a listed account number.
pub(super) fn names_holder_alone(suspect: &Suspect) -> bool {
    suspect
        .field
        .split(" + ")
        .all(|field| HOLDER_KEYS.contains(&fold(field).as_str()))
        && !suspect
            .text
            .contains(|it: char| it.is_numeric() || "&+/;".contains(it))
        && !suspect
            .text
            .to_lowercase()
            .split_whitespace()
            .any(|word| CONJUNCTIONS.contains(&word))
}

/// Tells the officer how the date that a payment states for the party compares with each hit.
pub(super) fn annotate(suspect: &mut Suspect, json: &[u8]) {
    let field = fold(&suspect.field).replace('.', "");
    let Some(born) = date_of(json, field.trim_end_matches("name")) else {
        return;
    };
    for hit in suspect.hits.iter_mut().filter(|it| !it.dates_of_birth.is_empty()) {
        let relation = if born.rules_out(hit) {
            "differs from"
        } else {
            "may agree with"
        };
        hit.explanation.push(format!(
            "The payment states a date of birth that {relation} the listed ones. Nobody has verified it."
        ));
    }
}
