//! Upgrades a release from an earlier chart in place, and adds the pooler, log shipping and autoscaling under load.

use super::{DEFAULT_IMAGE, Release, SMALL};
use crate::kubernetes::machine::{ADDRESS, write_private};
use crate::log_shipping::{LogStore, PORT};
use crate::suite::recreate_directory;
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::time::Duration;
use tooling::process::capture;

/// Release 0.4.0, whose chart has the version 0.1.0.
const COMMIT: &str = "1a6ae8b";
const EARLIER_IMAGE: &str = "localhost/shanraq-postgres:0.1.0";
const STORE_TLS_PORT: u16 = 19_443;
/// Gives the store a certificate and a login, which its package lacks. Takes the address and both ports.
const PREPARE_PROXY: &str = r#"set -e
new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
$new -subj /CN=authority -keyout authority.key -out authorities.pem
$new -subj /CN=store -keyout store.pem.key -out store.pem -CA authorities.pem -CAkey authority.key \
    -addext basicConstraints=CA:false -addext subjectAltName=IP:$1
cat > haproxy.cfg <<END
global
    maxconn 200
userlist users
    user shipper insecure-password $(cut -d: -f2 credentials)
listen store
    mode http
    bind $1:$2 ssl crt $PWD/store.pem
    timeout connect 5s
    timeout client 1m
    timeout server 1m
    http-request auth unless { http_auth(users) }
    server store 127.0.0.1:$3
END"#;

pub(super) fn run(release: &Release) -> Result<()> {
    capture(
        release
            .machine
            .ctr()
            .args(["images", "tag", DEFAULT_IMAGE, EARLIER_IMAGE]),
    )?;
    let values = format!(
        "{SMALL},reader.replicas=2,reader.memoryMi=512,projection.replicas=1,projection.memoryMi=512"
    );
    release
        .with_chart_of(COMMIT)?
        .helm(&format!("install {values}"))?;
    let mut clients = release.start_writers()?;
    refuse_missing_image(release, &values)?;

    define_autoscaler_objects(release)?;
    let folder = release.machine.folder().join("log-store");
    create_log_store_secret(release, &folder)?;
    let values = format!(
        "{values},pooler.replicas=1,autoscaling.enabled=true,\
         logs.url=https://{ADDRESS}:{STORE_TLS_PORT},logs.secret=log-store,logs.login=true,logs.privateCa=true"
    );
    release.helm(&format!("upgrade {values}"))?;
    let images = release.pod_fields("/spec/containers/0/image")?;
    ensure!(images.iter().eq([DEFAULT_IMAGE]), "the pods run {images:?}");
    clients.report("the release is upgraded in place", Duration::ZERO)?;
    clients.finish()?;

    require_readers(release, "2")?;
    release.kubectl("scale statefulset reader --replicas=0")?;
    release.helm(&format!("upgrade {values}"))?;
    require_readers(release, "0")?;
    refuse_other_volume_size(release, &values)?;
    query_through_pooler(release)?;
    check_shipped_logs(release, &folder)
}

/// The image's registry is this machine.
fn refuse_missing_image(release: &Release, values: &str) -> Result<()> {
    let state = || {
        release.kubectl("get statefulsets,pods --selector=app.kubernetes.io/component!=check --output=jsonpath={..uid}{..generation}")
    };
    let before = state()?;
    let result = release.helm(&format!(
        "upgrade {values},image.tag=none,rollout.timeoutSeconds=30"
    ));
    ensure!(
        result
            .as_ref()
            .is_err_and(|error| format!("{error:#}").contains("pre-upgrade hooks failed")),
        "the hook did not refuse a missing image: {result:?}"
    );
    ensure!(
        state()? == before,
        "a refused upgrade changed StatefulSets or pods"
    );
    Ok(())
}

