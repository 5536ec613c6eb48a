//! Tests for comparing two policy sets for one user.

use crate::support::{action_named, at_hour, user_with_role, validated_policies};
use policy::{Comparer, Difference};

fn difference(old: &str, new: &str) -> Difference {
    let teller = user_with_role("teller", &[("branch", "7")]);
    let grant_forbidding = |conditions: &str| {
        let forbids = conditions.split(';').filter(|condition| !condition.is_empty());
        let forbids =
            forbids.map(|condition| format!("forbid (principal, action, resource) when {{ {condition} }};"));
        validated_policies(&forbids.collect::<String>()).grant(
            &teller,
            action_named("createTransfers"),
            [None, None],
        )
    };
    Comparer::new(at_hour(12)).compare(&grant_forbidding(old), &grant_forbidding(new))
}

#[test]
fn a_change_to_any_compared_field_is_found_with_an_example() {
    for (condition, example) in [
        ("context.code == 1", "ledger 0, amount 0, code 1"),
        ("context.amount > 100", "ledger 0, amount 101"),
        (
            r#"context.credit.id == "2" && context.flags.imported"#,
            "ledger 0, amount 0, credit.id 2, flags.imported",
        ),
        (
            r#"principal.hasTag("branch") && context.debit.owner == principal.getTag("branch")"#,
            "ledger 0, amount 0, debit.owner 7",
        ),
    ] {
        let (added, removed) = (difference("", condition), difference(condition, ""));
        assert_eq!(added.lost.unwrap().to_string(), example);
        assert!(!added.may_gain && added.partly_compared_inputs.is_empty());
        assert!(removed.may_gain && removed.gained == added.lost);
    }
}

#[test]
fn equivalent_rewrites_and_policies_for_other_users_change_nothing() {
    assert_eq!(
        difference("context.amount > 100", "!(context.amount < 101)"),
        Difference::default()
    );
    assert_eq!(
        difference("", r#"principal.name == "other" && context.code == 1"#),
        Difference::default()
    );
}

#[test]
fn inputs_that_cannot_be_enumerated_are_reported_and_may_hide_a_gain() {
    let at_night = r#"context.time.toTime() < duration("6h")"#;
    let (added, removed) = (difference("", at_night), difference(at_night, ""));
    assert_eq!(
        (added.lost, &added.partly_compared_inputs),
        (None, &["context.time"].into())
    );
    assert!(!added.may_gain && removed.may_gain);
    // The unchanged policy forbids everything from this address, which hides the change from every sample.
    let from_loopback = "context.network.isLoopback()";
    assert!(difference(&format!("{from_loopback};context.code == 1"), from_loopback).may_gain);
}
