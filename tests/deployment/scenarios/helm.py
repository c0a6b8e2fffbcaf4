"""The Helm chart on Kubernetes, used as docs/deployment/kubernetes.md describes."""

import json
import secrets
from pathlib import Path
from typing import Any

import pytest

from kustomization import install_release
from load import Load, client, listing_status
from orchestrator import TIMEOUT, await_redundancy, await_rollout, create_secret, get, kubectl, service_address
from programs import CHART, HELM, ROOT_KEYS, CommandError, eventually, run, step

pytestmark = pytest.mark.usefixtures("namespace")

WAIT = ("--wait", "--wait-for-jobs", TIMEOUT)
GALLERY = ("gallery", "a '$secret\" key")
DECLARED = {
    "buckets": [{"name": "photos", "versioning": True}, {"name": "logs"}],
    "policies": [
        {"name": "photos", "statements": [{"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::photos"}]}
    ],
    "users": [
        {"name": GALLERY[0], "secretKey": GALLERY[1], "policies": ["photos"]},
        {"name": "backup", "existingSecret": "cairn-root", "policies": ["readwrite"]},
    ],
}


def deploy(values: dict[str, Any], *options: str) -> str:
    step("running helm upgrade --install")
    text = json.dumps({"image": {"tag": "new"}} | values)
    return run(HELM, "upgrade", "--install", "cairn", CHART, "--values=-", *options, stdin=text)


def servers() -> list[dict[str, Any]]:
    return get("pods", "--selector=app.kubernetes.io/component=gateway")["items"]


def assert_declared_access(endpoint: str, authority: Path | None = None) -> None:
    gallery, backup = (client(endpoint, keys, authority) for keys in [GALLERY, ("backup", ROOT_KEYS[1])])
    eventually("the last user works", lambda: listing_status(backup, "logs") == 200)
    assert [listing_status(gallery, bucket) for bucket in ["photos", "logs"]] == [200, 403]
    assert gallery.get_bucket_versioning(Bucket="photos")["Status"] == "Enabled"


def issue_certificate(host: str, folder: Path) -> Path:
    """Create the secret `tls` as cert-manager would, and return the certificate of the authority."""
    request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes"]
    run(*request, "-subj", "/CN=authority", "-keyout", folder / "ca.key", "-out", folder / "ca.crt")
    request += ["-CA", folder / "ca.crt", "-CAkey", folder / "ca.key", "-subj", "/CN=cairn"]
    request += ["-addext", f"subjectAltName=DNS:{host}", "-addext", "basicConstraints=CA:FALSE"]
    run(*request, "-keyout", folder / "tls.key", "-out", folder / "tls.crt")
    create_secret("tls", {name: (folder / name).read_text() for name in ["ca.crt", "tls.crt", "tls.key"]})
    return folder / "ca.crt"


def drain_and_return(node: str, other: str) -> None:
    kubectl("drain", node, TIMEOUT)
    with pytest.raises(CommandError, match="disruption budget"):
        kubectl("drain", other, "--timeout=15s")
    kubectl("uncordon", node, other)
    await_rollout()


def test_a_new_cluster_with_tls_loses_no_request(namespace: str, tmp_path: Path) -> None:
    host = f"cairn.{namespace}.svc"
    authority = issue_certificate(host, tmp_path)
    values = DECLARED | {
        "replicas": 3,
        "rootAccessKey": ROOT_KEYS[0],
        "rootSecretKey": ROOT_KEYS[1],
        "clusterSecret": secrets.token_hex(),
        "tls": {"existingSecret": "tls"},
        "ingress": {"enabled": True, "host": "s3.example.org", "consoleHost": "console.example.org"},
        "networkPolicy": {"enabled": True},
        "extraEnv": [{"name": "CAIRN_LOG", "value": "info,cairn_dirs::budget=debug"}],
    }
    deploy(values, *WAIT)
    with open("/etc/hosts", "a") as hosts:
        hosts.write(f"{service_address().split(':')[0]} {host}\n")
    assert_declared_access(f"https://{host}:9000", authority)
    await_redundancy()
    first = servers()
    assert len({pod["spec"]["nodeName"] for pod in first}) == 3
    assert "memory_mib=2048" in kubectl("logs", "cairn-0")

    deploy(values, *WAIT)
    assert [pod["metadata"]["uid"] for pod in servers()] == [pod["metadata"]["uid"] for pod in first]
    assert kubectl("logs", kubectl("get", "jobs", "--output=name").strip()).count("unchanged ") == 5
    with pytest.raises(CommandError, match="set replicas=3"):
        deploy(values | {"replicas": 1})

    s3 = client(f"https://{host}:9000", authority=authority)
    load = Load(lambda: s3)
    with load.during("the rolling update"):
        deploy(values | {"podAnnotations": {"example.org/restart": "1"}}, *WAIT)
        await_rollout()
    with load.during("the node drains"):
        drain_and_return("node1", "node2")
        drain_and_return("node2", "node3")
    assert "FailedPreStopHook" not in kubectl("get", "events")
    with load.during("the loss of the first volume"):
        kubectl("delete", "pvc/data-cairn-0", "pod/cairn-0")
        await_rollout()
        await_redundancy()

    kubectl("scale", "statefulset/cairn", "--replicas=4")
    with pytest.raises(CommandError, match="would remove servers"):
        deploy(values)


def test_a_single_server_of_the_release_is_upgraded_and_grows() -> None:
    values = {"existingSecret": "cairn-root"}
    deploy(values | {"image": {"tag": "old"}}, *WAIT)
    endpoint = f"http://{service_address()}"
    s3 = client(endpoint)
    load = Load(lambda: s3)
    with load.during("the upgrade", allow_outage=True):
        deploy(values | DECLARED, *WAIT)
    assert_declared_access(endpoint)
    with load.during("the growth", allow_outage=True):
        with pytest.raises(CommandError, match="--coding=1"):
            deploy(values | {"replicas": 3})
        notes = deploy(values | {"replicas": 3, "extraArgs": ["--coding=1+2"]})
        for command in notes.strip().splitlines()[-2:]:
            run(*command.split())
        await_redundancy()
    assert_declared_access(endpoint)


def test_the_chart_upgrades_a_cluster_from_the_manifests_of_the_release(tmp_path: Path) -> None:
    install_release(tmp_path)
    endpoint = f"http://{service_address()}"
    s3 = client(endpoint, keep_alive=False)
    with Load(lambda: s3).during("the upgrade"):
        kubectl("delete", "statefulset/cairn", "--cascade=orphan")
        kubectl("label", "pods", "--selector=cairn/set=server", "app.kubernetes.io/instance=cairn")
        values = DECLARED | {"existingSecret": "cairn-root", "replicas": 3, "minReadySeconds": 45}
        deploy(values, "--take-ownership", "--force-conflicts", *WAIT)
        await_rollout()
    assert [pod["spec"]["containers"][0]["image"] for pod in servers()] == ["cairn:new"] * 3
    assert_declared_access(endpoint)
    await_redundancy()
