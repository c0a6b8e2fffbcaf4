"""The processes of the test, their clocks, and a relay that keeps a live import unfinished."""

import argparse
import http.server
import json
import os
import re
import signal
import socket
import socketserver
import subprocess
import sys
import threading
import time
import zipfile
from contextlib import suppress
from pathlib import Path
from random import Random
from urllib.parse import unquote, urlsplit

from s3 import ROOT, SECRET, TIMEOUT, Store

ENVIRONMENT = {name: value for name, value in os.environ.items() if not re.match("CAIRN_|MINIO_|MC_|AWS_", name)} | {
    "MINIO_ROOT_USER": ROOT,
    "MINIO_ROOT_PASSWORD": SECRET,
    "MINIO_UPDATE": "off",
    "MINIO_BROWSER": "off",
    # An outdated count of MinIO's keys would look like keys that MinIO does not list.
    "MINIO_SCANNER_SPEED": "slowest",
    "MINIO_CALLHOME_ENABLE": "off",
    "MC_UPDATE": "off",
    "AWS_EC2_METADATA_DISABLED": "true",
    "CAIRN_MINIO_VARIABLES": "on",
    "CAIRN_SOURCE_ACCESS_KEY": ROOT,
    "CAIRN_SOURCE_SECRET_KEY": SECRET,
}

CLOCKS = {"ahead": 1, "behind": -1}


def common_parser(description, programs):
    """Returns a parser with the options of all scenarios, and makes SIGTERM run the code that stops the servers."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    parser = argparse.ArgumentParser(description=description)
    for program in ("cairn", "minio", "mc", *programs):
        parser.add_argument(f"--{program}", required=True, type=os.path.abspath, help="path of the program")
    parser.add_argument("--dir", required=True, type=lambda path: Path(path).absolute(), help="an empty folder")
    parser.add_argument("--ports", required=True, help="six free loopback ports, separated by commas")
    parser.add_argument("--seed", required=True, type=int)
    parser.add_argument("--clock", choices=CLOCKS, help="how the source's clock differs from Cairn's")
    return parser


def wait_until(what, condition, pause=0.25):
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited in vain until {what}")
        time.sleep(pause)


def run(command, variables, check=True, cwd=None, stdin=""):
    env = ENVIRONMENT | variables
    result = subprocess.run(command, env=env, cwd=cwd, input=stdin, capture_output=True, text=True, timeout=TIMEOUT)
    if check and result.returncode:
        raise RuntimeError(f"{command} exited with {result.returncode}: {result.stdout}{result.stderr}")
    return result


def flip_last_bytes(files):
    """Damages the files, or undoes that damage."""
    for path in files:
        with path.open("r+b") as file:
            last = file.read()[-1]
            file.seek(-1, os.SEEK_END)
            file.write(bytes([last ^ 0xFF]))


def run_mc(program, server, command, check=True):
    """Runs `mc` in the test's folder, with the alias `store` for the server."""
    work = server.folder.parent
    variables = {"MC_CONFIG_DIR": str(work / "mc"), "MC_HOST_store": f"http://{ROOT}:{SECRET}@{server.address}"}
    return run([program, *command.split()], variables, check, work)


