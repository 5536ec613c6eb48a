//! What a payment says besides its accounts and its amount: its parties, and its attributes.
//!
//! Each text is one row below. The REST parser, the schemas, the stored form, responses and statements all follow from these rows.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Declares a struct of optional parties and texts, and an enum that names the texts. A row has the variant, the field, the
/// canonical key in stored metadata, and the format.
macro_rules! text_fields {
    (
        $(#[$struct_doc:meta])* struct $owner:ident { $($party:ident),* }
        $(#[$enum_doc:meta])* enum $kind:ident {
            $($(#[$doc:meta])* $variant:ident, $field:ident, $key:literal, $format:expr;)+
        }
    ) => {
        $(#[$struct_doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        pub struct $owner {
            $(
                #[serde(skip_serializing_if = "Option::is_none")]
                pub $party: Option<Party>,
            )*
            $(
                $(#[$doc])*
                #[serde(skip_serializing_if = "Option::is_none")]
                pub $field: Option<String>,
            )+
        }

        impl $owner {
            /// The value that states nothing.
            pub const EMPTY: Self = Self { $($party: None,)* $($field: None,)+ };
            /// The names of the fields: first the parties, and then the texts in the order of their enum.
            pub const FIELD_NAMES: &[&str] = &[$(stringify!($party),)* $(stringify!($field),)+];

            #[must_use]
            pub fn text(&self, which: $kind) -> Option<&str> {
                match which {
                    $($kind::$variant => self.$field.as_deref(),)+
                }
            }

            pub fn text_mut(&mut self, which: $kind) -> &mut Option<String> {
                match which {
                    $($kind::$variant => &mut self.$field,)+
                }
            }
        }

        $(#[$enum_doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $kind {
            $($variant,)+
        }

        impl $kind {
            pub const ALL: &[Self] = &[$(Self::$variant,)+];

            /// The name in requests and responses.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => stringify!($field),)+
                }
            }

            /// The canonical key in stored metadata. A party's role and `_` come before it.
            #[must_use]
            pub fn key(self) -> &'static str {
                match self {
                    $(Self::$variant => $key,)+
                }
            }

            fn format(self) -> Format {
                match self {
                    $(Self::$variant => $format,)+
                }
            }
        }
    };
}

text_fields! {
    /// Who pays or is paid. It may be a customer of another bank, for whom a clearing account stands. A response shows the party
    /// that the payment states, or else the holder of the account, if you may read that.
    struct Party {}
    /// One text of a party.
    enum Part {
        /// The name of the person or company, of at most 140 characters.
        Name, name, "name", Format::Line(140);
        /// An IBAN or another account number, of at most 70 characters. One that has the shape of an IBAN must be valid.
        AccountNumber, account_number, "account", Format::Line(70);
        /// A BIC or a clearing system's member id. One that has the shape of a BIC must be valid.
        Bank, bank, "agent", Format::Line(140);
        /// The bank's name, of at most 140 characters.
        BankName, bank_name, "agent_name", Format::Line(140);
        /// The bank's address, of at most 500 characters. It may have several lines.
        BankAddress, bank_address, "agent_address", Format::Lines(500);
        /// The street address, of at most 500 characters. It may have several lines.
        Address, address, "address", Format::Lines(500);
        /// The postcode of the address, of at most 16 characters.
        PostCode, post_code, "post_code", Format::Line(16);
        /// The town of the address, of at most 70 characters.
        Town, town, "town", Format::Line(70);
        /// The country of the address, usually a code of ISO 3166 such as DE.
        Country, country, "country", Format::Line(70);
        /// The country in which the person lives, or from which the company is directed.
        CountryOfResidence, country_of_residence, "country_of_residence", Format::Line(70);
    }
}

text_fields! {
    /// The parties and the attributes of a payment. They are stored encrypted.
    struct PaymentDetails { debtor, creditor }
    /// A text that belongs to the whole payment.
    enum Attribute {
        /// Free text for the payee, of at most 1000 characters. It may have several lines.
        Remittance, remittance, "remittance", Format::Lines(1_000);
        /// The payer's id for the payment, which travels to the payee. It has at most 35 characters.
        EndToEndId, end_to_end_id, "end_to_end_id", Format::Line(35);
        /// The purpose code of ISO 20022, such as SALA: four letters or digits.
        Purpose, purpose, "purpose", Format::Code(4);
    }
}

/// What a request may put into a field. Stored metadata can hold anything.
#[derive(Clone, Copy)]
enum Format {
    /// At most this many characters.
    Line(usize),
    /// Like `Line`, with line breaks.
    Lines(usize),
    /// Exactly this many ASCII letters or digits.
    Code(usize),
}

/// Which of a payment's two parties is meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    Debtor,
    Creditor,
}

impl Role {
    pub const ALL: [Self; 2] = [Self::Debtor, Self::Creditor];

    /// The name of the party's field, with which its canonical keys also begin.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Debtor => "debtor",
            Self::Creditor => "creditor",
        }
    }

    #[must_use]
    pub fn opposite(self) -> Self {
        match self {
            Self::Debtor => Self::Creditor,
            Self::Creditor => Self::Debtor,
        }
    }
}

/// Any text of [`PaymentDetails`]. It is displayed as its path, such as `creditor.name`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field {
    Party(Role, Part),
    Payment(Attribute),
}

impl Field {
    /// Every field, in the order of [`Self::index`].
    pub fn all() -> impl Iterator<Item = Self> + Clone {
        let parts = |role| Part::ALL.iter().map(move |part| Self::Party(role, *part));
        let attributes = Attribute::ALL.iter().map(|it| Self::Payment(*it));
        parts(Role::Debtor).chain(parts(Role::Creditor)).chain(attributes)
    }

