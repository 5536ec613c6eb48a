//! The names by which people refer to accounts. A name can be interpreted in several ways.

use crate::{AccountKind, AccountRef, Mapping, account_id};
use ledger::AccountId;
use std::collections::BTreeSet;

/// One interpretation of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interpretation {
    pub kind: AccountKind,
    pub account: AccountRef,
    /// The identification shown on the statement.
    pub display_ref: AccountRef,
}

/// The IBAN or number under which an import opened the account. Its metadata is trusted only if the id derives
/// from it.
#[must_use]
pub fn identification(id: AccountId, currency: &str, metadata: &[u8]) -> Option<AccountRef> {
    let metadata: serde_json::Value = serde_json::from_slice(metadata).ok()?;
    let account = AccountRef::parse(metadata["account"].as_str()?).ok()?;
    (account_id(AccountKind::Own, &account, currency) == id).then_some(account)
}

/// Whether an import opened the account, under a number or as one of the bank's internal accounts.
#[must_use]
pub fn is_derived(id: AccountId, currency: &str, metadata: &[u8]) -> bool {
    let fields: serde_json::Value = serde_json::from_slice(metadata).unwrap_or_default();
    let is_of_kind = |kind: AccountKind| {
        let name = fields[kind.metadata_key()].as_str().unwrap_or_default();
        interpretations(name, None)
            .iter()
            .any(|it| account_id(kind, &it.account, currency) == id)
    };
    [AccountKind::Own, AccountKind::Clearing, AccountKind::Opening]
        .into_iter()
        .any(is_of_kind)
}

/// The owner that an import gives to the clearing account with this name.
#[must_use]
pub fn clearing_owner(name: &str) -> u128 {
    let account = AccountRef::Other {
        scheme: String::new(),
        id: name.trim().to_owned(),
    };
    crate::account_reference(AccountKind::Clearing, &account)
}

/// Explains why no account has this name in any of these currencies.
#[must_use]
pub fn not_found_message(name: &str, currencies: &BTreeSet<&str>) -> String {
    let currencies: Vec<&str> = currencies
        .iter()
        .copied()
        .filter(|code| !code.is_empty())
        .collect();
    let currency_suffix = if currencies.is_empty() {
        String::new()
    } else {
        format!(" in {}", currencies.join(", "))
    };
    let parse_problem = match AccountRef::parse(name) {
        Err(error) => format!(" ({name:?} {error})"),
        Ok(_) => String::new(),
    };
    format!(
        "there is no account {name}{currency_suffix}{parse_problem}; use its account id, an IBAN, SCHEME:ID, an identification, \
         clearing:NAME, or opening"
    )
}

/// Accepts digits only, because a name with a leading plus may be a phone number.
#[must_use]
pub fn parse_account_id(name: &str) -> Option<AccountId> {
    let is_number = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_digit());
    name.parse().ok().filter(|_| is_number).map(AccountId)
}

/// Returns the interpretations of a name, most likely first.
#[must_use]
pub fn interpretations(name: &str, mapping: Option<&Mapping>) -> Vec<Interpretation> {
    // Skip validation, because stored identifications may predate the current rules.
    let other_ref = |scheme: &str, id: &str| AccountRef::Other {
        scheme: scheme.to_owned(),
        id: id.trim().to_owned(),
    };
    let bank_account = |kind, scheme: &str, id: &str| Interpretation {
        kind,
        account: other_ref("", id),
        display_ref: other_ref(scheme, id),
    };
    let own_account = |account: AccountRef| Interpretation {
        kind: AccountKind::Own,
        display_ref: account.clone(),
        account,
    };
    let mut candidates = Vec::new();
    if let Some(id) = name.strip_prefix("clearing:") {
        candidates.push(bank_account(AccountKind::Clearing, "clearing", id));
    }
    if name == "opening" {
        let opening = mapping.and_then(opening_name);
        let id = opening.as_deref().unwrap_or("OPENING-EQUITY");
        candidates.push(bank_account(AccountKind::Opening, "opening", id));
    }
    if let Some(id) = name.strip_prefix("opening:") {
        candidates.push(bank_account(AccountKind::Opening, "opening", id));
    }
    candidates.extend(AccountRef::parse(name).ok().map(own_account));
    // An identification without a scheme may itself contain a colon, or look like an IBAN.
    let verbatim = own_account(other_ref("", name));
    if !candidates.contains(&verbatim) {
        candidates.push(verbatim);
    }
    candidates
}

/// The mapping's name for the contra account of opening balances.
fn opening_name(mapping: &Mapping) -> Option<String> {
    let account = mapping.opening_account(mapping.currencies().next()?);
    let metadata: serde_json::Value = serde_json::from_str(account.definition.metadata.as_deref()?).ok()?;
    metadata["opening"].as_str().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn candidate_ids(name: &str) -> Vec<AccountId> {
        let candidates = interpretations(name, None);
        let ids = candidates
            .iter()
            .map(|candidate| account_id(candidate.kind, &candidate.account, "EUR"));
        ids.collect()
    }

    fn id(kind: AccountKind, scheme: &str, text: &str) -> AccountId {
        let account = AccountRef::Other {
            scheme: scheme.to_owned(),
            id: text.to_owned(),
        };
        account_id(kind, &account, "EUR")
    }

    #[test]
    fn names_are_interpreted_as_in_imports() {
        use AccountKind::{Clearing, Opening, Own};
        let iban = AccountRef::Iban("DE89370400440532013000".to_owned());
        assert_eq!(
            candidate_ids("DE89 3704 0044 0532 0130 00")[0],
            account_id(Own, &iban, "EUR")
        );
        assert_eq!(
            candidate_ids("KTO:4711"),
            [id(Own, "KTO", "4711"), id(Own, "", "KTO:4711")]
        );
        assert_eq!(candidate_ids("4711"), [id(Own, "", "4711")]);
        assert_eq!(
            candidate_ids("clearing:DEUT-EUR")[0],
            id(Clearing, "", "DEUT-EUR")
        );
        assert_eq!(candidate_ids("opening")[0], id(Opening, "", "OPENING-EQUITY"));
        assert_eq!(candidate_ids("opening:CAPITAL")[0], id(Opening, "", "CAPITAL"));
        assert_eq!(
            candidate_ids("AB12345678901234"),
            [id(Own, "", "AB12345678901234")]
        );
        assert_eq!(
            interpretations("clearing:X", None)[0].display_ref.to_string(),
            "clearing:X"
        );
    }

    #[test]
    fn only_digits_are_an_id() {
        assert_eq!(parse_account_id("12"), Some(AccountId(12)));
        for other in ["+12", "", "1 2", "KZ12"] {
            assert_eq!(parse_account_id(other), None, "{other:?}");
        }
    }

    #[test]
    fn the_error_for_a_mistyped_name_gives_the_reason() {
        let text = not_found_message("DE89370400440532013001", &BTreeSet::from(["EUR", "KZT"]));
        assert!(
            text.contains("in EUR, KZT") && text.contains("has wrong check digits"),
            "{text}"
        );
    }
}
