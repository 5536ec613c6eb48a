//! Differential test: compiled policies must agree with Cedar's own authorizer on random policies, users and
//! events.

use crate::support::{ACTIONS, at_hour, evaluator, user_with_role};
use access_state::Actor;
use cedar_policy::{Authorizer, Context, Decision, Entities, PolicySet, Request};
use policy::{Action, Environment, Event, Flags, Party, Policies, Target, Verdict};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

fn pick<T: Copy>(rng: &mut StdRng, choices: &[T]) -> T {
    choices[rng.random_range(0..choices.len())]
}

fn random_comparison(rng: &mut StdRng) -> String {
    let side = pick(rng, &["debit", "credit", "account"]);
    let numeric_field = pick(
        rng,
        &[
            "context.amount",
            "context.code",
            "context.backdated_days",
            "context.debit.code",
            "context.account.code",
        ],
    );
    let operator = pick(rng, &["<", "<=", ">", ">=", "==", "!="]);
    let (one, other) = (rng.random_range(-1..4), rng.random_range(0..4));
    match rng.random_range(0..18) {
        0 => format!("{numeric_field} {operator} {one}"),
        1 => format!("{one} {operator} {numeric_field}"),
        2 => format!("{numeric_field} {operator} context.credit.code"),
        3 => format!("{numeric_field} + 1 {operator} {other}"),
        4 => format!(r#"context.{side}.id == "{other}""#),
        5 => format!(r#"["{one}", "{other}", ""].contains(context.{side}.owner)"#),
        6 => format!(r#"["{one}", "{other}"].containsAny([context.debit.id, context.{side}.id])"#),
        7 => format!("[context.debit.code, context.{side}.code].contains({other})"),
        8 => format!("context.debit.owner != context.{side}.owner"),
        9 => format!(r#"(principal.hasTag("owner") && principal.getTag("owner") == context.{side}.owner)"#),
        10 => format!(r#"resource in [Ledger::"{one}", Ledger::"{other}"]"#),
        11 => format!(r#"resource != Ledger::"{other}""#),
        12 => pick(
            rng,
            &[
                "context.flags.closing",
                "context.flags.pending == false",
                "context has amount",
            ],
        )
        .to_owned(),
        13 => pick(
            rng,
            &[
                r#"principal in Role::"teller""#,
                r#"principal.name == "shop""#,
                "principal.is_person",
            ],
        )
        .to_owned(),
        14 => pick(
            rng,
            &[
                r#"action == Action::"getAccount""#,
                r#"action in Action::"post""#,
                r#"action != Action::"post""#,
            ],
        )
        .to_owned(),
        15 => format!(r#"context.{side} == {{ id: "1", owner: "", code: {other} }}"#),
        16 => format!(r#"context.{side}.id like "{other}*""#),
        _ => format!(r#"context.time.toTime() < duration("{other}h")"#),
    }
}

fn random_condition(rng: &mut StdRng, depth: u32) -> String {
    let kind = if depth == 0 { 4 } else { rng.random_range(0..6) };
    let mut part = || random_condition(rng, depth - 1);
    match kind {
        0 => format!("({} && {})", part(), part()),
        1 => format!("({} || {})", part(), part()),
        2 => format!("!({})", part()),
        3 => format!("(if {} then {} else {})", part(), part(), part()),
        _ => random_comparison(rng),
    }
}

fn random_policy(rng: &mut StdRng) -> String {
    format!(
        "{} ({}, {}, {}) {} {{ {} }};\n",
        pick(rng, &["permit", "forbid"]),
        pick(
            rng,
            &[
                "principal",
                r#"principal in Role::"teller""#,
                r#"principal == User::"shop""#,
                r#"principal is User in Role::"shop""#
            ]
        ),
        pick(
            rng,
            &[
                "action",
                r#"action in Action::"post""#,
                r#"action in [Action::"getAccount", Action::"watch"]"#
            ]
        ),
        pick(
            rng,
            &["resource", "resource is Ledger", r#"resource == Ledger::"1""#]
        ),
        pick(rng, &["when", "unless"]),
        random_condition(rng, 3),
    )
}

fn random_event(rng: &mut StdRng, action: &Action) -> Event {
    let mut party = || Party {
        id: rng.random_range(0..4),
        owner: rng.random_range(0..4),
        code: rng.random_range(0..4),
    };
    let (first_party, second_party) = (party(), party());
    let (ledger, closing) = (rng.random_range(1..4), rng.random());
    match action.targets {
        [Target::Account] => Event {
            ledger,
            account: first_party,
            flags: Flags {
                closing,
                ..Flags::default()
            },
            ..Event::default()
        },
        [Target::Transfer] => Event {
            ledger,
            amount: rng.random_range(0..5),
            code: rng.random_range(0..4),
            backdated_days: rng.random_range(0..4),
            flags: Flags {
                closing,
                pending: rng.random(),
                ..Flags::default()
            },
            debit: first_party,
            credit: second_party,
            account: Party::default(),
        },
        _ => Event::default(),
    }
}

fn cedar_allows(
    policy_set: &PolicySet,
    user: &Actor,
    action: &Action,
    environment: Environment,
    event: &Event,
) -> bool {
    let id_text = |number: u128| {
        if number == 0 {
            String::new()
        } else {
            number.to_string()
        }
    };
    let party =
        |party: Party| json!({ "id": id_text(party.id), "owner": id_text(party.owner), "code": party.code });
    let time = jiff::Timestamp::from_second(environment.time_s as i64)
        .unwrap()
        .to_string();
    let context = json!({
        "amount": event.amount as i64, "code": event.code, "backdated_days": event.backdated_days, "flags": { "closing": event.flags.closing, "pending": event.flags.pending },
        "debit": party(event.debit), "credit": party(event.credit), "account": party(event.account),
        "time": { "__extn": { "fn": "datetime", "arg": time } },
    });
    let roles: Vec<_> = user
        .roles
        .iter()
        .map(|role| json!({ "type": "Role", "id": role }))
        .collect();
    let entities = json!([
        { "uid": { "type": "User", "id": user.name }, "attrs": { "name": user.name, "is_person": true }, "parents": roles, "tags": user.attributes },
        { "uid": { "type": "Action", "id": action.name }, "attrs": {}, "parents": [{ "type": "Action", "id": action.permission }] },
    ]);
    let uid = |kind: &str, id: &str| format!("{kind}::{id:?}").parse().unwrap();
    let context = Context::from_json_value(context, None).unwrap();
    let request = Request::new(
        uid("User", &user.name),
        uid("Action", action.name),
        uid("Ledger", &event.ledger.to_string()),
        context,
        None,
    );
    let response = Authorizer::new().is_authorized(
        &request.unwrap(),
        policy_set,
        &Entities::from_json_value(entities, None).unwrap(),
    );
    assert_eq!(response.diagnostics().errors().count(), 0);
    response.decision() == Decision::Allow
}

#[test]
fn compiled_policies_agree_with_cedar() {
    let users = [
        user_with_role("teller", &[("owner", "2")]),
        user_with_role("teller", &[]),
        user_with_role("shop", &[("owner", "02")]),
        user_with_role("shop", &[("owner", "1")]),
    ];
    let mut allowed_count = 0;
    for seed in 0..100 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let text: String = (0..rng.random_range(1..4)).map(|_| random_policy(rng)).collect();
        let (policies, cedar_policy_set) = (
            Policies::load(&text, &ACTIONS).unwrap(),
            format!("{}{text}", policy::ROLES).parse().unwrap(),
        );
        for _ in 0..30 {
            let (user, action) = (
                &users[rng.random_range(0..users.len())],
                ACTIONS[pick(rng, &[0, 2, 3, 3])],
            );
            let (environment, event) = (at_hour(rng.random_range(0..4)), random_event(rng, &action));
            let expected = cedar_allows(&cedar_policy_set, user, &action, environment, &event);
            let evaluator = evaluator(&policies, user, action.name, environment);
            let case = format!("seed {seed}: {} by {user:?}, {event}\n{text}", action.name);
            assert_eq!(evaluator.allows(&event), expected, "{case}");
            assert_ne!(
                evaluator.verdict(),
                if expected { Verdict::Never } else { Verdict::Always },
                "{case}"
            );
            allowed_count += u32::from(expected);
        }
    }
    assert!(
        (500..2_500).contains(&allowed_count),
        "both decisions must be common: {allowed_count} of 3000 are allowed"
    );
}
