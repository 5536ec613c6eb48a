//! Calls every operation of the table from 64 callers at once, with every control on, while payments are booked.

use super::crowd::Crowd;
use super::generated::Specification;
use super::inputs::Inputs;
use super::{grpc, memory_setting, metric, take_peak_mib};
use api::operations::{Operation, RestBinding};
use harness::client::Client;
use harness::environment::{Control, Environment, Layout};
use harness::wait::wait_until;
use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Barrier;
use std::time::{Duration, Instant};
use tonic::Code;

const CALLERS: usize = 64;
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// How many callers got each HTTP status, and one of their responses.
type Outcomes = BTreeMap<u16, (usize, String)>;

/// Each caller waits at the barrier once its input is ready.
fn together(call: impl Fn(&Barrier) -> (u16, String) + Sync) -> Outcomes {
    let (ready, mut outcomes) = (Barrier::new(CALLERS), Outcomes::new());
    std::thread::scope(|scope| {
        let callers: Vec<_> = (0..CALLERS).map(|_| scope.spawn(|| call(&ready))).collect();
        for caller in callers {
            let (status, detail) = caller.join().unwrap();
            outcomes.entry(status).or_insert((0, detail)).0 += 1;
        }
    });
    outcomes
}

/// Returns the status, and the connection with the rest of the response unread.
fn send(client: &Client, request_line: &str, content_type: &str, body: &str) -> (u16, BufReader<TcpStream>) {
    let key = client.key_file().map(|it| std::fs::read_to_string(it).unwrap());
    let authorization = key.map_or_else(String::new, |it| {
        format!("authorization: Bearer {}\r\n", it.trim())
    });
    let head = format!(
        "{request_line} HTTP/1.1\r\nhost: {}\r\n{authorization}connection: close\r\nrequest-timeout: {}\r\n\
         content-type: {content_type}\r\ncontent-length: {}\r\n\r\n",
        client.address,
        TIMEOUT.as_secs(),
        body.len()
    );
    let mut connection = TcpStream::connect(&client.address).unwrap();
    connection.set_read_timeout(Some(3 * TIMEOUT)).unwrap();
    // The node may respond without reading the body.
    let _ = connection
        .write_all(head.as_bytes())
        .and_then(|()| connection.write_all(body.as_bytes()));
    let (mut response, mut line) = (BufReader::new(connection), String::new());
    let _ = response.read_line(&mut line);
    (
        line.split(' ').nth(1).map_or(0, |it| it.parse().unwrap()),
        response,
    )
}

fn call_rest(
    client: &Client,
    inputs: &Inputs,
    specification: &Specification,
    operation: &Operation,
    rest: &RestBinding,
) -> Outcomes {
    let name = operation.action.name;
    let path: Vec<_> = rest
        .path
        .split('/')
        .map(|it| {
            if it.starts_with('{') {
                inputs.path_value(name)
            } else {
                it.to_owned()
            }
        })
        .collect();
    let query = inputs
        .query(name)
        .map_or_else(|| specification.query(rest.method, rest.path), str::to_owned);
    let request_line = format!("{} {}?{query}", rest.method, path.join("/"));
    let content_type = if operation.takes_file {
        "application/octet-stream"
    } else {
        "application/json"
    };
    // The largest body costs the parser most, and a small one gets past it.
    let sizes = [
        inputs.body_bytes().min(rest.body_bytes_max.unwrap_or(usize::MAX)),
        64,
    ];
    let generated = sizes.map(|bytes| specification.body(rest.method, rest.path, bytes));
    together(|all| {
        let body = inputs.body(name);
        let generated = &generated[inputs.new_ids(1).start as usize % 2];
        all.wait();
        let (status, response) = send(
            client,
            request_line.trim_end_matches('?'),
            content_type,
            body.as_ref().unwrap_or(generated),
        );
        // Nobody reads before all have their response.
        all.wait();
        let mut start = Vec::new();
        let _ = response.take(2_000).read_to_end(&mut start);
        (
            status,
            format!(
                "{:.160}",
                String::from_utf8_lossy(&start)
                    .split("\"detail\":")
                    .nth(1)
                    .unwrap_or_default()
            ),
        )
    })
}

fn call_grpc(client: &Client, inputs: &Inputs, method: &str) -> Outcomes {
    together(|all| {
        all.wait();
        let status = grpc::call(client, inputs, method)
            .err()
            .unwrap_or_else(|| tonic::Status::ok(""));
        let equivalent = match status.code() {
            Code::Ok => 200,
            Code::ResourceExhausted => 429,
            Code::Unavailable => 503,
            Code::DeadlineExceeded | Code::Cancelled => 504,
            _ => 500,
        };
        (equivalent, status.message().to_owned())
    })
}

