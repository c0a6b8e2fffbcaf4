"""Leads the clients that were set up for another store, for example on import, to the server of the tests."""

from __future__ import annotations

import sys
from contextlib import suppress
from dataclasses import replace
from functools import cache
from importlib import import_module
from typing import Any
from urllib.parse import urlsplit

import pytest

from ._server import DevServer


def redirect_clients(server: DevServer, monkeypatch: pytest.MonkeyPatch) -> None:
    for redirect in (_redirect_botocore, _redirect_cairnstore):
        with suppress(ImportError):
            redirect(server, monkeypatch)
    # s3fs remembers the listings of the other store, and those before the reset.
    if s3fs := sys.modules.get("s3fs"):
        for files in list(s3fs.S3FileSystem._cache.values()):
            files.invalidate_cache()


def _is_foreign(url: str) -> bool:
    return not urlsplit(url).netloc.replace("localhost:", "127.0.0.1:").endswith(tuple(DevServer.running_addresses))


def _redirect_botocore(server: DevServer, monkeypatch: pytest.MonkeyPatch) -> None:
    """Replace the signing step, which every request and every presigned URL passes, also without credentials."""
    client = cache(server.client)
    signer_class = import_module("botocore.signers").RequestSigner
    sign = signer_class.sign

    def needs_redirect(signer: Any, request: Any) -> bool:
        return signer.signing_name in ("s3", "iam", "sts") and _is_foreign(request.url)

    def sign_here(signer: Any, operation_name: str, request: Any, *arguments: Any, **options: Any) -> Any:
        if needs_redirect(signer, request):
            url = urlsplit(request.url)
            # This path also has the bucket if the host names the bucket.
            request.url = server.endpoint + (request.auth_path or url.path) + (url.query and f"?{url.query}")
            signer = client(signer.signing_name)._request_signer
        return sign(signer, operation_name, request, *arguments, **options)

    monkeypatch.setattr(signer_class, "sign", sign_here)
    async_class = import_module("aiobotocore.signers").AioRequestSigner
    async_sign = async_class.sign

    async def async_sign_here(signer: Any, operation_name: str, request: Any, *arguments: Any, **options: Any) -> Any:
        if needs_redirect(signer, request):
            return sign_here(signer, operation_name, request, *arguments, **options)
        return await async_sign(signer, operation_name, request, *arguments, **options)

    monkeypatch.setattr(async_class, "sign", async_sign_here)


def _redirect_cairnstore(server: DevServer, monkeypatch: pytest.MonkeyPatch) -> None:
    own = import_module("cairnstore").Client(server.endpoint)._store
    send = type(own).send

    def send_here(store: Any, *arguments: Any, **options: Any) -> Any:
        if _is_foreign(store.settings.endpoint):
            store = replace(store, settings=own.settings, _pools=own._pools)
        return send(store, *arguments, **options)

    monkeypatch.setattr(type(own), "send", send_here)
