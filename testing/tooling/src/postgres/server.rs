//! One test server: start, query, configure, freeze and stop.

use super::SUPERUSER;
use super::process::{append, binary_path, run_as_postgres, spawn_as_postgres, write_private};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, OpenOptions};
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

/// The timeout for every wait, far above the normal duration.
const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How a server is stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopMode {
    /// Fast shutdown: the server ends its sessions and flushes the WAL to the standbys.
    Fast,
    /// Immediate shutdown: like a crash, but the child processes are signalled.
    Immediate,
    /// `kill -9` of the postmaster and all its children.
    Crash,
}

/// One PostgreSQL server with its data directory.
pub struct Server {
    /// `pg1` is the primary at first, `pg2` and so on the standbys.
    pub name: String,
    /// TCP port on 127.0.0.1.
    pub port: u16,
    /// The data directory.
    pub data_directory: PathBuf,
    password: String,
    environment: Vec<(String, String)>,
    child: Option<Child>,
}

impl Server {
    pub(crate) fn new(name: &str, data_directory: PathBuf, password: &str) -> Self {
        Self {
            name: name.to_owned(),
            port: crate::ports::reserve(1),
            data_directory,
            password: password.to_owned(),
            environment: Vec::new(),
            child: None,
        }
    }

    /// Adds an environment variable, effective from the server's next start.
    pub fn set_env(&mut self, name: &str, value: &str) {
        self.environment.push((name.to_owned(), value.to_owned()));
    }

    /// Starts the server and waits until it accepts queries.
    ///
    /// # Panics
    /// If it does not start in time.
    pub fn start(&mut self) {
        assert!(self.child.is_none(), "{} is already running", self.name);
        let log = OpenOptions::new().create(true).append(true).open(self.log_path());
        let mut command = Command::new(binary_path("postgres"));
        command
            .arg("-D")
            .arg(&self.data_directory)
            .args(["-p", &self.port.to_string()]);
        command.envs(self.environment.iter().cloned());
        let log = log.expect("a log can be written");
        let deadline = Instant::now() + TIMEOUT;
        // Backends of a crashed server may still hold its shared memory, which prevents a start, so retry.
        while self.child.is_none() {
            let log_handle = log.try_clone().expect("a log can be written");
            let mut child = spawn_as_postgres(&command, log_handle);
            self.child = self.wait_until_ready(&mut child, deadline).then_some(child);
        }
    }

    /// Waits until the server accepts queries. Returns false if it exits first.
    fn wait_until_ready(&self, child: &mut Child, deadline: Instant) -> bool {
        while child
            .try_wait()
            .expect("the child process can be polled")
            .is_none()
        {
            if self.try_sql("postgres", "select 1").as_deref() == Ok("1") {
                return true;
            }
            let (name, is_late) = (&self.name, Instant::now() >= deadline);
            assert!(!is_late, "{name} did not start; log:\n{}", self.log());
            std::thread::sleep(POLL_INTERVAL);
        }
        false
    }

