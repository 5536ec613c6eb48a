//! Tests the client against an etcd that accepts only TLS and requires client certificates.

use harness::certificates;

use certificates::{CertificateSpec, TestCa};
use connect::tls::{Credentials, TlsPaths};
use etcd::{Client, Tls, key_range};
use harness::etcd::free_address;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const STARTUP_TIMEOUT: Duration = Duration::from_secs(280);

struct EtcdProcess(Child);

impl Drop for EtcdProcess {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn etcd_over_tls_serves_only_clients_with_a_trusted_certificate() {
    let (authority, directory) = (TestCa::new("bank"), tempfile::tempdir().unwrap());
    let paths = authority.write(directory.path(), &CertificateSpec::default());
    let url = format!("https://{}", free_address());
    let peer_url = format!("http://{}", free_address());
    let log = std::fs::File::create(directory.path().join("log")).unwrap();
    let server = Command::new("etcd")
        .current_dir(directory.path())
        .args([
            "--data-dir",
            "data",
            "--name",
            "e1",
            "--logger",
            "zap",
            "--unsafe-no-fsync",
        ])
        .args(["--listen-client-urls", &url, "--advertise-client-urls", &url])
        .args([
            "--listen-peer-urls",
            &peer_url,
            "--initial-advertise-peer-urls",
            &peer_url,
        ])
        .args(["--initial-cluster", &format!("e1={peer_url}")])
        .args(["--cert-file", "certificate.pem", "--key-file", "key.pem"])
        .args(["--client-cert-auth", "--trusted-ca-file", "authorities.pem"])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log)
        .spawn();
    let _server = EtcdProcess(server.expect("etcd is installed"));

    let read_with = async |tls: &Tls| {
        let client = Client::with_tls(std::slice::from_ref(&url), Duration::from_secs(5), tls).unwrap();
        client
            .range("look", &key_range("/a"))
            .await
            .map(|_| ())
            .map_err(|error| error.to_string())
    };
    let trusted = Tls::On(Credentials::read(paths.clone()).unwrap());
    let started = Instant::now();
    while let Err(error) = read_with(&trusted).await {
        assert!(started.elapsed() < STARTUP_TIMEOUT, "{error}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let anonymous = Tls::On(Credentials::read(TlsPaths { own: None, ..paths }).unwrap());
    let error = read_with(&anonymous).await.unwrap_err();
    // The client sees either the TLS alert or the closed connection, whichever comes first.
    assert!(error.contains("alert") || error.contains("connection"), "{error}");
    let other_directory = tempfile::tempdir().unwrap();
    let untrusted = TestCa::new("somebody").issue(other_directory.path(), &CertificateSpec::default());
    let error = read_with(&Tls::On(untrusted)).await.unwrap_err();
    assert!(error.contains("TLS-0011"), "{error}");
}
