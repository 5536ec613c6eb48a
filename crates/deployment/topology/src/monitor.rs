//! The `[monitor]` table of the topology (Prometheus, Alertmanager and the exporters) and its validation.
//!
//! This module must not know individual metrics or alerts; `render/alerts.rs` defines those.

use crate::topology::check_path;
use crate::{IncidentTimes, OutboundTable, Role, StatusPage, Topology, TopologyError};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// Monitoring settings for the hosts with the role `monitor`, including who receives alerts.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Monitor {
    /// Retention of raw samples, in days. Default: 30.
    #[serde(alias = "keep_days")]
    pub retention_days: u32,
    /// Maximum disk space for raw samples, in GiB; the oldest are deleted first. Default: 8.
    #[serde(alias = "keep_gb")]
    pub retention_gb: u32,
    /// Retention of hourly aggregates, in years. Default: 10.
    #[serde(alias = "keep_years")]
    pub retention_years: u32,
    /// The base URL or path of `docs/runbooks`, for the links in alerts. Default: `docs/runbooks`.
    pub runbooks: String,
    /// The directory with the monitoring binaries, under their Debian names. Default: `/usr/bin`.
    pub programs: PathBuf,
    /// Another Prometheus binary than the one in `programs`. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prometheus: Option<PathBuf>,
    /// Ports, the same on every host.
    pub ports: MonitorPorts,
    /// Alert receivers. Default: none; alerts appear only on the `/alerts` page.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub receivers: Vec<Receiver>,
    /// The SMTP server for email receivers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mail: Option<MailServer>,
    /// Remote-write targets that receive a copy of every sample.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub remote_write: Vec<RemoteWrite>,
    /// When incidents escalate and resolve.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incidents: Option<IncidentTimes>,
    /// The title of the public status page, and how it leaves the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status_page: Option<StatusPage>,
    /// The feed of releases and advisories. Default: none is read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub updates: Option<crate::UpdateFeed>,
}

/// Ports of the monitoring services, the same on every host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct MonitorPorts {
    /// Prometheus. Default: 9090.
    pub prometheus: u16,
    /// The Prometheus for long-term hourly aggregates. Default: 9091.
    pub history: u16,
    /// Alertmanager. Default: 9093.
    pub alertmanager: u16,
    /// Alertmanager's cluster port (TCP and UDP), used if there are several monitors. Default: 9094.
    pub gossip: u16,
    /// The exporter of host metrics. Default: 9100.
    pub host: u16,
    /// The PostgreSQL exporter. Default: 9187.
    pub postgres: u16,
    /// The PgBouncer exporter. Default: 9127.
    pub pooler: u16,
    /// The probe. Default: 7481.
    pub probe: u16,
    /// The log reader, which serves a host's logs and the context of an alert. Default: 7482.
    pub logs: u16,
}

/// An alert receiver: a webhook, email addresses or a PagerDuty service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Receiver {
    /// An `http://` or `https://` URL to which Alertmanager posts its JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub webhook: Option<String>,
    /// A file on each monitor with the webhook's bearer token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_file: Option<PathBuf>,
    /// Email addresses; mail is sent through `monitor.mail`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub mail: Vec<String>,
    /// A file on each monitor with the integration key of a PagerDuty service (Events API v2).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pagerduty_key_file: Option<PathBuf>,
    /// PagerDuty's endpoint for events, which differs by service region. Default: that of the US region.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pagerduty_url: Option<String>,
    /// An HTTP proxy for a webhook or PagerDuty: `http://host:port`. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
    /// The CA bundle (PEM) that verifies the receiver. Default: the mail server's, or the system trust store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// Whether TLS 1.2 is accepted. Default: true, as in Alertmanager.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_tls12: Option<bool>,
    /// The severities to receive. Default: `page`, `ticket` and `notice`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub severities: Vec<Severity>,
}

