//! A running ledger for a test: a node, shards or a cluster, with chosen controls on.
//! `docs/development/testing.md` has an example.

mod controls;

pub use controls::{
    AMOUNT_LIMIT, APPROVAL_THRESHOLD, Control, LISTED_NAME, TELLER_AMOUNT_MAX, approval_rules,
};

use crate::binary::CommandOutput;
use crate::binary::{run_checked, shanraq};
use crate::client::Client;
use crate::cluster::loopback::LoopbackTopology;
use crate::cluster::{Cluster, public_directory};
use crate::endpoint::Endpoint;
use crate::load::{Accounts, Load};
use crate::node::Node;
use crate::totp::totp_code;
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use tempfile::TempDir;

const PASSWORD: &str = "nine herons over Tengiz";
/// An approval needs a second factor from the last five minutes.
const LOGIN_RENEWAL_AGE: Duration = Duration::from_secs(180);

/// What a person needs to log in again.
struct Login {
    name: String,
    totp_secret: String,
    last_used: Instant,
}

/// The processes that hold the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// A standalone node.
    Node,
    /// A standalone node with this many shards.
    Shards(usize),
    /// Three hosts with PostgreSQL, Patroni and etcd behind HAProxy, without TLS. It needs root.
    Cluster,
}

enum Servers {
    Standalone(Node),
    Cluster(Cluster),
    /// Another process has deployed them.
    Remote,
}

/// A ledger that serves at one address, also across restarts, until it is dropped.
pub struct Environment {
    servers: Servers,
    /// The administrator, or an anonymous client if authentication is off.
    pub admin: Client,
    /// Two people who may approve, with [`Control::Approval`].
    pub approvers: Vec<Client>,
    approver_logins: Vec<Login>,
    /// Receives the ledger's events, with [`Control::Webhook`].
    pub webhook: Endpoint,
    /// The id that is 0 within each shard.
    shard_bases: Vec<u128>,
    directory: TempDir,
}

impl Environment {
    /// Starts a new ledger, and turns the controls on, together with those that they depend on.
    pub fn start(layout: Layout, controls: &[Control]) -> Self {
        Self::start_with(layout, controls, |_| String::new())
    }

    /// Like [`Environment::start`]. `prepare` gets the environment's directory, and returns further configuration tables.
    pub fn start_with(layout: Layout, controls: &[Control], prepare: impl FnOnce(&Path) -> String) -> Self {
        let controls = Control::with_prerequisites(controls);
        let directory = public_directory();
        let webhook = Endpoint::listen();
        for name in ["archive", "key-store"] {
            let folder = directory.path().join(name);
            fs::DirBuilder::new()
                .mode(0o700)
                .create(&folder)
                .expect("the directory is created");
            if layout == Layout::Cluster {
                run_checked(Command::new("chown").arg("postgres:").arg(folder));
            }
        }
        let settings: String = controls
            .iter()
            .map(|control| control.settings(layout, directory.path(), &webhook))
            .collect();
        let settings = settings + &prepare(directory.path());
        let (servers, address) = start_servers(layout, directory.path(), &settings);
        let mut environment = Self {
            admin: match &servers {
                Servers::Cluster(cluster) => cluster.administrator(&address),
                _ => Client::new(&address),
            },
            servers,
            approvers: Vec::new(),
            approver_logins: Vec::new(),
            webhook,
            shard_bases: vec![0],
            directory,
        };
        if let Layout::Shards(count) = layout {
            environment.shard_bases = add_shards(&environment.admin, count);
        }
        for control in controls {
            control.enable(&mut environment);
        }
        environment
    }

    /// Uses a ledger that is running already, and that may send events to `webhook`.
    pub fn attach(admin: Client, shard_count: usize, webhook: Endpoint) -> Self {
        Self {
            servers: Servers::Remote,
            shard_bases: shard_bases(&admin, shard_count),
            admin,
            approvers: Vec::new(),
            approver_logins: Vec::new(),
            webhook,
            directory: public_directory(),
        }
    }

    /// Turns on a control whose configuration the ledger has.
    pub fn enable(&mut self, control: Control) {
        control.enable(self);
    }

    /// A path in the environment's own directory, which also holds `archive` and `key-store`.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// The file with the ledger's data keys.
    pub fn key_file(&self) -> PathBuf {
        match &self.servers {
            Servers::Standalone(_) => self.path("data/keys"),
            Servers::Cluster(cluster) => cluster.path().join("secrets/ledger-keys"),
            Servers::Remote => panic!("a remote ledger has no key file here"),
        }
    }

