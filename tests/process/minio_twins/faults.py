"""A proxy in front of a store that answers some requests with the temporary errors that AWS tells clients to retry."""

import http.server
import socket
import struct
import sys
import threading
from collections import Counter
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import parse_qs, urlsplit
from zlib import crc32

from s3 import TIMEOUT

RESET, TRUNCATED = "reset", "truncated"
TIMED_OUT, CONFLICT, INSIDE_200 = "400 RequestTimeout", "409 OperationAborted", "200 InternalError"
# A status without a code comes from a load balancer, with a page instead of an S3 error.
EVERYWHERE = ["500 InternalError", "502", "503 SlowDown", "503 ServiceUnavailable", "504", "408", "429", RESET]
# This many rounds give each kind of request each of its errors.
ROUNDS = len(EVERYWHERE) + 4
# The parameters that do not make another kind of request.
ARGUMENTS = {"prefix", "delimiter", "encoding-type", "max-keys", "max-parts", "max-uploads", "max-buckets", "x-id"}
ARGUMENTS |= {"continuation-token", "start-after", "fetch-owner", "key-marker", "version-id-marker", "versionId"}
ARGUMENTS |= {"part-number-marker", "upload-id-marker"}


def kind_of(method, target, headers):
    """Returns the method and the subresource, such as `GET bucket?policy`."""
    url = urlsplit(target)
    if url.path.startswith(("/minio/", "/v1/")):
        return f"{method} {'/'.join(url.path.split('/')[:3])}"
    bucket, _, key = url.path[1:].partition("/")
    subresource = "&".join(sorted(set(parse_qs(url.query, keep_blank_values=True)) - ARGUMENTS))
    kind = f"{method} {'object' if key else 'bucket' if bucket else 'service'}?{subresource}".rstrip("?")
    return f"{kind} copy" if "x-amz-copy-source" in headers else kind


def errors_of(kind):
    is_write, is_copy = not kind.startswith(("GET", "HEAD")), kind.endswith(" copy")
    applies = {
        # The response to a HEAD has no error code, so a client cannot tell this 400 from a permanent one.
        TIMED_OUT: not kind.startswith("HEAD"),
        CONFLICT: is_write,
        INSIDE_200: is_copy or kind == "POST object?uploadId",
        TRUNCATED: is_copy or kind.startswith(("GET", "POST")),
    }
    return EVERYWHERE + [error for error in applies if applies[error]]


def calm(_kind, _number):
    return None


def first_attempts(turn):
    """Fails the first request of each kind. Consecutive turns take consecutive errors."""
    return lambda kind, number: error_in_turn(kind, turn) if number == 0 else None


def scattered_downloads(turn):
    """Fails every third download."""

    def plan(kind, number):
        return error_in_turn(kind, turn + number // 3) if kind == "GET object" and number % 3 == 2 else None

    return plan


def error_in_turn(kind, turn):
    errors = errors_of(kind)
    return errors[(crc32(kind.encode()) + turn) % len(errors)]


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def answer(self):
        body = self.read_body()
        error = self.server.error_for(kind_of(self.command, self.path, self.headers), self.path)
        if error == RESET:
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self.connection.close()
            self.close_connection = True
        elif error in (None, TRUNCATED):
            self.send(*self.forward(body), is_truncated=bool(error))
        else:
            self.send(*response_with(error))

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = answer

    def read_body(self):
        """Returns the body with its framing."""
        if self.headers["Transfer-Encoding"] != "chunked":
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body, size = bytearray(), None
        while size != 0:
            line = self.rfile.readline()
            size = int(line, 16)
            body += line + self.rfile.read(size + 2)
        return body

    def forward(self, body):
        with closing(HTTPConnection(self.server.store.address, timeout=TIMEOUT)) as store:
            store.putrequest(self.command, self.path, skip_host=True, skip_accept_encoding=True)
            for name, value in self.headers.items():
                store.putheader(name, value)
            store.endheaders(body)
            response = store.getresponse()
            return response.status, response.getheaders(), response.read()

    def send(self, status, headers, body, is_truncated=False):
        fields = [field for field in headers if field[0].lower() not in ("transfer-encoding", "connection")]
        if status != 204 and all(name.lower() != "content-length" for name, _ in fields):
            fields.append(("Content-Length", len(body)))
        head = f"HTTP/1.1 {status} Status\r\n" + "".join(f"{name}: {value}\r\n" for name, value in fields) + "\r\n"
        response = head.encode("latin-1") + (b"" if self.command == "HEAD" else body)
        if is_truncated:
            response = response[: -(len(body) // 2 + 1)]
            self.close_connection = True
        self.wfile.write(response)

    def log_message(self, *_):
        pass


def response_with(error):
    status, _, code = error.partition(" ")
    if not code:
        return int(status), [("Server", "nginx"), ("Content-Type", "text/html")], b"<html><hr>Try again</html>"
    # A store sends spaces while it works on a request that it has already answered with 200.
    spaces = "\n  " if error == INSIDE_200 else ""
    document = f'<?xml version="1.0"?>{spaces}<Error><Code>{code}</Code><Message>Try again.</Message></Error>'
    return int(status), [("Server", "MinIO"), ("Content-Type", "application/xml")], document.encode()


class Proxy(http.server.ThreadingHTTPServer):
    """`plan` returns the error for a kind of request and its number within a step. No request fails twice in a step."""

    request_queue_size = 256

    def __init__(self, store, plan):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.store, self.plan, self.lock = store, plan, threading.Lock()
        self.kinds, self.injected = set(), set()
        self.begin_step()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def begin_step(self):
        with self.lock:
            self.numbers, self.failed = Counter(), {}

    def error_for(self, kind, target):
        with self.lock:
            self.kinds.add(kind)
            if (kind, target) in self.failed:
                return None
            error = self.plan(kind, self.numbers[kind])
            self.numbers[kind] += 1
            if error:
                self.failed[kind, target] = error
                self.injected.add((kind, error))
            return error

    def errors_of_step(self):
        with self.lock:
            return [f"{kind}: {error}" for (kind, _), error in self.failed.items()]

    def handle_error(self, request, address):
        """Clients may hang up at any time."""
        if not isinstance(sys.exception(), ConnectionError):
            super().handle_error(request, address)
