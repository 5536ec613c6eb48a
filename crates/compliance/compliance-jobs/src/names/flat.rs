//! Finds the names in flat metadata without parsing it again. The payments of a batch have the same keys, so each key's
//! meaning is worked out once.

use super::{Meaning, Name, Role, Walker, fold, kinds, name_part};
use foldhash::HashMap;
use payment_view::StatedPayment;
use screening::TextKind;
use std::collections::BTreeSet;

/// What the text under a top-level key is.
#[derive(Clone, Copy)]
enum Content {
    Screened(TextKind),
    Unscreened,
    /// Its reading depends on the other members.
    PartOfName,
}

/// A member that is screened.
pub(crate) struct FlatText<'a> {
    key: &'a str,
    pub text: &'a str,
    pub kind: TextKind,
}

/// What [`super::find`] would return.
pub(crate) fn to_names(texts: &[FlatText<'_>]) -> Vec<Name> {
    let to_name = |it: &FlatText<'_>| Name {
        field: it.key.to_owned(),
        text: it.text.to_owned(),
        kind: it.kind,
    };
    let mut names: Vec<Name> = texts.iter().map(to_name).collect();
    names.sort_by_key(|it| !it.is_name());
    super::address_lines::remove_copies(&mut names);
    names
}

/// Use one finder with only one set of extra fields.
#[derive(Default)]
pub(crate) struct FlatFinder(HashMap<String, Content>);

impl FlatFinder {
    /// The screened members, or `None` if only [`super::find`] can tell.
    pub(crate) fn find<'a>(
        &mut self,
        stated: &'a StatedPayment,
        extra_fields: &BTreeSet<String>,
    ) -> Option<Vec<FlatText<'a>>> {
        let mut found = Vec::with_capacity(8);
        for (key, text) in stated.flat()? {
            let content = match self.0.get(key) {
                Some(content) => *content,
                None => *self
                    .0
                    .entry(key.to_owned())
                    .or_insert(content_of(key, extra_fields)),
            };
            match content {
                Content::PartOfName => return None,
                Content::Screened(_) if !text.is_ascii() && text.contains(char::REPLACEMENT_CHARACTER) => {
                    return None;
                }
                Content::Screened(kind) if !text.trim().is_empty() => {
                    found.push(FlatText { key, text, kind });
                }
                Content::Screened(_) | Content::Unscreened => {}
            }
        }
        Some(found)
    }
}

fn content_of(path: &str, extra_fields: &BTreeSet<String>) -> Content {
    let root = Walker {
        extra_fields,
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
        Content::PartOfName
    } else if meaning.is_some() || root.role_of(&key, path) != Role::Other {
        Content::Screened(TextKind::Name)
    } else {
        kinds::of(&key, None).map_or(Content::Unscreened, Content::Screened)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flat_metadata_gives_the_same_names_as_the_general_reader() {
        let keys = "name creditor_name Payee-2 surname first_name fname payee_last name_en bank supplier iban creditor_agent \
            address_1 address_2 town_name filename remittance order full";
        let keys: Vec<&str> = keys.split(' ').collect();
        for extra_fields in [BTreeSet::new(), BTreeSet::from(["remittance".to_owned()])] {
            let (mut finder, mut compared) = (FlatFinder::default(), 0);
            for (first, second) in keys
                .iter()
                .flat_map(|first| keys.iter().map(move |second| (first, second)))
            {
                for text in ["Anna", " ", "Jürgen Berg", "A\u{fffd}b"] {
                    let json = format!(r#"{{"{first}":"{text}","{second}":"Berg"}}"#);
                    if let Some(found) = finder.find(&StatedPayment::read(json.clone()), &extra_fields) {
                        assert_eq!(
                            Some(to_names(&found)),
                            crate::names::find(json.as_bytes(), &extra_fields),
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
