//! Who pays and who is paid, as a payment's text states it.

use serde_json::Value;

/// Which of a payment's two parties is meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Debtor,
    Creditor,
}

/// Who pays or is paid. It may be a customer of another bank, for whom a clearing account stands.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Party {
    pub name: Option<String>,
    /// An IBAN or another account number.
    pub account_number: Option<String>,
    /// A BIC or a clearing system's member id.
    pub bank: Option<String>,
    pub town: Option<String>,
    /// As stated, usually a code of ISO 3166.
    pub country: Option<String>,
}

impl Role {
    /// The word with which the party's keys begin.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Debtor => "debtor",
            Self::Creditor => "creditor",
        }
    }

    /// The party that a key describes.
    pub(crate) fn of_key(key: &str) -> Option<Self> {
        let word = key.strip_prefix("ultimate_").unwrap_or(key).split('_').next()?;
        [Self::Debtor, Self::Creditor]
            .into_iter()
            .find(|role| role.word() == word)
    }

    pub(crate) fn opposite(self) -> Self {
        match self {
            Self::Debtor => Self::Creditor,
            Self::Creditor => Self::Debtor,
        }
    }
}

/// Accepts strings and integers. A fractional number may already have lost digits.
pub(crate) fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) if !text.trim().is_empty() => Some(text.clone()),
        Value::Number(number) if !number.is_f64() => Some(number.to_string()),
        _ => None,
    }
}

impl Party {
    /// `text_at` returns the text under one of the party's keys, given without its role, or under a member of that.
    pub(crate) fn read(text_at: impl Fn(&str, Option<&str>) -> Option<String>) -> Self {
        let address_part = |part| {
            text_at(part, None)
                .or_else(|| text_at("postal_address", Some(part)))
                .or_else(|| text_at("address", Some(part)))
        };
        Self {
            name: text_at("name", None),
            account_number: text_at("account", None)
                .or_else(|| text_at("account_other", Some("id")))
                .or_else(|| text_at("proxy", Some("id"))),
            bank: text_at("agent", None),
            town: address_part("town"),
            country: address_part("country"),
        }
    }

    /// The account's holder completes a stated party, unless the text may mean somebody else.
    pub(crate) fn completed_by(self, holder: &Self) -> Self {
        let is_holder = match (&self.account_number, &self.name) {
            (Some(number), _) => holder
                .account_number
                .as_ref()
                .is_some_and(|own| own.eq_ignore_ascii_case(&number.replace(' ', ""))),
            (None, Some(_)) => self.name == holder.name,
            (None, None) => self.bank.is_none(),
        };
        match is_holder {
            true => Self {
                name: self.name.or_else(|| holder.name.clone()),
                account_number: holder.account_number.clone(),
                ..self
            },
            false => self,
        }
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
            let found = crate::Fields::parse(json.as_bytes())
                .party(Role::Creditor)
                .completed_by(&holder);
            assert_eq!(
                (found.name.as_deref(), found.account_number.as_deref()),
                (name, number),
                "{json}"
            );
        }
    }
}
