"""Installs each client from its folder. `with-server` provides the server."""

import importlib
import itertools
import json
import os
import shutil
import sys
from pathlib import Path

import boto3
import pytest
from botocore.config import Config
from programs import CLIENTS, IS_LONG, Program, run
from proxy import Proxy, serving

ENDPOINT = os.environ["CAIRN_ENDPOINT"]
DRIVERS = CLIENTS / "tests/drivers"
NUMBERS = itertools.count()
LIBRARIES = ["python", "js", "go"]

for name in ["http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY", "AWS_PROFILE", "AWS_SESSION_TOKEN"]:
    os.environ.pop(name, None)
os.environ.update(
    AWS_ACCESS_KEY_ID=os.environ["CAIRN_ACCESS_KEY"],
    AWS_SECRET_ACCESS_KEY=os.environ["CAIRN_SECRET_KEY"],
    AWS_CONFIG_FILE=os.devnull,
    AWS_SHARED_CREDENTIALS_FILE=os.devnull,
    AWS_DEFAULT_REGION="us-east-1",
    AWS_EC2_METADATA_DISABLED="true",
    GOCACHE=f"{os.environ['CAIRN_CLIENTS']}/go-cache",
    GOFLAGS="-buildvcs=false",
    GOPROXY="off",
)


def subject(item):
    """Return what a test checks: a library, the commands of `cairn`, or an API of the server."""
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    named = [parameters.get(name) for name in ["client", "library", "language"]]
    named += [marker.name for marker in item.iter_markers()]
    if "cp" in named:
        return "commands"
    named += [library for library in LIBRARIES if f"{library}_home" in item.fixturenames]
    return next((name for name in named if name in [*LIBRARIES, "api"]), "commands")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Mark each test with its subject, by which `cargo xtask test` divides the tests among processes."""
    for item in items:
        item.add_marker(name := subject(item))
        if name in LIBRARIES and not IS_LONG and not item.get_closest_marker("basic"):
            item.add_marker(pytest.mark.skip(reason="the short run has only the basic tests of each library"))


@pytest.fixture(scope="session")
def python_home(tmp_path_factory):
    """Installs the package in a folder of its own, because other processes use the same environment."""
    site = tmp_path_factory.mktemp("python")
    pip = [Path(os.environ["CAIRN_CLIENTS"]) / "venv/bin/python", "-m", "pip", "--python", sys.executable, "install"]
    run(*pip, "--no-index", "--no-deps", "--no-build-isolation", "--target", site, CLIENTS / "python")
    sys.path.insert(0, str(site))
    os.environ["PYTHONPATH"] = str(site)


@pytest.fixture
def cairnstore(python_home):
    importlib.invalidate_caches()
    return importlib.import_module("cairnstore")


@pytest.fixture
def files(cairnstore, proxy):
    # fsspec reads the entry points when it is imported, which has to follow the installation.
    return importlib.import_module("fsspec").filesystem("cairn", endpoint=proxy.endpoint, max_attempts=2)


@pytest.fixture(scope="session")
def js_home(tmp_path_factory):
    """A project that depends on a copy of the package."""
    root = tmp_path_factory.mktemp("js")
    package, home = root / "clients/js", root / "home"
    shutil.copytree(CLIENTS / "js", package, ignore=shutil.ignore_patterns("node_modules", "dist"))
    (root / "docs").symlink_to(CLIENTS.parent / "docs")
    run("npm", "ci", "--prefer-offline", "--no-audit", "--no-fund", cwd=package)
    home.mkdir()
    (home / "package.json").write_text("{}")
    run("npm", "install", "--offline", "--no-audit", "--no-fund", package, cwd=home)
    shutil.copy(DRIVERS / "driver.mjs", home)
    return home


@pytest.fixture(scope="session")
def go_home(tmp_path_factory):
    """A module that depends on the package."""
    home = tmp_path_factory.mktemp("go")
    run("go", "mod", "init", "driver", cwd=home)
    module = "cairn.example/cairnstore"
    run("go", "mod", "edit", "-require", f"{module}@v0.0.0", "-replace", f"{module}={CLIENTS / 'go'}", cwd=home)
    shutil.copy(DRIVERS / "driver.go", home)
    run("go", "build", cwd=home)
    return home


@pytest.fixture
def proxy():
    with serving(Proxy(ENDPOINT)) as proxy:
        yield proxy


def program(request, proxy):
    commands = {
        "cp": lambda _: [os.environ["CAIRN_BIN"]],
        "python": lambda _: [sys.executable, DRIVERS / "driver.py"],
        "js": lambda home: ["node", home / "driver.mjs"],
        "go": lambda home: [home / "driver"],
    }
    home = request.param != "cp" and request.getfixturevalue(f"{request.param}_home")
    return Program(request.param, commands[request.param](home), proxy.endpoint)


@pytest.fixture(params=["cp", *LIBRARIES])
def client(request, proxy):
    return program(request, proxy)


@pytest.fixture(params=LIBRARIES)
def library(request, proxy):
    return program(request, proxy)


@pytest.fixture(scope="session")
def s3():
    # The server may answer any write with SlowDown on a busy machine.
    return boto3.client("s3", endpoint_url=ENDPOINT, config=Config(retries={"max_attempts": 8}))


@pytest.fixture
def bucket(s3):
    name = f"bucket-{next(NUMBERS)}"
    s3.create_bucket(Bucket=name)
    return name


@pytest.fixture
def stored(s3, bucket):
    return lambda key: s3.get_object(Bucket=bucket, Key=key)["Body"].read()


@pytest.fixture
def become_user(bucket, monkeypatch, s3):
    def become(action):
        iam = boto3.client("iam", endpoint_url=s3.meta.endpoint_url)
        iam.create_user(UserName=bucket)
        policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": action, "Resource": "*"}]}
        iam.put_user_policy(UserName=bucket, PolicyName="all", PolicyDocument=json.dumps(policy))
        keys = iam.create_access_key(UserName=bucket)["AccessKey"]
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", keys["AccessKeyId"])
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", keys["SecretAccessKey"])
        # `cairn cp` would prefer these.
        monkeypatch.delenv("CAIRN_ROOT_ACCESS_KEY", raising=False)
        monkeypatch.delenv("CAIRN_ROOT_SECRET_KEY", raising=False)

    return become


def pytest_unconfigure(config):
    """Print the line that `cargo xtask test` reads."""
    outcomes = config.pluginmanager.get_plugin("terminalreporter").stats
    passed, failed, errors, skipped = (len(outcomes.get(name, [])) for name in ["passed", "failed", "error", "skipped"])
    print(f"{passed} passed, {failed + errors} failed, {skipped} skipped")
