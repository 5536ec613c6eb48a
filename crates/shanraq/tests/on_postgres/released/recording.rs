//! A fresh copy of a released ledger, with the requests and responses that the release recorded for it.

use super::{
    OLD_DATA, Release, assert_matches_recorded, assert_serves_at_least_the_floor, items, mismatch, text,
    verify, write_secret,
};
use harness::binary::{CommandOutput, shanraq};
use harness::client::Client;
use harness::endpoint::Endpoint;
use harness::node::{Node, serve_command};
use harness::totp::totp_code;
use harness::wait::wait_for;
use serde_json::{Value, json};
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

pub struct Recording {
    pub expected: Value,
    pub folder: TempDir,
}

impl Recording {
    /// The release's main ledger.
    pub fn of(release: Release) -> Self {
        Self {
            expected: release.read_json("expected.json.gz"),
            folder: release.unpack("embedded.tar.gz"),
        }
    }

    /// One of the release's further ledgers.
    pub fn named(release: Release, name: &str) -> Self {
        Self {
            expected: release.read_json(&format!("{name}-expected.json.gz")),
            folder: release.unpack(&format!("{name}.tar.gz")),
        }
    }

    /// Removes what each shard can rebuild from its journal.
    pub fn remove_derived_files(&self) {
        let shards = ["data", "data/shards/1", "shard-1"].map(|shard| self.path(shard));
        for shard in shards.iter().filter(|shard| shard.exists()) {
            for derived in ["snapshots", "history", "transparency-log"] {
                std::fs::remove_dir_all(shard.join(derived)).unwrap();
            }
        }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// The options that name the ledger's key store, if it has one.
    pub fn key_store_options(&self) -> Vec<String> {
        let store = self.path("key-store");
        match store.exists() {
            true => vec!["--key-store".to_owned(), store.display().to_string()],
            false => Vec::new(),
        }
    }

    /// Serves a data directory with a new archive and these further tables.
    pub fn serve(&self, directory: &str, tables: &str) -> Node {
        std::fs::create_dir_all(self.path("new-archive")).unwrap();
        self.serve_with_archive(directory, "new-archive", tables)
    }

    pub fn serve_with_archive(&self, directory: &str, archive: &str, tables: &str) -> Node {
        let archive = self.path(archive);
        let tables = format!(
            "[archive]
url = 'file://{}'
{tables}",
            archive.display()
        );
        Node::start(&mut self.serve_command(directory, &tables))
    }

    pub fn serve_command(&self, directory: &str, tables: &str) -> Command {
        std::fs::write(self.path("node.toml"), format!("{OLD_DATA}{tables}")).unwrap();
        let mut serve = serve_command(&self.path(directory));
        serve.arg("--config").arg(self.path("node.toml"));
        serve.args(self.key_store_options());
        serve
    }

    /// A client with the key of a recorded user.
    pub fn user(&self, node: &Client, name: &str) -> Client {
        self.expected["keys"][name]
            .as_str()
            .map_or_else(|| node.clone(), |key| node.with_key(key))
    }

    /// Runs a command in the copy's directory, which must succeed.
    #[track_caller]
    pub fn run(&self, line: &str) -> CommandOutput {
        let output =
            CommandOutput::capture(shanraq().args(line.split_whitespace()).current_dir(&self.folder));
        assert_eq!(output.code, 0, "{line}: {output:?}");
        output
    }

    /// Verifies the data directory before and after a node has served it, repeated the requests and passed `check`.
    pub fn assert_opens(&self, check: impl FnOnce(&Node)) {
        assert_matches_recorded(&verify(&self.path("data")), &self.expected["verify"], "verify");
        let mut node = self.serve("data", "");
        self.assert_responses(&node);
        check(&node);
        node.kill();
        assert_eq!(verify(&self.path("data"))["ok"], true);
    }

    /// Restores the archive with nothing but the recovery key, and repeats the requests that a restore does not affect.
    pub fn assert_restores(&self) -> Node {
        std::fs::remove_dir_all(self.path("data")).unwrap();
        let shares: Vec<&str> = items(&self.expected["recovery_key"]["recovery_key"])
            .iter()
            .map(text)
            .collect();
        write_secret(&self.path("shares"), &shares.join("\n"));
        let from = format!("--from file://{}", self.path("archive").display());
        self.run(&format!(
            "backup unpack {from} --recovery-key-file shares --out kept"
        ));
        let timeline = self.expected["timeline"]
            .as_str()
            .map(|name| format!("--timeline {name}"))
            .unwrap_or_default();
        self.run(&format!(
            "backup restore {from} {timeline} --key-file kept/keys --to restored {}",
            self.key_store_options().join(" ")
        ));
        let node = self.serve("restored", "");
        for request in items(&self.expected["requests"])
            .iter()
            .filter(|it| it["not_restored"] != true)
        {
            self.assert_response(&node, request);
        }
        assert_serves_at_least_the_floor(&self.user(&node, "admin"));
        node
    }

    /// Repeats the recorded requests in order. The last ones write.
    pub fn assert_responses(&self, node: &Client) {
        for request in items(&self.expected["requests"]) {
            self.assert_response(node, request);
        }
        assert_serves_at_least_the_floor(&self.user(node, "admin"));
    }

    /// Repeats one request, unless what it asks about has expired since it was recorded.
    pub fn assert_response(&self, node: &Client, request: &Value) {
        let until = request["until"].as_i64();
        if until.is_some_and(|until| jiff::Timestamp::now().as_second() > until) {
            return;
        }
        let user = self.user(node, text(&request["who"]));
        if let Some(arguments) = request.get("command") {
            let output =
                CommandOutput::capture(user.command(&command_line(arguments)).current_dir(&self.folder));
            assert_eq!(output.code, request["status"], "{output:?}");
            return assert_matches_recorded(&output.json(), &request["answer"], &command_line(arguments));
        }
        let (method, path) = (text(&request["method"]), text(&request["path"]));
        let headers = request["headers"].as_object().unwrap().iter();
        let mut headers: String = headers
            .map(|(name, value)| format!("{name}: {}\n", text(value)))
            .collect();
        let body = match &request["body"] {
            Value::Null => String::new(),
            Value::String(file) => {
                headers += "content-type: application/octet-stream";
                file.clone()
            }
            json => json.to_string(),
        };
        let mut recorded = request["answer"].clone();
        // An upgrade turns them on.
        if let Some(durable_reads) = recorded.get_mut("durable_reads") {
            *durable_reads = true.into();
        }
        let recorded = &recorded;
        // A node that has just started may still load its lists.
        let (status, response) = wait_for(path, || {
            let (status, mut response) = user.try_request(method, path, &headers, &body).unwrap();
            if let Some(events) = recorded["events"].as_array() {
                complete_page(&user, path, &mut response, events.len());
            }
            let is_loading = status == 503 && response["code"] != recorded["code"];
            let is_unfinished =
                request["eventually"] == true && mismatch(&response, recorded, false).is_some();
            (!is_loading && !is_unfinished).then_some((status, response))
        });
        assert_eq!(status, request["status"], "{method} {path}: {response}");
        assert_eq!(
            mismatch(&response, recorded, request["at_least"] == true),
            None,
            "{method} {path}"
        );
    }

    /// Logs in with the recorded recovery code, and with the authenticator app if one was recorded.
    pub fn assert_logins_work(&self, node: &Client) {
        node.call("POST", "/v1/access/login", &self.expected["login"]);
        if let Some(user) = self.expected.get("totp") {
            let code = totp_code(text(&user["secret"]), 0);
            node.call(
                "POST",
                "/v1/access/login",
                &json!({ "name": user["name"], "password": user["password"], "code": code }),
            );
        }
    }

    pub fn assert_webhook_resumes(&self) {
        let webhook = &self.expected["webhook"];
        let stored_address = format!("127.0.0.1:{}", webhook["port"]);
        let endpoint = Endpoint::serve(wait_for("the stored port is free", || {
            TcpListener::bind(&stored_address).ok()
        }));
        let _node = self.serve("data", &format!("[webhooks]\nallow = ['{}']", endpoint.origin));
        let delivery = wait_for("a delivery", || endpoint.deliveries().into_iter().next());
        assert_matches_recorded(&delivery.events()[0], &webhook["next_event"], "event");
        assert!(delivery.is_signed_with(text(&webhook["secret"])));
    }

    pub fn assert_repeated_import_books_nothing(&self, node: &Client) {
        for (name, contents) in self.expected["payment_files"].as_object().unwrap() {
            std::fs::write(self.path(name), text(contents)).unwrap();
        }
        let admin = self.user(node, "admin");
        let totals = || admin.get("/v1/ledgers/756/trial-balance")["by_code"].take();
        let original_totals = totals();
        // Earlier releases recorded the command without its group.
        let import = command_line(&self.expected["import"]);
        let import = import.trim_start_matches("payment-file ");
        harness::binary::run_checked(
            admin
                .command(&format!("payment-file {import}"))
                .current_dir(&self.folder),
        );
        assert_eq!(items(&totals()), items(&original_totals));
    }

    /// Verifies the stored evidence, and that a new export of each shard extends the checkpoint that an auditor kept.
    pub fn assert_evidence_verifies(&self, node: &Client) {
        for evidence in items(&self.expected["evidence"]) {
            let line = format!("audit verify --json {}", command_line(&evidence["arguments"]));
            assert_matches_recorded(&self.run(&line).json(), &evidence["answer"], &line);
        }
        for (shard, trusted) in items(&self.expected["logs"]).iter().enumerate() {
            let export = self.path(&format!("export-{shard}")).display().to_string();
            self.user(node, "auditor")
                .run_ok(&format!("audit export --shard {shard} --out {export}"));
            self.run(&format!("audit verify {export} {}", command_line(trusted)));
        }
    }
}

/// A busy node ends a page of events early. This follows its cursor until the page has `length` events, or no more exist.
fn complete_page(user: &Client, path: &str, page: &mut Value, length: usize) {
    let query = path
        .split('&')
        .filter(|it| !it.starts_with("cursor=") && !it.starts_with("limit="));
    let query = Vec::from_iter(query).join("&");
    while page["has_more"] == true && items(&page["events"]).len() < length {
        let missing = length - items(&page["events"]).len();
        let mut next = user.get(&format!(
            "{query}&limit={missing}&cursor={}",
            text(&page["cursor"])
        ));
        next["events"] = [items(&page["events"]), items(&next["events"])].concat().into();
        *page = next;
    }
}

pub fn command_line(arguments: &Value) -> String {
    items(arguments).iter().map(text).collect::<Vec<_>>().join(" ")
}
