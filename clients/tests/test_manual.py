"""Runs the commands of the README and the quick start as printed, with the program under test and on a free port."""

import os
import re
import shutil
import signal
import subprocess
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from programs import CLIENTS, run

ROOT = CLIENTS.parent
PRINTED_ENDPOINT = "http://127.0.0.1:9000"
# The program is already built, and these tests are a part of the test run.
CARGO = 'cargo() { if [ "$1" = run ]; then exec target/debug/cairn "${@:3}"; fi; }\n'
# The status fails if other programs have nearly filled the disk of this machine.
STATUS = 'cairn() { command cairn "$@" || [[ $1 = status && $(command cairn "$@") = *"Low on free space"* ]]; }\n'
PATH = 'export PATH="$PWD/target/debug:$PATH"\n'


def blocks(text, language="sh"):
    return re.findall(f"```{language}\n(.*?)```", text, re.DOTALL)


def readme():
    return blocks((ROOT / "README.md").read_text().split("\n## Install\n")[0])


@pytest.fixture
def clone(tmp_path):
    """The options of a shell in a new clone, whose user has no settings."""
    (tmp_path / "target/debug").mkdir(parents=True)
    (tmp_path / "target/debug/cairn").symlink_to(Path(os.environ["CAIRN_BIN"]).resolve())
    for name in ["README.md", "LICENSE"]:
        shutil.copy(ROOT / name, tmp_path)
    environment = {
        "HOME": str(tmp_path),
        "PATH": f"{os.environ['CAIRN_CLIENTS']}/venv/bin:{os.environ['PATH']}",
        "AWS_EC2_METADATA_DISABLED": "true",
        "CAIRN_LISTEN": "127.0.0.1:0",
        "CAIRN_CONSOLE": "off",
    }
    return {"cwd": tmp_path, "env": environment}


@contextmanager
def second_terminal(clone, start):
    """Start a server, and return a function that runs commands after the `export` lines that the server has printed."""
    shell = ["bash", "-e", "-o", "pipefail", "-c"]
    # A server prints the root credentials only to a terminal.
    screen, device = os.openpty()
    options = {"stdout": device, "stderr": device, "start_new_session": True}
    with open(screen) as output, subprocess.Popen([*shell, CARGO + start], **options, **clone) as server:
        os.close(device)
        try:
            printed = ""
            while "CAIRN_ENDPOINT=" not in printed:
                line = output.readline()
                assert line, printed
                printed += line
            exports = "".join(re.findall(r"^ *(export .*\n)", printed, re.MULTILINE))
            endpoint = re.search(r"CAIRN_ENDPOINT=(\S+)", exports)[1]
            prelude = CARGO + STATUS + exports
            yield lambda script: run(*shell, prelude + script.replace(PRINTED_ENDPOINT, endpoint), **clone)
        finally:
            os.killpg(server.pid, signal.SIGTERM)
            # Reading fails once the server has exited and closed the terminal.
            with suppress(OSError):
                output.read()


def test_the_readme(clone):
    start, own, aws, curl, _, _ = readme()
    text = (ROOT / "README.md").read_text()
    with second_terminal(clone, start) as terminal:
        assert "One disk failure could lose data" in terminal(own).split(text)[1]
        assert "README.md" in terminal(aws)
        assert terminal(curl).endswith(text)


@pytest.mark.skipif(not (shutil.which("s3fs") and os.access("/dev/fuse", os.W_OK)), reason="s3fs cannot mount here")
def test_the_mount_of_the_readme(clone):
    start, own, _, _, mount, _ = readme()
    with second_terminal(clone, start) as terminal:
        terminal(own)
        assert "README.md" in terminal(f"trap '! mountpoint -q ~/first || umount -l ~/first' EXIT\n{mount}")


def test_the_development_server_of_the_readme(clone):
    with second_terminal(clone, PATH + readme()[-1]) as terminal:
        assert "uploads" in terminal("AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test target/debug/cairn ls")


def test_the_quick_start(clone):
    page = (ROOT / "docs/getting-started/quick-start.md").read_text()
    build, start, *steps = blocks(page)
    with second_terminal(clone, build + start) as terminal:
        assert blocks(page, "text")[-1].removeprefix("Healthy") in terminal(build + "".join(steps))
        assert terminal(build + "cairn cat s3://first/README.md") == (ROOT / "README.md").read_text()
