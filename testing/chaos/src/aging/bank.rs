//! The ledger that ages: its controls, its load, its nodes, and the books that each of them must show.

use super::database::Database;
use super::usage::entries;
use harness::binary::shanraq;
use harness::client::Client;
use harness::deadlines::{back_off, wait_for_exit};
use harness::environment::{Control, Environment, Layout};
use harness::load::post_with_retry;
use harness::node::Node;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

/// The accounts of the workload that belong to the bank and to merchants, which monitoring exempts.
const BUSY_ACCOUNTS: u64 = 100;

/// The shape of the load's requests.
#[derive(Clone, Copy)]
pub struct Requests {
    pub transfers: u64,
    pub named_percent: u64,
}

pub const SINGLE: Requests = Requests {
    transfers: 1,
    named_percent: 0,
};
pub const BATCHED: Requests = Requests {
    transfers: 8_190,
    named_percent: 1,
};

pub struct Bank {
    environment: Environment,
    /// The next load opens those that are missing.
    pub accounts: u64,
    /// The archive's tables in the writer's configuration.
    pub archive: String,
    /// The limit for a start, an upload or a base backup.
    pub timeout: Duration,
    /// The tables that every node has.
    settings: String,
    rng: StdRng,
    /// Transfers from all ages of the ledger.
    sample_ids: Vec<String>,
    acknowledged: u64,
    books: Value,
}

/// A node, which is killed when it is dropped.
pub struct Running {
    pub process: Node,
    pub admin: Client,
    pub start_seconds: f64,
}

impl Running {
    /// The sum of a metric's series.
    pub fn metric(&self, name: &str) -> f64 {
        let text = self.admin.get_text("/metrics");
        text.lines()
            .filter_map(|line| line.strip_prefix(name))
            .filter(|rest| rest.starts_with([' ', '{']))
            .filter_map(|rest| rest.rsplit_once(' ')?.1.parse::<f64>().ok())
            .reduce(|sum, value| sum + value)
            .unwrap_or_else(|| panic!("the node has no metric {name}"))
    }

    pub fn height(&self) -> u64 {
        self.metric("shanraq_height") as u64
    }

    pub fn is_ready(&self) -> bool {
        matches!(self.admin.send("GET", "/readyz", "", ""), Some((200, _)))
    }

    pub fn is_writer(&self) -> bool {
        let response = self.admin.try_request("GET", "/status", "", "");
        response.is_some_and(|(_, status)| status["role"] == "writer")
    }

    pub fn replayed_blocks(&self) -> f64 {
        self.metric("shanraq_startup_replayed_blocks")
    }

    /// Shuts the node down, which takes a snapshot.
    pub fn stop(mut self) {
        self.process.signal("TERM");
        let status = wait_for_exit(&mut self.process.child);
        assert!(status.success(), "the shutdown failed: {status}");
    }
}

impl Bank {
    /// Creates a ledger in `data` with these keys of `[node]`, and leaves it stopped.
    pub fn create(node_settings: &str, database: Option<&Database>) -> Self {
        // The harness's limit is too low for this load, and its webhook keeps every event. The archive is configured
        // for each start.
        let mut controls = Control::ALL.to_vec();
        controls.retain(|control| !matches!(control, Control::Limits | Control::Webhook | Control::Archive));
        let mut environment = Environment::start_with(Layout::Node, &controls, |directory| {
            fs::create_dir(directory.join("data")).expect("the directory is created");
            let key_file = directory.join("data/keys");
            let journal = database.map(|it| it.settings(directory)).unwrap_or_default();
            // A journal in PostgreSQL has no default key store.
            let key_store = directory.join("key-store");
            format!(
                "[log]\nlevel = 'error'\n[privacy]\nkey_store = {key_store:?}\n\
                 [node]\nkey_file = {key_file:?}\n{node_settings}{journal}"
            )
        });
        let limit =
            json!({ "owner": { "ledger": 1, "every": "account" }, "daily_amount": u64::MAX.to_string() });
        environment.administer("PUT", "/v1/limits", &limit);
        let exempt: Vec<String> = (1..=BUSY_ACCOUNTS).map(|id| id.to_string()).collect();
        let mut rules = json!({ "exempt_accounts": exempt, "structuring": { "enabled": false } });
        if !node_settings.is_empty() {
            // The monitor's memory shrinks with the other constants, so that it is full at both ages.
            rules["max_payments"] = json!(1_000);
        }
        environment.administer(
            "PUT",
            "/v1/aml/rules",
            &json!({ "enabled": true, "rules": rules }),
        );
        environment.kill();
        Self {
            accounts: 1_000,
            archive: format!(
                "[archive]\nurl = 'file://{}'\n",
                environment.path("archive").display()
            ),
            timeout: Duration::from_secs(180),
            settings: fs::read_to_string(environment.path("node.toml"))
                .expect("the configuration is readable"),
            rng: StdRng::seed_from_u64(1),
            sample_ids: Vec::new(),
            acknowledged: 0,
            books: Value::Null,
            environment,
        }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.environment.path(name)
    }

