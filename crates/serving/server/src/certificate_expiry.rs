//! Watches the certificates that a node serves, which differ from its files after a failed renewal.

use crate::config::Config;
use connect::tls::Credentials;
use jiff::Timestamp;
use metrics::{Collector, Exposition};
use node::Node;
use node::problems::CERTIFICATE_INVALID;
use runtime::tasks::{BackgroundTask, NextRun, Shutdown};
use runtime::tls_config::TlsConfig;
use std::sync::Arc;
use std::time::Duration;

fn expiry(credentials: &Credentials) -> Option<Timestamp> {
    pki::Certificate::from_der(&credentials.served_certificate()?)
        .ok()?
        .not_after
        .try_into()
        .ok()
}

#[derive(Debug)]
pub struct CertificateExpiry(TlsConfig);

impl CertificateExpiry {
    /// Returns `None` if the node has no certificates.
    pub fn from_config(config: &Config) -> Option<Arc<dyn Collector>> {
        let tls = &config.loaded_tls;
        tls.serves_tls()
            .then(|| Arc::new(Self(tls.clone())) as Arc<dyn Collector>)
    }
}

impl Collector for CertificateExpiry {
    fn write(&self, exposition: &mut Exposition) {
        let mut expiry_gauge = exposition.gauge(
            "shanraq_certificate_end_timestamp_seconds",
            "Expiry time of the node's certificates.",
        );
        for (name, credentials) in self.0.credentials() {
            if let Some(expiry) = expiry(credentials) {
                expiry_gauge.labelled(&[("certificate", name)], expiry.as_second());
            }
        }
    }
}

pub(crate) struct CertificateTask {
    pub tls: TlsConfig,
    pub node: Node,
}

impl BackgroundTask for CertificateTask {
    const NAME: &'static str = "certificates";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        for (name, credentials) in self.tls.credentials() {
            let unloaded = credentials
                .reload_error()
                .map(|error| format!("the node still serves the previous certificate: {error}"));
            let expired = expiry(credentials)
                .filter(|at| *at < Timestamp::now())
                .map(|at| format!("the certificate `{name}` expired at {at}"));
            self.node
                .problems()
                .set_for(&CERTIFICATE_INVALID, name, unloaded.or(expired));
        }
        NextRun::After(Duration::from_secs(1))
    }
}
