//! Feeds booked transfers to the monitoring rules, live and for a backtest.
//!
//! The monitor's memory is not stored. A new writer replays the longest window of history, and the replicated state
//! ignores the alerts that it already has. Refunds are left out, because each would look like a cycle.

use crate::{ComplianceError, Service, compute, oldest_first, posts_money};
use aml::{Alert, Backtest, Monitor, Payment, Report, Rules};
use controls::Refusal;
use controls::compliance::{ComplianceAction, ComplianceRefusal, Finding, Observation, Target};
use history::{Filter, Order};
use ledger::TimestampNs;
use node::{ShardId, SubmitError, SystemClock};
use std::sync::atomic::Ordering;

const ALERTS_PER_COMMAND: usize = 256;
/// A new monitor starts this much earlier than its rules need, because the previous writer's may have lagged.
const REPLAY_MARGIN_NS: u64 = 3_600_000_000_000;

/// The live monitor, and the position of the next row that it needs.
pub(crate) struct LiveMonitor {
    rules_json: String,
    monitor: Box<Monitor>,
    filter: Filter,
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
        while let Some(payments) = self.next_payments(&mut filter).await? {
            backtest = compute(move || {
                payments.into_iter().for_each(|payment| backtest.observe(payment));
                backtest
            })
            .await?;
        }
        Ok(compute(move || backtest.finish()).await?)
    }

    /// Reads the next page of history and advances the filter. Returns `None` at the end.
    async fn next_payments(&self, filter: &mut Filter) -> Result<Option<Vec<Payment>>, ComplianceError> {
        let page = self.node.all_rows(*filter).await?;
        if page.items.is_empty() {
            return Ok(None);
        }
        filter.after = page.next_cursor;
        let payments = (page.items.iter())
            .filter(|(row, is_refund)| {
                posts_money(row) && !is_refund && row.transfer.ledger != self.probe_ledger
            })
            .map(|(row, _)| &row.transfer)
            .map(|it| Payment {
                id: it.id.0,
                payer: it.debit_account_id.0,
                payee: it.credit_account_id.0,
                ledger: it.ledger.0,
                amount: it.amount.0,
                timestamp_ns: it.timestamp.0,
            });
        Ok(Some(payments.collect()))
    }

    /// Catches up with the history. After an error the monitor is gone, and the next call replays.
    pub(crate) async fn monitor_new_rows(
        &self,
        slot: &mut Option<LiveMonitor>,
    ) -> Result<(), ComplianceError> {
        loop {
            let (controls, previous) = (self.node.controls(), slot.take());
            let Some(rules_json) = controls
                .compliance()
                .monitoring()
                .filter(|_| !self.node.status().is_follower && self.node.shard() == ShardId::FIRST)
            else {
                self.metrics.monitored_until_ns.store(0, Ordering::Relaxed);
                return Ok(());
            };
            let mut live = match previous.filter(|it| it.rules_json == rules_json) {
                Some(live) => live,
                None => self.start_monitor(rules_json).await?,
            };
            let dropped_before = live.monitor.counters().dropped_payments;
            (self.metrics.forgotten_by_live_monitor).store(dropped_before, Ordering::Relaxed);
            let started_at = SystemClock::wall_clock_now().0;
            let Some(payments) = self.next_payments(&mut live.filter).await? else {
                self.metrics
                    .monitored_until_ns
                    .store(started_at, Ordering::Relaxed);
                *slot = Some(live);
                return Ok(());
            };
            let last_time = payments.last().copied();
            let (live, alerts) = compute(move || {
                let alerts: Vec<Alert> = payments
                    .into_iter()
                    .flat_map(|it| live.monitor.observe(it))
                    .collect();
                (live, alerts)
            })
            .await?;
            self.open_cases(alerts).await?;
            let dropped = live.monitor.counters().dropped_payments - dropped_before;
            self.metrics
                .forgotten_payments
                .fetch_add(dropped, Ordering::Relaxed);
            let last_time = last_time.map_or(0, |payment| payment.timestamp_ns);
            self.metrics
                .monitored_until_ns
                .fetch_max(last_time, Ordering::Relaxed);
            *slot = Some(live);
        }
    }

    async fn start_monitor(&self, rules_json: &str) -> Result<LiveMonitor, ComplianceError> {
        let rules = parse_rules(rules_json)?;
        let newest = Filter {
            limit: 1,
            order: Order::NewestFirst,
            ..Filter::default()
        };
        let newest = self.node.all_rows(newest).await?.items;
        let newest = newest.first().map_or(0, |(row, _)| row.transfer.timestamp.0);
        Ok(LiveMonitor {
            rules_json: rules_json.to_owned(),
            monitor: Box::new(Monitor::new(&rules)),
            filter: Filter {
                timestamp_min: TimestampNs(
                    newest.saturating_sub(rules.longest_window_ns() + REPLAY_MARGIN_NS),
                ),
                ..oldest_first()
            },
        })
    }

    async fn open_cases(&self, alerts: Vec<Alert>) -> Result<(), ComplianceError> {
        const FULL: SubmitError =
            SubmitError::ControlsRefused(Refusal::Compliance(ComplianceRefusal::TooManyCases));
        let controls = self.node.controls();
        let findings = alerts.into_iter().map(finding);
        let findings: Vec<Finding> = findings.filter(|it| controls.compliance().is_new(it)).collect();
        for findings in findings.chunks(ALERTS_PER_COMMAND) {
            match self
                .submit(ComplianceAction::Record(findings.to_vec()), Vec::new())
                .await
            {
                Err(FULL) => drop(
                    self.metrics
                        .dropped_alerts
                        .fetch_add(findings.len() as u64, Ordering::Relaxed),
                ),
                result => result?,
            }
        }
        Ok(())
    }
}

fn parse_rules(json: &str) -> Result<Rules, ComplianceError> {
    serde_json::from_str(json).or(Err(ComplianceError::Unreadable("the monitoring rules")))
}

fn finding(alert: Alert) -> Finding {
    Finding {
        kind: alert.rule.name().to_owned(),
        key: format!("{} {}", alert.rule.name(), alert.account),
        target: Target::Pattern,
        matches: Vec::new(),
        evidence: None,
        observation: Observation {
            at: alert.timestamp_ns,
            detail: format!("Account {}: {}", alert.account, alert.summary),
            accounts: alert.accounts,
            transfers: alert.transfers,
        },
    }
}
