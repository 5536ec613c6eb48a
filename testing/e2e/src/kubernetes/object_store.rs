//! Runs SeaweedFS in the test's network: S3 over TLS with access keys, and an STS that trusts the cluster's
//! service accounts.

use super::machine::{ADDRESS, Machine, TOKEN_ISSUER, write_private};
use super::programs::MICROMAMBA_REQUIRED;
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use tooling::conda::OBJECT_STORE;
use tooling::process::capture;

pub const ARCHIVE_URL: &str = "s3://bank/main";
pub const ROLE_ARN: &str = "arn:aws:iam::role/archiver";
const SECRET_KEY: &str = "trial";

/// The object store, which stops with the machine.
pub struct ObjectStore<'a> {
    machine: &'a Machine,
    folder: PathBuf,
    weed_binary: PathBuf,
}

impl<'a> ObjectStore<'a> {
    /// Starts the store with an empty bucket that the given access keys may use.
    pub fn start(machine: &'a Machine, keys: &[&str]) -> Result<Self> {
        let weed = OBJECT_STORE
            .bin_directory()?
            .context(MICROMAMBA_REQUIRED)?
            .join("weed");
        let store = Self {
            machine,
            folder: machine.folder().join("store"),
            weed_binary: weed,
        };
        fs::create_dir_all(store.folder.join("data"))?;
        store.write_certificates()?;
        store.write_keys(keys)?;
        write_private(&store.folder.join("sts.json"), &sts_config()?.to_string())?;
        store.launch()?;
        // The STS fetches the token verification keys from the store's own file server, because the API
        // server would require authentication.
        let token_keys = capture(machine.kubectl().args(["get", "--raw", "/openid/v1/jwks"]))?;
        fs::write(store.folder.join("jwks.json"), token_keys)?;
        let curl = "curl --silent --show-error --fail --noproxy '*' --max-time 20";
        let setup_script = format!(
            "{curl} --upload-file jwks.json {} && {curl} --cacert authorities.pem --aws-sigv4 aws:amz:us-east-1:s3 \
             --user {}:{SECRET_KEY} --request PUT {}/bank",
            token_keys_url(),
            keys[0],
            endpoint()
        );
        machine.wait_until("the object store has a bucket", || {
            capture(&mut store.shell(&setup_script)).map(drop)
        })?;
        Ok(store)
    }

    pub fn ca_file(&self) -> PathBuf {
        self.folder.join("authorities.pem")
    }

    /// The credentials file for an access key.
    pub fn credentials_file(&self, key: &str) -> PathBuf {
        self.folder.join(format!("{key}.credentials"))
    }

    /// Restarts the store with only these keys. A reload would not remove any.
    pub fn restart_with_keys(&self, keys: &[&str]) -> Result<()> {
        self.write_keys(keys)?;
        capture(&mut self.shell("kill $(cat pid)"))?;
        self.machine.wait_until("the object store has stopped", || {
            capture(&mut self.shell("! grep --quiet --no-messages weed /proc/$(cat pid)/cmdline")).map(drop)
        })?;
        self.launch()
    }

    fn launch(&self) -> Result<()> {
        let options = format!(
            "server -dir=data -ip={ADDRESS} -ip.bind={ADDRESS} -volume.max=32 -master.volumeSizeLimitMB=1024 -s3 -s3.port.iceberg=0 \
             -s3.config=keys.json -s3.iam.config=sts.json -s3.cert.file=certificate.pem -s3.key.file=key.pem"
        );
        let mut server = self.shell(r#"echo $$ > pid && exec "$@""#);
        server.arg(&self.weed_binary).args(options.split(' '));
        self.machine.spawn("seaweedfs", server)
    }

    fn write_keys(&self, keys: &[&str]) -> Result<()> {
        let mut identities = Vec::new();
        for key in keys {
            let text = format!("aws_access_key_id = {key}\naws_secret_access_key = {SECRET_KEY}\n");
            write_private(&self.credentials_file(key), &text)?;
            identities.push(json!({
                "name": key,
                "actions": ["Admin", "Read", "Write", "List"],
                "credentials": [{ "accessKey": key, "secretKey": SECRET_KEY }],
            }));
        }
        write_private(
            &self.folder.join("keys.json"),
            &json!({ "identities": identities }).to_string(),
        )
    }

    fn write_certificates(&self) -> Result<()> {
        let new_certificate = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2";
        let script = format!(
            "{new_certificate} -subj /CN=authority -keyout authority.key -out authorities.pem && \
             {new_certificate} -subj /CN=store -keyout key.pem -out certificate.pem -CA authorities.pem -CAkey authority.key \
             -addext basicConstraints=CA:false -addext subjectAltName=IP:{ADDRESS}"
        );
        capture(&mut self.shell(&script)).map(drop)
    }

    /// A script that runs in the store's directory, inside the machine.
    fn shell(&self, script: &str) -> Command {
        let mut shell = self.machine.command_inside("sh");
        shell
            .args(["-c", &format!(r#"cd "$0" && {script}"#)])
            .arg(&self.folder);
        shell
    }
}

/// The address of both S3 and the STS.
pub fn endpoint() -> String {
    format!("https://{ADDRESS}:8333")
}

fn token_keys_url() -> String {
    format!("http://{ADDRESS}:8888/jwks.json")
}

/// Lets the cluster's service accounts assume a role that may use the bucket.
fn sts_config() -> Result<Value> {
    let signing_key = capture(Command::new("openssl").args(["rand", "-base64", "32"]))?;
    let allow = |mut statement: Value| {
        statement["Effect"] = "Allow".into();
        json!({ "Version": "2012-10-17", "Statement": [statement] })
    };
    let trust_statement =
        json!({ "Principal": { "Federated": "kubernetes" }, "Action": ["sts:AssumeRoleWithWebIdentity"] });
    let bucket_statement =
        json!({ "Action": ["s3:*"], "Resource": ["arn:aws:s3:::bank", "arn:aws:s3:::bank/*"] });
    Ok(json!({
        "sts": { "tokenDuration": "1h", "maxSessionLength": "1h", "issuer": "trial", "signingKey": signing_key.trim() },
        "providers": [{
            "name": "kubernetes",
            "type": "oidc",
            "enabled": true,
            "config": { "issuer": TOKEN_ISSUER, "clientId": "sts.amazonaws.com", "jwksUri": token_keys_url() },
        }],
        "policy": { "defaultEffect": "Deny" },
        "roles": [{ "roleName": "archiver", "roleArn": ROLE_ARN, "trustPolicy": allow(trust_statement), "attachedPolicies": ["bucket"] }],
        "policies": [{ "name": "bucket", "document": allow(bucket_statement) }],
    }))
}
