//! Tests for validation: invalid policies are rejected when applied, but still load if they are already
//! stored.

use crate::support::{ACTIONS, at_hour, evaluator, user_with_role, validated_policies};
use policy::{
    BYTES_MAX, Event, INTERPRETED_OPERATORS_MAX, INTERPRETED_VALUES_MAX, NESTING_MAX, OPERATORS_MAX,
    POLICIES_MAX, Party, Policies, Problem,
};

fn validation_problems(text: &str) -> Vec<Problem> {
    match Policies::validate(text, &ACTIONS) {
        Ok(_) => panic!("invalid policy was accepted: {text}"),
        Err(error) => error.0,
    }
}

fn forbid_posting(condition: &str) -> String {
    format!(r#"forbid (principal, action in Action::"post", resource) when {{ {condition} }};"#)
}

fn allows_payment_to(policies: &Policies, id: u128) -> bool {
    let event = Event {
        amount: 5,
        credit: Party {
            id,
            ..Party::default()
        },
        ..Event::default()
    };
    evaluator(
        policies,
        &user_with_role("teller", &[]),
        "createTransfers",
        at_hour(0),
    )
    .allows(&event)
}

#[test]
fn each_invalid_policy_reports_one_problem_with_its_line() {
    let text = "// A comment; with a semicolon.\r\n@id(\"a;\") permit (principal, action, resource)\r\n  when { context.amont > 1 };\n\n\
        permit (principal, action == Action::\"createTransfer\", resource);\n\
        @id(\"b\") permit (principal, action, resource); @id(\"b\") permit (principal, action, resource);\n\
        permit (principal,\n action";
    let problems = validation_problems(text);
    let found: Vec<(usize, &str)> = problems
        .iter()
        .map(|problem| (problem.line, problem.message.as_str()))
        .collect();
    assert_eq!(
        found.iter().map(|(line, _)| *line).collect::<Vec<_>>(),
        [3, 5, 6, 8],
        "{found:?}"
    );
    for ((_, message), expected_fragment) in
        found
            .iter()
            .zip(["amont", "createTransfer", "\"b\"", "unexpected"])
    {
        assert!(message.contains(expected_fragment), "{message}");
    }
}

#[test]
fn a_policy_that_can_never_match_is_rejected_and_a_stored_one_gets_a_warning() {
    let scopes = [
        r#"forbid (principal, action == Action::"post", resource);"#,
        r#"forbid (principal, action, resource == Ledger::"036");"#,
        r#"forbid (principal, action, resource in Ledger::"EUR");"#,
        r#"forbid (principal == Role::"teller", action, resource);"#,
        r#"forbid (principal == User::"Anna", action, resource);"#,
        r#"forbid (principal in Role::"head teller", action, resource);"#,
        r#"forbid (principal, action in Action::"watch", resource == Ledger::"978");"#,
        r#"forbid (principal, action == Action::"logOut", resource);"#,
        r#"permit (principal, action == Action::"addKey", resource);"#,
        r#"forbid (principal, action == Action::"getAccount", resource) when { context.amount > 5 };"#,
    ];
    let conditions = [
        "false",
        r#"action == Action::"post""#,
        r#"resource in [Ledger::"978", Ledger::"036"]"#,
        r#"["1", "007"].contains(context.credit.id)"#,
        r#"context.debit.id == "01938c5e-7b1a-7def-8123-456789abcdef""#,
        "context.code == 70000",
        "context.amount < 0",
        r#"context.time.toTime() > duration("22h") && context.time.toTime() < duration("6h")"#,
        r#"duration("24h") <= context.time.toTime()"#,
        r#"context.time > datetime("2030-01-02") && context.time < datetime("2030-01-01")"#,
        "context.second_factor_age > 600 && context.second_factor_age < 300",
        "context.amount > 10 && context.amount < 5",
        r#"context.account.id == "2""#,
        r#"context.account.id like "7*""#,
        r#"principal.hasTag("a") && context.account.owner == principal.getTag("a")"#,
    ];
    for text in scopes
        .map(str::to_owned)
        .into_iter()
        .chain(conditions.map(forbid_posting))
    {
        let text = format!("\n\n{text}");
        assert_eq!(validation_problems(&text)[0].line, 3, "{text}");
        let warnings = Policies::load(&text, &ACTIONS).unwrap().warnings();
        assert_eq!(
            warnings.iter().map(|warning| warning.line).collect::<Vec<_>>(),
            [3],
            "{text}"
        );
    }
}

#[test]
fn a_policy_that_matches_rarely_is_accepted() {
    for condition in [
        "context.amount > 10 && context.amount < 12",
        r#"context.time.toTime() > duration("22h") || context.time.toTime() < duration("6h")"#,
        r#"context.time.toTime() > duration("22h") && context.time.toTime() < duration("22h2s")"#,
        r#"context.time < datetime("2020-01-01") && context.time.toTime() > duration("22h")"#,
        "context.second_factor_age > 600",
        "[context.account.code, context.debit.code, context.credit.code].contains(77)",
        "context.debit.owner == context.credit.owner && context.debit.code == 7",
        r#"context.debit.owner == """#,
        r#"context.credit.id like "7*""#,
        r#"!context.network.isInRange(ip("127.0.0.0/8"))"#,
    ] {
        assert_eq!(validated_policies(&forbid_posting(condition)).warnings(), []);
    }
}

#[test]
fn policies_work_up_to_each_limit_and_are_rejected_beyond_it() {
    let nested = |depth: usize| {
        forbid_posting(&format!(
            r#"{}context.credit.id == "7"{}"#,
            "(".repeat(depth),
            ")".repeat(depth)
        ))
    };
    let chained = |count: usize| forbid_posting(&vec![r#"context.credit.id == "7""#; count].join(" || "));
    let branched = |count: usize| {
        forbid_posting(&format!(
            r#"{}context.credit.id == "7""#,
            "if false then false else ".repeat(count)
        ))
    };
    let summed = |count: usize| {
        forbid_posting(&format!(
            r#"context.credit.id == "7" && context.amount{} > 1"#,
            " + 1".repeat(count)
        ))
    };
    let computed = |count: usize| {
        let amounts: Vec<String> = (1..=count).map(|amount| format!("-{amount}")).collect();
        forbid_posting(&format!(
            r#"context.credit.id == "7" && ![{}].contains(context.amount + 1)"#,
            amounts.join(", ")
        ))
    };
    let repeated = |count: usize| nested(0).repeat(count);
    let padded = |bytes: usize| nested(0) + &" ".repeat(bytes - nested(0).len());
    for (within_limit, beyond_limit) in [
        (nested(NESTING_MAX - 1), nested(NESTING_MAX)),
        (chained(OPERATORS_MAX / 4 - 1), chained(OPERATORS_MAX / 4 + 1)),
        (branched(OPERATORS_MAX - 10), branched(OPERATORS_MAX)),
        (
            summed(INTERPRETED_OPERATORS_MAX - 1),
            summed(INTERPRETED_OPERATORS_MAX),
        ),
        (
            computed(INTERPRETED_VALUES_MAX - 2),
            computed(INTERPRETED_VALUES_MAX - 1),
        ),
        (nested(0), repeated(POLICIES_MAX + 1)),
        (padded(BYTES_MAX), padded(BYTES_MAX + 1)),
        (nested(0), nested(500_000)),
    ] {
        let within_limit = validated_policies(&within_limit);
        assert!(allows_payment_to(&within_limit, 8) && !allows_payment_to(&within_limit, 7));
        assert_eq!(validation_problems(&beyond_limit).len(), 1);
    }
}

#[test]
fn stored_policies_beyond_the_limits_still_apply() {
    let blocked: Vec<String> = (1..=3_000)
        .map(|id| format!(r#"context.credit.id == "{id}""#))
        .collect();
    let nested = format!(
        r#"{}context.credit.id == "3000"{}"#,
        "(".repeat(137),
        ")".repeat(137)
    );
    for condition in [blocked.join(" || "), nested] {
        let stored = Policies::load(&forbid_posting(&condition), &ACTIONS).unwrap();
        assert!(allows_payment_to(&stored, 3_001) && !allows_payment_to(&stored, 3_000));
        assert_eq!(stored.warnings().len(), 1);
    }
}

#[test]
fn a_set_of_ten_thousand_accounts_works() {
    let first_id = u128::MAX - 20_000;
    let ids: Vec<String> = (0..10_000)
        .map(|index| format!("\"{}\"", first_id + 2 * index))
        .collect();
    for membership_test in [
        "containsAny([context.debit.id, context.credit.id])",
        "containsAll([context.credit.id]) == true",
        "contains(if context.amount < 0 then context.debit.id else context.credit.id) != false",
    ] {
        let policies = validated_policies(&forbid_posting(&format!(
            "[{}].{membership_test}",
            ids.join(", ")
        )));
        assert!((0..2_000).all(|index| allows_payment_to(&policies, first_id + index) == (index % 2 == 1)));
    }
}
