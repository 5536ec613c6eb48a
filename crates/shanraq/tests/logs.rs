//! Tests shipping and reading logs, with the real rsyslog and its rendered configuration, the real binary,
//! and a fake `_bulk` receiver.

use harness::wait::wait_until;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output};
use std::sync::{Arc, Mutex};

const LINE_COUNT: usize = 1_500;
const TRACE_ID: &str = "0af7651916cd43dd8448eb211c80319c";

/// How the receiver responds.
#[derive(Clone, Copy, PartialEq)]
enum StoreMode {
    /// Rejects requests like a store that is still starting.
    NotReady,
    /// Stores the documents but drops the response.
    DropResponse,
    Ready,
}

struct FakeLogStore {
    mode: StoreMode,
    rejected: usize,
    duplicates: usize,
    documents: BTreeMap<(String, String), Value>,
}

fn handle_bulk_request(store: &Mutex<FakeLogStore>, mut stream: TcpStream) -> std::io::Result<()> {
    let mut reader = BufReader::new(stream.try_clone()?);
    let (mut length, mut line) = (0, String::new());
    while reader.read_line(&mut line)? > 2 {
        if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().expect("the length parses");
        }
        line.clear();
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body)?;
    let mut store = store.lock().unwrap();
    if store.mode == StoreMode::NotReady {
        store.rejected += 1;
        let text = r#"{"error":{"type":"cluster_manager_not_discovered_exception"},"status":503}"#;
        return respond(&mut stream, "503 Service Unavailable", text);
    }
    let lines: Vec<Value> = body
        .split(|byte| *byte == b'\n')
        .filter(|line| !line.is_empty())
        .map(|line| serde_json::from_slice(line).expect("each line is JSON"))
        .collect();
    let (mut items, mut duplicates) = (Vec::new(), 0);
    for pair in lines.as_chunks::<2>().0 {
        let name = |field: &str| {
            pair[0]["create"][field]
                .as_str()
                .expect("the field is a string")
                .to_owned()
        };
        let is_poison = pair[1]["message"]
            .as_str()
            .expect("the message is a string")
            .contains("poison");
        let status = match store.documents.entry((name("_index"), name("_id"))) {
            _ if is_poison => 400,
            Entry::Occupied(_) => {
                duplicates += 1;
                409
            }
            Entry::Vacant(slot) => {
                slot.insert(pair[1].clone());
                201
            }
        };
        items.push(json!({ "create": { "status": status } }));
    }
    store.duplicates += duplicates;
    if store.mode == StoreMode::DropResponse {
        store.mode = StoreMode::Ready;
        return Ok(());
    }
    respond(&mut stream, "200 OK", &json!({ "items": items }).to_string())
}

fn respond(stream: &mut TcpStream, status: &str, body: &str) -> std::io::Result<()> {
    let head = format!(
        "HTTP/1.1 {status}\r\ncontent-length: {}\r\nconnection: close\r\n\r\n",
        body.len()
    );
    stream.write_all((head + body).as_bytes())
}

/// An rsyslog process that is killed on drop.
struct Rsyslog(Child);

impl Rsyslog {
    fn start(file: &Path) -> Self {
        let mut command = Command::new("/usr/sbin/rsyslogd");
        command.args(["-n", "-i", "NONE", "-f"]).arg(file);
        Self(command.spawn().expect("rsyslogd was installed"))
    }
}

impl Drop for Rsyslog {
    /// Uses SIGKILL, so rsyslog cannot flush its state.
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

struct Host(tempfile::TempDir);

impl Host {
    fn new(store_url: &str) -> Self {
        let program = harness::binary::path();
        let host = Self(tempfile::tempdir().unwrap());
        let directory = host.0.path().display();
        let text = format!(
            r#"
name = "shanraq"
durability = {{ mode = "local" }}
tls = "off"
programs = {{ shanraq = "{program}" }}
logs = {{ to = "{store_url}" }}

[[hosts]]
name = "h1"
address = "127.0.0.1"
roles = ["etcd", "postgres", "node"]
directories = {{ config = "{directory}/etc", data = "{directory}/data", run = "{directory}/run", log = "{directory}/log" }}
"#
        );
        fs::write(host.path("cluster.toml"), text).unwrap();
        for subdirectory in ["data/shipper", "log/postgresql"] {
            fs::create_dir_all(host.path(subdirectory)).unwrap();
        }
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn append_log(&self, name: &str, lines: &str) {
        let file = File::options()
            .create(true)
            .append(true)
            .open(self.path("log").join(name));
        file.unwrap().write_all(lines.as_bytes()).unwrap();
    }

    fn run(&self, args: &[&str]) -> Output {
        let mut command = harness::binary::shanraq();
        command.args(args).current_dir(self.0.path()).output().unwrap()
    }

    fn run_ok(&self, args: &[&str]) -> String {
        let output = self.run(args);
        assert!(output.status.success(), "{args:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }
}

fn node_lines(numbers: std::ops::Range<usize>) -> String {
    let line = |number| {
        let timestamp = format!("2026-12-22T07:54:{:02}.{:06}Z", number / 100, number);
        format!(
            "{{\"@timestamp\":\"{timestamp}\",\"log.level\":\"info\",\"message\":\"line {number}\",\"trace.id\":\"{TRACE_ID}\"}}\n"
        )
    };
    numbers.map(line).collect()
}

#[test]
#[ignore = "needs rsyslog"]
fn every_line_reaches_the_store_exactly_once_despite_store_and_shipper_failures() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let host = Host::new(&format!("http://{}", listener.local_addr().unwrap()));
    let store = Arc::new(Mutex::new(FakeLogStore {
        mode: StoreMode::NotReady,
        rejected: 0,
        duplicates: 0,
        documents: BTreeMap::new(),
    }));
    let receiver = store.clone();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            // The client may already have disconnected.
            let _ = handle_bulk_request(&receiver, stream);
        }
    });
    host.run_ok(&["cluster", "install", "--host", "h1"]);
    host.run_ok(&["cluster", "render", "--out", "out"]);
    let shipper_config = host.path("out/h1/shipper.conf");

