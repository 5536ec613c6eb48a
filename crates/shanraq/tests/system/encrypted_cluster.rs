//! Tests a fully encrypted local cluster: it elects a writer, books transfers, survives the loss of its
//! primary, and accepts neither plaintext nor anything older than TLS 1.3 on any port. Then it loses all
//! hosts and is rebuilt.

use crate::support::encrypted;
use crate::support::rebuilding;
use harness::certificates;

use certificates::{CertificateSpec, TestCa};
use data_encoding::BASE64;
use encrypted::{Cluster, TIMEOUT};
use harness::deadlines::{OutputWithTimeout as _, back_off};
use harness::totp::totp_code;
use rebuilding::Archive;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

/// The public name of the ledger, which resolves to the load balancer.
const PUBLIC_NAME: &str = "ledger.localhost";

/// Writes a certificate for the public name, issued by a separate CA.
fn write_public_certificate(cluster_dir: &Path) {
    let folder = cluster_dir.join("secrets/public");
    fs::create_dir_all(&folder).unwrap();
    let names = [PUBLIC_NAME];
    let spec = CertificateSpec {
        names: &names,
        ..CertificateSpec::default()
    };
    TestCa::new("public").write(&folder, &spec);
}

/// Sends a transfer through the load balancer, retrying with the same id until it is acknowledged.
fn pay(cluster: &Cluster, id: u32) {
    let started = Instant::now();
    let (id, address) = (id.to_string(), cluster.client_url());
    let args = ["transfer", "create", "--address", &address, "--id", &id];
    let args = [
        &args[..],
        &[
            "--debit", "1", "--credit", "2", "--amount", "5", "--ledger", "1", "--code", "7",
        ],
    ]
    .concat();
    loop {
        let output = cluster.shanraq(&args);
        let stdout = String::from_utf8_lossy(&output.stdout);
        if output.status.success() || stdout.contains("exists") {
            return;
        }
        assert!(started.elapsed() < TIMEOUT, "transfer {id}: {output:?}");
    }
}

/// Asserts that `access recover` works through every node, although only one is the writer.
fn assert_key_recovery_works_on_every_node(cluster: &Cluster) {
    let data_key_file = format!("{}/secrets/ledger-keys", cluster.topology_path());
    let access = |host: u8, args: &[&str]| {
        let mut command = cluster.command(&["access"]);
        command.args(args);
        command.args([
            "--address",
            &format!("https://{}", cluster.address_of(host, "node")),
        ]);
        command.env("SHANRAQ_KEY_FILE", format!("{}/key", cluster.topology_path()));
        cluster.retry_until_done(&mut command)
    };
    for host in 1..=3 {
        access(
            host,
            &["recover", "--key-file", &data_key_file, "--revoke-others"],
        );
        assert!(access(1, &["show"]).contains("admin"));
    }
}

/// Returns a `curl` command for a path of the load balancer, which sends `header`.
fn curl_with_header(cluster: &Cluster, path: &str, header: &str) -> Command {
    let header_file = cluster.hosts_dir().join("header");
    fs::write(&header_file, header).unwrap();
    let mut curl = Command::new("curl");
    curl.args([
        "-sS",
        "--fail",
        "--cacert",
        &cluster.operator_cert_path("authorities.pem"),
    ]);
    curl.arg("--header").arg(format!("@{}", header_file.display()));
    curl.arg(format!("{}{path}", cluster.client_url()));
    curl
}