class Server(Store):
    def __init__(self, program, folder, port):
        super().__init__(port)
        self.program = program
        self.folder = folder
        self.log = folder.parent / f"{type(self).__name__.lower()}-{folder.name}.log"
        self.process = None
        self.variables = {}

    def launch(self, *options):
        command = [self.program, "server", self.folder, *options]
        env = ENVIRONMENT | self.variables
        with self.log.open("a") as log:
            self.process = subprocess.Popen(command, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        wait_until(f"{self.program} answers", self.is_ready)

    def is_ready(self):
        if self.process.poll() is not None:
            raise RuntimeError(f"{self.program} has stopped: {self.log.read_text()}")
        return self.answers()

    def stop(self):
        self.process.terminate()
        self.process.wait(TIMEOUT)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()


class Minio(Server):
    def __init__(self, program, mc, folder, port):
        super().__init__(program, folder, port)
        self.mc_program = mc

    def client(self, who=ROOT):
        """MinIO sometimes closes a connection just when it is reused, and the clients never retry."""
        client = super().client(who)
        client.close()
        return client

    def start(self):
        self.launch("--address", self.address)

    def mc(self, command):
        run_mc(self.mc_program, self, command)

    def import_iam(self, **files):
        """Loads one archive, because `mc` derives an expensive key for each separate change."""
        with zipfile.ZipFile(self.folder.parent / "seed.zip", "w") as archive:
            for name, records in files.items():
                archive.writestr(f"iam-assets/{name}.json", json.dumps(records))
        self.mc("admin cluster iam import store seed.zip")

    def export_iam(self, name):
        work = self.folder.parent
        self.mc(f"admin cluster iam export store --output {name}.zip")
        with zipfile.ZipFile(work / f"{name}.zip") as archive:
            archive.extractall(work / name)
        return work / name / "iam-assets"


class Cairn(Server):
    def shift_clock(self, source_clock, seed):
        """Puts the source up to ten minutes ahead or behind. Cairn's clock is shifted, because Go ignores libfaketime."""
        if not source_clock:
            return
        # A smaller difference could pass before the test writes again.
        seconds = Random(f"clock {seed}").randint(120, 600)
        print(f"the source's clock is {seconds} s {source_clock}", flush=True)
        # The command would stay between the test and the server, and pass no signal on.
        library = run(["faketime", "-m", "-f", "+0", "printenv", "LD_PRELOAD"], {}).stdout.strip()
        shift = f"{-CLOCKS[source_clock] * seconds:+}s"
        self.variables |= {"LD_PRELOAD": library, "FAKETIME": shift, "FAKETIME_DONT_FAKE_MONOTONIC": "1"}

    def start(self, *options):
        source = "--from-minio" if (self.folder / ".minio.sys").exists() else "--import-private-addresses"
        self.launch("--listen", self.address, "--console", "off", "--keep-free", "0", source, *options)

    def answers(self, who=ROOT):
        """With port 0, the server chooses a port, and writes its URL to a file."""
        if not self.port:
            with suppress(FileNotFoundError):
                self.locate(urlsplit((self.folder / "cairn-endpoint").read_text().strip()).port or 0)
        return bool(self.port) and super().answers(who)

    def admin(self, *arguments, check=True):
        return run([self.program, "admin", *arguments], self.variables | {"CAIRN_DIR": str(self.folder)}, check)

    def imports(self):
        jobs = json.loads(self.admin("job", "list", "--json").stdout)["jobs"]
        return [job for job in jobs if job["kind"] == "import"]

    def finish_imports(self):
        """Resumes the imports that rest, and returns all imports when they have ended."""

        def have_ended():
            jobs = self.imports()
            for job in jobs:
                if job["status"] == "resting":
                    self.admin("job", "resume", job["name"], "--no-wait", check=False)
            return all(job["ended"] for job in jobs)

        wait_until("the imports have ended", have_ended)
        return self.imports()


class Webhook(http.server.ThreadingHTTPServer):
    """Records the `BUCKET/KEY` of each event that Cairn sends."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if b'"aws:s3"' in body:
                self.server.announced.add(json.loads(body)["Key"])
            self.send_response(200)
            self.send_header("Content-Length", "0")
            self.end_headers()

        do_HEAD = do_POST

        def log_message(self, *_):
            pass

    def __init__(self, port):
        super().__init__(("127.0.0.1", port), self.Handler)
        self.url = f"http://127.0.0.1:{port}/"
        self.announced = set()
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Relay(socketserver.ThreadingTCPServer):
    """Forwards connections to a store, and records the downloads. Those of keys that match `held` wait for `released`."""

    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 256
    # The admin APIs of Cairn and MinIO are below /v1 and /minio, which are no buckets.
    DOWNLOAD = re.compile(rb"GET /(?!v1/|minio/)([^/ ?]+)/([^ ?]+)(\?((versionId|partNumber|x-id)=[^& ]*&?)*)? ")

    def __init__(self, port, store, held):
        super().__init__(("127.0.0.1", port), None)
        self.url = f"http://127.0.0.1:{port}"
        self.target = ("127.0.0.1", store.port)
        self.held = re.compile(held)
        self.downloads = set()
        self.released = threading.Event()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, client, _address):
        with suppress(OSError), socket.create_connection(self.target) as store:
            threading.Thread(target=self.forward, args=(client, store), daemon=True).start()
            self.forward(store, client)

    def forward(self, sender, receiver):
        with suppress(OSError):
            receiver.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := sender.recv(65536):
                if download := self.DOWNLOAD.match(data):
                    bucket, key = map(unquote, download.group(1, 2))
                    self.downloads.add((bucket, key))
                    if self.held.fullmatch(key):
                        self.released.wait()
                receiver.sendall(data)
            receiver.shutdown(socket.SHUT_WR)