    /// An account or transfer id on the last shard. A small number is itself an id on the first shard.
    pub fn id_on_last_shard(&self, number: u128) -> u128 {
        self.shard_bases[self.shard_bases.len() - 1] + number
    }

    /// Starts the administrator's load, from account 1 of the first shard to account 2 of the last.
    pub fn start_load(&self, client_count: usize) -> Load {
        let accounts = Accounts {
            debit: 1,
            credit: self.id_on_last_shard(2),
        };
        Load::start(std::slice::from_ref(&self.admin), client_count, accounts)
    }

    /// Kills the writer's process, and waits until the ledger serves again.
    pub fn kill_and_restart(&mut self) {
        match &mut self.servers {
            Servers::Standalone(node) => {
                node.kill();
                *node = start_node(self.directory.path(), &self.admin.address);
            }
            Servers::Cluster(cluster) => cluster.kill_on_role("writer", "node"),
            Servers::Remote => panic!("a remote ledger cannot be killed"),
        }
    }

    /// Kills a standalone node, and restores its archive in its place with these further options. Returns the output of the
    /// restore, which must succeed. The former data directory becomes `abandoned`.
    #[track_caller]
    pub fn restore(&mut self, options: &str) -> CommandOutput {
        let url = format!("file://{}", self.path("archive").display());
        self.while_stopped(|environment| {
            let run = |line: &str| {
                let output = environment.run_offline(line);
                assert_eq!(output.code, 0, "{line}: {output:#?}");
                output
            };
            let timeline =
                run(&format!("backup create --json --dir data --to {url}")).json()[0]["timeline"].clone();
            let timeline = timeline.as_str().expect("the backup names its timeline");
            let output = run(&format!(
                "backup restore --from {url} --timeline {timeline} --key-file data/keys --to restored {options}"
            ));
            let _ = fs::remove_dir_all(environment.path("abandoned"));
            fs::rename(environment.path("data"), environment.path("abandoned"))
                .expect("the lost ledger is set aside");
            fs::rename(environment.path("restored"), environment.path("data"))
                .expect("the restored ledger is moved");
            output
        })
    }

    /// Kills a standalone node, and keeps its files.
    pub fn kill(&mut self) {
        let Servers::Standalone(node) = &mut self.servers else {
            panic!("a cluster cannot be stopped")
        };
        node.kill();
    }

    /// Kills a standalone node, and starts it again after `work`.
    pub fn while_stopped<T>(&mut self, work: impl FnOnce(&Self) -> T) -> T {
        self.kill();
        let result = work(self);
        self.servers = Servers::Standalone(start_node(self.directory.path(), &self.admin.address));
        result
    }

    /// Runs a command in the environment's directory, where a standalone node has `node.toml` and `data`.
    pub fn run_offline(&self, line: &str) -> CommandOutput {
        CommandOutput::capture(
            shanraq()
                .args(line.split_whitespace())
                .current_dir(self.directory.path()),
        )
    }

    /// Adds a service account, and returns a client with its key.
    pub fn add_service_account(&self, name: &str, role: &str) -> Client {
        self.administer(
            "POST",
            "/v1/access/actors",
            &json!({ "name": name, "kind": "program", "roles": [role] }),
        );
        self.client_for(&self.administer("POST", "/v1/access/keys", &json!({ "name": name })))
    }

    /// Adds a person, and returns a client with a session in which they have just shown their second factor.
    pub fn add_person(&self, name: &str, role: &str) -> Client {
        self.enroll(name, role).0
    }

    /// Like [`Self::add_person`], with the session of an ordinary login.
    pub fn add_person_and_log_in(&self, name: &str, role: &str) -> Client {
        let code = totp_code(&self.enroll(name, role).1.totp_secret, 1);
        let body = json!({ "name": name, "password": PASSWORD, "code": code });
        self.client_for(&self.admin.without_key().call("POST", "/v1/access/login", &body))
    }

