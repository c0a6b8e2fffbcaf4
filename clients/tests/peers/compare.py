"""Times the client libraries against boto3, s3fs and the AWS SDKs, with new random data.

    with-server -- python3 clients/tests/peers/compare.py FOLDER [--only NAME…] [--mib N] [--files N] [--turns N]

FOLDER keeps the installed libraries between runs. The AWS SDK for Go is Debian's package. Go uses
the SHA instructions of the processor only since version 1.21.
"""

import argparse
import filecmp
import os
import shutil
import subprocess
import sys
import uuid
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
CLIENTS = HERE.parent.parent
MIB = 1 << 20
SMALL_FILE = 20_000
GO_PACKAGES = ["aws-aws-sdk-go-v2", "aws-smithy-go", "jmespath-go-jmespath"]
COMPARISONS = {
    "python": ("boto3", ["upload", "download", "download-parts"]),
    "fsspec": ("s3fs", ["write", "pipe", "open-each"]),
    "js": ("sdk", ["upload", "download", "download-parts"]),
    "go": ("sdk", ["upload", "download", "download-parts"]),
}


@dataclass(frozen=True, order=True)
class Cost:
    seconds: float
    client_cpu: float
    server_cpu: float
    megabytes: int

    def __str__(self):
        return f"{self.seconds:.2f} | {self.client_cpu:.2f} | {self.server_cpu:.2f} | {self.megabytes}"


def install(name, folder):
    """Install the library and its peer, and return the command that makes one transfer."""
    home = folder / ("python" if name == "fsspec" else name)
    is_new = not home.exists()
    home.mkdir(parents=True, exist_ok=True)

    def run(*command):
        subprocess.run(command, cwd=home, check=True, stdout=subprocess.DEVNULL)

    if name == "js":
        shutil.copytree(CLIENTS / "js", home, dirs_exist_ok=True, ignore=shutil.ignore_patterns("node_modules"))
        shutil.copy(HERE / "transfer.mjs", home)
        if is_new:
            run("npm", "install", "--no-save", "@aws-sdk/client-s3", "@aws-sdk/lib-storage")
        run("npm", "run", "prepare")
        return ["node", home / "transfer.mjs"]
    if name == "go":
        shutil.copy(HERE / "transfer.go", home)
        gopath = home / "usr/share/gocode"
        if is_new:
            run("apt-get", "download", *(f"golang-github-{package}-dev" for package in GO_PACKAGES))
            for package in home.glob("*.deb"):
                run("dpkg", "--extract", package, ".")
        shutil.rmtree(library := gopath / "src/cairn.example/cairnstore", ignore_errors=True)
        shutil.copytree(CLIENTS / "go", library)
        run("env", "GO111MODULE=off", f"GOPATH={gopath}", "go", "build", "transfer.go")
        return [home / "transfer"]
    if is_new:
        run(sys.executable, "-m", "venv", ".")
        run("bin/pip", "install", "s3fs", CLIENTS / "python")
    return ["env", f"PYTHONPATH={CLIENTS / 'python/src'}", home / "bin/python", "-B", HERE / "transfer.py"]


def server_cpu():
    fields = Path(f"/proc/{os.environ['CAIRN_SERVER_PID']}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure(command):
    """The program prints the seconds and the CPU seconds of its transfer, which exclude its start."""
    before = server_cpu()
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        sys.exit(f"{command} failed")
    return Cost(*map(float, output.split()), server_cpu() - before, usage.ru_maxrss // 1000)


def send(method, path):
    keys = f"{os.environ['AWS_ACCESS_KEY_ID']}:{os.environ['AWS_SECRET_ACCESS_KEY']}"
    signature = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", keys, "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
    subprocess.run(["curl", "-fsS", *signature, "-X", method, f"{os.environ['CAIRN_ENDPOINT']}/{path}"], check=True)


def fill(path, size):
    with path.open("wb") as file:
        for at in range(0, size, MIB):
            file.write(os.urandom(min(MIB, size - at)))
        os.fsync(file.fileno())


def turn(name, command, folder, arguments, number):
    """Yield each operation with the cost for the library and for its peer."""
    peer, operations = COMPARISONS[name]
    send("PUT", bucket := f"peers-{uuid.uuid4()}")
    for operation in operations:
        costs = {}
        # Each side goes first in every other turn.
        for side in [peer, "cairn"] if number % 2 else ["cairn", peer]:
            if operation.startswith("download"):
                # `download-parts` reads the multipart upload of the peer.
                key = f"upload-{peer if operation == 'download-parts' else 'cairn'}"
                costs[side] = measure([*command, side, "download", bucket, key, folder / "copy"])
                if not filecmp.cmp(folder / key, folder / "copy", shallow=False):
                    sys.exit(f"{side} has downloaded other bytes")
                (folder / "copy").unlink()
            else:
                key = f"{operation}-{side}"
                is_large = operation in ("upload", "write")
                fill(folder / key, arguments.mib * MIB if is_large else arguments.files * SMALL_FILE)
                costs[side] = measure([*command, side, operation, bucket, key, folder / key])
        yield operation, (costs["cairn"], costs[peer])
    for file in folder.glob("*-*"):
        file.unlink()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=lambda text: Path(text).resolve())
    parser.add_argument("--only", nargs="+", choices=COMPARISONS, default=list(COMPARISONS))
    parser.add_argument("--mib", type=int, default=256, help="the size of a large file")
    parser.add_argument("--files", type=int, default=1000, help="the number of small files")
    parser.add_argument("--turns", type=int, default=2, help="the fastest turn counts; 0 only installs")
    arguments = parser.parse_args()
    commands = {name: install(name, arguments.folder) for name in arguments.only}
    (data := arguments.folder / "data").mkdir(exist_ok=True)
    keys = {"AWS_ACCESS_KEY_ID": "CAIRN_ACCESS_KEY", "AWS_SECRET_ACCESS_KEY": "CAIRN_SECRET_KEY"}
    os.environ.update({name: os.environ[given] for name, given in keys.items()}, AWS_DEFAULT_REGION="us-east-1")
    os.environ.update(AWS_EC2_METADATA_DISABLED="true", no_proxy="*")
    print("| operation | speed | seconds | client's CPU | server's CPU | MB | peer: seconds | CPU | server's | MB |")
    print("|---" * 10 + "|")
    for name, command in commands.items():
        turns = [dict(turn(name, command, data, arguments, number)) for number in range(arguments.turns)]
        for operation in turns[0] if turns else []:
            own, peer = map(min, zip(*(costs[operation] for costs in turns), strict=True))
            print(f"| {name} {operation} | {peer.seconds / own.seconds:.2f} | {own} | {peer} |", flush=True)


main()
