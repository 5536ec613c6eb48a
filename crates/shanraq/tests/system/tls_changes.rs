//! Migrates a plaintext cluster to TLS, then rotates a client's key, a node's certificate and the CA, using
//! the manual's commands under constant load. No client may see a failure, and every acknowledged transfer
//! must exist exactly once. The same holds while the data keys move to Vault and are rotated.

use crate::support::encrypted;

use client::ledger::{
    Account, AccountId, Amount, Code, CreateAccountResult, CreateTransferResult, LedgerId, Transfer,
    TransferId,
};
use client::tls::{Credentials, TlsPaths};
use client::{Client, Options, Secret, Tls};
use encrypted::outcome::FinalOutput;
use encrypted::{Cluster, TIMEOUT, retry_until_served};
use harness::deadlines::OutputWithTimeout as _;
use serde_json::Value;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

const CLIENTS: u128 = 2;
const DEBIT_ACCOUNT: AccountId = AccountId(1);
const CREDIT_ACCOUNT: AccountId = AccountId(2);
const AMOUNT: u128 = 5;

/// The command blocks under one heading of a how-to guide, and the cluster that they
/// run against.
struct ManualSection<'a> {
    cluster: &'a Cluster,
    load: &'a Load,
    blocks: Vec<Vec<String>>,
}

impl<'a> ManualSection<'a> {
    fn open(cluster: &'a Cluster, load: &'a Load, heading: &str) -> Self {
        Self::open_page(cluster, load, "rotate-secrets.md", heading)
    }

    fn open_page(cluster: &'a Cluster, load: &'a Load, page: &str, heading: &str) -> Self {
        let page = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../../docs/how-to")
            .join(page);
        let text = std::fs::read_to_string(page).unwrap();
        let (_, section) = text.split_once(&format!("\n{heading}\n")).unwrap();
        let section = section.split("\n## ").next().unwrap();
        let blocks = section.split("```sh\n").skip(1);
        let lines = |block: &str| {
            block
                .split("```")
                .next()
                .unwrap()
                .lines()
                .map(str::to_owned)
                .collect()
        };
        Self {
            cluster,
            load,
            blocks: blocks.map(lines).collect(),
        }
    }

    fn run_block(&self, block: usize) {
        for line in &self.blocks[block] {
            self.run_line(line);
        }
    }

    /// Runs a line verbatim, except that it targets the local cluster.
    fn run_line(&self, line: &str) {
        let started = Instant::now();
        let local_line = line.replace("--topology cluster.toml", "--dir .");
        let path = format!(
            "{}/bin:{}",
            self.cluster.topology_path(),
            std::env::var("PATH").unwrap()
        );
        let output = Command::new("sh")
            .args(["-c", &local_line])
            .current_dir(self.cluster.topology_path())
            .env("PATH", path)
            .output_with_timeout();
        assert!(output.status.success(), "{line}: {output:?}");
        let max_latency = std::mem::take(&mut self.load.results.lock().unwrap().max_latency);
        eprintln!(
            "{line}: {:.1} s; the longest transfer took {:.2} s",
            started.elapsed().as_secs_f64(),
            max_latency.as_secs_f64()
        );
    }
}

/// The results that the clients received.
#[derive(Default)]
struct ClientResults {
    booked: Vec<TransferId>,
    failures: Vec<String>,
    max_latency: Duration,
}

/// Clients that book transfers in sequence, each over the current connection.
struct Load {
    runtime: Runtime,
    client: Arc<Mutex<Arc<Client>>>,
    results: Arc<Mutex<ClientResults>>,
    stop: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<()>>,
}

impl Load {
    fn start(address: &str, options: Options) -> Self {
        let runtime = Runtime::new().unwrap();
        let client = connect(&runtime, address, &options);
        let account = |id| Account {
            id,
            ledger: LedgerId(1),
            code: Code(1),
            ..Account::default()
        };
        let opened =
            runtime.block_on(client.submit_accounts(vec![account(DEBIT_ACCOUNT), account(CREDIT_ACCOUNT)]));
        for reply in opened.unwrap() {
            let exists = [CreateAccountResult::Created, CreateAccountResult::Exists].contains(&reply.result);
            assert!(exists, "{reply:?}");
        }
        let mut load = Self {
            runtime,
            client: Arc::new(Mutex::new(Arc::new(client))),
            results: Arc::default(),
            stop: Arc::default(),
            tasks: Vec::new(),
        };
        for number in 1..=CLIENTS {
            let (client, results, stop) = (load.client.clone(), load.results.clone(), load.stop.clone());
            let booking_loop = async move {
                for id in (number << 64..).map(TransferId) {
                    if stop.load(Ordering::Acquire) {
                        return;
                    }
                    let current = client.lock().unwrap().clone();
                    book(&current, id, &results).await;
                }
            };
            load.tasks.push(load.runtime.spawn(booking_loop));
        }
        load
    }

