//! Makes new API connections wait at the balancers while the nodes are stopped, instead of being closed.
//!
//! HAProxy stops accepting, so the connections wait in the kernel's backlog. A reload ends the hold: the new process inherits the
//! sockets. Raising the limit through the runtime API instead would deadlock HAProxy 2.6.12.

use crate::host_manager::concurrently;
use crate::polling::poll_until;
use crate::{ClusterError, HostManager};
use std::time::Duration;
use topology::{Host, ProcessKind, Role, Topology};

/// Sends the command `$2` to the socket `$1`. Every Debian has these Perl modules.
const RUNTIME_API: &str = r#"perl -MIO::Socket::UNIX -e '
    $socket = IO::Socket::UNIX->new(shift) or die "cannot connect to HAProxy: $!\n";
    print $socket shift, "\n";
    print <$socket>' "$1" "$2""#;
/// The pools that take the frontend `api`'s connections.
const POOLS: [&str; 2] = ["writer", "http2"];

pub(super) struct Balancers<'a> {
    pub topology: &'a Topology,
    pub host_manager: &'a dyn HostManager,
}

impl Balancers<'_> {
    pub fn hold(&self) -> Result<(), ClusterError> {
        self.on_each(|host| {
            self.frontends()
                .try_for_each(|frontend| self.stop_accepting(host, frontend))
        })
    }

    /// Releases each balancer once it has a writer, or after `timeout`. Clients are then told that there is none.
    pub fn release(&self, timeout: Duration) -> Result<(), ClusterError> {
        self.on_each(|host| {
            let _ = poll_until(timeout, || {
                let stats = self.command(host, "show stat")?;
                let is_up = |pool: &str| {
                    stats
                        .lines()
                        .any(|it| it.starts_with(&format!("{pool},BACKEND,")) && it.contains(",UP,"))
                };
                Ok(POOLS.into_iter().all(is_up).then_some(()).ok_or_else(String::new))
            });
            self.host_manager.reload(host, ProcessKind::Haproxy)
        })
    }

    fn frontends(&self) -> impl Iterator<Item = &'static str> {
        std::iter::once("api").chain(self.topology.ports.balancer_readers.map(|_| "readers"))
    }

    fn on_each(&self, action: impl Fn(&Host) -> Result<(), ClusterError> + Sync) -> Result<(), ClusterError> {
        concurrently(
            self.topology
                .hosts_with(Role::Balancer)
                .filter(|_| self.topology.nodes),
            action,
        )
    }

    fn stop_accepting(&self, host: &Host, frontend: &str) -> Result<(), ClusterError> {
        match self
            .command(host, &format!("set maxconn frontend {frontend} 0"))?
            .trim()
        {
            "" => Ok(()),
            problem => Err(ClusterError::Refused(format!("{}/haproxy: {problem}", host.name))),
        }
    }

    fn command(&self, host: &Host, command: &str) -> Result<String, ClusterError> {
        let socket = host.directories.run.join("haproxy.sock").display().to_string();
        self.host_manager
            .run(host, RUNTIME_API, &[socket, command.to_owned()], &[])
    }
}
