"""Compares `cairn sync` with aws-cli and rclone: with-server -- python3 clients/tests/small_files.py [FILES].

Each program uploads a folder twice directly, for the times, and twice through a proxy that counts its requests.
"""

import os
import random
import shutil
import sys
import tempfile
import time
from pathlib import Path

from programs import run
from proxy import Proxy, serving

ENDPOINT = os.environ["CAIRN_ENDPOINT"]
COMMANDS = {
    os.environ["CAIRN_BIN"]: "sync --quiet --endpoint {endpoint} files s3://{prefix}",
    "aws": "s3 sync --quiet --endpoint-url {endpoint} files s3://{prefix}",
    "rclone": "sync --s3-provider Other --s3-env-auth --s3-endpoint {endpoint} files :s3:{prefix}",
}


def main(home, count):
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": home,
        "AWS_ACCESS_KEY_ID": os.environ["CAIRN_ACCESS_KEY"],
        "AWS_SECRET_ACCESS_KEY": os.environ["CAIRN_SECRET_KEY"],
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_EC2_METADATA_DISABLED": "true",
    }

    def sync(program, endpoint, prefix):
        arguments = COMMANDS[program].format(endpoint=endpoint, prefix=f"small/{Path(program).name}/{prefix}")
        began = time.monotonic()
        run(program, *arguments.split(), env=environment, cwd=home)
        return time.monotonic() - began

    for number in range(count):
        (folder := home / f"files/{number % 100}").mkdir(parents=True, exist_ok=True)
        (folder / str(number)).write_bytes(random.randbytes(1024))
    run("aws", "--endpoint-url", ENDPOINT, "s3", "mb", "s3://small", env=environment)
    for program in COMMANDS:
        if not shutil.which(program):
            print(f"{program} is not installed")
            continue
        for turn in ["first", "second"]:
            seconds = sync(program, ENDPOINT, "timed")
            with serving(Proxy(ENDPOINT)) as proxy:
                sync(program, proxy.endpoint, "counted")
            print(f"{Path(program).name}, {turn} run: {seconds:.1f} s, {len(proxy.requests)} requests", flush=True)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        main(Path(scratch), int(sys.argv[1]) if sys.argv[1:] else 10_000)
