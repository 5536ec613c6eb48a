//! Tests certificates from a public CA, obtained as the manual describes: `lego` gets one from a real ACME
//! server for a running node, and renews it. The node presents each new certificate without dropping
//! connections.

use harness::certificates;

use certificates::{CertificateSpec, TestCa};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Output, Stdio};
use std::time::{Duration, Instant};

/// The deadline for every wait. It is far longer than any of them should take.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A child process that is killed on drop.
struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn combined_output(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

/// A local ACME server that issues certificates to anyone.
struct AcmeServer {
    _server: KillOnDrop,
    directory: PathBuf,
    address: String,
    /// The port on which it validates HTTP challenges.
    challenge_port: u16,
}

impl AcmeServer {
    fn start(directory: &Path) -> Self {
        fs::create_dir(directory).unwrap();
        TestCa::new("the ACME server's own").write(directory, &CertificateSpec::default());
        let port = harness::ports::reserve(4);
        let [management_port, challenge_port, tls_port] = [port + 1, port + 2, port + 3];
        let path = |name: &str| directory.join(name);
        let config = json!({ "pebble": {
            "listenAddress": format!("127.0.0.1:{port}"), "managementListenAddress": format!("127.0.0.1:{management_port}"),
            "certificate": path("certificate.pem"), "privateKey": path("key.pem"), "httpPort": challenge_port, "tlsPort": tls_port } });
        fs::write(path("pebble.json"), config.to_string()).unwrap();
        let log = File::create(path("log")).unwrap();
        let server = Command::new("pebble")
            .arg("-config")
            .arg(path("pebble.json"))
            // Validate every order from scratch, without delay.
            .envs([("PEBBLE_AUTHZREUSE", "0"), ("PEBBLE_VA_NOSLEEP", "1")])
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn();
        let acme = Self {
            _server: KillOnDrop(server.expect("pebble is installed")),
            directory: directory.to_owned(),
            address: format!("https://127.0.0.1:{port}/dir"),
            challenge_port,
        };
        let root = acme.get(&format!("https://127.0.0.1:{management_port}/roots/0"));
        fs::write(path("root.pem"), root).unwrap();
        acme.get(&acme.address);
        acme
    }

    /// Fetches a URL, retrying until the server responds.
    fn get(&self, url: &str) -> Vec<u8> {
        let started = Instant::now();
        loop {
            let mut curl = Command::new("curl");
            curl.args(["--silent", "--show-error", "--fail", "--cacert"]);
            let response = curl.arg(self.directory.join("authorities.pem")).arg(url).output();
            let response = response.expect("curl is installed");
            if response.status.success() {
                return response.stdout;
            }
            let log = fs::read_to_string(self.directory.join("log")).unwrap();
            assert!(started.elapsed() < TIMEOUT, "{}{log}", combined_output(&response));
        }
    }

    /// The root certificate of this CA.
    fn root_certificate(&self) -> PathBuf {
        self.directory.join("root.pem")
    }

    /// Runs `lego` to put a certificate for this machine into a folder.
    fn run_lego(&self, folder: &Path, command: &[&str]) {
        let output = Command::new("lego")
            .arg("--path")
            .arg(folder)
            .args([
                "--server",
                &self.address,
                "--accept-tos",
                "--email",
                "ledger@localhost",
            ])
            .args(["--domains", "localhost", "--http", "--http.port"])
            .arg(format!("127.0.0.1:{}", self.challenge_port))
            .args(command)
            .env("LEGO_CA_CERTIFICATES", self.directory.join("authorities.pem"))
            .output()
            .expect("lego is installed");
        assert!(output.status.success(), "{}", combined_output(&output));
    }
}

struct Node {
    _server: KillOnDrop,
    port: u16,
    log: PathBuf,
}

impl Node {
    fn start(directory: &Path) -> Self {
        let log = directory.join("log");
        let mut server = harness::binary::shanraq()
            .args(["serve", "--json", "--listen", "127.0.0.1:0", "--config"])
            .arg(directory.join("node.toml"))
            .arg("--dir")
            .arg(directory.join("data"))
            .stdout(Stdio::piped())
            .stderr(File::create(&log).unwrap())
            .spawn()
            .unwrap();
        let output = server.stdout.take().unwrap();
        let line = harness::deadlines::read_lines(output).next().unwrap_or_default();
        let listening: Value = serde_json::from_str(&line).expect("the node prints its address");
        let port = listening["address"].as_str().unwrap().rsplit(':').next().unwrap();
        Self {
            _server: KillOnDrop(server),
            port: port.parse().unwrap(),
            log,
        }
    }

    /// Builds an OpenSSL command that connects to the node by name and trusts this CA bundle.
    fn openssl_client(&self, ca_bundle: &Path) -> Command {
        let mut command = Command::new("openssl");
        command.args(["s_client", "-connect", &format!("127.0.0.1:{}", self.port)]);
        command.args(["-servername", "localhost", "-verify_hostname", "localhost"]);
        command.args(["-verify_return_error", "-CAfile"]).arg(ca_bundle);
        command
    }

    /// Waits until the node presents a trusted certificate other than `previous`, and returns it.
    fn wait_for_new_certificate(&self, ca_bundle: &Path, previous: &str) -> String {
        let started = Instant::now();
        loop {
            let handshake = self
                .openssl_client(ca_bundle)
                .stdin(Stdio::null())
                .output()
                .unwrap();
            let text = combined_output(&handshake);
            let presented = text
                .split_once("-----BEGIN")
                .and_then(|(_, rest)| rest.split_once("-----END"));
            match presented {
                Some((presented, _)) if handshake.status.success() && presented != previous => {
                    return presented.to_owned();
                }
                _ => assert!(
                    started.elapsed() < TIMEOUT,
                    "{text}{}",
                    fs::read_to_string(&self.log).unwrap()
                ),
            }
        }
    }
}

/// A connection that stays open.
struct Connection {
    _client: KillOnDrop,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Connection {
    fn open(node: &Node, ca_bundle: &Path) -> Self {
        let mut command = node.openssl_client(ca_bundle);
        let piped = command.arg("-quiet").stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut client = piped.stderr(Stdio::null()).spawn().unwrap();
        Self {
            input: client.stdin.take().unwrap(),
            output: BufReader::new(client.stdout.take().unwrap()),
            _client: KillOnDrop(client),
        }
    }

    /// Sends a request, which fails if the connection has been closed.
    fn request(&mut self) {
        let request = b"GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n";
        self.input.write_all(request).unwrap();
        let mut length = 0;
        let mut status = String::new();
        self.output.read_line(&mut status).unwrap();
        assert!(status.starts_with("HTTP/1.1 200"), "{status:?}");
        loop {
            let mut line = String::new();
            self.output.read_line(&mut line).unwrap();
            match line.trim_end().split_once(": ") {
                Some((name, value)) if name.eq_ignore_ascii_case("content-length") => {
                    length = value.parse().unwrap();
                }
                Some(_) => {}
                None => break,
            }
        }
        self.output.read_exact(&mut vec![0; length]).unwrap();
    }
}

/// Runs `work` while sending requests on these connections, because a node closes idle ones.
fn while_keeping_alive<T: Send>(connections: &mut [&mut Connection], work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let work = scope.spawn(work);
        while !work.is_finished() {
            connections.iter_mut().for_each(|connection| connection.request());
            std::thread::sleep(Duration::from_millis(50));
        }
        let result = work.join().expect("the work succeeds");
        connections.iter_mut().for_each(|connection| connection.request());
        result
    })
}

