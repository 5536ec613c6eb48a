//! Real PostgreSQL servers for tests and benchmarks: a primary and streaming standbys on the loopback
//! interface.
//!
//! This crate starts, disrupts and stops them. It must not ship in the product or leak processes: servers
//! stop when their handle is dropped, and also when the process that started them dies for any reason.

mod process;
mod server;
mod template;

pub use process::binary_path;
pub use server::{Server, StopMode};

use process::run_as_postgres;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use tempfile::TempDir;

/// The superuser's name; its password is random for every group of servers.
pub const SUPERUSER: &str = "postgres";

/// Options for a group of servers.
#[derive(Clone, Debug)]
pub struct Options {
    /// How many streaming standbys.
    pub standbys: usize,
    /// WAL segment size in MiB.
    pub wal_segment_mib: u32,
    /// Lines for `postgresql.conf` of every server.
    pub settings: Vec<String>,
    /// Whether to trust every local client and to write no data checksums, as a benchmark does.
    pub is_lean: bool,
    /// Where the data directories go; the system's temporary directory by default.
    pub directory: Option<PathBuf>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            standbys: 2,
            wal_segment_mib: 1,
            settings: vec![
                "shared_buffers = 32MB".into(),
                "min_wal_size = 8MB".into(),
                "max_connections = 40".into(),
            ],
            is_lean: false,
            directory: None,
        }
    }
}

/// The password of the logins that [`Servers::create_projection_databases`] creates.
pub const PROJECTION_PASSWORD: &str = "only for tests";

/// A primary and its standbys. All are stopped when this is dropped.
pub struct Servers {
    /// The initial primary.
    pub primary: Server,
    /// The standbys, named `pg2`, `pg3`, ….
    pub standbys: Vec<Server>,
    root: TempDir,
}

impl Servers {
    /// Creates and starts the servers, and waits until all standbys are streaming.
    /// `synchronous_standby_names` lists them all (`ANY 1 (…)`), or is empty if there are none.
    ///
    /// # Panics
    /// If the PostgreSQL 15 binaries are missing or fail.
    #[must_use]
    pub fn start(options: &Options) -> Self {
        let root = match &options.directory {
            Some(directory) => TempDir::with_prefix_in("shanraq-pg-", directory),
            None => TempDir::with_prefix("shanraq-pg-"),
        }
        .expect("a temporary directory can be created");
        process::chown_to_postgres(root.path());
        let password = write_password(root.path());
        let mut settings = options.settings.clone();
        settings.push(format!("unix_socket_directories = '{}'", root.path().display()));
        let primary = Self::start_primary(options, root.path(), &password, &settings);
        let mut servers = Self {
            primary,
            standbys: Vec::new(),
            root,
        };
        for number in 2..2 + options.standbys {
            servers.add_standby(&format!("pg{number}"), &password);
        }
        if options.standbys > 0 {
            let names: Vec<_> = servers.standbys.iter().map(|it| it.name.as_str()).collect();
            servers.set_setting(
                "synchronous_standby_names",
                &format!("ANY 1 ({})", names.join(",")),
            );
        }
        servers
    }

    /// Sets up a separate server for the SQL projection as the manual says, with the logins `shanraq_owner` and `projector`.
    pub fn create_projection_databases(&self, databases: &[&str]) {
        let _ = self.primary.sql(&format!(
            "create role shanraq_owner login password '{PROJECTION_PASSWORD}'; create role shanraq_projection_reader; \
             create role shanraq_projection in role shanraq_projection_reader; \
             create role projector login password '{PROJECTION_PASSWORD}' in role shanraq_projection"
        ));
        for database in databases {
            let _ = self
                .primary
                .sql(&format!("create database {database} owner shanraq_owner"));
        }
    }

    fn start_primary(options: &Options, root: &Path, password: &str, settings: &[String]) -> Server {
        let data_directory = root.join("pg1");
        template::create_data_directory(&data_directory, options, password);
        let mut text = String::from("listen_addresses = '127.0.0.1'\nlogging_collector = off\n");
        text.push_str("log_min_messages = log\nwal_level = replica\nmax_wal_senders = 10\n");
        text.push_str("hot_standby = on\nwal_keep_size = 256MB\n");
        // Tests freeze servers, and are themselves paused while benchmarks run.
        text.push_str("wal_sender_timeout = 0\nwal_receiver_timeout = 0\n");
        for line in settings {
            writeln!(text, "{line}").expect("writing to a String cannot fail");
        }
        process::append(&data_directory.join("postgresql.conf"), &text);
        let line = "host replication all 127.0.0.1/32 scram-sha-256\n";
        process::append(&data_directory.join("pg_hba.conf"), line);
        let mut server = Server::new("pg1", data_directory, password);
        server.start();
        server
    }

