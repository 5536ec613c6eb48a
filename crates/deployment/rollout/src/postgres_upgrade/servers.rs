//! The live and the staging PostgreSQL servers of a major upgrade, as reached through the functions of `host.sh`.

use crate::host_manager::shell_words;
use crate::{ClusterError, HostManager};
use std::fmt::Write as _;
use topology::{DurabilityMode, Host, Machine, Role, TlsMode, Topology, host_port, server_settings};

const FUNCTIONS: &str = include_str!("host.sh");
/// Staging servers share their hosts with the live ones, so they keep PostgreSQL's small default memory. They must not
/// write to the live servers' logs or WAL archive.
const OMITTED_SETTINGS: [&str; 4] = ["shared_buffers", "wal_buffers", "log", "archive_"];

/// How far an upgrade has come, as recorded on each host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    /// The live servers have not been touched.
    Copying,
    /// The nodes may have been stopped. The upgrade can still be undone.
    Pausing,
    /// The live servers reject writers, and the staging servers hold everything. The upgrade must be completed.
    Switching,
}

/// What a host reports about its PostgreSQL servers.
#[derive(Debug)]
pub(super) struct HostState<'a> {
    pub host: &'a Host,
    /// The major version of the live data directory, or 0 if there is none.
    pub data_version: u32,
    /// The major version in `programs.postgres_directory`.
    pub program_version: u32,
    pub phase: Phase,
    pub staging: Option<StagingServer>,
}

#[derive(Debug)]
pub(super) struct StagingServer {
    pub version: u32,
    pub system_id: String,
    pub is_primary: bool,
}

impl<'a> HostState<'a> {
    fn parse(host: &'a Host, line: &str) -> Option<Self> {
        let [data, program, phase, staged, system_id, role] = line.split(' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        Some(Self {
            host,
            data_version: data.parse().ok()?,
            program_version: program.parse().ok()?,
            phase: match phase {
                "-" => Phase::Copying,
                "pausing" => Phase::Pausing,
                "switching" => Phase::Switching,
                _ => return None,
            },
            staging: staged.parse().ok().map(|version| StagingServer {
                version,
                system_id: system_id.to_owned(),
                is_primary: role == "primary",
            }),
        })
    }
}

pub(super) struct Servers<'a> {
    pub topology: &'a Topology,
    pub host_manager: &'a dyn HostManager,
    pub staging_port: u16,
}

impl<'a> Servers<'a> {
    pub fn hosts(&self) -> impl Iterator<Item = &'a Host> + use<'a> {
        self.topology.hosts_with(Role::Postgres)
    }

    /// Calls a function of `host.sh`, and returns the last line of its output.
    pub fn call(&self, host: &Host, words: &[&str]) -> Result<String, ClusterError> {
        let (directories, programs) = (&host.directories, &self.topology.programs);
        let paths = [
            ("bin", programs.postgres_directory.clone()),
            ("data", directories.postgres()),
            ("wal", directories.postgres_wal().unwrap_or_default()),
            ("config", directories.config.clone()),
            ("run", directories.run.clone()),
            ("shanraq", programs.shanraq.clone()),
        ];
        let mut script = format!(
            "port={} staging_port={}\n",
            self.topology.ports.postgres, self.staging_port
        );
        for (name, path) in paths {
            let _ = writeln!(script, "{name}={}", shell_words([&*path.to_string_lossy()])?);
        }
        script += FUNCTIONS;
        script += &shell_words(words.iter().copied())?;
        let output = self
            .host_manager
            .run(host, r#"eval "$(cat)""#, &[], script.as_bytes())?;
        // A login shell may print other lines first.
        Ok(output.lines().last().unwrap_or_default().to_owned())
    }

    /// Calls a function on all PostgreSQL hosts at once.
    pub fn call_everywhere(&self, words: &[&str]) -> Result<(), ClusterError> {
        crate::host_manager::concurrently(self.hosts(), |host| self.call(host, words).map(drop))
    }

    pub fn describe(&self) -> Result<Vec<HostState<'a>>, ClusterError> {
        let describe = |host| {
            let line = self.call(host, &["describe"])?;
            HostState::parse(host, &line).ok_or_else(|| {
                ClusterError::Refused(format!(
                    "{} reports an unknown upgrade state: {line:?}",
                    host.name
                ))
            })
        };
        self.hosts().map(describe).collect()
    }

    /// Runs a statement as the superuser, in the ledger's database.
    pub fn sql(&self, host: &Host, port: u16, statement: &str) -> Result<String, ClusterError> {
        self.call(
            host,
            &["sql", &port.to_string(), "shanraq", "--command", statement],
        )
    }

    /// Runs a query in each shard's database, and joins the results that are not empty.
    pub fn sql_in_each(&self, host: &Host, port: u16, query: &str) -> Result<String, ClusterError> {
        let mut results = Vec::new();
        for database in self.topology.database_names() {
            results.push(self.call(host, &["sql", &port.to_string(), &database, "--command", query])?);
        }
        results.retain(|it| !it.is_empty());
        results.dedup();
        Ok(results.join(", "))
    }

