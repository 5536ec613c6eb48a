//! Finds the names, BICs, account numbers and address lines of parties in JSON metadata, and its free text.
//!
//! Keys are compared without case, `_`, `-`, spaces and a number at their end. The text is read as a stream, so a repeated key cannot hide an
//! earlier value.

mod address_lines;
mod fields;
mod flat;
mod kinds;
mod siblings;
#[cfg(test)]
mod spelling_tests;

pub(crate) use address_lines::{address_of, join_address_lines};
pub(crate) use fields::TextFields;
pub use fields::default_field_of;
pub(crate) use flat::{FlatFinder, to_names};

use payment_view::{Fields, spelled_field};
use screening::TextKind;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use siblings::Meaning;
use std::fmt;

/// The endings of the keys whose text names a party.
const PARTY_KEYS: [&str; 20] = [
    "alias",
    "aliases",
    "beneficiary",
    "company",
    "counterparty",
    "creditor",
    "customer",
    "debtor",
    "holder",
    "merchant",
    "name",
    "names",
    "nm",
    "originator",
    "owner",
    "payee",
    "payer",
    "receiver",
    "recipient",
    "sender",
];
/// Keys that end in `name`, but name no party.
const OTHER_NAMES: [&str; 3] = ["filename", "hostname", "username"];
/// The endings of the keys that hold one part of a person's name, in the order in which the parts are joined.
const NAME_PARTS: [&str; 7] = [
    "firstname",
    "givenname",
    "forename",
    "middlename",
    "lastname",
    "familyname",
    "surname",
];

const WORDS_IN_LIST_MAX: usize = 6;
const BIC_CHARS_MAX: usize = 11;

/// A text to screen, and the dotted path of its field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Name {
    pub field: String,
    pub text: String,
    pub kind: TextKind,
    /// Free text is searched for the names that it contains, but does not say who the parties are.
    pub is_free_text: bool,
}

impl Name {
    /// The name of a party.
    pub(crate) fn new(field: String, text: String) -> Self {
        Self {
            field,
            text,
            kind: TextKind::Name,
            is_free_text: false,
        }
    }

    /// What the text is if it can reveal a country. That depends on its keys, even where they make it a name.
    pub(crate) fn kind_of_location(&self) -> Option<TextKind> {
        if self.kind != TextKind::Name {
            // The codes of states and short postcodes look like those of countries.
            let is_other_code = self.text.trim().len() <= 3 && {
                let field = fold(&self.field);
                !["country", "ctry", "line"].iter().any(|it| field.contains(it))
                    && !kinds::is_residence(&field)
            };
            // A Dutch postcode ends in any two letters. Only a prefix, as in "CH-8001", names a country.
            let is_local_postcode = self.kind == TextKind::Place
                && self.text.as_bytes().get(2) != Some(&b'-')
                && kinds::is_postcode(&fold(&self.field));
            return (!is_other_code && !is_local_postcode).then_some(self.kind);
        }
        let kind = self
            .field
            .split('.')
            .fold(None, |parent, key| kinds::of(&fold(key), parent));
        // A bank's name can have the shape of a BIC, apart from its case.
        kind.filter(|it| {
            *it != TextKind::Identifier
                || !self.text.contains(char::is_lowercase)
                || self.text.contains(char::is_numeric)
        })
        .or_else(|| Some(self.kind_of_search()))
    }

    /// Whether the text is several words under a bank's key, and longer than a BIC. It may then hold a code, a place or both.
    pub(crate) fn describes_bank(&self) -> bool {
        self.text.contains([' ', ','])
            && self.text.chars().filter(|it| it.is_alphabetic()).count() > BIC_CHARS_MAX
            && self.kind_of_search() == TextKind::Bank
    }

    /// How the lists are searched for the text.
    pub(crate) fn kind_of_search(&self) -> TextKind {
        match self.kind {
            TextKind::Name if kinds::is_bank(&fold(&self.field)) => TextKind::Bank,
            // The text under an agent's key is a name.
            TextKind::Name if self.is_free_text && !kinds::is_agent(&fold(&self.field)) => TextKind::FreeText,
            kind => kind,
        }
    }

