//! DuckDB with the guide's queries, the SQL tables and the API give the same totals.

use super::{count_rows, open, open_accounts, send, start, transfer};
use crate::on_postgres::support::{DATABASE, Fixture};
use harness::binary::CommandOutput;
use harness::environment::{Control, Environment, Layout};
use harness::postgres::SUPERUSER;
use harness::wait::{eventually, wait_for};
use serde_json::{Value, json};
use std::process::Command;

const GUIDE: &str = include_str!("../../../../docs/how-to/analyze-with-parquet.md");
const SQL_REFERENCE: &str = include_str!("../../../../docs/reference/sql-projection.md");
/// Prints the rows of each argument as text, or null if it fails.
const RUN_QUERIES: &str = "
import duckdb, json, sys
def run(query):
    try:
        return [' '.join(map(str, row)) for row in duckdb.execute(query).fetchall()]
    except duckdb.Error as error:
        print(error, file=sys.stderr)
print(json.dumps([run(query) for query in sys.argv[1:]]))";
const NAME: &str = "Aigerim Seitkali";

/// Runs the guide's views and three queries, followed by `more`.
fn duckdb(environment: &Environment, more: &[&str]) -> Value {
    let section = GUIDE
        .split("\n## ")
        .find(|it| it.starts_with("Query with DuckDB"))
        .unwrap();
    let blocks = section
        .split("```sql")
        .skip(1)
        .map(|it| it.split("```").next().unwrap());
    let mut python = Command::new(harness::installed_tool("python-duckdb/bin/python"));
    python.args(["-c", RUN_QUERIES]).args(blocks).args(more);
    let output = CommandOutput::capture(python.current_dir(environment.path("")));
    eprint!("{}", output.stderr);
    output.json()
}

/// The id and posted totals of each account in ledger 1, sorted.
fn api_totals(environment: &Environment) -> Vec<String> {
    let page = environment
        .admin
        .call("POST", "/v1/accounts/query", &json!({ "ledger": 1 }));
    let line = |it: &Value| {
        ["id", "debits_posted", "credits_posted"]
            .map(|name| it[name].as_str().unwrap())
            .join(" ")
    };
    sorted(page["accounts"].as_array().unwrap().iter().map(line))
}

fn sorted(lines: impl Iterator<Item = String>) -> Vec<String> {
    let mut lines = Vec::from_iter(lines);
    lines.sort();
    lines
}

/// Projects each shard of the stopped node into a new database. Returns the totals, and the number of rows by the reference's rule.
fn sql_totals(environment: &Environment, postgres: &Fixture, prefix: &str) -> (Vec<String>, u64) {
    let (server, password_file) = (&postgres.servers.primary, postgres.servers.password_file());
    let own_rows = SQL_REFERENCE
        .split_once("\n## Shards")
        .unwrap()
        .1
        .split("```")
        .nth(1)
        .unwrap();
    let (mut lines, mut row_count) = (Vec::new(), 0);
    for (directory, operator) in [("data", "not in"), ("data/shards/1", "in")] {
        let _ = server.sql_in(DATABASE, "drop schema if exists ledger cascade");
        postgres.migrate("projection");
        let config = format!(
            "key_file = 'data/keys'\njournal.directory = '{directory}'\npace.interval_ms = 1\n[target]\n\
             hosts = ['127.0.0.1:{}']\ndatabase = '{DATABASE}'\nuser = '{SUPERUSER}'\npassword_file = {password_file:?}\n",
            server.port
        );
        std::fs::write(environment.path("projection.toml"), config).unwrap();
        let output = environment.run_offline("node projection run --config projection.toml");
        assert_eq!(output.code, 0, "{output:?}");
        let query = "select concat_ws(' ', ledger.to_number(id), debits_posted, credits_posted) \
                     from ledger.accounts where ledger = 1 and code <> 65535";
        lines.extend(server.sql_in(DATABASE, query).lines().map(str::to_owned));
        // The other shard has a copy of the capture.
        let query = "select kind from ledger.transfers t where ledger.accounting_date(t) = '2020-01-31'";
        assert_eq!(server.sql_in(DATABASE, query), "post", "{directory}");
        let query = own_rows
            .replace("sql\nselect *", "select count(*)")
            .replace("in ('PREFIX')", &format!("{operator} ('{prefix}')"));
        row_count += server.sql_in(DATABASE, &query).parse::<u64>().unwrap();
    }
    (sorted(lines.into_iter()), row_count)
}

fn assert_agreement(environment: &mut Environment, postgres: &Fixture) {
    let totals = wait_for("DuckDB has the totals of the API", || {
        let rows: Vec<String> = serde_json::from_value(duckdb(environment, &[])[2].take()).ok()?;
        Some(api_totals(environment)).filter(|it| *it == sorted(rows.into_iter()))
    });
    eventually(|| count_rows(&open(&environment.path("history"))).is_ok());
    let prefix = format!("{:010x}", environment.id_on_last_shard(1) >> 88);
    environment.while_stopped(|environment| {
        let (sql_totals, sql_rows) = sql_totals(environment, postgres, &prefix);
        assert_eq!(sql_totals, totals);
        let report = environment.run_offline("node parquet verify --json --config node.toml --dir data");
        assert_eq!(report.code, 0, "{report:?}");
        let tables = report.json()["tables"].take();
        let is_compared = |index: usize| tables[index]["unexported_rows"].is_u64();
        assert!((0..4).all(is_compared), "{tables}");
        let transfers = tables
            .as_array()
            .unwrap()
            .iter()
            .filter(|it| it["table"] == "transfers");
        let counts =
            transfers.flat_map(|it| ["rows", "unexported_rows"].map(|name| it[name].as_u64().unwrap()));
        assert_eq!(counts.sum::<u64>(), sql_rows);
        let script =
            "rm -rf partial; cp -a history partial; rm -r partial/*/shard=1 partial/_manifest/*/shard=1";
        let mut shell = std::process::Command::new("sh");
        harness::binary::run_checked(shell.args(["-ec", script]).current_dir(environment.path("")));
        let partial = environment.run_offline("node parquet verify --from partial");
        assert!(
            partial.code == 2 && partial.stdout.contains("shard=1"),
            "{partial:?}"
        );
    });
}

