"""Fixtures with one development server for the session, and an empty store for each test."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest

from ._redirection import redirect_clients
from ._server import DevServer

# These variables of a developer's shell would lead a test to another store, or to other credentials.
_MISLEADING = (
    "AWS_ENDPOINT",
    "AWS_ENDPOINT_URL_IAM",
    "AWS_ENDPOINT_URL_S3",
    "AWS_ENDPOINT_URL_STS",
    "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS",
    "AWS_DEFAULT_PROFILE",
    "AWS_PROFILE",
    "AWS_SECURITY_TOKEN",
    "AWS_SESSION_TOKEN",
    "CAIRN_DIR",
)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("cairn_args", "Options of `cairn dev server`, such as --buckets uploads", type="args", default=[])


@pytest.fixture(scope="session")
def cairn_args(pytestconfig: pytest.Config) -> list[str]:
    """The options of `cairn dev server`, from the setting `cairn_args`. Override this fixture to compute them."""
    return list(pytestconfig.getini("cairn_args"))


@pytest.fixture(scope="session")
def cairn_server(cairn_args: list[str], pytestconfig: pytest.Config) -> Iterator[DevServer]:
    """The running server, with whatever earlier tests have stored."""
    with DevServer(cairn_args, cwd=pytestconfig.rootpath) as server:
        yield server


@pytest.fixture
def cairn_store(cairn_server: DevServer, monkeypatch: pytest.MonkeyPatch) -> DevServer:
    """The server after a reset. During the test, new and existing clients of boto3 and fsspec use this server."""
    cairn_server.reset()
    for name in _MISLEADING:
        monkeypatch.delenv(name, raising=False)
    for name, value in cairn_server.environment.items():
        monkeypatch.setenv(name, value)
    # boto3.client() keeps the credentials and the region that its default session has read first.
    with suppress(ImportError):
        monkeypatch.setattr("boto3.DEFAULT_SESSION", None)
    redirect_clients(cairn_server, monkeypatch)
    return cairn_server


@pytest.fixture
def cairn_s3(cairn_store: DevServer) -> Iterator[Any]:
    """A boto3 client of the store after a reset."""
    client = cairn_store.client()
    yield client
    client.close()