/// Invites an operator, who sets a password and an authenticator app. Returns the session of that login.
fn log_in_new_operator(cluster: &Cluster) -> String {
    let call = |key: &str, path: &str, args: &[&str]| {
        let mut curl = curl_with_header(cluster, path, &format!("authorization: Bearer {}", key.trim()));
        serde_json::from_slice::<Value>(&curl.args(args).output_with_timeout().stdout).ok()
    };
    let root_key = fs::read_to_string(format!("{}/key", cluster.topology_path())).unwrap();
    let attempt = || {
        let person = json!({ "name": "dana", "kind": "person", "roles": ["operator"] });
        // This is refused if an earlier attempt created the user.
        call(&root_key, "/v1/access/actors", &["--json", &person.to_string()]);
        let invitation = call(
            &root_key,
            "/v1/access/actors/dana/invitation",
            &["--request", "POST"],
        )?;
        let invitation = invitation["key"].as_str()?;
        let app = call(invitation, "/v1/access/me/factor", &[])?;
        let code = totp_code(app["secret"].as_str()?, 0);
        let login = json!({ "password": "a steppe wind at dawn", "factor": app["factor"], "code": code });
        let session = call(invitation, "/v1/access/me/login", &["--json", &login.to_string()])?;
        session["key"].as_str().map(str::to_owned)
    };
    let started = Instant::now();
    loop {
        let attempt_started = Instant::now();
        if let Some(session) = attempt() {
            return session;
        }
        assert!(started.elapsed() < TIMEOUT, "no login");
        back_off(attempt_started);
    }
}

/// Asserts that a login survives the writer that created it, and that the console reads logs over TLS.
fn assert_login_survives_its_node(cluster: &Cluster) {
    let cookie = format!("cookie: __Host-shanraq-session={}", log_in_new_operator(cluster));
    let status = cluster.wait_for_status("a writer", |status| status["writer"].is_string());
    let target = format!("{}/node", status["writer"].as_str().unwrap());
    let stopped = cluster.shanraq(&["cluster", "stop", &target, "--dir", cluster.topology_path()]);
    assert!(stopped.status.success(), "{stopped:?}");
    let path = "/console/logs?level=info&service=node";
    let page = cluster.retry_until_done(&mut curl_with_header(cluster, path, &cookie));
    assert!(
        page.contains("<bdi>dana</bdi>") && page.contains(" · node</td>"),
        "{page}"
    );
}

/// Sends a request to etcd with the token and certificate of a host's Patroni.
fn etcd_request_as_patroni(cluster: &Cluster, path: &str, token: &str, request: &Value) -> Value {
    let tls_dir = format!("{}/h1/etc/tls", cluster.topology_path());
    let mut curl = Command::new("curl");
    curl.args(["-sS", "--cacert", &format!("{tls_dir}/authorities.pem")]);
    curl.args(["--cert", &format!("{tls_dir}/patroni/certificate.pem")]);
    curl.args(["--key", &format!("{tls_dir}/patroni/key.pem")]);
    curl.args(["--header", &format!("authorization: {token}")]);
    curl.args(["--json", &request.to_string()]);
    let url = format!("https://{}/v3/{path}", cluster.address_of(1, "etcd_client"));
    let response = curl.arg(url).output_with_timeout();
    serde_json::from_slice(&response.stdout).unwrap_or_else(|error| panic!("{error}: {response:?}"))
}

