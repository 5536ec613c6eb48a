//! What watches a cluster: Prometheus, Alertmanager and the exporters. Owns: the table `[monitor]` of the topology and what is allowed in
//! it. Must not: know a metric or an alert, which are the rendering's (`render/alerts.rs`).

use crate::topology::check_path;
use crate::{Role, Topology, TopologyError};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// How a cluster is watched by its hosts with the role `monitor`, and who is told of what is wrong.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Monitor {
    /// How many days every sample is kept. Default: 30.
    pub keep_days: u32,
    /// The room on the disk that these may take, in GiB; the oldest go first. Default: 8.
    pub keep_gb: u32,
    /// How many years the hourly figures are kept. Default: 10.
    pub keep_years: u32,
    /// Where the pages of `docs/runbooks` are found, for the links in alerts. Default: `docs/runbooks`.
    pub runbooks: String,
    /// The directory with the programs that watch, by the names that Debian gives them. Default: `/usr/bin`.
    pub programs: PathBuf,
    /// Ports, the same on every host.
    pub ports: MonitorPorts,
    /// Who is told. Default: nobody; the page `/alerts` shows what is wrong.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub receivers: Vec<Receiver>,
    /// The server that takes the receivers' mail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mail: Option<MailServer>,
    /// Where every sample is copied to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub remote_write: Vec<RemoteWrite>,
}

/// Ports of what watches, the same on every host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct MonitorPorts {
    /// Prometheus. Default: 9090.
    pub prometheus: u16,
    /// The Prometheus that keeps hourly figures for years. Default: 9091.
    pub history: u16,
    /// Alertmanager. Default: 9093.
    pub alertmanager: u16,
    /// Where Alertmanagers exchange what they have sent, by TCP and UDP, if there are several. Default: 9094.
    #[serde(skip_serializing_if = "is_default_gossip")]
    pub gossip: u16,
    /// The exporter of a host's own figures. Default: 9100.
    pub host: u16,
    /// The exporter of PostgreSQL. Default: 9187.
    pub postgres: u16,
    /// The exporter of PgBouncer. Default: 9127.
    pub pooler: u16,
    /// The probe. Default: 7481.
    pub probe: u16,
    /// What shows the log lines of a host, and what is behind an alert. Default: 7482.
    pub logs: u16,
}

/// Earlier releases refuse a file with this key.
fn is_default_gossip(port: &u16) -> bool {
    *port == MonitorPorts::default().gossip
}

/// Somebody who is told of alerts: by one of the two ways.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Receiver {
    /// `http://` or `https://`: Alertmanager posts its JSON there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub webhook: Option<String>,
    /// A file at each monitor with the token that the webhook asks for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_file: Option<PathBuf>,
    /// Addresses that get mail by `monitor.mail`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub mail: Vec<String>,
    /// Of which severities they hear. Default: all but `heartbeat`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub severities: Vec<Severity>,
}

/// How much an alert asks of people.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Users suffer, or will within hours: somebody gets up.
    Page,
    /// Somebody looks on the next working day.
    Ticket,
    /// It has healed, and is worth knowing.
    Notice,
    /// Monitoring works. It always fires, and goes only to receivers that ask for it.
    Heartbeat,
}

/// Who takes mail.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct MailServer {
    /// `host:port`, reached by STARTTLS, or by TLS at port 465.
    pub server: String,
    /// Who sends it.
    pub from: String,
    /// Who logs in. Default: nobody.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// A file at each monitor with that user's password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_file: Option<PathBuf>,
}

/// A store that takes samples by Prometheus' protocol, such as Mimir, Thanos or VictoriaMetrics.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RemoteWrite {
    /// `http://` or `https://`.
    pub url: String,
    /// A file at each monitor with the token that it asks for. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_file: Option<PathBuf>,
    /// Who vouches for its certificate (PEM). Default: whom the system believes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorities: Option<PathBuf>,
}

impl Severity {
    /// All that people receive, the gravest first.
    pub const ALL: [Self; 3] = [Self::Page, Self::Ticket, Self::Notice];