    /// Whether the text may continue in the next item of its array, or in the next numbered field.
    pub(crate) fn is_line(&self) -> bool {
        self.kind == TextKind::Address || self.is_free_text
    }

    /// False for an identifier, an address or free text.
    pub(crate) fn is_name(&self) -> bool {
        self.kind == TextKind::Name && !self.is_free_text
    }
}

/// The form in which keys and configured paths are compared.
pub(crate) fn fold(key: &str) -> String {
    key.to_lowercase()
        .replace(['_', '-', ' ', char::REPLACEMENT_CHARACTER], "")
}

/// All names in the JSON text, followed by its identifiers, address lines and free text.
///
/// Returns `None` if the text cannot be read even after a repair.
pub(crate) fn find(json: &[u8], text_fields: &TextFields) -> Option<Vec<Name>> {
    // Erased text is empty.
    if json.is_empty() {
        return Some(Vec::new());
    }
    let json = wire::metadata::try_repair(json)?;
    let (mut names, mut joined) = (Vec::<Name>::new(), Vec::<Name>::new());
    let mut others = Vec::<Name>::new();
    let walker = Walker {
        text_fields,
        names: &mut names,
        joined: &mut joined,
        others: &mut others,
        kind: None,
        path: "",
        role: Role::Other,
    };
    walker
        .deserialize(&mut serde_json::Deserializer::from_slice(&json))
        .ok()?;
    joined.retain(|name| names.iter().all(|known| known.text != name.text));
    names.extend(joined);
    // The matcher reads U+FFFD as an unknown letter, but a cut emoji may also stand inside a word or between two.
    let mut readings = Vec::new();
    for name in names
        .iter()
        .chain(others.iter().filter(|it| it.is_free_text))
        .filter(|name| name.text.contains(char::REPLACEMENT_CHARACTER))
    {
        readings.extend(["", " "].map(|gap| Name {
            text: name.text.replace(char::REPLACEMENT_CHARACTER, gap),
            ..name.clone()
        }));
    }
    names.extend(readings);
    names.extend(others);
    address_lines::remove_copies(&mut names);
    Some(names)
}

/// Whether `stated` has a name, an account number or an address that `known` does not have under the same key, or under another
/// spelling of it.
#[must_use]
pub fn names_somebody_new(stated: &[u8], known: &[u8]) -> bool {
    let details = Fields::parse(known).details();
    let [stated, known] = [stated, known].map(|json| find(json, &TextFields::default()));
    let is_known = |name: &Name| {
        let mut candidates = known.iter().flatten().filter(|it| it.field == name.field);
        let is_same = |text: &str| Fields::is_same_text(text, &name.text);
        name.kind == TextKind::Place
            || candidates.any(|it| is_same(&it.text))
            || spelled_field(&name.field)
                .and_then(|field| details.get(field))
                .is_some_and(|text| is_same(text) || text.lines().any(is_same))
    };
    stated.is_none_or(|names| !names.iter().all(is_known))
}

/// The hash of a payment's whole text, if an import had to leave out a part of it that is screened.
pub(crate) fn omitted_text(json: &[u8], text_fields: &TextFields) -> Option<String> {
    #[derive(serde::Deserialize)]
    struct Truncation {
        whole_sha256: String,
        #[serde(default)]
        names_omitted: bool,
        #[serde(default)]
        remittance_omitted: u64,
    }
    // Almost no payment has the key, and looking for it is cheaper than parsing.
    if !std::str::from_utf8(json).ok()?.contains("whole_sha256") {
        return None;
    }
    let it: Truncation = serde_json::from_slice(json).ok()?;
    (it.names_omitted || it.remittance_omitted > 0 && text_fields.covers("remittance"))
        .then_some(it.whole_sha256)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// Text here is a name.
    Name,
    /// All text here and below is screened.
    Configured,
    /// Text here is a name or a part of one, under a key that only [`siblings`] knows.
    Related,
    /// Text here and below is free text, unless its key says what else it is.
    FreeText,
    Other,
}

