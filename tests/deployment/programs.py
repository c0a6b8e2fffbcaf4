"""Finds and runs programs, and waits for their effects."""

import os
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")

PROJECT = Path(__file__).resolve().parents[2]
CHART = PROJECT / "kubernetes/chart"
CLIENTS = Path(os.environ.get("CAIRN_CLIENTS", PROJECT / "target/clients"))
CAIRN = Path(os.environ.get("CAIRN_BIN", PROJECT / "target/full-check/cairn"))
HELM = CLIENTS / "helm/bin/helm"
ROOT_KEYS = ("rootadmin", "correct-horse")
# In seconds. This deadline only catches hangs.
HANG_LIMIT = 600


class CommandError(Exception):
    """A command has failed. The message contains its output."""


def run(*words: str | Path, stdin: str = "") -> str:
    """Run a command, and return its standard output."""
    done = subprocess.run(words, input=stdin, capture_output=True, text=True, timeout=HANG_LIMIT + 60)
    if done.returncode != 0:
        raise CommandError(f"{Path(words[0]).name} exited with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def start(log: str, *words: str | Path) -> subprocess.Popen[bytes]:
    """Start a daemon, which ends with the namespaces at the latest."""
    with open(f"/var/log/{log}.log", "ab") as output:
        return subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=output, stderr=output, cwd="/var/lib")


def step(text: str) -> None:
    print(time.strftime("%T"), text, flush=True)


def eventually(what: str, attempt: Callable[[], T]) -> T:
    """Repeat `attempt` until it returns a true value."""
    step(f"waiting until {what}")
    deadline, seen = time.monotonic() + HANG_LIMIT, None
    while time.monotonic() < deadline:
        try:
            if seen := attempt():
                return seen
        except (CommandError, OSError) as error:
            seen = error
        time.sleep(2)
    raise TimeoutError(f"gave up waiting until {what}: {seen}")


def last_release() -> tuple[str, str]:
    """Return the version and the commit of the last release."""
    version, commit, _level = (PROJECT / "tests/released/releases.tsv").read_text().splitlines()[-1].split()
    return version, commit


def released_folder(name: str, destination: Path) -> Path:
    """Copy a folder of the repository as the last release had it."""
    archive = destination / "released.tar"
    run("git", "-c", "safe.directory=*", "-C", PROJECT, "archive", "--output", archive, last_release()[1], name)
    run("tar", "-C", destination, "-xf", archive)
    return destination / name