    pub fn remove(&self, directory: &str) {
        fs::remove_dir_all(self.path(directory)).expect("the directory is removed");
    }

    /// The command that serves a directory with further configuration tables, within 1,024 open files.
    /// `$ADDRESS` in them stands for the address of the node.
    pub fn serve_command(&self, directory: &str, tables: &str) -> Command {
        let config = self.path(&format!("{directory}.toml"));
        if !tables.contains("[archive]") {
            let _ = fs::remove_file(self.path(directory).join("was-archived"));
        }
        let address = harness::etcd::free_address().to_string();
        let tables = tables.replace("$ADDRESS", &address);
        fs::write(&config, format!("{}{tables}", self.settings)).expect("the configuration is written");
        let mut command = Command::new("prlimit");
        command.arg("--nofile=1024").arg(shanraq().get_program());
        command
            .args(["serve", "--json", "--listen", &address, "--config"])
            .arg(config);
        command
            .arg("--dir")
            .arg(self.path(directory))
            .env_remove("SHANRAQ_KEY_STORE");
        command
    }

    /// Starts a node without checking its books.
    pub fn launch(&self, command: &mut Command) -> Running {
        let started = Instant::now();
        let process = Node::start_within(command, self.timeout);
        let mut admin = self.environment.admin.clone();
        admin.address.clone_from(&process.address);
        Running {
            process,
            admin,
            start_seconds: started.elapsed().as_secs_f64(),
        }
    }

    /// Starts a node, and checks its books.
    pub fn start_in(&self, directory: &str, tables: &str) -> Running {
        let node = self.launch(&mut self.serve_command(directory, tables));
        self.check_books(&node);
        node
    }

    pub fn start(&self) -> Running {
        self.start_in("data", &self.archive)
    }

    /// Starts the writer as on a day when a base backup is due, and waits for that backup.
    pub fn start_and_back_up(&self) -> Running {
        for ledger in entries(&self.path("archive")) {
            for directory in [ledger.join("points"), ledger.join("files")] {
                if directory.exists() {
                    fs::remove_dir_all(directory).expect("the old base backups are removed");
                }
            }
        }
        let node = self.start();
        self.wait_for_metric(&node, "shanraq_archive_point_timestamp_seconds", 1);
        node
    }

    pub fn wait_until_archived(&self, node: &Running) {
        self.wait_for_metric(node, "shanraq_archive_height", node.height());
    }

    fn wait_for_metric(&self, node: &Running, name: &str, minimum: u64) {
        let started = Instant::now();
        while node.metric(name) < minimum as f64 {
            assert!(started.elapsed() < self.timeout, "{name} did not reach {minimum}");
            back_off(Instant::now());
        }
    }