struct Walker<'a> {
    text_fields: &'a TextFields,
    names: &'a mut Vec<Name>,
    /// Kept apart from `names`, so that no joined name is joined again.
    joined: &'a mut Vec<Name>,
    /// Identifiers, address lines and free text, which are never joined to a name.
    others: &'a mut Vec<Name>,
    /// What text here is, unless `role` makes it a name.
    kind: Option<TextKind>,
    path: &'a str,
    role: Role,
}

impl Walker<'_> {
    fn child<'b>(&'b mut self, path: &'b str, role: Role) -> Walker<'b> {
        Walker {
            text_fields: self.text_fields,
            names: self.names,
            joined: self.joined,
            others: self.others,
            kind: self.kind,
            path,
            role,
        }
    }

    fn add_other(self, text: &str) {
        let path = self.path;
        let stated = || Name::new(path.to_owned(), text.to_owned());
        let is_free_text = match self.kind {
            Some(kind) => {
                self.others.push(Name { kind, ..stated() });
                kinds::is_agent(&fold(path)) && kinds::may_name_bank(text)
            }
            None => {
                self.role == Role::FreeText
                    && (fields::may_hold_name(text) || !fields::is_payers_id(&fold(path)))
            }
        };
        if is_free_text {
            self.others.push(Name {
                is_free_text,
                ..stated()
            });
        }
    }

    fn role_of(&self, key: &str, path: &str) -> Role {
        let is_configured = self.text_fields.is_added(key, path);
        let stem = key.trim_end_matches(|character: char| character.is_ascii_digit());
        let names_party = PARTY_KEYS.iter().any(|it| stem.ends_with(it)) && !OTHER_NAMES.contains(&stem);
        // The keys below `name` are its forms or parts, as in `{"name": {"en": …}}`.
        let is_form_of_name = self.role == Role::Name
            && (fold(self.path).ends_with("name") || key == "full" || name_part(Role::Name, key).is_some());
        match () {
            () if is_configured || self.role == Role::Configured => Role::Configured,
            () if names_party && !kinds::names_place(stem) || is_form_of_name => Role::Name,
            () if self.role == Role::FreeText || self.text_fields.is_free_text(key) => Role::FreeText,
            () => Role::Other,
        }
    }
}

/// For a key that holds part of a name: whose name it is, and the part's position. `payeefirstname` gives `payee`.
fn name_part(parent: Role, key: &str) -> Option<(&str, usize)> {
    NAME_PARTS.iter().enumerate().find_map(|(position, part)| {
        let is_short_form =
            matches!(parent, Role::Name | Role::Configured) && part.strip_suffix("name") == Some(key);
        let owner = key.strip_suffix(part).or(is_short_form.then_some(""))?;
        Some((owner, position))
    })
}

