//! Renders the autoscaler objects. KEDA runs the readers that the planner asks for or, without a planner, those
//! that the read load needs. The Vertical Pod Autoscaler recommends resource requests.

use super::super::log_reader::planner_url;
use super::super::prometheus::monitor_key;
use super::super::tls::scheme;
use super::{labels, object};
use crate::address::host_port;
use crate::certificates::scaler_identity;
use crate::{Kubernetes, Role, Secrets, Topology};
use serde_json::{Map, Value, json};

/// The read rate of the whole cluster, which every node exports.
const READ_RATE_METRIC: &str = "shanraq_cluster_reads_per_second";
const DESIRED_READERS_METRIC: &str = "shanraq_autoscale_desired_readers";
/// A reader replays the whole journal before it serves, so it is kept for this many seconds after it was last
/// needed.
const SCALE_DOWN_DELAY_S: u32 = 600;
/// The minimum interval between the removal of two readers.
const SCALE_DOWN_INTERVAL_S: u32 = 300;
/// How often KEDA polls to decide whether to start the first reader.
const POLL_INTERVAL_S: u32 = 10;

/// The KEDA objects that scale the readers.
pub struct ReaderAutoscaler {
    /// KEDA's credentials.
    pub secret: Value,
    pub objects: [Value; 2],
}

/// Returns `None` if the number of readers is fixed.
pub fn reader_autoscaler(
    topology: &Topology,
    kubernetes: &Kubernetes,
    secrets: &Secrets,
) -> Option<ReaderAutoscaler> {
    let readers_min = topology.fixed_readers()?;
    let (set_name, readers) = topology.stateful_set(Role::Reader)?;
    let labels = labels(topology, Role::Reader.into());
    let name = format!("{set_name}-scaler");
    let credentials = credentials(topology, secrets);
    let secret_reference = |key: &String| json!({ "parameter": key, "name": name, "key": key });
    let references: Vec<Value> = credentials.keys().map(secret_reference).collect();
    let auth_modes = match credentials.contains_key("cert") {
        true => "bearer,tls",
        false => "bearer",
    };
    let mut spec = json!({
        "scaleTargetRef": { "kind": "StatefulSet", "name": set_name },
        "minReplicaCount": readers_min,
        "maxReplicaCount": readers.len(),
        "pollingInterval": POLL_INTERVAL_S,
        "cooldownPeriod": SCALE_DOWN_DELAY_S,
        "triggers": [{
            "name": "reads",
            "type": "metrics-api",
            "authenticationRef": { "name": name },
            "metadata": {
                "url": format!("{}://{}/metrics", scheme(topology), metrics_address(topology)?),
                "format": "prometheus",
                "valueLocation": READ_RATE_METRIC,
                "authMode": auth_modes,
            },
        }],
    });
    match topology.acting_policy() {
        Some(_) => follow_planner(&mut spec, set_name, &planner_url(topology)?),
        None => follow_load(&mut spec, set_name, topology, kubernetes.reads_per_node?.into()),
    }
    let keda_object = |kind, name: &str, spec| object("keda.sh/v1alpha1", kind, name, &labels, spec);
    Some(ReaderAutoscaler {
        secret: json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": { "name": name, "labels": labels },
            "stringData": credentials,
        }),
        objects: [
            keda_object(
                "TriggerAuthentication",
                &name,
                json!({ "secretTargetRef": references }),
            ),
            keda_object("ScaledObject", set_name, spec),
        ],
    })
}

/// Sizes the readers for the load that the nodes that may write cannot carry.
fn follow_load(spec: &mut Value, set_name: &str, topology: &Topology, reads_per_node: u64) {
    let writers_read_capacity = reads_per_node * topology.writer_candidates().count() as u64;
    spec["advanced"] = json!({
        "scalingModifiers": {
            "formula": format!("max(reads - {writers_read_capacity}.0, 0.0)"),
            "metricType": "AverageValue",
            "target": reads_per_node.to_string(),
        },
        "horizontalPodAutoscalerConfig": {
            "name": set_name,
            "behavior": { "scaleDown": {
                "stabilizationWindowSeconds": SCALE_DOWN_DELAY_S,
                "policies": [{ "type": "Pods", "value": 1, "periodSeconds": SCALE_DOWN_INTERVAL_S }],
            } },
        },
    });
}

/// Applies the planner's count without further delay, because the planner has its own. While the planner does not
/// answer, KEDA changes nothing.
fn follow_planner(spec: &mut Value, set_name: &str, planner_url: &str) {
    spec["cooldownPeriod"] = POLL_INTERVAL_S.into();
    let trigger = &mut spec["triggers"][0];
    (trigger["name"], trigger["metricType"]) = ("planner".into(), "AverageValue".into());
    trigger["metadata"]["url"] = format!("{planner_url}/metrics").into();
    trigger["metadata"]["valueLocation"] = DESIRED_READERS_METRIC.into();
    trigger["metadata"]["targetValue"] = "1".into();
    let behavior = json!({ "scaleDown": { "stabilizationWindowSeconds": 0 } });
    spec["advanced"] = json!({ "horizontalPodAutoscalerConfig": { "name": set_name, "behavior": behavior } });
}

/// A Vertical Pod Autoscaler in recommendation-only mode, because a pod that it evicted could be the primary.
pub fn vertical_autoscaler(topology: &Topology, set_name: &str, role: Role) -> Value {
    let spec = json!({
        "targetRef": { "apiVersion": "apps/v1", "kind": "StatefulSet", "name": set_name },
        "updatePolicy": { "updateMode": "Off" },
    });
    let labels = labels(topology, role.into());
    object(
        "autoscaling.k8s.io/v1",
        "VerticalPodAutoscaler",
        set_name,
        &labels,
        spec,
    )
}

/// The address to scrape: the client Service's IP if known, otherwise the first node. KEDA runs in another
/// namespace, and no certificate has the qualified Service name.
fn metrics_address(topology: &Topology) -> Option<String> {
    let service = topology
        .shared_address
        .map(|shared| (shared.address, topology.ports.balancer_api));
    let service = service.map(|address| std::net::SocketAddr::from(address).to_string());
    service.or_else(|| {
        Some(host_port(
            topology.writer_candidates().next()?,
            topology.ports.node,
        ))
    })
}

/// Credentials under KEDA's parameter names. KEDA uses a custom CA only together with a client certificate.
pub fn credentials(topology: &Topology, secrets: &Secrets) -> Map<String, Value> {
    let mut parameters = Map::from_iter([("token".to_owned(), monitor_key(secrets).into())]);
    let certificates = secrets
        .certificates
        .as_ref()
        .filter(|_| scheme(topology) == "https");
    if let Some(certificates) = certificates
        && let Some(pair) = certificates.pairs.get(&scaler_identity())
    {
        let texts = [
            ("ca", &certificates.ca_bundle),
            ("cert", &pair.certificate),
            ("key", &pair.key),
        ];
        parameters.extend(texts.map(|(name, text)| (name.to_owned(), text.as_str().into())));
    }
    parameters
}