    #[must_use]
    pub fn index(self) -> usize {
        match self {
            Self::Party(role, part) => role as usize * Part::ALL.len() + part as usize,
            Self::Payment(attribute) => Role::ALL.len() * Part::ALL.len() + attribute as usize,
        }
    }

    /// The pieces of the canonical key in stored metadata, such as `creditor`, `_` and `account`.
    #[must_use]
    pub fn key_pieces(self) -> [&'static str; 3] {
        match self {
            Self::Party(role, part) => [role.name(), "_", part.key()],
            Self::Payment(attribute) => ["", "", attribute.key()],
        }
    }

    /// The canonical key in stored metadata.
    #[must_use]
    pub fn key(self) -> String {
        self.key_pieces().concat()
    }

    /// The field whose canonical key this is.
    #[must_use]
    pub fn of_key(key: &str) -> Option<Self> {
        Self::all().find(|field| {
            let mut pieces = field.key_pieces().into_iter();
            pieces.try_fold(key, |rest, piece| rest.strip_prefix(piece)) == Some("")
        })
    }

    /// Validates the text of a request.
    ///
    /// # Errors
    /// The text is blank, too long, or has characters that the field does not allow.
    pub fn check(self, text: &str) -> Result<(), InvalidDetail> {
        let format = match self {
            Self::Party(_, part) => part.format(),
            Self::Payment(attribute) => attribute.format(),
        };
        let (chars_max, has_lines) = match format {
            Format::Line(chars_max) => (chars_max, false),
            Format::Lines(chars_max) => (chars_max, true),
            Format::Code(length) => {
                return match text.len() == length && text.bytes().all(|it| it.is_ascii_alphanumeric()) {
                    true => Ok(()),
                    false => Err(self.invalid(format!("must be a code of {length} letters or digits"))),
                };
            }
        };
        if text.trim_start().is_empty() || text.len() > chars_max && text.chars().count() > chars_max {
            return Err(self.invalid(format!("must have from 1 to {chars_max} characters")));
        }
        if text.contains(|it: char| it.is_control() && !(has_lines && matches!(it, '\n' | '\r'))) {
            return Err(self.invalid("must not contain control characters"));
        }
        Ok(())
    }

    #[must_use]
    pub fn invalid(self, problem: impl Into<String>) -> InvalidDetail {
        InvalidDetail {
            field: self,
            problem: problem.into(),
        }
    }
}

impl fmt::Display for Field {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Party(role, part) => write!(formatter, "{}.{}", role.name(), part.name()),
            Self::Payment(attribute) => formatter.write_str(attribute.name()),
        }
    }
}

/// Why a field of a request is refused. It never quotes the field's text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
pub struct InvalidDetail {
    pub field: Field,
    /// Completes a sentence that starts with the field's name.
    pub problem: String,
}

impl Party {
    /// `None` for the party that states nothing.
    #[must_use]
    pub fn if_stated(self) -> Option<Self> {
        (self != Self::EMPTY).then_some(self)
    }
}

impl PaymentDetails {
    /// An absent party is empty.
    #[must_use]
    pub fn party(&self, role: Role) -> &Party {
        static NOBODY: Party = Party::EMPTY;
        match role {
            Role::Debtor => self.debtor.as_ref().unwrap_or(&NOBODY),
            Role::Creditor => self.creditor.as_ref().unwrap_or(&NOBODY),
        }
    }

    pub fn party_mut(&mut self, role: Role) -> &mut Option<Party> {
        match role {
            Role::Debtor => &mut self.debtor,
            Role::Creditor => &mut self.creditor,
        }
    }

    #[must_use]
    pub fn get(&self, field: Field) -> Option<&str> {
        match field {
            Field::Party(role, part) => self.party(role).text(part),
            Field::Payment(attribute) => self.text(attribute),
        }
    }

    pub fn set(&mut self, field: Field, text: String) {
        let slot = match field {
            Field::Party(role, part) => self.party_mut(role).get_or_insert_default().text_mut(part),
            Field::Payment(attribute) => self.text_mut(attribute),
        };
        *slot = Some(text);
    }

    /// The texts that are present.
    pub fn texts(&self) -> impl Iterator<Item = (Field, &str)> + Clone {
        Field::all().filter_map(move |field| Some((field, self.get(field)?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_field_has_its_own_index_key_and_place_in_json() {
        for (index, field) in Field::all().enumerate() {
            assert_eq!((field.index(), Field::of_key(&field.key())), (index, Some(field)));
            let mut details = PaymentDetails::default();
            details.set(field, "text".to_owned());
            assert_eq!(Vec::from_iter(details.texts()), [(field, "text")]);
            let pointer = format!("/{field}").replace('.', "/");
            let json = serde_json::to_value(&details).unwrap();
            assert_eq!(json.pointer(&pointer), Some(&"text".into()), "{field}");
        }
    }

    #[test]
    fn a_text_is_bounded_in_characters_and_has_line_breaks_only_where_allowed() {
        let [name, address] = [Part::Name, Part::Address].map(|it| Field::Party(Role::Debtor, it));
        for (field, text, is_valid) in [
            (name, "ж".repeat(140), true),
            (name, "a".repeat(141), false),
            (name, " ".to_owned(), false),
            (name, "a\nb".to_owned(), false),
            (address, "a\nb".to_owned(), true),
            (address, "a\0b".to_owned(), false),
        ] {
            assert_eq!(field.check(&text).is_ok(), is_valid, "{field} {text:?}");
        }
    }
}
