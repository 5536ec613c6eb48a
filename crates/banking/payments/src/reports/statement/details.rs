//! Extracts the details that statements show from a transfer's metadata.
//!
//! Imports write known keys, but other writers may use any structure. Each field is therefore read
//! independently, and ignored if it has an unexpected type.

use crate::reports::iso20022::{AccountNumber, OtherAccount, ProxyId};
use ledger::AccountId;
use payment_model::{AccountKind, AccountRef, account_id, parse_iban};
use serde_json::{Map, Value};
use std::borrow::Cow;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PaymentDetails {
    pub(crate) creditor: PartyDetails,
    pub(crate) debtor: PartyDetails,
    pub(crate) message_id: Option<String>,
    pub(crate) payment_information_id: Option<String>,
    pub(crate) instruction_id: Option<String>,
    pub(crate) end_to_end_id: Option<String>,
    pub(crate) uetr: Option<String>,
    pub(crate) purpose: Option<String>,
    /// Lines joined by line breaks.
    pub(crate) remittance: Option<String>,
    pub(crate) references: Vec<Reference>,
    pub(crate) truncation: Truncation,
    /// Whether the debtor wants one entry for all payments of the batch.
    pub(crate) batch_booking: bool,
}

/// The details of the debtor or of the creditor.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PartyDetails {
    pub(crate) name: Option<String>,
    /// An IBAN, `SCHEME:ID` or a plain identifier. Only `other_account` is unambiguous.
    account: Option<String>,
    other_account: Option<OtherAccount>,
    pub(crate) proxy: Option<ProxyId>,
    pub(crate) agent: Option<String>,
    pub(crate) ultimate_name: Option<String>,
}

/// The creditor's own reference.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reference {
    pub(crate) text: String,
    pub(crate) kind: Option<String>,
    pub(crate) issuer: Option<String>,
}

/// What was dropped because the metadata exceeded its size limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Truncation {
    #[default]
    Complete,
    /// This many remittance lines.
    Lines(u64),
    /// Unknown content, indicated only by the hash of the full metadata.
    Unknown,
}

impl PaymentDetails {
    /// Reads metadata, if there is any.
    pub(super) fn from_metadata(metadata: Option<&str>) -> Self {
        let Some(Value::Object(map)) = metadata.and_then(|text| serde_json::from_str(text).ok()) else {
            return Self::default();
        };
        let omitted_lines = map.get("remittance_omitted").and_then(Value::as_u64).unwrap_or(0);
        Self {
            creditor: PartyDetails::from_fields(
                &map,
                [
                    "creditor_name",
                    "creditor_account",
                    "creditor_account_other",
                    "creditor_proxy",
                    "creditor_agent",
                    "ultimate_creditor_name",
                ],
            ),
            debtor: PartyDetails::from_fields(
                &map,
                [
                    "debtor_name",
                    "debtor_account",
                    "debtor_account_other",
                    "debtor_proxy",
                    "debtor_agent",
                    "ultimate_debtor_name",
                ],
            ),
            message_id: text_field(&map, "message_id"),
            payment_information_id: text_field(&map, "payment_information_id"),
            instruction_id: text_field(&map, "instruction_id"),
            end_to_end_id: text_field(&map, "end_to_end_id"),
            uetr: text_field(&map, "uetr"),
            purpose: text_field(&map, "purpose"),
            remittance: lines_field(&map, "remittance"),
            references: references_field(&map),
            truncation: match omitted_lines {
                0 if map.contains_key("whole_sha256") => Truncation::Unknown,
                0 => Truncation::Complete,
                lines => Truncation::Lines(lines),
            },
            batch_booking: map.get("batch_booking") == Some(&Value::Bool(true)),
        }
    }
}

