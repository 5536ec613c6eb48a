//! Tests restoring a ledger from its archive, to any point in time, after its machine is lost.

use account_keys::DirectoryStore;
use harness::binary::{CommandOutput, shanraq};
use harness::node::Node;
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::{DirBuilderExt as _, symlink};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Test fixture: a temporary directory for an archiving node, and for the archive and keys that outlive it.
pub struct ArchiveFixture {
    dir: TempDir,
}

impl ArchiveFixture {
    pub fn new() -> Self {
        let dir = tempfile::tempdir().expect("the directory is created");
        fs::create_dir(dir.path().join("archive")).expect("the directory is created");
        Self { dir }
    }

    /// Archives five transfers of 1, 10, 100 … between two accounts, then removes the node and its data.
    pub fn with_lost_node() -> Self {
        Self::with_lost_node_after(|_| ())
    }

    /// Builds the same archive, but first runs the given function on the node before it is removed.
    pub fn with_lost_node_after(prepare: impl FnOnce(&Node)) -> Self {
        let fixture = Self::new();
        let node = fixture.serve("data");
        for id in [1, 2] {
            node.run_ok(&format!("account create --id {id} --ledger 1 --code 1"));
        }
        // Each transfer shares its block with the record of its idempotency key.
        for id in 1..=5_u32 {
            let amount = 10_u32.pow(id - 1).to_string();
            let transfer = json!({
                "id": id.to_string(), "debit_account_id": "1", "credit_account_id": "2",
                "amount": amount, "ledger": 1, "code": 1,
            });
            let body = json!({ "transfers": [transfer] }).to_string();
            node.post_idempotent("/v1/transfers", &body, &format!("payment-{id}"));
        }
        prepare(&node);
        fixture.wait_for_archive(&node);
        drop(node);
        fixture.keep_keys();
        fs::remove_dir_all(fixture.path("data")).expect("the disk is gone");
        fixture
    }

