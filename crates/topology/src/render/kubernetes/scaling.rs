//! What has Kubernetes' autoscalers look at the pods: KEDA starts readers while there is much to read, and the vertical one says what pods should
//! ask for. Owns: the figure that counts, and how slowly readers go.

use super::super::prometheus::monitor_key;
use super::super::tls::scheme;
use super::{labels, object};
use crate::address::at;
use crate::certificates::scaler;
use crate::{Kubernetes, Role, Secrets, Topology};
use serde_json::{Map, Value, json};

/// Of all nodes together; each of them knows it.
const READS: &str = "shanraq_cluster_reads_per_second";
/// A reader has read the whole journal before it serves, so it stays for so long after it was needed last, in seconds.
const STAYS_S: u32 = 600;
/// Between two readers that go.
const APART_S: u32 = 300;
/// How often it is asked whether there is work for a first reader.
const ASKS_S: u32 = 10;

/// Readers that come and go.
pub struct ByLoad {
    /// By which KEDA is let in.
    pub secret: Value,
    pub objects: [Value; 2],
}

/// None where their number is fixed.
pub fn by_load(topology: &Topology, kubernetes: &Kubernetes, secrets: &Secrets) -> Option<ByLoad> {
    let each = u64::from(kubernetes.reads_per_node?);
    let (set, readers) = topology.pods(Role::Reader)?;
    let labels = labels(topology, Role::Reader.into());
    let name = format!("{set}-scaler");
    let credentials = credentials(topology, secrets);
    let refer = |key: &String| json!({ "parameter": key, "name": name, "key": key });
    let references: Vec<Value> = credentials.keys().map(refer).collect();
    let modes = match credentials.contains_key("cert") {
        true => "bearer,tls",
        false => "bearer",
    };
    let without_readers = each * topology.writers().count() as u64;
    let spec = json!({
        "scaleTargetRef": { "kind": "StatefulSet", "name": set },
        "minReplicaCount": kubernetes.readers_min,
        "maxReplicaCount": readers.len(),
        "pollingInterval": ASKS_S,
        "cooldownPeriod": STAYS_S,
        "triggers": [{
            "name": "reads",
            "type": "metrics-api",
            "authenticationRef": { "name": name },
            "metadata": {
                "url": format!("{}://{}/metrics", scheme(topology), nodes(topology)?),
                "format": "prometheus",
                "valueLocation": READS,
                "authMode": modes,
            },
        }],
        "advanced": {
            "scalingModifiers": {
                "formula": format!("max(reads - {without_readers}.0, 0.0)"),
                "metricType": "AverageValue",
                "target": each.to_string(),
            },
            "horizontalPodAutoscalerConfig": {
                "name": set,
                "behavior": { "scaleDown": {
                    "stabilizationWindowSeconds": STAYS_S,
                    "policies": [{ "type": "Pods", "value": 1, "periodSeconds": APART_S }],
                } },
            },
        },
    });
    let of_keda = |kind, name: &str, spec| object("keda.sh/v1alpha1", kind, name, &labels, spec);
    Some(ByLoad {
        secret: json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": { "name": name, "labels": labels },
            "stringData": credentials,
        }),
        objects: [
            of_keda(
                "TriggerAuthentication",
                &name,
                json!({ "secretTargetRef": references }),
            ),
            of_keda("ScaledObject", set, spec),
        ],
    })
}

/// Has it say what a set's containers should ask for, and change nothing: a pod that it ends could be the primary.
pub fn recommendation(topology: &Topology, set: &str, role: Role) -> Value {
    let spec = json!({
        "targetRef": { "apiVersion": "apps/v1", "kind": "StatefulSet", "name": set },
        "updatePolicy": { "updateMode": "Off" },
    });
    let labels = labels(topology, role.into());
    object(
        "autoscaling.k8s.io/v1",
        "VerticalPodAutoscaler",
        set,
        &labels,
        spec,
    )
}

/// The service of all, where its address is known; KEDA is in another namespace, whose name for it no certificate has.
fn nodes(topology: &Topology) -> Option<String> {
    let all = topology
        .shared_address
        .map(|shared| (shared.address, topology.ports.balancer_api));
    let all = all.map(|place| std::net::SocketAddr::from(place).to_string());
    all.or_else(|| Some(at(topology.writers().next()?, topology.ports.node)))
}

/// By KEDA's names. It believes an authority only where it has a certificate of its own.
fn credentials(topology: &Topology, secrets: &Secrets) -> Map<String, Value> {
    let mut all = Map::from_iter([("token".to_owned(), monitor_key(secrets).into())]);
    let certificates = secrets
        .certificates
        .as_ref()
        .filter(|_| scheme(topology) == "https");
    if let Some(certificates) = certificates
        && let Some(pair) = certificates.pairs.get(&scaler())
    {
        let texts = [
            ("ca", &certificates.authorities),
            ("cert", &pair.certificate),
            ("key", &pair.key),
        ];
        all.extend(texts.map(|(name, text)| (name.to_owned(), text.as_str().into())));
    }
    all
}
