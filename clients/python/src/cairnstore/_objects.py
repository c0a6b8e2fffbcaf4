"""Reads objects and listings."""

import secrets
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from urllib.parse import quote, unquote_plus

from ._errors import CairnError
from ._retries import PASSING
from ._store import Answer, Json, Query, Store, encoded_path
from ._workers import each

# The length of the parts and ranges of objects that do not travel as chunks.
PART_LENGTH = 8 << 20
_BLINDLY = "is written without a comparison, and does not keep an old object's KMS key"
# Asks whether the store knows that the object cannot be read. Other stores ignore it.
_DATA_CHECK = {"prefer": "cairn-check-data"}
DENIED = "a policy denies chunks, or the bucket belongs to another account"


@dataclass(frozen=True)
class Listing:
    """What the chunk API says about a key. The ETag is missing if the chunks of the object are not known."""

    accepts_chunks: bool
    etag: str | None = None
    size: int = 0
    chunks: list[Json] = field(default_factory=list)
    status: int = 200
    is_encrypted: bool = False
    is_absent: bool = False

    @property
    def hides_hashes(self) -> bool:
        return any(piece["sha256"] == "0" * 64 for piece in self.chunks)

    @property
    def unreadable(self) -> list[Json]:
        """The whole chunks whose hashes the store withholds, because it cannot read them."""
        return [piece for piece in self.chunks if piece["sha256"] == "0" * 64 and "chunk_length" not in piece]

    @property
    def obstacle(self) -> str:
        """Why chunks cannot be used, if that is so."""
        if self.status == 403:
            return DENIED
        if self.hides_hashes:
            return "it has ranges of chunks, which need cairn:UseChunks"
        if self.is_encrypted or (not self.accepts_chunks and (self.is_absent or self.status == 200)):
            return "it is encrypted"
        return "the store does not list its chunks"


