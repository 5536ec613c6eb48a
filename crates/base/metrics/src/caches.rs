//! Counts the hits and misses of a node's caches. The counters are global, because a cache is often replaced as a whole,
//! for example when the policies change.

use crate::Exposition;
use std::sync::atomic::{AtomicU64, Ordering};

/// A cache whose hit rate is exported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cache {
    /// The policies that apply to one user and operation.
    PolicyGrants,
    /// The results of policy expressions that Cedar evaluates.
    PolicyResults,
    /// The immutable fields of accounts, which policies read.
    AccountFields,
    /// Verified bearer tokens.
    BearerTokens,
    /// The derived keys of accounts.
    AccountKeys,
    /// The newest blocks, for followers and the change feed.
    RecentBlocks,
    /// The authors of blocks that a journal search has read.
    JournalSearch,
    /// Reads of an index run that its Bloom filter allowed. A miss is a false positive. Lookups that the filters rule out
    /// are not counted, because every new transfer makes one.
    IndexFilters,
    /// The latest hold of each leg that was captured in part or adjusted.
    HoldBookmarks,
}

const CACHES: [(Cache, &str); 9] = [
    (Cache::PolicyGrants, "policy_grants"),
    (Cache::PolicyResults, "policy_results"),
    (Cache::AccountFields, "account_fields"),
    (Cache::BearerTokens, "bearer_tokens"),
    (Cache::AccountKeys, "account_keys"),
    (Cache::RecentBlocks, "recent_blocks"),
    (Cache::JournalSearch, "journal_search"),
    (Cache::IndexFilters, "index_filters"),
    (Cache::HoldBookmarks, "hold_bookmarks"),
];

/// The hits and the misses of each cache.
static COUNTS: [[AtomicU64; 2]; CACHES.len()] = [const { [const { AtomicU64::new(0) }; 2] }; CACHES.len()];

impl Cache {
    /// Counts one lookup, and passes its result on.
    #[inline]
    pub fn count<T>(self, found: Option<T>) -> Option<T> {
        COUNTS[self as usize][usize::from(found.is_none())].fetch_add(1, Ordering::Relaxed);
        found
    }

    /// Counts many lookups.
    pub fn count_many(self, hits: usize, misses: usize) {
        for (counter, count) in COUNTS[self as usize].iter().zip([hits, misses]) {
            counter.fetch_add(count as u64, Ordering::Relaxed);
        }
    }
}

impl Exposition {
    /// Writes the hits and misses of every [`Cache`].
    pub fn write_cache_counts(&mut self) {
        let mut requests = self.counter(
            "shanraq_cache_requests_total",
            "Cache lookups, by cache and result.",
        );
        for (cache, name) in CACHES {
            for (counter, result) in COUNTS[cache as usize].iter().zip(["hit", "miss"]) {
                requests.labelled(
                    &[("cache", name), ("result", result)],
                    counter.load(Ordering::Relaxed),
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hits_and_misses_are_counted_per_cache() {
        assert_eq!(Cache::BearerTokens.count(Some(7)), Some(7));
        assert_eq!(Cache::BearerTokens.count(None::<u8>), None);
        Cache::BearerTokens.count_many(10, 3);
        let mut exposition = Exposition::default();
        exposition.write_cache_counts();
        let text = exposition.into_text();
        for line in [
            "{cache=\"bearer_tokens\",result=\"hit\"} 11\n",
            "{cache=\"bearer_tokens\",result=\"miss\"} 4\n",
            "{cache=\"account_keys\",result=\"hit\"} 0\n",
        ] {
            assert!(text.contains(line), "{line} is not in:\n{text}");
        }
    }
}
