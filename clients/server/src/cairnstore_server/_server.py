"""Starts, resets and stops `cairn dev server`."""

from __future__ import annotations

import os
import shlex
import subprocess
import threading
from collections.abc import Sequence
from concurrent.futures import Future
from concurrent.futures import TimeoutError as FutureTimeout
from typing import IO, Any, ClassVar

from ._program import find_program

_START_TIMEOUT = 60
_STOP_TIMEOUT = 10
_DEFAULT_OPTIONS = {"--listen": "127.0.0.1:0", "--console": "off"}


class ServerError(Exception):
    """The server did not start, or could not be reset."""


class DevServer:
    """A development server on a free port. `arguments` are further options of `cairn dev server`.

    Paths in them are relative to `cwd`.
    The server is ready when the constructor returns. Use it as a context manager, or call `stop`.
    """

    endpoint: str
    """The URL of S3."""
    environment: dict[str, str]
    """The variables that lead SDKs and `cairn` to this server."""
    running_addresses: ClassVar[set[str]] = set()
    """The `host:port` of each server that this process runs."""

    def __init__(self, arguments: Sequence[str] = (), cwd: str | os.PathLike[str] | None = None) -> None:
        self._program = find_program()
        self._address = ""
        named = {argument.partition("=")[0] for argument in arguments}
        defaults = [f"{option}={value}" for option, value in _DEFAULT_OPTIONS.items() if option not in named]
        variables = dict(os.environ)
        # The kernel ends the server with the thread that has started it, so that a killed test run leaves no process.
        if threading.current_thread() is threading.main_thread():
            variables["CAIRN_PARENT_PID"] = str(os.getpid())
        command = [str(self._program), "dev", "server", *defaults, *arguments]
        self._process = subprocess.Popen(
            command,
            cwd=cwd,
            env=variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            text=True,
            errors="replace",
        )
        exports: Future[dict[str, str]] = Future()
        threading.Thread(target=_read_output, args=(self._process.stdout, exports), daemon=True).start()
        try:
            self.environment = exports.result(_START_TIMEOUT)
        except BaseException as error:
            self.stop()
            if isinstance(error, (EOFError, FutureTimeout)):
                raise ServerError(f"`{shlex.join(command)}` did not start: see its standard error") from None
            raise
        self.endpoint = self.environment["AWS_ENDPOINT_URL"]
        scheme, _, self._address = self.endpoint.partition("://")
        self.running_addresses.add(self._address)
        # delta-rs, Lance and other programs that build on the crate object_store refuse HTTP by default.
        if scheme == "http":
            self.environment["AWS_ALLOW_HTTP"] = "true"

    def client(self, service: str = "s3", **options: Any) -> Any:
        """Return a boto3 client of `s3`, `iam` or `sts`. The options replace those for this server."""
        try:
            import boto3
        except ImportError as error:
            raise ImportError("the client needs boto3: install `cairnstore-server[pytest]`") from error
        own = {
            "endpoint_url": self.endpoint,
            "aws_access_key_id": self.environment["AWS_ACCESS_KEY_ID"],
            "aws_secret_access_key": self.environment["AWS_SECRET_ACCESS_KEY"],
            "region_name": self.environment["AWS_REGION"],
            "verify": self.environment.get("AWS_CA_BUNDLE"),
        }
        # A new session would load the descriptions of the services for each test.
        if not hasattr(self, "_session"):
            self._session = boto3.Session()
        return self._session.client(service, **{**own, **options})

    def reset(self) -> None:
        """Delete all buckets, users and settings, and create the declared ones again."""
        if (status := self._process.poll()) is not None:
            raise ServerError(f"the server has ended with status {status}")
        command = [str(self._program), "dev", "reset"]
        # The variables of the test could lead the command to another store.
        reset = subprocess.run(command, env=self.environment, capture_output=True, text=True, check=False)
        if reset.returncode != 0:
            raise ServerError(reset.stderr.strip())

    def stop(self) -> None:
        """Stop the server, which removes its temporary directory."""
        self.running_addresses.discard(self._address)
        self._process.terminate()
        try:
            self._process.wait(_STOP_TIMEOUT)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()

    def __enter__(self) -> DevServer:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()


def _read_output(output: IO[str], exports: Future[dict[str, str]]) -> None:
    """Collect the `export` lines of the start, and then drain the pipe until the server ends."""
    found: dict[str, str] = {}
    with output:
        for line in output:
            if not exports.done() and line.lstrip().startswith("export "):
                found.update(word.partition("=")[::2] for word in shlex.split(line)[1:])
                if "AWS_ENDPOINT_URL" in found:
                    exports.set_result(found)
    if not exports.done():
        exports.set_exception(EOFError())
