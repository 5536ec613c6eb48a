//! Finds accounts by their names and aliases.
//!
//! Each node keeps the normalized labels in one string in memory, and scans it. The index is never stored. A
//! search first adds the labels that changed since the last one, so its results are always current.

use crate::writes::labels::as_iban;
use crate::{AccountLabel, AuthError, Filtered, LabeledAccount, Page, Reads, Request};
use boxed_async::boxed;
use evidence::record::SubjectKind;
use foldhash::HashSet;
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, TimestampNs};
use memchr::memmem::Finder;
use node::{Node, ReadError, run_query};
use payment_model::{AccountKind, AccountRef, account_reference};
use records::{Collection, Records};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;

/// Surrounds each name and alias in the index. Normalized text never contains it.
const SEPARATOR: char = '|';

/// What to search for.
#[derive(Clone, Debug)]
pub struct AccountQuery {
    /// Every word must occur in the account's name or in one of its aliases.
    pub text: String,
    /// The text as an id. That account comes first, followed by those that have the text as their number.
    pub id: Option<AccountId>,
    /// Finds only the accounts with that id or number or, if there are none, with that whole name or alias.
    pub is_exact: bool,
    /// Only accounts of this ledger; 0 matches all.
    pub ledger: u32,
    pub limit: usize,
}

/// The best matches that the caller may read.
#[derive(Debug)]
pub struct SearchResults {
    pub accounts: Filtered<Page<LabeledAccount>>,
    /// Whether further accounts match.
    pub has_more: bool,
}

/// The label that an account had at one time. It is stale once the label has been replaced.
#[derive(Clone, Copy)]
struct Entry {
    account: AccountId,
    written_at: TimestampNs,
    /// Where its text ends. It begins where that of the previous entry ends.
    end: usize,
}

impl Entry {
    fn current_label<'r>(&self, records: &'r Records) -> Option<&'r records::Document> {
        let label = records.document(Collection::AccountLabels, self.account.0);
        label.filter(|label| label.timestamp == self.written_at)
    }
}

fn current_accounts(entries: Vec<Entry>, records: &Records) -> Vec<AccountId> {
    let current = entries
        .into_iter()
        .filter(|entry| entry.current_label(records).is_some());
    current.map(|entry| entry.account).collect()
}

#[derive(Default)]
pub(crate) struct SearchIndex {
    text: String,
    entries: Vec<Entry>,
    /// The hash of each alias that is an IBAN, with the position of its entry.
    ibans: BTreeSet<(u128, usize)>,
    /// The time of the newest label in the index.
    updated_to: TimestampNs,
    /// Changes whenever labels may have been erased or become readable.
    privacy_version: (u64, u64),
}

/// Keeps only letters and digits, in lower case and without accents, so that `Müller-Lüdenscheid` matches
/// `muller ludenscheid`, and an IBAN matches with or without spaces.
pub(crate) fn normalize(text: &str) -> impl Iterator<Item = char> {
    text.nfkd()
        .filter(|character| character.is_alphanumeric() && !is_combining_mark(*character))
        // Upper case first, so that ß matches ss.
        .flat_map(char::to_uppercase)
        .flat_map(char::to_lowercase)
        .map(fold_kazakh)
}

/// The letter that people type for a Kazakh one on a Russian keyboard.
fn fold_kazakh(letter: char) -> char {
    match letter {
        'ә' => 'а',
        'ғ' => 'г',
        'қ' => 'к',
        'ң' => 'н',
        'ө' => 'о',
        'ұ' | 'ү' => 'у',
        'һ' => 'х',
        'і' => 'и',
        other => other,
    }
}

fn normalized_words(text: &str) -> Vec<String> {
    let words = text
        .split_whitespace()
        .map(|word| normalize(word).collect::<String>());
    words.filter(|word| !word.is_empty()).collect()
}

/// The form in which whole names are compared. Only case and the amount of space between words are ignored.
fn exact_form(text: &str) -> Vec<String> {
    text.split_whitespace()
        .map(|word| word.nfc().collect::<String>().to_lowercase())
        .collect()
}

impl SearchIndex {
    fn update(&mut self, node: &Node, records: &Records) -> Result<(), ReadError> {
        // Start again when most entries are stale, so that renaming cannot grow the index without bound.
        let privacy_version = (
            node.controls().privacy().revision(),
            node.account_keys().generation(),
        );
        if self.entries.len() > 2 * records.document_count() || privacy_version != self.privacy_version {
            *self = Self {
                privacy_version,
                ..Self::default()
            };
        }
        for (key, document) in records.documents_after(Collection::AccountLabels, self.updated_to) {
            self.add(
                AccountId(key),
                document.timestamp,
                &AccountLabel::decrypt(node, AccountId(key), document)?,
            );
        }
        Ok(())
    }

