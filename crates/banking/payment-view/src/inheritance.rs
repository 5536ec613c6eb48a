//! Which members of its metadata one transfer passes to another, and whether a follow-up keeps its original's parties.

use crate::party::text;
use crate::{Party, Role};
use ledger::Transfer;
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

impl Fields {
    /// Anything but a JSON object has no members.
    #[must_use]
    pub fn parse(json: &[u8]) -> Self {
        if json.is_empty() {
            return Self::default();
        }
        Self(serde_json::from_slice(&wire::metadata::repaired(json.to_vec())).unwrap_or_default())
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
        if self.0.is_empty() {
            return Party::default();
        }
        Party::read(|key, member| {
            let value = self.0.get(&[role.word(), "_", key].concat())?;
            text(member.map_or(Some(value), |member| value.get(member))?)
        })
    }

    /// What the first leg of a chain passes to a later one, which has its parties only where it has the same account.
    #[must_use]
    pub fn for_later_leg(mut self, first: &Transfer, leg: &Transfer) -> Self {
        self.0.retain(|key, _| match Role::of_key(key) {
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
        let swapped = kept.map(|(key, value)| match Role::of_key(&key) {
            Some(role) => (key.replacen(role.word(), role.opposite().word(), 1), value),
            None => (key, value),
        });
        Self(swapped.collect())
    }

    /// Whether `source` already says everything that these members say about a party. A party's reference belongs to the
    /// payment, and identifies nobody.
    #[must_use]
    pub fn keeps_party_of(&self, source: &Self, role: Role) -> bool {
        let mut identifying = self.0.iter().filter(|(key, value)| {
            Role::of_key(key) == Some(role) && !key.ends_with("_reference") && !is_blank(value)
        });
        identifying.all(|(key, value)| {
            source
                .0
                .get(key)
                .is_some_and(|known| match text(value).zip(text(known)) {
                    Some((stated, known)) => Self::is_same_text(&stated, &known),
                    None => value == known,
                })
        })
    }

    /// The members of `source` that these inherit. Nothing of a party passes to a text that names another, so that one
    /// party's name never joins another's account.
    #[must_use]
    pub fn inherited_from(&self, mut source: Self) -> Self {
        let keeps_party = [Role::Debtor, Role::Creditor].map(|role| self.keeps_party_of(&source, role));
        let has_remittance = REMITTANCE_KEYS.iter().any(|key| self.0.contains_key(*key));
        source.0.retain(|key, _| match Role::of_key(key) {
            Some(role) => keeps_party[role as usize] && self.0.get(key).is_none_or(is_blank),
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
}
