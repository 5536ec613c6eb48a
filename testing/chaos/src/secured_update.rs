//! Upgrades a cluster with TLS, two shards and every control on, under load and with the manual's commands. It first runs
//! mixed versions through failovers, and rolls one upgrade back.
//!
//! The harness's binary is the earlier release, which creates the cluster and turns the controls on. A failure panics,
//! so that the harness prints the cluster's logs.

use harness::binary::{run_checked, shanraq};
use harness::client::Client;
use harness::cluster::loopback::LoopbackTopology;
use harness::cluster::{Cluster, public_directory};
use harness::endpoint::Endpoint;
use harness::environment::{APPROVAL_THRESHOLD, Control, Environment, LISTED_NAME, TELLER_AMOUNT_MAX};
use harness::load::Load;
use harness::wait::wait_with_backoff;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

/// The accounts on which the controls are tried. The load has accounts 1 and 2.
const PAYER: u32 = 3;
/// On the second shard.
const PAYEE: u128 = 4;
/// May pay one minor unit a day. Reaching the harness's limit would need an approver's recent second factor.
const LIMITED_PAYER: u32 = 5;
/// The id of a transfer that waits for approval throughout.
const PROPOSED_TRANSFER: u32 = 1;
/// Each check of the controls takes this many transfer ids.
const IDS_PER_CHECK: u32 = 10;
/// How long each mixture of versions serves the load.
const MIXED_TIME: Duration = Duration::from_secs(90);

pub fn run(new_binary: &Path) {
    let topology = LoopbackTopology::reserve();
    let stores = public_directory();
    let webhook = Endpoint::listen();
    let mut cluster = start_cluster(&topology, stores.path(), &webhook);
    // The earlier release's status takes the inactive rules that new nodes report for a fault.
    cluster.operate_with(new_binary);
    let admin = administrator(&topology, &cluster);
    let anonymous = admin.without_key();
    let mut bank = Environment::attach(admin, 2, webhook);
    enable_controls(&mut bank);
    let teller = bank.add_person("till", "teller");
    let auditor = bank.add_service_account("reviewer", "auditor");
    let payee = bank.id_on_last_shard(PAYEE);
    let propose = || {
        pay(
            &bank.admin,
            PROPOSED_TRANSFER,
            PAYER,
            payee,
            APPROVAL_THRESHOLD + 1,
            "Shop",
        )["proposal"]
            .take()
    };
    let proposal = propose();
    assert!(proposal.is_string(), "a large transfer needs no approval");
    let rules_version = || bank.admin.get("/status")["rules_version"].take();
    let old_rules = rules_version();

    let load = bank.start_load(2);
    let mut first_id = 0;
    let mut check = |phase: &str| {
        load.wait_for_more(100);
        first_id += IDS_PER_CHECK;
        assert_controls_hold(&anonymous, &teller, payee, first_id);
        assert_eq!(propose(), proposal, "the waiting proposal is lost");
        println!(
            "{phase}: the controls hold; writes paused for at most {:.1?}",
            load.take_longest_gap()
        );
    };
    let old_binary = &Path::new(shanraq().get_program()).to_owned();
    let hosts = Hosts {
        cluster: &cluster,
        topology: &topology,
        admin: &bank.admin,
    };
    check("before the upgrade");

    hosts.restart_followers_with(new_binary, old_binary);
    serve_for_a_while(&load);
    check("old writers with new followers");
    hosts.fail_over_to_new_writers();
    cluster.kill_on_role("primary", "postgres");
    serve_for_a_while(&load);
    check("new writers with old followers, after failovers");

    hosts.operate(
        new_binary,
        &format!("upgrade --keep-rules --program={}", new_binary.display()),
    );
    hosts.operate(new_binary, "apply");
    assert!(
        HOSTS.into_iter().all(|host| hosts.is_new(host)),
        "a node was not upgraded"
    );
    check("upgraded with the old rules");
    // The new release's configuration is one that both binaries accept.
    hosts.operate(
        old_binary,
        &format!("upgrade --keep-rules --program={}", old_binary.display()),
    );
    hosts.operate(old_binary, "apply");
    assert!(
        !HOSTS.into_iter().any(|host| hosts.is_new(host)),
        "a node was not rolled back"
    );
    assert_eq!(rules_version(), old_rules);
    check("rolled back");

    hosts.operate(new_binary, &format!("upgrade --program={}", new_binary.display()));
    hosts.operate(new_binary, "apply");
    check("upgraded");
    let ids = load.stop_and_verify();

    let read = |path: &str| bank.admin.call("GET", path, &Value::Null);
    assert_eq!(rules_version(), ledger::RULES_VERSION);
    for control in ["/v1/privacy", "/v1/audit", "/v1/aml/rules"] {
        assert_eq!(read(control)["enabled"], true, "{control}");
    }
    let earlier = read(&format!("/v1/transfers/{IDS_PER_CHECK}")).to_string();
    assert!(
        earlier.contains("Shop"),
        "encrypted text is unreadable: {earlier}"
    );
    let trail = auditor.call("GET", "/v1/audit/records?user=till", &Value::Null);
    assert!(trail["records"][0].is_object(), "{trail}");
    wait_with_backoff("the webhook has every transfer", || {
        let delivered = BTreeSet::from_iter(bank.webhook.transfer_ids());
        ids.iter().all(|id| delivered.contains(id)).then_some(())
    });
    wait_until_archived(&topology, &bank.admin);
    println!("{} transfers and every control survived the upgrade", ids.len());
}

