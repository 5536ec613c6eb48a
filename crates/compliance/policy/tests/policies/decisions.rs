//! Tests for the permissions of built-in roles, and for how custom policies extend and restrict them.

use crate::support::{ACTIONS, action_named, at_hour, evaluator, user_with_role, validated_policies};
use policy::{Environment, Event, Flags, Party, Verdict};

#[test]
fn built_in_roles_have_exactly_their_permissions() {
    let policies = validated_policies("");
    let allowed_actions = |role: &str| {
        let user = user_with_role(role, &[]);
        let names = ACTIONS[..7].iter().map(|action| action.name);
        names
            .filter(|name| evaluator(&policies, &user, name, at_hour(0)).verdict() == Verdict::Always)
            .collect::<Vec<_>>()
    };
    assert_eq!(allowed_actions("viewer"), ["getAccount"]);
    assert_eq!(allowed_actions("teller"), ["getAccount", "createTransfers"]);
    assert_eq!(
        allowed_actions("accountant"),
        ["getAccount", "createTransfers", "createAccounts"]
    );
    assert_eq!(allowed_actions("approver"), ["getAccount"]);
    assert_eq!(allowed_actions("operator"), ["getStatus", "handover"]);
    assert_eq!(
        allowed_actions("security_officer"),
        ["getStatus", "actors", "addKey"]
    );
    assert_eq!(allowed_actions("auditor"), ["getStatus", "actors", "getAccount"]);
    assert_eq!(allowed_actions("administrator").len(), 7);
    assert!(allowed_actions("somebody").is_empty());
}

#[test]
fn policies_can_match_amounts_ledgers_hours_accounts_and_flags() {
    let policies = validated_policies(
        r#"
        forbid (principal, action in Action::"post", resource) when { context.amount > 10000 && principal in Role::"teller" };
        permit (principal in Role::"eu", action in Action::"post", resource == Ledger::"978") when { context.amount >= 5 };
        forbid (principal in Role::"teller", action in Action::"post", resource) when { context.time.toTime() < duration("6h") };
        forbid (principal in Role::"teller", action in Action::"post", resource) when { context.flags.closing };
        permit (principal in Role::"shop", action in Action::"post", resource)
            when { principal.hasTag("customer") && context.debit.owner == principal.getTag("customer") };
        "#,
    );
    let (teller, eu, shop) = (
        user_with_role("teller", &[]),
        user_with_role("eu", &[]),
        user_with_role("shop", &[("customer", "77")]),
    );
    let transfer = |ledger, amount| Event {
        ledger,
        amount,
        ..Event::default()
    };
    let debit_from_owner = |owner| Event {
        debit: Party {
            owner,
            ..Party::default()
        },
        ..Event::default()
    };
    let closing = Event {
        flags: Flags {
            closing: true,
            ..Flags::default()
        },
        ..Event::default()
    };
    #[rustfmt::skip]
    let table = [
        (&teller, 12, transfer(1, 10_000), true), (&teller, 12, transfer(1, 10_001), false), (&teller, 12, transfer(1, u128::MAX), false),
        (&teller, 5, transfer(1, 1), false), (&teller, 12, closing, false),
        (&eu, 12, transfer(978, 5), true), (&eu, 12, transfer(978, 4), false), (&eu, 12, transfer(840, 5), false),
        (&shop, 12, debit_from_owner(77), true), (&shop, 12, debit_from_owner(78), false), (&shop, 12, debit_from_owner(0), false),
    ];
    for (user, hour, event, expected) in table {
        let allowed = evaluator(&policies, user, "createTransfers", at_hour(hour)).allows(&event);
        assert_eq!(allowed, expected, "{} at {hour}: {event}", user.name);
    }
}

#[test]
fn policies_for_other_users_need_no_per_event_evaluation() {
    let policies = validated_policies(
        r#"forbid (principal in Role::"teller", action in Action::"post", resource) when { context.amount > 5 };"#,
    );
    let verdict =
        |role, action| evaluator(&policies, &user_with_role(role, &[]), action, at_hour(0)).verdict();
    assert_eq!(verdict("teller", "createTransfers"), Verdict::Depends);
    assert_eq!(verdict("teller", "getAccount"), Verdict::Always);
    assert_eq!(verdict("accountant", "createTransfers"), Verdict::Always);
    assert_eq!(verdict("operator", "getAccount"), Verdict::Never);
}

#[test]
fn times_and_ages_have_one_second_precision() {
    let policies = validated_policies(
        r#"forbid (principal, action, resource) when { context.second_factor_age > 30 || context.time >= datetime("2023-11-15T00:00:30Z") };"#,
    );
    for (seconds, age, expected) in [
        (29, Some(30), true),
        (30, Some(30), false),
        (29, Some(31), false),
        (0, None, false),
    ] {
        let environment = Environment {
            time_s: at_hour(0).time_s + seconds,
            second_factor_age_s: age,
            ..at_hour(0)
        };
        let allowed = evaluator(
            &policies,
            &user_with_role("teller", &[]),
            "createTransfers",
            environment,
        )
        .allows(&Event::default());
        assert_eq!(allowed, expected, "{seconds} {age:?}");
    }
}

#[test]
fn overflow_fails_closed_for_forbid_and_permit() {
    let policies = validated_policies(
        r#"forbid (principal in Role::"teller", action in Action::"post", resource) when { context.amount * 2 > 100 };
           permit (principal in Role::"shop", action in Action::"post", resource) when { context.amount * 2 > 100 };"#,
    );
    let allows = |role, amount| {
        evaluator(
            &policies,
            &user_with_role(role, &[]),
            "createTransfers",
            at_hour(0),
        )
        .allows(&Event {
            amount,
            ..Event::default()
        })
    };
    assert_eq!(
        [50, 51, u128::MAX].map(|amount| allows("teller", amount)),
        [true, false, false]
    );
    assert_eq!(
        [50, 51, u128::MAX].map(|amount| allows("shop", amount)),
        [false, true, false]
    );
}

#[test]
fn a_forbid_that_names_an_equivalent_operation_applies_too() {
    let policies =
        validated_policies(r#"forbid (principal, action == Action::"createTransfers", resource);"#);
    let teller = user_with_role("teller", &[]);
    let verdict = |equivalent| {
        policies
            .grant(&teller, action_named("createTransaction"), [equivalent, None])
            .evaluator(at_hour(0))
            .verdict()
    };
    assert_eq!(verdict(None), Verdict::Always);
    assert_eq!(verdict(Some(action_named("createTransfers"))), Verdict::Never);
}

#[test]
fn a_decision_lists_its_determining_policies() {
    let policies =
        validated_policies(r#"@id("none today") forbid (principal, action in Action::"post", resource);"#);
    let teller = user_with_role("teller", &[]);
    let determining_policies = |action| {
        evaluator(&policies, &teller, action, at_hour(1))
            .explain(&Event::default())
            .determining_policies
    };
    assert_eq!(determining_policies("createTransfers"), ["none today"]);
    assert_eq!(determining_policies("getAccount"), ["role-teller"]);
    assert!(determining_policies("handover").is_empty());
}