    /// Restores the archive to `restored`, and starts a node there. Its start time includes the restore.
    pub fn restore(&self, options: &str) -> Running {
        let started = Instant::now();
        let output = self.environment.run_offline(&format!(
            "backup restore --test --from file://{} --key-file data/keys --key-store key-store --to restored {options}",
            self.path("archive").display()
        ));
        assert_eq!(output.code, 0, "{output:#?}");
        let restore_seconds = started.elapsed().as_secs_f64();
        let mut node = self.start_in("restored", "");
        node.start_seconds += restore_seconds;
        node
    }

    /// The number of transfers so far.
    pub fn transfers(&self) -> u64 {
        self.acknowledged
    }

    /// Books transfers and one sample, and returns the transfers per second.
    pub fn load(&mut self, node: &Running, transfers: u64, requests: Requests) -> f64 {
        let line = format!(
            "tools bench --json --workload payments --address {} --key-file {} --seed {} --accounts {} \
             --transfers {transfers} --request-transfers {} --named-percent {}",
            node.admin.address,
            node.admin.key_file().expect("authentication is on").display(),
            self.rng.random::<u64>(),
            self.accounts,
            requests.transfers,
            requests.named_percent,
        );
        let result = self.environment.run_offline(&line).json();
        self.acknowledged += transfers;
        self.pay(node);
        self.record_books(node);
        result["transfers_per_second"]
            .as_f64()
            .expect("the report has a throughput")
    }

    /// Books single transfers up to a height. It takes several steps, because the controls add blocks of their own.
    pub fn load_to_height(&mut self, node: &Running, height: u64) {
        loop {
            match height.saturating_sub(node.height()) {
                0 => return self.record_books(node),
                1..=20 => self.pay(node),
                missing => {
                    self.load(node, missing * 4 / 5, SINGLE);
                }
            }
        }
    }

    /// Books one sample. Call [`Bank::record_books`] before the next recovery.
    pub fn pay(&mut self, node: &Running) {
        let id = (self.rng.random::<u128>() >> 1).to_string();
        let transfer = json!({ "id": id, "debit_account_id": 1, "credit_account_id": 2, "amount": 5, "ledger": 1, "code": 1 });
        let body = json!({ "transfers": [transfer] });
        let response = post_with_retry(std::slice::from_ref(&node.admin), "/v1/transfers", &body);
        assert!(
            matches!(
                response["results"][0]["result"].as_str(),
                Some("created" | "exists")
            ),
            "{response}"
        );
        self.sample_ids.push(id);
        self.acknowledged += 1;
    }

    pub fn record_books(&mut self, node: &Running) {
        self.books = self.read_books(node);
    }

    pub fn check_books(&self, node: &Running) {
        if self.acknowledged > 0 {
            assert_eq!(self.read_books(node), self.books, "the books have changed");
        }
    }

    /// Also asserts that the books balance, and hold as many transfers as were acknowledged.
    fn read_books(&self, node: &Running) -> Value {
        let look_up = |kind: &str, ids: &[String]| {
            let path = format!("/v1/{kind}/lookup");
            let found = node.admin.call("POST", &path, &json!({ "ids": ids }))[kind].take();
            assert_eq!(
                found.as_array().map(Vec::len),
                Some(ids.len()),
                "{kind} are missing"
            );
            found
        };
        let transfers = look_up("transfers", &self.sample_ids);
        let trial_balance = node.admin.run("ledger trial-balance --json").json()[0].take();
        assert_eq!(trial_balance["balanced"], true);
        let count = trial_balance["accounts"]
            .as_u64()
            .expect("the accounts are counted");
        let ids: Vec<String> = (1..=count)
            .step_by(count as usize / 37)
            .map(|id| id.to_string())
            .collect();
        let accounts = look_up("accounts", &ids);
        self.wait_for_metric(node, "shanraq_history_rows", self.acknowledged);
        assert_eq!(node.metric("shanraq_history_rows") as u64, self.acknowledged);
        assert_eq!(node.metric("shanraq_integrity_violated") as u64, 0);
        json!({ "totals": trial_balance["by_code"], "accounts": accounts, "transfers": transfers })
    }
}
