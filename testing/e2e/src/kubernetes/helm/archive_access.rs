//! Checks that nodes keep archiving when their access key is replaced, and then by web identity.

use super::restore::{ACCESS_KEY, create_archive_secret, wait_until_shard_archived};
use super::{Release, SMALL};
use crate::kubernetes::object_store::{ARCHIVE_URL, ObjectStore, ROLE_ARN, endpoint};
use crate::suite::SETTLE_PERIOD;
use anyhow::{Result, ensure};

const NEW_KEY: &str = "new";

pub(super) fn run(release: &Release) -> Result<()> {
    let store = ObjectStore::start(release.machine, &[ACCESS_KEY, NEW_KEY])?;
    create_archive_secret(release, &store)?;
    let values = format!(
        "{SMALL},archive.settings.url={ARCHIVE_URL},archive.settings.endpoint={0},archive.settings.sts_endpoint={0},\
         archive.secret=archive,archive.privateCa=true",
        endpoint()
    );
    release.helm(&format!("install {values}"))?;
    let mut clients = release.start_writers()?;
    let mut book_and_archive = |label: &str| -> Result<()> {
        clients.report(label, SETTLE_PERIOD)?;
        wait_until_shard_archived(release, &["node-0", "node-1"])
    };
    book_and_archive("nodes archive with a key from a Secret")?;

    let pods = release.pod_fields("/metadata/uid")?;
    replace_access_key(release, &store)?;
    book_and_archive("nodes archive with the new key")?;
    ensure!(release.pod_fields("/metadata/uid")? == pods, "a pod was replaced");

    release.helm(&format!("upgrade {values},archive.roleArn={ROLE_ARN}"))?;
    book_and_archive("nodes archive by web identity")?;
    clients.finish()
}

/// Puts the new key into the Secret, and revokes the former one.
fn replace_access_key(release: &Release, store: &ObjectStore) -> Result<()> {
    let secret = release.kubectl(&format!(
        "create secret generic archive --dry-run=client --output=json --from-file=credentials={} --from-file={}",
        store.credentials_file(NEW_KEY).display(),
        store.ca_file().display()
    ))?;
    let machine = release.machine;
    machine.apply("archive-secret", &[serde_json::from_str(&secret)?])?;
    store.restart_with_keys(&[NEW_KEY])?;
    machine.wait_until("the former key is revoked", || {
        let mut list = machine.command_inside(&release.binaries.shanraq);
        list.args(["backup", "list", "--from", ARCHIVE_URL, "--endpoint", &endpoint()]);
        list.arg("--credentials-file")
            .arg(store.credentials_file(ACCESS_KEY));
        let output = list.arg("--store-ca-file").arg(store.ca_file()).output()?;
        let is_refused = String::from_utf8_lossy(&output.stderr).contains("403");
        ensure!(is_refused, "the store still accepts it");
        Ok(())
    })
}
