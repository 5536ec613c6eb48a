//! Tests archiving to an S3-compatible server over TLS: SeaweedFS if `cargo xtask test` could install it,
//! otherwise `moto_server`.

use crate::support;
use harness::external_server;
use harness::s3::{self, S3Server, has_seaweed, put, put_with};

use archive::{ArchiveLocation, Archiver, Chain, Store};
use external_server::StubServer;
use journal::Journal;
use ledger::Height;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use support::{append_blocks, block_hashes, open_journal, test_keys};

/// Writes the files that the server and its clients need, and returns the location of an archive in `bucket`.
fn prepare_files(directory: &Path, port: u16, bucket: &str) -> ArchiveLocation {
    s3::write_files(directory);
    fs::create_dir(directory.join("journal")).unwrap();
    ArchiveLocation {
        endpoint: Some(format!("https://127.0.0.1:{port}")),
        credentials_file: Some(directory.join("credentials")),
        ca_file: Some(directory.join("authorities.pem")),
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
