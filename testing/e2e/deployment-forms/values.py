"""Tests what the Helm chart renders, and how it treats mistaken values. Usage: values.py HELM, from the repository's root."""

import json
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import yaml

CHART = "deploy/helm/shanraq"
REFUSED = {
    "keyProvider.vault.auth=kubernetes,keyProvider.vault.role=ledger": "keyProvider.vault.address",
    "logs.url=": "logs.url",
    "logs.url=http://127.0.0.1:9200": "url",
    "logs.secret=": "logs.secret",
    "logs.login=false,logs.privateCa=false": "logs.secret",
    "networkPolicy.clients[0].namespaceSelector.matchLabel.a=b": "matchLabel",
    "networkPolicy.operators[0].ipBlock.cidr=192.0.2.0/24,networkPolicy.operators[0].ipBlock.exept=a": "exept",
    "projection.replicas=0": "projection.replicas",
    "projectionServer.hosts=null": "projectionServer.hosts",
    "projectionServer.hosts[0]=localhost": "hosts",
    "projectionServer.owner=,projectionServer.partitionSeconds=120": "projectionServer.partitionSeconds",
    "projectionServer.secret=": "projectionServer.secret",
    "restore.secret=recovery,restore.at=2026-02-31T14:03:07Z": "restore.at",
    "rollout.renewalSchedule=nightly": "rollout.renewalSchedule",
    "rollout.renewalSchedule=3 24 * * *": "rollout.renewalSchedule",
    "verticalAutoscaler.updateMode=Auto": "updateMode",
}
# The values, and a text that the hook must then have.
RENDERED = {
    "archive.secret=missing": "missing",
    "archive.readerSecret=missing": "missing",
    "logs.secret=missing": "missing",
    "node.storage.sizeGi=77": '"role":"node","sizeGi":77',
    "privacy.secret=missing": "missing",
    "projectionServer.secret=missing": "'secretName': 'missing'",
    "projectionServer.automaticRebuild=false": '"automatic_rebuild":false',
    "monitoring.bearerToken=true,monitoring.secret=missing": "missing",
    "keyProvider.vault.secret=vault": '"ineffectiveValues":["keyProvider.vault.address:',
    "node.storage.expandToGi=4": '"ineffectiveValues":["node.storage.expandToGi:',
    "privacy.previousKeyStore=a": '"previousKeyStore":"a"',
    "restore.secret=recovery,restore.at=2028-02-29T14:03:07.123456789+05:00": "2028-02-29",
    "rollout.renewalSchedule=@daily": "",
    r"rollout.renewalSchedule=00\,30 */2 ? JAN-jun mon-5": "",
    "shards=10": '"postgres_connections":500',
    "shards=5,topology.limits.postgres_connections=400": '"postgres_connections":400',
}


def render(values, chart=CHART):
    command = [sys.argv[1], "template", chart, "--values=deploy/helm/example-values.yaml", f"--set={values}"]
    return subprocess.run(command, capture_output=True, text=True)


def specs(kind, values="shards=1", chart=CHART):
    """The `spec` of each rendered object of one kind, by name."""
    result = render(values, chart)
    assert result.returncode == 0, f"{values}: {result.stderr}"
    objects = filter(None, yaml.load_all(result.stdout, yaml.CSafeLoader))
    return {it["metadata"]["name"]: it["spec"] for it in objects if it["kind"] == kind}


def deploy(chart, role, stateful_set):
    """Copies the chart, with a value in place of the StatefulSet that Helm would look up."""
    shutil.copytree(CHART, chart, dirs_exist_ok=True)
    template = Path(chart, "templates/statefulsets.yaml")
    lookup = 'lookup "apps/v1" "StatefulSet" $.Release.Namespace $set.name'
    deployed = f'eq $role "{role}" | ternary (fromJson `{json.dumps(stateful_set)}`) dict'
    template.write_text(template.read_text().replace(lookup, deployed))


def check_autoscaled_readers(chart):
    """The readers keep their number until the autoscaler owns it."""
    for operation, field, expected in [("Apply", "f:replicas", 4), ("Apply", "f:template", None), ("Update", "f:template", 4)]:
        managers = [{"operation": operation, "fieldsV1": {"f:spec": {field: {}}}}]
        deploy(chart, "reader", {"metadata": {"managedFields": managers}, "spec": {"replicas": 4}})
        assert specs("StatefulSet", "autoscaling.enabled=true", chart)["reader"].get("replicas") == expected, managers


