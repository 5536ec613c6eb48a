//! Helpers that run the real binary on a real PostgreSQL and call it over REST.

use harness::binary::{run_checked, shanraq, stdout};
use harness::client::Client;
use harness::node::Node;
use harness::postgres::{Options, SUPERUSER, Servers};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::process::Command;

pub const DATABASE: &str = "shanraq";
/// The writer role's password in tests.
const WRITER_PASSWORD: &str = "only for tests";

/// PostgreSQL servers with the schema and a writer role, and a directory for node files.
pub struct Fixture {
    pub servers: Servers,
    folder: tempfile::TempDir,
}

impl Fixture {
    pub fn start(standbys: usize) -> Self {
        let fixture = Self::empty(standbys);
        assert!(fixture.migrate("journal").contains("from version 0"));
        assert!(fixture.migrate("journal").contains("already"));
        fixture.add_writer();
        fixture
    }

    /// Starts with an empty database.
    pub fn empty(standbys: usize) -> Self {
        let options = Options {
            standbys,
            ..Options::default()
        };
        let servers = Servers::start(&options);
        let _ = servers.primary.sql(&format!("create database {DATABASE}"));
        Self {
            servers,
            folder: tempfile::tempdir().unwrap(),
        }
    }

    /// Migrates the journal's or the projection's schema to this binary's version.
    pub fn migrate(&self, schema: &str) -> String {
        let port = self.servers.primary.port;
        let url = format!("postgresql://{SUPERUSER}@127.0.0.1:{port}/{DATABASE}");
        let mut command = shanraq();
        command.args(["node", schema, "migrate", "--url", &url, "--password-file"]);
        stdout(&run_checked(command.arg(self.servers.password_file())))
    }