    /// Switches all clients to a new connection, and waits until none uses the old one.
    fn switch_to(&self, address: &str, options: Options) {
        let next = connect(&self.runtime, address, &options);
        let former = std::mem::replace(&mut *self.client.lock().unwrap(), Arc::new(next));
        let started = Instant::now();
        while Arc::strong_count(&former) > 1 {
            assert!(started.elapsed() < TIMEOUT, "a client got no response");
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Whether a client with these options is denied access.
    fn is_refused(&self, address: &str, options: Options) -> bool {
        let client = connect(&self.runtime, address, &options);
        let result = self.runtime.block_on(client.lookup_accounts(&[CREDIT_ACCOUNT]));
        matches!(result, Err(client::Error::Invalid(_)))
    }

    /// Stops the clients and compares the ledger with their results.
    fn stop_and_verify(self) {
        self.stop.store(true, Ordering::Release);
        let results = self.runtime.block_on(async {
            for client in self.tasks {
                client.await.unwrap();
            }
            std::mem::take(&mut *self.results.lock().unwrap())
        });
        eprintln!(
            "{} transfers, {} failures",
            results.booked.len(),
            results.failures.len()
        );
        assert!(results.failures.is_empty(), "{:?}", results.failures);
        let client = self.client.lock().unwrap().clone();
        for ids in results.booked.chunks(1_000) {
            let found = self.runtime.block_on(client.lookup_transfers(ids)).unwrap();
            assert_eq!(found.len(), ids.len(), "acknowledged transfers are lost");
        }
        let account = self
            .runtime
            .block_on(client.lookup_accounts(&[CREDIT_ACCOUNT]))
            .unwrap();
        let credits = account[0].account.balances.credits_posted;
        assert_eq!(credits, Amount(AMOUNT * results.booked.len() as u128));
    }
}

fn connect(runtime: &Runtime, address: &str, options: &Options) -> Client {
    let connect = || runtime.block_on(Client::connect_with(address, options.clone()));
    retry_until_served(connect, Result::is_err).unwrap()
}

async fn book(client: &Client, id: TransferId, results: &Mutex<ClientResults>) {
    let transfer = Transfer {
        id,
        debit_account_id: DEBIT_ACCOUNT,
        credit_account_id: CREDIT_ACCOUNT,
        amount: Amount(AMOUNT),
        ledger: LedgerId(1),
        code: Code(1),
        ..Transfer::default()
    };
    let started = Instant::now();
    let response = client.transfer(transfer).await;
    let mut results = results.lock().unwrap();
    results.max_latency = results.max_latency.max(started.elapsed());
    match response.as_ref().map(|reply| reply.result) {
        Ok(CreateTransferResult::Created | CreateTransferResult::Exists) => results.booked.push(id),
        _ => results.failures.push(format!("{id:?}: {response:?}")),
    }
}

/// Runs CLI commands as the first administrator.
struct Administrator<'a> {
    cluster: &'a Cluster,
}

impl Administrator<'_> {
    fn run(&self, address: &str, args: &[&str]) -> FinalOutput {
        let mut command = harness::binary::shanraq();
        command.args(args).env("SHANRAQ_ADDRESS", address);
        if address.starts_with("https:") {
            command.env(
                "SHANRAQ_CA_FILE",
                self.cluster.operator_cert_path("authorities.pem"),
            );
        }
        command.env("SHANRAQ_KEY_FILE", self.cluster.administrator_key_file());
        FinalOutput::run(&mut command)
    }
}

fn client_options(key: &str, tls: Tls) -> Options {
    Options {
        timeout: TIMEOUT,
        key: Some(Secret::new(key.to_owned())),
        tls,
        ..Options::default()
    }
}

/// Returns the serial number of a service's current certificate, according to the CA.
fn serial_of(cluster: &Cluster, name: &str) -> String {
    let ca_directory = format!("{}/secrets/pki", cluster.topology_path());
    let output = cluster.shanraq(&["cluster", "pki", "show", "--json", "--dir", &ca_directory]);
    let certificates: Vec<Value> = serde_json::from_slice(&output.stdout).unwrap();
    let found = certificates.iter().find(|one| one["name"] == name).unwrap();
    found["serial"].as_str().unwrap().to_owned()
}

