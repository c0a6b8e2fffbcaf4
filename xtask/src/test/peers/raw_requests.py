"""Sends the requests that `cairn bench` cannot, and prints the result in its format.

usage: raw_requests.py WORK BYTES CLIENTS SECONDS WARM_UP

The environment has the variables of `cairn bench`. An SDK would take more CPU time than the server, so the requests are
signed here. Each client is a process with one connection.
"""

import hmac
import http.client
import json
import multiprocessing
import os
import re
import ssl
import sys
import time
from hashlib import sha256
from urllib.parse import quote, urlsplit

BUCKET = "raw-requests"
PARTS = 3


class Client:
    def __init__(self, endpoint):
        url = urlsplit(endpoint)
        self.host = url.netloc
        if url.scheme == "https":
            trust = ssl.create_default_context(cafile=os.environ.get("CAIRN_CACERT"))
            self.connection = http.client.HTTPSConnection(url.netloc, context=trust)
        else:
            self.connection = http.client.HTTPConnection(url.netloc)
        self.day = None

    def sign(self, method, path, query, headers):
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        scope = f"{now[:8]}/us-east-1/s3/aws4_request"
        if self.day != now[:8]:
            self.day, self.key = now[:8], f"AWS4{os.environ['CAIRN_ROOT_SECRET_KEY']}".encode()
            for part in scope.split("/"):
                self.key = hmac.digest(self.key, part.encode(), "sha256")
        headers |= {"host": self.host, "x-amz-content-sha256": "UNSIGNED-PAYLOAD", "x-amz-date": now}
        names = ";".join(sorted(headers))
        lines = "".join(f"{name}:{headers[name]}\n" for name in sorted(headers))
        request = "\n".join([method, path, query, lines, names, "UNSIGNED-PAYLOAD"])
        text = "\n".join(["AWS4-HMAC-SHA256", now, scope, sha256(request.encode()).hexdigest()])
        signature = hmac.digest(self.key, text.encode(), "sha256").hex()
        credential = f"{os.environ['CAIRN_ROOT_ACCESS_KEY']}/{scope}"
        headers["authorization"] = (
            f"AWS4-HMAC-SHA256 Credential={credential}, SignedHeaders={names}, Signature={signature}"
        )

    def send(self, method, path, query="", body=b"", headers=(), accepted=(200, 204)):
        """Returns the response and its body. `query` must be in canonical form."""
        headers = dict(headers)
        self.sign(method, path, query, headers)
        self.connection.request(method, f"{path}?{query}" if query else path, body, headers)
        response = self.connection.getresponse()
        text = response.read()
        if response.status not in accepted or b"<Error>" in text[:100] and response.status == 200:
            raise OSError(f"{method} {path}: {response.status} {text[:300]}")
        return response, text


def renewed(body):
    """Changes the first bytes, so that no store can deduplicate the body."""
    body[:16] = os.urandom(16)
    return body


def multipart(client, path, body):
    _, created = client.send("POST", path, "uploads=")
    upload = "uploadId=" + quote(re.search(b"<UploadId>(.*)</UploadId>", created)[1], safe="")
    parts = ""
    for number in range(1, PARTS + 1):
        response, _ = client.send("PUT", path, f"partNumber={number}&{upload}", renewed(body))
        parts += f"<Part><PartNumber>{number}</PartNumber><ETag>{response.headers['etag']}</ETag></Part>"
    client.send("POST", path, upload, f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode())


def conditional(client, path, body):
    client.send("PUT", path, body=renewed(body), headers={"if-none-match": "*"})


def encrypted(client, path, body):
    client.send("PUT", path, body=renewed(body), headers={"x-amz-server-side-encryption": "AES256"})


WORKS = {"multipart": multipart, "conditional": conditional, "encrypted": encrypted}


def run_client(work, endpoint, size, begin, end):
    """Returns the durations of the operations that ended between `begin` and `end`."""
    client, folder = Client(endpoint), f"/{BUCKET}/{os.urandom(8).hex()}"
    body = bytearray(os.urandom(size // PARTS if work == "multipart" else size))
    durations, count = [], 0
    while (started := time.monotonic()) < end:
        WORKS[work](client, f"{folder}/{count}", body)
        count += 1
        if begin <= (ended := time.monotonic()) < end:
            durations.append(ended - started)
    return durations


def server_seconds():
    ticks = 0
    for pid in os.environ["CAIRN_SERVER_PID"].split(","):
        with open(f"/proc/{pid}/stat") as stat:
            ticks += sum(map(int, stat.read().rsplit(")", 1)[1].split()[11:13]))
    return ticks / os.sysconf("SC_CLK_TCK")


def main(work, size, clients, seconds, warm_up):
    size, clients, seconds = int(size), int(clients), float(seconds)
    endpoints = os.environ["CAIRN_ENDPOINT"].split(",")
    Client(endpoints[0]).send("PUT", f"/{BUCKET}", accepted=(200, 409))
    with multiprocessing.get_context("fork").Pool(clients) as pool:
        begin = time.monotonic() + float(warm_up)
        end = begin + seconds
        turns = [(work, endpoints[at % len(endpoints)], size, begin, end) for at in range(clients)]
        running = pool.starmap_async(run_client, turns, chunksize=1)
        running.wait(begin - time.monotonic())
        before = server_seconds()
        durations = sorted(duration for one in running.get() for duration in one)
        spent = server_seconds() - before
    if not durations:
        sys.exit("no request succeeded in the measured time")
    report = {
        "work": work,
        "size": size,
        "clients": clients,
        "failed": 0,
        "per_second": len(durations) / seconds,
        "mean": 1e6 * sum(durations) / len(durations),
        "p99": 1e6 * durations[len(durations) * 99 // 100],
        "server_micros_per_request": 1e6 * spent / len(durations),
    }
    print(json.dumps(report))


if __name__ == "__main__":
    main(*sys.argv[1:])
