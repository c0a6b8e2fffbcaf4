"""Checks the rendered Helm chart, without Kubernetes."""

import base64
import json
import sys
import threading
import tomllib
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
import yaml

from programs import CAIRN, CHART, HELM, PROJECT, CommandError, run

Resources = dict[str, dict[str, Any]]

SINGLE = {"rootAccessKey": "12345", "rootSecretKey": "a: 'b\" #{{ $(c) }}"}
CLUSTER = SINGLE | {"replicas": 3, "clusterSecret": "c" * 32}
RULES = (PROJECT / "monitoring/prometheus-alerts.yaml").read_text()
EVERYTHING = CLUSTER | {
    "metricsToken": "t" * 32,
    "persistence": {"volumesPerServer": 2},
    "buckets": [{"name": "photos"}],
    "users": [
        {"name": "a@example.org", "secretKey": SINGLE["rootSecretKey"], "policies": []},
        {"name": "backup", "existingSecret": "other", "existingSecretKey": "password", "policies": ["readwrite"]},
    ],
    "tls": {"existingSecret": "tls"},
    "ingress": {"enabled": True, "host": "s3.example.org", "consoleHost": "console.example.org", "tlsSecret": "tls"},
    "networkPolicy": {"enabled": True, "clients": [{"namespaceSelector": {}}]},
    "serviceMonitor": {"enabled": True, "labels": {"release": "prometheus"}},
    "prometheusRule": {"rules": RULES},
    "extraArgs": ["--encrypt"],
}


def render(values: dict[str, Any], release: str = "cairn", chart: Path = CHART) -> Resources:
    """Return the resources by KIND/NAME, and the job as `Job`."""
    text = run(HELM, "template", release, chart, "--namespace=storage", "--values=-", stdin=json.dumps(values))
    found = filter(None, yaml.safe_load_all(text))
    return {"Job" if one["kind"] == "Job" else f"{one['kind']}/{one['metadata']['name']}": one for one in found}


def pod(resources: Resources, owner: str = "StatefulSet/cairn") -> dict[str, Any]:
    return resources[owner]["spec"]["template"]


def decoded(secret: dict[str, Any]) -> dict[str, str]:
    return {key: base64.b64decode(value).decode() for key, value in secret["data"].items()}


@pytest.fixture(scope="module")
def everything() -> Resources:
    return render(EVERYTHING)