    /// As it stands in an alert's label.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Page => "page",
            Self::Ticket => "ticket",
            Self::Notice => "notice",
            Self::Heartbeat => "heartbeat",
        }
    }
}

impl Default for Monitor {
    fn default() -> Self {
        Self {
            keep_days: 30,
            keep_gb: 8,
            keep_years: 10,
            runbooks: "docs/runbooks".to_owned(),
            programs: "/usr/bin".into(),
            ports: MonitorPorts::default(),
            receivers: Vec::new(),
            mail: None,
            remote_write: Vec::new(),
        }
    }
}

impl Default for MonitorPorts {
    fn default() -> Self {
        Self {
            prometheus: 9090,
            history: 9091,
            alertmanager: 9093,
            gossip: 9094,
            host: 9100,
            postgres: 9187,
            pooler: 9127,
            probe: 7481,
            logs: 7482,
        }
    }
}

impl MonitorPorts {
    pub(crate) fn named(&self) -> [(&'static str, u16); 8] {
        [
            ("prometheus", self.prometheus),
            ("history", self.history),
            ("alertmanager", self.alertmanager),
            ("host", self.host),
            ("postgres", self.postgres),
            ("pooler", self.pooler),
            ("probe", self.probe),
            ("logs", self.logs),
        ]
    }
}

impl Topology {
    /// Whether a host watches the cluster; then every host tells what it knows.
    pub fn is_monitored(&self) -> bool {
        self.hosts_with(Role::Monitor).next().is_some()
    }

    /// Whether the monitors' Alertmanagers form a cluster, which notifies once. Alertmanager binds and advertises IP addresses only.
    pub fn monitors_gossip(&self) -> bool {
        let monitors = || self.hosts_with(Role::Monitor);
        monitors().count() > 1 && monitors().all(|host| host.address.ip().is_some())
    }

    /// How it is watched.
    pub fn monitor(&self) -> Monitor {
        self.monitor.clone().unwrap_or_default()
    }

    /// Every port of the cluster, by its name in the file.
    pub(crate) fn named_ports(&self) -> Vec<(String, u16)> {
        let own = self.ports.named();
        let mut all: Vec<_> = own.map(|(name, port)| (format!("ports.{name}"), port)).collect();
        if self.is_monitored() {
            let of_monitor = self.monitor().ports.named();
            all.extend(of_monitor.map(|(name, port)| (format!("monitor.ports.{name}"), port)));
        }
        if self.monitors_gossip() {
            all.push(("monitor.ports.gossip".to_owned(), self.monitor().ports.gossip));
        }
        all
    }

