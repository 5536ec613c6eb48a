//! Which members of its metadata one transfer passes to another, and whether a follow-up keeps its original's parties.

use crate::party::{lines, party_from, text};
use crate::spellings::{Spelling, begins_with_role, key_of_opposite, party_texts, role_of_key};
use crate::{Party, Role};
use ledger::Transfer;
use payment_model::details::{Attribute, PaymentDetails};
use serde_json::{Map, Value};

/// A refund is not part of the batch in which its original was paid.
const BATCH_KEYS: [&str; 2] = ["batch_booking", "payment_information_id"];
/// These are inherited together or not at all.
const REMITTANCE_KEYS: [&str; 3] = ["description", "remittance", "remittance_omitted"];

/// The members of a payment's metadata.
#[derive(Clone, Debug, Default)]
pub struct Fields(pub Map<String, Value>);

fn is_blank(value: &Value) -> bool {
    value.is_null() || value.as_str().is_some_and(|it| it.trim().is_empty())
}

/// A party's reference belongs to the payment, and identifies nobody.
fn is_reference(key: &str) -> bool {
    key.ends_with("_reference")
}

/// Whether the value at `path` adds nothing to a source, which has the value `known` there and states `party`.
fn is_known<'a>(path: &mut Vec<&'a str>, value: &'a Value, known: Option<&Value>, party: &Party) -> bool {
    let is_repeated = known.is_some_and(|known| match text(value).zip(text(known)) {
        Some((stated, known)) => Fields::is_same_text(&stated, &known),
        None => value == known,
    });
    match value {
        _ if is_repeated || is_blank(value) => true,
        Value::Object(members) => members.iter().all(|(key, member)| {
            path.push(key.as_str());
            let result = is_known(path, member, known.and_then(|it| it.get(key)), party);
            path.pop();
            result
        }),
        _ => Spelling::of(path)
            .and_then(|it| it.text_of(value).zip(party.text(it.part())))
            .is_some_and(|(stated, known)| Fields::is_same_text(&stated, known)),
    }
}

impl Fields {
    /// Anything but a JSON object has no members.
    #[must_use]
    pub fn parse(json: &[u8]) -> Self {
        if json.is_empty() {
            return Self::default();
        }
        Self(serde_json::from_slice(&wire::metadata::repaired(json.to_vec())).unwrap_or_default())
    }

    /// Like [`Self::parse`], but skips text that cannot state any of the [`Self::details`].
    #[must_use]
    pub fn parse_for_details(json: &str) -> Self {
        let may_be_key = |quote: usize| {
            let rest = &json[quote + 1..];
            begins_with_role(rest) || Attribute::ALL.iter().any(|it| rest.starts_with(it.key()))
        };
        match memchr::memchr_iter(b'"', json.as_bytes()).any(may_be_key) || json.contains("\\u") {
            true => Self::parse(json.as_bytes()),
            false => Self::default(),
        }
    }

    /// Whether two names or numbers differ only in case and spacing.
    #[must_use]
    pub fn is_same_text(one: &str, other: &str) -> bool {
        let [one, other] = [one, other].map(|it| it.split_whitespace().collect::<String>().to_lowercase());
        one == other
    }

    /// The party as these members state it.
    #[must_use]
    pub fn party(&self, role: Role) -> Party {
        party_from(party_texts(&self.0), role)
    }

    /// The parties and the attributes as these members state them.
    #[must_use]
    pub fn details(&self) -> PaymentDetails {
        let mut details = PaymentDetails::default();
        if self.0.is_empty() {
            return details;
        }
        let texts = party_texts(&self.0).into_iter();
        let (debtor, creditor): (Vec<_>, Vec<_>) = texts.partition(|it| it.spelling.role == Role::Debtor);
        for (role, texts) in Role::ALL.into_iter().zip([debtor, creditor]) {
            *details.party_mut(role) = party_from(texts, role).if_stated();
        }
        for &attribute in Attribute::ALL {
            *details.text_mut(attribute) = self.0.get(attribute.key()).and_then(lines);
        }
        details
    }

    /// The text for people. It may have several lines.
    #[must_use]
    pub fn description(&self) -> Option<String> {
        [Attribute::Remittance.key(), "description"]
            .iter()
            .find_map(|key| lines(self.0.get(*key)?))
    }

    /// What the first leg of a chain passes to a later one, which has its parties only where it has the same account.
    #[must_use]
    pub fn for_later_leg(mut self, first: &Transfer, leg: &Transfer) -> Self {
        self.0.retain(|key, _| match role_of_key(key) {
            Some(Role::Debtor) => leg.debit_account_id == first.debit_account_id,
            Some(Role::Creditor) => leg.credit_account_id == first.credit_account_id,
            None => true,
        });
        self
    }

