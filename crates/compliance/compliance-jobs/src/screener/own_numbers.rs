//! Tells the numbers in the ledger's directory from outside numbers. A batch decrypts each number once.

use super::scope::compact;
use ledger::AccountId;
use node::Node;
use std::collections::HashMap;

/// The ways to state each account's number, or `None` if it cannot be read.
#[derive(Default)]
pub(super) struct OwnNumbers(HashMap<u128, Option<Vec<String>>>);

impl OwnNumbers {
    /// Whether `stated`, in its compact form, is the account's number. An unreadable number may be any.
    pub(super) fn may_be_of(&mut self, node: &Node, account: u128, stated: &str) -> bool {
        let forms = self.0.entry(account).or_insert_with(|| read(node, account));
        forms
            .as_ref()
            .is_none_or(|forms| forms.iter().any(|it| it == stated))
    }
}

fn read(node: &Node, account: u128) -> Option<Vec<String>> {
    let mut forms = Vec::new();
    if let Some(number) = node.account_number(AccountId(account)).ok()? {
        forms.push(compact(&number));
        forms.extend(number.split_once(':').map(|(_, id)| compact(id)));
    }
    Some(forms)
}
