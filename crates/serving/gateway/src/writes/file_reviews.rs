//! Reviews of a file's payments. Each waits alone. An import finds duplicates only among booked payments, so this module
//! compares its rows with the waiting ones.

use crate::writes::operations::WriteOptions;
use crate::writes::stated_texts::text_at;
use crate::{AuthError, Payments, Request, Writes};
use boxed_async::boxed;
use controls_state::compliance::{Finding, Target};
use controls_state::{Controls, Proposal};
use ledger::{EncryptedMetadata, EventMetadata, Events, Transfer, TransferId};
use node::SubmitError;
use payment_model::ReviewState;
use payment_view::{Fields, Role};
use std::collections::BTreeMap;

/// The reviews of a single payment, oldest first, each with its transfer and text.
pub(crate) fn single_reviews(
    controls: &Controls,
) -> impl Iterator<Item = (&Proposal, &Transfer, &EncryptedMetadata)> {
    let reviews = controls
        .proposals()
        .filter(|it| it.is_review() && it.transfer_count == 1);
    reviews.filter_map(|review| {
        let request = review.request.content.transfers()?;
        Some((
            &**review,
            request.events.first()?,
            &request.metadata.first()?.sealed,
        ))
    })
}

/// The creditor's account number and name.
fn payee(json: &[u8]) -> [Option<String>; 2] {
    let creditor = Fields::parse(json).party(Role::Creditor);
    [creditor.account_number, creditor.name]
}

impl Writes {
    /// The payments that wait already, and those that share their id, or their accounts and amount, with a waiting one.
    pub(crate) fn compare_with_reviews(
        &self,
        payments: &Payments,
    ) -> Result<BTreeMap<TransferId, ReviewState>, AuthError> {
        let (controls, now) = (self.node.controls(), self.node.ledger_time());
        let movement = |it: &Transfer| (it.debit_account_id, it.credit_account_id, it.amount);
        let mut rows = BTreeMap::<_, Vec<usize>>::new();
        for (index, transfer) in payments.events.iter().enumerate() {
            rows.entry(movement(transfer)).or_default().push(index);
        }
        let mut states = BTreeMap::new();
        for (_, waiting, text) in single_reviews(&controls).filter(|(it, ..)| it.is_open(now)) {
            states.entry(waiting.id).or_insert(ReviewState::Duplicate);
            let Some(alike) = rows.get(&movement(waiting)) else {
                continue;
            };
            let [account, name] = payee(
                &self
                    .node
                    .decrypt_metadata(Some(text.clone()))?
                    .unwrap_or_default(),
            );
            for &index in alike {
                let id = payments.events[index].id;
                let [own_account, own_name] =
                    payee(text_at(&payments.texts, index).map_or(&[], |it| it.json().as_bytes()));
                if own_account == account && own_name == name && id == waiting.id {
                    states.insert(id, ReviewState::Waiting);
                } else if own_account == account {
                    states.entry(id).or_insert(ReviewState::Duplicate);
                }
            }
        }
        Ok(payments
            .events
            .iter()
            .filter_map(|it| states.remove_entry(&it.id))
            .collect())
    }

    /// Whether any payment waits for review.
    #[must_use]
    pub fn has_open_reviews(&self) -> bool {
        self.node
            .controls()
            .open_reviews(self.node.ledger_time())
            .next()
            .is_some()
    }

    /// Returns the payments of a file's batch that must not be sent. If the caller has opted in, those with a hit begin to wait.
    #[boxed]
    pub async fn hold_file_payments(
        &self,
        request: Request<'_>,
        payments: Payments,
    ) -> Result<BTreeMap<TransferId, ReviewState>, AuthError> {
        self.require_may_book(request, &payments.events).await?;
        payments.require_no_card_number()?;
        let mut states = self.compare_with_reviews(&payments)?;
        if !request.caller.wants_review {
            return Ok(states);
        }
        let (screened, _) = self
            .screen_transfers(request, &payments, &payments.texts, false)
            .await?;
        let mut hits = BTreeMap::<TransferId, Vec<Finding>>::new();
        for finding in screened.unwrap_or_default().findings {
            if let Target::Payment(id) = finding.target
                && !states.contains_key(&TransferId(id))
            {
                hits.entry(TransferId(id)).or_default().push(finding);
            }
        }
        for text in &payments.metadata {
            let transfer = payments.events[text.index as usize];
            let Some(findings) = hits.get(&transfer.id) else {
                continue;
            };
            let single = Events {
                events: vec![transfer],
                metadata: vec![EventMetadata {
                    index: 0,
                    sealed: text.sealed.clone(),
                }],
            };
            match self
                .hold_for_review(request, &single, &WriteOptions::default(), findings)
                .await
            {
                Ok(()) | Err(AuthError::ProposalRejected { .. }) => {}
                Err(AuthError::Submit(SubmitError::ApprovalRequired { .. })) => {
                    states.extend([(transfer.id, ReviewState::Waiting)])
                }
                Err(error) => return Err(error),
            }
        }
        Ok(states)
    }
}