    /// What a payment passes to its refund, whose debtor is its creditor.
    #[must_use]
    pub fn for_refund(self) -> Self {
        let kept = self
            .0
            .into_iter()
            .filter(|(key, _)| !BATCH_KEYS.contains(&key.as_str()));
        let swapped = kept.map(|(key, value)| (key_of_opposite(&key).unwrap_or(key), value));
        Self(swapped.collect())
    }

    /// Whether `source` already says everything that these members say about a party, in any spelling.
    #[must_use]
    pub fn keeps_party_of(&self, source: &Self, role: Role) -> bool {
        let mut identifying = self
            .0
            .iter()
            .filter(|(key, _)| role_of_key(key) == Some(role) && !is_reference(key))
            .peekable();
        if identifying.peek().is_none() {
            return true;
        }
        let party = source.party(role);
        identifying.all(|(key, value)| is_known(&mut vec![key.as_str()], value, source.0.get(key), &party))
    }

    /// The members of `source` that these inherit. Nothing of a party passes to a text that names another, so that one
    /// party's name never joins another's account.
    #[must_use]
    pub fn inherited_from(&self, mut source: Self) -> Self {
        let keeps_party = [Role::Debtor, Role::Creditor].map(|role| self.keeps_party_of(&source, role));
        let has_remittance = REMITTANCE_KEYS.iter().any(|key| self.0.contains_key(*key));
        // An object that keeps the party says no more than the source, whose whole value therefore replaces it.
        let says_less = |key: &str, own: &Value, offered: &Value| {
            is_blank(own) || (own.is_object() || offered.is_object()) && own != offered && !is_reference(key)
        };
        source.0.retain(|key, offered| match role_of_key(key) {
            Some(role) => {
                keeps_party[role as usize] && self.0.get(key).is_none_or(|own| says_less(key, own, offered))
            }
            None if REMITTANCE_KEYS.contains(&key.as_str()) => !has_remittance,
            None => !self.0.contains_key(key),
        });
        source
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follow_up_either_shows_the_whole_party_of_its_original_or_none_of_it() {
        let hold = Fields::parse(br#"{"creditor_name":"Alder","creditor_account":"DE02 12"}"#);
        for (json, keeps_party) in [
            (r#"{"order":1}"#, true),
            (r#"{"creditor_name":"ALDER "}"#, true),
            (r#"{"creditor_account":"de0212"}"#, true),
            (r#"{"creditor_account":null,"creditor_name":""}"#, true),
            (r#"{"creditor_reference":"RF18"}"#, true),
            (r#"{"creditor_name":"Birch"}"#, false),
            (r#"{"creditor_name":"Alder","creditor_account":"DE03"}"#, false),
            (r#"{"creditor_agent":"BANKDEFF"}"#, false),
            (r#"{"creditor_proxy":{"id":"+7"}}"#, false),
            (r#"{"ultimate_creditor_name":"Birch"}"#, false),
            (r#"{"payee":{"name":"alder","iban":"DE0212"}}"#, true),
            (r#"{"creditor_account":{}}"#, true),
            (r#"{"payee_id":7}"#, true),
            (r#"{"beneficiary":"Birch"}"#, false),
            (r#"{"creditor_name":"Alder","payee":{"iban":"DE03"}}"#, false),
        ] {
            let mut capture = Fields::parse(json.as_bytes());
            assert_eq!(
                capture.keeps_party_of(&hold, Role::Creditor),
                keeps_party,
                "{json}"
            );
            let inherited = capture.inherited_from(hold.clone());
            capture.0.extend(inherited.0);
            assert_eq!(
                hold.keeps_party_of(&capture, Role::Creditor),
                keeps_party,
                "{json}"
            );
        }
    }

    #[test]
    fn a_nested_party_is_completed_by_its_hold_and_swapped_by_its_refund() {
        let hold = Fields::parse(br#"{"payee":{"name":"Alder","iban":"DE02"},"payerName":"Birch"}"#);
        let mut capture = Fields::parse(br#"{"payee":{"name":"Alder"}}"#);
        let inherited = capture.inherited_from(hold.clone());
        capture.0.extend(inherited.0);
        assert_eq!(capture.details(), hold.details());
        let refund = hold.clone().for_refund();
        for role in Role::ALL {
            assert!(hold.party(role).name.is_some());
            assert_eq!(refund.party(role.opposite()), hold.party(role));
        }
    }
}