    fn add(&mut self, account: AccountId, written_at: TimestampNs, label: &AccountLabel) {
        self.text.push(SEPARATOR);
        // A name keeps its spaces, so that no match spans two of its words. An alias may be a number in groups.
        self.text.push_str(&normalized_words(&label.name).join(" "));
        self.text.push(SEPARATOR);
        for field in &label.aliases {
            self.text.extend(normalize(field).chain([SEPARATOR]));
        }
        for iban in label.ibans() {
            self.ibans
                .insert((account_reference(AccountKind::Own, &iban), self.entries.len()));
        }
        self.entries.push(Entry {
            account,
            written_at,
            end: self.text.len(),
        });
        self.updated_to = written_at;
    }

    /// The accounts that have this IBAN as an alias.
    pub(crate) fn find_iban(&self, records: &Records, iban: &AccountRef) -> Vec<AccountId> {
        let hash = account_reference(AccountKind::Own, iban);
        let found = self.ibans.range((hash, 0)..=(hash, usize::MAX));
        current_accounts(
            found.map(|(_, position)| self.entries[*position]).collect(),
            records,
        )
    }

    /// The accounts whose whole name, or one whole alias, is this text.
    fn find_exact(&self, node: &Node, records: &Records, text: &str) -> Result<Vec<AccountId>, ReadError> {
        let [similar, ..] = self.find(text);
        let wanted = exact_form(text);
        let mut found = as_iban(text).map_or_else(Vec::new, |iban| self.find_iban(records, &iban));
        for entry in similar {
            let Some(document) = entry.current_label(records) else {
                continue;
            };
            let label = AccountLabel::decrypt(node, entry.account, document)?;
            if label
                .aliases
                .iter()
                .chain([&label.name])
                .any(|it| exact_form(it) == wanted)
            {
                found.push(entry.account);
            }
        }
        Ok(found)
    }

    /// The entries that contain every word: first those with a name or alias that equals the query, then those
    /// with one that begins with it, then the rest.
    fn find(&self, query: &str) -> [Vec<Entry>; 3] {
        let words = normalized_words(query);
        let Some(longest_word) = words.iter().max_by_key(|word| word.len()) else {
            return Default::default();
        };
        let prefixes = [words.concat(), words.join(" ")].map(|it| format!("{SEPARATOR}{it}"));
        let wholes = prefixes.each_ref().map(|it| format!("{it}{SEPARATOR}"));
        let prefixes = prefixes.each_ref().map(Finder::new);
        let wholes = wholes.each_ref().map(Finder::new);
        let longest_word = Finder::new(longest_word);
        let words: Vec<Finder<'_>> = words.iter().map(Finder::new).collect();
        let (text, mut ranked) = (self.text.as_bytes(), [const { Vec::new() }; 3]);
        let (mut offset, mut index) = (0, 0);
        while let Some(found_at) = longest_word.find(&text[offset..]) {
            while self.entries[index].end <= offset + found_at {
                index += 1;
            }
            let start = index
                .checked_sub(1)
                .map_or(0, |previous| self.entries[previous].end);
            let entry = self.entries[index];
            let contains = |finder: &Finder<'_>| finder.find(&text[start..entry.end]).is_some();
            if words.len() == 1 || words.iter().all(contains) {
                let rank = match prefixes.iter().any(contains) {
                    true => usize::from(!wholes.iter().any(contains)),
                    false => 2,
                };
                ranked[rank].push(entry);
            }
            offset = entry.end;
        }
        ranked
    }
}

/// Brings the index up to date, and reads it together with the records that it is current in.
pub(crate) async fn search_index<T: Send + 'static>(
    index: Arc<Mutex<SearchIndex>>,
    node: Node,
    read: impl FnOnce(&SearchIndex, &Node, &Records) -> Result<T, ReadError> + Send + 'static,
) -> Result<T, ReadError> {
    run_query(move || {
        let mut index = index.lock().unwrap_or_else(PoisonError::into_inner);
        let records = node.records();
        budget::outside_request(|| index.update(&node, &records))?;
        read(&index, &node, &records)
    })
    .await
}

impl Reads {
    /// Adds new labels to the search index, so that the next search need not wait for that.
    pub fn update_search_index(&self) -> impl Future<Output = ()> + use<> {
        let update = search_index(self.search_index.clone(), self.node.clone(), |_, _, _| Ok(()));
        // A label that cannot be decrypted has been logged, and fails the next search.
        async move { drop(update.await) }
    }