/// How urgently an alert needs a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Users are affected, or will be within hours. Page the on-call engineer.
    Page,
    /// Investigate on the next working day.
    Ticket,
    /// Informational: the problem has already resolved itself.
    Notice,
    /// Proves that monitoring works. It always fires and goes only to receivers that list it.
    Heartbeat,
    /// Nobody has acknowledged an incident in time. It goes only to receivers that list it.
    Escalation,
    /// A text that was published on the status page. It goes only to receivers that list it.
    Update,
}

/// The SMTP server that delivers alert emails.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct MailServer {
    /// `host:port`. Uses STARTTLS, or implicit TLS on port 465.
    pub server: String,
    /// The sender address.
    pub from: String,
    /// The SMTP user. Default: no authentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// A file on each monitor with that user's password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_file: Option<PathBuf>,
    /// The CA bundle (PEM) that verifies the server's certificate. Default: the system trust store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
}

/// A Prometheus remote-write target, such as Mimir, Thanos or VictoriaMetrics.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RemoteWrite {
    /// `http://` or `https://`.
    pub url: String,
    /// A file on each monitor with the bearer token. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_file: Option<PathBuf>,
    /// The CA bundle (PEM) that verifies the target's certificate. Default: the system trust store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(alias = "authorities")]
    pub ca_file: Option<PathBuf>,
}

impl Severity {
    /// The severities meant for people, most urgent first.
    pub const FOR_PEOPLE: [Self; 3] = [Self::Page, Self::Ticket, Self::Notice];

    /// The value of an alert's `severity` label.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Page => "page",
            Self::Ticket => "ticket",
            Self::Notice => "notice",
            Self::Heartbeat => "heartbeat",
            Self::Escalation => "escalation",
            Self::Update => "update",
        }
    }
}

impl Monitor {
    /// Whether pages are sent by mail and in no other way.
    pub(crate) fn pages_only_by_mail(&self) -> bool {
        let gets_pages = |it: &&Receiver| it.severities.is_empty() || it.severities.contains(&Severity::Page);
        let mut paged = self.receivers.iter().filter(gets_pages).peekable();
        paged.peek().is_some() && paged.all(|it| !it.mail.is_empty())
    }

    /// The path of a monitoring binary with this Debian name.
    #[must_use]
    pub fn program(&self, name: &str) -> PathBuf {
        let own = self.prometheus.clone().filter(|_| name == "prometheus");
        own.unwrap_or_else(|| self.programs.join(name))
    }
}

