"""Sends every kind of request from hundreds of clients to a running server, and watches the server's memory.

The server must stay within its budget, give each request a success or 503 SlowDown, and keep answering health checks
and new clients. Afterwards each kind of request must succeed alone, so no part of the budget may have leaked.
"""

import argparse
import base64
import hashlib
import hmac
import itertools
import json
import os
import re
import socket
import sys
import threading
import time
from collections import Counter
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from urllib.parse import quote, urlencode

KEYS, KEY_BYTES, UPLOADS = 1000, 900, 50
LARGE, MEDIUM, SMALL = os.urandom(6 << 20), os.urandom(1 << 20), os.urandom(20_000)
# In seconds. A request can wait 50 seconds for memory, but a probe must not have to wait for other requests.
REQUEST_TIMEOUT, PROBE_TIMEOUT = 180, 30
# A slow client pauses so many times for so many seconds.
PAUSES, PAUSE = 8, 0.2
# A server at its limit of connections may close a new connection that stays silent for half a second.
SILENCE_MAX = 0.4
NUMBERS = itertools.count()


class SlowDown(Exception):
    """The server has refused a request properly."""


class WrongResponse(Exception):
    pass


def long_key(number):
    return f"{number:04}".ljust(KEY_BYTES, "k")


class PromptConnection(HTTPConnection):
    """Sends the head of its request right after connecting, although a thread can wait seconds for the interpreter."""

    def __init__(self, client):
        super().__init__(client.address, timeout=client.timeout)
        self.client = client

    def send(self, data):
        while self.sock is None:
            began = time.monotonic()
            self.connect()
            if self.client.is_cancelled:
                raise ConnectionAbortedError
            if time.monotonic() - began < SILENCE_MAX:
                # The methods of the socket would poll first, and then wait for the interpreter again.
                data = data[os.write(self.sock.fileno(), data) :]
            else:
                late, self.sock = self.sock, None
                late.close()
        super().send(data)