def test_the_chart_has_the_version_of_the_program() -> None:
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    version = tomllib.loads((PROJECT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    assert chart["version"] == chart["appVersion"] == version


def test_the_linters_find_nothing() -> None:
    run(HELM, "lint", "--strict", CHART, "--values=-", stdin=json.dumps(EVERYTHING))
    for command in [["check"], ["format", "--check"]]:
        run(sys.executable, "-m", "ruff", *command, "--no-cache", Path(__file__).parent)


def test_the_default_is_one_server_that_blocks_no_drain() -> None:
    resources = render({"existingSecret": "own"})
    assert sorted(resources) == [
        "Secret/cairn-provision",
        "Service/cairn",
        "Service/cairn-servers",
        "StatefulSet/cairn",
    ]
    assert pod(resources)["spec"]["containers"][0]["args"] == ["server", "/data/node", "--console=:9001"]


def test_the_program_has_all_rendered_options(everything: Resources) -> None:
    arguments = pod(everything)["spec"]["containers"][0]["args"]
    assert "Usage:" in run(CAIRN, *(word.replace("$(POD_NAME)", "cairn-0") for word in arguments), "--help")


def test_a_cluster_has_safe_defaults_and_lists_every_server() -> None:
    resources = render(CLUSTER | {"replicas": 5})
    spec = pod(resources)["spec"]
    assert list(spec["affinity"]["podAntiAffinity"]) == ["requiredDuringSchedulingIgnoredDuringExecution"]
    assert spec["containers"][0]["resources"]["limits"]["memory"]
    assert resources["PodDisruptionBudget/cairn-servers"]["spec"]["maxUnavailable"] == 1
    options = dict(word.split("=") for word in spec["containers"][0]["args"] if "=" in word)
    advertised = [options["--advertise"].replace("$(POD_NAME)", f"cairn-{index}") for index in range(5)]
    assert options["--peers"].split(",") == advertised


def test_only_the_servers_of_this_release_are_selected(everything: Resources) -> None:
    pods = [pod(everything), pod(everything, "Job"), pod(render(CLUSTER, "other"), "StatefulSet/other-cairn")]
    for selector in [
        everything["Service/cairn"]["spec"]["selector"],
        everything["Service/cairn-servers"]["spec"]["selector"],
        everything["PodDisruptionBudget/cairn-servers"]["spec"]["selector"]["matchLabels"],
        everything["NetworkPolicy/cairn"]["spec"]["podSelector"]["matchLabels"],
    ]:
        assert [selector.items() <= one["metadata"]["labels"].items() for one in pods] == [True, False, False]


def test_probes_and_scrapes_use_tls(everything: Resources) -> None:
    container = pod(everything)["spec"]["containers"][0]
    assert {container[f"{kind}Probe"]["httpGet"]["scheme"] for kind in ["startup", "liveness", "readiness"]} == {
        "HTTPS"
    }
    [scrape] = everything["ServiceMonitor/cairn"]["spec"]["endpoints"]
    assert (scrape["scheme"], scrape["tlsConfig"]["serverName"]) == ("https", "cairn.storage.svc")
    assert scrape["port"] in [port["name"] for port in everything["Service/cairn-servers"]["spec"]["ports"]]
    assert everything["PrometheusRule/cairn"]["spec"] == yaml.safe_load(RULES)


def test_secrets_arrive_unchanged(everything: Resources) -> None:
    assert decoded(everything["Secret/cairn-credentials"])["secret-key"] == SINGLE["rootSecretKey"]
    files = decoded(everything["Secret/cairn-provision"])
    inline, existing = (user["secret_key_file"] for user in json.loads(files["declaration.json"])["users"])
    assert files[inline] == SINGLE["rootSecretKey"]
    sources = pod(everything, "Job")["spec"]["volumes"][0]["projected"]["sources"]
    assert {"secret": {"name": "other", "items": [{"key": "password", "path": existing}]}} in sources


def test_rendering_is_repeatable_and_a_new_bucket_restarts_no_server(everything: Resources) -> None:
    assert render(EVERYTHING) == everything
    changed = render(EVERYTHING | {"buckets": [{"name": "logs"}]})
    assert pod(changed) == pod(everything)
    assert changed["Job"]["metadata"]["name"] != everything["Job"]["metadata"]["name"]


def test_a_job_applies_only_its_own_revision(everything: Resources, tmp_path: Path) -> None:
    script = pod(everything, "Job")["spec"]["containers"][0]["command"][-1]
    script = script.replace("/provision", str(tmp_path)).replace("cairn ", "echo ")
    for current, applies in [(everything, True), (render(SINGLE), False)]:
        (tmp_path / "revision").write_text(decoded(current["Secret/cairn-provision"])["revision"])
        assert ("admin apply" in run("sh", "-c", f"({script}); true")) == applies


def test_the_chart_works_as_a_subchart_of_a_release_with_the_longest_name(tmp_path: Path) -> None:
    (tmp_path / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
    run(HELM, "package", CHART, "--destination", tmp_path / "charts")
    resources = render({"global": {"a": 1}, "cairn": EVERYTHING | {"enabled": True}}, "s" * 53, tmp_path)
    assert max(len(one["metadata"]["name"]) for one in resources.values()) <= 63


@pytest.mark.parametrize(
    ("values", "named"),
    [
        ({}, "set rootAccessKey"),
        (SINGLE | {"existingSecret": "own"}, "do not set both"),
        (SINGLE | {"replicas": 3}, "clusterSecret"),
        (CLUSTER | {"replicas": 2}, "1 or at least 3"),
        (SINGLE | {"replicaCount": 3}, "replicaCount"),
        (SINGLE | {"buckets": [{"name": "No Bucket"}]}, "buckets/0/name"),
        (SINGLE | {"users": [{"name": "app", "policies": []}]}, "secretKey"),
        (SINGLE | {"ingress": {"enabled": True}}, "ingress.host"),
        (SINGLE | {"prometheusRule": {"rules": "alerts.yaml"}}, "--set-file"),
    ],
)
def test_a_mistake_is_named(values: dict[str, Any], named: str) -> None:
    with pytest.raises(CommandError, match=named):
        render(values)


def test_a_single_server_uses_the_root_of_an_existing_claim() -> None:
    claim = {"persistence": {"existingClaim": "minio"}}
    resources = render(SINGLE | claim)
    spec = pod(resources)["spec"]
    assert "volumeClaimTemplates" not in resources["StatefulSet/cairn"]["spec"]
    assert spec["volumes"] == [{"name": "data", "persistentVolumeClaim": {"claimName": "minio"}}]
    assert spec["containers"][0]["args"][:2] == ["server", "/data"]
    with pytest.raises(CommandError, match="single server"):
        render(CLUSTER | claim)


@contextmanager
def api_server(resources: Resources) -> Iterator[str]:
    """Serve the resources by name, with as much of the Kubernetes API as a dry run needs, and yield the URL."""
    kinds = {"v1": ["Pod", "Secret", "Service"], "apps/v1": ["StatefulSet"], "policy/v1": ["PodDisruptionBudget"]}
    groups = [
        {"name": name, "versions": [{"groupVersion": f"{name}/v1", "version": "v1"}]} for name in ["apps", "policy"]
    ]
    paths = {"/version": {"gitVersion": "v1.34.0"}, "/api": {"versions": ["v1"]}, "/apis": {"groups": groups}}
    for version, names in kinds.items():
        root = "/api/v1" if version == "v1" else f"/apis/{version}"
        listed = [{"name": f"{kind.lower()}s", "kind": kind, "namespaced": True} for kind in names]
        paths[root] = {"groupVersion": version, "resources": listed}
        for name, one in resources.items():
            if one["apiVersion"] == version:
                paths[f"{root}/namespaces/storage/{one['kind'].lower()}s/{name}"] = one

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            found = paths.get(self.path.partition("?")[0])
            self.send_response(200 if found else 404)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(found or {}).encode())

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


NEW_IMAGE = {"image": {"tag": "new"}}


@pytest.mark.parametrize(
    ("states", "applied", "change", "blocker"),
    [
        pytest.param("up up up", {}, NEW_IMAGE, None, id="healthy"),
        pytest.param("down up up", {}, NEW_IMAGE, 0, id="not ready"),
        pytest.param("up missing up", {}, NEW_IMAGE, 1, id="missing"),
        pytest.param("up terminating up", {}, NEW_IMAGE, 1, id="terminating"),
        pytest.param("down up up", {}, NEW_IMAGE | {"allowDegradedUpgrade": True}, None, id="override"),
        pytest.param("down up up", {}, {"minReadySeconds": 5}, None, id="no restart"),
        pytest.param("up up down", NEW_IMAGE, NEW_IMAGE, None, id="rollout repeated"),
        pytest.param("up up down", NEW_IMAGE, {}, None, id="rollout undone"),
        pytest.param("up up down", NEW_IMAGE, {"extraArgs": ["--encrypt"]}, 2, id="rollout changed"),
        pytest.param("up up up", {}, {"replicas": 4}, None, id="healthy growth"),
        pytest.param("down up up", {}, {"replicas": 4}, 0, id="degraded growth"),
        pytest.param("up up up down", {}, {"replicas": 3, "allowScaleDown": True}, None, id="removal"),
        pytest.param("down down down", {}, NEW_IMAGE, None, id="all down"),
        pytest.param("down", {}, NEW_IMAGE, None, id="single server"),
        pytest.param("up", {}, {"replicas": 3, "extraArgs": ["--coding=1+2"]}, None, id="single server grows"),
        pytest.param("missing missing missing", None, {}, None, id="installation"),
        pytest.param("down up up", None, NEW_IMAGE, 0, id="adoption"),
    ],
)
def test_an_upgrade_stops_no_second_server(
    states: str, applied: dict[str, Any] | None, change: dict[str, Any], blocker: int | None, tmp_path: Path
) -> None:
    """`applied` has the values that have reached the StatefulSet but not its pods, or is None without a StatefulSet."""
    values = CLUSTER | {"replicas": len(states.split())}
    live = {} if applied is None else {"cairn": render(values | applied)["StatefulSet/cairn"]}
    metadata = pod(render(values))["metadata"]
    for index, state in enumerate(states.split()):
        if state != "missing":
            live[f"cairn-{index}"] = {
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": metadata
                | ({"deletionTimestamp": "2026-01-01T00:00:00Z"} if state == "terminating" else {}),
                "status": {"conditions": [{"type": "Ready", "status": str(state != "down")}]},
            }
    (tmp_path / "config").touch(0o600)
    command = ["env", f"KUBECONFIG={tmp_path}/config", f"KUBECACHEDIR={tmp_path}", HELM, "template", "cairn", CHART]
    command += ["--namespace=storage", "--dry-run=server", "--take-ownership", "--disable-openapi-validation"]
    outcome = nullcontext() if blocker is None else pytest.raises(CommandError, match=rf"down \(cairn-{blocker}\)")
    with api_server(live) as url, outcome:
        run(*command, f"--kube-apiserver={url}", "--values=-", stdin=json.dumps(values | change))
