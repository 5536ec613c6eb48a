//! Checks that the card vault's chart tokenizes a card.

use super::{DEFAULT_IMAGE, NAMESPACE, Release};
use crate::kubernetes::image::IMAGE_UID;
use crate::suite::recreate_directory;
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::fs;
use tooling::process::{capture, workspace_root};

const START_DATABASE: &str = "cd /usr/lib/postgresql/*/bin && ./initdb --no-sync --auth=trust /data/cards &&
echo 'host all all all trust' >> /data/cards/pg_hba.conf && exec ./postgres -D /data/cards -k /data -h 0.0.0.0";
/// Creates what the manual asks for. Takes a directory, the binary, the database's URL and the namespace.
const CREATE_VAULT: &str = r#"set -e; cd "$1"
echo unused > database-password
printf 'key_file = "card-keys"\n[database]\nurl = "%s"\n' "$3" > cards.toml
"$2" cards init --config cards.toml
openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=cards -addext subjectAltName=DNS:cards -keyout tls.key -out tls.crt
kubectl --namespace "$4" create secret generic cards --from-file card-keys --from-file database-password
kubectl --namespace "$4" create secret tls cards-tls --cert tls.crt --key tls.key
"$2" cards key create --config cards.toml --name test --permission tokenize,detokenize > api-key"#;
const CARD: &str = "4111111111111111";

/// Starts a PostgreSQL pod that stands for the bank's database, and returns its URL.
fn start_database(release: &Release) -> Result<String> {
    let container = json!({
        "name": "postgres",
        "image": DEFAULT_IMAGE,
        "command": ["/bin/sh", "-c", START_DATABASE],
        "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
        "readinessProbe": { "exec": { "command": ["pg_isready", "--host=/data"] }, "periodSeconds": 2, "timeoutSeconds": 5 },
        "volumeMounts": [{ "name": "data", "mountPath": "/data" }],
    });
    let pod = [json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": { "name": "cards-database", "namespace": NAMESPACE },
        "spec": {
            "automountServiceAccountToken": false,
            "securityContext": { "runAsNonRoot": true, "runAsUser": IMAGE_UID, "seccompProfile": { "type": "RuntimeDefault" } },
            "containers": [container],
            "volumes": [{ "name": "data", "emptyDir": {} }],
        },
    })];
    // A new namespace has no service account yet.
    let machine = release.machine;
    machine.wait_until("the vault's database exists", || {
        machine.apply("cards-database", &pod)
    })?;
    release.kubectl("wait pod/cards-database --for=condition=Ready --timeout=120s")?;
    let address = release.kubectl("get pod cards-database --output=jsonpath={.status.podIP}")?;
    Ok(format!("postgresql://postgres@{address}:5432/postgres"))
}

pub(super) fn tokenize_a_card(release: &Release) -> Result<()> {
    let machine = release.machine;
    let url = start_database(release)?;
    let folder = machine.folder().join("cards");
    recreate_directory(&folder)?;
    let mut shell = machine.command_with_kubectl("sh".as_ref());
    shell.args(["-c", CREATE_VAULT, "sh"]).arg(&folder);
    capture(shell.arg(&release.binaries.shanraq).arg(&url).arg(NAMESPACE))?;
    let mut helm = release.helm_command();
    helm.args(["install", "cards"])
        .arg(workspace_root().join("deploy/helm/shanraq-cards"));
    capture(
        helm.args(["--wait", "--timeout=2m"])
            .arg(format!("--set=replicas=1,databaseUrl={url}")),
    )?;

    let key = fs::read_to_string(folder.join("api-key"))?;
    let address = release.service_address("shanraq-cards")?;
    let post = |operation: &str, body: Value| -> Result<Value> {
        let mut curl = machine.command_inside("curl");
        // The Service gets its endpoint a moment after the pod is ready.
        curl.args([
            "--silent",
            "--show-error",
            "--fail",
            "--noproxy",
            "*",
            "--retry",
            "4",
            "--retry-connrefused",
        ]);
        curl.arg("--cacert").arg(folder.join("tls.crt"));
        curl.arg("--resolve").arg(format!("cards:7490:{address}"));
        curl.arg("--oauth2-bearer")
            .arg(key.trim())
            .arg("--data")
            .arg(body.to_string());
        let response = capture(curl.arg(format!("https://cards:7490/v1/{operation}")))?;
        Ok(serde_json::from_str(&response)?)
    };
    let token = post("tokenize", json!({ "number": CARD }))?["token"].take();
    let card = post("detokenize", json!({ "token": token, "reason": "test" }))?;
    ensure!(card["number"] == CARD, "{token} stands for another card");
    println!("the card vault issued {token}");
    capture(release.helm_command().args(["uninstall", "cards"]))?;
    release.kubectl("delete pod cards-database --now").map(drop)
}