#[test]
#[ignore = "needs Pebble and lego"]
fn a_node_loads_issued_and_renewed_acme_certificates_without_dropping_connections() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    // The node starts with a certificate from the ledger's own CA.
    let ledger_tls = TestCa::new("ledger").write(directory.path(), &CertificateSpec::default());
    let public_dir = path("public/certificates");
    fs::create_dir_all(&public_dir).unwrap();
    for (from, to) in [("certificate.pem", "localhost.crt"), ("key.pem", "localhost.key")] {
        fs::copy(path(from), public_dir.join(to)).unwrap();
    }
    let config = "[server]\ncertificate = \"public/certificates/localhost.crt\"\nkey = \"public/certificates/localhost.key\"\n\
                  [tls]\nca_file = \"authorities.pem\"\ncertificate = \"certificate.pem\"\nkey = \"key.pem\"\n";
    fs::write(path("node.toml"), config).unwrap();
    let node = Node::start(directory.path());
    let acme = AcmeServer::start(&path("acme"));

    let mut first = Connection::open(&node, ledger_tls.authorities.as_ref().unwrap());
    let issued = while_keeping_alive(&mut [&mut first], || {
        acme.run_lego(&path("public"), &["run"]);
        node.wait_for_new_certificate(&acme.root_certificate(), "")
    });
    let mut second = Connection::open(&node, &acme.root_certificate());
    while_keeping_alive(&mut [&mut first, &mut second], || {
        acme.run_lego(
            &path("public"),
            &["renew", "--days", "100000", "--no-random-sleep"],
        );
        node.wait_for_new_certificate(&acme.root_certificate(), &issued)
    });
}
