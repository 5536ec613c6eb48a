"""Tests how the Helm chart treats mistaken values. Usage: values.py HELM, from the repository's root."""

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
}
# The values, and a text that the hook must then have.
RENDERED = {
    "archive.secret=missing": "missing",
    "archive.readerSecret=missing": "missing",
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


def check_deployed_volumes(chart):
    """A value stands in for the StatefulSet that Helm would look up."""
    shutil.copytree(CHART, chart, dirs_exist_ok=True)
    template = Path(chart, "templates/statefulsets.yaml")
    claim = {"spec": {"resources": {"requests": {"storage": "1Ti"}}, "storageClassName": "standard"}}
    deployed = json.dumps({"spec": {"volumeClaimTemplates": [claim]}})
    lookup = 'lookup "apps/v1" "StatefulSet" $.Release.Namespace $set.name'
    template.write_text(template.read_text().replace(lookup, f'eq $role "node" | ternary (fromJson `{deployed}`) dict'))
    assert render("node.storage.sizeGi=1024,node.storage.expandToGi=2000", chart).returncode == 0
    assert "node.storage.sizeGi" in render("node.storage.sizeGi=2000", chart).stderr
    assert "node.pods.storageClass" in render("node.storage.sizeGi=1024,pods.storageClass=fast", chart).stderr


def main():
    for values, name in REFUSED.items():
        result = render(values)
        assert result.returncode != 0 and name in result.stderr, f"{values}: {result.stderr}"
    for values, text in RENDERED.items():
        result = render(values)
        assert result.returncode == 0, f"{values}: {result.stderr}"
        hook = next(it for it in result.stdout.split("\n---") if "name: shanraq-check" in it)
        assert text in str(yaml.safe_load(hook)), f"{values}: the hook lacks {text}"
    with tempfile.TemporaryDirectory() as chart:
        check_deployed_volumes(chart)


if __name__ == "__main__":
    main()
