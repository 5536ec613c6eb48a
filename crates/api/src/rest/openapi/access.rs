//! What requests and answers about access hold (pure). Owns: their fields, and what each means.

use super::fields::{Field, answer, choice, list, moment, request, text, text_or_null, wide_64};
use serde_json::{Value, json};

pub(super) fn names(of: &str) -> Value {
    json!({ "type": "array", "items": { "type": "string" }, "description": of })
}

fn attributes() -> Value {
    json!({ "type": "object", "additionalProperties": { "type": "string" },
        "description": "What policies may ask for, such as a department." })
}

fn links(of: &str) -> Value {
    json!({ "type": "object", "additionalProperties": { "type": "string" }, "description": of })
}

pub(super) fn yes_or_no(of: &str) -> Value {
    json!({ "type": "boolean", "description": of })
}

const NAME: &str = "Unique for ever: lower-case letters, digits and . _ - @ +";
const ROLES: &str = "viewer, teller, accountant, approver, operator, security_officer, auditor, administrator, or roles of your policies.";
const REVISION: &str = "Rises with every change of the entry.";

pub(super) fn all() -> Vec<Field> {
    let mut all = requests();
    all.extend(answers());
    all
}

fn requests() -> Vec<Field> {
    let kind = || choice(&["person", "program"], "Who logs in, or who has keys.");
    let opening = vec![
        ("name", text(NAME)),
        ("time", wide_64("Now, in seconds since 1970.")),
        (
            "proof",
            text("Shows that whoever asks has the ledger's key file: see `shanraq access init`."),
        ),
    ];
    let recovery = vec![
        (
            "name",
            text("An administrator, or a new one where nobody has that name."),
        ),
        (
            "time",
            moment("Now. After that of the last proof: each is good once."),
        ),
        (
            "proof",
            text("Shows that whoever asks has the ledger's key file: see `shanraq access recover`."),
        ),
    ];
    let others = vec![(
        "ends_others",
        yes_or_no("Whether all their other keys and sessions end."),
    )];
    let change = vec![
        ("roles", names(ROLES)),
        ("attributes", attributes()),
        (
            "disabled",
            yes_or_no("Whether they are kept out. Their keys and sessions end with it."),
        ),
        (
            "revision",
            wide_64("The one that was seen: where there is another, nothing is changed."),
        ),
        (
            "links",
            links(
                "Subjects (`sub`) to link, by the issuer's name. An empty subject removes the link; other links stay.",
            ),
        ),
    ];
    let key = vec![
        (
            "ends",
            moment("From when on it is good for nothing; never, when left out."),
        ),
        (
            "scope",
            names("Permissions or operations that it is good for; all that its owner has, when left out."),
        ),
        ("note", text("What it is for.")),
    ];
    vec![
        ("OpenAccess", request("The first administrator.", opening, vec![])),
        (
            "RecoverAccess",
            request("A new key for an administrator.", recovery, others),
        ),
        (
            "CreateActor",
            request(
                "Somebody new.",
                vec![("name", text(NAME)), ("kind", kind())],
                vec![("roles", names(ROLES)), ("attributes", attributes())],
            ),
        ),
        ("ChangeActor", request("What is left out stays.", vec![], change)),
        (
            "CreateKey",
            request("A key.", vec![("name", text("Whose."))], key),
        ),
        (
            "EndKey",
            request(
                "When it ends.",
                vec![],
                vec![("ends", moment("At once, when left out."))],
            ),
        ),
        (
            "SetPolicies",
            request(
                "Policies in Cedar.",
                vec![("policies", text("All of them."))],
                vec![(
                    "instead_of",
                    text("Those that were seen: where others are in force, nothing is changed."),
                )],
            ),
        ),
    ]
}

fn answers() -> Vec<Field> {
    let actor = vec![
        ("name", text(NAME)),
        (
            "kind",
            choice(&["person", "program"], "Who logs in, or who has keys."),
        ),
        ("roles", names(ROLES)),
        ("attributes", attributes()),
        ("credentials", names("By what they can prove who they are.")),
        ("disabled", yes_or_no("Whether they are kept out.")),
        ("created", wide_64("When they came: nanoseconds since 1970.")),
        ("revision", wide_64(REVISION)),
        ("number", wide_64("As the journal and the change feed name them.")),
    ];
    let session = answer(
        "Of a person who logged in.",
        vec![
            ("factors", names("By what they proved who they are.")),
            ("network", text("From where.")),
        ],
        vec![],
    );
    let key = vec![
        ("id", text("Its public part.")),
        ("name", text("Whose it is.")),
        ("made", wide_64("Nanoseconds since 1970.")),
        ("note", text("What it is for.")),
    ];
    let more = vec![
        ("ends", wide_64("Nanoseconds since 1970; never, when left out.")),
        (
            "scope",
            names("What it is good for; all that its owner has, when left out."),
        ),
        ("session", session),
    ];
    let me = vec![
        (
            "name",
            text_or_null("Null: you showed nothing by which you are known."),
        ),
        ("roles", names(ROLES)),
        (
            "operations",
            names("What you may ask for; ledgers, accounts and amounts may be limited all the same."),
        ),
        (
            "closed",
            yes_or_no("Whether only those get in who say who they are."),
        ),
    ];
    vec![
        (
            "StoredActor",
            answer(
                "A person or program.",
                actor,
                vec![(
                    "links",
                    links("Their subjects at identity providers, by the issuer's name."),
                )],
            ),
        ),
        (
            "ActorList",
            answer(
                "Everybody.",
                vec![("actors", list("StoredActor", "In the order in which they came."))],
                vec![],
            ),
        ),
        ("StoredKey", answer("A key or session.", key, more)),
        (
            "KeyList",
            answer(
                "Keys and sessions.",
                vec![("keys", list("StoredKey", "By id."))],
                vec![],
            ),
        ),
        (
            "GivenKey",
            answer(
                "A key, which nobody can show again.",
                vec![
                    ("id", text("Its public part.")),
                    ("key", text("For `Authorization: Bearer`.")),
                ],
                vec![("ends", wide_64("Nanoseconds since 1970; never, when left out."))],
            ),
        ),
        (
            "AccessChanged",
            answer(
                "It is in force.",
                vec![("result", choice(&["done"], "Always the same."))],
                vec![(
                    "warnings",
                    names("What may not be intended. The change was made all the same."),
                )],
            ),
        ),
        (
            "PoliciesInForce",
            answer(
                "Policies in Cedar.",
                vec![
                    ("policies", text("Your own.")),
                    ("roles", text("Those of the roles, which stay.")),
                ],
                vec![(
                    "warnings",
                    names("What is doubtful in them, or would be refused today. They apply all the same."),
                )],
            ),
        ),
        ("Me", answer("Who you are here.", me, vec![])),
    ]
}