    /// Copies the key file of `data` and its default key store to where [`Self::restore`] looks for them.
    pub fn keep_keys(&self) {
        fs::copy(self.path("data/keys"), self.path("keys")).expect("the key file is copied");
        // The node may be running, and `objects` leaves out the files that it is still writing.
        let objects = DirectoryStore::new(self.path("data/account-keys")).objects("");
        let copy = self.path("account-keys");
        for (name, bytes) in objects.expect("the key store is readable") {
            let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(&copy);
            created.expect("the directory is created");
            fs::write(copy.join(name), bytes).expect("the object is copied");
        }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn url(&self) -> String {
        format!("file://{}", self.path("archive").display())
    }

    pub fn serve(&self, directory: &str) -> Node {
        self.serve_with(directory, "")
    }

    /// Serves with extra configuration appended after `[archive]`.
    pub fn serve_with(&self, directory: &str, extra_config: &str) -> Node {
        let config = self.path("node.toml");
        fs::write(
            &config,
            format!("[archive]\nurl = {:?}\n{extra_config}", self.url()),
        )
        .expect("the file is written");
        let mut serve = shanraq();
        serve.args(["serve", "--json", "--listen", "127.0.0.1:0", "--config"]);
        serve.arg(&config).arg("--dir").arg(self.path(directory));
        Node::start_with_log(&mut serve, &self.path("log"))
    }

    /// Serves the archived ledger read-only with `restore --serve`.
    pub fn serve_restored(&self, args: &[&str]) -> Node {
        let mut command = shanraq();
        command.args([
            "backup",
            "restore",
            "--serve",
            "--json",
            "--from",
            &self.url(),
            "--key-file",
        ]);
        command.arg(self.path("keys")).args(args);
        Node::start_with_log(&mut command, &self.path("past.log"))
    }

    pub fn wait_for_archive(&self, node: &Node) {
        let started = Instant::now();
        let height = |value: &Value| {
            value["height"]
                .as_str()
                .expect("the height is a string")
                .parse::<u64>()
                .expect("the number parses")
        };
        // The current height covers everything booked so far.
        let final_height = node.get("/status")["height"].clone();
        loop {
            let listed = self.run_backup(&["list", "--json", "--from", &self.url()]);
            let timeline = (listed.code == 0)
                .then(|| listed.json().as_array().and_then(|it| it.last().cloned()))
                .flatten();
            let has_completeness_record = crate::command_line::damage::list_files(&self.path("archive"))
                .iter()
                .any(|file| crate::command_line::damage::is_in_folder(file, "complete"));
            if has_completeness_record
                && timeline.is_some_and(|it| {
                    height(&it) >= final_height.as_str().map_or(0, |it| it.parse().unwrap())
                })
            {
                return;
            }
            assert!(started.elapsed() < Duration::from_secs(60), "{listed:?}");
        }
    }

    pub fn run_backup(&self, args: &[&str]) -> CommandOutput {
        CommandOutput::capture(shanraq().arg("backup").args(args))
    }

    pub fn restore(&self, to: &str, args: &[&str]) -> CommandOutput {
        let mut restore = shanraq();
        restore.args(["backup", "restore", "--json", "--from", &self.url(), "--key-file"]);
        restore.arg(self.path("keys")).arg("--to").arg(self.path(to));
        CommandOutput::capture(restore.args(args))
    }

    /// Verifies a restored ledger and returns the balance of its second account.
    pub fn verified_balance(&self, directory: &str) -> u64 {
        let verified = CommandOutput::capture(
            shanraq()
                .args(["node", "verify", "--json", "--dir"])
                .arg(self.path(directory)),
        );
        assert_eq!(verified.json()["ok"], true, "{verified:?}");
        let node = self.serve(directory);
        let balance = node.run_ok("account get 2 --json").json()[0]["credits_posted"].clone();
        balance
            .as_str()
            .expect("the amount is a string")
            .parse()
            .expect("the number parses")
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_ledger_is_restored_from_its_archive_to_any_point_in_time() {
    let fixture = ArchiveFixture::with_lost_node();
    let whole = fixture.restore("whole", &[]);
    assert_eq!(whole.json()[0]["left_out_blocks"], 0, "{whole:?}");
    assert_eq!(fixture.verified_balance("whole"), 11_111);
    let timelines = || -> Vec<String> {
        let listed = fixture
            .run_backup(&["list", "--json", "--from", &fixture.url()])
            .json();
        let timelines = listed.as_array().expect("the timelines are an array").iter();
        timelines
            .map(|it| it["line"].as_str().expect("the name is a string").to_owned())
            .collect()
    };
    let first_timeline = timelines().swap_remove(0);
    fixture
        .restore("third", &["--after-transfer", "3"])
        .assert_fails(1, &["--timeline", &first_timeline]);
    fixture
        .restore("third", &["--timeline", &first_timeline, "--after-transfer", "3"])
        .json();
    assert_eq!(fixture.verified_balance("third"), 111);

    let node = fixture.serve("whole");
    let second_timestamp = node.run_ok("transfer get 2 --json").json()[0]["timestamp"].clone();
    drop(node);
    let nanoseconds: i128 = second_timestamp
        .as_str()
        .expect("the timestamp is a string")
        .parse()
        .expect("the number parses");
    let target_time = jiff::Timestamp::from_nanosecond(nanoseconds).expect("the timestamp is in range");
    fixture
        .restore(
            "second",
            &["--timeline", &first_timeline, "--at", &target_time.to_string()],
        )
        .json();
    assert_eq!(fixture.verified_balance("second"), 11);

    let mut balances = Vec::new();
    for (number, timeline) in timelines().iter().enumerate() {
        let directory = format!("again-{number}");
        fixture.restore(&directory, &["--timeline", timeline]).json();
        balances.push(fixture.verified_balance(&directory));
    }
    balances.sort_unstable();
    assert_eq!(
        balances,
        [11, 111, 11_111, 11_111],
        "each restore has its own timeline, and the original is unchanged"
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn two_of_three_key_shares_and_the_archive_are_enough_to_restore() {
    let fixture = ArchiveFixture::with_lost_node();
    let (keys, url) = (fixture.path("keys"), fixture.url());
    let settings = fixture.path("settings/secrets");
    fs::create_dir_all(&settings).expect("the directory is created");
    fs::write(settings.join("owner"), "a password").expect("the file is written");
    let mut command = shanraq();
    command.current_dir(fixture.path(".")).args([
        "backup",
        "bundle",
        "--json",
        "--shares",
        "3",
        "--threshold",
        "2",
        "--to",
        "archive",
    ]);
    command
        .arg("--key-file")
        .arg(&keys)
        .arg("--include")
        .arg(fixture.path("settings"));
    let shares = CommandOutput::capture(&mut command).json()["recovery_key"].clone();
    let shares: Vec<&str> = shares
        .as_array()
        .expect("the shares are an array")
        .iter()
        .filter_map(Value::as_str)
        .collect();
    assert_eq!(shares.len(), 3);
    fs::remove_file(&keys).expect("the keys are removed");
    fs::remove_dir_all(fixture.path("settings")).expect("the settings are removed");

    let shares_file = fixture.path("typed");
    let unpack = || {
        let mut unpack = shanraq();
        unpack.args([
            "backup",
            "unpack",
            "--json",
            "--from",
            &url,
            "--recovery-key-file",
        ]);
        CommandOutput::capture(unpack.arg(&shares_file).arg("--out").arg(fixture.path("out")))
    };
    fs::write(&shares_file, shares[2]).expect("the file is written");
    unpack().assert_fails(1, &["--recovery-key-file", "2 are needed"]);
    let two_shares = format!(
        "{}\r\n{}\r\n",
        shares[2].to_lowercase(),
        shares[0].replace('-', " ")
    );
    fs::write(&shares_file, two_shares).expect("the file is written");
    assert_eq!(
        unpack().json()[0]["files"],
        2 + 256,
        "with the objects of the key store"
    );
    unpack().assert_fails(1, &["--out", "already exists"]);
    let restored_secret = fs::read_to_string(fixture.path("out/files/secrets/owner"));
    assert_eq!(restored_secret.expect("the file is restored"), "a password");
    fs::rename(fixture.path("out/keys"), &keys).expect("the keys are back");
    fixture.restore("new", &[]).json();
    assert_eq!(fixture.verified_balance("new"), 11_111);
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_impossible_restore_fails_before_anything_is_written() {
    let fixture = ArchiveFixture::with_lost_node();
    let other = Node::start_in(&fixture.path("other"));
    drop(other);
    let keys = fixture.path("other/keys");
    let mut restore = shanraq();
    restore
        .args(["backup", "restore", "--from", &fixture.url(), "--key-file"])
        .arg(keys);
    CommandOutput::capture(restore.arg("--to").arg(fixture.path("new")))
        .assert_fails(1, &["--from", "KEY-0004"]);
    fixture
        .restore("other", &[])
        .assert_fails(1, &["--to", "is not empty"]);
    fixture
        .restore("new", &["--timeline", "nowhere"])
        .assert_fails(1, &["--timeline: ", "nowhere"]);
    fixture
        .restore("new", &["--at", "yesterday"])
        .assert_fails(2, &["--at"]);
    fixture
        .restore("new", &["--at", "2001-01-01T00:00:00Z"])
        .assert_fails(1, &["before the ledger's first request"]);
    fixture
        .restore("new", &["--after-transfer", "77"])
        .assert_fails(1, &["--after-transfer", "77"]);
    fixture
        .restore("new", &["--height", "999999"])
        .assert_fails(1, &["--height"]);
    fixture
        .restore("new", &["--at", "2100-01-01T00:00:00Z"])
        .assert_fails(1, &["--at", "ARC-0013"]);
    assert!(!fixture.path("new").exists());
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_bundle_is_rejected_unless_its_keys_decrypt_the_whole_archive() {
    let fixture = ArchiveFixture::with_lost_node();
    fixture.restore("data", &[]).json();
    drop(Node::start_in(&fixture.path("other")));
    let key_file = fs::read_to_string(fixture.path("keys")).expect("the key file is readable");
    let first_key = key_file.lines().nth(1).expect("the key file has a key");
    let key = |id: u32| format!("{id} {}", id.to_string().repeat(64));
    // Key files without a header and a checksum are an older format that is still read.
    for keys in [
        format!("{first_key}\n{}\n", key(2)),
        format!("{first_key}\n{}\n{}\n", key(2), key(3)),
    ] {
        let account = 100 + keys.len();
        fs::write(fixture.path("data/keys"), keys).expect("the rotated key file is written");
        // Only an acknowledged write guarantees a block encrypted with the new key.
        fixture
            .serve("data")
            .run_ok(&format!("account create --id {account} --ledger 1 --code 1"));
    }
    let data = fixture.path("data").display().to_string();
    fixture
        .run_backup(&["create", "--json", "--dir", &data, "--to", &fixture.url()])
        .json();
    fs::copy(fixture.path("keys"), fixture.path("without-second"))
        .expect("the key file is copied with its mode");
    fs::write(
        fixture.path("without-second"),
        format!("{first_key}\n{}\n", key(3)),
    )
    .expect("the key file is written");

    let create_bundle = |keys: &str| {
        fixture.run_backup(&[
            "bundle",
            "--json",
            "--to",
            &fixture.url(),
            "--key-file",
            fixture.path(keys).to_str().expect("the path is UTF-8"),
        ])
    };
    create_bundle("other/keys").assert_fails(1, &["--key-file", "KEY-0004"]);
    create_bundle("keys").assert_fails(1, &["--key-file", "KEY-0003"]);
    create_bundle("without-second").assert_fails(1, &["--key-file", "data key 2"]);
    create_bundle("data/keys").json();
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_bundle_follows_symbolic_links_and_refuses_broken_ones() {
    let fixture = ArchiveFixture::with_lost_node();
    for directory in ["site", "vault"] {
        fs::create_dir(fixture.path(directory)).expect("the directory is created");
    }
    fs::write(fixture.path("vault/owner"), "a password").expect("the file is written");
    symlink(fixture.path("vault"), fixture.path("site/secrets")).expect("the link is created");
    let create_bundle = || {
        let mut command = shanraq();
        command.args(["backup", "bundle", "--json", "--to", &fixture.url(), "--key-file"]);
        CommandOutput::capture(
            command
                .arg(fixture.path("keys"))
                .arg("--include")
                .arg(fixture.path("site")),
        )
    };
    assert_eq!(create_bundle().json()["files"], 2);
    for target in ["nowhere", "site"] {
        symlink(fixture.path(target), fixture.path("vault/link")).expect("the link is created");
        create_bundle().assert_fails(1, &["--include", "secrets/link"]);
        fs::remove_file(fixture.path("vault/link")).expect("the link is removed");
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_test_restore_never_reaches_the_archive_and_neither_does_an_empty_ledger() {
    let fixture = ArchiveFixture::with_lost_node();
    let original_archive = crate::command_line::damage::snapshot(&fixture.path("archive"));
    fixture
        .restore("test", &["--test", "--after-transfer", "3"])
        .json();
    let serve = |directory: &str| {
        let mut serve = shanraq();
        serve
            .args(["serve", "--listen", "127.0.0.1:0", "--config"])
            .arg(fixture.path("node.toml"));
        CommandOutput::capture(serve.arg("--dir").arg(fixture.path(directory)))
    };
    serve("test").assert_fails(1, &["test restore"]);
    serve("unmounted").assert_fails(1, &["ARC-0012"]);
    fs::rename(fixture.path("archive"), fixture.path("away")).expect("the store is down");
    serve("unmounted").assert_fails(1, &["cannot verify", "ARC-0001"]);
    fs::rename(fixture.path("away"), fixture.path("archive")).expect("the store is back");
    assert!(!fixture.path("unmounted").exists());
    let test_directory = fixture.path("test").display().to_string();
    fixture
        .run_backup(&["create", "--dir", &test_directory, "--to", &fixture.url()])
        .assert_fails(1, &["test restore"]);
    let node = Node::start_in(&fixture.path("test"));
    assert_eq!(node.get("/v1/accounts/2")["credits_posted"], "111");
    assert!(crate::command_line::damage::snapshot(&fixture.path("archive")) == original_archive);
    drop(fixture.serve_with("second", "allow_other_ledgers = true\n"));
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_key_that_was_revoked_after_the_target_stays_revoked() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    // The node has its account keys once it answers.
    node.get("/status");
    fixture.keep_keys();
    let mut init = shanraq();
    init.args(["access", "init", "--json", "--key-file"])
        .arg(fixture.path("keys"));
    CommandOutput::capture(
        init.env("SHANRAQ_ADDRESS", &node.address)
            .env("SHANRAQ_KEY_FILE", fixture.path("key")),
    )
    .json();
    let as_administrator = |line: &str| {
        let mut command = shanraq();
        command
            .args(line.split(' '))
            .arg("--json")
            .env("SHANRAQ_ADDRESS", &node.address);
        CommandOutput::capture(command.env("SHANRAQ_KEY_FILE", fixture.path("key"))).json()
    };
    as_administrator("access user add shop --service-account --role auditor");
    let [kept, leaked] = [0, 1].map(|_| as_administrator("access key add shop"));
    let (_, status) = node.request(
        kept["key"].as_str().expect("the key is a string"),
        "GET",
        "/status",
        &Value::Null,
    );
    let target_height = status["height"].clone();
    as_administrator(&format!(
        "access key revoke {}",
        leaked["id"].as_str().expect("the id is a string")
    ));
    drop(node);
    let data = fixture.path("data").display().to_string();
    fixture
        .run_backup(&["create", "--json", "--dir", &data, "--to", &fixture.url()])
        .json();

    let restored = fixture
        .restore(
            "new",
            &[
                "--height",
                target_height.as_str().expect("the height is a string"),
            ],
        )
        .json();
    assert_eq!(restored[0]["access_changes_kept"], 1);
    CommandOutput::capture(
        shanraq()
            .args(["node", "verify", "--json", "--dir"])
            .arg(fixture.path("new")),
    )
    .json();
    let node = fixture.serve("new");
    let http_status_with = |key: &Value| {
        node.request(
            key["key"].as_str().expect("the key is a string"),
            "GET",
            "/v1/ledgers",
            &Value::Null,
        )
        .0
    };
    assert_eq!((http_status_with(&kept), http_status_with(&leaked)), (200, 401));

    // A revocation in the new timeline also counts when the old one is restored again.
    let mut revoke = shanraq();
    revoke
        .args([
            "access",
            "key",
            "revoke",
            "--json",
            kept["id"].as_str().expect("the id is a string"),
        ])
        .env("SHANRAQ_ADDRESS", &node.address);
    CommandOutput::capture(revoke.env("SHANRAQ_KEY_FILE", fixture.path("key"))).json();
    drop(node);
    let data = fixture.path("new").display().to_string();
    fixture
        .run_backup(&["create", "--json", "--dir", &data, "--to", &fixture.url()])
        .json();
    let timelines = fixture
        .run_backup(&["list", "--json", "--from", &fixture.url()])
        .json();
    fixture
        .restore(
            "again",
            &[
                "--timeline",
                timelines[0]["line"].as_str().expect("the name is a string"),
            ],
        )
        .json();
    let node = fixture.serve("again");
    assert_eq!(
        node.request(
            kept["key"].as_str().expect("the key is a string"),
            "GET",
            "/v1/ledgers",
            &Value::Null
        )
        .0,
        401
    );
}
