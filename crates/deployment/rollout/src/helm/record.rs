//! What the setup job records about a cluster, and which releases that rules out. Performs no I/O.

use super::Release;
use super::keys::Entries;
use super::operations::OperationState;
use crate::ClusterError;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;
use topology::{Role, chart};

/// The record's entry in the Secret with the keys.
const ENTRY: &str = "record.json";

/// The versions that a binary supports, or that a cluster has reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Versions {
    pub rules: u32,
    pub journal_schema: u32,
    pub projection_schema: u32,
}

/// An older binary reads this during a rollback, so unknown fields are ignored.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Record {
    /// The address of each pod's Service. etcd's data contains those of its members.
    pub addresses: BTreeMap<String, IpAddr>,
    pub etcd_pods: usize,
    pub postgres_pods: usize,
    pub shards: super::shard_record::ShardRecord,
    /// The revision of the last release that was rolled out completely, and its image.
    pub completed_revision: String,
    pub completed_image: String,
    pub versions: Versions,
    /// The text of `cluster.toml`, for operators' commands.
    pub topology_file: String,
    pub operations: OperationState,
    /// The result of [`super::sites::layout`].
    pub site_layout: String,
    /// The id under which this site last joined the global etcd as a replacement.
    pub global_member: Option<u64>,
    /// The volume templates of the last release whose StatefulSets were applied.
    pub volumes: super::volumes::Volumes,
}

impl Record {
    /// Removes the record from the entries. A new cluster has an empty one.
    pub fn take(entries: &mut Entries) -> Result<Self, ClusterError> {
        let parsed = entries
            .0
            .remove(ENTRY)
            .map(|bytes| serde_json::from_slice(&bytes))
            .transpose();
        let parsed = parsed.map_err(|error| ClusterError::damaged(ENTRY.as_ref(), error.to_string()))?;
        Ok(parsed.unwrap_or_default())
    }

    pub fn put(&self, entries: &mut Entries) {
        entries.0.insert(
            ENTRY.to_owned(),
            serde_json::to_vec(self).expect("a record is JSON"),
        );
    }

    /// Fails if the release cannot run this cluster.
    pub fn admit(&self, release: &Release) -> Result<(), ClusterError> {
        super::sites::admit(self, &release.topology)?;
        self.shards.admit(release.topology.shard_count())?;
        self.refusal(release)
            .or_else(|| self.operations.refusal(&release.operations, &release.topology))
            .map_or(Ok(()), |reason| Err(ClusterError::Refused(reason)))
    }

    fn refusal(&self, release: &Release) -> Option<String> {
        let (reached, supported, image) = (self.versions, release.supported, release.image());
        let has_projection = release.topology.projection;
        for (what, reached, supported, is_used) in [
            ("the ledger's rules", reached.rules, supported.rules, true),
            (
                "the journal's schema",
                reached.journal_schema,
                supported.journal_schema,
                true,
            ),
            (
                "the projection's schema",
                reached.projection_schema,
                supported.projection_schema,
                has_projection,
            ),
        ] {
            if is_used && reached > supported {
                return Some(format!(
                    "the cluster uses version {reached} of {what}, but {image} supports only {supported}; use a newer image"
                ));
            }
        }
        // The first writer of a stopped cluster activates the floor by itself.
        let active = reached.rules.max(release.rules_floor);
        if let Some(wanted) = release.rules_version.filter(|wanted| *wanted > active) {
            if wanted != supported.rules {
                return Some(format!(
                    "rulesVersion: {image} can activate only version {}",
                    supported.rules
                ));
            }
            if reached.rules > 0 && self.completed_image != image {
                return Some(format!(
                    "rulesVersion: upgrade to {image} first, and activate its rules in a later upgrade"
                ));
            }
        }
        // Until the first release is complete, the user may still correct the sizes.
        let is_running = reached.journal_schema > 0;
        chart::resize_refusal(
            &release.topology.release_site(),
            self.etcd_pods,
            self.postgres_pods,
        )
        .or_else(|| chart::postgres_refusal(&release.topology, &self.topology_file))
        .or_else(|| {
            let previous = release.operations.previous_key_store.as_deref();
            chart::key_store_refusal(&release.topology, &self.topology_file, previous)
        })
        .or_else(|| {
            chart::connections_refusal(&release.topology, &self.topology_file)
                .filter(|_| !release.operations.states_connections)
        })
        .filter(|_| is_running)
    }

