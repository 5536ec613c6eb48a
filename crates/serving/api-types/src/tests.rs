use crate::values::{Decimal, Id, Metadata, SignedDecimal, Uint64};
use crate::{accounts, ledgers, queries, schedule, transactions, transfers};
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::{Value, from_value, json};
use std::collections::BTreeMap;
use std::sync::LazyLock;

static SPECIFICATION: LazyLock<Value> =
    LazyLock::new(|| serde_json::from_str(include_str!("../../../../openapi/shanraq.json")).unwrap());

/// A field's JSON type, or the name of its schema.
fn type_name(schema: &Value) -> String {
    let schema = schema.pointer("/anyOf/0").unwrap_or(schema);
    if let Some(path) = schema["$ref"].as_str() {
        return path.rsplit('/').next().unwrap().replace("Uint128", "string");
    }
    match schema["type"].as_str().or(schema["type"][0].as_str()) {
        Some("array") => format!("[{}]", type_name(&schema["items"])),
        // Metadata is a `Value`, whose schema has no type.
        name => name.unwrap_or("object").to_owned(),
    }
}

/// The type of each field, and whether it is required.
fn fields(schema: &Value) -> BTreeMap<&str, (String, bool)> {
    let is_required = |name: &str| {
        schema["required"]
            .as_array()
            .is_some_and(|all| all.contains(&name.into()))
    };
    let properties = schema["properties"].as_object().unwrap().iter();
    properties
        .map(|(name, field)| (name.as_str(), (type_name(field), is_required(name))))
        .collect()
}

fn check<T: JsonSchema>(name: &str) {
    let generator = SchemaSettings::draft2020_12().for_deserialize().into_generator();
    let derived = generator.into_root_schema_for::<T>();
    assert_eq!(
        fields(derived.as_value()),
        fields(&SPECIFICATION["components"]["schemas"][name]),
        "{name}"
    );
}

#[test]
fn types_match_their_hand_written_schemas() {
    check::<accounts::Totals>("Totals");
    check::<accounts::StoredAccount>("StoredAccount");
    check::<accounts::AccountPage>("AccountPage");
    check::<accounts::Balance>("Balance");
    check::<accounts::CreateAccounts>("CreateAccounts");
    check::<accounts::NewAccount>("NewAccount");
    check::<accounts::AccountResults>("AccountResults");
    check::<accounts::AccountResult>("AccountResult");
    check::<transfers::StoredTransfer>("StoredTransfer");
    check::<transfers::TransferPage>("TransferPage");
    check::<transfers::CreateTransfers>("CreateTransfers");
    check::<transfers::NewTransfer>("NewTransfer");
    check::<transfers::TransferResults>("TransferResults");
    check::<transfers::TransferResult>("TransferResult");
    check::<transactions::Posting>("Posting");
    check::<transactions::PostingInput>("PostingInput");
    check::<transactions::CreateTransaction>("CreateTransaction");
    check::<transactions::TransactionResult>("TransactionResult");
    check::<transactions::StoredTransaction>("StoredTransaction");
    check::<transactions::TransactionUpdate>("TransactionUpdate");
    check::<schedule::ScheduledTransfer>("ScheduledTransfer");
    check::<schedule::ScheduledTransferPage>("ScheduledTransferPage");
    check::<schedule::CancelResults>("CancelResults");
    check::<schedule::CancelResult>("CancelResult");
    check::<schedule::TransferStates>("TransferStates");
    check::<schedule::TransferState>("TransferState");
    check::<ledgers::Ledger>("Ledger");
    check::<ledgers::LedgerList>("LedgerList");
    check::<ledgers::DescribeLedger>("DescribeLedger");
    check::<ledgers::DescribeLedgerResult>("DescribeLedgerResult");
    check::<ledgers::TrialBalance>("TrialBalance");
    check::<ledgers::TrialBalanceLine>("TrialBalanceLine");
    check::<queries::Lookup>("Lookup");
    check::<queries::Query>("QueryAccounts");
    check::<queries::Query>("QueryTransfers");
}

#[test]
fn numbers_round_trip_as_decimal_strings() {
    let numbers = json!([
        u128::MAX.to_string(),
        format!("-{}", u128::MAX),
        u64::MAX.to_string()
    ]);
    let parsed: (Decimal, SignedDecimal, Uint64) = from_value(numbers.clone()).unwrap();
    assert_eq!(json!(parsed), numbers);
}

#[test]
fn a_missing_or_malformed_amount_is_an_error() {
    let mut refunds = json!({ "refunded": "1", "ids": [] });
    assert!(from_value::<transfers::RefundStatus>(refunds.clone()).is_err());
    for amount in [json!(null), json!(""), json!("-1"), json!("1.5"), json!(1)] {
        refunds["refundable"] = amount;
        assert!(
            from_value::<transfers::RefundStatus>(refunds.clone()).is_err(),
            "{refunds}"
        );
    }
}

#[test]
fn a_request_omits_absent_fields_and_embeds_its_metadata() {
    let text = |metadata| {
        serde_json::to_string(&transfers::CreateReversal {
            accounting_date: None,
            id: Some(Id(7)),
            whole_transaction: None,
            metadata,
        })
        .unwrap()
    };
    assert_eq!(text(None), r#"{"id":"7"}"#);
    assert_eq!(
        text(Some(Metadata(r#"{"rate":1.50}"#.into()))),
        r#"{"id":"7","metadata":{"rate":1.50}}"#
    );
}
