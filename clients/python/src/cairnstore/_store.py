"""Signs and sends requests, and repeats those that fail on the way."""

import hashlib
import json
import os
import re
import ssl
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote, unquote, urlencode
from xml.etree import ElementTree

import urllib3

from ._errors import CairnError
from ._retries import FEW_ATTEMPTS, PASSING, next_pause, requested_pause
from ._settings import Settings
from ._sign import signed
from ._workers import WORKERS

_ANSWER_MAX = 64 << 20
# An answer can repeat a key with characters that XML 1.0 lacks. Keys that matter come URL-encoded.
_BEYOND_XML = re.compile(rb"&#x(?:[0-8BCEF]|1[0-9A-F]|FFF[EF]);")
_NOT_UTF8 = "a name that is not UTF-8 cannot be a key"

Json = dict[str, Any]
Query = Mapping[str, Any]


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
            return ElementTree.fromstring(_BEYOND_XML.sub(b"&#xFFFD;", self.body.strip()))
        except ElementTree.ParseError:
            return ElementTree.Element("Nothing")

    def detail(self, name: str) -> Any:
        return self.json().get("error", {}).get("details", {}).get(name)

    def refusal(self) -> CairnError:
        error, element = self.json().get("error", {}), self.xml()
        code = error.get("code") or element.findtext("Code") or "Refused"
        message = error.get("message") or element.findtext("Message") or f"the store answers {self.status}"
        refusal = CairnError(code, message, self.status)
        refusal.operation = self.detail("operation")
        refusal.condition = self.detail("condition") or element.findtext("Condition")
        return refusal

    def success(self) -> "Answer":
        if self.status >= 300:
            raise self.refusal()
        return self

    def document(self, name: str) -> ElementTree.Element:
        """Return the XML result with this name. A request can fail, or be cut off, after its status was sent."""
        root = self.success().xml()
        if root.tag == "Error":
            raise self.refusal()
        if root.tag.rpartition("}")[2] != name:
            raise CairnError("InvalidAnswer", f"the answer is no complete {name}")
        return root


def encoded_path(path: str) -> str:
    try:
        return quote(path)
    except UnicodeError as error:
        raise CairnError("InvalidArgument", _NOT_UTF8) from error


def _read_body(response: urllib3.BaseHTTPResponse) -> bytes:
    # A body of known length is read without further copies.
    if response.length_remaining is not None and response.length_remaining <= _ANSWER_MAX:
        return response.read(decode_content=False)
    body = bytearray()
    for piece in response.stream(1 << 20, decode_content=False):
        body += piece
        if len(body) > _ANSWER_MAX:
            response.close()
            raise CairnError("InvalidAnswer", f"an answer has more than {_ANSWER_MAX} bytes")
    return bytes(body)


def _connect(settings: Settings) -> urllib3.PoolManager:
    options: Json = {"maxsize": WORKERS, "ca_certs": settings.ca_bundle, "retries": False}
    if not settings.proxy:
        return urllib3.PoolManager(**options)
    proxy = urllib3.util.parse_url(settings.proxy)
    headers = urllib3.make_headers(proxy_basic_auth=unquote(proxy.auth)) if proxy.auth else None
    return urllib3.ProxyManager(proxy._replace(auth=None).url, proxy_headers=headers, **options)


def _header_text(value: str) -> str:
    """Undo the decoding as Latin-1, so that a stored header can be signed and sent back."""
    try:
        return value.encode("latin-1").decode()
    except UnicodeError:
        return value


@dataclass(frozen=True)
class Store:
    settings: Settings
    as_of: str | None = None
    allow_incomplete: bool = False
    # A process must not use the connections of its parent.
    _pools: dict[int, urllib3.HTTPConnectionPool] = field(default_factory=dict, repr=False)

    def __reduce__(self) -> tuple[Any, ...]:
        return Store, (self.settings, self.as_of, self.allow_incomplete)

    def _pool(self) -> urllib3.HTTPConnectionPool:
        if os.getpid() not in self._pools:
            # The pool manager itself would remove dots from the path, which are part of a key.
            self._pools[os.getpid()] = _connect(self.settings).connection_from_url(self.settings.endpoint)
        return self._pools[os.getpid()]

    def send(
        self,
        method: str,
        path: str,
        query: Query | None = None,
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
        has_alternative: bool = False,
        sha256: str | None = None,
    ) -> Answer:
        """Send a request until it gets an answer that another attempt would not change. `sha256` is the body's."""
        given = {name: value for name, value in (query or {}).items() if value is not None}
        try:
            encoded = urlencode(given, doseq=True, quote_via=quote)
            url = self.settings.endpoint + quote(path) + (f"?{encoded}" if encoded else "")
        except UnicodeError as error:
            raise CairnError("InvalidArgument", _NOT_UTF8) from error
        headers = dict(headers or {})
        if self.as_of and not path.startswith(("/cas/chunks/", "/v1/")):
            if method not in ("GET", "HEAD"):
                raise CairnError("InvalidRequest", "a client for a point in time can only read")
            headers["x-cairn-as-of"] = self.as_of
        if self.allow_incomplete and ("x-cairn-as-of" in headers or "as_of" in given):
            headers["x-cairn-allow-incomplete"] = "true"
        silence = self.settings.timeout + float(given.get("wait", 0))
        max_attempts = self.settings.max_attempts or (FEW_ATTEMPTS if has_alternative else None)
        sha256 = sha256 or hashlib.sha256(body).hexdigest()
        start = time.monotonic()
        attempts = 0
        while True:
            attempts += 1
            try:
                own = signed(method, url, headers, sha256, self.settings.keys.current())
                answer = self._once(method, url, own, body, silence)
                requested = requested_pause(answer.headers.get("retry-after", ""), time.time())
                pause = next_pause(attempts, max_attempts, time.monotonic() - start, requested)
                if answer.status not in PASSING or pause is None:
                    return answer
            except CairnError as error:
                pause = next_pause(attempts, max_attempts, time.monotonic() - start, 0)
                if error.code != "ConnectionFailed" or pause is None:
                    raise
            time.sleep(pause)

    def _once(self, method: str, url: str, headers: Mapping[str, str], body: bytes, silence: float) -> Answer:
        endpoint = self.settings.endpoint
        target = url.removeprefix(endpoint)
        if self.settings.proxy and endpoint.startswith("http:"):
            # A proxy gets the whole URL, in which urllib3 would resolve the dots of a key.
            target = endpoint + re.sub(r"/\.(?=\.?(/|\?|$))", "/%2E", target)
        try:
            response = self._pool().urlopen(
                method,
                target,
                body=body or None,
                headers={name: value.encode().decode("latin-1") for name, value in headers.items()},
                timeout=silence,
                redirect=False,
                assert_same_host=False,
                preload_content=False,
                decode_content=False,
            )
            content = _read_body(response)
            response.release_conn()
        except urllib3.exceptions.HTTPError as error:
            is_untrusted = any(isinstance(cause, ssl.SSLCertVerificationError) for cause in error.args)
            code = "UntrustedCertificate" if is_untrusted else "ConnectionFailed"
            raise CairnError(code, f"{endpoint}: {error}") from error
        headers = {name.lower(): _header_text(value) for name, value in response.headers.items()}
        return Answer(response.status, headers, content)

    def submit(self, path: str, document: Json, query: Query | None = None, headers: Json | None = None) -> Answer:
        headers = {"content-type": "application/json", **(headers or {})}
        return self.send("POST", path, query, headers, json.dumps(document).encode())