    pub fn add_writer(&self) {
        let sql =
            format!("create role test_writer login password '{WRITER_PASSWORD}' in role shanraq_writer");
        let _ = self.servers.primary.sql_in(DATABASE, &sql);
        self.write_config();
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub fn write_config(&self) {
        std::fs::write(self.path("password"), WRITER_PASSWORD).unwrap();
        let names: Vec<_> = self.servers.standbys.iter().map(|it| it.name.clone()).collect();
        let durability = match names.is_empty() {
            true => "durability = \"local\"".to_owned(),
            false => format!("durability = \"standbys\"\nstandbys = {names:?}"),
        };
        let config = format!(
            "[node]\nkey_file = {:?}\n[journal.postgres]\nhosts = [\"127.0.0.1:{}\"]\nuser = \"test_writer\"\npassword_file = {:?}\n{durability}\n",
            self.path("keys"),
            self.servers.primary.port,
            self.path("password"),
        );
        std::fs::write(self.path("config.toml"), config).unwrap();
    }

    pub fn serve(&self, directory: &str) -> Node {
        self.serve_with("config.toml", directory, "127.0.0.1:0")
    }

    /// Starts a cluster member. Its directory and configuration file are named after it.
    pub fn serve_member(&self, name: &str, etcd: &[String]) -> Node {
        Node::start(&mut self.member_command(name, etcd))
    }

    /// Starts a member with a lease that outlasts the test.
    pub fn serve_member_with_long_lease(&self, name: &str, etcd: &[String]) -> Node {
        self.serve_member_with_setting(name, etcd, "lease_s = 60")
    }

    /// Starts a read-only member.
    pub fn serve_reader(&self, name: &str, etcd: &[String]) -> Node {
        self.serve_member_with_setting(name, etcd, "only_reads = true")
    }

    fn serve_member_with_setting(&self, name: &str, etcd: &[String], setting: &str) -> Node {
        let mut command = self.member_command(name, etcd);
        let path = self.path(&format!("{name}.toml"));
        let config = std::fs::read_to_string(&path).unwrap();
        std::fs::write(&path, format!("{config}{setting}\n")).unwrap();
        Node::start(&mut command)
    }

    /// Starts a member with this disk reserve, in bytes.
    pub fn serve_member_with_reserve(&self, name: &str, etcd: &[String], bytes: u64) -> Node {
        let standalone = std::fs::read_to_string(self.path("config.toml")).unwrap();
        let reserve = format!("[node]\ndisk_reserve_bytes = {bytes}\n");
        Node::start(&mut self.member_command_from(&standalone.replace("[node]\n", &reserve), name, etcd))
    }

    /// Starts a member whose wall clock is shifted by `seconds`. The monotonic clock is unaffected.
    pub fn serve_member_with_clock_offset(&self, name: &str, etcd: &[String], seconds: i64) -> Node {
        let mut command = self.member_command(name, etcd);
        harness::clock::shift(&mut command, &format!("{seconds:+}s"));
        Node::start(&mut command)
    }

    /// Starts a member that can reach PostgreSQL only on these ports.
    pub fn serve_member_with_ports(&self, name: &str, etcd: &[String], ports: &[u16]) -> Node {
        let standalone = std::fs::read_to_string(self.path("config.toml")).unwrap();
        let primary = format!("\"127.0.0.1:{}\"", self.servers.primary.port);
        let hosts = ports.iter().map(|port| format!("\"127.0.0.1:{port}\""));
        let config = standalone.replace(&primary, &hosts.collect::<Vec<_>>().join(", "));
        Node::start(&mut self.member_command_from(&config, name, etcd))
    }

    fn member_command(&self, name: &str, etcd: &[String]) -> Command {
        let standalone = std::fs::read_to_string(self.path("config.toml")).unwrap();
        self.member_command_from(&standalone, name, etcd)
    }

    fn member_command_from(&self, standalone: &str, name: &str, etcd: &[String]) -> Command {
        let address = harness::etcd::free_address().to_string();
        let member = format!("[cluster]\nname = {name:?}\netcd = {etcd:?}\nadvertise = {address:?}\n");
        let config = format!("{name}.toml");
        std::fs::write(self.path(&config), format!("{standalone}{member}")).unwrap();
        self.serve_command(&config, name, &address)
    }

    fn serve_with(&self, config: &str, directory: &str, listen: &str) -> Node {
        Node::start(&mut self.serve_command(config, directory, listen))
    }

    pub fn serve_command(&self, config: &str, directory: &str, listen: &str) -> Command {
        let mut command = shanraq();
        command
            .args(["serve", "--json", "--listen", listen, "--config"])
            .arg(self.path(config))
            .arg("--dir")
            .arg(self.path(directory));
        command
    }

    /// Starts a node with a local journal.
    pub fn serve_embedded(&self, directory: &str) -> Node {
        Node::start_in(&self.path(directory))
    }
}

/// Transfers of 5 from account 1 to account 2.
pub trait Payments {
    fn post_results(&self, path: &str, body: &Value) -> Vec<String>;
    fn open_accounts(&self);
    fn pay(&self, ids: std::ops::Range<u32>) -> Vec<String>;
    /// Returns the results, or `None` if the node gives no definite response.
    fn try_pay(&self, ids: std::ops::Range<u32>) -> Option<Vec<String>>;
    fn credited_total(&self) -> String;
}

impl Payments for Client {
    fn post_results(&self, path: &str, body: &Value) -> Vec<String> {
        result_names(&self.call("POST", path, body))
    }

    fn open_accounts(&self) {
        let account = |id: u32| json!({ "id": id, "ledger": 1, "code": 10 });
        let body = json!({ "accounts": [account(1), account(2)] });
        assert_eq!(self.post_results("/v1/accounts", &body), ["created", "created"]);
    }

    fn pay(&self, ids: std::ops::Range<u32>) -> Vec<String> {
        self.post_results("/v1/transfers", &payments_body(ids))
    }

    fn try_pay(&self, ids: std::ops::Range<u32>) -> Option<Vec<String>> {
        let (status, response) =
            self.try_request("POST", "/v1/transfers", "", &payments_body(ids).to_string())?;
        (status == 200).then(|| result_names(&response))
    }

    fn credited_total(&self) -> String {
        let response = self.call("POST", "/v1/accounts/lookup", &json!({ "ids": [2] }));
        response["accounts"][0]["credits_posted"]
            .as_str()
            .unwrap()
            .to_owned()
    }
}

pub fn all_results_are(results: &[String], name: &str) -> bool {
    results.iter().all(|result| result == name)
}

pub fn payments_body(ids: std::ops::Range<u32>) -> Value {
    let transfer = |id| json!({ "id": id, "debit_account_id": 1, "credit_account_id": 2, "amount": 5, "ledger": 1, "code": 7 });
    json!({ "transfers": ids.map(transfer).collect::<Vec<_>>() })
}

fn result_names(response: &Value) -> Vec<String> {
    let results = response["results"].as_array().unwrap();
    let name = |result: &Value| result["result"].as_str().unwrap().to_owned();
    results.iter().map(name).collect()
}