impl Default for Monitor {
    fn default() -> Self {
        Self {
            retention_days: 30,
            retention_gb: 8,
            retention_years: 10,
            runbooks: "docs/runbooks".to_owned(),
            programs: "/usr/bin".into(),
            prometheus: None,
            ports: MonitorPorts::default(),
            receivers: Vec::new(),
            mail: None,
            remote_write: Vec::new(),
            incidents: None,
            status_page: None,
            updates: None,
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
    pub(crate) fn with_names(&self) -> [(&'static str, u16); 8] {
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
    /// Whether the cluster runs its own Prometheus, to which every host exports metrics. On Kubernetes it never does.
    pub fn is_monitored(&self) -> bool {
        self.has_monitors() && self.kubernetes.is_none()
    }

    /// Whether a host or a pod has the role `monitor`.
    pub fn has_monitors(&self) -> bool {
        self.hosts_with(Role::Monitor).next().is_some()
    }

    /// Whether the Alertmanagers form a cluster, which deduplicates notifications. Alertmanager binds and
    /// advertises only IP addresses.
    pub fn has_alertmanager_cluster(&self) -> bool {
        let monitors = || self.hosts_with(Role::Monitor);
        monitors().count() > 1 && monitors().all(|host| host.address.ip().is_some())
    }

    /// The monitoring settings, or their defaults.
    pub fn monitor(&self) -> Monitor {
        self.monitor.clone().unwrap_or_default()
    }

    /// Every port of the cluster, with its key in the topology file.
    pub(crate) fn named_ports(&self) -> Vec<(String, u16)> {
        let service_ports = self.ports.with_names();
        let mut ports: Vec<_> = service_ports
            .map(|(name, port)| (format!("ports.{name}"), port))
            .collect();
        if self.has_regions() {
            ports.push((
                "ports.global_etcd_client".to_owned(),
                self.ports.global_etcd_client,
            ));
            ports.push(("ports.global_etcd_peer".to_owned(), self.ports.global_etcd_peer));
        }
        if self.is_monitored() {
            let monitor_ports = self.monitor().ports.with_names();
            ports.extend(monitor_ports.map(|(name, port)| (format!("monitor.ports.{name}"), port)));
        }
        if self.has_alertmanager_cluster() {
            ports.push(("monitor.ports.gossip".to_owned(), self.monitor().ports.gossip));
        }
        ports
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
    if !topology.has_monitors() {
        return Err(TopologyError::field("monitor", "no host has the role monitor"));
    }
    let retention_limits = [
        ("retention_days", monitor.retention_days, 3_650),
        ("retention_gb", monitor.retention_gb, 65_536),
        ("retention_years", monitor.retention_years, 100),
    ];
    for (name, count, max) in retention_limits {
        if !(1..=max).contains(&count) {
            return reject(name, format!("must be 1 to {max}"));
        }
    }
    if !is_yaml_safe(&monitor.runbooks) {
        return reject("runbooks", "must be a URL or a path without spaces or quotes");
    }
    check_path("monitor.programs", &monitor.programs)?;
    monitor
        .prometheus
        .iter()
        .try_for_each(|path| check_path("monitor.prometheus", path))?;
    for (index, receiver) in monitor.receivers.iter().enumerate() {
        receiver.check(&format!("receivers[{index}]"), monitor.mail.is_some())?;
    }
    if let Some(mail) = &monitor.mail {
        mail.check()?;
    }
    monitor.incidents.iter().try_for_each(IncidentTimes::check)?;
    monitor.status_page.iter().try_for_each(StatusPage::check)?;
    monitor.updates.iter().try_for_each(crate::UpdateFeed::check)?;
    for (index, target) in monitor.remote_write.iter().enumerate() {
        let field = |name: &str| format!("remote_write[{index}].{name}");
        check_url(&field("url"), &target.url)?;
        check_file(&field("token_file"), target.token_file.as_deref())?;
        check_file(&field("ca_file"), target.ca_file.as_deref())?;
    }
    Ok(())
}

impl Receiver {
    pub(crate) fn outbound(&self) -> OutboundTable {
        OutboundTable {
            proxy: self.proxy.clone(),
            ca_file: self.ca_file.clone(),
            allow_tls12: self.allow_tls12.unwrap_or(true),
        }
    }

    fn check(&self, field: &str, has_mail_server: bool) -> Result<(), TopologyError> {
        let kinds = [
            self.webhook.is_some(),
            !self.mail.is_empty(),
            self.pagerduty_key_file.is_some(),
        ];
        if kinds.iter().filter(|is_set| **is_set).count() != 1 {
            return reject(
                field,
                "must have exactly one of webhook, mail and pagerduty_key_file",
            );
        }
        if self.severities.contains(&Severity::Update) && self.severities.len() > 1 {
            let problem = "an update is never followed by a resolution, so it needs a dedicated receiver";
            return reject(&format!("{field}.severities"), problem);
        }
        check_file(
            &format!("{field}.pagerduty_key_file"),
            self.pagerduty_key_file.as_deref(),
        )?;
        match (&self.pagerduty_url, &self.pagerduty_key_file) {
            (Some(url), Some(_)) => check_url(&format!("{field}.pagerduty_url"), url)?,
            (Some(_), None) => {
                return reject(&format!("{field}.pagerduty_url"), "requires pagerduty_key_file");
            }
            (None, _) => {}
        }
        if self.severities.contains(&Severity::Heartbeat) && self.severities.len() > 1 {
            return reject(
                &format!("{field}.severities"),
                "heartbeat is sent every minute, so it needs a dedicated receiver",
            );
        }
        if let Some(url) = &self.webhook {
            check_url(&format!("{field}.webhook"), url)?;
        } else if self.token_file.is_some() {
            return reject(&format!("{field}.token_file"), "applies only to a webhook");
        }
        check_file(&format!("{field}.token_file"), self.token_file.as_deref())?;
        if !self.mail.is_empty() && self.proxy.is_some() {
            return reject(&format!("{field}.proxy"), "does not apply to mail");
        }
        let url = self.webhook.as_deref().or(self.pagerduty_url.as_deref());
        self.outbound()
            .check(&format!("monitor.{field}"), url.unwrap_or("https://"))?;
        if !self.mail.is_empty() && !has_mail_server {
            return reject(
                &format!("{field}.mail"),
                "requires an SMTP server in [monitor.mail]",
            );
        }
        match self.mail.iter().find(|address| !is_email_address(address)) {
            Some(address) => reject(
                &format!("{field}.mail"),
                format!("{address:?} is not an email address"),
            ),
            None => Ok(()),
        }
    }
}

impl MailServer {
    fn check(&self) -> Result<(), TopologyError> {
        let parts = self.server.rsplit_once(':');
        let is_server = parts.is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
        if !is_server || !is_yaml_safe(&self.server) {
            return reject("mail.server", "must be host:port");
        }
        if !is_email_address(&self.from) {
            return reject("mail.from", format!("{:?} is not an email address", self.from));
        }
        if self.user.is_some() != self.password_file.is_some() {
            return reject("mail.user", "user and password_file must be set together");
        }
        if self.user.as_deref().is_some_and(|user| !is_yaml_safe(user)) {
            return reject("mail.user", "must not contain spaces or quotes");
        }
        check_file("mail.ca_file", self.ca_file.as_deref())?;
        check_file("mail.password_file", self.password_file.as_deref())
    }
}

fn reject<T>(name: &str, problem: impl Into<String>) -> Result<T, TopologyError> {
    Err(TopologyError::field(format!("monitor.{name}"), problem))
}

/// Whether the text needs no escaping inside a quoted YAML string.
fn is_yaml_safe(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_graphic() && !"\"'\\".contains(c))
}

fn is_email_address(address: &str) -> bool {
    let parts = address.split_once('@');
    is_yaml_safe(address) && parts.is_some_and(|(name, domain)| !name.is_empty() && !domain.is_empty())
}

pub(crate) fn is_host_and_port(authority: &str) -> bool {
    let (host, port) = authority
        .rsplit_once(':')
        .filter(|_| !authority.ends_with(']'))
        .unwrap_or((authority, "80"));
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

/// Validates a URL. It must not contain a password, because the rendered files are world-readable.
pub(crate) fn check_url(name: &str, url: &str) -> Result<(), TopologyError> {
    let rest = url
        .strip_prefix("https://")
        .or_else(|| url.strip_prefix("http://"));
    let authority = rest.map(|rest| rest.split('/').next().unwrap_or_default());
    match authority {
        Some(authority) if authority.contains('@') => {
            reject(name, "must not contain a password; use token_file")
        }
        Some(authority) if !is_host_and_port(authority.split(['?', '#']).next().unwrap_or_default()) => {
            reject(name, "must name a host and, optionally, a port from 1 to 65535")
        }
        Some(_)
            if !url.split('%').skip(1).all(|rest| {
                rest.get(..2)
                    .is_some_and(|hex| hex.bytes().all(|it| it.is_ascii_hexdigit()))
            }) =>
        {
            reject(name, "has a % that is not followed by two hexadecimal digits")
        }
        Some(_) if is_yaml_safe(url) => Ok(()),
        Some(_) => reject(name, "must not contain spaces or quotes"),
        _ => reject(name, "must begin with http:// or https://"),
    }
}

fn check_file(name: &str, path: Option<&Path>) -> Result<(), TopologyError> {
    path.map_or(Ok(()), |path| check_path(&format!("monitor.{name}"), path))
}