impl PartyDetails {
    fn from_fields(map: &Map<String, Value>, keys: [&str; 6]) -> Self {
        let [name, account, other_account, proxy, agent, ultimate_name] = keys;
        Self {
            name: text_field(map, name),
            account: text_field(map, account),
            other_account: object_field(map, other_account).and_then(|other| {
                Some(OtherAccount {
                    id: non_blank_text(other, "id")?,
                    scheme: non_blank_text(other, "scheme"),
                })
            }),
            proxy: object_field(map, proxy).and_then(|proxy| {
                Some(ProxyId {
                    id: non_blank_text(proxy, "id")?,
                    kind: non_blank_text(proxy, "type"),
                })
            }),
            agent: text_field(map, agent),
            ultimate_name: text_field(map, ultimate_name),
        }
    }

    /// Returns the account in ISO 20022 form. `ledger_account` is the transfer's account on this side, held
    /// in `currency`.
    pub(super) fn account_number(&self, ledger_account: AccountId, currency: &str) -> Option<AccountNumber> {
        if let Some(other) = &self.other_account {
            return Some(AccountNumber::Other(other.clone()));
        }
        let other = |id: &str, scheme: Option<&str>| {
            AccountNumber::Other(OtherAccount {
                id: id.to_owned(),
                scheme: scheme.map(str::to_owned),
            })
        };
        let text = self.account.as_deref().map_or("", str::trim);
        if text.is_empty() {
            // The account's bank can resolve the proxy.
            let proxy = self.proxy.as_ref()?;
            return Some(other(&proxy.id, proxy.kind.as_deref()));
        }
        if let Ok(iban) = parse_iban(text.strip_prefix("IBAN:").unwrap_or(text)) {
            return Some(AccountNumber::Iban(iban));
        }
        // An identifier may itself contain a colon. The ledger account id shows whether the prefix is a
        // scheme. For an account at another bank, only the standard `BBAN` prefix counts as one.
        let split = text.split_once(':').filter(|(scheme, id)| {
            let is_own = || {
                let account = AccountRef::Other {
                    scheme: scheme.trim().to_owned(),
                    id: id.trim().to_owned(),
                };
                account_id(AccountKind::Own, &account, currency) == ledger_account
            };
            !id.trim().is_empty() && (*scheme == "BBAN" || is_own())
        });
        Some(match split {
            Some((scheme, id)) => other(id, Some(scheme)),
            None => other(text, None),
        })
    }

    /// Returns the account as display text.
    pub(super) fn account_text(&self) -> Option<Cow<'_, str>> {
        if let Some(account) = &self.account {
            return Some(Cow::Borrowed(account));
        }
        match (&self.other_account, &self.proxy) {
            (Some(OtherAccount { id, scheme: None }), _) | (None, Some(ProxyId { id, .. })) => {
                Some(Cow::Borrowed(id))
            }
            (
                Some(OtherAccount {
                    id,
                    scheme: Some(scheme),
                }),
                _,
            ) => Some(Cow::Owned(format!("{scheme}:{id}"))),
            (None, None) => None,
        }
    }
}

/// Accepts strings and integers. A fractional number may already have lost digits.
fn as_text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) if number.is_i64() || number.is_u64() => Some(number.to_string()),
        _ => None,
    }
}

fn text_field(map: &Map<String, Value>, key: &str) -> Option<String> {
    map.get(key).and_then(as_text)
}

/// Like [`text_field`], but treats a blank value as missing.
fn non_blank_text(map: &Map<String, Value>, key: &str) -> Option<String> {
    text_field(map, key).filter(|text| !text.trim().is_empty())
}

fn object_field<'a>(map: &'a Map<String, Value>, key: &str) -> Option<&'a Map<String, Value>> {
    map.get(key).and_then(Value::as_object)
}

/// Accepts either a string with line breaks or an array of lines.
fn lines_field(map: &Map<String, Value>, key: &str) -> Option<String> {
    let value = map.get(key)?;
    let Value::Array(lines) = value else {
        return as_text(value);
    };
    let lines: Vec<String> = lines.iter().filter_map(as_text).collect();
    Some(lines.join("\n")).filter(|text| !text.is_empty())
}