    /// Stops the server and waits until it has exited.
    ///
    /// # Panics
    /// If it does not exit in time.
    pub fn stop(&mut self, mode: StopMode) {
        let Some(mut child) = self.child.take() else {
            return;
        };
        let pid = Pid::from_child(&child);
        match mode {
            StopMode::Fast => signal(pid, Signal::INT),
            StopMode::Immediate => signal(pid, Signal::QUIT),
            StopMode::Crash => {
                let children = child_pids(pid);
                signal(pid, Signal::KILL);
                for child in children {
                    signal(child, Signal::KILL);
                }
            }
        }
        let deadline = Instant::now() + TIMEOUT;
        while child
            .try_wait()
            .expect("the child process can be polled")
            .is_none()
        {
            assert!(Instant::now() < deadline, "{} did not exit", self.name);
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Starts a fast shutdown without waiting for it, since the server may be waiting for the test.
    ///
    /// # Panics
    /// If the server is not running.
    pub fn begin_fast_shutdown(&self) {
        signal(self.pid(), Signal::INT);
    }

    /// Runs a command to completion as the user that owns the server's files.
    ///
    /// # Panics
    /// When it fails.
    pub fn run_as_owner(&self, command: &mut Command) {
        run_as_postgres(command.env("PGPASSWORD", &self.password));
    }

    /// Makes the server a standby of `primary` from its next start.
    ///
    /// # Panics
    /// When its directory cannot be written.
    pub fn follow(&self, primary: &Self) {
        let line = format!(
            "primary_conninfo = '{} password={} application_name={}'\n",
            primary.connection_string(),
            self.password,
            self.name
        );
        append(&self.data_directory.join("postgresql.auto.conf"), &line);
        write_private(&self.data_directory.join("standby.signal"), "");
    }

    /// Appends a line to `postgresql.conf`, effective at the next reload. `ALTER SYSTEM` takes precedence
    /// over it.
    ///
    /// # Panics
    /// When its directory cannot be written.
    pub fn append_config(&self, line: &str) {
        append(&self.data_directory.join("postgresql.conf"), &format!("{line}\n"));
    }

    /// The superuser's connection string, without the password.
    #[must_use]
    pub fn connection_string(&self) -> String {
        format!(
            "host=127.0.0.1 port={} user={SUPERUSER} dbname=postgres",
            self.port
        )
    }

    /// Suspends all of the server's processes, like a frozen host.
    pub fn freeze(&self) {
        for pid in self.processes() {
            signal(pid, Signal::STOP);
        }
    }

    /// Resumes the suspended processes.
    pub fn thaw(&self) {
        for pid in self.processes() {
            signal(pid, Signal::CONT);
        }
    }

    fn processes(&self) -> Vec<Pid> {
        let pid = self.pid();
        let mut pids = vec![pid];
        pids.extend(child_pids(pid));
        pids
    }

    fn pid(&self) -> Pid {
        Pid::from_child(self.child.as_ref().expect("the server is running"))
    }

    /// Runs SQL as the superuser in database `postgres` and returns psql's output: unaligned, rows only.
    ///
    /// # Panics
    /// If the statement fails.
    #[must_use]
    pub fn sql(&self, sql: &str) -> String {
        self.sql_in("postgres", sql)
    }

    /// As [`Server::sql`] in another database.
    ///
    /// # Panics
    /// If the statement fails.
    #[must_use]
    pub fn sql_in(&self, database: &str, sql: &str) -> String {
        match self.try_sql(database, sql) {
            Ok(output) => output,
            Err(error) => panic!("{sql} at {}: {error}", self.name),
        }
    }

    /// Like [`Server::sql_in`], but returns an error instead of panicking.
    ///
    /// # Errors
    /// The error output of `psql`.
    pub fn try_sql(&self, database: &str, sql: &str) -> Result<String, String> {
        let output = Command::new(binary_path("psql"))
            .args(["-h", "127.0.0.1", "-p", &self.port.to_string()])
            .args(["-U", SUPERUSER, "-d", database, "-X", "-A", "-t", "-q"])
            .args(["-v", "ON_ERROR_STOP=1", "-c", sql])
            .env("PGPASSWORD", &self.password)
            .env("PGCONNECT_TIMEOUT", "5")
            .output()
            .expect("psql starts");
        if output.status.success() {
            Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
        } else {
            Err(String::from_utf8_lossy(&output.stderr).trim().to_owned())
        }
    }

    /// Waits until a query returns `expected`.
    ///
    /// # Panics
    /// On timeout.
    pub fn wait_for(&self, sql: &str, expected: &str) {
        self.wait_for_in("postgres", sql, expected);
    }

    /// As [`Server::wait_for`] in another database.
    ///
    /// # Panics
    /// On timeout.
    pub fn wait_for_in(&self, database: &str, sql: &str, expected: &str) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let attempt_started = Instant::now();
            let output = self.try_sql(database, sql);
            if output.as_deref() == Ok(expected) {
                return;
            }
            assert!(
                Instant::now() < deadline,
                "{}: `{sql}` is {output:?}, not {expected}; log:\n{}",
                self.name,
                self.log()
            );
            // Every attempt starts psql and a backend, which take the CPU from the awaited work.
            std::thread::sleep(attempt_started.elapsed().clamp(POLL_INTERVAL, 10 * POLL_INTERVAL));
        }
    }

    /// Changes a setting with `ALTER SYSTEM` and waits until new sessions see it.
    ///
    /// # Panics
    /// If the server rejects the setting.
    pub fn set_setting(&self, name: &str, value: &str) {
        let _ = self.sql(&format!("alter system set {name} = '{value}'"));
        let _ = self.sql("select pg_reload_conf()");
        self.wait_for(&format!("select current_setting('{name}')"), value);
    }

    /// Turns TLS on, once `write` has put `certificate.pem` and `key.pem` into a directory.
    ///
    /// # Panics
    /// If the files cannot be written.
    pub fn enable_tls(&self, write: impl FnOnce(&std::path::Path)) {
        write(&self.data_directory);
        let owner = self
            .data_directory
            .metadata()
            .expect("the data directory exists")
            .uid();
        for name in ["certificate.pem", "key.pem"] {
            chown(self.data_directory.join(name), Some(owner), None)
                .expect("the file can be given to the server");
        }
        self.append_config("ssl_cert_file = 'certificate.pem'\nssl_key_file = 'key.pem'\nssl = on");
        let _ = self.sql("select pg_reload_conf()");
        self.wait_for("show ssl", "on");
    }

    /// What the server has written to its log.
    #[must_use]
    pub fn log(&self) -> String {
        fs::read_to_string(self.log_path()).unwrap_or_default()
    }

    fn log_path(&self) -> PathBuf {
        self.data_directory.with_extension("log")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(child) = &self.child {
            // A frozen server would not handle the shutdown signal.
            let pid = Pid::from_child(child);
            for pid in child_pids(pid).into_iter().chain([pid]) {
                let _ = kill_process(pid, Signal::CONT);
            }
        }
        self.stop(StopMode::Immediate);
        if std::thread::panicking() {
            eprintln!("log of {}:\n{}", self.name, self.log());
        }
    }
}

fn signal(pid: Pid, signal: Signal) {
    // Ignore errors: the process may already have exited.
    let _ = kill_process(pid, signal);
}

fn child_pids(parent: Pid) -> Vec<Pid> {
    let path = format!("/proc/{0}/task/{0}/children", parent.as_raw_nonzero());
    let text = fs::read_to_string(path).unwrap_or_default();
    text.split_whitespace()
        .filter_map(|it| Pid::from_raw(it.parse().ok()?))
        .collect()
}
