//! Changes the placement, on the writer of shard 0: adds a shard, and sets the weights.

use super::Node;
use crate::run_query;
use crate::{ReadError, SubmitError};
use boxed_async::boxed;
use shards::{Command, Prefix, Refusal, ShardId};

/// Clients may use a cached placement for half this time, and must know a prefix before any id has it.
pub const CLIENT_CACHE_WAIT: std::time::Duration = std::time::Duration::from_secs(1);

/// Why the placement was not changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GrowthError {
    /// The request is invalid, for the reason given.
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Submit(#[from] SubmitError),
    #[error(transparent)]
    Read(#[from] ReadError),
}

fn random_prefix() -> Prefix {
    std::iter::repeat_with(|| Prefix::new(crate::node::random_u64() >> 24))
        .find_map(|prefix| prefix)
        .expect("the search does not end")
}

impl Node {
    /// The number of shards, which is 1 in a ledger without any.
    #[must_use]
    pub fn shard_count(&self) -> u32 {
        self.placement().map_or(1, |it| it.shard_count() as u32)
    }

    /// On shard 0, the shards that are known to have journaled something. Blocking.
    ///
    /// # Errors
    /// [`ReadError::Unavailable`] if the node is shutting down.
    pub fn joined_shards(&self) -> Result<Vec<ShardId>, ReadError> {
        if self.placement().is_none() {
            return Ok(Vec::new());
        }
        futures::executor::block_on(self.inspect(|state, _| {
            let shards = state.shards().expect("there is a placement");
            shards
                .placement()
                .shards()
                .skip(1)
                .filter(|peer| shards.has_heard_from(*peer))
                .collect()
        }))
    }

    /// Adds the shard with the next number, waits until every shard knows it, and then gives it `weight`. It reads
    /// the whole history of shard 0. Repeating it for the newest shard completes an interrupted call.
    ///
    /// # Errors
    /// [`GrowthError`].
    #[boxed]
    pub async fn add_shard(&self, shard: ShardId, weight: u32) -> Result<(), GrowthError> {
        let guard = self.inner.sharding.growth_lock.lock().await;
        let count = self.shard_count();
        if shard.0 == count {
            let prefix = self.reserve_prefix().await?;
            self.change_placement(Command::AddShard(prefix)).await?;
        } else if shard.0 != count - 1 || shard == ShardId::FIRST {
            return Err(GrowthError::Refused(format!(
                "the next shard has the number {count}"
            )));
        }
        self.wait_for_other_shards().await;
        tokio::time::sleep(CLIENT_CACHE_WAIT).await;
        drop(guard);
        self.set_shard_weight(shard, weight).await
    }

    /// Sets a shard's weight. The other shards learn it a moment later.
    ///
    /// # Errors
    /// [`GrowthError`].
    #[boxed]
    pub async fn set_shard_weight(&self, shard: ShardId, weight: u32) -> Result<(), GrowthError> {
        let _guard = self.inner.sharding.growth_lock.lock().await;
        let placement = self.placement();
        let placement =
            placement.ok_or_else(|| GrowthError::Refused("the ledger has only one shard".to_owned()))?;
        let mut weights = placement.weights().to_vec();
        let slot = weights.get_mut(shard.0 as usize);
        *slot.ok_or_else(|| GrowthError::Refused(format!("there is no shard {shard}")))? = weight;
        match weights == placement.weights() {
            true => Ok(()),
            false => self.change_placement(Command::SetWeights(weights)).await,
        }
    }

    /// Reserves a prefix that no stored id has. The first shard also needs one for the protocol's own ids.
    async fn reserve_prefix(&self) -> Result<Prefix, GrowthError> {
        loop {
            let (prefix, internal) = (random_prefix(), self.placement().is_none().then(random_prefix));
            if let Some(internal) = internal {
                self.change_placement(Command::Start(internal)).await?;
            }
            self.change_placement(Command::ReservePrefix(Some(prefix)))
                .await?;
            let is_reserved =
                move |id: u128| prefix.contains(id) || internal.is_some_and(|it| it.contains(id));
            if !self.stores_any_id(is_reserved).await? {
                return Ok(prefix);
            }
        }
    }

    async fn stores_any_id(
        &self,
        is_match: impl Fn(u128) -> bool + Copy + Send + 'static,
    ) -> Result<bool, ReadError> {
        // A transfer that leaves the schedule after this view is in the history that is read below.
        let view = self.ledger_view().await?;
        let is_in_state = run_query(move || {
            let scheduled = view.snapshot.scheduled().map(|it| &it.transfer);
            let scheduled = scheduled.flat_map(|it| [it.id.0, it.debit_account_id.0, it.credit_account_id.0]);
            Ok(view
                .snapshot
                .accounts()
                .map(|it| it.id.0)
                .chain(scheduled)
                .any(is_match))
        });
        Ok(is_in_state.await?
            || (self.scan_history(move |reader| reader.any_row(|row| is_match(row.transfer.id.0)))).await?)
    }

    async fn change_placement(&self, step: Command) -> Result<(), GrowthError> {
        match self.apply_steps(vec![step]).await?.refusal {
            None => Ok(()),
            Some(Refusal::Placement(error)) => Err(GrowthError::Refused(error.to_string())),
            Some(refusal) => Err(SubmitError::from(refusal).into()),
        }
    }
}
