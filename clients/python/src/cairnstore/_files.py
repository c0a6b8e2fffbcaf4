"""The local side of a transfer."""

import hashlib
import os
import threading
from collections.abc import Iterator
from pathlib import Path, PureWindowsPath
from typing import IO

from ._errors import CairnError


def sha256(content: bytes) -> str:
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

    def write(self, offset: int, content: bytes) -> None:
        with self._lock:
            self._file.seek(offset)
            self._file.write(content)


def partial(target: Path, etag: str) -> Path:
    """Return where a download collects its bytes. All downloads that share this file write the same bytes."""
    return target.with_name(f".cairn-{sha256(os.fsencode(f'{target.name}/{etag}'))[:32]}.partial")


def inside(folder: Path, name: str) -> Path:
    """Return the path for the rest of a key, which must not lead out of the folder."""
    is_foreign = os.name == "nt" and ("\\" in name or ":" in name or PureWindowsPath(name).is_reserved())
    if is_foreign or {"", ".", ".."} & set(name.split("/")):
        raise CairnError("InvalidArgument", f"{name!r}: this key cannot be a path inside of the folder")
    return folder / name


def below(folder: Path, prefix: str = "") -> Iterator[str]:
    """Yield the relative names of all files. It follows links to files, and no links to folders."""
    for path in sorted(folder.iterdir()):
        if path.is_dir() and not path.is_symlink():
            yield from below(path, f"{prefix}{path.name}/")
        elif path.is_file() and not path.match(".cairn-*.partial"):
            yield prefix + path.name
