//! Finds the names in flat metadata without parsing it again. The payments of a batch have the same keys, so each key's
//! meaning is worked out once.

use super::{Meaning, Name, Role, TextFields, Walker, fields, fold, kinds, name_part};
use foldhash::HashMap;
use payment_view::StatedPayment;
use screening::TextKind;

/// What the text under a top-level key is.
#[derive(Clone, Copy)]
enum Content {
    Screened(TextKind),
    FreeText,
    /// Free text, if it may hold a name.
    PayersId,
    /// An identifier, unless it is a bank's name.
    Agent,
    Unscreened,
    /// Its reading depends on the other members.
    Part,
}

/// A member that is screened.
pub(crate) struct FlatText<'a> {
    key: &'a str,
    pub text: &'a str,
    pub kind: TextKind,
    pub is_free_text: bool,
}

/// What [`super::find`] would return.
pub(crate) fn to_names(texts: &[FlatText<'_>]) -> Vec<Name> {
    let to_name = |it: &FlatText<'_>| Name {
        field: it.key.to_owned(),
        text: it.text.to_owned(),
        kind: it.kind,
        is_free_text: it.is_free_text,
    };
    let mut names: Vec<Name> = texts.iter().map(to_name).collect();
    names.sort_by_key(|it| !it.is_name());
    super::address_lines::remove_copies(&mut names);
    names
}

/// Use one finder with only one set of text fields.
#[derive(Default)]
pub(crate) struct FlatFinder(HashMap<String, Content>);

impl FlatFinder {
    /// The screened members, or `None` if only [`super::find`] can tell.
    pub(crate) fn find<'a>(
        &mut self,
        stated: &'a StatedPayment,
        text_fields: &TextFields,
    ) -> Option<Vec<FlatText<'a>>> {
        let mut found = Vec::with_capacity(8);
        for (key, text) in stated.flat()? {
            let content = match self.0.get(key) {
                Some(content) => *content,
                None => *self
                    .0
                    .entry(key.to_owned())
                    .or_insert(content_of(key, text_fields)),
            };
            let kind = match content {
                Content::Part => return None,
                Content::Unscreened => continue,
                Content::Agent if kinds::may_name_bank(text) => return None,
                Content::Agent => TextKind::Identifier,
                Content::PayersId if !fields::may_hold_name(text) => continue,
                Content::FreeText | Content::PayersId => TextKind::Name,
                Content::Screened(kind) => kind,
            };
            if !text.is_ascii() && text.contains(char::REPLACEMENT_CHARACTER) {
                return None;
            }
            if !text.trim().is_empty() {
                found.push(FlatText {
                    key,
                    text,
                    kind,
                    is_free_text: matches!(content, Content::FreeText | Content::PayersId),
                });
            }
        }
        Some(found)
    }
}

fn content_of(path: &str, text_fields: &TextFields) -> Content {
    let root = Walker {
        text_fields,
        names: &mut Vec::new(),
        joined: &mut Vec::new(),
        others: &mut Vec::new(),
        kind: None,
        path: "",
        role: Role::Other,
    };
    let key = fold(path);
    let meaning = Meaning::of(&key, false);
    if meaning.as_ref().is_some_and(Meaning::is_part) || name_part(Role::Other, &key).is_some() {
        return Content::Part;
    }
    let role = root.role_of(&key, path);
    if meaning.is_some() || !matches!(role, Role::Other | Role::FreeText) {
        return Content::Screened(TextKind::Name);
    }
    match kinds::of(&key, None) {
        Some(_) if kinds::is_agent(&key) => Content::Agent,
        Some(kind) => Content::Screened(kind),
        None if role == Role::Other => Content::Unscreened,
        None if fields::is_payers_id(&key) => Content::PayersId,
        // Numbered lines are also screened as one text.
        None if key.ends_with(char::is_numeric) => Content::Part,
        None => Content::FreeText,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flat_metadata_gives_the_same_names_as_the_general_reader() {
        let keys = "name creditor_name Payee-2 surname first_name fname payee_last name_en bank supplier iban creditor_agent \
            address_1 address_2 town_name filename remittance remittance_2 reference_account order full end_to_end_id memo Ustrd residence";
        let keys: Vec<&str> = keys.split(' ').collect();
        for text_fields in [
            TextFields::with(&[], &[]),
            TextFields::with(&["order"], &["remittance"]),
        ] {
            let (mut finder, mut compared) = (FlatFinder::default(), 0);
            for (first, second) in keys
                .iter()
                .flat_map(|first| keys.iter().map(move |second| (first, second)))
            {
                for text in ["Anna", "QUELDEFF", " ", "Jürgen Berg", "A\u{fffd}b"] {
                    let json = format!(r#"{{"{first}":"{text}","{second}":"Berg"}}"#);
                    if let Some(found) = finder.find(&StatedPayment::read(json.clone()), &text_fields) {
                        assert_eq!(
                            Some(to_names(&found)),
                            crate::names::find(json.as_bytes(), &text_fields),
                            "{json}"
                        );
                        compared += 1;
                    }
                }
            }
            assert!(compared > 600);
        }
    }
}
