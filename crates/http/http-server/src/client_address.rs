//! Who is at the other end of a connection.

use crate::peer_user::peer_user;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};

/// The best known address of a connection's client. Clones share the value.
#[derive(Clone, Debug)]
pub struct ClientAddress(Arc<Ends>);

#[derive(Debug)]
struct Ends {
    peer: SocketAddr,
    /// `None` for a request that arrived through no socket.
    local: Option<SocketAddr>,
    proxied: OnceLock<SocketAddr>,
    is_owner: OnceLock<bool>,
}

impl ClientAddress {
    /// Uses the peer's address until a PROXY header supplies another.
    pub fn new(peer: SocketAddr) -> Self {
        Self::connected_to(peer, None)
    }

    pub(crate) fn connected_to(peer: SocketAddr, local: Option<SocketAddr>) -> Self {
        Self(Arc::new(Ends {
            peer,
            local,
            proxied: OnceLock::new(),
            is_owner: OnceLock::new(),
        }))
    }

    pub(crate) fn peer(&self) -> SocketAddr {
        self.0.peer
    }

    pub(crate) fn set_proxied(&self, client: SocketAddr) {
        self.0.proxied.get_or_init(|| client);
    }

    fn address(&self) -> SocketAddr {
        self.0.proxied.get().copied().unwrap_or(self.0.peer)
    }

    /// The address without the port, which is stable across connections.
    pub fn ip(&self) -> IpAddr {
        self.address().ip().to_canonical()
    }

    /// Whether the client is a process of this process's Unix user or of root, and has connected directly over loopback.
    pub fn is_owner(&self) -> bool {
        let is_direct = self.0.proxied.get().is_none() && self.ip().is_loopback();
        let Some(local) = self.0.local.filter(|_| is_direct) else {
            return false;
        };
        *self
            .0
            .is_owner
            .get_or_init(|| match peer_user(self.0.peer, local) {
                Ok(user) => user.is_some_and(|it| it == 0 || it == rustix::process::geteuid().as_raw()),
                Err(error) => {
                    tracing::warn!(%error, "cannot ask the kernel for a client's Unix user");
                    false
                }
            })
    }
}

impl fmt::Display for ClientAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.address().fmt(f)
    }
}