    pub fn note_sizes(&mut self, release: &Release) {
        let site = release.topology.release_site();
        self.site_layout = super::sites::layout(&release.topology);
        self.volumes.clone_from(&release.volumes);
        self.etcd_pods = site.hosts_with(Role::Etcd).count();
        self.postgres_pods = site.hosts_with(Role::Postgres).count();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const VERSIONS: Versions = Versions {
        rules: 5,
        journal_schema: 2,
        projection_schema: 3,
    };

    fn release(image: &str, etcd_pods: usize, postgres_pods: usize, supported: Versions) -> Release {
        let pods = [("etcd", etcd_pods), ("postgres", postgres_pods), ("node", 3)].into_iter();
        let hosts = pods.flat_map(|(role, count)| {
            (0..count).map(move |number| json!({ "name": format!("{role}-{number}"), "roles": [role], "memory_mb": 512, "disk_gb": 8 }))
        });
        let fields = json!({ "name": "shanraq", "kubernetes": { "image": image }, "hosts": hosts.collect::<Vec<_>>() });
        Release {
            topology: chart::parse(&fields.to_string()).unwrap(),
            supported,
            rules_floor: 4,
            rules_version: None,
            accepts_changes: false,
            vault: None,
            operations: crate::helm::Operations::default(),
            volumes: BTreeMap::new(),
        }
    }

    fn running_cluster() -> Record {
        let mut record = Record {
            versions: VERSIONS,
            completed_image: "shanraq:1".to_owned(),
            ..Record::default()
        };
        record.note_sizes(&release("shanraq:1", 3, 5, VERSIONS));
        record
    }

    #[test]
    fn binary_older_than_the_rules_or_the_schema_is_refused() {
        let refusal = |supported| running_cluster().refusal(&release("shanraq:0", 3, 5, supported));
        assert_eq!(refusal(VERSIONS), None);
        assert!(
            refusal(Versions { rules: 4, ..VERSIONS })
                .unwrap()
                .contains("version 5 of the ledger's rules")
        );
        assert!(
            refusal(Versions {
                journal_schema: 1,
                ..VERSIONS
            })
            .unwrap()
            .contains("journal's schema")
        );
    }

    #[test]
    fn rules_are_activated_only_after_the_upgrade_to_their_binary() {
        let activating = |version| Release {
            rules_version: Some(version),
            ..release("shanraq:2", 3, 5, Versions { rules: 6, ..VERSIONS })
        };
        let mut record = running_cluster();
        assert_eq!(record.refusal(&activating(5)), None);
        assert!(
            record
                .refusal(&activating(6))
                .unwrap()
                .contains("in a later upgrade")
        );
        record.completed_image = "shanraq:2".to_owned();
        assert_eq!(record.refusal(&activating(6)), None);
        assert!(record.refusal(&activating(7)).unwrap().contains("only version 6"));
    }

    #[test]
    fn image_with_another_major_version_of_postgresql_is_refused() {
        let mut next = release("shanraq:2", 3, 5, VERSIONS);
        let mut record = running_cluster();
        record.topology_file = chart::topology_file(&next.topology);
        assert_eq!(record.refusal(&next), None);
        next.topology.programs.postgres_directory = topology::postgres_version::debian_directory(18);
        assert!(record.refusal(&next).unwrap().contains("major version"));
    }

    #[test]
    fn etcd_keeps_its_size_and_postgresql_shrinks_by_one_pod() {
        let refusal =
            |etcd, postgres| running_cluster().refusal(&release("shanraq:1", etcd, postgres, VERSIONS));
        assert!(refusal(5, 5).unwrap().contains("cannot change"));
        assert!(refusal(3, 3).unwrap().contains("from 5 pods to 3"));
        assert_eq!(refusal(3, 4), None);
        assert_eq!(
            Record::default().refusal(&release("shanraq:1", 5, 3, VERSIONS)),
            None
        );
    }

    #[test]
    fn key_store_changes_only_if_the_previous_one_is_named() {
        let store = |location: &str| topology::Privacy {
            key_store: location.to_owned(),
            ..topology::Privacy::default()
        };
        let mut next = release("shanraq:1", 3, 5, VERSIONS);
        let mut record = running_cluster();
        next.topology.privacy = Some(store("first"));
        assert_eq!(record.refusal(&next), None);
        record.topology_file = chart::topology_file(&next.topology);
        assert_eq!(record.refusal(&next), None);
        for privacy in [None, Some(store("second"))] {
            next.topology.privacy = privacy;
            for previous in [None, Some("first"), Some("second")] {
                next.operations.previous_key_store = previous.map(str::to_owned);
                assert_eq!(record.refusal(&next).is_none(), previous == Some("first"));
            }
        }
    }

    #[test]
    fn running_postgresql_gets_more_connections_only_from_the_operator() {
        let mut next = release("shanraq:1", 3, 5, VERSIONS);
        next.topology.limits.postgres_connections = Some(250);
        assert_eq!(Record::default().refusal(&next), None);
        assert!(running_cluster().refusal(&next).unwrap().starts_with("shards:"));
        next.operations.states_connections = true;
        assert_eq!(running_cluster().refusal(&next), None);
    }
}
