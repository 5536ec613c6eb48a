//! Feeds booked transfers to the monitoring rules, live and for a backtest.
//!
//! The monitor's memory is not stored. A new writer replays the longest window of history, and the stored cases
//! say what is already reported. A refund would look like a cycle, so it is left out unless it names another party.

mod backpressure;
mod booked_texts;
mod findings;
mod parties;
mod setup;

pub use booked_texts::BookedText;
pub(crate) use booked_texts::BookedTexts;
pub(crate) use setup::LedgerReading;

use crate::{ComplianceError, Service, compute, oldest_first, posts_money};
use aml::{Alert, Backtest, CaseState, Monitor, Report, Rule, Rules};
use boxed_async::boxed;
use controls_state::compliance::{Compliance, ComplianceAction, ComplianceCase};
use findings::{CUSTOMER_KEY_SUFFIX, finding, is_cited_for_account, subject_of};
use history::{Filter, Order};
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, TimestampNs, Transfer, TransferId};
use node::{AccountEntryFilter, ShardId, SystemClock};
use parties::{CustomerMask, Observed, PartyReader};
use std::collections::HashSet;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// Later payments are journaled for at most this many cases in each interval.
const ADDITIONS_PER_INTERVAL: usize = 32;
const ADDITION_INTERVAL: Duration = Duration::from_secs(1);
const PREFETCHED_PAYMENTS: usize = 32;
const ALERTS_PER_COMMAND: usize = 256;

/// The live monitor, and the position of the next row that it needs.
pub(crate) struct LiveMonitor {
    rules_json: String,
    monitor: Box<Monitor>,
    filter: Filter,
    parties: PartyReader,
    /// The monitor knows of every case that was closed up to this time.
    closed_until_ns: u64,
    next_additions_at: Instant,
    /// The alerts for which earlier rules have no room. The monitor reads no further payments until it has recorded them.
    unrecorded: Vec<Alert>,
}

impl LiveMonitor {
    fn learn_case(&mut self, case: &ComplianceCase) {
        self.closed_until_ns = self.closed_until_ns.max(case.closed_at().unwrap_or(0));
        let Some(subject) = subject_of(case) else { return };
        for rule in Rule::ALL {
            let state = CaseState {
                cited_until_ns: case.observed_until(rule.name()),
                closed_at_ns: case.closed_at(),
                observations: case.observations_of(rule.name()).count(),
                transfers: case
                    .observations_of(rule.name())
                    .map(|it| it.transfers.len())
                    .sum(),
            };
            if state.observations > 0 {
                self.monitor.cases().set(rule, subject, state);
            }
        }
    }

    /// Returns the new alerts, and then those that continue one.
    fn observe(&mut self, node: &node::Node, compliance: &Compliance, page: Vec<Observed>) -> Vec<Alert> {
        for case in compliance.cases_closed_after(self.closed_until_ns) {
            self.learn_case(&case);
        }
        self.monitor.set_currencies(&self.parties.currencies);
        let mut alerts = Vec::new();
        for group in page.chunks(PREFETCHED_PAYMENTS) {
            if node.controls().compliance().monitoring() != Some(&self.rules_json) {
                // This monitor has skipped payments, so it must be replaced even if its rules return.
                self.rules_json.clear();
                break;
            }
            self.monitor
                .prefetch(group.iter().map(|it| (&it.payment, it.outside, it.customers)));
            for it in group {
                alerts.extend(self.monitor.observe_for(it.payment, it.outside, it.customers));
            }
        }
        if Instant::now() >= self.next_additions_at {
            self.next_additions_at = Instant::now() + ADDITION_INTERVAL;
            alerts.extend(self.monitor.cases().take_additions(ADDITIONS_PER_INTERVAL));
        }
        alerts.retain(|it| !is_cited_for_account(compliance, it));
        alerts
    }
}

impl Service {
    /// The monitoring rules in force, or `None` while monitoring is off.
    ///
    /// # Errors
    /// [`ComplianceError::Unreadable`] if a newer version wrote them.
    pub fn monitoring_rules(&self) -> Result<Option<Rules>, ComplianceError> {
        self.node
            .controls()
            .compliance()
            .monitoring()
            .map(parse_rules)
            .transpose()
    }

    /// Runs rules over the transfers with a timestamp in a range. It opens no case.
    ///
    /// # Errors
    /// [`ComplianceError::Read`].
    #[boxed]
    pub async fn backtest(
        &self,
        rules: &Rules,
        from: TimestampNs,
        to: TimestampNs,
    ) -> Result<Report, ComplianceError> {
        let mut backtest = Box::new(Backtest::new(rules));
        let mut filter = Filter {
            timestamp_min: from,
            timestamp_max: to,
            ..oldest_first()
        };
        let mut parties = PartyReader::new(&self.node, rules);
        while let Some(payments) = self.next_payments(&mut filter, &mut parties, None).await? {
            backtest.set_currencies(&parties.currencies);
            backtest = node::run_query(move || {
                for it in payments {
                    budget::checkpoint().map_err(|_| node::ReadError::Unavailable)?;
                    backtest.observe_for(it.payment, it.outside, it.customers);
                }
                Ok(backtest)
            })
            .await?;
        }
        Ok(compute(move || backtest.finish()).await?)
    }

