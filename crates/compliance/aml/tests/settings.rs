//! The JSON form of the rules, their defaults and their validation.

use crate::support::{SECOND_NS, rules};
use aml::{AmlError, Rule, Rules};

#[test]
fn omitted_fields_take_their_defaults_and_the_full_form_round_trips() {
    assert_eq!(rules("{}"), Rules::default());
    let full = rules(r#"{"exempt_accounts":["340282366920938463463374607431768211455"]}"#).with_defaults();
    let json = serde_json::to_value(&full).unwrap();
    assert_eq!(json["exempt_accounts"][0], u128::MAX.to_string());
    assert!(json.get("sum").is_none(), "earlier releases refuse the field");
    assert!(json.get("small_totals").is_none());
    assert!(
        json["fan_in"].get("min_counterparties").is_none(),
        "the rule stays adaptive"
    );
    for rule in Rule::ALL.into_iter().filter(|&rule| rule != Rule::Sum) {
        assert_eq!(json[rule.name()]["enabled"], rule != Rule::Structuring);
        assert_eq!(serde_json::to_value(rule).unwrap(), rule.name());
    }
    assert_eq!(rules(&json.to_string()), full);
}

#[test]
fn unknown_fields_and_malformed_amounts_are_refused() {
    for json in [
        r#"{"fanin":{}}"#,
        r#"{"cycle":{"window":1}}"#,
        r#"{"min_amount":5}"#,
        r#"{"min_amount":"1.5"}"#,
        r#"{"min_amount":"+1"}"#,
    ] {
        assert!(serde_json::from_str::<Rules>(json).is_err(), "{json}");
    }
}

#[test]
fn validation_names_the_invalid_field() {
    let cases = [
        (r#"{"max_payments":0}"#, "max_payments"),
        (
            r#"{"small_totals":[{"ledger":1,"amount":"0"}]}"#,
            "small_totals[0].amount",
        ),
        (r#"{"sum":{}}"#, "sum.thresholds"),
        (r#"{"min_amount":"0"}"#, "min_amount"),
        (r#"{"fan_in":{"window_s":0}}"#, "fan_in.window_s"),
        (
            r#"{"fan_out":{"min_counterparties":101}}"#,
            "fan_out.min_counterparties",
        ),
        (r#"{"cycle":{"min_length":4,"max_length":3}}"#, "cycle.max_length"),
        (
            r#"{"pass_through":{"window_s":5,"max_delay_s":6}}"#,
            "pass_through.max_delay_s",
        ),
        (r#"{"structuring":{"enabled":true}}"#, "structuring.thresholds"),
        (
            r#"{"structuring":{"thresholds":[{"ledger":1,"amount":"5"},{"ledger":1,"amount":"6"}]}}"#,
            "structuring.thresholds[1].ledger",
        ),
        (
            r#"{"ledgers":[2],"structuring":{"thresholds":[{"ledger":1,"amount":"5"}]}}"#,
            "structuring.thresholds[0].ledger",
        ),
    ];
    for (json, expected) in cases {
        let invalid: Rules = serde_json::from_str(json).unwrap();
        let error = invalid.validate().unwrap_err();
        assert!(
            matches!(&error, AmlError::InvalidSetting { field, .. } if field == expected),
            "{error}"
        );
        assert_eq!(error.code(), "AML-0001");
    }
}

#[test]
fn the_longest_window_covers_only_enabled_rules() {
    let days = |json| rules(json).longest_window_ns() / SECOND_NS / 86_400;
    assert_eq!(days("{}"), 100);
    let fixed = r#"{"cycle":{"enabled":false},"structuring":{"window_s":9000000},"pass_through":{"min_payments":3},
        "fan_in":{"min_counterparties":10},"fan_out":{"min_counterparties":10}}"#;
    assert_eq!(days(fixed), 60);
}

#[test]
fn only_caps_that_are_not_stated_grow_with_memory() {
    for (gib, payments, accounts) in [
        (0, 1_000_000, 250_000),
        (1, 500_000, 250_000),
        (16, 8_000_000, 4_000_000),
        (1_024, 100_000_000, 50_000_000),
    ] {
        let rules = aml::Rules::default().sized_for(gib << 30).sized_for(64 << 30);
        assert_eq!(
            (rules.max_payments, rules.max_accounts),
            (Some(payments), Some(accounts))
        );
    }
}
