//! Derives the forms in which the names of the lists are searched.

use super::chance::ACRONYM_LETTERS_MAX;
use super::name::{Name, Role, Token, tokenize};
use super::surnames::GivenNames;
use super::verbatim::VerbatimNames;
use super::vocabulary::Uses;
use super::words::{Reading, readings};
use super::{Positions, range};
use crate::countries::country_named;
use crate::list::{EntryKind, List};
use std::sync::Arc;

/// Where a listed name comes from: the positions of its list and its entry.
pub(super) type EntryId = (usize, usize);

/// A name as its list has it.
#[derive(Clone, Copy)]
pub(super) struct NameId {
    pub entry: EntryId,
    /// The position among the entry's names.
    pub position: usize,
}

/// One form of a listed name.
pub(super) struct IndexedName {
    pub name: Name,
    pub entry: EntryId,
    /// The position among the entry's names.
    pub position: usize,
    pub is_weak: bool,
    pub is_entity: bool,
}

/// Every name but the weak aliases. A person's "Family, Given" is also added as "Given Family".
pub(super) fn verbatim_names(lists: &[Arc<List>]) -> VerbatimNames<NameId> {
    let entries = lists.iter().flat_map(|list| &list.entries);
    let mut names = VerbatimNames::with_capacity(entries.map(|entry| entry.names.len()).sum());
    for (list_position, list) in lists.iter().enumerate() {
        for (entry_position, entry) in list.entries.iter().enumerate() {
            for (position, listed) in entry.names.iter().enumerate().filter(|(_, it)| !it.is_weak) {
                let id = NameId {
                    entry: (list_position, entry_position),
                    position,
                };
                names.add(&listed.text, entry.kind, id);
                if let (EntryKind::Individual, Some((family, given))) =
                    (entry.kind, listed.text.split_once(','))
                {
                    names.add(&format!("{given} {family}"), entry.kind, id);
                }
            }
        }
    }
    names
}

pub(super) fn indexed_names(lists: &[Arc<List>]) -> Vec<IndexedName> {
    let mut names: Vec<IndexedName> = Vec::new();
    for (list_position, list) in lists.iter().enumerate() {
        let first = names.len();
        for (entry_position, entry) in list.entries.iter().enumerate() {
            for (position, listed) in entry.names.iter().enumerate() {
                names.extend(
                    forms(&listed.text, entry.kind)
                        .into_iter()
                        .map(|name| IndexedName {
                            name,
                            entry: (list_position, entry_position),
                            position,
                            is_weak: listed.is_weak,
                            is_entity: entry.kind == EntryKind::Entity,
                        }),
                );
            }
        }
        let mut given_names = GivenNames::default();
        // Aliases often reorder the words.
        for main in names[first..].iter().filter(|it| it.position == 0) {
            given_names.learn(&main.name);
        }
        for IndexedName { name, .. } in &mut names[first..] {
            name.may_have_two_surnames =
                !name.is_organization && name.family == 0 && given_names.may_have_two_surnames(name);
        }
    }
    names
}

/// The forms in which a listed name is indexed: whole, without a final remark in parentheses, each side of a slash, and as
/// its [`parent_acronym`].
pub(super) fn forms(text: &str, kind: EntryKind) -> Vec<Name> {
    let mut texts = vec![text.to_owned()];
    if let Some((before, _)) = text.strip_suffix(')').and_then(|text| text.split_once('(')) {
        texts.push(before.to_owned());
    }
    if text.contains('/') && text.split('/').all(|side| side.trim().len() >= 8) {
        // The slash in "Import/Export Corporation" separates no names, and a country is none.
        let is_name = |side: &&str| {
            let tokens = tokenize(&readings(side)[0].1);
            tokens.len() > 3
                || !tokens
                    .iter()
                    .all(|it| it.is_everyday() || it.uses.has(Uses::LARGE_PLACE))
        };
        texts.extend(text.split('/').take(4).filter(is_name).map(str::to_owned));
    }
    let parse = |text: &str| -> Vec<Vec<Token>> {
        let sound = readings(text)
            .into_iter()
            .filter(|(reading, _)| matches!(reading, Reading::Plain | Reading::Korean));
        sound.map(|(_, words)| tokenize(&words)).collect()
    };
    let mut names: Vec<Name> = Vec::new();
    for text in texts {
        let mut parsed: Vec<Name> = parse(&text).into_iter().map(Name::new).collect();
        let is_organization = kind != EntryKind::Individual || parsed[0].is_organization;
        if let Some((family, given)) = text.split_once(',').filter(|_| !is_organization) {
            parsed = parse(&format!("{given} {family}"))
                .into_iter()
                .map(Name::new)
                .collect();
            let family_length = parse(family)[0].len();
            for name in &mut parsed {
                name.family = range(name.tokens.len().saturating_sub(family_length), name.tokens.len());
            }
        }
        for name in parsed.iter_mut().filter(|it| it.family == 0 && !is_organization) {
            name.family = capitalized_family(name);
        }
        names.extend(parsed.into_iter().map(|name| Name {
            is_organization,
            ..name
        }));
    }
    if kind == EntryKind::Entity {
        let parent = names.first().and_then(parent_acronym);
        names.extend(parent);
    }
    names
}

/// The "ABCD" of "ABCD in Yemen". A list may have an organization's acronym only in the names of its branches.
fn parent_acronym(name: &Name) -> Option<Name> {
    let [acronym, links @ .., country] = &name.tokens[..] else {
        return None;
    };
    // Capitals mark an acronym only in a name that also has small letters.
    let is_acronym = acronym.role == Role::Word
        && acronym.written.len() > ACRONYM_LETTERS_MAX
        && acronym.written.bytes().all(|it| it.is_ascii_uppercase())
        && country.written.contains(char::is_lowercase)
        && !acronym.uses.has(Uses::ORDINARY);
    let is_link = |it: &Token| it.role == Role::Particle || it.spelling.text == "in";
    (is_acronym && links.iter().all(is_link) && country_named(&country.spelling.text).is_some()).then(|| {
        Name {
            is_organization: true,
            ..Name::new(vec![acronym.clone()])
        }
    })
}

/// The words in capitals at the end of a name that starts in mixed case, as in "Ana RUIZ SOTO".
fn capitalized_family(name: &Name) -> Positions {
    let is_capitalized = |it: &&Token| it.written.len() > 1 && it.written.chars().all(char::is_uppercase);
    let start = name.tokens.len() - name.tokens.iter().rev().take_while(is_capitalized).count();
    let has_given_name = name
        .tokens
        .first()
        .is_some_and(|it| it.written.contains(char::is_lowercase));
    if has_given_name {
        range(start, name.tokens.len())
    } else {
        0
    }
}
