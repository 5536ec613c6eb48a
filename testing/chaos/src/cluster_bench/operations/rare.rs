//! The operations that need a cluster in a special state, a device or an identity provider.

use super::Timetable;
use anyhow::{Context, Result, ensure};
use harness::authenticator::Device;
use harness::binary::{run_checked, shanraq};
use harness::client::Client;
use harness::cluster::Cluster;
use harness::cluster::loopback::LoopbackTopology;
use harness::environment::Environment;
use harness::provider::Provider;
use harness::user_agent::Browser;
use local_cluster::LocalCluster;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

/// A whole batch of a replay.
const LOST_TRANSFERS: u32 = 1_000;
/// The client's redirect URI at the test provider.
const REDIRECT_URI: &str = "http://127.0.0.1:1/signed-on";
/// The example of RFC 7636.
const VERIFIER: &str = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk";
const CHALLENGE: &str = "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM";

/// Changes a live setting, which waits for approval, and proposes it.
pub(super) fn propose_settings(environment: &Environment) {
    let mut set = shanraq();
    set.args("cluster config set server.timeout_max_ms=20000 --reason benchmark --dir".split(' '));
    // Its exit code only says that the nodes wait.
    let _ = set
        .arg(
            environment
                .key_file()
                .ancestors()
                .nth(2)
                .expect("the key file is in the cluster"),
        )
        .output();
    environment
        .admin
        .call("POST", "/v1/proposals", &json!({ "subject": "live_settings" }));
}

impl Timetable {
    /// Restores a cluster and replays what it lost, then opens and recovers access, and logs in.
    pub fn add_recovery_and_logins(&mut self) -> Result<()> {
        let (topology, archive) = (LoopbackTopology::reserve(), harness::cluster::public_directory());
        run_checked(Command::new("chown").arg("postgres:").arg(archive.path()));
        let anonymous = Client::new(&topology.address_of(1, "balancer_api"));
        let origin = format!("http://{}", anonymous.address.replace("127.0.0.1", "localhost"));
        let mut cluster = Cluster::start(&[], |folder| {
            topology.write(
                folder,
                "off",
                &format!("[archive]\nurl = 'file://{}'\n", archive.path().display()),
            );
            let file = folder.join("cluster.toml");
            let text = fs::read_to_string(&file).expect("the topology was written");
            fs::write(file, format!("public_url = '{origin}'\n{text}")).expect("the topology is written");
        });
        let first = cluster.administrator(&anonymous.address);
        lose_transfers(&mut cluster, &first, archive.path())?;
        let folder = cluster.path().display();
        let replay = format!("transfer replay {folder}/lost --json");
        let report = self.time_command(&first, &replay, &["beginReplay", "replayBatch", "endReplay"]);
        let expected = (LOST_TRANSFERS + 1).to_string();
        ensure!(
            first.get("/v1/accounts/2")["credits_posted"] == expected,
            "the replay is incomplete: {report}"
        );

        let proof = format!("--print --key-file {folder}/secrets/ledger-keys");
        // A cluster starts with an administrator.
        let standalone = harness::environment::Environment::start(harness::environment::Layout::Node, &[]);
        let init = format!(
            "access init --print --key-file {}",
            standalone.key_file().display()
        );
        self.time_command(&standalone.admin, &init, &["openAccess"]);
        let key = self.time_command(&anonymous, &format!("access recover {proof}"), &["recoverAccess"]);
        let admin = anonymous.with_key(&key);
        use_passkeys(&admin, &origin)?;
        sign_on(&admin)?;
        self.collect();
        Ok(())
    }

