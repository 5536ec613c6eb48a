//! Creates and updates the Kubernetes objects that belong to the setup job instead of Helm.

use super::api::{
    Api, CLAIMS, CONFIG_MAPS, JOBS, LEASES, PODS, PROMETHEUS_RULES, Resource, SECRETS, SERVICES,
};
use super::keys::Entries;
use super::{pod_secrets, quantity};
use crate::ClusterError;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::net::IpAddr;
use topology::{Host, PodFiles, Secrets, Topology, chart};

/// The Secret that stores the secrets directory and the record.
pub const KEYS: &str = "shanraq-keys";
/// Marks a volume claim whose data depends on those keys.
const HAS_KEYS_ANNOTATION: &str = "shanraq/has-keys";

/// Takes the lock of the setup jobs, or returns the pod that holds it. A pod holds it until it stops running.
pub fn try_lock(api: &Api, own_pod: &str) -> Result<Result<(), String>, ClusterError> {
    let name = "shanraq-setup";
    let lease = api.modify(LEASES, name, |lease| {
        if let Some(holder) = lease["spec"]["holderIdentity"].as_str()
            && api.get(PODS, holder)?.is_some_and(|pod| {
                !["Succeeded", "Failed"]
                    .map(Value::from)
                    .contains(&pod["status"]["phase"])
            })
        {
            return Ok(());
        }
        lease["metadata"]["name"] = name.into();
        lease["spec"]["holderIdentity"] = own_pod.into();
        Ok(())
    })?;
    let holder = &lease["spec"]["holderIdentity"];
    Ok((holder == own_pod)
        .then_some(())
        .ok_or_else(|| format!("the pod {holder} is still changing the cluster")))
}

/// Has Kubernetes delete the setup jobs of other revisions once they have ended. Without pruning, a revert would
/// otherwise find its job complete, and change no pod.
pub fn expire_other_jobs(api: &Api, jobs: &[Value], revision: &str) -> Result<(), ClusterError> {
    let is_other = |name: &&str| {
        name.strip_prefix("shanraq-setup-")
            .is_some_and(|it| it != revision)
    };
    for name in jobs.iter().map(name_of).filter(is_other) {
        let expired = api.modify(JOBS, name, |job| {
            if !job.is_null() {
                job["spec"]["ttlSecondsAfterFinished"] = 0.into();
            }
            Ok(())
        });
        // Helm deletes the previous job at about this time.
        if expired.is_err() && api.get(JOBS, name)?.is_some() {
            return expired.map(drop);
        }
    }
    Ok(())
}

/// Creates a pod's Service, and returns its address. A Service that was deleted gets its `previous` address again.
pub fn ensure_service(
    api: &Api,
    topology: &Topology,
    host: &Host,
    previous: Option<IpAddr>,
) -> Result<IpAddr, ClusterError> {
    let spec = chart::service_spec(topology, host);
    let service = api.modify(SERVICES, &host.name.0, |service| {
        if service.is_null() {
            *service = json!({ "metadata": metadata(&host.name.0, None), "spec": spec });
            service["spec"]["clusterIP"] = json!(previous);
        }
        service["spec"]["ports"] = spec["ports"].clone();
        Ok(())
    })?;
    match service_address(&service)? {
        address if previous.is_none_or(|previous| previous == address) => Ok(address),
        _ => Err(ClusterError::Refused(format!(
            "the Service {} has a new address; delete it, and upgrade again",
            host.name
        ))),
    }
}

pub fn service_address(service: &Value) -> Result<IpAddr, ClusterError> {
    let address = service["spec"]["clusterIP"]
        .as_str()
        .and_then(|it| it.parse().ok());
    address.ok_or_else(|| {
        ClusterError::Refused(format!(
            "the Service {} has no address",
            service["metadata"]["name"]
        ))
    })
}

/// Fails if a volume was written with keys, which new ones would not match.
pub fn require_no_volumes(api: &Api) -> Result<(), ClusterError> {
    let claims = api.list(CLAIMS)?;
    match claims
        .iter()
        .find(|it| it["metadata"]["annotations"][HAS_KEYS_ANNOTATION].is_string())
    {
        None => Ok(()),
        Some(claim) => Err(ClusterError::Refused(format!(
            "the Secret {KEYS} is missing, but the volume claim {} belongs to an existing cluster. Restore the Secret \
             from your copy; new keys could not read the ledger",
            claim["metadata"]["name"]
        ))),
    }
}

/// Whether a pod has the volume claim that an earlier job marked.
pub fn has_marked_claim(api: &Api, host: &Host) -> Result<bool, ClusterError> {
    let claim = api.get(CLAIMS, &format!("data-{}", host.name))?;
    Ok(claim.is_some_and(|it| it["metadata"]["annotations"][HAS_KEYS_ANNOTATION].is_string()))
}

/// Marks the pods' volume claims, and expands those that are smaller than the topology says.
pub fn update_claims(api: &Api, topology: &Topology) -> Result<(), ClusterError> {
    for (host, disk_gb) in topology
        .hosts
        .iter()
        .filter_map(|host| Some((host, host.disk_gb?)))
    {
        api.modify(CLAIMS, &format!("data-{}", host.name), |claim| {
            // A reader that has never run has no claim.
            if claim.is_null() {
                return Ok(());
            }
            claim["metadata"]["annotations"][HAS_KEYS_ANNOTATION] = "true".into();
            let is_bound = claim["status"]["phase"] == "Bound";
            let size = &mut claim["spec"]["resources"]["requests"]["storage"];
            let size_bytes = size.as_str().and_then(quantity::bytes);
            let size_bytes = size_bytes.ok_or_else(|| {
                ClusterError::Refused(format!(
                    "the volume claim of {} has the unknown size {size}",
                    host.name
                ))
            })?;
            if is_bound && size_bytes < disk_gb as f64 * quantity::GIB {
                *size = format!("{disk_gb}Gi").into();
            }
            Ok(())
        })?;
    }
    Ok(())
}