@dataclass(frozen=True)
class Object:
    store: Store
    bucket: str
    key: str
    version_id: str | None = None

    @classmethod
    def at(cls, store: Store, url: str, version_id: str | None = None) -> "Object":
        scheme, _, path = url.partition("://")
        bucket, _, key = path.partition("/")
        if scheme.lower() not in ("s3", "cairn") or not bucket:
            raise CairnError("InvalidArgument", f"{url!r} is not an address such as s3://bucket/key")
        return cls(store, bucket, key, version_id)

    @property
    def path(self) -> str:
        return f"/{self.bucket}/{self.key}"

    @property
    def url(self) -> str:
        return f"s3:/{self.path}"

    @property
    def folder(self) -> str:
        """The key as a prefix."""
        return self.key if not self.key or self.key.endswith("/") else self.key + "/"

    def as_base(self, offset: int = 0) -> dict[str, str]:
        """Return the header that lets a reader of this object use its chunks from an offset on."""
        version = f"&versionId={quote(self.version_id, safe='')}" if self.version_id else ""
        return {"x-cairn-base": f"{encoded_path(self.path[1:])}?offset={offset}{version}"}

    def as_target(self, size: int) -> dict[str, str]:
        """Return the headers that lease chunks only until this object is made."""
        return {"x-cairn-target": encoded_path(self.path[1:]), "x-cairn-target-size": str(size)}

    def read(self, method: str, headers: dict[str, str], has_alternative: bool = False) -> Answer:
        return self.store.send(method, self.path, {"versionId": self.version_id}, headers, b"", has_alternative)

    def head(self, headers: dict[str, str] | None = None) -> Answer:
        answer = self.read("HEAD", headers or {"x-amz-checksum-mode": "ENABLED"})
        if answer.status >= 300:
            # Only the answer to a GET names the cause.
            self.read("GET", {"range": "bytes=0-0"}).success()
        return answer.success()

    def checked_parts(self, head: Mapping[str, str]) -> list[Mapping[str, str]]:
        """Return the headers of the parts if the checksum of the object is composed of theirs, and else its own."""
        counts = [value.partition("-")[2] for name, value in head.items() if name.startswith("x-amz-checksum-")]
        count = next((int(count) for count in counts if count.isdecimal()), 0)
        headers = {"x-amz-checksum-mode": "ENABLED", "if-match": head["etag"]}

        def part(number: int) -> Mapping[str, str]:
            query: Query = {"versionId": self.version_id, "partNumber": number}
            return self.store.send("HEAD", self.path, query, headers).success().headers

        return each(range(1, count + 1), part) if count else [head]

    def confirm(self, refused: Answer) -> None:
        """Raise unless the store itself has refused a HEAD. What a proxy answers says nothing about the object."""
        if "x-amz-request-id" not in refused.headers:
            cause = self.read("GET", {"range": "bytes=0-0"})
            if cause.status != refused.status or cause.xml().tag != "Error":
                raise CairnError("InvalidAnswer", f"the status {refused.status} does not come from the store")

    def before_write(
        self, notice: Callable[[str, str], None], names_encryption: bool = False, is_encrypted: bool = False
    ) -> Mapping[str, str]:
        """Return the headers of the object that a write replaces, or none if it is absent or hidden from the user."""
        answer = self.read("HEAD", {"x-amz-checksum-mode": "ENABLED", **_DATA_CHECK})
        if answer.status == 403:
            # Only the checksum needs the permission to use the KMS key.
            answer = self.read("HEAD", {**_DATA_CHECK})
        if not names_encryption and (answer.status == 400 or (answer.status == 403 and is_encrypted)):
            cause = self.read("GET", {"range": "bytes=0-0"}).refusal()
            message = f"the encryption of the old object cannot be kept, so name one: {cause.message}"
            raise CairnError(cause.code, message, cause.status) if cause.code == "InvalidRequest" else cause
        if answer.status not in (400, 403, 404):
            return answer.success().headers
        self.confirm(answer)
        if answer.status == 403 and not names_encryption:
            notice(f"you may not read {self.url} or see that it is absent, so it {_BLINDLY}", _BLINDLY)
        return {}

    def tags(self) -> dict[str, str]:
        """Return the tags, or no tags if the user may not read them."""
        tags = self.store.send("GET", self.path, {"tagging": ""}).xml().iterfind("{*}TagSet/{*}Tag")
        return {tag.findtext("{*}Key", ""): tag.findtext("{*}Value", "") for tag in tags}

    def copy_from(self, source: "Object", etag: str, headers: Mapping[str, str]) -> None:
        name = quote(source.path) + (f"?versionId={quote(source.version_id)}" if source.version_id else "")
        headers = {**headers, "x-amz-copy-source": name, "x-amz-copy-source-if-match": etag}
        self.store.send("PUT", self.path, None, headers).document("CopyObjectResult")

    def rename_from(self, source: "Object", conditions: Mapping[str, str | None], token: str | None) -> str | None:
        """Return the ID of the new version, in a bucket with versioning."""
        # The store would take the name of another bucket for the beginning of a key.
        if source.bucket != self.bucket or not source.key or not self.key:
            raise CairnError("InvalidArgument", "a rename needs two keys in one bucket")
        headers = {name: value for name, value in conditions.items() if value is not None}
        headers["x-amz-client-token"] = secrets.token_hex(16) if token is None else token
        if not all(value.strip() and value.isascii() and value.isprintable() for value in headers.values()):
            raise CairnError("InvalidArgument", "a condition or a token must be printable ASCII, and not empty")
        headers["x-amz-rename-source"] = encoded_path(source.path)
        # Cairn ignores this. MinIO takes a rename for an upload, and would empty the
        # destination if it did not refuse the class.
        headers["x-amz-storage-class"] = "UNCHANGED"
        answer = self.store.send("PUT", self.path, {"renameObject": ""}, headers).success()
        # The page of a proxy has a body, and a store that takes the request for an upload sends an ETag.
        if answer.body or "etag" in answer.headers:
            raise CairnError("InvalidAnswer", "the answer is not that of a rename")
        return answer.headers.get("x-amz-version-id")

    def range(self, etag: str, offset: int, length: int, has_alternative: bool = False) -> bytes:
        """Read a range, if the object still has this ETag."""
        headers = {"range": f"bytes={offset}-{offset + length - 1}", "if-match": f'"{etag}"'}
        answer = self.read("GET", headers, has_alternative)
        if answer.status == 412:
            raise CairnError("PreconditionFailed", "the object was replaced during the download", 412)
        if len(answer.success().body) != length:
            raise CairnError("InvalidAnswer", "the answer is not the range that was asked for")
        return answer.body

    def listing(self) -> Listing:
        """List all chunks. A lasting refusal leads to S3, whose answer then names the cause."""
        chunks: list[Json] = []
        etag, offset = None, 0
        while offset is not None:
            query = {"versionId": self.version_id, "offset": str(offset)}
            answer = self.store.send("GET", f"/cas/objects{self.path}", query, self.as_base())
            page = answer.json()
            if answer.status in PASSING:
                raise answer.refusal()
            if answer.status != 200 or "chunks" not in page:
                accepts = answer.detail("accepts_chunks")
                is_absent = answer.status == 404 and accepts is not None
                return Listing(accepts is True, status=answer.status, is_absent=is_absent)
            if page["encrypted"] or etag not in (None, page["etag"]):
                return Listing(page["accepts_chunks"], is_encrypted=page["encrypted"])
            chunks += page["chunks"]
            etag, offset = page["etag"], page["next"]
        return Listing(page["accepts_chunks"], etag, page["size"], chunks)

    def below(self, delimiter: str | None = None, limit: int | None = None) -> Iterator[Json]:
        """Yield the objects in this folder, and with a delimiter its folders, which have only a key."""
        query: Query = {"list-type": 2, "encoding-type": "url", "max-keys": limit}
        names = {"prefix": self.folder, "delimiter": delimiter}
        while True:
            page = self.store.send("GET", f"/{self.bucket}", {**query, **names}).document("ListBucketResult")
            for found in page.iterfind("{*}Contents"):
                yield {
                    "key": unquote_plus(found.findtext("{*}Key", "")),
                    "size": int(found.findtext("{*}Size", "0")),
                    "etag": found.findtext("{*}ETag", "").strip('"'),
                    "modified": found.findtext("{*}LastModified", ""),
                }
            for found in page.iterfind("{*}CommonPrefixes/{*}Prefix"):
                yield {"key": unquote_plus(found.text or "")}
            names["continuation-token"] = page.findtext("{*}NextContinuationToken")
            if not names["continuation-token"]:
                if page.findtext("{*}IsTruncated") == "true":
                    raise CairnError("InvalidAnswer", "the listing is incomplete, and names no next page")
                return
