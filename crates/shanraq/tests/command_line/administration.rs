//! Commands that manage users, keys and sessions.

use crate::command_line::login::{CliUser, PASSWORD, node_with_authentication};
use harness::binary::CommandOutput;
use serde_json::json;

#[test]
#[ignore = "slow: runs the binary"]
fn a_login_keeps_the_key_that_it_replaces_and_logout_revokes_the_session() {
    let folder = tempfile::tempdir().unwrap();
    let (node, root) = node_with_authentication(&folder.path().join("data"), folder.path());
    root.run_ok(&node, "access user add vera --role viewer");
    let invitation = root.run_ok(&node, "access user invite vera").stdout;
    let password = json!({ "password": PASSWORD });
    assert_eq!(
        node.request(invitation.trim(), "POST", "/v1/access/me/login", &password)
            .0,
        200
    );

    let key = root.key();
    CommandOutput::capture(&mut root.command(&node, "logout")).assert_fails(1, &["session"]);
    assert_eq!(root.key(), key);
    let stderr = root.run_with_input(&node, "login vera", &[PASSWORD, ""], |_| None);
    assert!(stderr.contains("root.replaced-1"), "{stderr}");
    assert_eq!(CliUser(folder.path().join("root.replaced-1")).key(), key);

    root.run_with_input(&node, "login vera", &[PASSWORD, ""], |_| None);
    assert!(!folder.path().join("root.replaced-2").exists());
    let session = root.key();
    root.run_ok(&node, "logout");
    assert!(!root.0.exists());
    assert_eq!(
        node.request(&session, "POST", "/v1/accounts/lookup", &json!({ "ids": [1] }))
            .0,
        401
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn disabling_a_user_lists_their_scheduled_transfers_and_cancels_them_on_request() {
    let folder = tempfile::tempdir().unwrap();
    let (node, root) = node_with_authentication(&folder.path().join("data"), folder.path());
    let accounts = [1, 2].map(|id| json!({ "id": id, "ledger": 978, "code": 10 }));
    node.request(
        &root.key(),
        "POST",
        "/v1/accounts",
        &json!({ "accounts": accounts }),
    );
    root.run_ok(&node, "access user add shop --service-account --role teller");
    let shop = root.run_ok(&node, "access key add shop").stdout;
    for (id, key) in [(71, shop.trim()), (72, &root.key())] {
        let transfer = json!({ "id": id, "debit_account_id": 1, "credit_account_id": 2, "amount": 5, "ledger": 978, "code": 1,
            "not_before": "2099-01-31T09:00:00Z" });
        let (_, response) = node.request(key, "POST", "/v1/transfers", &json!({ "transfers": [transfer] }));
        assert_eq!(response["results"][0]["result"], "created");
    }
    let states = || {
        let (_, response) = node.request(
            &root.key(),
            "POST",
            "/v1/transfers/states",
            &json!({ "ids": [71, 72] }),
        );
        [0, 1].map(|index| response["states"][index]["state"].as_str().unwrap().to_owned())
    };

    let listed = root.run_ok(&node, "access user disable shop --json");
    assert!(listed.stderr.contains("--cancel-scheduled"), "{listed:#?}");
    let listed = listed.json()["scheduled"].clone();
    assert_eq!(
        (listed.as_array().unwrap().len(), &listed[0]["id"]),
        (1, &json!("71"))
    );
    assert_eq!(states(), ["scheduled", "scheduled"]);
    root.run_ok(&node, "access user disable shop --cancel-scheduled");
    assert_eq!(states(), ["failed", "scheduled"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn control_characters_in_stored_text_never_reach_the_terminal() {
    const HOSTILE: &str = "a\u{1b}]0;title\u{7}\u{9b}2J\u{202e}b";
    let folder = tempfile::tempdir().unwrap();
    let (node, root) = node_with_authentication(&folder.path().join("data"), folder.path());
    let user = json!({ "name": "anna", "kind": "person", "attributes": { "branch": HOSTILE } });
    for (method, path, body) in [
        ("POST", "/v1/access/actors", user),
        (
            "PUT",
            "/v1/access/policies",
            json!({ "policies": format!("// {HOSTILE}\n") }),
        ),
    ] {
        let (status, response) = node.request(&root.key(), method, path, &body);
        assert_eq!(status, 200, "{response}");
    }
    for line in [
        "access user list",
        "access user list --json",
        "access policy show",
        "access policy show --json",
    ] {
        let out = root.run_ok(&node, line).stdout;
        assert!(out.contains("title"), "{line}: {out}");
        assert!(
            !out.contains(['\u{1b}', '\u{7}', '\u{9b}', '\u{202e}']),
            "{line}: {out:?}"
        );
    }
    assert_eq!(
        root.run_ok(&node, "access policy show --json").json()["policies"],
        format!("// {HOSTILE}\n")
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn each_option_of_an_issuer_works_alone_and_a_group_may_be_an_ldap_name() {
    let folder = tempfile::tempdir().unwrap();
    let (node, root) = node_with_authentication(&folder.path().join("data"), folder.path());
    let set_command = "access issuer set bank --url http://127.0.0.1:1 --client ledger --redirect http://localhost/login/bank/back";
    for option in [
        "--max-age 60",
        "--second-factor-acr gold",
        "--second-factor-amr hwk",
        "--role CN=Tellers,OU=Groups=teller",
    ] {
        root.run_ok(&node, &format!("{set_command} {option}"));
    }
    let listed = root.run_ok(&node, "access issuer list --json").json();
    assert_eq!(
        listed[0]["role_names"],
        json!({ "CN=Tellers,OU=Groups": "teller" })
    );
    CommandOutput::capture(&mut root.command(&node, &format!("{set_command} --role tills=head-teller!")))
        .assert_fails(1, &["role_names/tills"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_policy_file_may_have_any_comment_and_an_import_reports_a_policy_denial() {
    let folder = tempfile::tempdir().unwrap();
    let (node, root) = node_with_authentication(&folder.path().join("data"), folder.path());
    for (name, text) in [
        (
            "limit.cedar",
            "// Größe: the teller’s \"limit, 10 €\nforbid (principal, action, resource) when { context.amount > 1000 };",
        ),
        (
            "bank.toml",
            "[bank]\nname = 'Bank'\nbics = ['TULPKZKA']\n[[currency]]\ncode = 'EUR'\n[[own]]\niban_prefix = 'KZ??998'\ncode = 2010\nopened_by_payments = true\n\
            [[clearing]]\naccount = 'TARGET-EUR'\ncode = 1110\n",
        ),
        (
            "pay.csv",
            "payment_id,debtor_account,creditor_account,amount,currency\n1,KZ719980000000009001,DE89370400440532013000,50.00,EUR\n",
        ),
    ] {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    let run = |line| CommandOutput::capture(root.command(&node, line).current_dir(folder.path()));
    assert_eq!(run("access policy apply limit.cedar").code, 0);
    let imported = run("payment-file import --mapping bank.toml pay.csv");
    assert!(
        imported.code == 1 && imported.stdout.contains("PAY-0014"),
        "{imported:#?}"
    );
}
