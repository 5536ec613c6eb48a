//! What requests and answers about logging in hold (pure). Owns: their fields, and what each means.

use super::access::{names, yes_or_no};
use super::fields::{Field, answer, any_object, list, request, text, wide_64};

const KEY: &str = "For `Authorization: Bearer`.";
const QUESTION: &str = "The `question` that came with the options.";
const ANSWER: &str = "What the browser gives: `PublicKeyCredential.toJSON()`.";
const PUBLIC: &str = "Its public part.";
const ENDS: &str = "From when on it is good for nothing: nanoseconds since 1970.";

pub(super) fn all() -> Vec<Field> {
    let mut all = requests();
    all.extend(answers());
    all
}

fn requests() -> Vec<Field> {
    let login = request(
        "Somebody who logs in.",
        vec![("name", text("Who.")), ("password", text("Theirs."))],
        vec![
            (
                "code",
                text("What their app shows, or a recovery code; needed by all who have an app."),
            ),
            (
                "question",
                text("What `beginPasskeyLogin` answered to the name: with `answer` in place of a code."),
            ),
            ("answer", any_object(ANSWER)),
            (
                "device",
                text("What an earlier login gave this device. With it, failures of others delay nobody."),
            ),
        ],
    );
    let own = vec![
        (
            "password",
            text("A new one, of at least 12 characters. The old one stays when it is left out."),
        ),
        (
            "current_password",
            text("Needed by all who have one, except by whoever was invited anew."),
        ),
        (
            "current_code",
            text("What the app in use shows, where there is one."),
        ),
        (
            "question",
            text("What `beginPasskeyLogin` answered to the name: with `answer` in place of that code."),
        ),
        ("answer", any_object(ANSWER)),
        (
            "factor",
            text("What `beginOwnFactor` answered, to use that app from now on."),
        ),
        ("code", text("What that app shows.")),
    ];
    let ticket = vec![
        ("ticket", text("What the browser came back with.")),
        ("word", text("That whose SHA-256 was the challenge.")),
    ];
    let shown = || vec![("question", text(QUESTION)), ("answer", any_object(ANSWER))];
    let named = vec![(
        "name",
        text("Who, where a passkey is to stand beside a password; none for a login without one."),
    )];
    vec![
        (
            "BeginPasskeyLogin",
            request("Somebody who is about to use a passkey.", vec![], named),
        ),
        (
            "LoginWithPasskey",
            request("Somebody who logs in with a passkey.", shown(), vec![]),
        ),
        (
            "CreateOwnPasskey",
            request(
                "A passkey that your device made.",
                shown(),
                vec![("name", text("What you call it."))],
            ),
        ),
        ("SetIssuer", issuer()),
        (
            "RedeemTicket",
            request("A command line whose browser came back.", ticket, vec![]),
        ),
        ("Login", login),
        ("SetOwnLogin", request("How you log in from now on.", vec![], own)),
    ]
}

fn issuer() -> serde_json::Value {
    let more = vec![
        (
            "audiences",
            names("Tokens of programs are taken when they are made for one of these."),
        ),
        (
            "name_claim",
            text("The claim that is somebody's name here; `sub` when left out."),
        ),
        (
            "max_age",
            super::fields::narrow(
                "A login at the issuer that is older than this many seconds must be repeated.",
            ),
        ),
        (
            "second_factor_acr",
            names("The `acr` values that prove a second factor. They are requested as `acr_values`."),
        ),
        (
            "second_factor_amr",
            names("The `amr` values of which one proves a second factor."),
        ),
        ("name_prefix", text("Stands before each name.")),
        ("roles_claim", text("The claim with groups or roles.")),
        (
            "role_names",
            any_object("Which role here each of them gives to people who are added."),
        ),
        (
            "authorities",
            text("File on the nodes with the authorities that vouch for its address."),
        ),
        (
            "client",
            text("What this ledger is called there, for people to log in."),
        ),
        ("secret", text("The client's; a public client has none.")),
        (
            "redirect",
            text("Where browsers come back to: https://…/login/NAME/back."),
        ),
        ("scopes", names("What else to ask for, such as profile.")),
        (
            "adds_people",
            yes_or_no("Whether people are added as they come, and keep the roles that their claims say."),
        ),
    ];
    let url = vec![("url", text("Its address, exactly as its tokens name it."))];
    request("An identity provider.", url, more)
}

fn answers() -> Vec<Field> {
    let session = answer(
        "You are logged in.",
        vec![
            ("id", text(PUBLIC)),
            ("key", text(KEY)),
            ("ends", wide_64(ENDS)),
            (
                "device",
                text("For this device to keep and to show at its next login."),
            ),
        ],
        vec![
            (
                "scope",
                names(
                    "What the session is good for, when that is not all: a second factor has to be set first.",
                ),
            ),
            (
                "recovery_codes",
                names("Each is good for one login without the app. They are never shown again."),
            ),
        ],
    );
    let invitation = answer(
        "A key that is good for setting a password and a second factor, and for nothing else.",
        vec![("id", text(PUBLIC)), ("key", text(KEY)), ("ends", wide_64(ENDS))],
        vec![],
    );
    let factor = answer(
        "A second factor that is being set up.",
        vec![
            ("secret", text("To be typed into an app for one-time codes.")),
            (
                "link",
                text("The same as `otpauth://…`, to be shown as a QR code."),
            ),
            (
                "factor",
                text("To be given to `setOwnLogin` within an hour, with a code of the app."),
            ),
        ],
        vec![],
    );
    let issuer = answer(
        "An identity provider.",
        vec![
            ("name", text("Its name here.")),
            ("url", text("Its address.")),
            (
                "audiences",
                names("Tokens of programs are taken when they are made for one of these."),
            ),
            ("adds_people", yes_or_no("Whether people are added as they come.")),
        ],
        vec![
            ("client", text("What this ledger is called there.")),
            ("redirect", text("Where browsers come back to.")),
            (
                "name_claim",
                text("The claim that names a user at their first sign-on."),
            ),
            ("roles_claim", text("The claim with groups or roles.")),
            (
                "role_names",
                any_object("The local role for each group or role of the provider."),
            ),
        ],
    );
    let question = answer(
        "A question to a device. It is good for 10 minutes, and once.",
        vec![
            (
                "options",
                any_object(
                    "For `parseCreationOptionsFromJSON` or `parseRequestOptionsFromJSON` of `PublicKeyCredential`.",
                ),
            ),
            ("question", text("To be given back with the answer.")),
        ],
        vec![],
    );
    let passkey = answer(
        "A passkey.",
        vec![
            ("id", text("Its name in requests.")),
            ("name", text("What its owner calls it.")),
            ("made", wide_64("When, in nanoseconds since 1970.")),
            (
                "proves_alone",
                yes_or_no("Whether it is enough by itself, as its device makes sure who holds it."),
            ),
        ],
        vec![],
    );
    let passkeys = vec![("passkeys", list("StoredPasskey", "By id."))];
    let issuers = vec![("issuers", list("StoredIssuer", "By name."))];
    vec![
        ("StoredIssuer", issuer),
        ("IssuerList", answer("Identity providers.", issuers, vec![])),
        ("StoredPasskey", passkey),
        ("PasskeyList", answer("Your passkeys.", passkeys, vec![])),
        ("PasskeyQuestion", question),
        ("GivenSession", session),
        ("GivenInvitation", invitation),
        ("BegunFactor", factor),
    ]
}
