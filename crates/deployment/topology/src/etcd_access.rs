//! Defines the etcd users and roles of a cluster, with the least privileges that each service needs. Performs
//! no I/O.
//!
//! Shanraq services authenticate with a client certificate, and etcd takes its common name (the host name) as
//! the user. Patroni uses a password because it connects through etcd's HTTP gateway, which does not support
//! certificate authentication. Any other certificate of the cluster maps to no user and grants no access.

use crate::render::LEDGER;
use crate::{Host, Role, Topology, View};
use aws_lc_rs::digest;
use data_encoding::HEXLOWER;

/// The superuser. etcd requires a user and a role with this name.
pub const ROOT: &str = "root";
/// The common name of the operator's certificate.
const OPERATOR: &str = "client/operator";

/// Passwords of the etcd users that do not authenticate with a certificate.
#[derive(Clone, PartialEq, Eq)]
pub struct EtcdPasswords {
    /// The password of [`ROOT`].
    pub root: String,
    /// Patroni's password.
    pub patroni: String,
}

impl EtcdPasswords {
    /// Patroni's user name. It is derived from the password, so the old and the new one both work during a
    /// rotation.
    #[must_use]
    pub fn patroni_user(&self) -> String {
        let hash = digest::digest(&digest::SHA256, self.patroni.as_bytes());
        format!("patroni-{}", HEXLOWER.encode(&hash.as_ref()[..4]))
    }
}

/// A permission on a range of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdPermission {
    /// The first key.
    pub key: String,
    /// The exclusive end of the range; empty for a single key.
    pub range_end: String,
    /// Whether writes are allowed as well as reads.
    pub allows_writes: bool,
}

impl EtcdPermission {
    fn single_key(key: String) -> Self {
        let (range_end, allows_writes) = (String::new(), true);
        Self {
            key,
            range_end,
            allows_writes,
        }
    }

    /// All keys with a prefix that ends in `/`. The range ends at `0`, the next ASCII character.
    fn prefix(key: String) -> Self {
        let range_end = format!("{}0", key.trim_end_matches('/'));
        Self {
            key,
            range_end,
            allows_writes: true,
        }
    }

    fn read_only(self) -> Self {
        Self {
            allows_writes: false,
            ..self
        }
    }
}

/// An etcd role and its permissions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdRole {
    /// The role name.
    pub name: &'static str,
    /// Everything not listed here is denied.
    pub permissions: Vec<EtcdPermission>,
}

/// An etcd user.
#[derive(Clone, PartialEq, Eq)]
pub struct EtcdUser {
    /// The user name.
    pub name: String,
    /// `None` if the user authenticates with a certificate.
    pub password: Option<String>,
    /// The roles granted to the user.
    pub roles: Vec<&'static str>,
}

/// The roles of a cluster, apart from etcd's built-in [`ROOT`].
pub fn etcd_roles(topology: &Topology) -> Vec<EtcdRole> {
    let mut roles = first_shard_roles(&topology.database_site());
    let first = format!("/shanraq/{LEDGER}/");
    for shard in topology.borrowing_shards() {
        let own = format!("/shanraq/{}/", topology.shard_view(shard).ledger_name());
        for role in &mut roles {
            let of_ledger = role.permissions.iter().filter(|it| it.key.starts_with(&first));
            let copies = of_ledger.map(|it| EtcdPermission {
                key: it.key.replacen(&first, &own, 1),
                range_end: it.range_end.replacen(&first, &own, 1),
                allows_writes: it.allows_writes,
            });
            let copies: Vec<_> = copies.collect();
            role.permissions.extend(copies);
        }
    }
    roles
}