    /// Replaces the staging servers with empty ones.
    pub fn create(&self, primary: &Host) -> Result<(), ClusterError> {
        self.call_everywhere(&["discard"])?;
        // The roles and schemas are created before a standby exists that could acknowledge them.
        let settings = self.settings(primary, None)?;
        let options = topology::initdb_options();
        let mut words = vec!["create_primary", &settings];
        words.extend(options.iter().map(String::as_str));
        self.call(primary, &words)?;
        for host in self.hosts().filter(|host| host.name != primary.name) {
            self.call(
                host,
                &[
                    "create_standby",
                    &self.replication_login(host, primary),
                    &self.slot(host),
                ],
            )?;
        }
        self.call(primary, &["mark_ready"]).map(drop)
    }

    /// Starts the staging servers that are not running, and gives them the current settings.
    pub fn start(&self, primary: &Host) -> Result<(), ClusterError> {
        crate::host_manager::concurrently(self.hosts(), |host| {
            self.call(host, &["start", &self.settings(host, Some(primary))?])
                .map(drop)
        })
    }

    /// Runs `shanraq node migrate` from the live servers to the staging primary, on a host that has the ledger's keys.
    pub fn migrate(&self, primary: &Host, options: &[&str]) -> Result<(), ClusterError> {
        if self.topology.shard_count() == 1 {
            return self.migrate_database(primary, &self.topology.database_name(), options);
        }
        for shard in self.topology.shards().iter().rev() {
            let only_shard = format!("--shard={}", shard.own_shard());
            let mut options = options.to_vec();
            options.push(&only_shard);
            self.migrate_database(primary, &shard.database_name(), &options)?;
        }
        Ok(())
    }

    fn migrate_database(&self, primary: &Host, database: &str, options: &[&str]) -> Result<(), ClusterError> {
        let no_node = || ClusterError::field("hosts", "no host has the role node");
        let host = self.topology.writer_candidates().next().ok_or_else(no_node)?;
        let url = |servers: String| {
            let tls = self.tls_options(host, '&');
            format!("postgresql://shanraq_writer@{servers}/{database}?{tls}")
                .trim_end_matches('?')
                .to_owned()
        };
        let live: Vec<_> = self
            .hosts()
            .map(|it| host_port(it, self.topology.ports.postgres))
            .collect();
        let (from, to) = (url(live.join(",")), url(host_port(primary, self.staging_port)));
        let names: Vec<_> = self.hosts().map(|it| it.name.0.as_str()).collect();
        let (names, copies) = (names.join(","), self.topology.durability.copies.to_string());
        let durability: &[&str] = match self.topology.durability.mode {
            DurabilityMode::Quorum => &["standbys", "--standbys", &names, "--flushed", &copies],
            DurabilityMode::Local => &["local"],
        };
        let words = [
            &["migrate", "--from", &from, "--to", &to, "--durability"],
            durability,
            options,
        ];
        self.call(host, &words.concat()).map(drop)
    }

    /// The text of a staging server's configuration file. Replication is configured if `primary` is given.
    fn settings(&self, host: &Host, primary: Option<&Host>) -> Result<String, ClusterError> {
        let mut settings = server_settings(self.topology, host, Machine::measure(std::path::Path::new("/"))?);
        settings.retain(|(name, _)| !OMITTED_SETTINGS.iter().any(|prefix| name.starts_with(prefix)));
        settings.push(("port", self.staging_port.to_string()));
        settings.push(("listen_addresses", host.address.to_string()));
        settings.push(("log_min_error_statement", "panic".to_owned()));
        match primary {
            Some(primary) if primary.name != host.name => settings.extend([
                ("primary_conninfo", self.replication_login(host, primary)),
                ("primary_slot_name", self.slot(host)),
            ]),
            Some(_) if self.topology.durability.mode == DurabilityMode::Quorum => {
                let standbys = self.hosts().filter(|it| it.name != host.name);
                let names: Vec<_> = standbys.map(|it| format!("\"{}\"", it.name)).collect();
                let copies = self.topology.durability.copies;
                settings.push((
                    "synchronous_standby_names",
                    format!("ANY {copies} ({})", names.join(",")),
                ));
            }
            _ => {}
        }
        Ok(settings
            .iter()
            .map(|(name, value)| format!("{name} = '{value}'\n"))
            .collect())
    }

    /// Patroni later drops this slot, because it is not one of its own.
    fn slot(&self, standby: &Host) -> String {
        format!(
            "staging_{}",
            self.hosts().take_while(|it| it.name != standby.name).count()
        )
    }

    fn replication_login(&self, standby: &Host, primary: &Host) -> String {
        format!(
            "host={} port={} user=shanraq_replication application_name={} passfile={} {}",
            primary.address,
            self.staging_port,
            standby.name,
            standby.directories.config.join("standby.pgpass").display(),
            self.tls_options(standby, ' '),
        )
    }

    fn tls_options(&self, client: &Host, separator: char) -> String {
        let authorities = client.directories.config.join("tls/authorities.pem");
        match self.topology.tls {
            Some(TlsMode::Off) | None => String::new(),
            Some(_) => format!(
                "sslmode=verify-full{separator}sslrootcert={}",
                authorities.display()
            ),
        }
    }
}
