//! Reads that run on the sequencer's thread against the live ledger.

use super::Node;
use super::queries::{check_id_count, log_history_error};
use crate::reads::{Inspection, StateRead};
use crate::{Clock as _, ReadError};
use boxed_async::boxed;
use controls_state::compliance::{Counter, LimitSubject};
use ledger::{
    AccountId, ActorId, Archive, Control, Events, LedgerDescription, LedgerId, Transfer, TransferReply,
};
use state::State;
use std::collections::BTreeMap;

impl Node {
    pub(super) async fn local_preview(
        &self,
        actor: ActorId,
        chain: Events<Transfer>,
    ) -> Result<(Vec<TransferReply>, Option<Control>), ReadError> {
        check_id_count(chain.events.len())?;
        let now = self.clock().now();
        let replies = self.inspect(move |state, history| state.preview(&history, now, actor, &chain));
        replies.await?.map_err(log_history_error)
    }

    /// The descriptions of all ledgers that have one, in ascending id order.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn ledger_descriptions(&self) -> Result<Vec<LedgerDescription>, ReadError> {
        self.inspect(|state, _| state.ledger().descriptions().cloned().collect())
            .await
    }

    pub(super) async fn local_ledgers_with_accounts(&self) -> Result<Vec<LedgerId>, ReadError> {
        self.inspect(|state, _| match state.shards() {
            Some(shards) => shards.ledgers_with_accounts(state.ledger()),
            None => state.ledger().account_counts().keys().copied().collect(),
        })
        .await
    }

    /// Lists these ledgers and all that have a description, each once and in ascending id order.
    pub(super) async fn with_described_ledgers(
        &self,
        ids: Vec<LedgerId>,
    ) -> Result<Vec<LedgerDescription>, ReadError> {
        let described = self.ledger_descriptions().await?;
        let mut ledgers: BTreeMap<_, _> = described.into_iter().map(|it| (it.ledger, it)).collect();
        for ledger in ids {
            ledgers.entry(ledger).or_insert_with(|| LedgerDescription {
                ledger,
                ..LedgerDescription::default()
            });
        }
        Ok(ledgers.into_values().collect())
    }

    pub(super) async fn local_limit_usage(
        &self,
        subjects: Vec<(u32, LimitSubject)>,
    ) -> Result<Vec<Option<Counter>>, ReadError> {
        let now = self.clock().now();
        self.inspect(move |state, _| {
            let (counters, now) = (state.usage().counters(), state.next_timestamp(now));
            let counter = |(ledger, subject)| match subject {
                LimitSubject::Account(id) => Some(counters.account(state.ledger().account(AccountId(id))?.0)),
                LimitSubject::User(actor) => Some(counters.user(ledger, actor)),
                LimitSubject::EveryAccount | LimitSubject::EveryUser => None,
            };
            subjects
                .into_iter()
                .map(|(ledger, subject)| {
                    let day = state.controls().compliance().limit_day(ledger, subject, now);
                    Some(counter((ledger, subject))?.at(now, day))
                })
                .collect()
        })
        .await
    }

    pub(super) async fn inspect<T: Send + 'static>(
        &self,
        read: impl FnOnce(&mut State, &dyn Archive) -> T + Send + 'static,
    ) -> Result<T, ReadError> {
        let inspection: Inspection = Box::new(move |state, history| Box::new(read(state, history)));
        let result = self
            .read_state(|sender| StateRead::Inspect(inspection, sender))
            .await?;
        Ok(*result.downcast().expect("the inspection returns a T"))
    }
}
