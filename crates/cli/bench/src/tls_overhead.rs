//! Measures the overhead of TLS, an access key and ten policies, and generates the certificates and policies
//! for the server under test. Runs with and without them alternate, so that noise affects both equally.

use super::{BenchArgs, BenchReport, TlsMode};
use crate::rounds::{Figure, ROUNDS, alternate};
use crate::target::ServerEndpoint;
use anyhow::{Context, Result};
use cli_client::admin_client::AdminClient;
use connect::tls::{Credentials, TlsPaths};
use connect::{Secret, Tls, Token};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use serde_json::json;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use storage::{FileSystem, KeyRing, StoredAccessKey, generate_access_key};

/// Writes `node.toml` and certificates to `directory`, for a server that requires an access key and uses
/// `data_directory` as its data directory. Returns the TLS settings and token for its client.
pub fn write_tls_config(directory: &Path, args: &BenchArgs, data_directory: &Path) -> Result<(Tls, Token)> {
    let keys = KeyRing::read_or_create(&FileSystem, &data_directory.join("keys"))?;
    let access_key = generate_access_key();
    let stored =
        StoredAccessKey::from_key(&access_key, &keys).context("the generated access key is invalid")?;
    let mut access_table = format!(
        "[access]\nadministrator = \"{} {} {}\"\n",
        stored.id, stored.data_key, stored.mac
    );
    if args.all_controls {
        let archive = std::path::absolute(directory.join("archive"))?;
        std::fs::create_dir(&archive)?;
        let url = format!("file://{}", archive.display());
        access_table += &format!("enable_audit = true\n[archive]\nurl = {url:?}\n");
    }
    let mut ca_params = CertificateParams::default();
    ca_params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    let ca_key = KeyPair::generate()?;
    let ca_bundle = ca_params.self_signed(&ca_key)?.pem();
    let ca = Issuer::new(ca_params, ca_key);
    let key = KeyPair::generate()?;
    let names = vec!["localhost".to_owned(), "127.0.0.1".to_owned()];
    let certificate = CertificateParams::new(names)?.signed_by(&key, &ca)?.pem();
    let base_config = args
        .config
        .as_ref()
        .map(std::fs::read_to_string)
        .transpose()?
        .unwrap_or_default();
    let tls_table =
        "[tls]\nca_file = \"authorities.pem\"\ncertificate = \"certificate.pem\"\nkey = \"key.pem\"\n";
    for (name, text) in [
        ("authorities.pem", ca_bundle),
        ("certificate.pem", certificate),
        ("key.pem", key.serialize_pem()),
        ("node.toml", format!("{base_config}\n{access_table}{tls_table}")),
    ] {
        let mut options = std::fs::OpenOptions::new();
        let file = options.write(true).create_new(true).mode(0o600);
        let mut file = file.open(directory.join(name))?;
        std::io::Write::write_all(&mut file, text.as_bytes())?;
    }
    let credentials = Credentials::read(TlsPaths {
        authorities: Some(directory.join("authorities.pem")),
        ..TlsPaths::default()
    })?;
    Ok((Tls::On(credentials), Token::Key(Secret::new(access_key))))
}

/// Applies the ten policies to a server that was started with the files of [`write_tls_config`].
pub fn apply_policies(endpoint: &ServerEndpoint) -> Result<()> {
    let client = AdminClient::for_address(endpoint.address.parse()?, endpoint.tls.clone());
    let policies = json!({ "policies": include_str!("policies.cedar") });
    client
        .with_token(endpoint.token.clone())
        .put("/v1/access/policies", &policies)?;
    Ok(())
}

/// Alternates runs without and with TLS. Returns the report of the last TLS run, extended with the
/// comparison.
pub async fn compare(args: &BenchArgs) -> Result<BenchReport> {
    let variants = [TlsMode::Off, TlsMode::On].map(|tls| BenchArgs { tls, ..args.clone() });
    let throughput = [
        "clear_transfers_per_second",
        "tls_transfers_per_second",
        "tls_throughput_over_clear",
    ];
    let latency = ["clear_p50_us", "tls_p50_us", "tls_p50_over_clear"];
    let figures: [Figure; 2] = [
        (|it| it.transfers_per_second, throughput),
        (|it| it.latency.p50_us, latency),
    ];
    alternate(args, variants, ROUNDS, &figures).await
}
