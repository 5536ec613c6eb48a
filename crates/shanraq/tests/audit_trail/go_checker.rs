//! Checks the log with Go's `sumdb/note` and `sumdb/tlog`, through `testing/harness/log-checker`.

use super::support::{checkpoint, download, enable_audit, get, pay_singly, size_of, text};
use crate::on_postgres::support::Payments as _;
use harness::binary::stdout;
use harness::deadlines::OutputWithTimeout as _;
use harness::node::Node;
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

/// Runs the checker with a log's key, on the files in a directory.
pub struct Checker<'a> {
    pub key: &'a str,
    pub directory: &'a Path,
}

impl Checker<'_> {
    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.directory.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    fn run(&self, line: &str) -> Output {
        let mut command = Command::new(harness::installed_tool("log-checker/log-checker"));
        command.current_dir(self.directory).arg(self.key);
        command.args(line.split_whitespace()).output_with_timeout()
    }

    #[track_caller]
    fn accepts(&self, line: &str) -> String {
        let output = self.run(line);
        assert!(output.status.success(), "{line}: {output:?}");
        stdout(&output)
    }

    #[track_caller]
    fn rejects(&self, line: &str, problem: &str) {
        let output = self.run(line);
        let is_named = String::from_utf8_lossy(&output.stderr).contains(problem);
        assert!(output.status.code() == Some(1) && is_named, "{line}: {output:?}");
    }

    /// Checks the node's proof that `new` extends `old`, and returns its hashes.
    pub fn assert_extends(&self, node: &Node, old: &str, new: &str) -> String {
        self.write("old", old);
        self.write("new", new);
        let query = format!("old_size={}&size={}", size_of(old), size_of(new));
        let path = hashes(&get(node, &format!("/v1/audit/log/consistency?{query}")));
        self.accepts(&format!("consistency old new {path}"));
        path
    }
}

fn hashes(proof: &Value) -> String {
    let hashes: Vec<_> = proof["hashes"].as_array().unwrap().iter().map(text).collect();
    hashes.join(" ")
}

/// Changes the first character of Base64 text.
fn tampered(text: &str) -> String {
    format!("{}{}", if text.starts_with('A') { 'B' } else { 'A' }, &text[1..])
}

fn inclusion_proof(node: &Node, index: u64, size: u64) -> (String, String) {
    let proof = get(
        node,
        &format!("/v1/audit/log/inclusion?index={index}&size={size}"),
    );
    (text(&proof["entry"]).to_owned(), hashes(&proof))
}

#[test]
#[ignore = "needs the Go checker"]
fn go_accepts_checkpoints_proofs_and_tiles_and_rejects_tampered_ones() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::start_in(&folder.path().join("data"));
    // The log also covers the blocks from before it was turned on.
    node.open_accounts();
    let key = enable_audit(&node);
    let checker = Checker {
        key: &key,
        directory: folder.path(),
    };
    let mut checkpoints = vec![checkpoint(&node)];
    for ids in [1..2, 2..100, 100..260, 260..300] {
        pay_singly(&node, ids);
        checkpoints.push(checkpoint(&node));
    }
    let last = checkpoints.last().unwrap();
    let size = size_of(last);
    checker.write("last", last);
    assert_eq!(checker.accepts("checkpoint last").trim(), size.to_string());
    let root = last.lines().nth(2).unwrap();
    checker.write("forged", last.replace(root, &tampered(root)));
    checker.rejects("checkpoint forged", "invalid signature");

    for (position, old) in checkpoints.iter().enumerate() {
        checker.assert_extends(&node, old, old);
        for new in &checkpoints[position + 1..] {
            let path = checker.assert_extends(&node, old, new);
            checker.rejects(
                &format!("consistency old new {}", tampered(&path)),
                "invalid transparency proof",
            );
        }
    }
    for index in [0, 1, 127, 255, 256, size - 1] {
        let (entry, path) = inclusion_proof(&node, index, size);
        checker.accepts(&format!("inclusion last {index} {entry} {path}"));
        checker.rejects(
            &format!("inclusion last {index} {} {path}", tampered(&entry)),
            "invalid transparency proof",
        );
    }
    assert_proof_file_is_checked(&checker, &node, size);
    assert_tiles_are_checked(&checker, &node);
}

fn assert_proof_file_is_checked(checker: &Checker<'_>, node: &Node, size: u64) {
    let file = String::from_utf8(download(node, "/v1/transfers/150/proof")).unwrap();
    let index = file.lines().find_map(|line| line.strip_prefix("index "));
    let index: u64 = index.unwrap().parse().unwrap();
    checker.write("proof", file);
    checker.accepts(&format!("proof proof {}", inclusion_proof(node, index, size).0));
    let (other_entry, _) = inclusion_proof(node, index + 1, size);
    checker.rejects(
        &format!("proof proof {other_entry}"),
        "invalid transparency proof",
    );
}

fn assert_tiles_are_checked(checker: &Checker<'_>, node: &Node) {
    let paths = checker.accepts("tile-paths last");
    assert!(
        paths.contains("tile/0/000\n") && paths.contains("tile/1/000.p/1\n"),
        "{paths}"
    );
    let fetch = |path: &str| download(node, &format!("/v1/audit/log/{path}"));
    paths.lines().for_each(|path| checker.write(path, fetch(path)));
    checker.accepts("tiles last .");
    for path in paths.lines() {
        let mut tile = fetch(path);
        *tile.last_mut().unwrap() ^= 1;
        checker.write(path, tile);
        checker.rejects(
            "tiles last .",
            if path.contains("entries") {
                "another root"
            } else {
                path
            },
        );
        checker.write(path, fetch(path));
    }
}