/// Lets the API server accept KEDA's objects. The test scales the readers itself; the scenarios `autoscaling` and `ramp` run KEDA.
fn define_autoscaler_objects(release: &Release) -> Result<()> {
    let definition = |kind: &str| {
        let plural = format!("{}s", kind.to_lowercase());
        let schema =
            json!({ "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } });
        json!({
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": { "name": format!("{plural}.keda.sh") },
            "spec": {
                "group": "keda.sh",
                "scope": "Namespaced",
                "names": { "kind": kind, "plural": plural },
                "versions": [{ "name": "v1alpha1", "served": true, "storage": true, "schema": schema }],
            },
        })
    };
    release.machine.apply(
        "definitions",
        &["ScaledObject", "TriggerAuthentication"].map(definition),
    )?;
    release
        .kubectl("wait customresourcedefinitions --all --for=condition=Established")
        .map(drop)
}

fn require_readers(release: &Release, expected: &str) -> Result<()> {
    let found = release.kubectl("get statefulset reader --output=jsonpath={.spec.replicas}")?;
    ensure!(
        found == expected,
        "the upgrade changed the number of readers from {expected} to {found}"
    );
    Ok(())
}

/// Runs the hook as Argo CD does, which renders the chart without access to the cluster.
fn refuse_other_volume_size(release: &Release, values: &str) -> Result<()> {
    let mut template = release.helm_command();
    template
        .args(["template", "shanraq", "--show-only=templates/jobs.yaml"])
        .arg(&release.chart);
    let jobs = capture(template.arg(format!("{values},node.storage.sizeGi=30")))?;
    let hook: String = jobs
        .split("\n---")
        .filter(|it| it.contains("name: shanraq-check"))
        .collect();
    let file = release.machine.folder().join("hook.yaml");
    fs::write(&file, hook)?;
    capture(release.kubectl_command("create --filename").arg(file))?;
    release.kubectl("wait job/shanraq-check --for=condition=Failed --timeout=120s")?;
    let log = release.kubectl("logs job/shanraq-check")?;
    ensure!(log.contains("node.storage.sizeGi: must stay 8"), "{log}");
    Ok(())
}

fn query_through_pooler(release: &Release) -> Result<()> {
    let secrets = release.folder.join("secrets");
    let mut psql = release.machine.command_inside("psql");
    psql.env("PGPASSWORD", fs::read_to_string(secrets.join("reader"))?.trim())
        .env("PGHOSTADDR", release.service_address("shanraq-sql")?)
        .env("PGSSLROOTCERT", secrets.join("pki/authorities.pem"))
        .arg("postgresql://shanraq_reader@shanraq-sql.ledger.svc:6432/shanraq?sslmode=verify-full")
        .args([
            "-XAtc",
            "select pg_is_in_recovery(), count(*) > 0 from ledger.transfers",
        ]);
    let rows = capture(&mut psql)?;
    ensure!(
        rows.trim() == "t|t",
        "a standby did not return the transfers: {rows}"
    );
    Ok(())
}

fn create_log_store_secret(release: &Release, folder: &Path) -> Result<()> {
    recreate_directory(folder)?;
    write_private(&folder.join("credentials"), "shipper:only-for-this-test\n")?;
    let mut shell = std::process::Command::new("sh");
    shell
        .args(["-c", PREPARE_PROXY, "sh", ADDRESS])
        .current_dir(folder);
    capture(shell.args([STORE_TLS_PORT, PORT].map(|port| port.to_string())))?;
    let folder = folder.display();
    release.kubectl(&format!("create secret generic log-store --from-file={folder}/credentials --from-file={folder}/authorities.pem")).map(drop)
}

/// The store starts only now, so every line has waited in a pod's queue. That of `node-0` also outlives its pod.
fn check_shipped_logs(release: &Release, folder: &Path) -> Result<()> {
    let machine = release.machine;
    let complaints = release.kubectl("logs node-0 --container=shipper")?;
    ensure!(
        complaints.contains("LOG-0001"),
        "the shipper does not report the outage: {complaints}"
    );
    release.delete_pods("pod node-0", &[])?;

    let mut store = machine.command_inside("setpriv");
    LogStore::install(folder.join("store"))?.configure(&mut store);
    machine.spawn("opensearch", store)?;
    machine.wait_until("the log store is prepared", || {
        let mut prepare = machine.command_inside(&release.binaries.shanraq);
        capture(prepare.args([
            "monitor",
            "logs",
            "prepare",
            &format!("--to=http://127.0.0.1:{PORT}"),
        ]))
        .map(drop)
    })?;
    let mut proxy = machine.command_inside("haproxy");
    proxy.args(["-db", "-f"]).arg(folder.join("haproxy.cfg"));
    machine.spawn("log-proxy", proxy)?;

    let count = |query: &str| -> Result<u64> {
        let mut curl = machine.command_inside("curl");
        curl.args([
            "--silent",
            "--fail",
            "--noproxy",
            "*",
            "--get",
            "--data-urlencode",
            &format!("q={query}"),
        ]);
        let response: Value = serde_json::from_str(&capture(
            curl.arg(format!("http://127.0.0.1:{PORT}/shanraq-logs-*/_count")),
        )?)?;
        Ok(response["count"].as_u64().unwrap_or(0))
    };
    machine.wait_until("the store has each line of node-0 once", || {
        let written = release
            .kubectl("exec node-0 --container=node -- grep --count . /var/lib/shanraq/data/log/node.log")?;
        let stored = count(r#"host.name:"node-0" AND service.name:node"#)?;
        ensure!(
            stored == written.trim().parse::<u64>()?,
            "it has {stored} of {written}"
        );
        Ok(())
    })?;
    let services = [
        "etcd",
        "patroni",
        "postgres",
        "projection",
        "pgbouncer",
        "haproxy",
    ];
    let queries = services.map(|name| format!("service.name:{name}"));
    for query in queries
        .iter()
        .map(String::as_str)
        .chain(["service.name:postgres AND message:AUDIT"])
    {
        machine.wait_until(&format!("the store has {query}"), || {
            ensure!(count(query)? > 0, "it has none");
            Ok(())
        })?;
    }
    Ok(())
}
