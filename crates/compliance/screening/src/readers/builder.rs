//! Collects the records of any format into a list, and applies the checks that all formats share.

use super::packed_names;
use crate::error::{ListError, quoted};
use crate::list::{Details, Entry, EntryKind, List, ListedName, Source};
use crate::{LIST_NAMES_MAX, NAME_BYTES_MAX, READING_BYTES_MAX, birth, identifier};
use std::cell::Cell;
use std::collections::{BTreeSet, HashMap};
use std::hash::BuildHasher;
use std::rc::Rc;

/// How many names, and how many values of each other kind, one entry may have.
const VALUES_PER_ENTRY_MAX: usize = 2_000;
/// The memory of an entry and of a value apart from their text, with the spare capacity of their containers.
const ENTRY_BYTES: usize = 768;
const VALUE_BYTES: usize = 96;
/// So many values of one kind are searched without an index.
const SCANNED_VALUES_MAX: usize = 16;

/// The size of a list so far, which all of its entries add to.
struct Totals {
    names: Cell<usize>,
    bytes: Cell<usize>,
}

impl Totals {
    fn add(&self, names: usize, bytes: usize) -> Result<(), ListError> {
        self.names.update(|it| it + names);
        self.bytes.update(|it| it + bytes);
        if self.names.get() > LIST_NAMES_MAX {
            return Err(too_many_names());
        }
        if self.bytes.get() > READING_BYTES_MAX {
            return Err(ListError::TooLarge(format!(
                "reading the list takes more than {} MiB of memory; split it",
                READING_BYTES_MAX >> 20
            )));
        }
        Ok(())
    }
}

/// The positions of an entry's later values, by a hash of their kind and text.
#[derive(Default)]
struct ValueIndex(foldhash::HashMap<u64, usize>);

