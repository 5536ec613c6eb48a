//! Keeps the screener current. Each change of the lists, the settings or the erasures starts with empty caches.

use super::{Screener, countries};
use crate::{ComplianceError, Service, compute, names};
use controls_state::compliance::{DEFAULT_THRESHOLD_PERCENT, Screening, StoredList};
use screening::{Index, List, Lookup, Searcher};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError, Weak};

const _: () = assert!(DEFAULT_THRESHOLD_PERCENT as f32 / 100.0 == screening::DEFAULT_THRESHOLD);

/// Half of this holds three to six million clean texts.
const CACHE_BYTES: usize = 256 << 20;

/// What depends on the lists alone, and takes about a second to build.
pub(crate) struct Tables {
    pub(super) index: Arc<Index>,
    lookup: Arc<Lookup>,
}

impl Tables {
    /// Builds the tables, unless a shard of this process has them already. Simultaneous callers share one build.
    pub(super) fn of(lists: Vec<Arc<List>>) -> Arc<Self> {
        static IN_USE: Mutex<Vec<Weak<Tables>>> = Mutex::new(Vec::new());
        static BUILDING: Mutex<()> = Mutex::new(());
        let in_use = || IN_USE.lock().unwrap_or_else(PoisonError::into_inner);
        let find = || {
            in_use().retain(|it| it.strong_count() > 0);
            let known: Vec<_> = in_use().iter().filter_map(Weak::upgrade).collect();
            known.into_iter().find(|it| it.index.lists() == lists)
        };
        if let Some(tables) = find() {
            return tables;
        }
        let _building = BUILDING.lock().unwrap_or_else(PoisonError::into_inner);
        find().unwrap_or_else(|| {
            let index = Arc::new(Index::new(lists));
            let tables = Arc::new(Self {
                lookup: Arc::new(Lookup::new(&index)),
                index,
            });
            in_use().push(Arc::downgrade(&tables));
            tables
        })
    }
}

impl Service {
    /// The screener for the lists in force, or `None` while screening is off. After a change it is built from the
    /// journal, which takes a moment.
    ///
    /// # Errors
    /// [`ComplianceError`] if a list cannot be read.
    pub async fn screener(&self) -> Result<Option<Arc<Screener>>, ComplianceError> {
        let mut cached = self.screener.lock().await;
        let controls = self.node.controls();
        let (screening, privacy_revision) =
            (controls.compliance().screening(), controls.privacy().revision());
        let tables = match cached.as_ref().filter(|it| it.revision == screening.revision) {
            Some(it) if it.privacy_revision == privacy_revision => return Ok(cached.clone()),
            Some(it) => Ok(Some(it.tables.clone())),
            None => budget::exempt(self.load(screening, cached.as_deref())).await,
        };
        self.metrics
            .cannot_screen
            .store(tables.is_err(), Ordering::Relaxed);
        if let Some(outdated) = cached.take() {
            // Freeing the tables and caches would hold up the thread that serves requests.
            tokio::spawn(compute(move || drop(outdated)));
        }
        *cached = tables?.map(|tables| Arc::new(Screener::new(screening, privacy_revision, tables)));
        Ok(cached.clone())
    }

    /// Whether the last attempt to load the lists in force failed.
    #[must_use]
    pub fn cannot_load_lists(&self) -> bool {
        self.metrics.cannot_screen.load(Ordering::Relaxed)
    }

    async fn load(
        &self,
        screening: &Screening,
        previous: Option<&Screener>,
    ) -> Result<Option<Arc<Tables>>, ComplianceError> {
        if !screening.is_on() {
            return Ok(None);
        }
        let mut lists = Vec::new();
        for stored in screening.lists.values() {
            lists.push(match previous.and_then(|it| it.decoded(stored)) {
                Some(unchanged) => unchanged.clone(),
                None => Arc::new(self.list_in_force(stored).await?),
            });
        }
        Ok(Some(compute(move || Tables::of(lists)).await?))
    }
}

impl Screener {
    fn decoded(&self, stored: &StoredList) -> Option<&Arc<List>> {
        self.tables
            .index
            .lists()
            .get(self.lists.iter().position(|it| it == stored)?)
    }

    fn new(screening: &Screening, privacy_revision: u64, tables: Arc<Tables>) -> Self {
        let settings = &screening.settings;
        let threshold = settings
            .threshold_percent
            .map_or(screening::DEFAULT_THRESHOLD, |percent| f32::from(percent) / 100.0);
        let mut secret = [0; 16];
        aws_lc_rs::rand::fill(&mut secret).expect("the system's random generator works");
        Self {
            revision: screening.revision,
            privacy_revision,
            searcher: Searcher::new(
                tables.index.clone(),
                tables.lookup.clone(),
                threshold,
                secret,
                CACHE_BYTES.min(budget::cache_bytes(35)),
            ),
            tables,
            text_fields: names::TextFields::new(settings),
            salt: screening.salt.clone(),
            country_rules: countries::CountryRules::new(&settings.countries),
            dismisses_by_birth_date: settings.dismisses_by_birth_date,
            lists: screening.lists.values().cloned().collect(),
        }
    }
}

#[cfg(test)]
#[path = "loading_tests.rs"]
mod tests;
