//! Loads the transfers from which others inherit.

use boxed_async::boxed;
use futures::future::try_join_all;
use ledger::{EVENTS_PER_REQUEST_MAX, RowKind, RowNumber, Transfer, TransferFlags, TransferId};
use node::{Node, ReadError, Relations, ShardId, TransferView};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Duration;

/// How long a read that can do without another shard waits for it.
const SHARD_WAIT_MAX: Duration = Duration::from_secs(2);

/// What happens if the home shard of a transfer cannot be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Completeness {
    /// The read fails.
    Required,
    /// The transfer inherits nothing, and its facts say so.
    BestEffort,
}

/// A row of the history whose payment is wanted.
#[derive(Clone, Copy, Debug)]
pub struct Member {
    pub number: RowNumber,
    pub transfer: Transfer,
    pub is_expiry: bool,
    /// Whether it names a transaction as its own.
    pub is_in_transaction: bool,
}

impl From<&TransferView> for Member {
    fn from(view: &TransferView) -> Self {
        Self {
            number: view.number,
            transfer: view.row.transfer,
            is_expiry: view.row.kind == RowKind::Expired,
            is_in_transaction: view.transaction_id.is_some(),
        }
    }
}

impl Member {
    /// An expiry has no id of its own.
    fn known_id(&self) -> TransferId {
        if self.is_expiry {
            self.transfer.pending_id
        } else {
            self.transfer.id
        }
    }
}

/// A transfer from which another inherits.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    pub view: &'a TransferView,
    /// Whether a refund lies between the two, so that the source's debtor is the heir's creditor.
    pub(crate) is_reversed: bool,
    /// If the source is the first leg of a chain, the later leg that led to it.
    pub(crate) later_leg: Option<Transfer>,
}

/// Who chose a transfer's two accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pairing {
    /// The sender did, or there was no choice.
    Stated,
    /// See [`crate::PaymentFacts::is_pooled`].
    Pooled,
    /// The transaction's home shard could not be reached.
    Unknown,
}

/// The first legs, holds and refunded originals of some transfers, and of those in turn.
#[derive(Debug, Default)]
pub struct Ancestry {
    relations: HashMap<TransferId, Relations>,
    ancestors: HashMap<TransferId, TransferView>,
    /// The hold with which the payment of each renewal began.
    original_holds: HashMap<TransferId, TransferId>,
    unreached: HashSet<TransferId>,
    pairings: HashMap<TransferId, Pairing>,
}

