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
_BLOCK = 128 << 10


def _table() -> NDArray[np.uint32]:
    value = np.arange(1, 257, dtype=np.uint32) * np.uint32(0x9E3779B9)
    value = (value ^ (value >> 16)) * np.uint32(0x85EBCA6B)
    value = (value ^ (value >> 13)) * np.uint32(0xC2B2AE35)
    return (value ^ (value >> 16)).astype(np.uint32)


_TABLE = _table()
# The hashes of two bytes, indexed by their value in little-endian order.
_OF_PAIR = (np.tile(_TABLE, 256) << np.uint32(1)) + np.repeat(_TABLE, 256)


def _first_border(window: bytes) -> int | None:
    """Return the first length above `_WINDOW` at which a chunk can end. The window has an even length.

    Only the hashes after each pair of bytes are computed, which halves the work. Such a hash without its last byte is
    twice the hash before it, so it reveals the few candidates in between.
    """
    pairs = np.frombuffer(window, "<u2").astype(np.intp)
    hashes = _OF_PAIR.take(pairs, mode="wrap")
    # Each step doubles the number of pairs that a hash covers.
    for width in (1, 2, 4, 8):
        shifted = hashes[:-width] << np.uint32(2 * width)
        shifted += hashes[width:]
        hashes = shifted
    pairs >>= 8
    seconds = _TABLE.take(pairs[_WINDOW // 2 :], mode="wrap")
    doubled = np.subtract(hashes[1:], seconds, out=seconds)
    if min(hashes.min(), doubled.min()) >= 2 * _BORDER:
        return None
    for pair in np.flatnonzero(np.minimum(hashes[1:], doubled) < 2 * _BORDER).tolist():
        at = _WINDOW + 2 * pair
        if (2 * int(hashes[pair]) + int(_TABLE[window[at]])) % 2**32 < _BORDER:
            return int(at + 1)
        if hashes[pair + 1] < _BORDER:
            return int(at + 2)
    return None


def _read(content: IO[bytes], length: int) -> bytes:
    block = content.read(length)
    while len(block) < length and (more := content.read(length - len(block))):
        block += more
    return block


def chunks(content: IO[bytes]) -> Iterator[bytes]:
    """Yield the chunks of the rest of a binary file."""
    rest = b""
    while start := rest + _read(content, CHUNK_MIN - 1 - len(rest)):
        blocks, length, rest = [start], len(start), b""
        while block := _read(content, min(_BLOCK, CHUNK_MAX - length)):
            # A border after the padding lies beyond the block, and so cuts nothing off.
            border = _first_border(b"".join([blocks[-1][-_WINDOW:], block, bytes(len(block) % 2)]))
            if border:
                blocks.append(block[: border - _WINDOW])
                rest = block[border - _WINDOW :]
                break
            blocks.append(block)
            length += len(block)
        yield b"".join(blocks)
