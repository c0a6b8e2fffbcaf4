"""The Kustomize manifests on Kubernetes."""

import shutil
from pathlib import Path

import pytest

from kustomization import apply, install_release
from load import Load, client
from orchestrator import admin, await_rollout, create_secret, get, kubectl, service_address
from programs import PROJECT, CommandError, eventually, run


@pytest.fixture
def folder(namespace: str, tmp_path: Path) -> Path:
    return shutil.copytree(PROJECT / "kubernetes", tmp_path / "current")


def test_an_upgrade_keeps_an_added_server_and_loses_no_request(folder: Path, tmp_path: Path) -> None:
    install_release(tmp_path)
    replicas = [{"name": "cairn", "count": 4}]
    apply(tmp_path / "kubernetes", "old", replicas=replicas)
    run(folder / "join.sh", "cairn-3")
    await_rollout()
    s3 = client(f"http://{service_address()}", keep_alive=False)
    with Load(lambda: s3).during("the upgrade"):
        apply(folder, "new", replicas=replicas, components=[])
        await_rollout()
    assert [pod["spec"]["containers"][0]["image"] for pod in get("pods")["items"]] == ["cairn:new"] * 4
    eventually("all servers are members", lambda: "of 4 nodes" in admin("cluster"))


def test_a_second_installation_with_the_overlay_and_https(folder: Path) -> None:
    servers = folder / "servers.yaml"
    port = '{name: CAIRN_TCP_PORT, value: "9101"}'
    log = port + '\n            - {name: CAIRN_LOG, value: "info,cairn_dirs::budget=debug"}'
    servers.write_text(servers.read_text().replace("--leave 15", "--tls-self-signed").replace(port, log))
    create_secret("cairn-join", {"founded": "yes"})
    apply(folder, "new")
    with pytest.raises(CommandError, match="left over") as refusal:
        run(folder / "join.sh")
    for advice in str(refusal.value).splitlines()[-2:]:
        run(*advice.split())
    run(folder / "join.sh")
    await_rollout()
    assert "memory_mib=2048" in kubectl("logs", "cairn-0")
    apply(folder, "new", replicas=[{"name": "cairn", "count": 4}])
    eventually("a fourth server finds no node", lambda: "anti-affinity" in str(get("pod/cairn-3")["status"]))


def test_separate_storage_nodes_and_gateways(folder: Path) -> None:
    apply(folder, "new", resources=["nodes.yaml", "gateways.yaml"], components=[])
    run(folder / "join.sh")
    for name in ["cairn-metadata", "cairn-storage", "cairn-gateway"]:
        await_rollout(name)
    eventually("writes are possible", lambda: kubectl("exec", "cairn-gateway-0", "--", "cairn", "health", "--writes"))
    s3 = client(f"http://{service_address()}")
    with Load(lambda: s3).during("the restart of the gateways"):
        kubectl("rollout", "restart", "statefulset/cairn-gateway")
        await_rollout("cairn-gateway")
