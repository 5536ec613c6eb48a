"""Renders each feature of features.yaml in each deployment form, and compares the outcomes with the manual's table.

Usage: check.py HELM SHANRAQ, from the repository's root. SHANRAQ_GOLDEN=write rewrites the table.
"""

import base64
import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import yaml

HELM, SHANRAQ = sys.argv[1:3]
TABLE = Path("docs/reference/deployment-forms.md")
HEADER = """# Deployment forms

`testing/e2e/deployment-forms/check.py` generates this table. "Yes" means that the feature is rendered, and that pods mount the files
that it names. On hosts, you copy those files. A refusal names the setting shown.

| Feature | Hosts | Helm |
| --- | --- | --- |
"""
# A setting in a TOML or YAML file, or an option, whose value is a file to read.
FILE_SETTING = re.compile(r"""(?:file|authorities|certificate|key|config|query-path)(?: ?[=:] ?|",")["']?(/[\w./-]+)""")

WRITTEN_AT_RUN_TIME = ("/var/lib/shanraq/data/log/", "/dev/")


class Refused(Exception):
    pass


def run(*command, **options):
    result = subprocess.run(command, capture_output=True, text=True, **options)
    if result.returncode != 0:
        raise Refused(result.stderr)
    return result.stdout


def parse(text):
    return [item for item in yaml.load_all(text, yaml.CSafeLoader) if item]


def inline_toml(value):
    if isinstance(value, dict):
        return "{" + ", ".join(f"{key} = {inline_toml(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(inline_toml, value)) + "]"
    return json.dumps(value)


def render_topology(settings, groups, folder):
    """Returns the text of each rendered file. Nothing connects to the addresses."""
    hosts = []
    for name, group in groups.items():
        fields = {"roles": [name], "memory_mb": 2048, "disk_gb": 16, **group}
        for number in range(fields.pop("count", 1)):
            hosts.append({"name": f"{name}-{number}", "address": f"192.0.2.{len(hosts) + 1}", **fields})
    topology = {"name": "shanraq", "tls": "on", "ports": {"members": 7401}, **settings, "hosts": hosts}
    (folder / "cluster.toml").write_text("".join(f"{key} = {inline_toml(value)}\n" for key, value in topology.items()))
    run(SHANRAQ, "cluster", "render", "--out=out", cwd=folder)
    return [path.read_text() for path in (folder / "out").rglob("*") if path.is_file()]


def on_hosts(feature, folder):
    if "role" in feature:
        return "".join(path.read_text() for path in Path(feature["role"]).glob("*/*"))
    groups = {"server": {"count": 3, "roles": ["etcd", "postgres", "node", "balancer"]}}
    groups |= feature.get("groups", {})
    return "".join(render_topology(feature.get("topology", {}), groups, folder))


def in_chart(feature, folder):
    values = feature.get("values") or {"topology": feature["topology"]}
    chart = "deploy/helm/" + feature.get("chart", "shanraq")
    objects = parse(run(HELM, "template", chart, "--values=-", input=json.dumps(values)))
    for job in (item for item in objects if item["kind"] == "Job" and item["metadata"]["name"] == "shanraq-check"):
        variables = {it["name"]: it.get("value") for it in job["spec"]["template"]["spec"]["containers"][0]["env"]}
        options = [f"--topology={variables['TOPOLOGY']}", f"--work-directory={folder}/secrets"]
        objects = objects + json.loads(run(SHANRAQ, "cluster", "helm", "render", *options))
    return check_pods(objects)


def provides(volume, name):
    """Whether a volume has a file. A Secret without `items` has whatever its owner puts there."""
    sources = volume["projected"]["sources"] if "projected" in volume else [volume]
    for source in sources:
        content = source.get("secret") or source.get("configMap")
        if content and ("items" not in content or any(item["path"] == name for item in content["items"])):
            return True
        if source.get("serviceAccountToken", {}).get("path") == name:
            return True
    return False


def check_container(pod, container, files):
    """Follows the files that a container's command names, and those that they name. Returns all their text."""
    volumes = {volume["name"]: volume for volume in pod["volumes"]}
    words = container["command"][1:] + container.get("args", []) + [it.get("value", "") for it in container.get("env", [])]
    pending = [word for word in words if word in files or word.startswith("/etc/")]
    seen = {}
    while pending:
        path = pending.pop()
        mounts = [it for it in container["volumeMounts"] if (path + "/").startswith(it["mountPath"] + "/")]
        assert any(
            path in files or provides(volumes.get(it["name"], {}), os.path.relpath(path, it["mountPath"])) for it in mounts
        ), f"the container {container['name']} lacks {path}"
        seen[path] = text = files.get(path, "")
        named = FILE_SETTING.findall(text) + [other for other in files if f'"{other}"' in text and "/start/" in path]
        pending += {it for it in named if not it.startswith(WRITTEN_AT_RUN_TIME)} - seen.keys()
    return "".join(words + list(seen.values()))


def check_pods(objects):
    """Checks the first pod of each workload. Returns the text that its containers read."""
    data = {item["metadata"]["name"]: item.get("data") for item in objects if item["kind"] in ("Secret", "ConfigMap")}
    text = ""
    for workload in (item for item in objects if item["kind"] in ("StatefulSet", "Deployment")):
        name = workload["metadata"]["name"]
        pod = workload["spec"]["template"]["spec"]
        if workload["kind"] == "StatefulSet":
            placed = json.loads(base64.b64decode(data[name][f"{name}-0"]))
            files = {f"{placed['config']}/{file['path']}": file["text"] for file in placed["files"]}
        else:
            files = {f"/config/{key}": value for key, value in data[name].items()}
            files[pod["initContainers"][0]["command"][-1]] = ""
        sidecars = [it for it in pod["initContainers"] if "restartPolicy" in it]
        text += "".join(check_container(pod, container, files) for container in pod["containers"] + sidecars)
    return text


def cell(feature, form):
    # Rendering syncs every file, which costs nothing in memory.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        Path(folder, "secrets").mkdir(0o700)
        Path(folder, "secrets/postgres-ca.pem").write_text("The CA of an external PostgreSQL.")
        try:
            text = form(feature, Path(folder))
        except Refused as refusal:
            named = [setting for setting in feature.get("refusals", []) if setting in str(refusal)]
            assert named, f"the refusal names no expected setting: {refusal}"
            return f"Refused: `{named[0]}`"
    assert feature["evidence"] in text, f"{feature['evidence']} is silently absent"
    return "Yes"


def main():
    table = HEADER
    for name, feature in yaml.safe_load(Path(__file__).with_name("features.yaml").read_text()).items():
        cells = []
        for form in (on_hosts, in_chart):
            try:
                cells.append(cell(feature, form))
            except AssertionError as error:
                sys.exit(f"{name}, {form.__name__}: {error}")
        table += f"| {name} | {' | '.join(cells)} |\n"
    if "SHANRAQ_GOLDEN" in os.environ:
        TABLE.write_text(table)
    if TABLE.read_text() != table:
        sys.exit(f"{TABLE} is out of date; rerun with SHANRAQ_GOLDEN=write to get:\n{table}")


if __name__ == "__main__":
    main()
