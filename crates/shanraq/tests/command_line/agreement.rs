//! Tests that `policy explain`, REST, unary gRPC and a Submit stream reach the same authorization decision
//! for random users, policies and requests. `SHANRAQ_SEEDS` sets the number of policy sets.

use crate::command_line::login::{CliUser, node_with_authentication};
use harness::binary::CommandOutput;
use harness::node::Node;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use tonic::transport::Channel;
use tonic::{Code, Request, Status};
use wire::v1::ledger_client::LedgerClient;
use wire::v1::{self, submit_reply, submit_request};

const USERS: [&str; 3] = ["u0", "u1", "u2"];
const REQUESTS_PER_SEED: usize = 12;

const PRINCIPALS: &[&str] = &[
    r#"principal in Role::"teller""#,
    r#"principal in Role::"till""#,
    r#"principal == User::"u0""#,
    "principal",
];
const RESOURCES: &[&str] = &["resource", "resource", r#"resource == Ledger::"978""#];
/// Conditions on any request.
const GENERAL_CONDITIONS: &[&str] = &[
    r#"principal.hasTag("branch") && principal.getTag("branch") == "north""#,
    r#"resource in [Ledger::"840", Ledger::"826"]"#,
    r#"context.network.isInRange(ip("127.0.0.0/8"))"#,
    r#"context.time > datetime("2020-01-01")"#,
    r#"principal.name like "*1""#,
];
const TRANSFER_CONDITIONS: &[&str] = &[
    "context.amount > 500",
    "context.amount * 2 <= 600",
    "[2, 3].contains(context.code)",
    "context.flags.pending",
    "context.flags.balancing",
    r#"["1", "12"].contains(context.debit.id)"#,
    "context.debit.code == context.credit.code",
    r#"principal.hasTag("owner") && principal.getTag("owner") == context.debit.owner"#,
    r#"context.credit.owner like "*2""#,
];
const ACCOUNT_CONDITIONS: &[&str] = &[
    "context.account.code == 10",
    r#"principal.hasTag("owner") && principal.getTag("owner") == context.account.owner"#,
    r#"context.account.owner like "*2""#,
];

fn pick<T: Copy>(random: &mut StdRng, choices: &[T]) -> T {
    *choices.choose(random).unwrap()
}

fn random_policy(random: &mut StdRng) -> String {
    let (action, conditions) = pick(
        random,
        &[
            (r#"in Action::"post""#, TRANSFER_CONDITIONS),
            (r#"== Action::"createTransfers""#, TRANSFER_CONDITIONS),
            (r#"== Action::"createAccounts""#, ACCOUNT_CONDITIONS),
            (r#"== Action::"lookupAccounts""#, ACCOUNT_CONDITIONS),
        ],
    );
    let (first, second) = (
        pick(random, conditions),
        pick(random, &[GENERAL_CONDITIONS, conditions].concat()),
    );
    format!(
        "{} ({}, action {action}, {}) when {{ principal.name != \"admin\" }} {} {{ ({first}) {} ({second}) }};\n",
        pick(random, &["permit", "forbid"]),
        pick(random, PRINCIPALS),
        pick(random, RESOURCES),
        pick(random, &["when", "unless"]),
        pick(random, &["&&", "||", "&& !"]),
    )
}

/// Accounts 1 to 3 are in one ledger, and 11 to 13 in another.
fn ledger_of(account: u64) -> u32 {
    if account < 10 { 978 } else { 840 }
}

/// A request in the forms that the four routes need.
enum TestRequest {
    Transfer(v1::Transfer),
    Account(v1::Account),
    Lookup(u64),
}

impl TestRequest {
    fn random(random: &mut StdRng) -> Self {
        let base = pick(random, &[0, 10]);
        let debit_offset = random.random_range(0..3);
        let (debit, credit) = (
            base + 1 + debit_offset,
            base + 1 + (debit_offset + random.random_range(1..3)) % 3,
        );
        match random.random_range(0..4) {
            0 => Self::Lookup(debit),
            1 => Self::Account(v1::Account {
                ledger: ledger_of(debit),
                code: pick(random, &[10, 20]),
                user_data_128: 100 + debit,
                ..Default::default()
            }),
            _ => Self::Transfer(v1::Transfer {
                debit_account_id: debit,
                credit_account_id: credit,
                amount: pick(random, &[1, 300, 301, 500, 501]),
                ledger: ledger_of(debit),
                code: random.random_range(1..4),
                flags: pick(random, &FLAGS).0.bits().into(),
                ..Default::default()
            }),
        }
    }

    /// The arguments of `policy explain` after the user's name.
    fn explain_arguments(&self) -> String {
        match self {
            Self::Lookup(id) => format!("lookupAccounts --account {id}"),
            Self::Account(it) => format!(
                "createAccounts --ledger {} --account-code {} --account-owner {}",
                it.ledger, it.code, it.user_data_128
            ),
            Self::Transfer(it) => format!(
                "createTransfers --debit {} --credit {} --amount {} --code {}{}",
                it.debit_account_id,
                it.credit_account_id,
                it.amount,
                it.code,
                flag_of(it).1
            ),
        }
    }

    fn is_allowed_over_rest(&self, node: &Node, key: &str, id: u64) -> bool {
        let (path, body) = match self {
            Self::Lookup(id) => ("/v1/accounts/lookup", json!({ "ids": [id] })),
            Self::Account(it) => {
                let account = json!({ "id": id, "ledger": it.ledger, "code": it.code, "user_data_128": it.user_data_128 });
                ("/v1/accounts", json!({ "accounts": [account] }))
            }
            Self::Transfer(it) => {
                let transfer = json!({ "id": id, "debit_account_id": it.debit_account_id, "credit_account_id": it.credit_account_id,
                    "amount": it.amount, "ledger": it.ledger, "code": it.code, "flags": flag_of(it).2 });
                ("/v1/transfers", json!({ "transfers": [transfer] }))
            }
        };
        let (status, response) = node.request(key, "POST", path, &body);
        assert!(matches!(status, 200 | 403), "{response}");
        status == 200 && response["accounts"] != json!([])
    }

    async fn is_allowed_over_grpc(&self, client: &mut LedgerClient<Channel>, key: &str, id: u64) -> bool {
        let outcome = match (self, self.submit_body(id)) {
            (_, Some(submit_request::Body::Accounts(it))) => {
                client.create_accounts(with_key(key, it)).await.map(|_| true)
            }
            (_, Some(submit_request::Body::Transfers(it))) => {
                client.create_transfers(with_key(key, it)).await.map(|_| true)
            }
            (Self::Lookup(id), _) => {
                let request = v1::LookupRequest {
                    ids: vec![v1::Uint128 { low: *id, high: 0 }],
                };
                let page = client.lookup_accounts(with_key(key, request)).await;
                page.map(|page| !page.into_inner().accounts.is_empty())
            }
            _ => unreachable!("every write has a body"),
        };
        outcome.unwrap_or_else(expect_denied)
    }

    /// `None` for a read, which a stream cannot carry.
    async fn is_allowed_over_submit(
        &self,
        client: &mut LedgerClient<Channel>,
        key: &str,
        id: u64,
    ) -> Option<bool> {
        let request = v1::SubmitRequest {
            body: Some(self.submit_body(id)?),
            ..Default::default()
        };
        let reply = async {
            let replies = client.submit(with_key(key, tokio_stream::once(request))).await?;
            match replies
                .into_inner()
                .message()
                .await?
                .and_then(|reply| reply.body)
                .unwrap()
            {
                submit_reply::Body::Failure(it) => {
                    Err(Status::new(Code::from(it.grpc_code.cast_signed()), it.message))
                }
                _ => Ok(true),
            }
        };
        Some(reply.await.unwrap_or_else(expect_denied))
    }

    fn submit_body(&self, id: u64) -> Option<submit_request::Body> {
        match self {
            Self::Lookup(_) => None,
            Self::Account(it) => Some(submit_request::Body::Accounts(v1::CreateAccountsRequest {
                accounts: vec![v1::Account { id, ..it.clone() }],
            })),
            Self::Transfer(it) => Some(submit_request::Body::Transfers(v1::CreateTransfersRequest {
                transfers: vec![v1::Transfer { id, ..it.clone() }],
            })),
        }
    }
}

/// A flag, its argument for `policy explain`, and its names in JSON.
type Flag = (ledger::TransferFlags, &'static str, &'static [&'static str]);

const FLAGS: [Flag; 3] = [
    (ledger::TransferFlags::empty(), "", &[]),
    (ledger::TransferFlags::PENDING, " --flag pending", &["pending"]),
    (
        ledger::TransferFlags::BALANCING_DEBIT,
        " --flag balancing",
        &["balancing_debit"],
    ),
];

fn flag_of(transfer: &v1::Transfer) -> Flag {
    FLAGS
        .into_iter()
        .find(|flag| u32::from(flag.0.bits()) == transfer.flags)
        .unwrap()
}

fn expect_denied(status: Status) -> bool {
    assert_eq!(status.code(), Code::PermissionDenied, "{status}");
    false
}

fn with_key<T>(key: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    let value = format!("Bearer {key}").parse().unwrap();
    request.metadata_mut().insert("authorization", value);
    request
}

/// Gives the users random roles and attributes, and applies random policies. Returns the policies.
fn randomize_access(node: &Node, root: &CliUser, random: &mut StdRng) -> String {
    let put = |path: &str, body: Value| node.request(&root.key(), "PUT", path, &body);
    for name in USERS {
        let roles: Vec<&&str> = ["viewer", "teller", "accountant", "till"]
            .iter()
            .filter(|_| random.random_bool(0.45))
            .collect();
        let attributes = json!({ "branch": pick(random, &["north", "south"]), "owner": pick(random, &["101", "102", "111"]) });
        let (status, response) = put(
            &format!("/v1/access/actors/{name}"),
            json!({ "roles": roles, "attributes": attributes }),
        );
        assert_eq!(status, 200, "{response}");
    }
    loop {
        let policies: String = (0..6).map(|_| random_policy(random)).collect();
        match put("/v1/access/policies", json!({ "policies": policies })) {
            (200, _) => return policies,
            (_, error) => assert!(error.to_string().contains("never"), "{error}"),
        }
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn explain_rest_unary_grpc_and_submit_decide_alike() {
    let folder = tempfile::tempdir().unwrap();
    let (node, root) = node_with_authentication(&folder.path().join("data"), folder.path());
    let accounts = [1, 2, 3, 11, 12, 13]
        .map(|id| json!({ "id": id, "ledger": ledger_of(id), "code": 10 + id % 2 * 10, "user_data_128": 100 + id }));
    assert_eq!(
        node.request(
            &root.key(),
            "POST",
            "/v1/accounts",
            &json!({ "accounts": accounts })
        )
        .0,
        200
    );
    let keys = USERS.map(|name| {
        root.run_ok(&node, &format!("access user add {name} --service-account"));
        root.run_ok(&node, &format!("access key add {name}"))
            .stdout
            .trim()
            .to_owned()
    });
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let mut client = runtime
        .block_on(LedgerClient::connect(format!("http://{}", node.address)))
        .unwrap();

    let seeds: u64 = std::env::var("SHANRAQ_SEEDS").map_or(6, |seeds| seeds.parse().unwrap());
    let mut ids = (1000..).step_by(3);
    let mut decisions = Vec::new();
    for seed in 0..seeds {
        let mut random = StdRng::seed_from_u64(seed);
        let policies = randomize_access(&node, &root, &mut random);
        for id in ids.by_ref().take(REQUESTS_PER_SEED) {
            let (user, request) = (
                random.random_range(0..USERS.len()),
                TestRequest::random(&mut random),
            );
            let line = format!(
                "access policy explain {} {}",
                USERS[user],
                request.explain_arguments()
            );
            let explained = CommandOutput::capture(&mut root.command(&node, &line));
            assert!(matches!(explained.code, 0 | 2), "{explained:#?}");
            let expected = explained.code == 0;
            let key = &keys[user];
            let route_decisions = [
                Some(request.is_allowed_over_rest(&node, key, id)),
                Some(runtime.block_on(request.is_allowed_over_grpc(&mut client, key, id + 1))),
                runtime.block_on(request.is_allowed_over_submit(&mut client, key, id + 2)),
            ];
            assert!(
                route_decisions
                    .iter()
                    .flatten()
                    .all(|is_allowed| *is_allowed == expected),
                "seed {seed}: `{line}` says {expected}; REST, gRPC and Submit say {route_decisions:?}\n{policies}"
            );
            decisions.push(expected);
        }
    }
    let allowed = decisions.iter().filter(|is_allowed| **is_allowed).count();
    assert!(
        (15..=85).contains(&(100 * allowed / decisions.len())),
        "{allowed} of {} were allowed",
        decisions.len()
    );
}
