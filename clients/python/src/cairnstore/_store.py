"""Signs and sends requests, and repeats those that fail on the way."""

import json
import os
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote, urlencode
from xml.etree import ElementTree

import urllib3
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest

from ._errors import CairnError
from ._workers import WORKERS

_ATTEMPTS = 5
_PASSING = {408, 429, 500, 502, 503, 504}
_ANSWER_MAX = 64 << 20

Json = dict[str, Any]
Query = Mapping[str, str | int | None]


@dataclass(frozen=True)
class Answer:
    status: int
    headers: Mapping[str, str]
    body: bytes

    def json(self) -> Json:
        """Return the JSON object in the body, or an empty one."""
        try:
            document = json.loads(self.body)
        except ValueError:
            return {}
        return document if isinstance(document, dict) else {}

    def xml(self) -> ElementTree.Element:
        try:
            return ElementTree.fromstring(self.body.strip())
        except ElementTree.ParseError:
            return ElementTree.Element("Nothing")

    def detail(self, name: str) -> Any:
        return self.json().get("error", {}).get("details", {}).get(name)

    def refusal(self) -> CairnError:
        error, element = self.json().get("error", {}), self.xml()
        code = error.get("code") or element.findtext("Code") or "Refused"
        message = error.get("message") or element.findtext("Message") or f"the store answers {self.status}"
        return CairnError(code, message, self.status)

    def success(self) -> "Answer":
        if self.status >= 300:
            raise self.refusal()
        return self


@dataclass(frozen=True)
class Store:
    endpoint: str
    credentials: Any
    timeout: float
    ca_bundle: str | None
    as_of: str | None = None
    # A process must not use the connections of its parent.
    _pools: dict[int, urllib3.PoolManager] = field(default_factory=dict, repr=False)

    def _pool(self) -> urllib3.PoolManager:
        if os.getpid() not in self._pools:
            self._pools[os.getpid()] = urllib3.PoolManager(maxsize=WORKERS, ca_certs=self.ca_bundle, retries=False)
        return self._pools[os.getpid()]

    def send(
        self,
        method: str,
        path: str,
        query: Query | None = None,
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
    ) -> Answer:
        """Send a request until it gets an answer that another attempt would not change."""
        given = {name: value for name, value in (query or {}).items() if value is not None}
        url = self.endpoint + quote(path) + ("?" + urlencode(given, quote_via=quote) if given else "")
        headers = dict(headers or {})
        if self.as_of and not path.startswith(("/cas/chunks/", "/v1/")):
            if method not in ("GET", "HEAD"):
                raise CairnError("InvalidRequest", "a client for a point in time can only read")
            headers["x-cairn-as-of"] = self.as_of
        silence = self.timeout + float(given.get("wait", 0))
        for attempt in range(_ATTEMPTS - 1):
            try:
                answer = self._once(AWSRequest(method, url, headers, body), silence)
                if answer.status not in _PASSING:
                    return answer
            except CairnError:
                pass
            time.sleep(0.2 * 2**attempt)
        return self._once(AWSRequest(method, url, headers, body), silence)

    def _once(self, request: Any, silence: float) -> Answer:
        S3SigV4Auth(self.credentials.get_frozen_credentials(), "s3", "us-east-1").add_auth(request)
        try:
            # The pool manager itself would remove dots from the path, which are part of a key.
            response = (
                self._pool()
                .connection_from_url(self.endpoint)
                .urlopen(
                    request.method,
                    request.url.removeprefix(self.endpoint),
                    body=request.data or None,
                    headers=dict(request.headers),
                    timeout=silence,
                    redirect=False,
                    preload_content=False,
                    decode_content=False,
                )
            )
            body = bytearray()
            for piece in response.stream(1 << 20, decode_content=False):
                body += piece
                if len(body) > _ANSWER_MAX:
                    response.close()
                    raise CairnError("InvalidAnswer", f"an answer has more than {_ANSWER_MAX} bytes")
            response.release_conn()
        except urllib3.exceptions.HTTPError as error:
            raise CairnError("ConnectionFailed", f"{self.endpoint}: {error}") from error
        return Answer(response.status, response.headers, bytes(body))

    def submit(self, path: str, document: Json, query: Query | None = None) -> Answer:
        return self.send("POST", path, query, {"content-type": "application/json"}, json.dumps(document).encode())
