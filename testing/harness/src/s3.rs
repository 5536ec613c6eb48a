//! An S3-compatible server over TLS: SeaweedFS if `cargo xtask test` could install it, otherwise `moto_server`.

use crate::certificates::{CertificateSpec, TestCa};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Writes the server's certificate, and `credentials` and `authorities.pem` for its clients.
pub fn write_files(directory: &Path) {
    TestCa::new("store").write(directory, &CertificateSpec::default());
    let credentials = directory.join("credentials");
    fs::write(
        &credentials,
        "aws_access_key_id = me\naws_secret_access_key = it\n",
    )
    .unwrap();
    fs::set_permissions(&credentials, fs::Permissions::from_mode(0o600)).unwrap();
    fs::write(directory.join("empty"), "").unwrap();
}

/// An S3 server process. SeaweedFS persists its objects in `data`; moto does not.
pub struct S3Server {
    process: Child,
}

impl Drop for S3Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl S3Server {
    /// Starts a server with a bucket `bank` and a capacity of roughly `capacity_mb` MB.
    pub fn start(directory: &Path, port: u16, capacity_mb: u32) -> Self {
        let mut command = match has_seaweed() {
            true => seaweed_command(directory, port, capacity_mb),
            false => moto_command(port),
        };
        let log = fs::File::create(directory.join("log")).unwrap();
        let command = command.current_dir(directory).stdout(Stdio::null()).stderr(log);
        let server = Self {
            process: command
                .spawn()
                .expect("the S3 server starts; `cargo xtask test` installs it"),
        };
        let started_at = Instant::now();
        // The bucket was created, or already exists.
        let make_bucket = || matches!(&*put(directory, port, "bank", "empty"), "200" | "409");
        while !make_bucket() {
            assert!(
                started_at.elapsed() < Duration::from_secs(120),
                "the S3 server did not respond"
            );
            std::thread::sleep(Duration::from_millis(50));
        }
        server
    }
}

pub fn has_seaweed() -> bool {
    let mut weed = Command::new("weed");
    weed.arg("version").stdout(Stdio::null()).status().is_ok()
}

fn moto_command(port: u16) -> Command {
    let mut command = Command::new("moto_server");
    command
        .args(["--host", "127.0.0.1", "--port", &port.to_string()])
        .args(["--ssl-cert", "certificate.pem", "--ssl-key", "key.pem"]);
    command
}

fn seaweed_command(directory: &Path, port: u16, capacity_mb: u32) -> Command {
    let identities = r#"{"identities": [{"name": "bank", "actions": ["Admin", "Read", "Write", "List"],
        "credentials": [{"accessKey": "me", "secretKey": "it"}]}]}"#;
    fs::write(directory.join("identities"), identities).unwrap();
    fs::create_dir_all(directory.join("data")).unwrap();
    let mut command = Command::new("weed");
    command.args([
        "server",
        "-dir=data",
        "-ip=127.0.0.1",
        "-ip.bind=127.0.0.1",
        "-s3",
    ]);
    command.args([
        "-s3.config=identities",
        "-s3.cert.file=certificate.pem",
        "-s3.key.file=key.pem",
    ]);
    command.args([
        "-volume.max=2".to_owned(),
        format!("-master.volumeSizeLimitMB={capacity_mb}"),
    ]);
    let ports = [
        "s3.port",
        "s3.port.grpc",
        "master.port",
        "master.port.grpc",
        "volume.port",
        "volume.port.grpc",
        "filer.port",
        "filer.port.grpc",
    ];
    command.args(
        ports
            .iter()
            .zip(port..)
            .map(|(name, port)| format!("-{name}={port}")),
    );
    command.arg("-s3.port.iceberg=0");
    command
}

/// Uploads a file, and returns the HTTP status.
pub fn put(directory: &Path, port: u16, name: &str, file: &str) -> String {
    put_with(directory, port, name, file, &[])
}

pub fn put_with(directory: &Path, port: u16, name: &str, file: &str, options: &[&str]) -> String {
    let mut curl = Command::new("curl");
    curl.args(options);
    curl.args(["--silent", "--output", "answer", "--write-out", "%{http_code}"]);
    curl.args(["--cacert", "authorities.pem", "--upload-file", file]);
    curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", "me:it"]);
    curl.arg(format!("https://127.0.0.1:{port}/{name}"));
    String::from_utf8(curl.current_dir(directory).output().unwrap().stdout).unwrap()
}
