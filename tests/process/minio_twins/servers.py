"""The processes of the test, and a relay that keeps a live import unfinished."""

import json
import os
import re
import socket
import socketserver
import subprocess
import threading
import time
import zipfile
from contextlib import suppress

from s3 import ROOT, SECRET, TIMEOUT, Store

ENVIRONMENT = {name: value for name, value in os.environ.items() if not re.match("CAIRN_|MINIO_|MC_|AWS_", name)} | {
    "MINIO_ROOT_USER": ROOT,
    "MINIO_ROOT_PASSWORD": SECRET,
    "MINIO_UPDATE": "off",
    "MINIO_BROWSER": "off",
    "MINIO_CALLHOME_ENABLE": "off",
    "CAIRN_MINIO_VARIABLES": "on",
    "CAIRN_SOURCE_ACCESS_KEY": ROOT,
    "CAIRN_SOURCE_SECRET_KEY": SECRET,
}


def wait_until(what, condition):
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited in vain until {what}")
        time.sleep(0.25)


def run(command, variables, check=True, cwd=None):
    env = ENVIRONMENT | variables
    result = subprocess.run(command, env=env, cwd=cwd, input="", capture_output=True, text=True, timeout=TIMEOUT)
    if check and result.returncode:
        raise RuntimeError(f"{command} exited with {result.returncode}: {result.stdout}{result.stderr}")
    return result


class Server(Store):
    def __init__(self, program, folder, port):
        super().__init__(port)
        self.program = program
        self.folder = folder
        self.log = folder.parent / f"{type(self).__name__.lower()}-{folder.name}.log"
        self.process = None

    def launch(self, *options):
        command = [self.program, "server", self.folder, *options]
        with self.log.open("a") as log:
            self.process = subprocess.Popen(command, env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        wait_until(f"{self.program} answers", self.is_ready)

    def is_ready(self):
        if self.process.poll() is not None:
            raise RuntimeError(f"{self.program} has stopped: {self.log.read_text()}")
        return self.answers()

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

    def stop(self):
        self.process.terminate()
        self.process.wait(TIMEOUT)

    def mc(self, command):
        """Runs `mc` in the test's folder, with the alias `store` for this server."""
        work = self.folder.parent
        variables = {"MC_CONFIG_DIR": str(work / "mc"), "MC_HOST_store": f"http://{ROOT}:{SECRET}@{self.address}"}
        run([self.mc_program, *command.split()], variables, cwd=work)

    def export_iam(self, name):
        work = self.folder.parent
        self.mc(f"admin cluster iam export store --output {name}.zip")
        with zipfile.ZipFile(work / f"{name}.zip") as archive:
            archive.extractall(work / name)
        return work / name / "iam-assets"


class Cairn(Server):
    def start(self):
        source = "--from-minio" if (self.folder / ".minio.sys").exists() else "--import-private-addresses"
        self.launch("--listen", self.address, "--console", "off", "--keep-free", "0", source)

    def admin(self, *arguments, check=True):
        return run([self.program, "admin", *arguments], {"CAIRN_DIR": str(self.folder)}, check)

    def imports(self):
        jobs = json.loads(self.admin("job", "list", "--json").stdout)["jobs"]
        return [job for job in jobs if job["kind"] == "import"]


class Relay(socketserver.ThreadingTCPServer):
    """Forwards connections to a store, but holds the downloads of one key in each bucket until `released` is set."""

    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 256

    def __init__(self, port, store, key):
        super().__init__(("127.0.0.1", port), None)
        self.url = f"http://127.0.0.1:{port}"
        self.target = ("127.0.0.1", store.port)
        self.download = re.compile(rf"GET /[^/ ]+/{key}[ ?]".encode())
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
                if self.download.match(data):
                    self.released.wait()
                receiver.sendall(data)
            receiver.shutdown(socket.SHUT_WR)
