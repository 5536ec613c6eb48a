//! Typed REST responses that keep the JSON they were decoded from.
//!
//! Commands decide by the typed body. They use the JSON only to pass it on, so that their output keeps the node's
//! field order, and the fields that a newer node adds.

use anyhow::{Context, Result};
use api_types::compliance::{cases, freezes, limits, periods, reconciliation};
use api_types::{accounts, approvals, payment_files, privacy, transfers};
use serde::de::DeserializeOwned;
use serde_json::Value;

/// A successful response. It dereferences to its body.
#[derive(Debug)]
pub struct Response<T> {
    pub body: T,
    /// The body as the node sent it.
    pub json: Value,
}

impl<T: DeserializeOwned> Response<T> {
    /// Fails if a required field is missing or malformed.
    pub fn decode(json: Value) -> Result<Self> {
        // Every further type of deserializer would compile each response's code again.
        let body = T::deserialize(&json).context("the node's response cannot be read")?;
        Ok(Self { body, json })
    }
}

impl<T> std::ops::Deref for Response<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.body
    }
}

impl<T: Page> Response<T> {
    /// The list's items as the node sent them, in the order of the typed ones.
    pub fn json_items(&self) -> &[Value] {
        self.json[T::FIELD].as_array().map_or(&[], Vec::as_slice)
    }

    /// Moves the items of another page to the end of this one.
    pub fn append(&mut self, other: &mut Self) {
        self.body.append_items(&mut other.body);
        if let (Some(Value::Array(items)), Some(Value::Array(more))) =
            (self.json.get_mut(T::FIELD), other.json.get_mut(T::FIELD))
        {
            items.append(more);
        }
    }
}

/// A response with a list, or with a part of one.
pub trait Page: DeserializeOwned {
    /// The list's field. Decoding fails without it.
    const FIELD: &str;

    fn append_items(&mut self, other: &mut Self);

    /// The query parameter that selects the next page, if there is one.
    fn next_query(&self) -> Option<String> {
        None
    }
}

macro_rules! pages {
    ($($page:ty: $field:ident $(, $parameter:literal = $cursor:ident)?;)+) => {$(
        impl Page for $page {
            const FIELD: &str = stringify!($field);

            fn append_items(&mut self, other: &mut Self) {
                self.$field.append(&mut other.$field);
            }

            $(fn next_query(&self) -> Option<String> {
                Some(format!("{}={}", $parameter, self.$cursor.as_ref()?))
            })?
        }
    )+};
}

pages! {
    accounts::AccountPage: accounts;
    accounts::BalanceSeries: points;
    api_types::cases::CaseList: cases;
    approvals::ApprovalRulesInForce: rules;
    approvals::ProposalList: proposals;
    approvals::StoredProposal: transfers;
    cases::ClearanceList: clearances, "before" = next_before;
    cases::ComplianceCaseList: cases, "before" = next_before;
    api_types::compliance::customers::FrozenCustomerList: customers, "offset" = next_offset;
    api_types::versions::MappingHistory: mappings, "offset" = next_offset;
    api_types::versions::NameHistory: names, "offset" = next_offset;
    freezes::FreezeList: freezes, "offset" = next_offset;
    limits::LimitList: limits, "offset" = next_offset;
    payment_files::ReceiptList: receipts;
    payment_files::ReceiptPage: payments, "page" = next_page;
    periods::PeriodList: periods;
    privacy::ErasureList: erasures, "offset" = next_offset;
    reconciliation::Reconciliation: breaks, "offset" = next_offset;
    reconciliation::ReconciliationList: reconciliations;
    reconciliation::ReconciliationBalances: balances, "offset" = next_offset;
    reconciliation::ReconciliationMatches: matches, "offset" = next_offset;
    transfers::TransferPage: transfers, "page" = next_page;
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_missing_list_or_amount_is_an_error() {
        assert!(Response::<limits::LimitList>::decode(json!({})).is_err());
        assert!(Response::<approvals::ProposedTotal>::decode(json!({ "ledger": 1 })).is_err());
    }

    #[test]
    fn joined_pages_keep_unknown_fields() {
        let limit = |ledger: u32| json!({ "added": true, "ledger": ledger, "caps": {} });
        let page = |json| Response::<limits::LimitList>::decode(json).unwrap();
        let mut first = page(json!({ "limits": [limit(1)], "next_offset": 1 }));
        let mut last = page(json!({ "limits": [limit(2)] }));
        assert_eq!(first.next_query().as_deref(), Some("offset=1"));
        assert_eq!(last.next_query(), None);
        first.append(&mut last);
        assert_eq!(first.limits[1].ledger, 2);
        assert_eq!(first.json_items(), [limit(1), limit(2)]);
    }

    #[test]
    fn the_privacy_status_may_have_an_unknown_retention_period() {
        let status = json!({
            "enabled": false, "keys_loaded": false, "keys_inherited": false, "refuses_card_numbers": false,
            "pending_erasures": 0, "overdue_erasures": 0, "completed_erasures": 0, "legal_holds": [],
            "retention": { "grace_days": 7, "added_days": 1 },
        });
        let status = Response::<privacy::PrivacyStatus>::decode(status).unwrap();
        assert_eq!(status.retention.grace_days, 7);
    }
}