/// Whether etcd and Patroni on every host accept the certificate and key in a directory. The response itself
/// is their health, which may briefly be bad after a change, so it is ignored.
fn accepts_certificate(cluster: &Cluster, cert_dir: &Path) -> [bool; 6] {
    let addresses = [1, 2, 3].map(|host| {
        [
            cluster.address_of(host, "etcd_client"),
            cluster.address_of(host, "patroni"),
        ]
    });
    let addresses: Vec<String> = addresses.into_iter().flatten().collect();
    std::array::from_fn(|number| {
        let mut curl = Command::new("curl");
        curl.args(["-sS", "--cacert", &cluster.operator_cert_path("authorities.pem")]);
        curl.arg("--cert").arg(cert_dir.join("certificate.pem"));
        curl.arg("--key").arg(cert_dir.join("key.pem"));
        let response = curl.arg(format!("https://{}/health", addresses[number])).output();
        response.unwrap().status.success()
    })
}

/// Checks that `cluster apply` leaves the hosts' data keys alone if the secrets have other keys or none.
fn assert_other_data_keys_are_refused(cluster: &Cluster) {
    let key_file = Path::new(cluster.topology_path()).join("secrets/ledger-keys");
    let original = std::fs::read(&key_file).unwrap();
    let saved = key_file.with_extension("saved");
    let assert_refused = |code: &str| {
        let output = cluster.shanraq(&["cluster", "apply", "--dir", cluster.topology_path()]);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && stderr.contains(code), "{output:?}");
        let deployed = std::fs::read(cluster.hosts_dir().join("h1/etc/ledger-keys")).unwrap();
        assert!(deployed == original, "the host's keys changed");
    };
    std::fs::rename(&key_file, &saved).unwrap();
    assert_refused("CLU-0014");
    storage::KeyRing::read_or_create(&storage::FileSystem, &key_file).unwrap();
    assert_refused("CLU-0013");
    std::fs::rename(&saved, &key_file).unwrap();
}

fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let started = Instant::now();
    while !condition() {
        assert!(started.elapsed() < TIMEOUT, "timed out waiting for {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn a_cluster_migrates_to_tls_and_rotates_keys_certificates_and_ca_under_load() {
    let cluster = Cluster::start("off");
    let plaintext_url = format!("http://{}", cluster.address_of(1, "balancer_api"));
    let administrator = Administrator { cluster: &cluster };
    administrator
        .run(
            &plaintext_url,
            &[
                "access",
                "user",
                "add",
                "shop",
                "--service-account",
                "--role",
                "accountant",
            ],
        )
        .expect_success_or("already has that name");
    let key = administrator
        .run(&plaintext_url, &["access", "key", "add", "shop"])
        .expect_success();
    let load = Load::start(&plaintext_url, client_options(&key, Tls::Off));

    let manual = ManualSection::open(&cluster, &load, "## Move a cluster to TLS");
    manual.run_block(0);
    let credentials = Credentials::read(TlsPaths {
        authorities: Some(format!("{}/secrets/pki/authorities.pem", cluster.topology_path()).into()),
        ..TlsPaths::default()
    });
    let (credentials, address) = (credentials.unwrap(), cluster.client_url());
    let tls = Tls::On(credentials.clone());
    load.switch_to(&address, client_options(&key, tls.clone()));
    manual.run_block(1);
    cluster.assert_only_tls13();
    let lets_node_put = |key| cluster.allows_put("node/h1", key);
    assert!(!lets_node_put("/service/books/test"));

    let id = key.split('_').nth(1).unwrap();
    let rotated_key = administrator
        .run(&address, &["access", "key", "rotate", id])
        .expect_success();
    load.switch_to(&address, client_options(&rotated_key, tls.clone()));
    administrator
        .run(&address, &["access", "key", "revoke", id])
        .expect_success_or("no such key");
    assert!(load.is_refused(&address, client_options(&key, tls)));

    assert_other_data_keys_are_refused(&cluster);

    // Nodes serve only with a password that PostgreSQL accepts, and the rollout waits for each.
    let writer_password =
        || std::fs::read(Path::new(cluster.topology_path()).join("secrets/writer")).unwrap();
    let old_password = writer_password();
    ManualSection::open(&cluster, &load, "## Rotate PostgreSQL passwords").run_block(0);
    assert_ne!(writer_password(), old_password);
    cluster.wait_for_status("healthy with new passwords", |status| status["healthy"] == true);

    let manual = ManualSection::open(&cluster, &load, "## Renew and revoke certificates");
    let node = cluster.address_of(1, "node");
    let old_serial = cluster.certificate_serial_at(&node);
    manual.run_block(0);
    manual.run_block(1);
    let new_serial = serial_of(&cluster, "node/h1");
    assert_ne!(new_serial, old_serial);
    wait_until("a node with its new certificate", || {
        cluster.certificate_serial_at(&node) == new_serial
    });

    let old_ca_files = Path::new(cluster.topology_path()).join("old");
    std::fs::create_dir(&old_ca_files).unwrap();
    for name in ["certificate.pem", "key.pem"] {
        std::fs::copy(cluster.operator_cert_path(name), old_ca_files.join(name)).unwrap();
    }
    let manual = ManualSection::open(&cluster, &load, "## Rotate the CA");
    manual.run_block(0);
    wait_until("certificates of the old CA to be accepted", || {
        accepts_certificate(&cluster, &old_ca_files) == [true; 6]
    });
    credentials.refresh().unwrap();
    manual.run_block(1);
    credentials.refresh().unwrap();
    wait_until("certificates of the old CA to be rejected", || {
        accepts_certificate(&cluster, &old_ca_files) == [false; 6]
    });
    assert!(!lets_node_put("/service/books/test"));
    assert!(lets_node_put("/shanraq/main/election/test"));
    // This check trusts only the new CA.
    cluster.assert_only_tls13();
    load.stop_and_verify();
}

#[test]
#[ignore = "needs root, the cluster's services and Vault"]
fn a_cluster_moves_its_data_keys_to_vault_and_rotates_them_under_load() {
    let mut vault = harness::vault::Vault::start();
    let cluster = Cluster::start("on");
    let (address, directory) = (cluster.client_url(), cluster.topology_path());
    let administrator = Administrator { cluster: &cluster };
    administrator
        .run(
            &address,
            &[
                "access",
                "user",
                "add",
                "shop",
                "--service-account",
                "--role",
                "accountant",
            ],
        )
        .expect_success_or("already has that name");
    let key = administrator
        .run(&address, &["access", "key", "add", "shop"])
        .expect_success();
    let credentials = Credentials::read(TlsPaths {
        authorities: Some(cluster.operator_cert_path("authorities.pem").into()),
        ..TlsPaths::default()
    });
    let load = Load::start(&address, client_options(&key, Tls::On(credentials.unwrap())));
    let read = |file: &str| std::fs::read_to_string(Path::new(directory).join(file)).unwrap();
    let (old_keys, old_monitor_key) = (format!("{directory}/old-keys"), read("h1/etc/monitor/ledger.key"));
    std::fs::copy(format!("{directory}/secrets/ledger-keys"), &old_keys).unwrap();

    let manual = ManualSection::open_page(&cluster, &load, "manage-data-keys.md", "## Rotate the data key");
    manual.run_line(&format!(
        "shanraq node keys rewrap --dir . {}",
        vault.rewrap_options()
    ));
    manual.run_block(0);
    let output = cluster.shanraq(&["node", "keys", "status", "--json", "--dir", directory]);
    assert!(output.status.success(), "{output:?}");
    let status: Value = serde_json::from_slice(&output.stdout).unwrap();
    let processes = status["processes"].as_array().unwrap().iter();
    let current_keys: Vec<&Value> = processes.map(|process| &process["current_key"]).collect();
    assert_eq!(current_keys, [2; 6], "{status:#}");
    assert!(read("h3/etc/ledger-keys").contains("key 1 decrypt-only"));
    assert_ne!(read("h1/etc/monitor/ledger.key"), old_monitor_key);
    let recovery = administrator.run(
        &address,
        &["access", "recover", "--print", "--key-file", &old_keys],
    );
    assert!(recovery.failed_with("/proof"), "{recovery:?}");
    cluster.wait_for_status("healthy with the new key", |status| status["healthy"] == true);
    for host in ["h1", "h2", "h3"] {
        let log = read(&format!("{host}/log/node.log"));
        assert_eq!(
            log.matches("loaded the key file").count(),
            4,
            "{host} restarted: {log}"
        );
    }

    vault.stop();
    cluster.wait_for_status("the outage of Vault", |status| {
        status["problems"].to_string().contains("KEY-0006")
    });
    cluster.wait_until_all_targets_are_scraped();
    load.stop_and_verify();
}
