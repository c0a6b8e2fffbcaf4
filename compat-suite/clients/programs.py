"""Runs client programs with the credentials in the environment and without any settings of the user."""

import os
import pathlib
import subprocess
import tempfile
import time
from collections.abc import Iterable

from material import ACCESS_KEY, HANG_LIMIT, REGION, SECRET_KEY, SLOW_DOWN, TREE, fresh_bucket
from outcomes import expect, short


class Program:
    """A program with a temporary home directory, which is also its working directory."""

    def __init__(self, *line: object, **environment: str) -> None:
        self.line = [str(word) for word in line]
        self.folder = tempfile.TemporaryDirectory(prefix="cairn-client-")
        self.home = pathlib.Path(self.folder.name)
        self.environment = {
            "PATH": os.environ["PATH"], "HOME": str(self.home), "LC_ALL": "C.UTF-8",
            "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
            "AWS_DEFAULT_REGION": REGION, "AWS_REGION": REGION, "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_MAX_ATTEMPTS": "1", "AWS_PAGER": "", **environment,
        }

    def write(self, name: str, body: bytes) -> str:
        """Writes a file in the home directory and returns its name."""
        path = self.home / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(body)
        return name

    def write_old(self, name: str, body: bytes) -> None:
        """Writes a file with an old timestamp. A sync uploads files again that are newer than their objects."""
        os.utime(self.home / self.write(name, body), (1_600_000_000, 1_600_000_000))

    def read(self, name: str) -> bytes:
        return (self.home / name).read_bytes()

    def ended(self, *arguments: object, body: bytes | None = None) -> tuple[int, bytes, str]:
        """Runs the program. Returns its exit code, standard output and standard error."""
        deadline = time.monotonic() + HANG_LIMIT
        while True:
            done = self.attempt([*self.line, *map(str, arguments)], body)
            if not self.was_slowed(done) or time.monotonic() > deadline:
                break
            time.sleep(1)
        return done.returncode, done.stdout, done.stderr.decode(errors="replace")

    def attempt(self, line: list[str], body: bytes | None) -> subprocess.CompletedProcess[bytes]:
        """Runs the command line once."""
        return subprocess.run(
            line, cwd=self.home, env=self.environment,
            input=body, stdin=None if body is not None else subprocess.DEVNULL,
            capture_output=True, timeout=HANG_LIMIT, check=False,
        )

    def was_slowed(self, done: subprocess.CompletedProcess[bytes]) -> bool:
        """Whether the program has failed because the server was busy."""
        return done.returncode != 0 and SLOW_DOWN.encode() in done.stderr

    def bytes_of(self, *arguments: object, body: bytes | None = None) -> bytes:
        """Runs the program, which must succeed, and returns its output."""
        code, out, err = self.ended(*arguments, body=body)
        if code != 0:
            raise AssertionError(f"{short(' '.join(map(str, arguments)))} failed with exit code {code}: {short(err)}")
        return out

    def run(self, *arguments: object, body: bytes | None = None) -> str:
        """Like `bytes_of`, but returns text."""
        return self.bytes_of(*arguments, body=body).decode(errors="replace")

    def refused(self, *arguments: object, words: Iterable[str]) -> None:
        """Runs the program, which must fail and print all of these words."""
        code, out, err = self.ended(*arguments)
        said = out.decode(errors="replace") + err
        if code == 0:
            raise AssertionError(f"the command must fail, but it succeeded: {short(' '.join(map(str, arguments)))}")
        missing = [word for word in words if word not in said]
        if missing:
            raise AssertionError(f"the output does not contain {missing}: {short(said)}")


class S3Program(Program):
    """A program for `s3://` URLs and its bucket. The first case creates the bucket, and the last one deletes it."""

    def __init__(self, name: str, *line: object) -> None:
        super().__init__(*line)
        self.bucket = fresh_bucket(name)

    def url(self, key: str = "") -> str:
        return f"s3://{self.bucket}/{key}"

    def write_tree(self) -> None:
        """Writes the files of `TREE`."""
        for name, body in TREE.items():
            self.write_old(name, body)

    def expect_tree_in(self, folder: str) -> None:
        """Fails if `folder` does not have the files of `TREE`."""
        for name, body in TREE.items():
            expect(self.read(name.replace("tree", folder, 1)), body, name)
