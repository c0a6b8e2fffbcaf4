"""The local side of a transfer."""

import hashlib
import os
import re
import stat
import threading
from collections.abc import Callable
from pathlib import Path, PureWindowsPath
from typing import IO

from ._errors import CairnError


def sha256(content: bytes | memoryview) -> str:
    return hashlib.sha256(content).hexdigest()


class Shared:
    """An open file that several threads read and write at offsets."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self._lock = threading.Lock()

    def read(self, offset: int, length: int) -> bytes:
        with self._lock:
            self._file.seek(offset)
            return self._file.read(length)

    def write(self, offset: int, content: bytes | memoryview) -> None:
        with self._lock:
            self._file.seek(offset)
            self._file.write(content)

    def flush(self) -> None:
        """Make the bytes durable that were written so far."""
        self._file.flush()
        os.fsync(self._file.fileno())


def partial(target: Path, etag: str) -> Path:
    """Return where a download collects its bytes. All downloads that share this file write the same bytes."""
    return target.with_name(f".cairn-{sha256(os.fsencode(f'{target.name}/{etag}'))[:32]}.partial")


def inside(folder: Path, name: str) -> Path:
    """Return the path for the rest of a key, which must not lead out of the folder."""
    is_foreign = os.name == "nt" and ("\\" in name or ":" in name or PureWindowsPath(name).is_reserved())
    if is_foreign or "\0" in name or {"", ".", ".."} & set(name.split("/")):
        raise CairnError("InvalidArgument", f"{name!r}: this key cannot be a path inside of the folder")
    return folder / name


def contained(folder: str, path: str) -> str:
    """Check a path that consists of a folder and the rest of a key. Repeated slashes count as one."""
    name = "/".join(filter(None, path.removeprefix(folder.rstrip("/")).split("/")))
    return str(inside(Path(folder), name)) if name else path


def open_regular(path: Path) -> IO[bytes]:
    # Opening a pipe would wait for a writer.
    if not stat.S_ISREG(path.stat().st_mode):
        raise CairnError("InvalidArgument", f"{path} is not a regular file")
    return path.open("rb")


def status_before_upload(file: IO[bytes]) -> os.stat_result:
    opened = os.fstat(file.fileno())
    # The files of /proc claim to be empty.
    if not opened.st_size and Shared(file).read(0, 1):
        raise CairnError("InvalidArgument", f"{file.name}: its length is not known")
    return opened


def check_unchanged(file: IO[bytes], opened: os.stat_result) -> None:
    now = os.fstat(file.fileno())
    if (now.st_size, now.st_mtime_ns) != (opened.st_size, opened.st_mtime_ns):
        raise CairnError("FileChanged", f"{file.name}: the file has changed during the upload")


class FolderScan:
    """The sizes of all files in a folder, and the errors of what cannot be read. It follows links."""

    def __init__(self, folder: Path, notice: Callable[[str], None]) -> None:
        self.sizes: dict[Path, int] = {}
        self.failures: dict[str, Exception] = {}
        self._notice = notice
        self._visit(folder, [])

    def _visit(self, path: Path, entered: list[Path]) -> None:
        try:
            found = path.stat()
            if stat.S_ISDIR(found.st_mode):
                self._enter(path, entered)
            elif not re.fullmatch(r"\.cairn-[0-9a-f]{32}\.partial", path.name):
                self.sizes[path] = found.st_size
        except OSError as error:
            self.failures[str(path)] = error

    def _enter(self, folder: Path, entered: list[Path]) -> None:
        real = folder.resolve()
        if any(outer.is_relative_to(real) for outer in entered):
            self._notice(f"{folder} is left out, because it links to a folder that contains it")
            return
        if not (paths := sorted(folder.iterdir())):
            self._notice(f"{folder}: an empty folder is not stored")
        for path in paths:
            self._visit(path, [*entered, real])
