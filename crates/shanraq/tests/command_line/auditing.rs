//! Exports, proofs and receipts from the binary, checked as an auditor does: on files alone.

use evidence::export::{MAGIC, read_block, write_block};
use harness::binary::{CommandOutput, shanraq};
use harness::node::Node;
use harness::wait::eventually;
use journal::{Block, BlockHash, PlainBlock};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use transparency::tree::{leaf_hash, root_of};

/// A directory with a node's data, and the auditor's files in `audit`.
struct Fixture(tempfile::TempDir);

impl Fixture {
    /// A ledger with transfers from before and after the audit trail was turned on.
    fn start() -> (Self, Node) {
        let fixture = Self(tempfile::tempdir().unwrap());
        fs::create_dir(fixture.file("")).unwrap();
        let node = fixture.serve("data");
        node.run_ok("ledger describe --ledger 1 --currency EUR --scale 2");
        let accounts = [1, 2].map(|id| json!({ "id": id, "ledger": 1, "code": 1 }));
        node.post("/v1/accounts", &json!({ "accounts": accounts }).to_string());
        pay(&node, 1001);
        node.run("audit checkpoint").assert_fails(1, &["audit enable"]);
        node.run_ok("audit enable");
        pay(&node, 1002);
        fs::write(fixture.file("log.key"), node.run_ok("audit key").stdout).unwrap();
        (fixture, node)
    }

    fn serve(&self, directory: &str) -> Node {
        Node::start_in(&self.0.path().join(directory))
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.path().join("audit").join(name)
    }

    /// Runs a command in the auditor's directory.
    fn run(&self, node: Option<&Node>, line: &str) -> CommandOutput {
        let address = node.map(|node| ("SHANRAQ_ADDRESS", &node.address));
        let mut command = shanraq();
        command
            .args(line.split(' '))
            .envs(address)
            .env("HOME", self.0.path())
            .env_remove("XDG_CONFIG_HOME");
        CommandOutput::capture(command.current_dir(self.file("")))
    }

    fn keep_checkpoint(&self, node: &Node) {
        fs::write(
            self.file("kept.checkpoint"),
            node.run_ok("audit checkpoint").stdout,
        )
        .unwrap();
    }

    fn export(&self, node: &Node, name: &str) {
        self.run(Some(node), &format!("audit export --json --out {name}"))
            .json();
    }

    fn verify(&self, name: &str) -> CommandOutput {
        self.run(
            None,
            &format!("audit verify {name} --key log.key --checkpoint kept.checkpoint --json"),
        )
    }
}

fn pay(node: &Node, id: u32) {
    let transfer = json!({ "id": id, "debit_account_id": 1, "credit_account_id": 2, "amount": 250, "ledger": 1, "code": 1 });
    node.post("/v1/transfers", &json!({ "transfers": [transfer] }).to_string());
}

fn wait_for_record(node: &Node, filters: &str) {
    eventually(|| node.run_ok(&format!("audit search --json {filters}")).json() != json!([]));
}

fn read_blocks(path: &Path) -> Vec<Block> {
    let (bytes, mut body) = (fs::read(path).unwrap(), Vec::new());
    let mut rest = &bytes[MAGIC.len()..];
    std::iter::from_fn(|| {
        Some(
            read_block(&mut rest, &mut body)
                .unwrap()?
                .decode_body(&body)
                .unwrap(),
        )
    })
    .collect()
}

fn write_blocks(path: &Path, blocks: &[Block]) {
    let mut bytes = MAGIC.to_vec();
    blocks
        .iter()
        .for_each(|block| write_block(&PlainBlock::from_block(block), &mut bytes));
    fs::write(path, bytes).unwrap();
}

/// Recomputes the hashes of these blocks, as whoever controls the store could.
fn rehash(blocks: &mut [Block]) {
    let mut previous_hash: BlockHash = blocks[0].previous_hash;
    for block in blocks {
        block.previous_hash = previous_hash;
        let plain = PlainBlock::from_block(block);
        let starts = std::iter::once(&0).chain(&plain.leaf_ends);
        let leaves: Vec<_> = starts
            .zip(&plain.leaf_ends)
            .map(|(start, end)| leaf_hash(&plain.body[*start..*end]))
            .collect();
        block.hash = plain.header.block_hash(&root_of(&leaves));
        previous_hash = block.hash;
    }
}