fn assert_services_write_only_their_own_etcd_keys(cluster: &Cluster) {
    let ca_directory = format!("{}/secrets/pki", cluster.topology_path());
    let issued = cluster.shanraq(&["cluster", "pki", "issue", "importer", "--dir", &ca_directory]);
    assert!(issued.status.success(), "{issued:?}");
    let (patroni_key, election_key) = ("/service/books/test", "/shanraq/main/election/test");
    for (owner, expected) in [
        ("node/h1", [false, true]),
        ("client/importer", [false, false]),
        ("client/operator", [true, true]),
    ] {
        let allowed = [patroni_key, election_key].map(|key| cluster.allows_put(owner, key));
        assert_eq!(allowed, expected, "{owner}");
    }

    let file = fs::read_to_string(format!("{}/h1/etc/patroni.yml", cluster.topology_path())).unwrap();
    let (_, section) = file.split_once("\netcd3:\n").unwrap();
    let field = |name: &str| {
        let mut lines = section.lines().filter_map(|line| line.trim().split_once(": "));
        lines
            .find(|(field, _)| *field == name)
            .unwrap()
            .1
            .trim_matches('"')
    };
    let login = json!({ "name": field("username"), "password": field("password") });
    let response = etcd_request_as_patroni(cluster, "auth/authenticate", "", &login);
    let token = response["token"].as_str().unwrap_or_else(|| panic!("{response}"));
    let put = |key: &str| {
        let request = json!({ "key": BASE64.encode(key.as_bytes()), "value": "" });
        etcd_request_as_patroni(cluster, "kv/put", token, &request)
    };
    assert!(put(patroni_key)["header"].is_object());
    let error = put(election_key).to_string();
    assert!(error.contains("permission denied"), "{error}");
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn an_encrypted_cluster_rejects_plaintext_survives_failover_and_is_rebuilt_from_its_archive() {
    let archive = Archive::new();
    let mut cluster = Cluster::start_prepared("on", |directory| {
        write_public_certificate(directory);
        archive.configure_in(directory);
    });
    let status = cluster.wait_for_status("healthy", |status| status["healthy"] == true);
    let first_primary = status["primary"].as_str().unwrap().to_owned();
    let accounts =
        json!({ "accounts": [{ "id": 1, "ledger": 1, "code": 1 }, { "id": 2, "ledger": 1, "code": 1 }] });
    let authorization = format!("authorization: Bearer {}", cluster.administrator_key());
    let mut create_accounts = curl_with_header(&cluster, "/v1/accounts", &authorization);
    cluster.retry_until_done(create_accounts.args(["--json", &accounts.to_string()]));
    pay(&cluster, 1);
    let public_url = cluster.client_url().replace("127.0.0.1", PUBLIC_NAME);
    let mut check_ready = Command::new("curl");
    check_ready.args(["-sS", "--fail", "--cacert"]);
    check_ready.arg(format!(
        "{}/secrets/public/authorities.pem",
        cluster.topology_path()
    ));
    cluster.retry_until_done(check_ready.arg(format!("{public_url}/readyz")));
    cluster.assert_only_tls13();
    cluster.wait_until_all_targets_are_scraped();
    assert_services_write_only_their_own_etcd_keys(&cluster);

    // Kill the etcd member that the primary's Patroni uses, which also invalidates Patroni's auth token.
    let member = format!("{first_primary}/etcd");
    let killed = cluster.shanraq(&["cluster", "kill", &member, "--dir", cluster.topology_path()]);
    assert!(killed.status.success(), "{killed:?}");
    let has_restarted = |status: &Value| {
        let hosts = status["hosts"].as_array().into_iter().flatten();
        let mut processes = hosts
            .filter(|host| host["name"] == first_primary.as_str())
            .flat_map(|host| host["processes"].as_array().into_iter().flatten());
        processes.any(|one| one["process"] == "etcd" && one["restarts"] != 0)
    };
    cluster.wait_for_status("healthy after the etcd member restarted", |status| {
        status["healthy"] == true && has_restarted(status)
    });
    pay(&cluster, 4);

    let target = format!("{first_primary}/postgres");
    let killed = cluster.shanraq(&["cluster", "kill", &target, "--dir", cluster.topology_path()]);
    assert!(killed.status.success(), "{killed:?}");
    pay(&cluster, 2);
    cluster.wait_for_status("healthy with another primary", |status| {
        status["healthy"] == true && status["primary"] != first_primary.as_str()
    });
    pay(&cluster, 3);
    let mut get_account = cluster.command(&[
        "account",
        "get",
        "2",
        "--json",
        "--address",
        &cluster.client_url(),
    ]);
    let balance: Value = serde_json::from_str(&cluster.retry_until_done(&mut get_account)).unwrap();
    assert_eq!(balance[0]["credits_posted"], "20");
    let run = |cluster: &Cluster, line: &str| {
        let mut command = cluster.command(&Vec::from_iter(line.split(' ')));
        cluster.retry_until_done(command.args(["--address", &cluster.client_url()]))
    };
    run(&cluster, "account describe 2 --name Aida");
    let privacy: Value = serde_json::from_str(&run(&cluster, "privacy status --json")).unwrap();
    assert_eq!(privacy["enabled"], true, "{privacy}");
    rebuilding::rebuild(&mut cluster, &archive, &["1", "2", "3", "4"], pay);
    assert!(run(&cluster, "account names 2").contains("Aida"));
    assert_key_recovery_works_on_every_node(&cluster);
    // Monitoring must not depend on the keys that the recovery ended.
    cluster.wait_until_all_targets_are_scraped();
    assert_login_survives_its_node(&cluster);
}