    fn enroll(&self, name: &str, role: &str) -> (Client, Login) {
        self.administer(
            "POST",
            "/v1/access/actors",
            &json!({ "name": name, "kind": "person", "roles": [role] }),
        );
        let invitation = self.administer(
            "POST",
            &format!("/v1/access/actors/{name}/invitation"),
            &Value::Null,
        );
        let invited = self.client_for(&invitation);
        let app = invited.call("GET", "/v1/access/me/factor", &Value::Null);
        let secret = app["secret"].as_str().expect("the secret is a string");
        let body = json!({ "password": PASSWORD, "factor": app["factor"], "code": totp_code(secret, 0) });
        let session = invited.call("POST", "/v1/access/me/login", &body);
        let login = Login {
            name: name.to_owned(),
            totp_secret: secret.to_owned(),
            last_used: Instant::now(),
        };
        (self.client_for(&session), login)
    }

    /// Logs the approvers in again if necessary, so that they can approve for at least two more minutes.
    pub fn renew_approver_logins(&mut self) {
        for (approver, login) in self.approvers.iter_mut().zip(&mut self.approver_logins) {
            if login.last_used.elapsed() > LOGIN_RENEWAL_AGE {
                let code = totp_code(&login.totp_secret, 0);
                let body = json!({ "name": login.name, "password": PASSWORD, "code": code });
                let session = approver.without_key().call("POST", "/v1/access/login", &body);
                *approver = approver.with_key(session["key"].as_str().expect("the session has a key"));
                login.last_used = Instant::now();
            }
        }
    }

    /// Makes a change as the administrator, and has it approved if it needs a second person. A `key` in the response
    /// is complete, although the approver receives a part of it.
    #[track_caller]
    pub fn administer(&self, method: &str, path: &str, body: &Value) -> Value {
        let (status, mut response) = self.admin.request_when_available(method, path, body);
        let Some(proposal) = response["proposal"].as_str() else {
            assert_eq!(status, 200, "{method} {path}: {response}");
            return response;
        };
        let approved = self.approve(proposal);
        if let (Some(Value::String(key)), Some(part)) =
            (response.get_mut("key"), approved["key_part"].as_str())
        {
            key.push_str(part);
        }
        response
    }

    /// Approves a proposal by its id. The approver's second factor counts for five minutes after the start.
    #[track_caller]
    pub fn approve(&self, id: &str) -> Value {
        let approver = &self.approvers[0];
        let proposal = approver.call("GET", &format!("/v1/proposals/{id}"), &Value::Null);
        approver.call(
            "POST",
            &format!("/v1/proposals/{id}/approval"),
            &json!({ "hash": proposal["hash"] }),
        )
    }

    #[track_caller]
    fn client_for(&self, issued: &Value) -> Client {
        self.admin.with_key(
            issued["key"]
                .as_str()
                .unwrap_or_else(|| panic!("no key was issued: {issued}")),
        )
    }
}

/// Grows a ledger to `count` shards, and returns the id that is 0 within each.
pub fn add_shards(admin: &Client, count: usize) -> Vec<u128> {
    for shard in 1..count {
        // A shard with a process of its own must first report to shard 0.
        crate::wait::eventually(|| admin.run(&format!("cluster shard add {shard}")).code == 0);
    }
    shard_bases(admin, count)
}

fn shard_bases(admin: &Client, count: usize) -> Vec<u128> {
    let placement = admin.get("/v1/placement");
    let base = |shard: usize| match placement["shards"][shard]["prefix"].as_str() {
        Some(prefix) => u128::from_str_radix(prefix, 16).expect("the prefix is hexadecimal") << 88,
        None => 0,
    };
    (0..count).map(base).collect()
}

/// Returns the servers and their address for clients. `settings` holds tables that a node and a topology share.
fn start_servers(layout: Layout, directory: &Path, settings: &str) -> (Servers, String) {
    if layout == Layout::Cluster {
        let topology = LoopbackTopology::reserve();
        let cluster = Cluster::start(&[], |folder| topology.write(folder, "off", settings));
        return (Servers::Cluster(cluster), topology.address_of(1, "balancer_api"));
    }
    let address = format!("127.0.0.1:{}", crate::ports::reserve(1));
    fs::write(directory.join("node.toml"), settings).expect("the configuration is written");
    (Servers::Standalone(start_node(directory, &address)), address)
}

fn start_node(directory: &Path, address: &str) -> Node {
    let mut serve = shanraq();
    serve.args([
        "serve",
        "--json",
        "--config",
        "node.toml",
        "--dir",
        "data",
        "--listen",
        address,
    ]);
    Node::start(crate::clock::follow(&mut serve, &directory.join("clock")).current_dir(directory))
}
