"""Cases for s3fs-fuse, which mounts a bucket. The arguments are NAME PROGRAM.

All cases are skipped if the machine does not support mounts (see `usable`).
"""

import os
import shutil
import subprocess
import sys
import time

from material import (
    ACCESS_KEY,
    ENDPOINT,
    MIB,
    REGION,
    SECRET_KEY,
    SIZES,
    fresh_bucket,
    pattern,
)
from outcomes import case, cases_of, expect, holds, run, skip_all
from programs import Program

LARGE = 200 * MIB
UNMOUNT_TRIES = 3_000


class Subject(Program):
    """A mounted bucket. curl creates the bucket, because s3fs cannot."""

    def __init__(self, program: str) -> None:
        super().__init__(program)
        self.bucket = fresh_bucket("s3fs")
        self.mounted = self.home / "mounted"
        self.mounted.mkdir()
        self.write("passwd", f"{ACCESS_KEY}:{SECRET_KEY}\n".encode())
        os.chmod(self.home / "passwd", 0o600)

    def version(self) -> str:
        return self.run("--version").split("V", 1)[1].split()[0]

    def mount(self) -> None:
        options = ["url=" + ENDPOINT, "use_path_request_style", f"endpoint={REGION}", "passwd_file=passwd"]
        # s3fs has no option to repeat only the requests that a busy server refuses.
        options += ["sigv4", "retries=5", "multipart_size=10", "parallel_count=4", "stat_cache_expire=1"]
        self.run(self.bucket, self.mounted, "-o", ",".join(options))
        holds(os.path.ismount(self.mounted), "the directory must be a mount point")

    def unmount(self) -> None:
        """Unmounts the bucket after all data was uploaded."""
        for _ in range(UNMOUNT_TRIES):
            done = subprocess.run(["fusermount", "-u", self.mounted], capture_output=True, check=False)
            if done.returncode == 0:
                return
            time.sleep(0.1)
        raise AssertionError(f"fusermount failed: {done.stderr.decode()}")

    def again(self) -> None:
        """Mounts the bucket again, which clears the cache of s3fs."""
        self.unmount()
        self.mount()

    def there(self, name: str, body: bytes) -> None:
        """The file must have this content, also after a new mount."""
        holds((self.mounted / name).read_bytes() == body, f"{name} has the wrong content")
        self.again()
        expect((self.mounted / name).stat().st_size, len(body), f"the size of {name}")
        holds((self.mounted / name).read_bytes() == body, f"{name} has the wrong content after a new mount")


def usable() -> str | None:
    """Returns the reason if this machine cannot mount a bucket."""
    if not os.path.exists("/dev/fuse"):
        return "this machine does not have /dev/fuse"
    if os.geteuid() != 0 and not shutil.which("fusermount"):
        return "fusermount is not installed, and the user is not root"
    return None


def make_bucket(t: Subject) -> None:
    curl = Program("curl", "--silent", "--show-error", "--fail", "--request", "PUT")
    sigv4 = ["--aws-sigv4", f"aws:amz:{REGION}:s3", "--user", f"{ACCESS_KEY}:{SECRET_KEY}"]
    curl.run(*sigv4, "--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", f"{ENDPOINT}/{t.bucket}")


@case("mount")
def mounts_a_bucket(t: Subject) -> None:
    make_bucket(t)
    t.mount()
    expect(os.listdir(t.mounted), [])


@cases_of(SIZES, "files")
def create_and_read_back(t: Subject, length: int) -> None:
    body = pattern(length, length)
    (t.mounted / f"size-{length}").write_bytes(body)
    t.there(f"size-{length}", body)


@case("files")
def names_with_spaces_plus_and_unicode(t: Subject) -> None:
    for name in ("with two  spaces", "a+b", "100% %41", "ключ-鍵-é-🗝"):
        (t.mounted / name).write_bytes(name.encode())
        t.there(name, name.encode())


