//! Checks the health of services over the network, with one check per kind of service.

use crate::http::{self, Endpoint, speaks_postgres};
use crate::{ClusterError, operator_credentials, operator_token};
use connect::{Address, Tls, Token};
use std::path::Path;
use topology::{Host, ProcessKind, Topology, host_port};

pub use crate::probes::REQUEST_TIMEOUT;

/// Runs health checks against a cluster's services.
pub struct HealthChecker<'a> {
    pub topology: &'a Topology,
    /// Authenticates requests to the nodes.
    pub token: Token,
}

impl<'a> HealthChecker<'a> {
    /// Creates a checker with the operator's credentials, and returns it with the TLS settings to use.
    pub fn open(topology: &'a Topology, secrets_dir: &Path) -> Result<(Self, Tls), ClusterError> {
        let credentials = operator_credentials(secrets_dir, topology);
        let credentials = credentials.map_err(|error| ClusterError::Refused(error.to_string()))?;
        let token = operator_token(secrets_dir);
        Ok((Self { topology, token }, credentials.map_or(Tls::Off, Tls::On)))
    }

    /// Whether a service is healthy; `None` if it has no health check.
    pub fn is_healthy(&self, host: &Host, kind: ProcessKind, tls: &Tls) -> Option<bool> {
        let ports = &self.topology.ports;
        let monitor_ports = self.topology.monitor().ports;
        let responds = |port, path| self.responds_ok(host, port, path, tls);
        Some(match kind {
            ProcessKind::Etcd => self.endpoint(host, ports.etcd_client, tls).has_quorum(),
            ProcessKind::GlobalEtcd => self.endpoint(host, ports.global_etcd_client, tls).has_quorum(),
            // A relay listens only on its pod's loopback interface.
            ProcessKind::Haproxy if self.topology.is_relay_only(host) => return None,
            ProcessKind::Haproxy => responds(ports.balancer_health, "/healthz"),
            ProcessKind::Patroni => responds(ports.patroni, "/health"),
            ProcessKind::Node => responds(ports.node, "/readyz?role=reader"),
            ProcessKind::Projection => responds(ports.projection, "/metrics"),
            ProcessKind::Pgbouncer => {
                let address = host_port(host, ports.pooler);
                speaks_postgres(&address, REQUEST_TIMEOUT)
            }
            ProcessKind::Prometheus => self.runs_current_configuration(host, monitor_ports.prometheus, tls),
            ProcessKind::PrometheusHistory => {
                self.runs_current_configuration(host, monitor_ports.history, tls)
            }
            ProcessKind::Alertmanager => {
                self.runs_current_configuration(host, monitor_ports.alertmanager, tls)
            }
            ProcessKind::NodeExporter => responds(monitor_ports.host, "/"),
            ProcessKind::LogReader => responds(monitor_ports.logs, "/metrics"),
            ProcessKind::PostgresExporter => responds(monitor_ports.postgres, "/"),
            ProcessKind::Probe => responds(monitor_ports.probe, "/metrics"),
            ProcessKind::PgbouncerExporter => responds(monitor_ports.pooler, "/metrics"),
            ProcessKind::Postgres
            | ProcessKind::Postmaster
            | ProcessKind::Keepalived
            | ProcessKind::Dns
            | ProcessKind::LinkCap
            | ProcessKind::EtcdSnapshots
            | ProcessKind::Maintenance
            | ProcessKind::Shipper => return None,
        })
    }

    /// Prometheus and Alertmanager stay ready after rejecting a configuration; only a metric reveals it.
    fn runs_current_configuration(&self, host: &Host, port: u16, tls: &Tls) -> bool {
        let metrics = || http::get(&self.endpoint(host, port, tls), "/metrics", REQUEST_TIMEOUT);
        let is_rejected =
            |body: &[u8]| String::from_utf8_lossy(body).contains("_config_last_reload_successful 0");
        self.responds_ok(host, port, "/-/ready", tls)
            && metrics().is_ok_and(|response| !is_rejected(&response.body))
    }

    /// Whether a host's node reports that it is the writer.
    pub fn is_writer(&self, host: &Host, tls: &Tls) -> bool {
        self.endpoint(host, self.topology.ports.node, tls).is_writer()
    }

    pub fn responds_ok(&self, host: &Host, port: u16, path: &str, tls: &Tls) -> bool {
        self.endpoint(host, port, tls).responds_ok(path)
    }

    pub fn endpoint(&self, host: &Host, port: u16, tls: &Tls) -> Endpoint {
        let address: Address = host_port(host, port).parse().expect("a host's address is valid");
        let token = match port == self.topology.ports.node {
            true => self.token.clone(),
            false => Token::None,
        };
        let tls = tls.clone();
        Endpoint { address, tls, token }
    }
}
