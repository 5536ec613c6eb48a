//! Tests configuration files in the encodings that editors produce, and the paths in them.

use harness::binary::{CommandOutput, shanraq};
use harness::node::Node;
use std::path::Path;

const CONFIG_TEXT: &str =
    "# für den Schalter\r\n[node]\r\ndirectory = \"counter\"\r\n[log]\r\nlevel = \"warn\"\r\n";

fn check_config(directory: &Path, bytes: &[u8]) -> CommandOutput {
    std::fs::write(directory.join("node.toml"), bytes).expect("the file is written");
    let mut command = shanraq();
    command
        .args(["node", "config", "check", "node.toml"])
        .current_dir(directory)
        .env("HOME", directory.join("home"));
    CommandOutput::capture(&mut command)
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_configuration_is_read_with_any_byte_order_mark() {
    let dir = tempfile::tempdir().expect("the directory is created");
    let utf16 =
        |to_bytes: fn(u16) -> [u8; 2]| -> Vec<u8> { CONFIG_TEXT.encode_utf16().flat_map(to_bytes).collect() };
    let latin1: Vec<u8> = CONFIG_TEXT.chars().map(|letter| letter as u8).collect();
    for bytes in [
        [b"\xff\xfe".to_vec(), utf16(u16::to_le_bytes)].concat(),
        [b"\xfe\xff".to_vec(), utf16(u16::to_be_bytes)].concat(),
        [b"\xef\xbb\xbf".to_vec(), CONFIG_TEXT.into()].concat(),
    ] {
        let output = check_config(dir.path(), &bytes);
        assert_eq!(output.code, 0, "{output:?}");
        assert!(output.stdout.contains("counter"), "{output:?}");
    }
    check_config(dir.path(), &latin1).assert_fails(1, &["line 1", "save the file as UTF-8"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn invisible_and_lookalike_characters_are_reported_with_their_position() {
    let dir = tempfile::tempdir().expect("the directory is created");
    for (text, parts) in [
        ("[log]\njson\u{a0}= true\n", ["line 2, column 5", "U+00A0"]),
        ("[log]\nlevel = “info”\n", ["line 2, column 9", "U+201C"]),
        ("[log]\nlevel = \"inf\n", ["line 2", "node.toml is invalid"]),
        (
            "[log]\nlevels = \"info\"\n",
            ["unknown field `levels`", "expected one of `level`, `json`"],
        ),
        ("[server]\nlisten = \"127.0.0.1\"\n", ["line 2", "host:port"]),
    ] {
        check_config(dir.path(), text.as_bytes()).assert_fails(1, &parts);
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_topology_is_read_in_utf16() {
    let dir = tempfile::tempdir().expect("the directory is created");
    let text = "name = \"shanraq\"\ndurability = { mode = \"local\" }\n[[hosts]]\nname = \"h1\"\naddress = \"127.0.0.1\"\n\
                roles = [\"etcd\", \"postgres\", \"node\"]\n";
    let units = text.encode_utf16().flat_map(u16::to_le_bytes);
    let bytes: Vec<u8> = [0xff, 0xfe].into_iter().chain(units).collect();
    std::fs::write(dir.path().join("cluster.toml"), bytes).expect("the file is written");
    let mut command = shanraq();
    command
        .args(["cluster", "render", "--out", "out"])
        .current_dir(dir.path());
    let output = CommandOutput::capture(&mut command);
    assert_eq!(output.code, 0, "{output:?}");
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_tilde_expands_to_the_home_directory_in_every_path() {
    let dir = tempfile::tempdir().expect("the directory is created");
    let home = dir.path().join("home");
    std::fs::create_dir(&home).expect("the directory is created");
    let serve = |args: &[&str]| {
        let mut command = shanraq();
        command
            .args(["serve", "--json", "--listen", "127.0.0.1:0"])
            .args(args);
        command.current_dir(dir.path()).env("HOME", &home);
        drop(Node::start_with_log(&mut command, &dir.path().join("log")));
    };
    std::fs::write(dir.path().join("a.toml"), "[node]\ndirectory = \"~/a\"\n").expect("the file is written");
    std::fs::write(dir.path().join("b.toml"), "[node]\ndirectory = \"$HOME/b\"\n")
        .expect("the file is written");
    serve(&["--config", "a.toml"]);
    serve(&["--config", "b.toml"]);
    serve(&["--dir=~/c"]);
    for name in ["a", "b", "c"] {
        assert!(home.join(name).join("journal").is_dir(), "{name}");
    }
    assert!(!dir.path().join("~").exists());
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_invalid_path_is_rejected_with_its_field() {
    let dir = tempfile::tempdir().expect("the directory is created");
    for (text, parts) in [
        (
            "[node]\ndirectory = \"\"\n",
            ["directory = \"\"", "must not be empty"],
        ),
        ("[node]\nkey_file = \"$KEYS/a\"\n", ["key_file = ", "full path"]),
        (
            "[node]\ndirectory = \"~ayla/data\"\n",
            ["directory = ", "full path"],
        ),
    ] {
        check_config(dir.path(), text.as_bytes()).assert_fails(1, &parts);
    }
    let empty = CommandOutput::capture(shanraq().args(["serve", "--dir="]));
    empty.assert_fails(2, &["--dir", "must not be empty"]);
    assert_eq!(
        CommandOutput::capture(shanraq().args(["node", "inspect", "--dir=$DATA/x"])).code,
        2
    );
}
