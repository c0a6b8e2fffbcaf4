"""`cairn cp` transfers only the changed blocks of changed chunks."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import pytest
from programs import MIB, Program, noise
from proxy import Exchange, Proxy

pytestmark = pytest.mark.parametrize("client", ["cp"], indirect=True)

PAGE = 4096
# The sums of the blocks "1" and "2".
SUMS_OF_1 = bytes.fromhex("00000031 2395a1c3461bbed2")
SUMS_OF_2 = bytes.fromhex("00000032 a226b09b16452559")


@dataclass
class Mirror:
    """A file, its object, and a copy that is downloaded from the object."""

    client: Program
    proxy: Proxy
    url: str
    folder: Path

    def update(self, content: bytes) -> list[float]:
        """Return the bytes of the upload and of the download, with their heads, as shares of the content."""
        (self.folder / "file").write_bytes(content)
        self.proxy.take_bytes()
        shares = []
        for do, name in [("upload", "file"), ("download", "copy")]:
            self.client(do, path=self.folder / name, url=self.url)
            shares.append(self.proxy.take_bytes() / len(content))
        assert (self.folder / "copy").read_bytes() == content
        return shares


@pytest.fixture
def mirror(client: Program, proxy: Proxy, bucket: str, tmp_path: Path) -> Mirror:
    return Mirror(client, proxy, f"s3://{bucket}/file", tmp_path)


def with_new_pages(content: bytes, seed: str) -> bytes:
    """Replace one page in 200, which changes nearly every chunk."""
    changed = bytearray(content)
    for at in range(7 * PAGE, len(content) - PAGE, 200 * PAGE):
        changed[at : at + PAGE] = noise(f"{seed} {at}", PAGE)
    return bytes(changed)


def test_scattered_changes_cost_little_and_an_unrelated_file_no_more(
    mirror: Mirror, bucket: str, become_user: Callable[[list[str]], None]
) -> None:
    become_user(["s3:GetObject", "s3:PutObject"])
    mirror.update(content := noise(bucket, 12 * MIB))
    content = with_new_pages(content, "in place")
    assert max(mirror.update(content)) < 0.02
    content = with_new_pages(content, "shifted")
    assert max(mirror.update(content[:MIB] + b"an insertion" + content[MIB:])) < 0.02
    assert max(mirror.update(noise(f"unrelated to {bucket}", 12 * MIB))) < 1.01


def test_equal_sums_of_different_blocks_lead_to_whole_chunks(mirror: Mirror, proxy: Proxy, bucket: str) -> None:
    # Each content is a single chunk, whose last block is its last byte.
    start = noise(bucket, 64 * PAGE)
    last_sums = [SUMS_OF_1, SUMS_OF_2]

    def collide(exchange: Exchange) -> None:
        """Give the last block the sums of the last byte of the file that the client compares it with."""
        if "?blocks=" in exchange.path:
            exchange.answer = exchange.answer[:-12] + last_sums.pop()

    mirror.update(start + b"1")
    proxy.after = collide
    assert min(mirror.update(start + b"2")) > 1
    assert not last_sums and any("?patch=" in request for request in proxy.requests)


def test_a_store_without_deltas_gets_whole_chunks(mirror: Mirror, proxy: Proxy, bucket: str) -> None:
    mirror.update(content := noise(bucket, MIB))
    for refused in ["?blocks=", "?patch="]:
        proxy.before = lambda exchange, text=refused: text in exchange.path and exchange.refuse(501, "NotImplemented")
        uploaded, _ = mirror.update(content := with_new_pages(content, refused))
        assert uploaded > 0.25