impl<'de> DeserializeSeed<'de> for Walker<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Walker<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any JSON value")
    }

    fn visit_str<E>(self, text: &str) -> Result<(), E> {
        match self.role {
            _ if text.trim().is_empty() => {}
            Role::Other | Role::FreeText => self.add_other(text),
            _ => self.names.push(Name::new(self.path.to_owned(), text.to_owned())),
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<(), A::Error> {
        let (path, role, first_new) = (self.path, self.role, self.names.len());
        while items.next_element_seed(self.child(path, role))?.is_some() {}
        // A short list of single words may be the parts of one name.
        let found: Vec<&Name> = self.names[first_new..]
            .iter()
            .filter(|name| name.field == path)
            .collect();
        let is_word = |name: &&Name| !name.text.trim().contains(' ');
        if (2..=WORDS_IN_LIST_MAX).contains(&found.len()) && found.iter().all(is_word) {
            let words: Vec<&str> = found.iter().map(|name| name.text.as_str()).collect();
            let (field, text) = (path.to_owned(), words.join(" "));
            self.names.push(Name::new(field, text));
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<(), A::Error> {
        let mut parts: Vec<(String, usize, Name)> = Vec::new();
        let mut fields = Vec::new();
        while let Some(key) = entries.next_key::<String>()? {
            let path = match self.path {
                "" => key.clone(),
                parent => format!("{parent}.{key}"),
            };
            let (key, first_new) = (fold(&key), self.names.len());
            let meaning = Meaning::of(&key, !matches!(self.role, Role::Other | Role::FreeText));
            let role = match self.role_of(&key, &path) {
                Role::Other | Role::FreeText
                    if meaning.is_some() || self.role == Role::Related && key == "full" =>
                {
                    Role::Related
                }
                role => role,
            };
            let kind = kinds::of(&key, self.kind);
            entries.next_value_seed(Walker {
                kind,
                ..self.child(&path, role)
            })?;
            if let Some(meaning) = meaning {
                let found = &self.names[first_new..];
                fields.extend(found.iter().map(|name| meaning.sibling(&path, name)));
                // A given name alone would match too many listed names.
                if role == Role::Related && meaning.is_part() && found.iter().all(|name| name.field == path) {
                    self.names.truncate(first_new);
                }
            }
            if let Some((owner, position)) = name_part(self.role, &key) {
                parts.extend(
                    self.names
                        .drain(first_new..)
                        .map(|name| (owner.to_owned(), position, name)),
                );
            }
        }
        self.joined.extend(siblings::join(fields));
        parts.sort_by(|a, b| (&a.0, a.1).cmp(&(&b.0, b.1)));
        for person in parts.chunk_by(|a, b| a.0 == b.0) {
            let texts: Vec<&str> = person.iter().map(|(.., part)| part.text.as_str()).collect();
            let fields: Vec<&str> = person.iter().map(|(.., part)| part.field.as_str()).collect();
            self.names.push(Name::new(fields.join(" + "), texts.join(" ")));
        }
        Ok(())
    }

    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E>(self, number: u64) -> Result<(), E> {
        if self.kind == Some(TextKind::Identifier) {
            self.add_other(&number.to_string());
        }
        Ok(())
    }

    fn visit_f64<E>(self, _: f64) -> Result<(), E> {
        Ok(())
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(json: &str, extra_fields: &[&str]) -> Vec<String> {
        find(json.as_bytes(), &TextFields::with(extra_fields, &[]))
            .unwrap()
            .into_iter()
            .filter(Name::is_name)
            .map(|name| name.text)
            .collect()
    }

    #[test]
    fn names_are_found_however_the_fields_are_spelled() {
        for (json, expected) in [
            (
                r#"{"creditor_name":"A B","remittance":"C D","n":1.5}"#,
                &["A B"][..],
            ),
            (
                r#"{"payee":{"Full-Name":"A B","city":"C"},"file_name":"x.csv"}"#,
                &["A B"],
            ),
            (r#"{"name":"A B","name":"C D"}"#, &["A B", "C D"]),
            (
                r#"{"n\u0061me":"A B","aliases":["C",["D"]]}"#,
                &["A B", "C", "D", "C D"],
            ),
            (
                r#"{"payee":{"family":"B","given":"A"},"sender":{"full":"C D"}}"#,
                &["A B", "C D"],
            ),
            (
                r#"{"ultimate_creditor":"A","name_1":"B","receiver":"C","first":"D"}"#,
                &["A", "B", "C"],
            ),
            (r#"{"lastName":"B","firstName":"A"}"#, &["A B"]),
            (
                r#"{"name":{"last":"B","first":"A","latin":"C D"}}"#,
                &["C D", "A B"],
            ),
            (
                r#"{"payer_first_name":"A","payee_first_name":"C","payer_surname":"B","payee_surname":"D"}"#,
                &["C D", "A B"],
            ),
        ] {
            assert_eq!(texts(json, &[]), expected, "{json}");
        }
    }

    #[test]
    fn configured_keys_and_paths_cover_all_text_below_them() {
        let json = r#"{"memo":"A","to":{"who":["B",{"x":"C"}],"why":"D"},"who":"E"}"#;
        assert_eq!(texts(json, &["Memo", "to.who"]), ["A", "B", "C"]);
    }

    #[test]
    fn sibling_fields_are_joined_and_variants_of_keys_are_read() {
        for (json, expected) in [
            (r#"{"surname":"B","name":"A"}"#, &["A", "B", "A B"][..]),
            (r#"{"name":"A B","surname":"B"}"#, &["A B", "B"]),
            (
                r#"{"given_names":["A","B"],"surname":"C"}"#,
                &["A", "B", "A B", "C", "A B C"],
            ),
            (
                r#"{"first_name":"A","patronymic":"B","last_name":"C"}"#,
                &["A C", "A B C"],
            ),
            (r#"{"customer_name":"A","surname":"B"}"#, &["A", "B", "A B"]),
            (r#"{"payer_name":"A","payee_surname":"B"}"#, &["A", "B"]),
            (
                r#"{"first_name_en":"A","surname_en":"B","name_de":"C D"}"#,
                &["C D", "A B"],
            ),
            (r#"{"holders":[{"first":"A","last":"B"},"C D"]}"#, &["C D", "A B"]),
            (
                r#"{"beneficiaries":["A B"],"beneficiary_bank":"C"}"#,
                &["A B", "C"],
            ),
            (
                r#"{"name_id":"A","namespace":"B","bank_code":"C","file_name_en":"D"}"#,
                &[],
            ),
        ] {
            assert_eq!(texts(json, &[]), expected, "{json}");
        }
    }

    #[test]
    fn identifiers_and_address_lines_are_told_from_names() {
        use TextKind::{Address, Identifier};
        for (json, expected) in [
            (
                r#"{"creditor_agent":"QUELDEFF","swiftCode":"B"}"#,
                &[Identifier, Identifier][..],
            ),
            (
                r#"{"account":{"number":7,"balance":8},"ibans":["A"]}"#,
                &[Identifier, Identifier],
            ),
            (
                r#"{"payee":{"address":{"line1":"A","city":"B","name":"C"}}}"#,
                &[TextKind::Name, Address, TextKind::Place],
            ),
            (
                r#"{"address_lines":["A"],"town_name":"B","email_address":"C"}"#,
                &[Address, Address],
            ),
        ] {
            let found = find(json.as_bytes(), &TextFields::default()).unwrap();
            assert_eq!(
                found.iter().map(|it| it.kind).collect::<Vec<_>>(),
                expected,
                "{json}"
            );
        }
    }

    #[test]
    fn free_text_and_the_names_of_agents_are_found_unless_their_field_is_removed() {
        let json =
            br#"{"remittance_info":["A"],"order":{"Description":"B"},"paymentReference":"C","preference":"D",
            "creditor_agent":"E Bank","debtor_agent":"QUELDEFF","agent_2":"37040044","user_agent":"F G"}"#;
        for (added, removed, expected) in [
            (
                &["Description"][..],
                &["reference", "remittance"][..],
                &["B", "E Bank"][..],
            ),
            (&[], &[], &["A", "B", "C", "E Bank"]),
        ] {
            let found = find(json, &TextFields::with(added, removed)).unwrap();
            let free_texts = found.iter().filter(|it| it.is_free_text);
            assert_eq!(Vec::from_iter(free_texts.map(|it| it.text.as_str())), expected);
            assert!(!found.iter().any(Name::is_name));
        }
        assert!(!names_somebody_new(br#"{"remittance":"Returned"}"#, b"{}"));
    }

    #[test]
    fn only_the_name_of_a_bank_is_searched_as_one() {
        let json =
            br#"{"creditor_agent":"A Bank","debtor_agent_name":"B","intermediary_agent_2":{"name":"C"},
            "payee":{"bank_name":"D"},"agent_name":"E","bank_account_name":"F","bank":{"holder_name":"G"}}"#;
        let mut found = find(json, &TextFields::default()).unwrap();
        found.retain(|it| it.kind_of_search() == TextKind::Bank);
        found.sort_by(|left, right| left.text.cmp(&right.text));
        let banks = Vec::from_iter(found.iter().map(|it| it.text.as_str()));
        assert_eq!(banks, ["A Bank", "B", "C", "D"]);
    }

    #[test]
    fn iso_keys_and_synonyms_count_as_the_default_field_that_they_stand_for() {
        let json = br#"{"RmtInf":{"Ustrd":"A"},"InstrInf":"B","PmtId":{"EndToEndId":"Anna Berg"},
            "memo":"C","payment_narrative":"D","MsgId":"Eva Lund","memory":"F"}"#;
        for (removed, expected) in [
            (&[][..], &["A", "B", "Anna Berg", "C", "D", "Eva Lund"][..]),
            (&["reference", "remittance"], &["B"]),
        ] {
            let found = find(json, &TextFields::with(&[], removed)).unwrap();
            assert_eq!(Vec::from_iter(found.iter().map(|it| it.text.as_str())), expected);
            assert!(found.iter().all(|it| it.is_free_text));
        }
    }

    #[test]
    fn a_payers_id_is_searched_only_if_it_may_hold_a_name() {
        for (id, is_searched) in [
            ("E2E-123456", false),
            ("INV 2027/0017", false),
            ("NOTPROVIDED", false),
            ("3fa85f64-5717-4562-b3fc-2c963f66afa6", false),
            ("Torvald Quenzik", true),
            ("17-LI_NA", true),
            ("17ZORVEX2027", true),
            ("Квензик", true),
        ] {
            for key in [
                "end_to_end_id",
                "instruction_id",
                "message_id",
                "InstrId",
                "MsgId",
            ] {
                let json = format!(r#"{{"{key}":"{id}"}}"#);
                let found = find(json.as_bytes(), &TextFields::with(&[], &[])).unwrap();
                assert_eq!(found.len(), usize::from(is_searched), "{json}");
            }
        }
    }

    #[test]
    fn residences_and_the_names_of_banks_can_reveal_a_country() {
        use TextKind::{Bank, Place};
        for (json, expected) in [
            (r#"{"residence":"IR"}"#, Some(Place)),
            (r#"{"domicile_code":"IR"}"#, Some(Place)),
            (r#"{"Cdtr":{"CtryOfRes":"IR"}}"#, Some(Place)),
            (r#"{"tax_residencies":["IR"]}"#, Some(Place)),
            (r#"{"related_postal_address":{"country":["IR"]}}"#, Some(Place)),
            (r#"{"residence":{"state":"MD"}}"#, None),
            (r#"{"creditor_agent_name":"Bank Foo, Iran"}"#, Some(Bank)),
            (r#"{"bank_names":["Bank Foo, Iran"]}"#, Some(Bank)),
            (
                r#"{"CdtrAgt":{"FinInstnId":{"Nm":"Bank Foo, Iran"}}}"#,
                Some(Bank),
            ),
            (r#"{"creditor_name":"Air Iran"}"#, Some(TextKind::Name)),
        ] {
            let found = find(json.as_bytes(), &TextFields::default()).unwrap();
            assert_eq!(found[0].kind_of_location(), expected, "{json}");
        }
        for (text, expected) in [("BANK FOO, TEHRAN, IRAN", true), ("QUEL GB MM", false)] {
            let name = Name::new("creditor_agent".to_owned(), text.to_owned());
            assert_eq!(name.describes_bank(), expected, "{text}");
        }
    }

    #[test]
    fn a_cut_emoji_hides_no_name() {
        for json in [
            r#"{"note":"\ud83c","n":1e999,"first_name":"Ab","last_name":"Cd"}"#,
            r#"{"name\ud83c":"A\ud83cb Cd\ud83c"}"#,
            r#"{"name":"Ab\ud83cCd"}"#,
        ] {
            assert!(texts(json, &[]).iter().any(|text| text == "Ab Cd"), "{json}");
        }
    }

    #[test]
    fn metadata_that_cannot_be_parsed_is_told_from_metadata_without_names() {
        let json = format!(r#"{{"a":{}0{},"name":"A B"}}"#, "[".repeat(200), "]".repeat(200));
        assert_eq!(find(json.as_bytes(), &TextFields::default()), None);
        assert!(texts("", &[]).is_empty());
    }
}