    async fn find_by_label(
        &self,
        request: Request<'_>,
        query: &AccountQuery,
    ) -> Result<Vec<AccountId>, AuthError> {
        let (text, is_exact) = (query.text.clone(), query.is_exact);
        let search = search_index(
            self.search_index.clone(),
            self.node.clone(),
            move |index, node, records| {
                if is_exact {
                    return index.find_exact(node, records, &text);
                }
                let text = as_iban(&text).map_or(text, |iban| iban.to_string());
                Ok(current_accounts(index.find(&text).concat(), records))
            },
        );
        self.await_read(request.deadline, search).await
    }

    /// The accounts that match a query, best match first.
    #[boxed]
    pub async fn search_accounts(
        &self,
        request: Request<'_>,
        query: AccountQuery,
    ) -> Result<SearchResults, AuthError> {
        let filter = self.read_filter(request, None)?;
        let mut identified = Vec::from_iter(query.id);
        identified.extend(self.accounts_with_number(request, &query.text).await?);
        let facts = self.account_facts(request.deadline, &identified).await?;
        let is_identified = identified.iter().zip(facts).any(|(id, facts)| {
            facts.is_some_and(|facts| {
                [0, facts.ledger].contains(&query.ledger) && filter.shows_facts(*id, facts)
            })
        });
        let labeled = match query.is_exact && is_identified {
            true => Vec::new(),
            false => self.find_by_label(request, &query).await?,
        };
        let mut seen = HashSet::default();
        let mut candidates = identified
            .into_iter()
            .chain(labeled)
            .filter(|id| seen.insert(*id));
        let (mut found, mut batch_size) = (Vec::new(), query.limit + 1);
        while found.len() <= query.limit {
            let ids: Vec<AccountId> = candidates.by_ref().take(batch_size).collect();
            if ids.is_empty() {
                break;
            }
            let facts = self.account_facts(request.deadline, &ids).await?;
            let shown = ids.into_iter().zip(facts).filter(|(id, facts)| {
                facts.is_some_and(|facts| {
                    [0, facts.ledger].contains(&query.ledger) && filter.shows_facts(*id, facts)
                })
            });
            found.extend(shown.map(|(id, _)| id));
            batch_size = (2 * batch_size).min(EVENTS_PER_REQUEST_MAX);
            // Cached facts are returned without waiting, and a long search must not hold up other requests.
            tokio::task::yield_now().await;
        }
        let has_more = found.len() > query.limit;
        found.truncate(query.limit);
        request.note(SubjectKind::Account, found.iter().map(|id| id.0));
        let items = match found.is_empty() {
            true => Vec::new(),
            false => {
                self.await_read(request.deadline, self.node.accounts(found))
                    .await?
            }
        };
        let accounts = self.with_labels(Filtered(Page { items, next: None }))?;
        Ok(SearchResults { accounts, has_more })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_ignore_case_accents_spacing_and_word_order_and_the_closest_come_first() {
        let labels: [(&str, &[&str]); 6] = [
            ("Johanna Müller-Straße", &[]),
            ("Annabel Lee", &["users:17"]),
            ("Anna", &["DE89 3704 0044 0532 0130 00"]),
            ("Әсел Нұрланқызы", &["Пётр"]),
            ("", &["users:170"]),
            ("", &[]),
        ];
        let mut index = SearchIndex::default();
        for (id, (name, aliases)) in (1..).zip(labels) {
            let label = AccountLabel {
                name: name.to_owned(),
                aliases: aliases.iter().map(|alias| (*alias).to_owned()).collect(),
                ..AccountLabel::default()
            };
            index.add(AccountId(id), TimestampNs(id as u64), &label);
        }
        for (query, expected) in [
            ("anna", &[3, 2, 1][..]),
            ("MULLER johanna", &[1]),
            ("Mu\u{308}ller strasse", &[1]),
            ("de89370400440532013000", &[3]),
            ("0532 0130", &[3]),
            ("users:17", &[2, 5]),
            ("нұрланқызы ӘСЕЛ", &[4]),
            ("Асел Нурланкызы", &[4]),
            ("bell", &[]),
            ("петр", &[4]),
            ("anna lee", &[2]),
            // A word must not span two fields.
            ("leeusers", &[]),
            ("| -", &[]),
        ] {
            let found: Vec<u128> = index
                .find(query)
                .concat()
                .iter()
                .map(|entry| entry.account.0)
                .collect();
            assert_eq!(found, expected, "{query}");
        }
    }
}