/// Stores the keys. The Secret has no owner, so that it outlives the release.
pub fn store_keys(api: &Api, entries: &Entries) -> Result<(), ClusterError> {
    put(api, SECRETS, metadata(KEYS, None), "data", &entries.to_data())
}

/// Fails if the pods cannot change from their stored Secrets to these.
pub fn require_compatible_secrets(
    api: &Api,
    desired: &[Value],
    is_changing_passwords: bool,
) -> Result<(), ClusterError> {
    let deployed = desired.iter().map(|secret| api.get(SECRETS, name_of(secret)));
    let deployed: Vec<Value> = deployed.filter_map(Result::transpose).collect::<Result<_, _>>()?;
    pod_secrets::require_compatible(&deployed, desired, is_changing_passwords)
}

/// Stores the pods' files, and returns their digest for each pod. Each Secret is deleted with its StatefulSet.
pub fn store_pod_files(
    api: &Api,
    secrets: &[Value],
    sets: &[Value],
) -> Result<BTreeMap<String, String>, ClusterError> {
    let mut digests = BTreeMap::new();
    for secret in secrets {
        let name = name_of(secret);
        put(
            api,
            SECRETS,
            metadata(name, find(sets, name)),
            "data",
            &secret["data"],
        )?;
        let pods = Entries::from_secret(secret).0.into_iter();
        digests.extend(pods.map(|(pod, files)| (pod, PodFiles::digest(&files))));
    }
    Ok(digests)
}

/// Publishes the CA for clients, and the credentials for reading metrics.
pub fn publish_credentials(
    api: &Api,
    topology: &Topology,
    secrets: &Secrets,
    sets: &[Value],
) -> Result<(), ClusterError> {
    let owner = find_component(sets, "node");
    let ca_bundle = secrets.certificates.as_ref().map(|it| &it.ca_bundle);
    put(
        api,
        CONFIG_MAPS,
        metadata("shanraq-ca", owner),
        "data",
        &json!({ "ca.crt": ca_bundle }),
    )?;
    let credentials = chart::metrics_credentials(topology, secrets);
    put(
        api,
        SECRETS,
        metadata("shanraq-metrics", owner),
        "stringData",
        &credentials,
    )
}

/// Publishes the rules for the Prometheus Operator. They are deleted with the monitors.
pub fn publish_rules(
    api: &Api,
    topology: &Topology,
    sets: &[Value],
    labels: &Map<String, Value>,
) -> Result<(), ClusterError> {
    let Some(mut rule) = chart::prometheus_rule(&topology.release_site()) else {
        return Ok(());
    };
    rule["metadata"] = metadata(&topology.name, find_component(sets, "monitor"));
    rule["metadata"]["labels"]
        .as_object_mut()
        .expect("there are labels")
        .extend(labels.clone());
    // The Prometheus Operator may not watch this namespace's Secrets, but it reads them again when a rule changes.
    let credentials = api.get(SECRETS, "shanraq-metrics")?.unwrap_or_default();
    let digest = PodFiles::digest(credentials["data"].to_string().as_bytes());
    rule["metadata"]["annotations"]["shanraq/credentials"] = digest.into();
    api.modify(PROMETHEUS_RULES, &topology.name, |stored| {
        let version = stored["metadata"]["resourceVersion"].clone();
        *stored = rule.clone();
        stored["metadata"]["resourceVersion"] = version;
        Ok(())
    })
    .map(drop)
}

/// Sets one field of an object, and keeps the labels and annotations that others have added.
fn put(
    api: &Api,
    resource: Resource,
    metadata: Value,
    field: &str,
    value: &Value,
) -> Result<(), ClusterError> {
    let name = metadata["name"].as_str().unwrap_or_default();
    let stored = api.modify(resource, name, |object| {
        if object.is_null() {
            object["metadata"] = metadata.clone();
        } else if object["metadata"]["labels"]["app.kubernetes.io/name"] != "shanraq" {
            return Err(ClusterError::Refused(format!(
                "{name} exists, and lacks the label app.kubernetes.io/name=shanraq"
            )));
        } else if let Some(owners) = metadata.get("ownerReferences") {
            object["metadata"]["ownerReferences"] = owners.clone();
        }
        object[field] = value.clone();
        Ok(())
    });
    stored.map(drop)
}

/// There is no `app.kubernetes.io/instance` label, by which Argo CD would find and prune the object.
pub fn metadata(name: &str, owner: Option<&Value>) -> Value {
    let mut metadata = json!({ "name": name, "labels": { "app.kubernetes.io/name": "shanraq" } });
    if let Some(set) = owner {
        let uid = &set["metadata"]["uid"];
        metadata["ownerReferences"] =
            json!([{ "apiVersion": "apps/v1", "kind": "StatefulSet", "name": name_of(set), "uid": uid }]);
    }
    metadata
}

fn find<'a>(objects: &'a [Value], name: &str) -> Option<&'a Value> {
    objects.iter().find(|object| name_of(object) == name)
}

fn find_component<'a>(sets: &'a [Value], component: &str) -> Option<&'a Value> {
    sets.iter()
        .find(|set| set["metadata"]["labels"]["app.kubernetes.io/component"] == component)
}

pub fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}