    /// Creates another standby with `pg_basebackup` and waits until it is streaming.
    ///
    /// # Panics
    /// If a PostgreSQL binary fails.
    fn add_standby(&mut self, name: &str, password: &str) {
        let data_directory = self.root.path().join(name);
        let conninfo = format!(
            "host=127.0.0.1 port={} user={SUPERUSER} passfile={} application_name={name}",
            self.primary.port,
            self.root.path().join("pgpass").display()
        );
        run_as_postgres(
            Command::new(process::binary_path("pg_basebackup"))
                .arg("--pgdata")
                .arg(&data_directory)
                .args([
                    "--write-recovery-conf",
                    "--wal-method=stream",
                    "--checkpoint=fast",
                ])
                .args(["--no-sync", "--dbname", &conninfo]),
        );
        // `pg_stat_replication` shows the name from primary_conninfo, not the cluster name.
        let mut server = Server::new(name, data_directory, password);
        server.start();
        self.standbys.push(server);
        self.wait_streaming(name);
    }

    /// Waits until a standby of that name streams.
    ///
    /// # Panics
    /// If it is not streaming within two minutes.
    pub fn wait_streaming(&self, name: &str) {
        let sql = format!(
            "select count(*) from pg_stat_replication where application_name = '{name}' and state = 'streaming'"
        );
        self.primary.wait_for(&sql, "1");
    }

    /// Changes a setting on the primary with `ALTER SYSTEM`, and waits until it takes effect.
    ///
    /// # Panics
    /// If the server rejects the setting.
    pub fn set_setting(&self, name: &str, value: &str) {
        self.primary.set_setting(name, value);
    }

    /// Fills and recycles this many WAL segments on every server, because creating one during a commit ruins
    /// tail latency. `min_wal_size` must be large enough to retain them.
    ///
    /// # Panics
    /// If a statement fails.
    pub fn recycle_wal(&self, segments: u32) {
        for _ in 0..segments {
            let _ = self
                .primary
                .sql("select pg_logical_emit_message(false, 'recycle', ''), pg_switch_wal()");
        }
        // A checkpoint would recycle segments that the standbys may still need.
        for server in [&self.primary].into_iter().chain(&self.standbys) {
            let position = self.primary.sql("select pg_current_wal_lsn()");
            for standby in &self.standbys {
                standby.wait_for(&format!("select pg_last_wal_replay_lsn() >= '{position}'"), "t");
            }
            let _ = server.sql("checkpoint");
        }
    }

    /// Starts `pg_receivewal --synchronous`, which acknowledges WAL flushes without being a standby.
    ///
    /// # Panics
    /// When it cannot be started.
    #[must_use]
    pub fn start_wal_receiver(&self, name: &str) -> WalReceiver {
        let directory = self.root.path().join(name);
        std::fs::create_dir(&directory).expect("the directory can be created");
        process::chown_to_postgres(&directory);
        let mut command = Command::new(process::binary_path("pg_receivewal"));
        command
            .args(["--synchronous", "--no-loop", "--directory"])
            .arg(&directory);
        command.arg("--dbname").arg(format!(
            "host=127.0.0.1 port={} user={SUPERUSER} passfile={} application_name={name}",
            self.primary.port,
            self.root.path().join("pgpass").display()
        ));
        let log = std::fs::File::create(directory.with_extension("log")).expect("a log can be written");
        let receiver = WalReceiver(process::spawn_as_postgres(&command, log));
        self.wait_streaming(name);
        receiver
    }

    /// Restarts the primary with German messages (`lc_messages = 'de_DE.UTF-8'`), using a private locale
    /// directory. Returns false if the system cannot build that locale or lacks the translation.
    ///
    /// # Panics
    /// If the server does not restart.
    #[must_use]
    pub fn use_german_messages(&mut self) -> bool {
        let locales = self.root.path().join("locales");
        std::fs::create_dir(&locales).expect("the directory can be created");
        let localedef_output = Command::new("localedef")
            .args(["-i", "de_DE", "-f", "UTF-8"])
            .arg(locales.join("de_DE.UTF-8"))
            .output();
        let has_locale = localedef_output.is_ok_and(|it| it.status.success());
        if !has_locale || !Path::new("/usr/share/locale/de/LC_MESSAGES/postgres-15.mo").exists() {
            return false;
        }
        let path = locales.display().to_string();
        self.primary.stop(StopMode::Fast);
        self.primary.set_env("LOCPATH", &path);
        self.primary.start();
        self.set_setting("lc_messages", "de_DE.UTF-8");
        for standby in &self.standbys {
            self.wait_streaming(&standby.name);
        }
        true
    }

    /// The directory that holds the servers' data directories and the superuser's `password` file.
    #[must_use]
    pub fn directory(&self) -> &Path {
        self.root.path()
    }

    /// A file that holds the superuser's password and nothing else.
    #[must_use]
    pub fn password_file(&self) -> PathBuf {
        self.root.path().join("password")
    }
}

/// A running `pg_receivewal`; see [`Servers::start_wal_receiver`]. It is killed when dropped.
pub struct WalReceiver(Child);

impl Drop for WalReceiver {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Generates a random password and writes it to its own file and to a `pgpass` file for the group.
fn write_password(root: &Path) -> String {
    let bytes = std::fs::read("/proc/sys/kernel/random/uuid").expect("the kernel gives random numbers");
    let password = String::from_utf8(bytes)
        .expect("a UUID is text")
        .trim()
        .to_owned();
    process::write_private(&root.join("password"), &password);
    process::write_private(&root.join("pgpass"), &format!("*:*:*:*:{password}\n"));
    password
}