fn references_field(map: &Map<String, Value>) -> Vec<Reference> {
    let items = map.get("references").and_then(Value::as_array);
    let items = items.into_iter().flatten().filter_map(Value::as_object);
    items
        .filter_map(|item| {
            Some(Reference {
                text: non_blank_text(item, "reference")?,
                kind: non_blank_text(item, "type"),
                issuer: non_blank_text(item, "issuer"),
            })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_field_is_read_independently() {
        let irregular_metadata = r#"{"creditor_name":["a"],"debtor_name":"Anna","end_to_end_id":4711,"instruction_id":1.5,
            "remittance":["one",2,null],"references":[{"reference":"R1","type":7},{"reference":" "},"x"],
            "remittance_omitted":"many","batch_booking":"yes","creditor_account_other":"4711","uetr":null}"#;
        let details = PaymentDetails::from_metadata(Some(irregular_metadata));
        assert_eq!(details.debtor.name.as_deref(), Some("Anna"));
        assert_eq!(details.creditor, PartyDetails::default());
        assert_eq!(details.end_to_end_id.as_deref(), Some("4711"));
        assert_eq!(details.instruction_id, None);
        assert_eq!(details.remittance.as_deref(), Some("one\n2"));
        assert_eq!(details.references.len(), 1);
        assert_eq!(details.references[0].kind.as_deref(), Some("7"));
        assert_eq!(
            (details.truncation, details.batch_booking),
            (Truncation::Complete, false)
        );
        for unusable_metadata in [None, Some("[]"), Some("7"), Some("not JSON"), Some("")] {
            assert_eq!(
                PaymentDetails::from_metadata(unusable_metadata),
                PaymentDetails::default()
            );
        }
    }

    #[test]
    fn account_text_is_never_misread_as_another_account() {
        let account_number = |text: &str, account: AccountId| {
            let metadata = serde_json::json!({ "creditor_account": text }).to_string();
            PaymentDetails::from_metadata(Some(&metadata))
                .creditor
                .account_number(account, "EUR")
        };
        let other = |id: &str, scheme: Option<&str>| {
            Some(AccountNumber::Other(OtherAccount {
                id: id.to_owned(),
                scheme: scheme.map(str::to_owned),
            }))
        };
        let own_account_id = |scheme, id| {
            let account = AccountRef::other(scheme, id).expect("the identifier is valid");
            account_id(AccountKind::Own, &account, "EUR")
        };
        assert_eq!(
            account_number("KTO:4711", own_account_id("KTO", "4711")),
            other("4711", Some("KTO"))
        );
        assert_eq!(
            account_number("KTO:4711", own_account_id("", "KTO:4711")),
            other("KTO:4711", None)
        );
        assert_eq!(account_number("KTO:4711", AccountId(1)), other("KTO:4711", None));
        assert_eq!(
            account_number("BBAN:4711", AccountId(1)),
            other("4711", Some("BBAN"))
        );
        assert_eq!(
            account_number("AB12345678901234", AccountId(1)),
            other("AB12345678901234", None)
        );
        assert_eq!(
            account_number("DE89 3704 0044 0532 0130 00", AccountId(1)),
            Some(AccountNumber::Iban("DE89370400440532013000".to_owned()))
        );
        assert_eq!(account_number(" ", AccountId(1)), None);
    }

    #[test]
    fn structured_account_takes_precedence_over_its_text() {
        let metadata = r#"{"creditor_account":"KTO:4711","creditor_account_other":{"id":"KTO:4711"},
            "debtor_proxy":{"id":"+852-12345678","type":"TELE"}}"#;
        let details = PaymentDetails::from_metadata(Some(metadata));
        let number = details.creditor.account_number(AccountId(1), "EUR");
        assert!(matches!(number, Some(AccountNumber::Other(other)) if other.id == "KTO:4711"));
        assert_eq!(details.creditor.account_text().as_deref(), Some("KTO:4711"));
        assert_eq!(details.debtor.account_text().as_deref(), Some("+852-12345678"));
    }
}
