//! Who pays and who is paid, as a payment's text states it.

use crate::spellings::PartyText;
use payment_model::IdentError;
use payment_model::details::{Part, Party, Role};
use payment_model::identifiers::{check_account_number, check_bank_code};
use serde_json::Value;

/// Accepts strings and integers. A fractional number may already have lost digits.
pub(crate) fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) if !text.trim().is_empty() => Some(text.clone()),
        Value::Number(number) if !number.is_f64() => Some(number.to_string()),
        _ => None,
    }
}

/// Like [`text`], and joins a list of texts with line breaks.
pub(crate) fn lines(value: &Value) -> Option<String> {
    match value {
        Value::Array(lines) => lines
            .iter()
            .filter_map(text)
            .reduce(|all, line| all + "\n" + &line),
        value => text(value),
    }
}

/// The party that has, for each part, the text whose spelling wins.
pub(crate) fn party_from<'a>(texts: impl IntoIterator<Item = PartyText<'a>>, role: Role) -> Party {
    let mut winners: [Option<PartyText<'a>>; Part::ALL.len()] = Default::default();
    for stated in texts.into_iter().filter(|it| it.spelling.role == role) {
        let winner = &mut winners[stated.spelling.part() as usize];
        if winner.as_ref().is_none_or(|known| stated < *known) {
            *winner = Some(stated);
        }
    }
    let mut party = Party::default();
    for winner in winners.into_iter().flatten() {
        *party.text_mut(winner.spelling.part()) = Some(winner.text.into_owned());
    }
    party
}

/// An account number or a bank code that has the shape of an IBAN or a BIC, but is not a valid one.
pub struct InvalidIdentifier {
    /// The keys that lead to it in the request, such as `creditor` and `bank`, or `metadata`, `payee` and `iban`.
    pub path: Vec<String>,
    pub text: String,
    pub problem: IdentError,
}

/// Checks every spelling, also those that do not win. `path_of` says where the request has a text.
pub(crate) fn invalid_identifiers<'a>(
    texts: impl Iterator<Item = PartyText<'a>> + Clone,
    path_of: impl Fn(&[&str]) -> Vec<String>,
) -> Vec<InvalidIdentifier> {
    let has_account_in = |role: Role, country: &str| {
        texts.clone().any(|it| {
            (it.spelling.role, it.spelling.part()) == (role, Part::AccountNumber)
                && payment_model::parse_iban(&it.text).is_ok_and(|iban| iban.starts_with(country))
        })
    };
    let invalid = texts.clone().filter_map(|PartyText { spelling, text, path }| {
        let label = spelling.label()?;
        let checked = match spelling.part() {
            Part::Bank => check_bank_code(&text, label, |country| has_account_in(spelling.role, country)),
            _ => check_account_number(&text, label),
        };
        Some(InvalidIdentifier {
            problem: checked.err()?,
            path: path_of(&path),
            text: text.into_owned(),
        })
    });
    invalid.collect()
}

/// The account's holder completes a stated party, unless the text may mean somebody else.
pub(crate) fn completed_by(stated: Party, holder: &Party) -> Party {
    let is_holder = match (&stated.account_number, &stated.name) {
        (Some(number), _) => holder
            .account_number
            .as_ref()
            .is_some_and(|own| own.eq_ignore_ascii_case(&number.replace(' ', ""))),
        (None, Some(_)) => stated.name == holder.name,
        (None, None) => stated.bank.is_none(),
    };
    match is_holder {
        true => Party {
            name: stated.name.or_else(|| holder.name.clone()),
            account_number: holder.account_number.clone(),
            ..stated
        },
        false => stated,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_holder_completes_a_party_only_if_the_text_means_the_holder() {
        let holder = Party {
            name: Some("Holder".into()),
            account_number: Some("KZ16".into()),
            ..Party::default()
        };
        for (json, name, number) in [
            (r#"{"order":1}"#, Some("Holder"), Some("KZ16")),
            (r#"{"creditor_name":" "}"#, Some("Holder"), Some("KZ16")),
            (r#"{"creditor_name":"Holder"}"#, Some("Holder"), Some("KZ16")),
            (r#"{"creditor_account":"kz 16"}"#, Some("Holder"), Some("KZ16")),
            (r#"{"creditor_name":"Outside"}"#, Some("Outside"), None),
            (r#"{"creditor_account":4711}"#, None, Some("4711")),
            (r#"{"creditor_proxy":{"id":"+7"}}"#, None, Some("+7")),
            (r#"{"creditor_agent":"BANKDEFF"}"#, None, None),
        ] {
            let stated = crate::Fields::parse(json.as_bytes()).party(Role::Creditor);
            let found = completed_by(stated, &holder);
            assert_eq!(
                (found.name.as_deref(), found.account_number.as_deref()),
                (name, number),
                "{json}"
            );
        }
    }
}
