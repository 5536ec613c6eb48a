//! The inventory of the text that belongs to a set of accounts. It reads the headers of ciphertexts, and decrypts nothing.

use super::Node;
use super::unbooked_text::UnbookedText;
use crate::ReadError;
use crate::metadata::account_header;
use history::{AccountSide, Filter, HistoryError, Order, Reader, StoredRow};
use ledger::envelope::{self, Envelope};
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, RowKind, Transfer, TransferFlags, TransferId};
use records::Collection;
use shards::accounts_of;
use shards::codec::struct_codec;
use std::collections::{BTreeMap, BTreeSet};

/// The counts of a [`TextInventory`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TextCensus {
    /// The transfers with metadata or a reference, each counted once.
    pub transfers: u64,
    /// Those of them whose text an account outside the set owns or inherits.
    pub shared_transfers: u64,
    /// The other accounts of the shared transfers.
    pub counterparties: BTreeSet<AccountId>,
    /// The accounts, names and transfers whose text is encrypted under a data key alone.
    pub indestructible: u64,
}

/// The text of a set of accounts and of their transfers.
#[derive(Clone, Debug, Default)]
pub struct TextInventory {
    pub census: TextCensus,
    /// The refused, cancelled, scheduled and proposed transfers that have text.
    pub unbooked: Vec<UnbookedText>,
    /// The first legs whose readable text the accounts inherit without owning it. Their erasure does not reach it.
    pub out_of_reach: BTreeSet<TransferId>,
    /// The applied first legs whose text the accounts own, and which has more than two owners.
    pub transactions: BTreeSet<TransferId>,
}
struct_codec! { TextInventory { census, unbooked, out_of_reach, transactions } }

/// The text of an applied transfer.
struct BookedText {
    id: TransferId,
    owners: Vec<AccountId>,
    /// The accounts of the legs that inherit it. A capture or a refund has the accounts of its leg.
    heirs: Vec<AccountId>,
    is_indestructible: bool,
}

impl TextCensus {
    pub(super) fn count_transfer(&mut self, accounts: &BTreeSet<AccountId>, mut parties: Vec<AccountId>) {
        parties.retain(|id| id.0 != 0 && !accounts.contains(id));
        self.transfers += 1;
        self.shared_transfers += u64::from(!parties.is_empty());
        self.counterparties.extend(parties);
    }
}

/// The accounts whose erasure withholds a transfer's stored text.
pub(super) fn owners_of(transfer: &Transfer, stored: &[u8]) -> Vec<AccountId> {
    match account_header(stored) {
        Some(header) => header.accounts().map(AccountId).collect(),
        None => accounts_of(transfer).to_vec(),
    }
}

/// Follows the rule of inheritance in the `payment-view` crate.
fn heirs_of(reader: &Reader, first: &Transfer, stored: &[u8]) -> Result<Vec<AccountId>, HistoryError> {
    let is_transaction = Envelope::parse(stored).transaction_id.is_some();
    let shared = |it: &Transfer| (it.code, it.user_data_128, it.user_data_64, it.user_data_32);
    let legs = reader.lookup_transfers(&reader.chain(first.id)?)?;
    Ok(legs
        .iter()
        .flatten()
        .filter(|leg| envelope::ciphertext(leg.metadata.as_ref()).is_none())
        .filter(|leg| is_transaction || shared(&leg.row.transfer) == shared(first))
        .flat_map(|leg| accounts_of(&leg.row.transfer))
        .collect())
}

