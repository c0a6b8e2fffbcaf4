"""The endpoint and the test data of all Python clients."""

import hashlib
import os
import uuid

MIB = 1 << 20
# The time limit of a wait, in seconds. It only catches hangs.
HANG_LIMIT = 300
# A server on a busy machine may answer any write with this code. The cases repeat such a request after a second, and
# no other request.
SLOW_DOWN = "SlowDown"

ENDPOINT = os.environ["CAIRN_ENDPOINT"].rstrip("/")
HOST = ENDPOINT.split("://", 1)[1]
ACCESS_KEY = os.environ["CAIRN_ACCESS_KEY"]
SECRET_KEY = os.environ["CAIRN_SECRET_KEY"]
REGION = os.environ.get("CAIRN_REGION", "us-east-1")

# Sizes of objects that are stored inline (up to 4 KiB), in one piece, and in several pieces.
SIZES = {"0 B": 0, "1 B": 1, "4 KiB": 4096, "4 KiB and 1 B": 4097, "5 MiB": 5 * MIB}

KEYS = {
    "spaces": "a key/with two  spaces",
    "plus": "a+b/c++",
    "percent": "100%/%41%2F",
    "unicode": "ключ/鍵/clé-é/🗝",
    "reserved characters": "a&b=c;d:e@f$g,h'i(j)k!l*m",
    "quotes and brackets": "say \"x\" [y] {z} <t> ^ ` |",
    "a slash at the end": "folder/",
    "1,024 bytes": "k" * 1024,
}

RANGES = {
    "first byte": ("bytes=0-0", slice(0, 1)),
    "across a border": ("bytes=65530-65545", slice(65530, 65546)),
    "from a byte on": ("bytes=199000-", slice(199000, None)),
    "last bytes": ("bytes=-7", slice(-7, None)),
    "past the end": ("bytes=199990-999999", slice(199990, None)),
}

# The files of the cases for synchronisation, by path. Listings use them too.
TREE = {f"tree/{n:02}.txt": f"file {n}".encode() for n in range(12)} | {"tree/deep/é +.txt": b"deep"}


def pattern(seed: object, length: int) -> bytes:
    """Returns `length` bytes that depend on the seed."""
    return hashlib.shake_256(str(seed).encode()).digest(length)


def md5(body: bytes) -> str:
    """Returns the MD5 in hex, like an ETag without quotes."""
    return hashlib.md5(body).hexdigest()


def fresh_bucket(client: str) -> str:
    """Returns a new bucket name."""
    return f"{client}-{uuid.uuid4().hex[:12]}"