    /// Every port that a host may listen on.
    pub fn all_ports(&self) -> Vec<u16> {
        self.named_ports().into_iter().map(|(_, port)| port).collect()
    }
}

pub(crate) fn check(topology: &Topology) -> Result<(), TopologyError> {
    let Some(monitor) = &topology.monitor else {
        return Ok(());
    };
    if !topology.is_monitored() {
        return Err(TopologyError::field("monitor", "no host has the role monitor"));
    }
    let counts = [
        ("keep_days", monitor.keep_days, 3_650),
        ("keep_gb", monitor.keep_gb, 65_536),
        ("keep_years", monitor.keep_years, 100),
    ];
    for (name, count, most) in counts {
        if !(1..=most).contains(&count) {
            return refuse(name, format!("must be 1 to {most}"));
        }
    }
    if !is_plain(&monitor.runbooks) {
        return refuse(
            "runbooks",
            "must be an address or a path, without spaces and quotes",
        );
    }
    check_path("monitor.programs", &monitor.programs)?;
    for (index, receiver) in monitor.receivers.iter().enumerate() {
        receiver.check(&format!("receivers[{index}]"), monitor.mail.is_some())?;
    }
    if let Some(mail) = &monitor.mail {
        mail.check()?;
    }
    for (index, store) in monitor.remote_write.iter().enumerate() {
        let field = |name: &str| format!("remote_write[{index}].{name}");
        check_url(&field("url"), &store.url)?;
        check_file(&field("token_file"), store.token_file.as_deref())?;
        check_file(&field("authorities"), store.authorities.as_deref())?;
    }
    Ok(())
}

impl Receiver {
    fn check(&self, field: &str, has_server: bool) -> Result<(), TopologyError> {
        if self.webhook.is_some() != self.mail.is_empty() {
            return refuse(field, "must have either a webhook or mail");
        }
        if self.severities.contains(&Severity::Heartbeat) && self.severities.len() > 1 {
            return refuse(
                &format!("{field}.severities"),
                "heartbeat is sent every minute, so it needs a receiver of its own",
            );
        }
        if let Some(url) = &self.webhook {
            check_url(&format!("{field}.webhook"), url)?;
        } else if self.token_file.is_some() {
            return refuse(&format!("{field}.token_file"), "is for a webhook");
        }
        check_file(&format!("{field}.token_file"), self.token_file.as_deref())?;
        if !self.mail.is_empty() && !has_server {
            return refuse(
                &format!("{field}.mail"),
                "needs [monitor.mail], which says who takes it",
            );
        }
        match self.mail.iter().find(|address| !is_mail(address)) {
            Some(address) => refuse(&format!("{field}.mail"), format!("{address:?} is no address")),
            None => Ok(()),
        }
    }
}

impl MailServer {
    fn check(&self) -> Result<(), TopologyError> {
        let parts = self.server.rsplit_once(':');
        let is_server = parts.is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
        if !is_server || !is_plain(&self.server) {
            return refuse("mail.server", "must be host:port");
        }
        if !is_mail(&self.from) {
            return refuse("mail.from", format!("{:?} is no address", self.from));
        }
        if self.user.is_some() != self.password_file.is_some() {
            return refuse("mail.user", "a user and a password_file come together");
        }
        if self.user.as_deref().is_some_and(|user| !is_plain(user)) {
            return refuse("mail.user", "must be without spaces and quotes");
        }
        check_file("mail.password_file", self.password_file.as_deref())
    }
}

fn refuse<T>(name: &str, problem: impl Into<String>) -> Result<T, TopologyError> {
    Err(TopologyError::field(format!("monitor.{name}"), problem))
}

/// Needs no quoting in YAML within quotes.
fn is_plain(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_graphic() && !"\"'\\".contains(c))
}

fn is_mail(address: &str) -> bool {
    let parts = address.split_once('@');
    is_plain(address) && parts.is_some_and(|(name, place)| !name.is_empty() && !place.is_empty())
}

fn is_host_and_port(place: &str) -> bool {
    let (host, port) = place
        .rsplit_once(':')
        .filter(|_| !place.ends_with(']'))
        .unwrap_or((place, "80"));
    let is_host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
        None => {
            !host.is_empty()
                && host
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        }
    };
    is_host
        && port.bytes().all(|digit| digit.is_ascii_digit())
        && port.parse::<u16>().is_ok_and(|port| port > 0)
}

/// With a password in it everybody could read that.
fn check_url(name: &str, url: &str) -> Result<(), TopologyError> {
    let rest = url
        .strip_prefix("https://")
        .or_else(|| url.strip_prefix("http://"));
    let place = rest.map(|rest| rest.split('/').next().unwrap_or_default());
    match place {
        Some(place) if place.contains('@') => refuse(name, "holds a password: use a token_file"),
        Some(place) if !is_host_and_port(place.split(['?', '#']).next().unwrap_or_default()) => {
            refuse(name, "must name a host, and a port from 1 to 65535 if any")
        }
        Some(_)
            if !url.split('%').skip(1).all(|rest| {
                rest.get(..2)
                    .is_some_and(|hex| hex.bytes().all(|it| it.is_ascii_hexdigit()))
            }) =>
        {
            refuse(name, "has a % that is not followed by two hexadecimal digits")
        }
        Some(_) if is_plain(url) => Ok(()),
        Some(_) => refuse(name, "must be without spaces and quotes"),
        _ => refuse(name, "must begin with http:// or https://"),
    }
}

fn check_file(name: &str, path: Option<&Path>) -> Result<(), TopologyError> {
    path.map_or(Ok(()), |path| check_path(&format!("monitor.{name}"), path))
}