    /// The payments that a pattern's subject made or received from the first alert until the case was closed, and that
    /// the case does not cite. Also returns whether there are more than this one page of history.
    ///
    /// # Errors
    /// [`ComplianceError::Read`].
    #[boxed]
    pub async fn uncited_payments(&self, case: u64) -> Result<(Vec<TransferId>, bool), ComplianceError> {
        let controls = self.node.controls();
        let Some(case) = controls.compliance().case(case) else {
            return Ok((Vec::new(), false));
        };
        let from = case.observations[0].at;
        let filter = Filter {
            timestamp_min: TimestampNs(from),
            timestamp_max: TimestampNs(case.closed_at().map_or(0, |at| at.max(from))),
            ..oldest_first()
        };
        let mut seen: HashSet<u128> = case
            .observations
            .iter()
            .flat_map(|it| &it.transfers)
            .copied()
            .collect();
        let mut ids = Vec::new();
        for account in self.accounts_of_pattern(&case).await? {
            let sides = AccountEntryFilter {
                account,
                debits: true,
                credits: true,
            };
            let page = match self.node.query_transfers(Some(sides), filter).await {
                // A restore can carry a case over without its account.
                Err(node::ReadError::AccountNotFound(_)) => continue,
                result => result?,
            };
            let posted = page.items.iter().filter(|it| posts_money(&it.row));
            ids.extend(posted.map(|it| it.row.transfer.id).filter(|id| seen.insert(id.0)));
            if page.next_cursor.is_some() || ids.len() > EVENTS_PER_REQUEST_MAX {
                ids.truncate(EVENTS_PER_REQUEST_MAX);
                return Ok((ids, true));
            }
        }
        Ok((ids, false))
    }

    /// The accounts of a pattern's subject. An outside party has none.
    async fn accounts_of_pattern(&self, case: &ComplianceCase) -> Result<Vec<AccountId>, ComplianceError> {
        Ok(match subject_of(case) {
            Some(subject) if case.finding_key().ends_with(CUSTOMER_KEY_SUFFIX) => {
                let owner = CustomerMask::of(&self.node).apply(subject);
                self.accounts_of_customer(owner)
                    .await?
                    .iter()
                    .map(|it| it.id)
                    .collect()
            }
            Some(subject) if subject == case.subject_accounts()[0] => vec![AccountId(subject)],
            _ => Vec::new(),
        })
    }

    /// Reads the next page of history, and advances the filter if that succeeds. Returns `None` at the end.
    async fn next_payments(
        &self,
        filter: &mut Filter,
        parties: &mut PartyReader,
        texts: Option<&BookedTexts>,
    ) -> Result<Option<Vec<Observed>>, ComplianceError> {
        let page = self.node.all_rows(*filter).await?;
        let Some((last, _)) = page.items.last() else {
            return Ok(None);
        };
        let payments: Vec<Transfer> = (page.items.iter())
            .filter(|(row, is_return)| {
                posts_money(row) && !is_return && row.transfer.ledger != self.probe_ledger
            })
            .map(|(row, _)| row.transfer)
            .collect();
        let is_for_live_monitor = texts.is_some();
        let texts = texts.map(|it| it.take_until(last.transfer.timestamp));
        let observed = parties
            .read(&self.node, &payments, texts.unwrap_or_default())
            .await?;
        filter.after = page.next_cursor;
        // Under steady load, no page is ever empty.
        if is_for_live_monitor && page.items.len() < EVENTS_PER_REQUEST_MAX {
            self.is_monitor_live.store(true, Relaxed);
        }
        Ok(Some(observed))
    }

    /// Whether this node's monitor would use [`Self::offer_texts`].
    #[must_use]
    pub fn is_monitoring(&self) -> bool {
        self.metrics.monitored_until_ns.load(Relaxed) != 0
    }

    /// Spares the monitor from reading these texts again. Their transfers must inherit nothing.
    pub fn offer_texts(&self, texts: Vec<BookedText>) {
        self.booked_texts.offer(texts);
    }

    /// Catches up with the history. After a failed write the monitor is gone, and the next call replays.
    pub(crate) async fn monitor_new_rows(
        &self,
        slot: &mut Option<LiveMonitor>,
    ) -> Result<(), ComplianceError> {
        let started_at = self.node.ledger_time();
        let result = self.catch_up(slot).await;
        let is_live = result.is_ok() && slot.as_ref().is_some_and(|it| it.unrecorded.is_empty());
        self.is_monitor_live.store(is_live, Relaxed);
        match is_live {
            // These arrived after the monitor had read their transfers.
            true => drop(self.booked_texts.take_until(started_at)),
            false => self.booked_texts.clear(),
        }
        result
    }