    host.append_log("node.log", &node_lines(0..LINE_COUNT / 2));
    host.append_log(
        "patroni.log",
        "2026-12-22 07:54:11,773 WARNING: it is slow\n  a stack trace\n",
    );
    let postgres_line = json!({
        "timestamp": "2026-12-22 07:54:11.773 UTC", "error_severity": "ERROR", "state_code": "23505",
        "message": "duplicate key", "detail": "Key (id)=(4711) already exists.", "statement": "insert 4711",
    });
    host.append_log("postgresql/postgresql-Tue.json", &format!("{postgres_line}\n"));
    let rsyslog = Rsyslog::start(&shipper_config);
    wait_until("the store gets a request", || store.lock().unwrap().rejected > 0);
    wait_until("the shipper has logged the rejection", || {
        let logged = host.run(&["monitor", "logs", "--dir", ".", "--service", "shipper"]);
        String::from_utf8_lossy(&logged.stdout).contains("LOG-0001")
    });
    drop(rsyslog);
    host.append_log("node.log", &node_lines(LINE_COUNT / 2..LINE_COUNT));
    host.append_log(
        "node.log",
        "{\"@timestamp\":\"2026-12-22T07:54:11Z\",\"message\":\"poison\"}\n",
    );
    store.lock().unwrap().mode = StoreMode::DropResponse;
    let _rsyslog = Rsyslog::start(&shipper_config);
    wait_until("all lines have arrived", || {
        store.lock().unwrap().documents.len() >= LINE_COUNT + 3
    });
    let dead_letter_file = host.path("log/refused.log");
    wait_until("the rejected line is in the dead-letter file", || {
        fs::read_to_string(&dead_letter_file).is_ok_and(|text| text.contains("poison"))
    });

    let store = store.lock().unwrap();
    assert!(
        store.duplicates > 0,
        "the lines of the dropped response were sent again"
    );
    let documents: Vec<&Value> = store.documents.values().collect();
    let mut messages: Vec<&str> = documents.iter().filter_map(|it| it["message"].as_str()).collect();
    messages.sort_unstable();
    messages.dedup();
    assert_eq!(
        (messages.len(), documents.len()),
        (LINE_COUNT + 3, LINE_COUNT + 3)
    );
    let documents_of =
        |service: &'static str| documents.iter().filter(move |it| it["service.name"] == service);
    assert_eq!(documents_of("node").count(), LINE_COUNT);
    assert!(documents_of("patroni").all(|it| it["log.level"] == "warn" && it["host.name"] == "h1"));
    let text = documents_of("postgres").next().unwrap().to_string();
    assert!(text.contains("23505") && !text.contains("4711"), "{text}");
    let warnings = host.run_ok(&[
        "monitor",
        "logs",
        "--dir",
        ".",
        "--service",
        "shipper",
        "--level",
        "warn",
    ]);
    assert!(
        warnings.contains("LOG-0001") && warnings.contains("LOG-0002"),
        "{warnings}"
    );
}

#[test]
#[ignore = "needs rsyslog"]
fn logs_of_all_services_are_merged_by_time_and_filtered() {
    let host = Host::new("http://127.0.0.1:1");
    host.append_log("node.log", &node_lines(0..300));
    host.append_log("patroni.log", "2026-12-22 07:54:01,500 WARNING: slow \u{1b}[2J\n");
    let read = |args: &[&str]| {
        let base_args = ["monitor", "logs", "--dir", ".", "--since", "2026-12-22T07:54:01Z"];
        host.run_ok(&[&base_args[..], args].concat())
    };
    let all = read(&[]);
    let lines: Vec<&str> = all.lines().collect();
    assert_eq!(lines.len(), 201);
    assert!(lines.is_sorted(), "each line starts with its timestamp");
    assert_eq!(
        read(&["--level", "warn"]),
        "2026-12-22T07:54:01.500Z h1 patroni WARN  slow \\u001b[2J\n"
    );
    assert_eq!(read(&["--trace", TRACE_ID]).lines().count(), 200);
    assert_eq!(read(&["--trace", &"0".repeat(32)]), "");
    let json = read(&["--json", "--service", "patroni"]);
    let record: Value = serde_json::from_str(&json).unwrap();
    assert_eq!(record["message"], "slow \u{1b}[2J");
    for (invalid_args, flag) in [
        (["--since", "soon"], "--since"),
        (["--host", "h9"], "--host"),
        (["--level", "loud"], "--level"),
        (["--trace", "7"], "--trace"),
    ] {
        let output = host.run(&[&["monitor", "logs", "--dir", "."], &invalid_args[..]].concat());
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            !output.status.success() && stderr.contains(flag),
            "{invalid_args:?}: {stderr}"
        );
    }
}
