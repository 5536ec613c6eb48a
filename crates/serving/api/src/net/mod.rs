//! Connection handling below HTTP: TLS, the PROXY protocol and timeouts for slow clients.

pub(crate) mod protocol_timeout;
pub(crate) mod proxy_protocol;
pub(crate) mod tls_accept;
pub(crate) mod write_timeout;
