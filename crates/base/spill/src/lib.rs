//! An ordered map whose pages leave memory, for records that accumulate for as long as a ledger exists.
//!
//! Like an allocator, the [`PageStore`] belongs to the process and affects no result. Without one, or while it is
//! full, pages stay in memory. This crate must not perform I/O itself.

#![deny(missing_docs)]

mod map;
mod page;

pub use map::SpillMap;

use std::sync::{Arc, OnceLock};

/// A page that grows beyond this size splits, unless it has only one entry.
pub const PAGE_BYTES: usize = 8_192;

static STORE: OnceLock<Box<dyn PageStore>> = OnceLock::new();

/// Keeps pages outside memory until the process ends.
pub trait PageStore: Send + Sync {
    /// Returns `None` if the page cannot be stored.
    fn put(&'static self, bytes: Vec<u8>) -> Option<Arc<dyn StoredPage>>;
}

/// An immutable page. Dropping it frees its space.
pub trait StoredPage: Send + Sync {
    /// Exactly the bytes that were stored.
    ///
    /// # Panics
    /// If they cannot be read, because a missing entry would change a decision.
    fn read(&self) -> Vec<u8>;
}

/// Sets the store of this process, unless it has one.
pub fn set_store(store: Box<dyn PageStore>) {
    STORE.get_or_init(|| store);
}