def check_deployed_volumes(chart):
    claim = {"spec": {"resources": {"requests": {"storage": "1Ti"}}, "storageClassName": "standard"}}
    deploy(chart, "node", {"spec": {"volumeClaimTemplates": [claim]}})
    assert render("node.storage.sizeGi=1024,node.storage.expandToGi=2000", chart).returncode == 0
    assert "node.storage.sizeGi" in render("node.storage.sizeGi=2000", chart).stderr
    assert "node.pods.storageClass" in render("node.storage.sizeGi=1024,pods.storageClass=fast", chart).stderr


def check_resources():
    """Every container has requests and a memory limit, but no CPU limit. Only the setup job replaces pods."""
    sets = specs("StatefulSet")
    for name, spec in sets.items():
        pod = spec["template"]["spec"]
        assert (spec["updateStrategy"]["type"], pod["priorityClassName"]) == ("OnDelete", "ledger"), name
        for resources in (it["resources"] for it in pod["initContainers"] + pod["containers"]):
            assert "cpu" in resources["requests"] and resources["limits"] == {"memory": resources["requests"]["memory"]}, name
    assert sets["node"]["template"]["spec"]["containers"][0]["resources"]["requests"] == {"cpu": "2000m", "memory": "4096Mi"}


def check_autoscalers():
    autoscalers = specs("VerticalPodAutoscaler", "shards=2")
    assert {it["targetRef"]["name"] for it in autoscalers.values()} == specs("StatefulSet", "shards=2").keys()
    assert all(it["updatePolicy"] == {"updateMode": "Off"} for it in autoscalers.values())
    assert not specs("VerticalPodAutoscaler", "verticalAutoscaler.enabled=false")
    planner = specs("ScaledObject")["reader"]["triggers"][0]["metadata"]
    assert (planner["url"], planner["valueLocation"]) == ("https://node-0.default.svc:7482/metrics", "shanraq_autoscale_desired_readers")
    by_load = specs("ScaledObject", "autoscaling.planner.mode=observe")["reader"]
    assert (by_load["minReplicaCount"], by_load["maxReplicaCount"]) == (1, 4)
    assert by_load["advanced"]["scalingModifiers"]["formula"] == "max(reads - 60000.0, 0.0)"


def check_network_policies():
    """Lists the namespaces and address ranges that may reach each port, besides the cluster's own pods."""
    policies = specs("NetworkPolicy", "networkPolicy.operators[0].ipBlock.cidr=192.0.2.0/24")
    observers = ["monitoring", "keda", "192.0.2.0/24"]
    for name, port, expected in [
        ("node", 7400, observers + ["payments"]),
        ("reader", 7400, observers + ["payments"]),
        ("node", 7401, []),
        ("etcd", 2379, observers),
        ("etcd", 2380, []),
        ("postgres", 8008, observers),
        ("postgres", 5432, ["192.0.2.0/24"]),
    ]:
        [peers] = [rule["from"] for rule in policies[name]["ingress"] if rule["ports"][0]["port"] == port]
        assert peers, f"{name}:{port} admits everybody"
        outside = [it.get("ipBlock") or it["namespaceSelector"]["matchLabels"] for it in peers if it.keys() != {"podSelector"}]
        assert [value for it in outside for value in it.values()] == expected, f"{name}:{port}"


def check_archive_credentials():
    """Only the nodes that may write get credentials that can write."""
    for values, expected in [
        ("archive.readerSecret=", {"node": ["archive"]}),
        ("archive.readerSecret=ro,archive.roleArn=archiver", {"node": ["token", "archive"], "reader": ["ro"], "projection": ["ro"]}),
    ]:
        found = {
            name: [it["secret"]["name"] if "secret" in it else "token" for it in volume["projected"]["sources"]]
            for name, spec in specs("StatefulSet", values).items()
            for volume in spec["template"]["spec"]["volumes"]
            if volume["name"] == "archive"
        }
        assert found == expected, f"{values}: {found}"


def main():
    for values, name in REFUSED.items():
        result = render(values)
        assert result.returncode != 0 and name in result.stderr, f"{values}: {result.stderr}"
    for values, text in RENDERED.items():
        result = render(values)
        assert result.returncode == 0, f"{values}: {result.stderr}"
        hook = next(it for it in result.stdout.split("\n---") if "name: shanraq-check" in it)
        assert text in str(yaml.safe_load(hook)), f"{values}: the hook lacks {text}"
    check_resources()
    check_autoscalers()
    check_network_policies()
    check_archive_credentials()
    with tempfile.TemporaryDirectory() as chart:
        check_deployed_volumes(chart)
        check_autoscaled_readers(chart)


if __name__ == "__main__":
    main()