class Client:
    """Sends each request on a new connection, because the server may close idle connections."""

    def __init__(self, address, timeout=REQUEST_TIMEOUT):
        self.address, self.timeout = address, timeout
        self.connections = set()
        self.is_cancelled = False

    def cancel(self):
        self.is_cancelled = True
        for connection in list(self.connections):
            with suppress(OSError, AttributeError):
                connection.sock.shutdown(socket.SHUT_RDWR)

    def sign(self, method, path, query, headers):
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        scope = f"{now[:8]}/us-east-1/s3/aws4_request"
        key = ("AWS4" + os.environ["CAIRN_ROOT_SECRET_KEY"]).encode()
        for part in scope.split("/"):
            key = hmac.digest(key, part.encode(), "sha256")
        headers = {"host": self.address, "x-amz-date": now} | headers
        names = ";".join(sorted(headers))
        lines = "".join(f"{name}:{headers[name]}\n" for name in sorted(headers))
        canonical = "\n".join([method, path, query, lines, names, headers["x-amz-content-sha256"]])
        text = "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256(canonical.encode()).hexdigest()])
        signature = hmac.digest(key, text.encode(), "sha256").hex()
        credential = f"{os.environ['CAIRN_ROOT_ACCESS_KEY']}/{scope}"
        return headers | {
            "authorization": f"AWS4-HMAC-SHA256 Credential={credential}, SignedHeaders={names}, Signature={signature}"
        }

    def send(self, method, path, query=None, body=b"", headers=None, *, is_slow=False, keep=None):
        """Returns the headers and the body of a successful response. `keep` receives the open connection."""
        query = urlencode(sorted((query or {}).items()), quote_via=quote)
        digest = hashlib.sha256(body).hexdigest() if method == "POST" or not body else "UNSIGNED-PAYLOAD"
        headers = {"x-amz-content-sha256": digest, "content-length": str(len(body))} | (headers or {})
        headers = self.sign(method, path, query, headers)
        connection = PromptConnection(self)
        self.connections.add(connection)
        try:
            # A server that refuses an upload need not read its body, but its response must arrive.
            with suppress(BrokenPipeError, ConnectionResetError):
                connection.request(method, f"{path}?{query}", trickle(body) if is_slow and body else body, headers)
            response = connection.getresponse()
            content = b""
            for _ in range(PAUSES if is_slow and not body else 0):
                content += response.read(1024)
                time.sleep(PAUSE)
            content += response.read()
        finally:
            self.connections.discard(connection)
            if keep is None:
                connection.close()
            else:
                keep.append(connection)
        # A copy or a completion that takes long reports its error in a response with the status 200.
        is_error = response.status >= 300 or b"<Error>" in content[:200]
        if is_error and response.status in (200, 503) and b"SlowDown" in content:
            raise SlowDown
        if is_error:
            raise WrongResponse(f"{response.status} {content[:200]!r}")
        return response.headers, content

    def check_health(self):
        """Sends no signature, which would make it a request for the bucket `health`."""
        with closing(PromptConnection(self)) as connection:
            connection.request("GET", "/health/live")
            if (status := connection.getresponse().status) != 200:
                raise WrongResponse(status)

    def expect(self, count, text, path, query=None, **options):
        """Requests a listing, which may end early but must not be empty."""
        found = self.send("GET", path, query, **options)[1].count(text)
        if not 0 < found <= count:
            raise WrongResponse(f"{found} entries instead of {count}")

    def download(self, path, wanted, **options):
        if self.send("GET", path, **options)[1] != wanted:
            raise WrongResponse("other bytes")

    def upload(self, body, **options):
        self.send("PUT", f"/writes/{next(NUMBERS) % 20}", body=body, **options)

    def begin_multipart(self, path):
        return re.search(rb"<UploadId>(.*?)<", self.send("POST", path, {"uploads": ""})[1])[1].decode()

    def multipart(self):
        path = f"/writes/multipart-{next(NUMBERS) % 20}"
        upload = {"uploadId": self.begin_multipart(path)}
        etag = self.send("PUT", path, upload | {"partNumber": 1}, MEDIUM)[0]["etag"]
        self.expect(1, b"<Part>", path, upload)
        part = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
        self.send("POST", path, upload, f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>".encode())

    def copy_part(self):
        path = "/writes/copied-part"
        upload = {"uploadId": self.begin_multipart(path)}
        source = {"x-amz-copy-source": "/objects/large", "x-amz-copy-source-range": "bytes=1-1000000"}
        self.send("PUT", path, upload | {"partNumber": 1}, headers=source)
        self.send("DELETE", path, upload)

    def delete_objects(self):
        objects = "".join(f"<Object><Key>{long_key(number)}</Key></Object>" for number in range(KEYS))
        body = f"<Delete>{objects}</Delete>".encode()
        md5 = base64.b64encode(hashlib.md5(body).digest()).decode()
        self.send("POST", "/writes", {"delete": ""}, body, {"content-md5": md5})

    def post_json(self, path, document):
        self.send("POST", path, body=json.dumps(document).encode(), headers={"content-type": "application/json"})

    def commit(self, bucket, numbers):
        puts = [{"put": {"key": long_key(number), "base64": ""}} for number in numbers]
        self.post_json(f"/v1/buckets/{bucket}/commit", {"operations": puts})

    def chunk(self):
        body = os.urandom(16) + MEDIUM
        path = f"/cas/chunks/{hashlib.sha256(body).hexdigest()}"
        self.send("PUT", path, body=body)
        self.download(path, body)


def trickle(body):
    """Begins like a fast upload, so that the server grants memory, and then sends little."""
    yield body[: -PAUSES * 1024]
    for rest in range(PAUSES, 0, -1):
        time.sleep(PAUSE)
        yield body[len(body) - rest * 1024 :][:1024]


HASHES = [hashlib.sha256(str(number).encode()).hexdigest() for number in range(1000)]
LISTINGS = {
    "ListObjects": lambda client: client.expect(KEYS, b"<Key>", "/keys"),
    "ListObjectsV2": lambda client: client.expect(KEYS, b"<Key>", "/keys", {"list-type": 2, "encoding-type": "url"}),
    "ListObjectVersions": lambda client: client.expect(KEYS, b"<Key>", "/keys", {"versions": ""}),
    "ListMultipartUploads": lambda client: client.expect(UPLOADS, b"<Key>", "/keys", {"uploads": ""}),
    "slow listing": lambda client: client.expect(KEYS, b"<Key>", "/keys", {"list-type": 2}, is_slow=True),
    "search": lambda client: client.expect(KEYS, b'"key"', "/v1/catalog", {"bucket": "keys", "details": "true"}),
    "change log": lambda client: client.expect(KEYS, b'"key"', "/v1/changes", {"bucket": "keys", "limit": KEYS}),
}
OTHERS = {
    "ListBuckets": lambda client: client.expect(3, b"<Name>", "/"),
    "small upload": lambda client: client.upload(SMALL),
    "large upload": lambda client: client.upload(LARGE),
    "trickling upload": lambda client: client.upload(MEDIUM[:80_000], is_slow=True),
    "multipart upload": Client.multipart,
    "CopyObject": lambda client: client.upload(b"", headers={"x-amz-copy-source": "/objects/large"}),
    "UploadPartCopy": Client.copy_part,
    "DeleteObjects": Client.delete_objects,
    "download": lambda client: client.download("/objects/large", LARGE),
    "slow download": lambda client: client.download("/objects/large", LARGE, is_slow=True),
    "chunk": Client.chunk,
    "missing chunks": lambda client: client.post_json("/cas/missing", {"chunks": HASHES}),
    "list of chunks": lambda client: client.send("GET", "/cas/objects/objects/large"),
    "atomic commit": lambda client: client.commit("writes", range(KEYS, KEYS + 50)),
    "status": lambda client: client.send("GET", "/v1/status"),
    "OpenAPI": lambda client: client.send("GET", "/v1/openapi.json"),
}
PROBES = {
    "/health/live": Client.check_health,
    "new client": lambda client: client.download("/objects/small", SMALL),
}


def fill(client):
    for bucket in ("keys", "objects", "writes"):
        client.send("PUT", f"/{bucket}")
    for first in range(0, KEYS, 200):
        client.commit("keys", range(first, first + 200))
    for number in range(UPLOADS):
        client.begin_multipart(f"/keys/{long_key(number)}")
    client.send("PUT", "/objects/large", body=LARGE)
    client.send("PUT", "/objects/small", body=SMALL)


class Scenario:
    def __init__(self, options):
        self.options = options
        self.faults = Counter()
        self.peak_mib = 0

    def watch_memory(self):
        """Leaves out the pages of the program file, of which a debug build has many."""
        file_kib = 0
        while True:
            status = Path(f"/proc/{self.options.pid}/status").read_text()
            kib = {name: int(value) for name, value in re.findall(r"(\w+):\s*(\d+) kB", status)}
            # The high-water mark includes the peaks between two samples, and file pages that the kernel has since dropped.
            file_kib = max(file_kib, kib["RssFile"])
            self.peak_mib = max(self.peak_mib, kib["RssAnon"] >> 10, (kib["VmHWM"] - file_kib) >> 10)
            time.sleep(0.02)

    def attempt(self, name, request, client):
        """Returns the outcome of a request."""
        try:
            request(client)
        except SlowDown:
            return "refused"
        except (OSError, HTTPException, WrongResponse) as error:
            if client.is_cancelled:
                return "cancelled"
            self.faults[f"{name}: {error!r}"[:160]] += 1
            return "failed"
        return "succeeded"

    def open_idle_connections(self):
        """Half of the connections have had a request, and the others never send a byte."""
        client, idle = Client(self.options.address, PROBE_TIMEOUT), []
        host, port = self.options.address.rsplit(":", 1)

        def request(client):
            client.send("GET", "/objects", {"location": ""}, keep=idle)

        for _ in range(self.options.clients // 2):
            if self.attempt("before idling", request, client) == "failed":
                break
            idle.append(socket.create_connection((host, int(port)), PROBE_TIMEOUT))
        return idle

    def crowd(self, title, kinds):
        """Runs the clients for the given time, and until each probe has then been answered once more."""
        options, outcomes = self.options, Counter()
        is_over, is_last_probe = threading.Event(), threading.Event()
        client, prober = Client(options.address), Client(options.address, PROBE_TIMEOUT)
        waits = dict.fromkeys(PROBES, 0.0)

        def work(name, request):
            while not is_over.is_set():
                outcome = self.attempt(name, request, client)
                outcomes[outcome] += 1
                if outcome != "succeeded":
                    is_over.wait(PAUSE)

        def probe(name, request):
            while True:
                began = time.monotonic()
                self.attempt(name, request, prober)
                waits[name] = max(waits[name], round(time.monotonic() - began, 1))
                if is_last_probe.wait(0.1):
                    return

        workers = start(work, itertools.islice(itertools.cycle(kinds.items()), options.clients))
        probes = start(probe, PROBES.items())
        time.sleep(options.seconds)
        is_last_probe.set()
        join(probes)
        is_over.set()
        if not options.drain:
            client.cancel()
        join(workers)
        print(f"{title}: {dict(outcomes)}, longest waits {waits}, peak {self.peak_mib} MiB", flush=True)

    def succeed_alone(self, name, request, timeout=REQUEST_TIMEOUT):
        """The server may still be busy with cancelled requests at first."""
        deadline = time.monotonic() + timeout
        while self.attempt(name, request, Client(self.options.address, timeout)) == "refused":
            if time.monotonic() > deadline:
                self.faults[f"{name}: still refused without load"] += 1
                return
            time.sleep(PAUSE)

    def run(self):
        start(self.watch_memory, [()])
        fill(Client(self.options.address))
        everything = LISTINGS | OTHERS
        self.crowd("listings", LISTINGS)
        if self.options.each_kind:
            for name, request in everything.items():
                self.crowd(name, {name: request})
        idle = self.open_idle_connections()
        # Busy clients are a reason for 503, but idle connections are not.
        self.succeed_alone("new client beside idle connections", PROBES["new client"], PROBE_TIMEOUT)
        self.crowd("all kinds beside idle connections", everything)
        for connection in idle:
            connection.close()
        join(start(self.succeed_alone, everything.items()))
        if self.peak_mib > self.options.memory_mib:
            self.faults[f"the memory has reached {self.peak_mib} MiB"] += 1
        return [f"{count} x {fault}" for fault, count in self.faults.items()]


def start(function, arguments):
    threads = [threading.Thread(target=function, args=one, daemon=True) for one in arguments]
    for thread in threads:
        thread.start()
    return threads


def join(threads):
    for thread in threads:
        thread.join()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--address", required=True)
    parser.add_argument("--pid", type=int, required=True)
    parser.add_argument("--memory-mib", type=int, required=True)
    parser.add_argument("--clients", type=int, default=300)
    parser.add_argument("--seconds", type=float, default=2, help="the duration of each crowd")
    parser.add_argument("--drain", action="store_true", help="wait for the last requests of a crowd")
    parser.add_argument("--each-kind", action="store_true", help="add a crowd for each kind of request")
    scenario = Scenario(parser.parse_args())
    threading.excepthook = lambda failure: scenario.faults.update([f"a thread has ended: {failure.exc_value!r}"])
    sys.exit("\n".join(scenario.run()) or 0)


if __name__ == "__main__":
    main()
