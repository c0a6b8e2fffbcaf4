"""Cuts contents into chunks by the rule that all clients of Cairn follow."""

from collections.abc import Iterator
from typing import IO

import numpy as np
from numpy.typing import NDArray

CHUNK_MIN = 256 << 10
CHUNK_MAX = 4 << 20
_WINDOW = 32
_BORDER = 1 << 13
# The arrays for a block fit into the cache of the processor.
_BLOCK = 64 << 10


def _table() -> NDArray[np.uint32]:
    value = np.arange(1, 257, dtype=np.uint32) * np.uint32(0x9E3779B9)
    value = (value ^ (value >> 16)) * np.uint32(0x85EBCA6B)
    value = (value ^ (value >> 13)) * np.uint32(0xC2B2AE35)
    return (value ^ (value >> 16)).astype(np.uint32)


_TABLE = _table()


def _first_length(ahead: memoryview) -> int:
    content = np.frombuffer(ahead, np.uint8)
    for end in range(CHUNK_MIN, len(content), _BLOCK):
        hashes = _TABLE.take(content[end - _WINDOW : end + _BLOCK - 1])
        # Each step doubles the number of bytes that a hash covers.
        for width in (1, 2, 4, 8, 16):
            hashes = (hashes[:-width] << np.uint32(width)) + hashes[width:]
        if hashes.min() < _BORDER:
            return end + int((hashes < _BORDER).argmax())
    return len(content)


def chunks(content: IO[bytes]) -> Iterator[bytes]:
    """Yield the chunks of the rest of a binary file."""
    ahead = memoryview(b"")
    while True:
        while len(ahead) < CHUNK_MAX and (more := content.read(2 * CHUNK_MAX)):
            ahead = memoryview(b"".join([ahead, more]))
        if not ahead:
            return
        length = _first_length(ahead[:CHUNK_MAX])
        yield bytes(ahead[:length])
        ahead = ahead[length:]
