"""Runs the clients as programs."""

import base64
import hashlib
import json
import os
import random
import re
import subprocess
from dataclasses import dataclass
from pathlib import Path

CLIENTS = Path(__file__).parent.parent
MIB = 1 << 20
IS_LONG = "CAIRN_LONG" in os.environ
# The server may answer any write with SlowDown on a busy machine. The tests try again every second.
SLOW_DOWN_ATTEMPTS = 300


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=900, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def cairn(*arguments):
    return run(os.environ["CAIRN_BIN"], *arguments).strip()


def noise(seed, length):
    """Return bytes that no other seed shares, so that no test finds the chunks of another one."""
    source = random.Random(seed)
    return b"".join(source.randbytes(min(MIB, length - at)) for at in range(0, length, MIB))


def md5(content: bytes) -> str:
    """Return the value that rclone expects in the metadata `md5chksum`."""
    return base64.b64encode(hashlib.md5(content).digest()).decode()


def copy_arguments(order):
    path, url = order["path"], order["url"]
    is_upload = order["do"] == "upload"
    arguments = ["cp", path, url] if is_upload else ["cp", url, path]
    if os.path.isdir(path) if is_upload else url.endswith("/"):
        arguments.append("--recursive")
    options = {"timeout": "--timeout", "as_of": "--as-of", "version": "--version-id", "type": "--content-type"}
    options["base"] = "--base"
    arguments += [f"--tag={key}={value}" for key, value in order.get("tags", {}).items()]
    arguments += ["--allow-incomplete"] * order.get("allow_incomplete", False)
    return arguments + [f"{option}={order[name]}" for name, option in options.items() if name in order]


@dataclass
class Program:
    """`cairn cp`, or the driver of a library."""

    name: str
    command: list
    endpoint: str

    def start(self, do, **order):
        order = {name: str(value) if isinstance(value, Path) else value for name, value in order.items()} | {"do": do}
        arguments = copy_arguments(order) if self.name == "cp" else [json.dumps(order)]
        environment = os.environ | {"CAIRN_ENDPOINT": self.endpoint}
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        return subprocess.Popen([*self.command, *arguments], env=environment, text=True, **pipes)

    def finish(self, process):
        try:
            return process.communicate(timeout=900)
        finally:
            process.kill()

    def __call__(self, do, **order):
        output, errors = self.finish(process := self.start(do, **order))
        assert process.returncode == 0, errors
        if self.name == "cp":
            return dict(zip(["files", "bytes", "transferred"], map(int, re.findall(r"\d+", output)), strict=True))
        return json.loads(output)

    def refuses(self, why, do, **order):
        _, errors = self.finish(process := self.start(do, **order))
        assert process.returncode != 0 and why in errors, errors