    async fn catch_up(&self, slot: &mut Option<LiveMonitor>) -> Result<(), ComplianceError> {
        loop {
            let (controls, previous) = (self.node.controls(), slot.take());
            let Some(rules_json) = controls
                .compliance()
                .monitoring()
                .filter(|_| !self.node.status().is_follower && self.node.shard() == ShardId::FIRST)
            else {
                self.metrics.monitored_until_ns.store(0, Relaxed);
                return Ok(());
            };
            let is_current = |it: &LiveMonitor| {
                it.rules_json == rules_json
                    && it.parties.owners_are_customers == controls.compliance().owners_are_customers()
            };
            let mut live = match previous.filter(is_current) {
                Some(live) => live,
                None => self.start_monitor(rules_json).await?,
            };
            self.record_alerts(&mut live).await?;
            if !live.unrecorded.is_empty() {
                *slot = Some(live);
                return Ok(());
            }
            let started_at = SystemClock::wall_clock_now().0;
            let page = match self
                .next_payments(&mut live.filter, &mut live.parties, Some(&self.booked_texts))
                .await
            {
                Ok(page) => page,
                Err(error) => {
                    *slot = Some(live);
                    return Err(error);
                }
            };
            let is_caught_up = page.is_none();
            let page = page.unwrap_or_default();
            let last_time = page.last().map_or(0, |it| it.payment.timestamp_ns);
            let before = live.monitor.counters();
            // This state is newer than the page, so it has every closing that preceded one of its payments.
            let (node, current) = (self.node.clone(), self.node.controls());
            let mut live = compute(move || {
                live.unrecorded = live.observe(&node, current.compliance(), page);
                live
            })
            .await?;
            self.record_alerts(&mut live).await?;
            let (metrics, after) = (&self.metrics, live.monitor.counters());
            metrics
                .forgotten_by_live_monitor
                .store(after.dropped_payments, Relaxed);
            metrics
                .forgotten_payments
                .fetch_add(after.dropped_payments - before.dropped_payments, Relaxed);
            metrics
                .truncated_searches
                .fetch_add(after.truncated_searches - before.truncated_searches, Relaxed);
            *slot = Some(live);
            if is_caught_up {
                metrics.monitored_until_ns.store(started_at, Relaxed);
                return Ok(());
            }
            metrics.monitored_until_ns.fetch_max(last_time, Relaxed);
        }
    }

    /// Journals as many of the monitor's alerts as the rules in force have room for.
    async fn record_alerts(&self, live: &mut LiveMonitor) -> Result<(), ComplianceError> {
        loop {
            let controls = self.node.controls();
            let room = controls.compliance().room_for_patterns(self.node.rules_version());
            let count = live.unrecorded.len().min(room).min(ALERTS_PER_COMMAND);
            if count == 0 {
                return Ok(());
            }
            let mask = live.parties.mask;
            let findings = Vec::from_iter(
                live.unrecorded
                    .drain(..count)
                    .map(|it| finding(controls.compliance(), &it, mask)),
            );
            self.submit(ComplianceAction::Record(findings), Vec::new())
                .await?;
        }
    }

    async fn start_monitor(&self, rules_json: &str) -> Result<LiveMonitor, ComplianceError> {
        self.is_monitor_live.store(false, Relaxed);
        let rules = parse_rules(rules_json)?;
        let newest = Filter {
            limit: 1,
            order: Order::NewestFirst,
            ..Filter::default()
        };
        let newest = self.node.all_rows(newest).await?.items;
        let newest = newest.first().map_or(0, |(row, _)| row.transfer.timestamp.0);
        let (monitor, replay_from_ns) = Monitor::resume(&rules, newest);
        let mut live = LiveMonitor {
            rules_json: rules_json.to_owned(),
            monitor: Box::new(monitor),
            filter: Filter {
                timestamp_min: TimestampNs(replay_from_ns),
                ..oldest_first()
            },
            parties: PartyReader::new(&self.node, &rules),
            closed_until_ns: 0,
            next_additions_at: Instant::now(),
            unrecorded: Vec::new(),
        };
        // This makes the monitor live, even if no case is stored.
        live.monitor.cases();
        let controls = self.node.controls();
        for case in controls.compliance().cases_before(u64::MAX) {
            live.learn_case(&case);
        }
        Ok(live)
    }
}

fn parse_rules(json: &str) -> Result<Rules, ComplianceError> {
    serde_json::from_str(json).or(Err(ComplianceError::Unreadable("the monitoring rules")))
}