fn serve_for_a_while(load: &Load) {
    let started = Instant::now();
    while started.elapsed() < MIXED_TIME {
        load.wait_for_more(100);
    }
}

/// The numbers of both shards' hosts.
const HOSTS: [u8; 6] = [1, 2, 3, 4, 5, 6];

struct Hosts<'a> {
    cluster: &'a Cluster,
    topology: &'a LoopbackTopology,
    admin: &'a Client,
}

impl Hosts<'_> {
    /// Runs a `cluster` command of this binary, and waits until the binary finds the cluster healthy.
    fn operate(&self, binary: &Path, line: &str) {
        let command = |line: &str| {
            let mut command = tooling::binary::isolated(binary);
            command
                .arg("cluster")
                .args(line.split(' '))
                .arg("--dir")
                .arg(self.cluster.path());
            command
        };
        let status = command(line).status().expect("the binary starts");
        assert!(status.success(), "`{} cluster {line}` failed", binary.display());
        wait_with_backoff(&format!("healthy after `{line}`"), || {
            let output = command("status").output().expect("the binary starts");
            output.status.success().then_some(())
        });
    }

    fn is_new(&self, host: u8) -> bool {
        let mut node = self.admin.clone();
        node.address = self.topology.address_of(host, "node");
        node.get("/status")["rules_known"] == ledger::RULES_VERSION
    }

    /// The host number of each shard's writer.
    fn writers(&self) -> [u8; 2] {
        let status = self
            .cluster
            .wait_for_status("healthy", |status| status["healthy"] == true);
        [&status["writer"], &status["added_shards"][0]["writer"]].map(|name| {
            let number = name
                .as_str()
                .and_then(|name| name.strip_prefix('h')?.parse().ok());
            number.unwrap_or_else(|| panic!("a shard has no writer: {status}"))
        })
    }

    /// All hosts share one file, so a node runs the version that it finds there when it starts.
    fn restart_followers_with(&self, new_binary: &Path, old_binary: &Path) {
        let install = |binary: &Path| {
            let [staged, installed] = ["bin/staged", "bin/shanraq"].map(|it| self.cluster.path().join(it));
            fs::copy(binary, &staged)
                .and_then(|_| fs::rename(staged, installed))
                .expect("the binary is installed");
        };
        let writers = self.writers();
        install(new_binary);
        for host in HOSTS.into_iter().filter(|host| !writers.contains(host)) {
            self.restart_node(host);
            assert!(self.is_new(host), "h{host} runs the old version");
        }
        install(old_binary);
        assert!(
            !self.writers().into_iter().any(|host| self.is_new(host)),
            "a writer has moved"
        );
    }

    /// A killed writer comes back with the old version, and may win the election again.
    fn fail_over_to_new_writers(&self) {
        wait_with_backoff("both writers run the new version", || {
            let old_writer = self.writers().into_iter().find(|host| !self.is_new(*host));
            old_writer
                .map(|host| self.restart_node(host))
                .is_none()
                .then_some(())
        });
    }

    fn restart_node(&self, host: u8) {
        self.cluster.kill_on_host(&format!("h{host}"), "node");
    }
}

