use crate::transfers;
use crate::values::{Decimal, Id, Metadata, SignedDecimal, Uint64};
use serde_json::{from_value, json};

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
            details: Default::default(),
        })
        .unwrap()
    };
    assert_eq!(text(None), r#"{"id":"7"}"#);
    assert_eq!(
        text(Some(Metadata(r#"{"rate":1.50}"#.into()))),
        r#"{"id":"7","metadata":{"rate":1.50}}"#
    );
}
