//! The API server's configuration.

use crate::service::bounds::LiveBounds;
use crate::service::monitoring::{Monitoring, Standalone};
use crate::service::settings::SharedSettingsStatus;
use crate::service::webhooks::WebhookConfig;
use login_methods::local::RelyingParty;
use metrics::Collector;
use runtime::tasks::TaskStatuses;
pub use runtime::tls_config::ServerTls;
use shard_network::{FencingConfig, PeerProbe, ShardsConfig};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use traces::TraceOptions;

/// The API server's configuration. The defaults are suitable for production.
#[derive(Clone, Debug)]
pub struct ApiConfig {
    /// Limits that can change at run time. Clones share them.
    pub bounds: Arc<LiveBounds>,
    /// The status of the node's live settings. Clones share it.
    pub settings: Arc<SharedSettingsStatus>,
    /// Set shortly before a reader stops. It then refuses new readers, and asks the current ones to reconnect.
    pub is_draining: Arc<std::sync::atomic::AtomicBool>,
    /// The maximum size of a REST request body or a gRPC message.
    pub max_request_bytes: usize,
    /// The maximum number of open connections. Further connections wait to be accepted.
    pub max_connections: usize,
    /// The memory that this process may use, or 0 if it is unknown.
    pub memory_bytes: u64,
    /// Load balancers that may send a PROXY protocol (version 2) header. From any other peer the header is a
    /// malformed request.
    pub load_balancers: Vec<IpAddr>,
    /// TLS for the listeners and for connections to other members. Default: plaintext.
    pub tls: ServerTls,
    /// The browser origin that passkeys are bound to. Default for a standalone node: `localhost` and the API
    /// port.
    pub relying_party: Option<RelyingParty>,
    /// How identity providers and witnesses are reached.
    pub outbound: gateway::OutboundConfig,
    /// How long a client may take to reveal its protocol, including the TLS handshake, and to send the head
    /// of an HTTP/1.1 request.
    pub head_timeout: Duration,
    /// How long a client may leave responses unread before its connection is closed.
    pub write_timeout: Duration,
    /// How long shutdown waits for in-flight requests.
    pub drain_timeout: Duration,
    /// Where to export request traces. Default: no export.
    pub traces: Option<TraceOptions>,
    /// Where the background tasks of the process report their status.
    pub tasks: Arc<TaskStatuses>,
    /// Additional collectors for `/metrics`.
    pub collectors: Vec<Arc<dyn Collector>>,
    /// The source of reports on the cluster, the archive and the live settings. Default: the node has none.
    pub monitoring: Arc<dyn Monitoring>,
    /// Whether to serve a read-only, point-in-time view that rejects all changes. Default: false.
    pub is_read_only: bool,
    /// Whether only the node's owner is served while the ledger has no administrator. No configuration file can
    /// change it. Default: true.
    pub requires_owner: bool,
    /// Whether the writer turns the audit trail on if nobody has ever set it. Default: false.
    pub enables_audit: bool,
    /// Whether the node gives a ledger without account keys a set before it serves. Default: false.
    pub enables_privacy: bool,
    /// If the node exports history as Parquet: set once the audit trail says so, or is off. Default: it does not.
    pub is_export_audited: Option<Arc<std::sync::atomic::AtomicBool>>,
    /// The archive's place for offline audit records. A writer collects them, and a read-only view leaves its own there.
    /// Default: none.
    pub audit_dropbox: Option<Arc<dyn audit::Dropbox>>,
    /// The routes of the web console. Default: none.
    pub console: Option<axum::Router>,
    /// How the node reaches other shards. Default: it cannot.
    pub shards: Option<ShardsConfig>,
    pub fencing: FencingConfig,
    /// Where webhooks may be sent. Default: nowhere.
    pub webhooks: WebhookConfig,
}

impl ApiConfig {
    /// Asks the processes of other shards, as a holder of these keys.
    pub fn peer_probe(&self, keys: storage::KeyRing) -> PeerProbe {
        PeerProbe {
            config: self.fencing.clone(),
            tls: self.tls.outbound.clone(),
            keys,
        }
    }
}

impl Default for ApiConfig {
    fn default() -> Self {
        Self {
            bounds: Arc::default(),
            settings: Arc::default(),
            is_draining: Arc::default(),
            max_request_bytes: wire::REQUEST_BYTES_MAX,
            memory_bytes: 0,
            max_connections: 4_096,
            load_balancers: Vec::new(),
            tls: ServerTls::default(),
            relying_party: None,
            outbound: gateway::OutboundConfig::default(),
            head_timeout: http_server::HEAD_TIMEOUT,
            write_timeout: http_server::WRITE_TIMEOUT,
            drain_timeout: Duration::from_secs(10),
            traces: None,
            tasks: Arc::default(),
            collectors: Vec::new(),
            monitoring: Arc::new(Standalone),
            is_read_only: false,
            requires_owner: true,
            enables_audit: false,
            enables_privacy: false,
            is_export_audited: None,
            audit_dropbox: None,
            console: None,
            shards: None,
            fencing: FencingConfig::default(),
            webhooks: WebhookConfig::default(),
        }
    }
}