impl ValueIndex {
    /// Finds a value. If it is new, the caller must append it to `values`.
    fn find<T>(
        &mut self,
        kind: &str,
        text: &str,
        values: &[T],
        text_of: impl Fn(&T) -> &str,
    ) -> Option<usize> {
        let is_equal = |value: &T| text_of(value) == text;
        let scanned = values.iter().take(SCANNED_VALUES_MAX).position(is_equal);
        if scanned.is_some() || values.len() < SCANNED_VALUES_MAX {
            return scanned;
        }
        let hash = self.0.hasher().hash_one((kind, text));
        let position = *self.0.entry(hash).or_insert(values.len());
        match is_equal(values.get(position)?) {
            true => Some(position),
            false => values.iter().position(is_equal),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum NameType {
    Primary,
    Alias,
    WeakAlias,
}

impl NameType {
    pub fn alias(is_weak: bool) -> Self {
        if is_weak { Self::WeakAlias } else { Self::Alias }
    }
}

pub(super) struct EntryBuilder {
    entry: Entry,
    primary_position: Option<usize>,
    /// What remarks say about the birth.
    remarked_births: BTreeSet<String>,
    index: ValueIndex,
    totals: Rc<Totals>,
}

impl EntryBuilder {
    /// Adds a name, and as aliases the names that are packed into it.
    pub fn name(&mut self, text: &str, name_type: NameType) -> Result<(), ListError> {
        self.single_name(text, name_type)?;
        for part in packed_names::parts(text) {
            // One word for a person is a nickname.
            let is_nickname = self.entry.kind == EntryKind::Individual && !part.contains(' ');
            self.single_name(
                &part,
                NameType::alias(is_nickname || name_type == NameType::WeakAlias),
            )?;
        }
        Ok(())
    }

    /// Adds a name, unless the entry has it already or it has no letter or digit.
    fn single_name(&mut self, text: &str, name_type: NameType) -> Result<(), ListError> {
        self.check_limits(text, self.entry.names.len())?;
        if !text.chars().any(char::is_alphanumeric) {
            return Ok(());
        }
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let names = &mut self.entry.names;
        let known = self.index.find("name", &text, names, |name| &name.text);
        let position = known.unwrap_or(names.len());
        if known.is_none() {
            self.totals.add(1, VALUE_BYTES + text.len())?;
            names.push(ListedName { text, is_weak: true });
        }
        names[position].is_weak &= name_type == NameType::WeakAlias;
        if name_type == NameType::Primary {
            self.primary_position.get_or_insert(position);
        }
        Ok(())
    }

    pub fn program(&mut self, program: &str) -> Result<(), ListError> {
        self.add("program", program, |entry| &mut entry.programs)
    }

    pub fn born(&mut self, date: &str) -> Result<(), ListError> {
        self.add("born", date, |entry| &mut entry.details.dates_of_birth)
    }

    /// Adds a date or a year, and a range of years. Any part may be empty.
    pub fn birth(&mut self, date: &str, [from, to]: [&str; 2], is_estimate: bool) -> Result<(), ListError> {
        let range = match [from, to] {
            ["", ""] => String::new(),
            [_, ""] => format!("after {from}"),
            ["", _] => format!("before {to}"),
            _ => format!("{from} to {to}"),
        };
        let prefix = if is_estimate { "circa " } else { "" };
        [date, &range]
            .into_iter()
            .filter(|it| !it.is_empty())
            .try_for_each(|it| self.born(&format!("{prefix}{it}")))
    }

    pub fn country(&mut self, country: &str) -> Result<(), ListError> {
        if country.eq_ignore_ascii_case("unknown") {
            return Ok(());
        }
        self.add("country", country, |entry| &mut entry.details.countries)
    }

    /// Adds the value if it can be a BIC or an account number.
    pub fn identifier(&mut self, value: &str) -> Result<(), ListError> {
        self.add(
            "identifier",
            &identifier::parse(value).unwrap_or_default(),
            |entry| &mut entry.details.identifiers,
        )
    }

    /// Adds the number of a document whose type is a BIC or an account.
    pub fn document(&mut self, label: &str, number: &str) -> Result<(), ListError> {
        if identifier::is_label(label) && number != label {
            self.document_number(number)?;
            identifier::bics_in(number).try_for_each(|it| self.identifier(it))?;
        }
        self.remark(number)
    }

    /// Adds the BICs that a publisher files, with or without a label, among an organization's registration numbers.
    pub fn registration(&mut self, numbers: &str) -> Result<(), ListError> {
        if self.entry.kind == EntryKind::Entity {
            identifier::bics_in(numbers).try_for_each(|it| self.identifier(it))?;
        }
        self.remark(numbers)
    }

    pub fn document_number(&mut self, number: &str) -> Result<(), ListError> {
        // An ordinary word of eight letters is no BIC.
        if identifier::has_digit(number) || !number.contains(char::is_lowercase) {
            self.identifier(number)?;
        }
        Ok(())
    }

    /// Adds the BICs and account numbers that a free text mentions, and notes what it says about a person's birth.
    pub fn remark(&mut self, text: &str) -> Result<(), ListError> {
        if self.entry.kind == EntryKind::Individual {
            for mention in birth::mentioned_in(text) {
                let bytes = VALUE_BYTES + mention.len();
                if self.remarked_births.insert(mention) {
                    self.totals.add(0, bytes)?;
                }
            }
        }
        identifier::mentioned_in(text)
            .iter()
            .map(String::as_str)
            .chain(identifier::wallets_in(text))
            .try_for_each(|it| self.identifier(it))
    }

    fn finish(mut self) -> Entry {
        if let Some(position) = self.primary_position {
            self.entry.names[..=position].rotate_right(1);
        }
        // A remark may be about a relative, so it only adds to dates. As the only date, it would dismiss the listed person.
        let dates = &mut self.entry.details.dates_of_birth;
        if birth::possible_years(dates).is_some() {
            self.remarked_births
                .retain(|mention| !dates.iter().any(|it| it.contains(mention)));
            dates.extend(self.remarked_births);
        }
        self.entry
    }

    fn add(
        &mut self,
        kind: &str,
        value: &str,
        field: fn(&mut Entry) -> &mut Vec<String>,
    ) -> Result<(), ListError> {
        let count = field(&mut self.entry).len();
        self.check_limits(value, count)?;
        let values = field(&mut self.entry);
        if !value.is_empty() && self.index.find(kind, value, values, String::as_str).is_none() {
            self.totals.add(0, VALUE_BYTES + value.len())?;
            values.push(value.to_owned());
        }
        Ok(())
    }

    fn check_limits(&self, value: &str, count: usize) -> Result<(), ListError> {
        budget::checkpoint()?;
        if value.len() <= NAME_BYTES_MAX && count < VALUES_PER_ENTRY_MAX {
            return Ok(());
        }
        Err(ListError::TooLarge(format!(
            "the entry {} has a value of more than {NAME_BYTES_MAX} bytes, or {VALUES_PER_ENTRY_MAX} values of one kind",
            quoted(&self.entry.reference)
        )))
    }
}

pub(super) struct ListBuilder {
    totals: Rc<Totals>,
    entries: Vec<EntryBuilder>,
    positions: HashMap<String, usize>,
}

impl ListBuilder {
    /// `text_bytes` is the size of the decoded files.
    pub fn new(text_bytes: usize) -> Self {
        Self {
            totals: Rc::new(Totals {
                names: Cell::new(0),
                bytes: Cell::new(text_bytes),
            }),
            entries: Vec::new(),
            positions: HashMap::new(),
        }
    }

    /// Counts a record that is about to be stored.
    pub fn count_record(&self, text_bytes: usize) -> Result<(), ListError> {
        self.totals.add(0, ENTRY_BYTES + text_bytes)
    }

    /// The entry with this reference, which is created if it is new.
    pub fn entry(&mut self, reference: &str, kind: EntryKind) -> Result<&mut EntryBuilder, ListError> {
        if reference.is_empty() {
            return Err(ListError::Damaged("the record has no reference".into()));
        }
        if reference.len() > NAME_BYTES_MAX {
            return Err(ListError::TooLarge(format!(
                "the reference or name is longer than {NAME_BYTES_MAX} bytes"
            )));
        }
        if self.entries.len() > LIST_NAMES_MAX {
            return Err(too_many_names());
        }
        let position = *self
            .positions
            .entry(reference.to_owned())
            .or_insert(self.entries.len());
        if position == self.entries.len() {
            self.count_record(2 * reference.len())?;
            let entry = Entry {
                reference: reference.to_owned(),
                kind,
                names: Vec::new(),
                programs: Vec::new(),
                details: Details::default(),
            };
            self.entries.push(EntryBuilder {
                entry,
                primary_position: None,
                remarked_births: BTreeSet::new(),
                index: ValueIndex::default(),
                totals: self.totals.clone(),
            });
        }
        Ok(&mut self.entries[position])
    }

    pub fn existing(&mut self, reference: &str) -> Option<&mut EntryBuilder> {
        self.positions
            .get(reference)
            .map(|&position| &mut self.entries[position])
    }

    pub fn finish(self, source: Source, published: Option<String>) -> Result<List, ListError> {
        let mut entries: Vec<Entry> = self.entries.into_iter().map(EntryBuilder::finish).collect();
        entries.shrink_to_fit();
        if entries.is_empty() {
            return Err(ListError::Empty("the list has no entries".into()));
        }
        if let Some(entry) = entries
            .iter()
            .find(|entry| entry.names.is_empty() && entry.details.identifiers.is_empty())
        {
            return Err(ListError::Damaged(format!(
                "the entry {} has no name",
                quoted(&entry.reference)
            )));
        }
        Ok(List {
            source,
            published,
            entries,
        })
    }
}

fn too_many_names() -> ListError {
    ListError::TooLarge(format!("the list has more than {LIST_NAMES_MAX} names"))
}

/// Reads the words that the publishers use for the kind of an entry.
pub(super) fn parse_kind(word: &str) -> Result<EntryKind, ListError> {
    match word.to_ascii_lowercase().as_str() {
        "individual" | "person" | "p" => Ok(EntryKind::Individual),
        "entity" | "enterprise" | "company" | "organization" | "organisation" | "e" => Ok(EntryKind::Entity),
        "vessel" | "ship" => Ok(EntryKind::Vessel),
        "aircraft" => Ok(EntryKind::Aircraft),
        _ => Err(ListError::Damaged(format!(
            "the kind {} is not individual, entity, vessel or aircraft",
            quoted(word)
        ))),
    }
}
