//! Combines a transfer's own text with what it inherits.

use crate::ancestry::Pairing;
use crate::party::completed_by;
use crate::spellings::role_of_key;
use crate::{Ancestry, Fields, Member, Party, Role, Source, StatedPayment};
use ledger::{TransferFlags, TransferId};
use node::TransferView;
use payment_model::details::PaymentDetails;
use serde_json::{Map, Value};

/// What a transfer is for, and between whom.
#[derive(Clone, Debug, Default)]
pub struct PaymentFacts {
    pub refund_of: Option<TransferId>,
    /// For a hold that continues another: the hold with which its payment began.
    pub renewal_of: Option<TransferId>,
    /// The reference of the nearest source that has one.
    pub inherited_reference: Option<String>,
    /// The members of the sources' metadata that the transfer does not state itself. For a refund, debtor and creditor are swapped.
    pub inherited_metadata: Map<String, Value>,
    /// The text for people. It may have several lines.
    pub description: Option<String>,
    /// What the transfer states or inherits. The holders of its accounts complete the parties.
    pub details: PaymentDetails,
    /// Whether the transfer's transaction debits several accounts and credits several. Its two accounts were then paired by
    /// position, so neither holder is the other's counterparty, and only stated parties are shown. This is assumed
    /// while the transaction cannot be read.
    pub is_pooled: bool,
    /// The holders of the debited and the credited account.
    pub holders: [Party; 2],
    /// Whether the transfer's home shard could not be reached.
    pub is_incomplete: bool,
}

impl Ancestry {
    /// The facts of a member with this metadata. `holders` are those of its debited and its credited account. A member that
    /// `is_withheld`, as after an erasure, inherits no text.
    #[must_use]
    pub fn facts(
        &self,
        member: Member,
        metadata: Option<&[u8]>,
        is_withheld: bool,
        holders: [Party; 2],
    ) -> PaymentFacts {
        let mut sources = self.sources(member, metadata.is_some());
        sources.retain(|source| !is_withheld && is_same_payment(source));
        let (mut fields, mut inherited_metadata) = (Fields::parse(metadata.unwrap_or_default()), Map::new());
        // No control judges a void, so it shows the parties of its hold.
        let is_void = member
            .transfer
            .flags
            .contains(TransferFlags::VOID_PENDING_TRANSFER);
        for source in &sources {
            if is_void && source.view.row.transfer.id == member.transfer.pending_id {
                fields.0.retain(|key, _| role_of_key(key).is_none());
                inherited_metadata.retain(|key, _| role_of_key(key).is_none());
            }
            let Fields(inherited) = fields.inherited_from(offered_fields(source));
            inherited_metadata.extend(inherited.clone());
            fields.0.extend(inherited);
        }
        let pairing = self.pairing(&member);
        let mut details = fields.details();
        if pairing == Pairing::Stated {
            for role in Role::ALL {
                let party = details.party_mut(role);
                *party = completed_by(party.take().unwrap_or_default(), &holders[role as usize]).if_stated();
            }
        }
        PaymentFacts {
            refund_of: self.refund_of(&member),
            renewal_of: self.renewal_of(&member),
            inherited_reference: sources.iter().find_map(|it| it.view.reference.clone()),
            inherited_metadata,
            description: fields.description(),
            details,
            is_pooled: pairing != Pairing::Stated,
            holders,
            is_incomplete: self.is_unreached(&member) || pairing == Pairing::Unknown,
        }
    }

    /// The party that a row states or inherits.
    #[must_use]
    pub fn party_of(&self, row: TransferView, role: Role) -> Party {
        if !self.sources((&row).into(), row.metadata.is_some()).is_empty() {
            return self.fields_of(&row).party(role);
        }
        let json = row.metadata.and_then(|json| String::from_utf8(json).ok());
        StatedPayment::read(json.unwrap_or_default()).party(role)
    }

    /// A row's own metadata together with what it inherits.
    #[must_use]
    pub fn fields_of(&self, row: &TransferView) -> Fields {
        let metadata = row.metadata.as_deref();
        let facts = self.facts(row.into(), metadata, row.withheld.is_some(), Default::default());
        let mut fields = Fields::parse(metadata.unwrap_or_default());
        fields.0.extend(facts.inherited_metadata);
        fields
    }
}

/// Applications also link unrelated transfers. A chain that names no transaction counts as one if its legs agree in the fields that a
/// transaction copies to each.
fn is_same_payment(source: &Source<'_>) -> bool {
    let shared = |it: &ledger::Transfer| (it.code, it.user_data_128, it.user_data_64, it.user_data_32);
    source.view.transaction_id.is_some()
        || source
            .later_leg
            .is_none_or(|leg| shared(&leg) == shared(&source.view.row.transfer))
}

/// What a source offers to the transfer that inherits from it.
fn offered_fields(source: &Source<'_>) -> Fields {
    let mut fields = Fields::parse(source.view.metadata.as_deref().unwrap_or_default());
    if let Some(leg) = &source.later_leg {
        fields = fields.for_later_leg(&source.view.row.transfer, leg);
    }
    if source.is_reversed {
        fields.for_refund()
    } else {
        fields
    }
}