/// The texts of these rows, and of the first legs of their chains.
fn booked_texts(reader: &Reader, mut rows: Vec<StoredRow>) -> Result<Vec<BookedText>, HistoryError> {
    rows.retain(|it| it.row.kind == RowKind::Applied);
    let first_legs = reader.first_legs(&rows.iter().map(|it| it.number).collect())?;
    let heads: BTreeSet<TransferId> = first_legs.values().copied().collect();
    rows.extend(
        reader
            .lookup_transfers(&Vec::from_iter(heads))?
            .into_iter()
            .flatten(),
    );
    let rows: BTreeMap<_, _> = rows.into_iter().map(|it| (it.number, it)).collect();
    let mut texts = Vec::new();
    for (number, StoredRow { row, metadata, .. }) in rows {
        let Some(stored) = metadata.filter(|it| Envelope::parse(it).ciphertext.is_some()) else {
            continue;
        };
        let transfer = &row.transfer;
        let is_first_leg =
            transfer.flags.contains(TransferFlags::LINKED) && !first_legs.contains_key(&number);
        texts.push(BookedText {
            id: transfer.id,
            owners: owners_of(transfer, &stored),
            heirs: match is_first_leg {
                true => heirs_of(reader, transfer, &stored)?,
                false => Vec::new(),
            },
            is_indestructible: account_header(&stored).is_none(),
        });
    }
    Ok(texts)
}

impl Node {
    /// This shard's part of [`Node::text_inventory`]. Its unbooked transfers are candidates, which are not counted yet.
    pub(super) async fn local_text_inventory(
        &self,
        accounts: &BTreeSet<AccountId>,
    ) -> Result<TextInventory, ReadError> {
        let booked = self.local_booked_text(accounts).await?;
        let unbooked = self.unbooked_candidates(accounts.clone()).await?;
        Ok(TextInventory { unbooked, ..booked })
    }

    /// A transfer counts on its home shard, which has its whole chain.
    async fn local_booked_text(&self, accounts: &BTreeSet<AccountId>) -> Result<TextInventory, ReadError> {
        let (mut inventory, mut counted, records) =
            (TextInventory::default(), BTreeSet::new(), self.records());
        for id in accounts {
            let is_own = self.owns_all([id.0].into_iter());
            let account = match self.find_account(*id).await {
                Err(ReadError::AccountNotFound(_)) if !is_own => continue,
                found => found?.number,
            };
            let metadata = self
                .query_history(move |reader| reader.account_metadata(account))
                .await?;
            let label = records
                .document(Collection::AccountLabels, id.0)
                .map(|it| &it.value);
            inventory.census.indestructible += metadata
                .iter()
                .chain(label.filter(|_| is_own))
                .chain(records.number_of(*id).filter(|_| is_own))
                .filter(|it| account_header(it).is_none())
                .count() as u64;
            let mut filter = Filter {
                account: Some(AccountSide {
                    account,
                    include_debits: true,
                    include_credits: true,
                }),
                limit: EVENTS_PER_REQUEST_MAX as u32,
                order: Order::OldestFirst,
                ..Filter::default()
            };
            loop {
                let page = self.scan_history(move |reader| {
                    let page = reader.query_transfers(&filter)?;
                    let cursor = page.items.last().filter(|_| page.has_more).map(|it| it.number);
                    Ok((booked_texts(reader, page.items)?, cursor))
                });
                let (texts, cursor) = page.await?;
                for text in texts {
                    if self.owns_all([text.id.0].into_iter()) && counted.insert(text.id) {
                        self.add_booked_text(&mut inventory, accounts, text);
                    }
                }
                filter.after = cursor;
                if cursor.is_none() {
                    break;
                }
            }
        }
        Ok(inventory)
    }

    fn add_booked_text(
        &self,
        inventory: &mut TextInventory,
        accounts: &BTreeSet<AccountId>,
        text: BookedText,
    ) {
        if text.owners.iter().any(|id| accounts.contains(id)) {
            inventory.census.indestructible += u64::from(text.is_indestructible);
            inventory
                .transactions
                .extend((text.owners.len() > 2).then_some(text.id));
            inventory
                .census
                .count_transfer(accounts, [text.owners, text.heirs].concat());
        } else if text.heirs.iter().any(|id| accounts.contains(id))
            && !text.owners.iter().any(|id| self.is_erased(*id))
        {
            inventory.out_of_reach.insert(text.id);
        }
    }
}
