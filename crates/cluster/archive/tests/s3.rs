//! Tests archiving to an S3-compatible server over TLS: SeaweedFS if `cargo xtask test` could install it,
//! otherwise `moto_server`.

use crate::support;
use harness::certificates;
use harness::external_server;

use archive::{ArchiveLocation, Archiver, Chain, Store};
use certificates::{CertificateSpec, TestCa};
use external_server::StubServer;
use journal::Journal;
use ledger::Height;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use support::{append_blocks, block_hashes, open_journal, test_keys};

/// An S3 server process. SeaweedFS persists its objects in `data`; moto does not.
struct S3Server {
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
    fn start(directory: &Path, port: u16, capacity_mb: u32) -> Self {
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

fn has_seaweed() -> bool {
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

/// Writes the files that the server and its clients need, and returns the location of an archive in `bucket`.
fn prepare_files(directory: &Path, port: u16, bucket: &str) -> ArchiveLocation {
    TestCa::new("store").write(directory, &CertificateSpec::default());
    let credentials = directory.join("credentials");
    fs::write(
        &credentials,
        "aws_access_key_id = me\naws_secret_access_key = it\n",
    )
    .unwrap();
    fs::set_permissions(&credentials, fs::Permissions::from_mode(0o600)).unwrap();
    fs::create_dir(directory.join("journal")).unwrap();
    fs::write(directory.join("empty"), "").unwrap();
    ArchiveLocation {
        endpoint: Some(format!("https://127.0.0.1:{port}")),
        credentials_file: Some(credentials),
        authorities: Some(directory.join("authorities.pem")),
        ..ArchiveLocation::from_url(&format!("s3://{bucket}/main"))
    }
}

fn open_only_chain(store: &Arc<Store>) -> Chain {
    let timeline = store
        .timelines(&store.select_ledger(None).unwrap())
        .unwrap()
        .pop()
        .unwrap();
    Chain::open(store.clone(), test_keys(), &timeline).unwrap()
}

#[test]
#[ignore = "needs an S3 server"]
fn a_chain_goes_through_a_proxy_into_a_bucket_with_object_lock() {
    let root = tempfile::tempdir().unwrap();
    let (directory, port) = (root.path(), harness::ports::reserve(8));
    let proxy = StubServer::proxy(([127, 0, 0, 1], port).into());
    let location = ArchiveLocation {
        proxy: Some(format!("http://{}", proxy.address)),
        ..prepare_files(directory, port, "locked")
    };
    let _server = S3Server::start(directory, port, 1_000);
    let retention = "<ObjectLockConfiguration xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"><ObjectLockEnabled>Enabled</ObjectLockEnabled>\
        <Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>";
    fs::write(directory.join("retention"), retention).unwrap();
    let with_lock = ["--header", "x-amz-bucket-object-lock-enabled: true"];
    assert_eq!(put_with(directory, port, "locked", "empty", &with_lock), "200");
    // Moto recognizes a checksum only by a header that AWS's own SDKs add, so it gets no default retention.
    if has_seaweed() {
        assert_eq!(put(directory, port, "locked?object-lock=", "retention"), "200");
    }

    let store = Arc::new(Store::open(&location).unwrap());
    let mut journal = open_journal(&directory.join("journal"));
    let mut archiver = Archiver::new(store.clone()).with_objects_per_merge(2);
    for blocks in 1..=4 {
        append_blocks(&mut journal, blocks);
        archiver.upload_and_merge(&*journal.reader()).unwrap();
    }
    assert_eq!(
        block_hashes(&open_only_chain(&store)),
        block_hashes(&*journal.reader())
    );
    assert!(!proxy.take_requests().is_empty());
}

#[test]
#[ignore = "needs an S3 server"]
fn archiving_recovers_after_the_store_fills_up_and_crashes() {
    let root = tempfile::tempdir().unwrap();
    let (directory, port) = (root.path(), harness::ports::reserve(8));
    let store = Arc::new(Store::open(&prepare_files(directory, port, "bank")).unwrap());
    let mut journal = open_journal(&directory.join("journal"));
    let archived_hashes = || block_hashes(&open_only_chain(&store));

    let server = S3Server::start(directory, port, 1);
    let mut archiver = Archiver::new(store.clone()).with_objects_per_merge(2);
    let mut second_archiver = Archiver::new(store.clone()).with_objects_per_merge(2);
    for blocks in 1..=6 {
        append_blocks(&mut journal, blocks);
        archiver.upload_and_merge(&*journal.reader()).unwrap();
        // The second archiver finds the name taken.
        assert_eq!(
            second_archiver
                .upload_and_merge(&*journal.reader())
                .unwrap()
                .height,
            Height(u64::from(blocks * (blocks + 1) / 2))
        );
        std::mem::swap(&mut archiver, &mut second_archiver);
    }
    assert_eq!(archived_hashes(), block_hashes(&*journal.reader()));

    if has_seaweed() {
        fill_store(directory, port);
        append_blocks(&mut journal, 1);
        let store_full_error = archiver
            .upload_and_merge(&*journal.reader())
            .unwrap_err()
            .to_string();
        assert!(store_full_error.starts_with("ARC-0002"), "{store_full_error}");
    }
    drop(server);
    append_blocks(&mut journal, 1);
    let unreachable_error = archiver
        .upload_and_merge(&*journal.reader())
        .unwrap_err()
        .to_string();
    assert!(unreachable_error.starts_with("ARC-0002"), "{unreachable_error}");
    // Moto has lost everything.
    let _server = S3Server::start(directory, port, 1_000);
    archiver.upload_and_merge(&*journal.reader()).unwrap();
    assert_eq!(archived_hashes(), block_hashes(&*journal.reader()));
}

/// Uploads data until the store is full.
fn fill_store(directory: &Path, port: u16) {
    fs::write(directory.join("filling"), vec![0; 1 << 20]).unwrap();
    let mut names = (0..).map(|number| format!("bank/filling/{number}"));
    assert!(names.any(|name| put(directory, port, &name, "filling") != "200"));
}

/// Uploads a file, and returns the HTTP status.
fn put(directory: &Path, port: u16, name: &str, file: &str) -> String {
    put_with(directory, port, name, file, &[])
}

fn put_with(directory: &Path, port: u16, name: &str, file: &str, options: &[&str]) -> String {
    let mut curl = Command::new("curl");
    curl.args(options);
    curl.args(["--silent", "--output", "answer", "--write-out", "%{http_code}"]);
    curl.args(["--cacert", "authorities.pem", "--upload-file", file]);
    curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", "me:it"]);
    curl.arg(format!("https://127.0.0.1:{port}/{name}"));
    String::from_utf8(curl.current_dir(directory).output().unwrap().stdout).unwrap()
}
