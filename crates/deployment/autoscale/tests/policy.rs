use autoscale::{AutoscaleError, Policy};
use serde_json::{Value, json};

fn parse(mut keys: Value) -> serde_json::Result<Policy> {
    keys.as_object_mut()
        .unwrap()
        .entry("reads_per_node")
        .or_insert(json!(100));
    serde_json::from_value(keys)
}

#[test]
fn only_reads_per_node_is_required_and_unknown_keys_are_refused() {
    assert_eq!(parse(json!({})).unwrap(), Policy::new(100.0));
    assert!(serde_json::from_str::<Policy>("{}").is_err());
    assert!(parse(json!({"max_reader": 3})).is_err());
    assert!(parse(json!({"time_zone": "Nowhere/Land"})).is_err());
}

#[test]
fn a_policy_survives_a_round_trip() {
    let peak = json!({"name": "payday", "days_of_month": [10, "last"], "from": "09:00", "factor": 2});
    for keys in [
        json!({}),
        json!({"time_zone": "Asia/Almaty", "known_peaks": [peak]}),
    ] {
        let policy = parse(keys).unwrap();
        policy.validate().unwrap();
        assert_eq!(parse(json!(policy)).unwrap(), policy);
    }
}

#[test]
fn an_invalid_setting_is_named() {
    let cases = [
        (json!({"reads_per_node": 0}), "reads_per_node"),
        (json!({"min_readers": 11}), "min_readers"),
        (json!({"scale_in_threshold": 70}), "scale_in_threshold"),
        (json!({"forecast_step_seconds": 700}), "forecast_step_seconds"),
        (json!({"billing_period_seconds": 0}), "billing_period_seconds"),
        (json!({"monthly_budget": 10}), "monthly_budget"),
        (json!({"hard_budget": true}), "hard_budget"),
        (
            json!({"known_peaks": [{"name": "a", "load": 1}]}),
            "known_peaks[0]",
        ),
        (
            json!({"known_peaks": [{"name": "a", "weekdays": ["mon"]}]}),
            "known_peaks[0]",
        ),
        (
            json!({"known_peaks": [{"name": "a", "days_of_month": [32], "load": 1}]}),
            "known_peaks[0].days_of_month",
        ),
    ];
    for (keys, expected) in cases {
        let error = parse(keys).unwrap().validate().unwrap_err();
        assert!(
            matches!(&error, AutoscaleError::InvalidSetting { field, .. } if field == expected),
            "{error}"
        );
    }
}
