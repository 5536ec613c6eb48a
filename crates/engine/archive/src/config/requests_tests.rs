//! Tests the requests sent to a store and its STS. Both are mocks, because no store that runs locally
//! requires checksums, offers only TLS 1.2, or expires sessions on demand.

use harness::{certificates, external_server};

use super::ArchiveLocation;
use certificates::{CertificateSpec, TestCa};
use external_server::StubServer;
use object_store::{ObjectStore, ObjectStoreExt};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.unwrap().block_on(future)
}

async fn put_test_object(store: &Arc<dyn ObjectStore>) -> Result<(), String> {
    let put = store.put(&"object".into(), "block".into()).await;
    put.map(drop).map_err(|error| error.to_string())
}

fn write_credentials(directory: &Path, id: &str) {
    let file = directory.join("credentials");
    fs::write(
        &file,
        format!("aws_access_key_id = {id}\naws_secret_access_key = it\n"),
    )
    .unwrap();
    fs::set_permissions(file, fs::Permissions::from_mode(0o600)).unwrap();
}

fn test_location(directory: &Path, endpoint: String) -> ArchiveLocation {
    write_credentials(directory, "first");
    ArchiveLocation {
        endpoint: Some(endpoint),
        credentials_file: Some(directory.join("credentials")),
        ..ArchiveLocation::from_url("s3://bank")
    }
}

#[test]
fn objects_and_parts_carry_a_checksum_unless_that_is_turned_off() {
    const SHA256_OF_BLOCK: &str = "x-amz-checksum-sha256: SWrKgOTY8p+46M2BbDr7SNPxA5cLOi7hYAwIymcybe4=";
    let directory = tempfile::tempdir().unwrap();
    let server = StubServer::plain(|_| "<Result><UploadId>1</UploadId></Result>".to_owned());
    for (checksums, expected) in [(None, true), (Some(false), false)] {
        let location = test_location(directory.path(), format!("http://{}", server.address));
        let (store, _) = ArchiveLocation {
            checksums,
            ..location
        }
        .open()
        .unwrap();
        block_on(async {
            put_test_object(&store).await.unwrap();
            let mut upload = store.put_multipart(&"large".into()).await.unwrap();
            upload.put_part("block".into()).await.unwrap();
        });
        let puts = server
            .take_requests()
            .into_iter()
            .filter(|head| head.starts_with("PUT"));
        let has_checksum: Vec<bool> = puts.map(|head| head.contains(SHA256_OF_BLOCK)).collect();
        assert_eq!(has_checksum, [expected; 2]);
    }
}

#[test]
fn open_store_signs_with_the_current_key_in_its_file() {
    let directory = tempfile::tempdir().unwrap();
    let server = StubServer::plain(|_| String::new());
    let (store, _) = test_location(directory.path(), format!("http://{}", server.address))
        .open()
        .unwrap();
    block_on(async {
        for id in ["first", "second"] {
            write_credentials(directory.path(), id);
            put_test_object(&store).await.unwrap();
            assert!(server.take_requests()[0].contains(&format!("Credential={id}/")));
        }
    });
}

/// Issues a key that is named after the token. The session for the token `brief` has already expired.
fn assume_role_response(head: &str) -> String {
    let (_, rest) = head.split_once("WebIdentityToken=").unwrap();
    let token = rest.split([' ', '&']).next().unwrap();
    let year = if token == "brief" { 2000 } else { 2200 };
    format!(
        "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
         <AccessKeyId>key-{token}</AccessKeyId><SecretAccessKey>it</SecretAccessKey>\
         <SessionToken>session-{token}</SessionToken><Expiration>{year}-01-01T00:00:00Z</Expiration>\
         </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
    )
}

#[test]
fn a_session_is_renewed_with_the_current_token_when_it_expires() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let paths = TestCa::new("store").write(directory, &CertificateSpec::default());
    let (server, sts) = (
        StubServer::plain(|_| String::new()),
        StubServer::tls12(directory, assume_role_response),
    );
    let location = ArchiveLocation {
        credentials_file: None,
        role_arn: Some("archiver".to_owned()),
        web_identity_token_file: Some(directory.join("token")),
        sts_endpoint: Some(format!("https://{}", sts.address)),
        ca_file: paths.authorities,
        allow_tls12: true,
        ..test_location(directory, format!("http://{}", server.address))
    };
    let (store, _) = location.open().unwrap();
    block_on(async {
        let missing = put_test_object(&store).await.unwrap_err();
        assert!(missing.contains("token file"), "{missing}");
        for (token, session, exchanges) in [("brief", "brief", 1), ("long", "long", 1), ("unused", "long", 0)]
        {
            fs::write(directory.join("token"), token).unwrap();
            put_test_object(&store).await.unwrap();
            let head = server.take_requests().remove(0);
            assert!(head.contains(&format!("Credential=key-{session}/")), "{head}");
            assert!(
                head.contains(&format!("x-amz-security-token: session-{session}")),
                "{head}"
            );
            let sts_requests = sts.take_requests();
            assert_eq!(sts_requests.len(), exchanges);
            assert!(sts_requests.iter().all(|head| head.contains("RoleArn=archiver")));
        }
    });
}

#[test]
fn tls_1_2_needs_its_setting_and_a_proxy_is_never_bypassed() {
    let directory = tempfile::tempdir().unwrap();
    let paths = TestCa::new("store").write(directory.path(), &CertificateSpec::default());
    let server = StubServer::tls12(directory.path(), |_| String::new());
    let put_with = |allow_tls12, proxy: &StubServer| {
        let location = ArchiveLocation {
            ca_file: paths.authorities.clone(),
            allow_tls12,
            proxy: Some(format!("http://{}", proxy.address)),
            ..test_location(directory.path(), format!("https://{}", server.address))
        };
        block_on(put_test_object(&location.open().unwrap().0))
    };
    let proxy = StubServer::proxy(server.address);
    put_with(true, &proxy).unwrap();
    assert_eq!(
        (proxy.take_requests().len(), server.take_requests().len()),
        (1, 1)
    );
    let tls_version_error = put_with(false, &proxy).unwrap_err();
    assert!(tls_version_error.contains("TLS-0015"), "{tls_version_error}");
    let proxy_error = put_with(true, &StubServer::proxy(proxy.address)).unwrap_err();
    assert!(
        proxy_error.contains("through the proxy") && server.take_requests().is_empty(),
        "{proxy_error}"
    );
}

#[test]
fn a_store_that_ignores_conditional_writes_receives_no_object() {
    let directory = tempfile::tempdir().unwrap();
    let server = StubServer::plain(|_| String::new());
    let store = crate::Store::open(&test_location(
        directory.path(),
        format!("http://{}", server.address),
    ))
    .unwrap();
    let error = store.put_new("block", Vec::new()).unwrap_err();
    assert!(
        matches!(error, crate::ArchiveError::UnconditionalWrites(_)),
        "{error}"
    );
    assert!(
        server
            .take_requests()
            .iter()
            .all(|head| head.contains("conditional-write-probe"))
    );
}