    /// Sets a ledger's durability in two regions, and adds a shard to them.
    pub fn add_regions_and_shards(&mut self) -> Result<()> {
        let cluster = Cluster::start(&["--regions", "2"], |_| ());
        let addresses = local_cluster::api_addresses(&LocalCluster::open(cluster.path())?);
        let address = addresses.first().context("the cluster has no load balancer")?;
        let key = fs::read_to_string(cluster.path().join("secrets/administrator"))?;
        let admin = Client::new(&address.to_string()).with_key(&key);
        admin.call(
            "PUT",
            "/v1/ledgers/1/durability",
            &json!({ "durability": "region" }),
        );
        std::thread::scope(|scope| {
            // `cluster up` adds the shard once all is healthy. This request comes first, which the weight proves.
            let growth = scope.spawn(|| cluster.run("up", &["--detach", "--shards", "2"]));
            let add = || admin.send("PUT", "/v1/shards/1", "", r#"{"weight":2}"#);
            harness::wait::eventually(|| {
                growth.is_finished() || add().is_some_and(|(status, _)| status == 200)
            });
        });
        ensure!(
            admin.call("GET", "/v1/shards", &Value::Null)["shards"][1]["weight"] == 2,
            "the timed request did not add the shard"
        );
        admin.call("PUT", "/v1/shards/1/weight", &json!({ "weight": 1 }));
        self.collect();
        Ok(())
    }

    /// Counts the time of a whole command for each of its operations, and returns its output.
    fn time_command(&mut self, client: &Client, line: &str, operations: &[&str]) -> String {
        let started = Instant::now();
        let output = client.run_ok(line).stdout;
        for operation in operations {
            self.record((*operation).to_owned(), started.elapsed());
        }
        output
    }
}

/// Books transfers, and rebuilds the cluster up to the first one. The others are listed in the file `lost`.
fn lose_transfers(cluster: &mut Cluster, client: &Client, archive: &Path) -> Result<()> {
    let accounts = ["1", "2"].map(|id| json!({ "id": id, "ledger": 1, "code": 1 }));
    client.call("POST", "/v1/accounts", &json!({ "accounts": accounts }));
    let transfer = |id: u32| json!({ "id": id.to_string(), "debit_account_id": "1", "credit_account_id": "2", "amount": "1", "ledger": 1, "code": 1 });
    for ids in [1..=1, 2..=LOST_TRANSFERS + 1] {
        client.call(
            "POST",
            "/v1/transfers",
            &json!({ "transfers": Vec::from_iter(ids.map(transfer)) }),
        );
    }
    let (last, archive, folder) = (LOST_TRANSFERS + 1, archive.display(), cluster.path().display());
    let restore_all = format!(
        "backup restore --test --after-transfer {last} --from file://{archive} --key-file {folder}/secrets/ledger-keys --to {folder}/copy"
    );
    harness::wait::eventually(|| client.run(&restore_all).code == 0);
    cluster.stop();
    for host in ["h1", "h2", "h3"] {
        fs::remove_dir_all(cluster.path().join(host))?;
    }
    let file = cluster.path().join("cluster.toml");
    let whole = fs::read_to_string(&file)?;
    fs::write(&file, whole.replace("projection = true", "nodes = false"))?;
    cluster.up(&[]);
    fs::write(&file, &whole)?;
    run_checked(
        shanraq()
            .args("cluster restore --after-transfer 1 --discarded lost".split(' '))
            .current_dir(cluster.path()),
    );
    cluster.stop();
    cluster.up(&[]);
    Ok(())
}

fn text<'a>(response: &'a Value, field: &str) -> Result<&'a str> {
    response[field]
        .as_str()
        .with_context(|| format!("{response} has no {field}"))
}

/// Registers two passkeys, logs in with one, and removes the other.
fn use_passkeys(admin: &Client, origin: &str) -> Result<()> {
    admin.call(
        "POST",
        "/v1/access/actors",
        &json!({ "name": "holder", "kind": "person", "roles": ["teller"] }),
    );
    let register = |person: &Client, device: &mut Device| {
        let asked = person.get("/v1/access/me/passkeys/begin");
        let body = json!({ "question": asked["question"], "answer": device.create(&asked["options"]), "name": "key" });
        person.call("POST", "/v1/access/me/passkeys", &body)
    };
    let invitation = admin.call("POST", "/v1/access/actors/holder/invitation", &Value::Null);
    let (anonymous, mut device) = (admin.without_key(), Device::new(origin, 1));
    register(&admin.with_key(text(&invitation, "key")?), &mut device);
    let asked = anonymous.call("POST", "/v1/access/login/passkey/begin", &json!({}));
    let answer = json!({ "question": asked["question"], "answer": device.get(&asked["options"]) });
    let person = admin.with_key(text(
        &anonymous.call("POST", "/v1/access/login/passkey", &answer),
        "key",
    )?);
    // A new passkey ends the person's other sessions.
    let person = admin.with_key(text(&register(&person, &mut Device::new(origin, 2)), "key")?);
    let passkeys = person.get("/v1/access/me/passkeys");
    person.call(
        "POST",
        &format!(
            "/v1/access/me/passkeys/{}/end",
            text(&passkeys["passkeys"][1], "id")?
        ),
        &json!({}),
    );
    Ok(())
}

/// Signs on at a real provider, as the command line does.
fn sign_on(admin: &Client) -> Result<()> {
    let (provider, anonymous) = (Provider::start(), admin.without_key());
    let issuer = json!({ "url": provider.url, "audiences": ["urn:ledger"], "client": "console", "adds_people": true,
        "secret": "a secret: with + signs & more, 32 at least", "redirect": REDIRECT_URI });
    admin.call("PUT", "/v1/access/issuers/bank", &issuer);
    let redirect = |path: &str, headers: &str| -> Result<[String; 2]> {
        let response = anonymous
            .exchange("GET", path, headers, "")
            .context("the cluster did not respond")?;
        ensure!(
            response.status() == 303,
            "{path}: {}",
            String::from_utf8_lossy(response.body())
        );
        let header = |name| response.headers().get(name).and_then(|it| it.to_str().ok());
        Ok(["location", "set-cookie"].map(|name| header(name).unwrap_or_default().to_owned()))
    };
    let [url, cookie] = redirect(&format!("/login/bank?port=4242&challenge={CHALLENGE}"), "")?;
    let query = Browser::new().log_in(&url, "anna", REDIRECT_URI);
    let cookie = format!("cookie: {}", cookie.split(';').next().unwrap_or_default());
    let [url, _] = redirect(&format!("/login/bank/back?{query}"), &cookie)?;
    let (_, ticket) = url.split_once("ticket=").context("the sign-on gave no ticket")?;
    anonymous.call(
        "POST",
        "/v1/access/login/ticket",
        &json!({ "ticket": ticket, "word": VERIFIER }),
    );
    Ok(())
}