/// Books one row of each kind from shard 1 to shard 0, a failure, and the largest amount in ledger 2.
fn book_every_kind(environment: &Environment) {
    let (admin, far) = (&environment.admin, |number| environment.id_on_last_shard(number));
    open_accounts(admin, 1, &[11, far(12)]);
    open_accounts(admin, 2, &[21, 22]);
    let with = |mut transfer: Value, fields: Value| {
        transfer
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        transfer
    };
    let pay = |id, amount, fields| with(transfer(far(id), [far(12), 11], amount), fields);
    let resolve = |id, hold: u128, flag: &str, amount| {
        pay(
            id,
            amount,
            json!({ "pending_id": far(hold).to_string(), "flags": [flag] }),
        )
    };
    let largest =
        json!({ "ledger": 2, "user_data_64": u64::MAX.to_string(), "user_data_128": u128::MAX.to_string() });
    for transfer in [
        pay(30, 1, json!({ "flags": ["pending"], "timeout": 1 })),
        pay(31, 20, json!({ "flags": ["pending"] })),
        with(
            resolve(32, 31, "post_pending_transfer", 10),
            json!({ "accounting_date": "2020-01-31" }),
        ),
        pay(33, 300, json!({ "flags": ["pending"] })),
        resolve(34, 33, "void_pending_transfer", 300),
        pay(
            35,
            7_000_000_000_000_000_005,
            json!({ "metadata": { "payer": NAME } }),
        ),
        with(transfer(36, [21, 22], u128::MAX), largest),
    ] {
        assert_eq!(send(admin, transfer), "created");
    }
    assert_eq!(
        send(admin, transfer(37, [11, 404], 1)),
        "credit_account_not_found"
    );
    eventually(|| admin.get("/v1/accounts/11")["credits_pending"] == "0");
    assert_eq!(send(admin, pay(38, 4_000, json!({}))), "created");
}

#[test]
#[ignore = "needs PostgreSQL and DuckDB"]
fn duckdb_sql_and_the_api_agree_after_kills_and_a_restore() {
    let postgres = Fixture::empty(0);
    let mut environment = start(Layout::Shards(2), &[Control::Audit, Control::Archive]);
    book_every_kind(&environment);
    let load = environment.start_load(2);
    for _ in 0..3 {
        load.wait_for_more(20);
        environment.kill_and_restart();
    }
    load.stop_and_verify();
    assert_agreement(&mut environment, &postgres);

    let target = environment.id_on_last_shard(38);
    environment.restore(&format!("--after-transfer {target}"));
    let route = [11, environment.id_on_last_shard(12)];
    assert_eq!(send(&environment.admin, transfer(40, route, 50_000)), "created");
    assert_agreement(&mut environment, &postgres);

    let results = duckdb(
        &environment,
        &[
            "select kind, amount, debit_debits_posted_low, credit_credits_posted_low from transfers where shard = 1 order by timestamp_ns",
            "select user_data_64, user_data_128, credit_credits_posted_high from transfers where ledger = 2",
            "select sum(amount) from transfers where ledger = 2",
            &format!("select count(*) from 'history/transfers/*/*.parquet' t where t::text like '%{NAME}%'"),
            "select kind, accounting_day_end_s, closing_entry from transfers where accounting_day_end_s is not null",
        ],
    );
    let turnover = results[1].as_array().unwrap().iter();
    let turnover = turnover.map(|day| {
        day.as_str()
            .unwrap()
            .rsplit(' ')
            .next()
            .unwrap()
            .parse::<u128>()
            .unwrap()
    });
    assert_eq!(turnover.sum::<u128>(), 7_000_000_000_000_054_015);
    assert_eq!(
        results[3],
        json!(["1 7 54015", "2 340282366920938463463 374607431768211455"])
    );
    let mut rows: Vec<String> = serde_json::from_value(results[4].clone()).unwrap();
    let expiry = rows.iter().position(|it| it.starts_with("expiry 1 "));
    rows.remove(expiry.expect("the expiry is exported"));
    assert_eq!(
        rows,
        [
            "pending 1 0 None",
            "pending 20 0 None",
            "post 10 10 None",
            "pending 300 10 None",
            "void 300 10 None",
            "transfer 7000000000000000005 15 None",
            "transfer 4000 4015 None",
        ]
    );
    assert_eq!(
        results[5],
        json!([format!("{} {} 340282366920938463463", u64::MAX, u128::MAX)])
    );
    assert_eq!(results[6], Value::Null, "an amount that does not fit is an error");
    assert_eq!(results[7], json!(["0"]));
    assert_eq!(results[8], json!(["post 1580515199 False"]));

    let search = "audit search --json --operation parquetExportEnabled";
    eventually(|| environment.admin.run_ok(search).json() != json!([]));
}