@case("files")
def rename(t: Subject) -> None:
    (t.mounted / "old").write_bytes(b"body")
    (t.mounted / "old").rename(t.mounted / "new")
    t.there("new", b"body")
    holds(not (t.mounted / "old").exists(), "the old name must not exist")


@case("files")
def append(t: Subject) -> None:
    (t.mounted / "grows").write_bytes(b"one")
    t.again()
    with open(t.mounted / "grows", "ab") as file:
        file.write(b", two")
    t.there("grows", b"one, two")


@case("files")
def overwrite_in_the_middle(t: Subject) -> None:
    body = bytearray(pattern("middle", 12 * MIB))
    (t.mounted / "middle").write_bytes(body)
    t.again()
    with open(t.mounted / "middle", "r+b") as file:
        file.seek(5 * MIB)
        file.write(b"changed")
    body[5 * MIB : 5 * MIB + 7] = b"changed"
    t.there("middle", bytes(body))


@case("files")
def truncate_an_open_file(t: Subject) -> None:
    (t.mounted / "cut").write_bytes(b"0123456789")
    t.again()
    with open(t.mounted / "cut", "r+b") as file:
        file.truncate(4)
    t.there("cut", b"0123")


@case("files")
def truncate_by_path(t: Subject) -> None:
    (t.mounted / "cut").write_bytes(b"0123456789")
    os.truncate(t.mounted / "cut", 4)
    t.there("cut", b"0123")


@case("files")
def mode_and_time(t: Subject) -> None:
    (t.mounted / "mode").write_bytes(b"x")
    os.chmod(t.mounted / "mode", 0o640)
    os.utime(t.mounted / "mode", (1_700_000_000, 1_700_000_000))
    t.again()
    told = (t.mounted / "mode").stat()
    expect([told.st_mode & 0o777, told.st_mtime], [0o640, 1_700_000_000])


@case("files")
def symbolic_link(t: Subject) -> None:
    (t.mounted / "target").write_bytes(b"x")
    (t.mounted / "link").symlink_to("target")
    t.again()
    expect([os.readlink(t.mounted / "link"), (t.mounted / "link").read_bytes()], ["target", b"x"])


@case("files")
def remove(t: Subject) -> None:
    (t.mounted / "gone").write_bytes(b"x")
    (t.mounted / "gone").unlink()
    t.again()
    holds(not (t.mounted / "gone").exists(), "the file must not exist")


@case("files")
def of_200_mib(t: Subject) -> None:
    body = pattern("large", LARGE)
    (t.mounted / "large").write_bytes(body)
    t.there("large", body)


@case("folders")
def listing(t: Subject) -> None:
    folder = t.mounted / "folder"
    folder.mkdir()
    names = sorted([f"file {n:02}" for n in range(40)])
    for name in names:
        (folder / name).write_bytes(name.encode())
    (folder / "deep").mkdir()
    t.again()
    expect(sorted(os.listdir(folder)), sorted([*names, "deep"]))
    expect({(folder / name).stat().st_size for name in names}, {len(b"file 00")})


@case("folders")
def rename_with_what_is_inside(t: Subject) -> None:
    (t.mounted / "folder").rename(t.mounted / "moved")
    t.again()
    expect((t.mounted / "moved/file 07").read_bytes(), b"file 07")
    holds(not (t.mounted / "folder").exists(), "the old name must not exist")


@case("folders")
def remove_a_tree(t: Subject) -> None:
    shutil.rmtree(t.mounted / "moved")
    t.again()
    holds("moved" not in os.listdir(t.mounted), "the directory must not exist")


@case("mount")
def unmounts(t: Subject) -> None:
    t.unmount()


if __name__ == "__main__":
    subject = Subject(sys.argv[2])
    if why := usable():
        skip_all(sys.argv[1], subject.version(), why)
    try:
        run(sys.argv[1], subject.version(), subject)
    finally:
        if os.path.ismount(subject.mounted):
            subject.unmount()
