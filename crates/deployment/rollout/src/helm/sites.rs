//! What the releases of a cluster's sites share. See docs/design/deployment.md.

use super::keys::Entries;
use super::record::Record;
use crate::ClusterError;
use crate::health_check::HealthChecker;
use crate::rejoin::replace_etcd_member;
use serde_json::{Value, json};
use std::path::Path;
use topology::{Host, KEYS_FILE, RegionKind, Role, Secrets, Topology};

/// The entry that names the site for which a Secret was made.
pub const SITE_ENTRY: &str = "site";
/// The entry with the id under which that site must join the global etcd.
pub const MEMBER_ENTRY: &str = "global-etcd-member";

/// The Secret with which a release at `site` joins the cluster of a topology file. With `replaces_member`, the global
/// etcd first replaces that site's member.
///
/// # Errors
/// The site is unknown, the secrets are missing, or the member cannot be replaced.
pub fn share(topology_file: &Path, site: &str, replaces_member: bool) -> Result<Value, ClusterError> {
    let topology = Topology::read(topology_file)?;
    let secrets_dir = Secrets::directory_for(topology_file);
    let region = topology.region(site)?;
    let member = topology
        .hosts_in(site)
        .find(|it| it.has(Role::GlobalEtcd) && topology.is_pod(it));
    let member =
        member.ok_or_else(|| ClusterError::Refused(format!("{site} is not a site of the Helm chart")))?;
    if !secrets_dir.join(KEYS_FILE).exists() {
        return Err(ClusterError::damaged(&secrets_dir, "the data keys are missing"));
    }
    let mut entries = match region.kind {
        RegionKind::Witness => Entries::read(&secrets_dir.join("pki/issued/etcd").join(&member.name.0))?,
        RegionKind::Full | RegionKind::Edge => Entries::read(&secrets_dir)?,
    };
    entries.remove_public_certificate();
    entries.0.remove(MEMBER_ENTRY);
    entries.0.insert(SITE_ENTRY.to_owned(), site.as_bytes().to_vec());
    if let Some(global) = topology.global_etcd().filter(|_| replaces_member) {
        let down = members_down(&topology, &secrets_dir)?;
        if down != [member.name.0.as_str()] {
            return Err(ClusterError::Refused(format!(
                "--replace-member: {} must be the only member that is down, but these are: {down:?}",
                member.name
            )));
        }
        let id = replace_etcd_member(&global, &secrets_dir, member)?;
        entries
            .0
            .insert(MEMBER_ENTRY.to_owned(), id.to_string().into_bytes());
    }
    let metadata = super::objects::metadata("shanraq-site", None);
    Ok(json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": entries.to_data() }))
}

/// The names of the global etcd's members that do not serve.
pub fn members_down(topology: &Topology, secrets_dir: &Path) -> Result<Vec<String>, ClusterError> {
    let (checker, tls) = HealthChecker::open(topology, secrets_dir)?;
    let is_down = |host: &&Host| {
        !checker
            .endpoint(host, topology.ports.global_etcd_client, &tls)
            .has_quorum()
    };
    let down = topology.hosts_with(Role::GlobalEtcd).filter(is_down);
    Ok(down.map(|host| host.name.0.clone()).collect())
}

pub fn is_witness(topology: &Topology) -> bool {
    topology
        .release_region()
        .is_some_and(|it| it.kind == RegionKind::Witness)
}

/// Describes what the pods' names and addresses derive from. Empty without regions.
pub fn layout(topology: &Topology) -> String {
    let Some(own) = topology.release_region() else {
        return String::new();
    };
    let sites = topology.regions.iter().zip(topology.hosts_with(Role::GlobalEtcd));
    let sites: Vec<String> = sites
        .map(|(site, member)| format!("{} ({}, {})", site.name, site.kind.as_str(), member.address))
        .collect();
    format!("{} of {}", own.name, sites.join(", "))
}

/// Fails if a release would give an existing cluster's pods other names, and thus empty volumes, or other addresses.
pub fn admit(record: &Record, topology: &Topology) -> Result<(), ClusterError> {
    let is_new = record.topology_file.is_empty() && record.site_layout.is_empty();
    if is_new || record.site_layout == layout(topology) {
        return Ok(());
    }
    Err(ClusterError::Refused(match record.site_layout.as_str() {
        "" => "regions: cannot be added to an existing release".to_owned(),
        recorded => format!("regions.own, regions.sites: cannot change; this release is {recorded}"),
    }))
}

/// Makes a site that got its keys from another one start as a copy. It then never begins a second ledger, even if
/// the values name it first.
pub fn choose_initial_home(topology: &mut Topology, secrets_dir: &Path) -> Result<(), ClusterError> {
    let own = topology
        .release_region()
        .map(|it| it.name.clone())
        .unwrap_or_default();
    let is_first = topology.full_regions().next().is_some_and(|it| it.name == own);
    match std::fs::read_to_string(secrets_dir.join(SITE_ENTRY)).ok() {
        Some(site) if site == own => topology.regions.sort_by_key(|it| it.name == own),
        None if is_first => {}
        _ => {
            return Err(ClusterError::Refused(format!(
                "secrets.initial: must name the Secret from `shanraq cluster helm share {own}`"
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::SystemTime;
    use topology::{PodFiles, chart};

    fn release_at(own: &str) -> Topology {
        let mut hosts = Vec::new();
        for (site, count) in [("east", 4), ("west", 4), ("third", 1)] {
            for role in ["global-etcd", "etcd", "postgres", "node"]
                .into_iter()
                .take(count)
            {
                let name = format!("{site}-{role}-0");
                hosts.push(
                    json!({ "name": name, "region": site, "roles": [role], "memory_mb": 512, "disk_gb": 8 }),
                );
            }
        }
        let fields = json!({
            "name": "shanraq",
            "durability": { "mode": "local" },
            "archive": { "url": "s3://bank/main", "endpoint": "https://127.0.0.1:9000" },
            "kubernetes": { "image": "shanraq:1", "archive_secret": "archive", "site": own },
            "regions": [{ "name": "east" }, { "name": "west" }, { "name": "third", "kind": "witness" }],
            "hosts": hosts,
        });
        chart::parse(&fields.to_string()).unwrap()
    }

    #[test]
    fn shared_keys_make_a_copy_and_the_witness_gets_only_its_certificate() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let mut east = release_at("east");
        let (secrets, _) = Secrets::open_for(&mut east, &path("secrets"), SystemTime::now()).unwrap();
        std::fs::write(path("cluster.toml"), chart::topology_file(&east)).unwrap();
        for site in ["east", "west", "third"] {
            let secret = share(&path("cluster.toml"), site, false).unwrap();
            Entries::from_secret(&secret).write(&path(site)).unwrap();
        }
        let starts_as_copy = |site: &str, keys: &str| {
            let mut release = release_at(site);
            choose_initial_home(&mut release, &path(keys)).ok()?;
            let sets = chart::pod_secrets(&release, &secrets);
            assert_eq!(sets.len(), 4);
            let pod = sets
                .iter()
                .find_map(|it| PodFiles::from_secret(it, &format!("{site}-postgres-0")));
            Some(
                pod.unwrap()
                    .files
                    .iter()
                    .any(|it| it.text.contains("standby_cluster:")),
            )
        };
        assert_eq!(starts_as_copy("east", "secrets"), Some(false));
        assert_eq!(starts_as_copy("east", "east"), Some(true));
        assert_eq!(starts_as_copy("west", "west"), Some(true));
        assert_eq!(starts_as_copy("west", "secrets"), None);
        assert_eq!(starts_as_copy("west", "third"), None);

        let names: Vec<String> = Entries::read(&path("third")).unwrap().0.into_keys().collect();
        assert_eq!(
            names,
            [
                "authorities.pem",
                "certificate.pem",
                "key.pem",
                "revoked.pem",
                "site"
            ]
        );
        let witness = release_at("third");
        let own = chart::WitnessSecrets::open(witness.hosts.last().unwrap(), &path("third")).unwrap();
        assert_eq!(
            chart::pod_secrets(&witness, &own.secrets),
            chart::pod_secrets(&witness, &secrets)
        );
    }

    #[test]
    fn release_keeps_its_site() {
        let east = release_at("east");
        let mut record = Record::default();
        assert!(admit(&record, &east).is_ok());
        record.topology_file = chart::topology_file(&east);
        assert!(admit(&record, &east).is_err());
        record.site_layout = layout(&east);
        assert!(admit(&record, &east).is_ok());
        assert!(admit(&record, &release_at("west")).is_err());
        assert!(admit(&record, &crate::helm::adoption::tests::chart_topology()).is_err());
    }
}