fn start_cluster(topology: &LoopbackTopology, stores: &Path, webhook: &Endpoint) -> Cluster {
    let [archive, key_store] = ["archive", "key-store"].map(|name| stores.join(name));
    let mut create = Command::new("install");
    create.args([
        "--directory",
        "--mode=700",
        "--owner=postgres",
        "--group=postgres",
    ]);
    run_checked(create.arg(&archive).arg(&key_store));
    let tables = format!(
        "[archive]\nurl = 'file://{}'\n[privacy]\nkey_store = '{}'\n[webhooks]\nallow = ['{}']\n",
        archive.display(),
        key_store.display(),
        webhook.origin
    );
    Cluster::start(&["--shards", "2", "--shared-postgres"], |folder| {
        tooling::cluster::use_test_key(folder).expect("the key is written");
        topology.write(folder, "on", &tables);
    })
}

fn administrator(topology: &LoopbackTopology, cluster: &Cluster) -> Client {
    let ca_file = cluster
        .path()
        .join("secrets/pki/issued/client/operator/authorities.pem");
    cluster
        .administrator(&topology.address_of(1, "balancer_api"))
        .with_ca_file(&ca_file)
}

fn enable_controls(bank: &mut Environment) {
    for &control in Control::ALL {
        if control != Control::Authentication {
            bank.enable(control);
        }
    }
    for id in [PAYER.into(), bank.id_on_last_shard(PAYEE), LIMITED_PAYER.into()] {
        bank.admin
            .run_ok(&format!("account create --id {id} --ledger 1 --code 1"));
    }
    let limit = json!({ "owner": { "account_id": LIMITED_PAYER.to_string() }, "daily_amount": "1" });
    bank.administer("PUT", "/v1/limits", &limit);
    let structuring = json!({ "thresholds": [{ "ledger": 1, "amount": "1000000" }] });
    let rules = json!({ "ledgers": [1], "exempt_accounts": [], "structuring": structuring });
    bank.administer(
        "PUT",
        "/v1/aml/rules",
        &json!({ "enabled": true, "rules": rules }),
    );
}

fn pay(client: &Client, id: u32, payer: u32, payee: u128, amount: u64, name: &str) -> Value {
    let transfer = json!({
        "id": id, "debit_account_id": payer, "credit_account_id": payee.to_string(), "amount": amount, "ledger": 1, "code": 1,
        "metadata": { "payee": name },
    });
    let (_, response) =
        client.request_when_available("POST", "/v1/transfers", &json!({ "transfers": [transfer] }));
    response
}

fn assert_controls_hold(anonymous: &Client, teller: &Client, payee: u128, first_id: u32) {
    let allowed = pay(teller, first_id, PAYER, payee, TELLER_AMOUNT_MAX, "Shop");
    assert_eq!(allowed["results"][0]["result"], "created", "{allowed}");
    let unauthenticated = pay(anonymous, first_id + 1, PAYER, payee, 1, "Shop");
    assert_eq!(unauthenticated["status"], 401, "{unauthenticated}");
    let forbidden = pay(teller, first_id + 2, PAYER, payee, TELLER_AMOUNT_MAX + 1, "Shop");
    assert_eq!(forbidden["status"], 403, "{forbidden}");
    let listed = pay(teller, first_id + 3, PAYER, payee, 1, LISTED_NAME);
    assert_eq!(listed["results"][0]["refused_by"], "compliance", "{listed}");
    let limited = pay(teller, first_id + 4, LIMITED_PAYER, payee, 2, "Shop");
    assert_eq!(limited["results"][0]["refused_by"], "limit", "{limited}");
}

/// Asks every node, because only one of them archives.
fn wait_until_archived(topology: &LoopbackTopology, admin: &Client) {
    let highest = |prefix: &str| {
        let read = |host: u8| {
            let mut node = admin.clone();
            node.address = topology.address_of(host, "node");
            let metrics = node.get_text("/metrics");
            metrics
                .lines()
                .find_map(|line| line.strip_prefix(prefix)?.parse::<u64>().ok())
        };
        (1..=3).filter_map(read).max()
    };
    let height = highest("shanraq_height ").expect("the nodes report their height");
    wait_with_backoff("the archive has every block", || {
        highest("shanraq_archive_height ").filter(|archived| *archived >= height)
    });
}