impl Ancestry {
    /// Takes a few batched reads for each home shard, however many members there are.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn load(
        node: &Node,
        members: Vec<Member>,
        completeness: Completeness,
    ) -> Result<Self, ReadError> {
        let mut by_home = BTreeMap::<ShardId, Vec<Member>>::new();
        for member in members {
            by_home
                .entry(node.home_of_transfer(member.known_id()))
                .or_default()
                .push(member);
        }
        let may_skip = completeness == Completeness::BestEffort && node.placement().is_some();
        let reads = by_home.into_values().map(|members| async move {
            if !may_skip {
                return Self::load_from_home(node, members).await;
            }
            let unreached = members.iter().map(Member::known_id).collect();
            match tokio::time::timeout(SHARD_WAIT_MAX, Self::load_from_home(node, members)).await {
                Err(_) | Ok(Err(ReadError::ShardUnavailable(_))) => Ok(Self {
                    unreached,
                    ..Self::default()
                }),
                Ok(result) => result,
            }
        });
        let mut all = Self::default();
        for part in try_join_all(reads.collect::<Vec<_>>()).await? {
            all.relations.extend(part.relations);
            all.ancestors.extend(part.ancestors);
            all.original_holds.extend(part.original_holds);
            all.unreached.extend(part.unreached);
        }
        Ok(all)
    }

    /// The complete ancestry of rows, for a control.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn of(node: &Node, rows: &[TransferView]) -> Result<Self, ReadError> {
        Self::load(
            node,
            rows.iter().map(Member::from).collect(),
            Completeness::Required,
        )
        .await
    }

    async fn load_from_home(node: &Node, mut members: Vec<Member>) -> Result<Self, ReadError> {
        let (mut ancestry, mut followed) = (Self::default(), BTreeSet::new());
        while !members.is_empty() {
            let applied: Vec<_> = members
                .iter()
                .filter(|it| !it.is_expiry)
                .map(|it| (it.number, it.transfer))
                .collect();
            let mut relations = node.relations(applied).await?;
            // A renewal directly follows the resolution of the previous hold, but inherits nothing from that chain.
            let may_renew = |it: &&Member| {
                it.is_in_transaction && !it.is_expiry && it.transfer.flags.contains(TransferFlags::PENDING)
            };
            let holds: HashSet<TransferId> = members
                .iter()
                .filter(may_renew)
                .map(|it| it.transfer.id)
                .collect();
            let later_holds = relations
                .iter()
                .filter(|it| it.first_leg.is_some() && holds.contains(&it.id));
            for ids in Vec::from_iter(later_holds.map(|it| it.id)).chunks(EVENTS_PER_REQUEST_MAX) {
                ancestry
                    .original_holds
                    .extend(node.original_holds(ids.to_vec()).await?);
            }
            for relation in &mut relations {
                relation
                    .first_leg
                    .take_if(|_| ancestry.original_holds.contains_key(&relation.id));
            }
            ancestry.relations.extend(relations.iter().map(|it| (it.id, *it)));
            let parents: Vec<TransferId> = members
                .iter()
                .filter_map(|it| ancestry.parent_of(it))
                .filter(|id| followed.insert(*id))
                .collect();
            let mut missing: BTreeSet<TransferId> = relations.iter().filter_map(|it| it.first_leg).collect();
            missing.extend(&parents);
            missing.retain(|id| !ancestry.ancestors.contains_key(id));
            for ids in Vec::from_iter(missing).chunks(EVENTS_PER_REQUEST_MAX) {
                for view in node.transfers(ids.to_vec()).await? {
                    ancestry.ancestors.insert(view.row.transfer.id, view);
                }
            }
            members = parents
                .iter()
                .filter_map(|id| ancestry.ancestors.get(id))
                .map(Member::from)
                .collect();
        }
        Ok(ancestry)
    }

    /// Finds the members whose payment began as a pooled leg. Call it before hiding any ancestor.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn load_pairings(
        &mut self,
        node: &Node,
        members: &[Member],
        completeness: Completeness,
    ) -> Result<(), ReadError> {
        let mut roots_by_home = BTreeMap::<ShardId, HashMap<TransferId, TransferId>>::new();
        for member in members {
            let root = self.root_of(*member);
            let root_view = self.ancestors.get(&root);
            if root_view.map_or(member.is_in_transaction, |it| it.transaction_id.is_some()) {
                roots_by_home
                    .entry(node.home_of_transfer(root))
                    .or_default()
                    .insert(member.known_id(), root);
            }
        }
        for (home, roots) in roots_by_home {
            let may_skip = completeness == Completeness::BestEffort && home != node.shard();
            let unavailable = ReadError::ShardUnavailable(home);
            let read = node.pooled_legs(roots.values().copied().collect());
            let result = match may_skip {
                true if roots.keys().all(|id| self.unreached.contains(id)) => Err(unavailable),
                true => tokio::time::timeout(SHARD_WAIT_MAX, read)
                    .await
                    .unwrap_or(Err(unavailable)),
                false => read.await,
            };
            match result {
                Ok(pooled) => {
                    let pooled: HashSet<TransferId> = pooled.into_iter().collect();
                    let members = roots.iter().filter(|(_, root)| pooled.contains(root));
                    self.pairings
                        .extend(members.map(|(id, _)| (*id, Pairing::Pooled)));
                }
                Err(ReadError::ShardUnavailable(_)) if may_skip => {
                    self.pairings
                        .extend(roots.into_keys().map(|id| (id, Pairing::Unknown)));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    pub(crate) fn pairing(&self, member: &Member) -> Pairing {
        self.pairings
            .get(&member.known_id())
            .copied()
            .unwrap_or(Pairing::Stated)
    }

    /// Every loaded ancestor.
    pub fn ancestors(&self) -> impl Iterator<Item = &TransferView> {
        self.ancestors.values()
    }

    /// Nothing is inherited from a hidden transfer, or through it.
    pub fn hide(&mut self, id: TransferId) {
        self.ancestors.remove(&id);
    }

    pub(crate) fn is_unreached(&self, member: &Member) -> bool {
        self.unreached.contains(&member.known_id())
    }

    fn relations_of(&self, member: &Member) -> Option<&Relations> {
        self.relations
            .get(&member.transfer.id)
            .filter(|_| !member.is_expiry)
    }

    pub(crate) fn refund_of(&self, member: &Member) -> Option<TransferId> {
        self.relations_of(member)?.refund_of
    }

    pub(crate) fn renewal_of(&self, member: &Member) -> Option<TransferId> {
        self.original_holds
            .get(&member.transfer.id)
            .copied()
            .filter(|_| !member.is_expiry)
    }

    fn parent_of(&self, member: &Member) -> Option<TransferId> {
        Some(member.transfer.pending_id)
            .filter(|id| id.0 != 0)
            .or(self.refund_of(member))
            .or(self.renewal_of(member))
    }

    /// The transfers from which a member inherits, nearest first. A leg with text of its own is a payment of its own, and inherits
    /// nothing from its chain.
    #[must_use]
    pub fn sources(&self, mut member: Member, mut has_text: bool) -> Vec<Source<'_>> {
        let (mut sources, mut is_reversed) = (Vec::new(), false);
        loop {
            let first_leg = self
                .relations_of(&member)
                .and_then(|it| self.ancestors.get(&it.first_leg?));
            sources.extend(first_leg.filter(|_| !has_text).map(|view| Source {
                view,
                is_reversed,
                later_leg: Some(member.transfer),
            }));
            let Some(view) = self.parent_of(&member).and_then(|id| self.ancestors.get(&id)) else {
                return sources;
            };
            is_reversed |= self.refund_of(&member).is_some();
            sources.push(Source {
                view,
                is_reversed,
                later_leg: None,
            });
            (member, has_text) = (view.into(), has_own_text(view));
        }
    }

    /// A row and then its sources: everything whose text describes its payment. The text is as stored, so that screening
    /// notices what cannot be read.
    #[must_use]
    pub fn lineage<'a>(&'a self, row: &'a TransferView) -> Vec<&'a TransferView> {
        let sources = self.sources(row.into(), has_own_text(row)).into_iter();
        std::iter::once(row).chain(sources.map(|it| it.view)).collect()
    }

    /// The leg with which a member's payment began: its hold or its refunded original, or else the member itself.
    #[must_use]
    pub fn root_of(&self, member: Member) -> TransferId {
        let root = self
            .sources(member, true)
            .into_iter()
            .rfind(|it| it.later_leg.is_none());
        root.map_or(member.known_id(), |it| it.view.row.transfer.id)
    }
}

fn has_own_text(view: &TransferView) -> bool {
    view.metadata.is_some() || view.withheld.is_some()
}