fn raise_amount(block: &mut Block) {
    let journal::Command::Ledger(ledger::Command {
        body: ledger::CommandBody::CreateTransfers(events),
        ..
    }) = &mut block.entries[0].command
    else {
        panic!("block {} does not start with a transfer", block.height);
    };
    events.events[0].amount.0 += 1;
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_auditors_guide_works_word_for_word_without_the_ledger() {
    let (fixture, node) = Fixture::start();
    node.get("/v1/accounts/1");
    wait_for_record(&node, "--account 1 --operation getAccount");
    fixture.keep_checkpoint(&node);
    let receipt = "audit receipt --account 1 --format csv --out statement.csv --json";
    fixture.run(Some(&node), receipt).json();
    fixture
        .run(Some(&node), receipt)
        .assert_fails(1, &["statement.csv already exists"]);
    assert_eq!(
        fixture
            .run(
                Some(&node),
                "audit prove 1001 --checkpoint kept.checkpoint --out 1001.tlog-proof"
            )
            .code,
        0
    );
    fixture.export(&node, "export");
    drop(node);
    fs::remove_dir_all(fixture.0.path().join("data")).unwrap();

    let verifier = Path::new(env!("CARGO_BIN_EXE_shanraq")).with_file_name("shanraq-verify");
    assert!(verifier.exists(), "build {} first", verifier.display());
    std::os::unix::fs::symlink(verifier, fixture.0.path().join("shanraq-verify")).unwrap();
    let guide = include_str!("../../../../docs/how-to/verify-as-an-auditor.md");
    let examples: Vec<&str> = guide
        .split("```console\n")
        .skip(1)
        .map(|rest| rest.split("```").next().unwrap())
        .collect();
    assert_eq!(examples.len(), 4);
    for example in examples {
        let (commands, expected): (Vec<&str>, Vec<&str>) =
            example.lines().partition(|line| line.starts_with("$ "));
        let script: Vec<&str> = commands.iter().map(|line| &line[2..]).collect();
        let mut shell = Command::new("/bin/sh");
        shell
            .args(["-ec", &script.join("\n")])
            .current_dir(fixture.file(""));
        let output = CommandOutput::capture(
            shell.env("PATH", format!("{}:/usr/bin:/bin", fixture.0.path().display())),
        );
        assert_eq!(output.code, 0, "{example}{output:?}");
        for part in expected.iter().flat_map(|line| line.split('…')) {
            assert!(output.stdout.contains(part), "{part:?} is not in {output:?}");
        }
    }
    fs::write(fixture.file("statement.csv"), "another statement").unwrap();
    fixture
        .run(
            None,
            "audit verify statement.csv.tlog-proof --statement statement.csv --key log.key",
        )
        .assert_fails(2, &["AUD-0009"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_verifier_says_when_the_trail_started_whichever_command_started_it() {
    for start in ["audit enable", "access init --key-file ../data/keys"] {
        let fixture = Fixture(tempfile::tempdir().unwrap());
        fs::create_dir(fixture.file("")).unwrap();
        let node = fixture.serve("data");
        node.run_ok("ledger describe --ledger 1 --currency EUR --scale 2");
        let output = fixture.run(Some(&node), start);
        assert_eq!(output.code, 0, "{output:?}");
        for (line, file) in [("audit key", "log.key"), ("audit checkpoint", "kept.checkpoint")] {
            eventually(|| {
                let output = fixture.run(Some(&node), line);
                fs::write(fixture.file(file), &output.stdout).unwrap();
                output.code == 0
            });
        }
        fixture.export(&node, "export");
        let notes = fixture.verify("export").json()["notes"].to_string();
        let starts = notes.matches("The audit trail was turned on at").count();
        assert_eq!(starts, 1, "{start}: {notes}");
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn each_kind_of_tampering_is_detected_and_named() {
    let (fixture, node) = Fixture::start();
    fixture.keep_checkpoint(&node);
    fixture.export(&node, "export");
    assert_eq!(fixture.verify("export").json()["transfers"], 2);
    fixture
        .run(
            None,
            "audit verify export --key log.key --checkpoint export/checkpoint",
        )
        .assert_fails(1, &["export's own"]);
    let path = fixture.file("export/blocks");
    let (intact, blocks) = (fs::read(&path).unwrap(), read_blocks(&path));
    type Tampering = fn(&mut Vec<Block>);
    let cases: [(Tampering, &str); 7] = [
        (
            |blocks| raise_amount(&mut blocks[4]),
            "AUD-0002: changed: block 5",
        ),
        (
            |blocks| (raise_amount(&mut blocks[4]), rehash(&mut blocks[4..5])).1,
            "AUD-0002: changed: block 5",
        ),
        (|blocks| drop(blocks.remove(4)), "AUD-0003: dropped: block 5"),
        (
            |blocks| blocks.swap(3, 4),
            "AUD-0004: reordered: block 5 stands where block 4",
        ),
        (
            |blocks| blocks.insert(4, blocks[3].clone()),
            "AUD-0004: reordered: block 4 stands where block 5",
        ),
        (
            |blocks| blocks.truncate(5),
            "AUD-0005: truncated: the export ends after block 5",
        ),
        (
            |blocks| (raise_amount(&mut blocks[4]), rehash(&mut blocks[4..])).1,
            "AUD-0006: forked",
        ),
    ];
    for (tamper, expected) in cases {
        let mut tampered = blocks.clone();
        tamper(&mut tampered);
        write_blocks(&path, &tampered);
        fixture.verify("export").assert_fails(2, &[expected]);
    }

    let read = |name: &str| fs::read_to_string(fixture.file(name)).unwrap();
    let trust = evidence::Trust {
        log_keys: vec![read("log.key").trim().parse().unwrap()],
        ..Default::default()
    };
    let [own, kept] = ["export/checkpoint", "kept.checkpoint"].map(|name| read(name).parse().unwrap());
    for offset in 0..intact.len() {
        let mut changed = intact.clone();
        changed[offset] ^= 1 << (offset % 8);
        for bytes in [&changed[..], &intact[..offset]] {
            assert!(
                evidence::verify_history(bytes, &own, &kept, &trust, None).is_err(),
                "byte {offset}"
            );
        }
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_history_that_the_operator_signed_again_fails_against_the_kept_checkpoint() {
    let (fixture, node) = Fixture::start();
    drop(node);
    let mut copy = Command::new("cp");
    assert!(
        copy.args(["-a", "data", "copy"])
            .current_dir(fixture.0.path())
            .status()
            .unwrap()
            .success()
    );
    let node = fixture.serve("data");
    (1..=20).for_each(|id| pay(&node, id));
    fixture.keep_checkpoint(&node);
    drop(node);

    let node = fixture.serve("copy");
    fixture.export(&node, "shorter");
    fixture
        .verify("shorter")
        .assert_fails(2, &["AUD-0005", "independent checkpoint"]);
    (101..=160).for_each(|id| pay(&node, id));
    fixture.export(&node, "longer");
    fixture
        .verify("longer")
        .assert_fails(2, &["AUD-0006", "independent checkpoint"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn records_and_the_log_survive_a_kill_and_the_loss_of_the_logs_files() {
    let (fixture, node) = Fixture::start();
    fixture.keep_checkpoint(&node);
    node.get("/v1/accounts/2");
    wait_for_record(&node, "--account 2 --operation getAccount");
    drop(node);
    let tree = fixture.0.path().join("data/transparency-log/0");
    let mut bytes = fs::read(&tree).unwrap();
    bytes[50] ^= 1;
    fs::write(tree, bytes).unwrap();

    let node = fixture.serve("data");
    wait_for_record(&node, "--operation nodeStarted");
    fixture.export(&node, "export");
    let report = fixture.verify("export").json();
    assert!(
        report["notes"].to_string().contains("did not shut down cleanly"),
        "{report}"
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_log_covers_the_blocks_that_releases_wrote() {
    for (release, has_users) in [("790cf8f", false), ("3974bf1", true)] {
        let fixture = Fixture(tempfile::tempdir().unwrap());
        fs::create_dir(fixture.file("")).unwrap();
        let packed =
            Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/released/{release}/embedded.tar.gz"));
        let mut unpack = Command::new("tar");
        assert!(
            unpack
                .arg("-xzf")
                .arg(packed)
                .current_dir(fixture.0.path())
                .status()
                .unwrap()
                .success()
        );
        let node = fixture.serve("data");
        let run = |line: &str| {
            let output = fixture.run(Some(&node), line);
            assert_eq!(output.code, 0, "{release}: {line}: {output:?}");
            output.stdout
        };
        if has_users {
            run("access recover --name recovered --key-file ../data/keys");
        }
        run("audit enable");
        fs::write(fixture.file("log.key"), run("audit key")).unwrap();
        fs::write(fixture.file("kept.checkpoint"), run("audit checkpoint")).unwrap();
        fixture.export(&node, "export");
        assert!(fixture.verify("export").json()["transfers"].as_u64() > Some(10));
    }
}
