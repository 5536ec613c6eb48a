//! Exports the expiry times of a node's certificates for `/metrics`. The files are read on every scrape, so a
//! renewal shows immediately.

use crate::config::Config;
use metrics::{Collector, Exposition};
use pki::PemFile;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

#[derive(Debug)]
pub struct CertificateExpiry(Vec<(&'static str, PathBuf)>);

impl CertificateExpiry {
    /// Returns `None` if the node has no certificates.
    pub fn from_config(config: &Config) -> Option<Arc<dyn Collector>> {
        let cluster_certificate = config.tls.as_ref().map(|tls| ("own", tls.certificate.clone()));
        let api_certificate = config.server.certificate.clone().map(|file| ("clients", file));
        let files: Vec<_> = cluster_certificate.into_iter().chain(api_certificate).collect();
        (!files.is_empty()).then(|| Arc::new(Self(files)) as Arc<dyn Collector>)
    }
}

impl Collector for CertificateExpiry {
    fn write(&self, exposition: &mut Exposition) {
        let mut expiry_gauge = exposition.gauge(
            "shanraq_certificate_end_timestamp_seconds",
            "Expiry time of the node's certificates.",
        );
        for (name, file) in &self.0 {
            // The TLS code that loads the file logs read errors.
            let Ok(file) = PemFile::read(file) else { continue };
            let expiry = file
                .certificates
                .first()
                .map(|leaf| leaf.not_after.duration_since(UNIX_EPOCH));
            if let Some(Ok(expiry)) = expiry {
                expiry_gauge.labelled(&[("certificate", name)], expiry.as_secs());
            }
        }
    }
}
