//! Reads what tells namesakes apart in a payment's metadata. Stored clearances are hashes of these results, so a
//! change to a result ends them.

use super::Evidence;
use crate::names;
use serde_json::Value;
use std::collections::BTreeSet;

const NUMBER_KEYS: [&str; 3] = ["account", "accountnumber", "iban"];
const BANK_KEYS: [&str; 4] = ["agent", "bank", "bic", "memberid"];
const PARTY_NAME_KEYS: [&str; 2] = ["creditorname", "debtorname"];
const IBAN_LENGTH_MIN: usize = 15;
/// A shorter number identifies an account only together with its bank.
const DIGITS_MIN: usize = 5;

/// Whether the digits repeat or count up or down, as those do that people type into a required field.
fn is_filler(number: &str, names_bank: bool) -> bool {
    let digits = number.replace(|it: char| !it.is_ascii_digit(), "");
    let digits = digits.trim_start_matches('0').as_bytes();
    if digits.len() < DIGITS_MIN {
        return !names_bank;
    }
    let counts_by = |step: u8| digits.windows(2).all(|it| (10 + it[1] - it[0]) % 10 == step);
    let repeats = (1..=digits.len() / 2).any(|period| digits.starts_with(&digits[period..]));
    repeats || counts_by(1) || counts_by(9)
}

/// The letters and digits, in upper case.
pub(crate) fn compact(text: &str) -> String {
    if text.bytes().all(|it| it.is_ascii_alphanumeric()) {
        return text.to_ascii_uppercase();
    }
    let mut kept = text.to_owned();
    kept.retain(char::is_alphanumeric);
    kept.to_uppercase()
}

/// Each value's folded path without dots, and its letters and digits in upper case.
#[derive(Default)]
pub(super) struct StatedParties(BTreeSet<(String, String)>);

impl StatedParties {
    pub(super) fn read(json: &[u8]) -> Self {
        let mut parties = Self::default();
        let value = wire::metadata::try_repair(json).and_then(|it| serde_json::from_slice::<Value>(&it).ok());
        parties.add("", &value.unwrap_or_default());
        parties
    }

    fn add(&mut self, path: &str, value: &Value) {
        match value {
            Value::Object(fields) => {
                for (key, value) in fields {
                    self.add(&format!("{path}{}", names::fold(key)), value);
                }
            }
            // The prefix keeps one item's number from being taken for that of another item's name.
            Value::Array(items) => items.iter().for_each(|it| self.add(&format!("[]{path}"), it)),
            Value::String(text) => {
                self.0.insert((path.to_owned(), compact(text)));
            }
            Value::Number(number) => self.add(path, &Value::String(number.to_string())),
            Value::Bool(_) | Value::Null => {}
        }
    }

    fn values(&self, party: &str, keys: &[&str]) -> Vec<&str> {
        let stated = self
            .0
            .iter()
            .filter(|(path, _)| path.strip_prefix(party).is_some_and(|key| keys.contains(&key)));
        stated.map(|(_, value)| value.as_str()).collect()
    }

    /// The one account number beside the name in `field`, followed by its bank unless it is an IBAN.
    pub(super) fn number_of(&self, field: &str) -> Option<String> {
        let field = names::fold(field).replace('.', "");
        let party = field.strip_suffix("name").unwrap_or(&field);
        let mut parts = self.values(party, &NUMBER_KEYS);
        let [number] = parts[..] else { return None };
        // Placeholders such as `NOTPROVIDED` and `0000` identify nobody.
        if party.is_empty() || !number.contains(|it: char| matches!(it, '1'..='9')) {
            return None;
        }
        if number.len() < IBAN_LENGTH_MIN || !number.bytes().take(2).all(|it| it.is_ascii_uppercase()) {
            parts.extend(self.values(party, &BANK_KEYS));
        }
        let names_bank = parts[1..].iter().any(|it| !["", "NOTPROVIDED"].contains(it));
        (!is_filler(number, names_bank)).then(|| parts.join(" "))
    }

    /// The debtor, the creditor and all account numbers, which tell apart the customers behind a clearing account.
    pub(super) fn fingerprint(&self) -> String {
        let identifying = self.0.iter().filter(|(path, _)| {
            PARTY_NAME_KEYS.contains(&path.as_str()) || NUMBER_KEYS.iter().any(|key| path.ends_with(*key))
        });
        let values: Vec<&str> = identifying.map(|(_, value)| value.as_str()).collect();
        values.join(" ")
    }
}

impl Evidence {
    /// The account number that the metadata states for the name, followed by its bank unless it is an IBAN.
    #[must_use]
    pub fn account_number(&self) -> Option<String> {
        StatedParties::read(self.metadata.as_bytes()).number_of(&self.field)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_only_its_own_account_number() {
        #[rustfmt::skip]
        let examples = [
            ("creditor_name", r#"{"creditor_account":"no93 8601 1117 947","creditor_agent":"B"}"#, Some("NO9386011117947")),
            ("payee.name", r#"{"payee":{"account":12,"bic":"B"}}"#, Some("12 B")),
            ("creditor_name", r#"{"debtor_account":"12"}"#, None),
            ("ultimate_creditor_name", r#"{"creditor_account":"12"}"#, None),
            ("creditor_name", r#"{"creditor_account":"NOTPROVIDED"}"#, None),
            ("payee", r#"{"payee_account":"999999999"}"#, None),
            ("payee", r#"{"payee_account":"123456789"}"#, None),
            ("payee", r#"{"payee_account":"9876543210"}"#, None),
            ("payee", r#"{"payee_account":"12121212"}"#, None),
            ("payee", r#"{"payee_account":"0000000001"}"#, None),
            ("payee", r#"{"payee_account":"55500017"}"#, Some("55500017")),
            ("payee", r#"{"payee_account":"12","payee_iban":"13"}"#, None),
            ("payees.name", r#"{"payees":[{"name":"A"},{"iban":"12"}]}"#, None),
        ];
        for (field, json, expected) in examples {
            assert_eq!(
                StatedParties::read(json.as_bytes()).number_of(field).as_deref(),
                expected,
                "{json}"
            );
        }
    }
}
