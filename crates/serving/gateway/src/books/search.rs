//! Finds accounts by their names and aliases.
//!
//! Each node keeps the normalized labels in one string in memory, and scans it. The index is never stored. A
//! search first adds the labels that changed since the last one, so its results are always current.

use super::{AccountLabel, Filtered, LabeledAccount, Page};
use crate::{AuthError, Gateway, Request};
use evidence::record::SubjectKind;
use foldhash::HashSet;
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, TimestampNs};
use memchr::memmem::Finder;
use node::{Node, ReadError, run_query};
use records::{Collection, Records};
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
    /// The accounts that the text names exactly, as an id or an IBAN. They come first.
    pub exact: Vec<AccountId>,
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

#[derive(Default)]
pub(crate) struct SearchIndex {
    text: String,
    entries: Vec<Entry>,
    /// The time of the newest label in the index.
    updated_to: TimestampNs,
    /// Changes whenever labels may have been erased or become readable.
    privacy_version: (u64, u64),
}

/// Keeps only letters and digits, in lower case and without accents, so that `Müller-Lüdenscheid` matches
/// `muller ludenscheid`, and an IBAN matches with or without spaces.
fn normalize(text: &str) -> impl Iterator<Item = char> {
    text.nfkd()
        .filter(|character| character.is_alphanumeric() && !is_combining_mark(*character))
        // Upper case first, so that ß matches ss.
        .flat_map(char::to_uppercase)
        .flat_map(char::to_lowercase)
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
        for field in std::iter::once(&label.name).chain(&label.aliases) {
            self.text.extend(normalize(field).chain([SEPARATOR]));
        }
        self.entries.push(Entry {
            account,
            written_at,
            end: self.text.len(),
        });
        self.updated_to = written_at;
    }

    /// The entries that contain every word: first those with a name or alias that equals the query, then those
    /// with one that begins with it, then the rest.
    fn find(&self, query: &str) -> Vec<Entry> {
        let words = query.split_whitespace().map(|word| normalize(word).collect());
        let words: Vec<String> = words.filter(|word: &String| !word.is_empty()).collect();
        let Some(longest_word) = words.iter().max_by_key(|word| word.len()) else {
            return Vec::new();
        };
        let prefix = format!("{SEPARATOR}{}", words.concat());
        let whole = format!("{prefix}{SEPARATOR}");
        let [longest_word, prefix, whole] = [longest_word, &prefix, &whole].map(Finder::new);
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
                let rank = match contains(&prefix) {
                    true => usize::from(!contains(&whole)),
                    false => 2,
                };
                ranked[rank].push(entry);
            }
            offset = entry.end;
        }
        ranked.concat()
    }
}

/// Brings the index up to date, and returns the matches with the records that they are current in.
async fn search_index(
    index: Arc<Mutex<SearchIndex>>,
    node: Node,
    query: String,
) -> Result<(Vec<Entry>, Arc<Records>), ReadError> {
    run_query(move || {
        let mut index = index.lock().unwrap_or_else(PoisonError::into_inner);
        let records = node.records();
        index.update(&node, &records)?;
        Ok((index.find(&query), records))
    })
    .await
}

impl Gateway {
    /// Adds new labels to the search index, so that the next search need not wait for that.
    pub fn update_search_index(&self) -> impl Future<Output = ()> + use<> {
        let update = search_index(self.search_index.clone(), self.node.clone(), String::new());
        // A label that cannot be decrypted has been logged, and fails the next search.
        async move { drop(update.await) }
    }

    /// The currencies of all ledgers. They are used only to derive account ids, and never sent to a client.
    pub async fn currencies(&self, request: Request<'_>) -> Result<Vec<String>, AuthError> {
        let read = self.node.ledger_descriptions();
        let descriptions = self.await_read(request.deadline, read).await?;
        Ok(descriptions.into_iter().map(|ledger| ledger.currency).collect())
    }

    /// The accounts that match a query, best match first.
    pub async fn search_accounts(
        &self,
        request: Request<'_>,
        query: AccountQuery,
    ) -> Result<SearchResults, AuthError> {
        let filter = self.read_filter(request, None)?;
        let search = search_index(self.search_index.clone(), self.node.clone(), query.text);
        let (entries, records) = self.await_read(request.deadline, search).await?;
        let is_current = |entry: &Entry| {
            let label = records.document(Collection::AccountLabels, entry.account.0);
            label.is_some_and(|label| label.timestamp == entry.written_at)
        };
        let mut seen = HashSet::default();
        let labeled = entries.into_iter().filter(is_current).map(|entry| entry.account);
        let mut candidates = query
            .exact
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
            ("петр", &[4]),
            ("anna lee", &[2]),
            // A word must not span two fields.
            ("leeusers", &[]),
            ("| -", &[]),
        ] {
            let found: Vec<u128> = index.find(query).iter().map(|entry| entry.account.0).collect();
            assert_eq!(found, expected, "{query}");
        }
    }
}