/// `OPERATIONS` can name the operations to call. `further_accounts` keep paying each other meanwhile.
fn call_every_operation(limit_mib: u64, items: usize, further_accounts: u128) {
    // A report that is cut short begins with the standard output.
    std::panic::set_hook(Box::new(|failure| println!("{failure}")));
    let mut environment =
        Environment::start_with(Layout::Shards(2), Control::ALL, |_| memory_setting(limit_mib));
    let admin = environment.admin.clone();
    let leaving = environment.add_person("leaving", "teller");
    let (inputs, specification) = (
        Inputs::prepare(&environment, items),
        Specification(admin.get("/openapi.json")),
    );
    let crowd = (further_accounts > 0).then(|| Crowd::start(&admin, further_accounts));
    let load = environment.start_load(1);
    let mut failures = Vec::new();
    let mut run = |name: &str, must_succeed: bool, calls: &dyn Fn() -> Outcomes| {
        let started = Instant::now();
        let outcomes = calls();
        load.wait_for_more(1);
        let peak_mib = take_peak_mib(&admin);
        let line = format!(
            "{name}: {peak_mib} MiB, {:.1?}, longest gap between payments {:.1?}, {outcomes:?}",
            started.elapsed(),
            load.take_longest_gap()
        );
        eprintln!("{line}");
        let has_failed = outcomes.iter().any(|(status, (_, detail))| {
            *status == 0 || *status == 500 && !detail.contains("was interrupted")
        });
        let is_accepted = outcomes.iter().any(|(status, (_, detail))| {
            (200..300).contains(status) || detail.contains("a second person must approve")
        });
        if peak_mib > limit_mib || has_failed || must_succeed && !is_accepted {
            failures.push(line);
        }
    };
    let mut operations: Vec<_> = admin_api::complete_api().operations.iter().collect();
    operations.retain(|it| {
        std::env::var("OPERATIONS")
            .ok()
            .is_none_or(|names| names.split(',').any(|name| name == it.action.name))
    });
    // Reads come first, so that the size of what they read is known.
    operations.sort_by_key(|it| it.changes_state && it.action.name != "issueStatement");
    for operation in operations {
        let name = operation.action.name;
        let client = match name {
            "logOut" => &leaving,
            _ if operation.action.permission == gateway::Permission::Approve => &environment.approvers[0],
            _ => &admin,
        };
        let has_valid_input = inputs.body(name).is_some();
        assert!(
            has_valid_input || !operation.takes_file,
            "add the most expensive file of {name} to this test"
        );
        if let Some(rest) = &operation.rest {
            run(name, has_valid_input, &|| {
                call_rest(client, &inputs, &specification, operation, rest)
            });
        }
        if let Some(method) = operation.grpc_method {
            run(method, true, &|| call_grpc(client, &inputs, method));
        }
    }
    assert!(failures.is_empty(), "{failures:?}");
    if let Some(crowd) = crowd {
        crowd.stop();
    }
    wait_until_released(&admin);
    environment.kill_and_restart();
    load.wait_for_more(1);
    assert!(take_peak_mib(&admin) <= limit_mib);
    load.stop_and_verify();
}

fn wait_until_released(client: &Client) {
    wait_until("large requests hold no memory", || {
        ["requests", "payments"].iter().all(|it| {
            metric(
                client,
                &format!("shanraq_memory_reserved_bytes{{share=\"{it}\"}}"),
            ) == 0.0
        })
    });
}

#[test]
#[ignore = "keeps two cores busy for minutes"]
fn every_operation_stays_within_a_small_budget() {
    call_every_operation(512, 64, 0);
}

#[test]
#[ignore = "needs an optimized binary; run by `cargo xtask resources`"]
fn manual_every_operation_stays_within_two_gibibytes() {
    call_every_operation(2_048, 8_190, 0);
}

#[test]
#[ignore = "needs an optimized binary; run by `cargo xtask resources`"]
fn manual_every_operation_stays_within_the_budget_of_a_nearly_full_state() {
    call_every_operation(2_048, 64, 1_100_000);
}

#[test]
fn slow_readers_hold_little_memory_and_get_whole_pages() {
    let environment = Environment::start_with(Layout::Node, &[], |_| memory_setting(384));
    let (client, inputs) = (&environment.admin, Inputs::prepare(&environment, 1_500));
    let query = inputs.body("queryTransfers").unwrap();
    let allocated_before = metric(client, "shanraq_memory_allocated_bytes");
    // On a busy machine, further pages would keep the first reader waiting beyond the node's write timeout.
    let readers: Vec<_> = (0..3)
        .map(|_| send(client, "POST /v1/transfers/query", "application/json", &query))
        .collect();
    wait_until_released(client);
    wait_until("the pages have left memory", || {
        metric(client, "shanraq_memory_allocated_bytes") < allocated_before + 16e6
    });
    for (status, response) in readers {
        let text = std::io::read_to_string(response).unwrap();
        let page: serde_json::Value = serde_json::from_str(text.split_once("\r\n\r\n").unwrap().1).unwrap();
        assert_eq!(
            (status, page["transfers"].as_array().unwrap().len()),
            (200, 1_500)
        );
        assert!(text.len() > 12_000_000);
    }
}

#[test]
fn a_list_whose_index_cannot_fit_is_refused_before_it_is_stored() {
    let environment = Environment::start_with(Layout::Node, &[], |_| memory_setting(256));
    let import = |names| {
        environment
            .admin
            .try_request(
                "POST",
                "/v1/screening/lists",
                "content-type: text/csv",
                &super::inputs::sanctions_list(names),
            )
            .unwrap()
    };
    let (status, refusal) = import(30_000);
    assert_eq!((status, refusal["code"].as_str()), (413, Some("API-0080")));
    assert_eq!(environment.admin.get("/v1/screening")["enabled"], false);
    assert_eq!(import(100).0, 200);
}

#[test]
fn a_policy_whose_syntax_tree_cannot_fit_is_refused_before_it_is_parsed() {
    let environment = Environment::start_with(Layout::Node, &[], |_| memory_setting(2_048));
    let policies = format!(
        "permit (principal, action, resource) when {{ [{}1].contains(2) }};",
        "1,".repeat(250_000)
    );
    let (status, refusal) = environment.admin.request(
        "",
        "PUT",
        "/v1/access/policies",
        &serde_json::json!({ "policies": policies }),
    );
    assert_eq!((status, refusal["code"].as_str()), (413, Some("API-0080")));
}
