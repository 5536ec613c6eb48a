//! Keeps the lists in a transaction's text, such as a payroll, out of the export of one of its parties.

use gateway::{LabeledAccount, VisibleTransfer};
use ledger::TransferFlags;
use serde_json::{Map, Value};
use std::collections::BTreeSet;

const WITHHELD: &str = "(items that may concern other people are withheld)";

/// What identifies the exported person in an item of a list.
#[derive(Default)]
pub(super) struct Identity {
    account_ids: BTreeSet<String>,
    names_and_numbers: BTreeSet<String>,
}

impl Identity {
    pub(super) fn of(accounts: &[LabeledAccount]) -> Self {
        let mut identity = Self::default();
        for it in accounts {
            identity.account_ids.insert(it.view.account.id.0.to_string());
            let texts = [&it.label.name].into_iter().chain(&it.number);
            identity
                .names_and_numbers
                .extend(texts.filter(|text| !text.is_empty()).cloned());
        }
        identity
    }

    /// A transaction's first leg stores the text that the others inherit.
    pub(super) fn filter_transfer(&self, visible: &mut VisibleTransfer) {
        if visible.transfer.flags.contains(TransferFlags::LINKED) {
            visible.metadata = visible.metadata.take().map(|json| self.filter_json(json));
        }
        if let Some(facts) = &mut visible.facts {
            self.filter(&mut facts.inherited_metadata);
        }
    }

    fn is_in(&self, key: &str, value: &Value) -> bool {
        let is_account = |id: &str| key.contains("account") && self.account_ids.contains(id);
        match value {
            Value::String(text) => self.names_and_numbers.contains(text) || is_account(text),
            Value::Number(number) => is_account(&number.to_string()),
            Value::Object(fields) => fields.iter().any(|(key, it)| self.is_in(key, it)),
            Value::Array(items) => items.iter().any(|it| self.is_in(key, it)),
            Value::Bool(_) | Value::Null => false,
        }
    }

    fn filter_value(&self, key: &str, value: &mut Value) {
        match value {
            Value::Object(fields) => self.filter(fields),
            // The lines of a remittance text are addressed to every payee.
            Value::Array(items) if key != "remittance" => {
                let count = items.len();
                items.retain(|it| self.is_in(key, it));
                items.iter_mut().for_each(|it| self.filter_value(key, it));
                if items.len() < count {
                    items.push(WITHHELD.into());
                }
            }
            _ => {}
        }
    }

    /// Reduces each list to the items that name the person.
    fn filter(&self, fields: &mut Map<String, Value>) {
        for (key, value) in fields {
            self.filter_value(key, value);
        }
    }

    /// Like [`Self::filter`]. A text that loses nothing keeps its exact form.
    pub(super) fn filter_json(&self, json: Vec<u8>) -> Vec<u8> {
        let json = wire::metadata::repaired(json);
        let stored: Value = serde_json::from_slice(&json).unwrap_or_default();
        let mut filtered = stored.clone();
        self.filter_value("", &mut filtered);
        if filtered == stored {
            json
        } else {
            filtered.to_string().into_bytes()
        }
    }
}
