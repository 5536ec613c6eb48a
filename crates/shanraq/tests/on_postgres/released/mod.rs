//! Tests that data stored by an earlier release opens completely and gives the same responses as in that
//! release.

mod cards;
mod recording;
mod release_03a8c76f;
mod release_3974bf1;
mod release_790cf8f;
mod release_f6b528b;
mod since_1a6ae8b;
mod surface;

use crate::on_postgres::projection::{KillOnDrop, projection_command, write_projection_config};
use crate::on_postgres::support::{DATABASE, Fixture};
use harness::binary::{run_checked, shanraq, stdout};
use harness::client::Client;
use harness::node::Node;
use recording::Recording;
use serde_json::{Value, json};
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// Starts a `[node]` table. Without it, a node that opens old data would wait for somebody to confirm its clock.
const OLD_DATA: &str = "[node]\nclock_gap_max_days = 3650\n";

/// The stored files of one release, by its commit.
#[derive(Clone, Copy)]
struct Release(&'static str);

impl Release {
    fn file(self, name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/released")
            .join(self.0)
            .join(name)
    }

    /// The text of a file, which may be compressed.
    fn read_text(self, name: &str) -> String {
        stdout(&run_checked(
            Command::new("gzip").arg("-dcf").arg(self.file(name)),
        ))
    }

    fn read_json(self, name: &str) -> Value {
        serde_json::from_str(&self.read_text(name)).unwrap()
    }

    /// A temporary directory with the node's directory in `data`.
    fn unpack(self, name: &str) -> TempDir {
        let folder = tempfile::tempdir().unwrap();
        run_checked(
            Command::new("tar")
                .arg("-xzf")
                .arg(self.file(name))
                .arg("-C")
                .arg(folder.path()),
        );
        folder
    }

    /// Opens the ledger that has every control on, and uses its logins, payment files, evidence and routes.
    fn assert_main_ledger_opens(self, request_count: usize) {
        let ledger = Recording::of(self);
        assert_eq!(items(&ledger.expected["requests"]).len(), request_count);
        ledger.assert_opens(|node| {
            ledger.assert_logins_work(node);
            assert_accepts_writes(&ledger.user(node, "admin"));
            ledger.assert_repeated_import_books_nothing(node);
            ledger.assert_evidence_verifies(node);
            surface::assert_routes_and_metrics_exist(self, &ledger.user(node, "admin"));
        });
    }

    /// PostgreSQL servers with the release's dump, migrated to the current schemas.
    fn load_into_postgres(self, key_file: &Path) -> Fixture {
        let fixture = Fixture::empty(1);
        self.load_dump(&fixture, "roles.sql", "postgres");
        self.load_dump(&fixture, "postgres.sql.gz", DATABASE);
        fixture.migrate("journal");
        fixture.migrate("projection");
        fixture.add_writer();
        let config = std::fs::read_to_string(fixture.path("config.toml")).unwrap();
        std::fs::write(fixture.path("config.toml"), config.replace("[node]\n", OLD_DATA)).unwrap();
        write_secret(&fixture.path("keys"), &std::fs::read_to_string(key_file).unwrap());
        fixture
    }

    fn load_dump(self, fixture: &Fixture, name: &str, database: &str) {
        let server = &fixture.servers.primary;
        let path = fixture.servers.directory().join("load.sql");
        std::fs::write(&path, self.read_text(name)).unwrap();
        let mut psql = Command::new("psql");
        psql.args(["-h", "127.0.0.1", "-p", &server.port.to_string()]);
        psql.args(["-U", harness::postgres::SUPERUSER, "-d", database]);
        psql.args(["-X", "-q", "-o", "/dev/null", "-v", "ON_ERROR_STOP=1", "-f"]);
        server.run_as_owner(psql.arg(&path));
    }

    /// Compares the projection's tables, repeats the recorded requests, and books a transfer into both schemas.
    fn assert_opens_in_postgres(self) {
        let ledger = Recording::of(self);
        let fixture = self.load_into_postgres(&ledger.path("data/keys"));
        for table in ["accounts", "transfers"] {
            assert_table(
                &fixture,
                table,
                "timestamp_ns",
                &self.read_text(&format!("projection-{table}.csv.gz")),
            );
        }
        let node = Node::start(
            fixture
                .serve_command("config.toml", "node", "127.0.0.1:0")
                .args(ledger.key_store_options()),
        );
        ledger.assert_responses(&node);
        ledger.assert_logins_work(&node);
        assert_accepts_writes(&ledger.user(&node, "admin"));
        assert_projection_catches_up(&fixture);
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

fn write_secret(path: &Path, secret: &str) {
    std::fs::write(path, secret).unwrap();
    std::fs::set_permissions(path, Permissions::from_mode(0o600)).unwrap();
}

/// Asserts that every recorded field still has its name, position and value. New fields are allowed.
#[track_caller]
fn assert_matches_recorded(actual: &Value, recorded: &Value, path: &str) {
    assert_eq!(mismatch(actual, recorded, false), None, "{path}");
}

/// Describes the first recorded value that `actual` lacks. A recorded `{"one_of": […]}` depends on the time. With
/// `allows_more_items`, the outermost lists may have further items, in any order.
fn mismatch(actual: &Value, recorded: &Value, allows_more_items: bool) -> Option<String> {
    match (actual, recorded) {
        _ if recorded["one_of"]
            .as_array()
            .is_some_and(|values| values.contains(actual)) =>
        {
            None
        }
        (Value::Object(_), Value::Object(fields)) => fields.iter().find_map(|(name, field)| {
            Some(format!(
                "/{name}{}",
                mismatch(&actual[name], field, allows_more_items)?
            ))
        }),
        (Value::Array(actual), Value::Array(recorded)) if allows_more_items => {
            let is_missing = |item: &&Value| actual.iter().all(|it| mismatch(it, item, false).is_some());
            recorded
                .iter()
                .find(is_missing)
                .map(|item| format!(" lacks {item}"))
        }
        (Value::Array(actual), Value::Array(recorded)) if actual.len() == recorded.len() => (0..actual.len())
            .find_map(|at| Some(format!("/{at}{}", mismatch(&actual[at], &recorded[at], false)?))),
        _ => (actual != recorded).then(|| format!(" is {actual} instead of {recorded}")),
    }
}

#[test]
fn a_changed_or_missing_value_is_a_mismatch_and_a_new_field_is_not() {
    let recorded = json!({ "list": [1, 2], "state": { "one_of": ["pending", "expired"] } });
    for (actual, allows_more_items, matches) in [
        (
            json!({ "list": [1, 2], "state": "expired", "new": 1 }),
            false,
            true,
        ),
        (json!({ "list": [1, 2], "state": "approved" }), false, false),
        (json!({ "list": [1, 2] }), false, false),
        (json!({ "list": [2, 1], "state": "pending" }), false, false),
        (json!({ "list": [1, 2, 3], "state": "pending" }), false, false),
        (json!({ "list": [3, 2, 1], "state": "pending" }), true, true),
        (json!({ "list": [3, 1], "state": "pending" }), true, false),
    ] {
        assert_eq!(
            mismatch(&actual, &recorded, allows_more_items).is_none(),
            matches,
            "{actual}"
        );
    }
}

fn assert_table(fixture: &Fixture, table: &str, order: &str, recorded: &str) {
    let columns = recorded.lines().next().unwrap();
    let sql = format!(
        "copy (select {columns} from ledger.{table} order by {order}) to stdout with (format csv, header)"
    );
    assert_eq!(
        fixture.servers.primary.sql_in(DATABASE, &sql),
        recorded.trim(),
        "{table}"
    );
}

fn verify(data: &Path) -> Value {
    serde_json::from_str(&stdout(&run_checked(
        shanraq().args(["node", "verify", "--json", "--dir"]).arg(data),
    )))
    .unwrap()
}

#[track_caller]
fn assert_serves_at_least_the_floor(node: &Client) {
    let version = node.get("/status")["rules_version"].as_u64().unwrap();
    assert!(
        version >= u64::from(ledger::RULES_FLOOR),
        "rules version {version}"
    );
}

/// Books one more transfer, twice.
fn assert_accepts_writes(node: &Client) {
    let transfer = json!({ "id": 77_000_001, "debit_account_id": 1, "credit_account_id": 2, "amount": 1, "ledger": 978, "code": 1 });
    let body = json!({ "transfers": [transfer] }).to_string();
    for result in ["created", "exists"] {
        let (_, response) = node.try_request("POST", "/v1/transfers", "", &body).unwrap();
        assert_eq!(response["results"][0]["result"], result, "{response}");
    }
}

/// Runs the projection until its tables hold the transfer that [`assert_accepts_writes`] books.
fn assert_projection_catches_up(fixture: &Fixture) {
    write_projection_config(fixture);
    let _running = KillOnDrop(projection_command(fixture, &["run"]).spawn().unwrap());
    let count_query = "select count(*) from ledger.transfers where id = ledger.to_uuid(77000001)";
    fixture.servers.primary.wait_for_in(DATABASE, count_query, "1");
}
