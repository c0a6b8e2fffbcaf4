"""Shows keys as files and folders, and deletes many of them at once."""

import base64
import hashlib
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from xml.sax.saxutils import escape

from ._errors import CairnError
from ._objects import Object
from ._store import Json, Store

_DELETIONS_MAX = 1_000


@dataclass(frozen=True)
class TreeEntry:
    """`bucket/key` is a file, and `bucket/key/` a folder. A folder has an ETag if an object marks it."""

    name: str
    size: int = 0
    etag: str | None = None
    mtime: int = 0

    @classmethod
    def of_info(cls, info: Json) -> "TreeEntry":
        if info["type"] == "file":
            return cls(info["name"], info["size"], info["ETag"], info["mtime"])
        return cls(info["name"] + "/")

    @property
    def is_folder(self) -> bool:
        return self.name.endswith("/")

    @property
    def path(self) -> str:
        return self.name.rstrip("/")

    def info(self) -> Json:
        if self.is_folder:
            return {"name": self.path, "type": "directory", "size": 0}
        return {"name": self.name, "type": "file", "size": self.size, "ETag": self.etag, "mtime": self.mtime}


def object_at(store: Store, name: str, version_id: str | None = None) -> Object:
    return Object.at(store, f"cairn://{name}", version_id)


def _listed(store: Store, folder: str, delimiter: str | None) -> Iterator[TreeEntry]:
    source = object_at(store, folder)
    for found in source.below(delimiter):
        name = f"{source.bucket}/{found['key']}"
        if "size" in found:
            mtime = int(datetime.fromisoformat(found["modified"]).timestamp())
            yield TreeEntry(name, found["size"], found["etag"], mtime)
        else:
            yield TreeEntry(name)


def level(store: Store, folder: str) -> Iterator[TreeEntry]:
    """Yield what is directly in a folder, and the object that marks it."""
    if folder == "/":
        names = store.send("GET", "/").document("ListAllMyBucketsResult").iterfind(".//{*}Bucket/{*}Name")
        yield from (TreeEntry(f"{name.text}/") for name in names)
        return
    for entry in _listed(store, folder, "/"):
        if entry.name == folder + "/":
            # No path could name the folder between two slashes.
            yield from level(store, entry.name)
        else:
            yield entry


def below(store: Store, folder: str, maxdepth: int | None) -> dict[str, TreeEntry]:
    """Return a folder and everything in it by name, or nothing if it does not exist."""
    is_flat = maxdepth is None and folder != "/"
    try:
        listed = list(_listed(store, folder, None) if is_flat else level(store, folder))
    except CairnError as error:
        if error.code == "NoSuchBucket":
            return {}
        raise
    found = {folder: TreeEntry(folder)} if folder != "/" and (listed or folder.count("/") == 1) else {}
    for entry in listed:
        parent = entry.name
        while len(parent := parent[: parent.rfind("/", 0, -1) + 1]) > len(folder) and parent not in found:
            found[parent] = TreeEntry(parent)
        found[entry.name] = entry
        if entry.etag is None and maxdepth != 1:
            found |= below(store, entry.name, maxdepth and maxdepth - 1)
    return found


def _delete_batch(store: Store, bucket: str, keys: list[tuple[str, str | None]]) -> dict[str, CairnError]:
    objects = "".join(
        f"<Object><Key>{escape(key)}</Key>" + (f'<ETag>"{etag}"</ETag>' if etag else "") + "</Object>"
        for key, etag in keys
    )
    body = f"<Delete><Quiet>true</Quiet>{objects}</Delete>".encode()
    headers = {"content-md5": base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()}
    result = store.send("POST", f"/{bucket}", {"delete": ""}, headers, body).document("DeleteResult")
    failures = {}
    for error in result.iterfind("{*}Error"):
        code = error.findtext("{*}Code", "")
        refusal = CairnError(code, error.findtext("{*}Message", ""), 403 if code == "AccessDenied" else None)
        failures[f"{bucket}/{error.findtext('{*}Key')}"] = refusal
    return failures


def delete(store: Store, etags: dict[str, str | None]) -> dict[str, Exception]:
    """Delete objects by name, those with an ETag only if they still have it. Return the failures."""
    failures: dict[str, CairnError] = {}
    buckets: dict[str, list[tuple[str, str | None]]] = {}
    for name, etag in etags.items():
        bucket, _, key = name.partition("/")
        if not key.isprintable():
            # XML cannot carry every character.
            answer = store.send("DELETE", f"/{name}", None, {"if-match": f'"{etag}"'} if etag else {})
            if answer.status != 204:
                failures[name] = answer.refusal()
        elif key:
            buckets.setdefault(bucket, []).append((key, etag))
    for bucket, keys in buckets.items():
        for first in range(0, len(keys), _DELETIONS_MAX):
            failures |= _delete_batch(store, bucket, keys[first : first + _DELETIONS_MAX])
    return {name: error for name, error in failures.items() if error.code != "NoSuchKey"}
