//! A vault on a real PostgreSQL server. Commands run in child processes, so that their output can be searched.

use clap::Parser;
use connect::http::{self, HttpRequest};
use connect::{Address, Secret, Tls, Token};
use harness::deadlines::{OutputWithTimeout, TIMEOUT, read_lines, wait_for_exit};
use harness::postgres::{Options, Servers};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

pub const VISA: &str = "4111111111111111";
pub const MASTERCARD: &str = "5555555555554444";
const ARGUMENTS_VARIABLE: &str = "CARD_VAULT_TEST_ARGUMENTS";

#[derive(Parser)]
struct Cli {
    #[command(subcommand)]
    command: card_vault::Command,
}

#[test]
fn the_command_line_is_consistent() {
    <Cli as clap::CommandFactory>::command().debug_assert();
}

/// Stands in for the `shanraq` binary when [`Fixture::command`] starts this test program again.
#[test]
#[ignore = "another test starts it as a child process"]
fn subprocess_command() {
    let Ok(arguments) = std::env::var(ARGUMENTS_VARIABLE) else {
        return;
    };
    let cli = Cli::parse_from(["cards"].into_iter().chain(arguments.split(' ')));
    if let Err(error) = card_vault::run(cli.command) {
        eprintln!("{error:#}");
        std::process::exit(1);
    }
}

pub struct Fixture {
    pub servers: Servers,
    pub environment: Vec<(&'static str, PathBuf)>,
    directory: tempfile::TempDir,
}

impl Fixture {
    /// An empty database, owned by an ordinary user. The server logs every statement with its parameters.
    pub fn empty() -> Self {
        let mut options = Options {
            standbys: 0,
            ..Options::default()
        };
        options.settings.push("log_statement = 'all'".into());
        let servers = Servers::start(&options);
        let _ = servers
            .primary
            .sql("create role vault login password 'only for tests'");
        let _ = servers.primary.sql("create database cards owner vault");
        let fixture = Self {
            servers,
            environment: Vec::new(),
            directory: tempfile::tempdir().unwrap(),
        };
        fs::write(fixture.path("password"), "only for tests\n").unwrap();
        fixture.configure("listen = '127.0.0.1:0'");
        fixture
    }

    pub fn initialized() -> Self {
        let fixture = Self::empty();
        assert_eq!(fixture.run("init").unwrap(), [json!({ "created": true })]);
        fixture
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub fn configure(&self, settings: &str) {
        let url = format!("postgresql://vault@127.0.0.1:{}/cards", self.servers.primary.port);
        // A generous timeout, so that a busy machine does not fail the test.
        let database =
            format!("[database]\nurl = '{url}'\npassword_file = 'password'\nconnect_timeout_ms = 60000");
        let text = format!("key_file = 'keys'\n{settings}\n{database}\n[log]\nlevel = 'trace'\n");
        fs::write(self.path("cards.toml"), text).unwrap();
    }

    pub fn sql(&self, sql: &str) -> String {
        self.servers.primary.sql_in("cards", sql)
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args([
            "--exact",
            "support::subprocess_command",
            "--ignored",
            "--nocapture",
            "--quiet",
        ]);
        command.env(ARGUMENTS_VARIABLE, format!("{arguments} --json"));
        command
            .env("SHANRAQ_CARDS_CONFIG", self.path("cards.toml"))
            .envs(self.environment.clone());
        command
    }

    /// The objects that a command prints, or its error.
    pub fn run(&self, arguments: &str) -> Result<Vec<Value>, String> {
        let output = self.command(arguments).output_with_timeout();
        if !output.status.success() {
            return Err(String::from_utf8(output.stderr).unwrap());
        }
        let stdout = String::from_utf8(output.stdout).unwrap();
        Ok(stdout
            .lines()
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect())
    }

    #[track_caller]
    pub fn assert_fails(&self, arguments: &str, expected: &str) {
        let error = self.run(arguments).unwrap_err();
        assert!(error.contains(expected) && !error.contains(VISA), "{error}");
    }

    pub fn create_key(&self, permissions: &str) -> String {
        let output = self.run(&format!("key create --name test --permission {permissions}"));
        output.unwrap()[0]["key"].as_str().unwrap().to_owned()
    }

    /// The outcomes of one action in the audit log.
    pub fn outcomes(&self, action: &str) -> Vec<String> {
        let rows = self
            .run("audit")
            .unwrap()
            .into_iter()
            .filter(|row| row["action"] == action);
        rows.map(|row| row["outcome"].as_str().unwrap().to_owned())
            .collect()
    }

    pub fn serve(&self) -> Process {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.path("log"))
            .unwrap();
        let mut child = self
            .command("serve")
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()
            .unwrap();
        let mut lines = read_lines(child.stdout.take().unwrap());
        let ready = lines.find_map(|line| serde_json::from_str::<Value>(&line).ok());
        let address = ready.map(|ready| ready["address"].as_str().unwrap().parse::<SocketAddr>().unwrap());
        let Some(address) = address else {
            panic!(
                "{}: {:?}",
                wait_for_exit(&mut child),
                fs::read_to_string(self.path("log"))
            );
        };
        Process {
            child,
            address: address.into(),
            tls: Tls::Off,
        }
    }
}

/// A running `shanraq cards serve`.
pub struct Process {
    child: Child,
    pub address: Address,
    pub tls: Tls,
}

impl Process {
    pub fn send(&self, key: &str, path: &str, request: HttpRequest<'_>) -> (u16, String) {
        let options = http::Options {
            tls: self.tls.clone(),
            token: if key.is_empty() {
                Token::None
            } else {
                Token::Key(Secret::new(key))
            },
            ..http::Options::new(TIMEOUT)
        };
        let response = http::send(&self.address, path, request, &options).unwrap();
        (response.status, String::from_utf8(response.body).unwrap())
    }

    pub fn get(&self, path: &str) -> (u16, String) {
        self.send("", path, HttpRequest::Get)
    }

    /// The response, or its error code. Checks that an error echoes no card number.
    pub fn post(&self, key: &str, operation: &str, body: &str) -> Result<Value, String> {
        let (status, text) = self.send(key, &format!("/v1/{operation}"), HttpRequest::Post(body));
        let response: Value = serde_json::from_str(&text).unwrap();
        if status == 200 {
            return Ok(response);
        }
        assert!(!text.contains("1111") && !text.contains("4444"), "{text}");
        Err(response["code"].as_str().unwrap().to_owned())
    }

    pub fn tokenize(&self, key: &str, number: &str) -> Result<String, String> {
        let response = self.post(key, "tokenize", &json!({ "number": number }).to_string())?;
        Ok(response["token"].as_str().unwrap().to_owned())
    }

    pub fn detokenize(&self, key: &str, token: &str) -> Result<String, String> {
        let body = json!({ "token": token, "reason": "chargeback 20261228-17" });
        Ok(self.post(key, "detokenize", &body.to_string())?["number"]
            .as_str()
            .unwrap()
            .to_owned())
    }

    pub fn delete(&self, key: &str, token: &str) -> Result<Value, String> {
        self.post(key, "delete", &json!({ "token": token }).to_string())
    }

    pub fn stop(mut self) {
        kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
        assert!(wait_for_exit(&mut self.child).success());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