fn first_shard_roles(topology: &Topology) -> Vec<EtcdRole> {
    let scope = &topology.name;
    let (prefix, single_key) = (EtcdPermission::prefix, EtcdPermission::single_key);
    let patroni_prefix = format!("/service/{scope}/");
    let settings_prefix = format!("/shanraq/{LEDGER}/configuration/");
    if let View::GlobalEtcd(_) = topology.view {
        let regions = prefix(format!("/shanraq/{LEDGER}/regions/"));
        let role = |name, permission| EtcdRole {
            name,
            permissions: vec![permission],
        };
        return vec![role("node", regions.clone()), role("reader", regions.read_only())];
    }
    let mut roles = vec![
        EtcdRole {
            name: "node",
            permissions: vec![
                prefix(format!("/shanraq/{LEDGER}/election/")),
                single_key(format!("/shanraq/{LEDGER}/journal-head")),
                prefix(settings_prefix.clone()).read_only(),
                prefix(format!("{settings_prefix}nodes/")),
                // The sentinel needs the three single keys below to depose a primary, name its successor and
                // wake Patroni.
                prefix(format!("/shanraq/{scope}/sentinel/")),
                prefix(patroni_prefix.clone()).read_only(),
                single_key(format!("{patroni_prefix}config")),
                single_key(format!("{patroni_prefix}failover")),
                single_key(format!("{patroni_prefix}leader")),
            ],
        },
        EtcdRole {
            name: "fence",
            permissions: vec![
                prefix(patroni_prefix.clone()).read_only(),
                single_key(format!("/shanraq/{scope}/fence")),
            ],
        },
        EtcdRole {
            name: "patroni",
            permissions: vec![prefix(patroni_prefix.clone())],
        },
    ];
    if topology.has_regions() {
        roles[0].permissions.extend([
            // A node that promotes its region removes the list of synchronous standbys from when it was last the home.
            single_key(format!("{patroni_prefix}sync")),
            // A rejoin makes Patroni bootstrap the region again.
            single_key(format!("{patroni_prefix}initialize")),
            single_key(format!("{patroni_prefix}status")),
            single_key(format!("{patroni_prefix}history")),
            // Nodes adopt the settings of other regions.
            single_key(format!("{settings_prefix}current")),
            prefix(format!("{settings_prefix}history/")),
        ]);
    }
    roles
}

/// The users of a cluster.
pub fn etcd_users(topology: &Topology, passwords: &EtcdPasswords) -> Vec<EtcdUser> {
    let topology = &*topology.with_sharing_shards();
    let user = |name: &str, password: Option<&String>, roles| EtcdUser {
        name: name.to_owned(),
        password: password.cloned(),
        roles,
    };
    let mut users = vec![
        user(ROOT, Some(&passwords.root), vec![ROOT]),
        user(OPERATOR, None, vec![ROOT]),
    ];
    let is_global = matches!(topology.view, View::GlobalEtcd(_));
    if !is_global {
        users.push(user(
            &passwords.patroni_user(),
            Some(&passwords.patroni),
            vec!["patroni"],
        ));
    }
    if !is_global && topology.etcd_snapshots.is_some() {
        users.push(user(
            &crate::EtcdSnapshots::identity().to_string(),
            None,
            vec![ROOT],
        ));
    }
    // etcd treats the services of a host named `root` as the superuser anyway.
    for host in topology.hosts.iter().filter(|host| host.name.0 != ROOT) {
        let roles = etcd_roles_of(host, is_global);
        if !roles.is_empty() {
            users.push(user(&host.name.0, None, roles));
        }
    }
    users
}

fn etcd_roles_of(host: &Host, is_global: bool) -> Vec<&'static str> {
    let roles = match is_global {
        true => [("node", host.may_write()), ("reader", host.has(Role::Reader))],
        // Granted even before the topology enables nodes, because they could not start without access.
        false => [
            ("node", host.has(Role::Node)),
            ("fence", host.has(Role::Postgres)),
        ],
    };
    roles
        .into_iter()
        .filter_map(|(role, has)| has.then_some(role))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn covers(permission: &EtcdPermission, key: &str) -> bool {
        match permission.range_end.as_str() {
            "" => permission.key == key,
            end => permission.key.as_str() <= key && key < end,
        }
    }

    #[test]
    fn only_patroni_can_write_the_synchronous_standby_key() {
        let text = "name = \"c\"\n[[hosts]]\nname = \"h1\"\naddress = \"192.0.2.1\"\nroles = [\"etcd\", \"postgres\", \"node\"]\n[durability]\nmode = \"local\"\n";
        let topology: Topology = toml::from_str(text).unwrap();
        let writers_of = |key: &str| -> Vec<&str> {
            let roles = etcd_roles(&topology).into_iter();
            let may_write = |role: &EtcdRole| {
                role.permissions
                    .iter()
                    .any(|it| it.allows_writes && covers(it, key))
            };
            roles.filter(may_write).map(|role| role.name).collect()
        };
        assert_eq!(writers_of("/service/c/sync"), ["patroni"]);
        assert_eq!(writers_of("/service/c/leader"), ["node", "patroni"]);
        assert_eq!(writers_of("/shanraq/main/election/writer"), ["node"]);
        assert_eq!(writers_of("/shanraq/c/fence"), ["fence"]);
        for key in ["/shanraq/main/configuration/current", "/service/cc/sync"] {
            assert_eq!(writers_of(key), [""; 0], "{key}");
        }
    }

    #[test]
    fn patroni_user_name_changes_with_the_password() {
        let user = |password: &str| {
            let (root, patroni) = (String::new(), password.to_owned());
            EtcdPasswords { root, patroni }.patroni_user()
        };
        assert_eq!(user("one"), user("one"));
        assert_ne!(user("one"), user("other"));
    }
}
