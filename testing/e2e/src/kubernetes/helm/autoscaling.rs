//! Checks that KEDA runs the readers that the load or the planner asks for, and that the vertical autoscaler recommends
//! requests for every role.

use super::Release;
use crate::kubernetes::autoscalers::Autoscalers;
use crate::steady::Workload;
use crate::suite::{READ_CLIENTS, SETTLE_PERIOD};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::fs;
use std::time::Duration;
use tooling::process::capture;

/// The machine has no DNS, so KEDA finds the Service `$2` in a hosts file that only the machine's mount namespace sees.
const NAME_THE_SERVICE: &str = r#"
until address=$(kubectl --namespace "$1" get service "$2" --output 'jsonpath={.spec.clusterIP}'); do sleep 3; done
{ cat /etc/hosts; echo; echo "$address $2.$1.svc"; } > "$3" && mount --bind "$3" /etc/hosts"#;
/// The clients of each step of the ramp. Each reads about five times a second.
const RAMP_STEPS: [u16; 3] = [6, 15, 10];

/// Scales from three nodes to five under a heavy read load, and back when the load stops.
pub(super) fn follow_the_load(release: &Release) -> Result<()> {
    Autoscalers::install()?.start(release.machine)?;
    let values = json!({
        "autoscaling": { "enabled": true, "readsPerNode": 150 },
        "verticalAutoscaler": { "enabled": true },
    });
    install(release, values, "shanraq")?;
    wait_for_readers(release, 0)?;
    let mut writers = release.start_writers()?;
    let pods = ["node-0", "node-1", "node-2", "reader-0", "reader-1"];
    let nodes = pods.iter().map(|pod| release.service_address(pod));
    let nodes = nodes.collect::<Result<Vec<_>>>()?;
    let term = release.operator().term(&nodes[0])?;

    let mut readers = release.start_clients(READ_CLIENTS, Workload::Read)?;
    readers.report("reads from three nodes", SETTLE_PERIOD)?;
    wait_for_readers(release, 2)?;
    release.operator().wait_until_reads_balanced(&nodes)?;
    readers.report("scaled up by two readers", Duration::ZERO)?;
    writers.report("meanwhile", Duration::ZERO)?;
    readers.finish()?;

    speed_up_scale_down(release)?;
    wait_for_readers(release, 0)?;
    ensure!(
        release.operator().term(&nodes[0])? == term,
        "the writer has changed"
    );
    writers.report("scaled down after the reads stopped", SETTLE_PERIOD)?;
    writers.finish()?;
    print_recommendations(release)
}

/// Raises the load until the planner asks for two readers, and lowers it until none is left.
pub(super) fn follow_the_planner(release: &Release) -> Result<()> {
    Autoscalers::install_keda()?.start(release.machine)?;
    let planner = json!({
        "mode": "act",
        "interval_seconds": 3,
        "startup_seconds": 60,
        "scale_in_delay_seconds": 15,
        "scale_in_interval_seconds": 15,
    });
    // The three nodes carry 90 reads a second.
    let values = json!({ "autoscaling": { "enabled": true, "readsPerNode": 30, "planner": planner } });
    install(release, values, "node-0")?;
    release.unpack_keys()?;
    let mut writers = release.start_clients(1, Workload::Write)?;
    writers.report("baseline", SETTLE_PERIOD)?;
    let mut groups = Vec::new();
    for (readers, clients) in (0..).zip(RAMP_STEPS) {
        groups.push(release.start_clients(clients, Workload::Read)?);
        wait_for_readers(release, readers)?;
        groups[0].report(&format!("{readers} readers run"), SETTLE_PERIOD)?;
    }
    groups.drain(1..).try_for_each(|group| group.finish())?;
    for readers in [1, 0] {
        wait_for_readers(release, readers)?;
        groups[0].report(&format!("{readers} readers are left"), SETTLE_PERIOD)?;
    }
    writers.report("meanwhile", Duration::ZERO)?;
    groups
        .into_iter()
        .chain([writers])
        .try_for_each(|group| group.finish())
}

/// Installs three nodes and up to two readers. KEDA reads its metric from `service`.
fn install(release: &Release, mut values: Value, service: &str) -> Result<()> {
    let machine = release.machine;
    values["reader"] = json!({ "replicas": 2, "memoryMi": 512, "cpuMillicores": 10 });
    values["node"] = json!({ "memoryMi": 512, "cpuMillicores": 100 });
    let file = machine.folder().join("autoscaling-values.json");
    fs::write(&file, values.to_string())?;
    let mut shell = machine.command_with_kubectl("sh".as_ref());
    shell
        .args(["-c", NAME_THE_SERVICE, "sh", release.namespace, service])
        .arg(machine.folder().join("hosts"));
    machine.spawn("service-name", shell)?;
    release.helm(&format!("install --values={}", file.display()))
}

fn wait_for_readers(release: &Release, count: u64) -> Result<()> {
    release
        .machine
        .wait_until(&format!("{count} readers are ready"), || {
            let ready =
                release.kubectl("get statefulset reader --output=jsonpath={.status.readyReplicas}")?;
            ensure!(ready.parse::<u64>().unwrap_or(0) == count, "{ready:?} are ready");
            Ok(())
        })
}

/// Makes idle readers scale down at once, instead of after the usual ten minutes.
fn speed_up_scale_down(release: &Release) -> Result<()> {
    let scale_down = json!({
        "stabilizationWindowSeconds": 15,
        "policies": [{ "type": "Pods", "value": 1, "periodSeconds": 15 }],
    });
    let advanced = json!({ "horizontalPodAutoscalerConfig": { "behavior": { "scaleDown": scale_down } } });
    let patch = json!({ "spec": { "cooldownPeriod": 30, "advanced": advanced } });
    let mut command = release.kubectl_command("patch scaledobject reader --type=merge --patch");
    capture(command.arg(patch.to_string())).map(drop)
}

/// Fails if a role has no recommendation.
fn print_recommendations(release: &Release) -> Result<()> {
    for role in ["etcd", "postgres", "node", "reader"] {
        let text = release.kubectl(&format!("get verticalpodautoscaler {role} --output=json"))?;
        let autoscaler: Value = serde_json::from_str(&text)?;
        let containers = autoscaler["status"]["recommendation"]["containerRecommendations"].as_array();
        for container in containers.with_context(|| format!("there is no recommendation for {role}"))? {
            let (name, target) = (&container["containerName"], &container["target"]);
            println!("{name} of {role} should request {target}");
        }
    }
    Ok(())
}
