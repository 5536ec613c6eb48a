//! Makes a request a proposal if one of its parts needs approval. The maker repeats the request once it is approved, so that its
//! names are screened and its numbers are checked when the accounts are opened.

use super::AccountOpening;
use crate::{AuthError, Request, Writes};
use boxed_async::boxed;
use controls_state::contract::ChangeKind;
use controls_state::{Content, Difference, Operation, Setting};
use ledger::AccountId;

impl AccountOpening {
    /// Everything that the request states, except for the id. The quotes keep a text from posing as another fact.
    fn describe(&self) -> String {
        let account = &self.account;
        let mut facts = Vec::from_iter(self.label.as_ref().map(|it| it.describe()));
        facts.extend(
            self.number
                .as_ref()
                .map(|it| format!("number {:?}", it.to_string())),
        );
        facts.push(match &self.currency {
            Some(currency) => format!("currency {currency:?}"),
            None => format!("ledger {}", account.ledger.0),
        });
        facts.extend(
            self.overdraft_limit
                .map(|it| format!("overdraft limit of {it} minor units")),
        );
        let numbers: [(&str, u128); 5] = [
            ("customer", account.user_data_128),
            ("code", account.code.0.into()),
            ("user_data_64", account.user_data_64.into()),
            ("user_data_32", account.user_data_32.into()),
            ("timestamp", account.timestamp.0.into()),
        ];
        let given = numbers.into_iter().filter(|(_, value)| *value != 0);
        facts.extend(given.map(|(name, value)| format!("{name} {value}")));
        facts.extend(
            account
                .flags
                .iter_names()
                .map(|(name, _)| name.to_ascii_lowercase()),
        );
        facts.extend(self.metadata.as_ref().map(|it| format!("metadata {it:?}")));
        facts.join(", ")
    }
}

impl Writes {
    /// The approved proposal for exactly these openings. Without one, it fails with the proposal that waits.
    #[boxed]
    pub(super) async fn approval_for(
        &self,
        request: Request<'_>,
        stated: &[AccountOpening],
    ) -> Result<Option<u64>, AuthError> {
        // Until then, a shard may run a binary that cannot read the proposal.
        if !self.node.controls().has_safe_defaults() {
            return Err(AuthError::RulesNotActive);
        }
        // The proposal also stores the text of accounts that exist, which the plan has not checked.
        for opening in stated {
            if let Some(label) = &opening.label {
                self.label_document(opening.account.id, label)?;
            }
            if let Some(number) = &opening.number {
                self.check_for_card_number("account_number", &number.to_string())?;
            }
        }
        let operation = self.opening_operation(stated)?;
        self.require_approval(request, operation).await
    }

    /// The description covers the whole request, so that it does not tell its maker which customer is frozen.
    fn opening_operation(&self, stated: &[AccountOpening]) -> Result<Operation, AuthError> {
        let (mut after, mut openings) = (String::new(), Vec::new());
        for opening in stated {
            after += &self.encrypted_line(opening.account.id, &opening.describe())?;
            openings.push((opening.account.id.0, opening.overdraft_limit.unwrap_or(0)));
        }
        let item = match stated {
            [only] => format!("opening of account {}", only.account.id),
            _ => format!("opening of {} accounts", stated.len()),
        };
        Ok(Operation {
            kind: ChangeKind::CreateAccounts,
            difference: Difference {
                item,
                before: String::new(),
                after,
            },
            openings,
        })
    }

    /// Replaces generated ids with those of the caller's proposal for the same request. Otherwise a repeat would never find it.
    pub(super) fn reuse_proposed_ids(
        &self,
        request: Request<'_>,
        stated: &mut [AccountOpening],
    ) -> Result<(), AuthError> {
        let (controls, maker) = (self.node.controls(), request.caller.actor_id().0);
        if controls.approval().is_none()
            || stated.iter().all(|it| it.has_id)
            || !stated.iter().any(AccountOpening::has_parts)
        {
            return Ok(());
        }
        for proposal in controls.proposals().rev() {
            let Content::Setting(Setting::Allow(operation)) = &proposal.request.content else {
                continue;
            };
            if u128::from(proposal.maker) != maker || operation.openings.len() != stated.len() {
                continue;
            }
            let mut candidate = stated.to_vec();
            for (opening, (id, _)) in candidate.iter_mut().zip(&operation.openings) {
                if !opening.has_id {
                    opening.account.id = AccountId(*id);
                }
            }
            if self.opening_operation(&candidate)? == *operation {
                // Once an approval is used, the same request opens further accounts.
                if proposal.is_open(self.node.ledger_time()) || proposal.rejection().is_some() {
                    stated.clone_from_slice(&candidate);
                }
                break;
            }
        }
        Ok(())
    }
}
