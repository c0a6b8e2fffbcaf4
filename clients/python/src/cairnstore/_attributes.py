"""What an object has besides its content."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from urllib.parse import quote, urlencode

from ._errors import CairnError

ENCRYPTION = "x-amz-server-side-encryption"
KMS_KEY = f"{ENCRYPTION}-aws-kms-key-id"
STORAGE_CLASS = "x-amz-storage-class"
TAGGING = "x-amz-tagging"
_METADATA = "x-amz-meta-"
# The MD5 of the content in base64. rclone reads it if the ETag is not an MD5.
_HASH = f"{_METADATA}md5chksum"
_METADATA_MAX = 2048
# The time of the file, in seconds since 1970. rclone has the same name and format.
_TIME = f"{_METADATA}mtime"
_KEPT = {"cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires"}
_KEPT |= {STORAGE_CLASS, "x-amz-website-redirect-location"}


def tagging_of(tags: Mapping[str, str] | None) -> str:
    """Return the header for tags, which is equal for equal tags."""
    return urlencode(sorted((tags or {}).items()), quote_via=quote)


def metadata_in(headers: Mapping[str, str]) -> dict[str, str]:
    return {name.removeprefix(_METADATA): value for name, value in headers.items() if name.startswith(_METADATA)}


def with_hash(headers: Mapping[str, str], md5: Callable[[], str]) -> dict[str, str]:
    """Add the hash of a content if it fits. Metadata is not encrypted, so an encrypted object gets none."""
    return dict(headers) if ENCRYPTION in headers else _within_limit({**headers, _HASH: md5()})


def _within_limit(headers: dict[str, str]) -> dict[str, str]:
    fits = sum(len(name + value) for name, value in metadata_in(headers).items()) <= _METADATA_MAX
    return headers if fits else _without_hash(headers)


def _without_hash(headers: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in headers.items() if name != _HASH}


def with_time(headers: Mapping[str, str], time: str | None) -> dict[str, str]:
    """Add the time of a file, unless the metadata has one or would get too long."""
    if time is None or _TIME in headers:
        return dict(headers)
    timed = {**headers, _TIME: time}
    length = sum(len(name) + len(value) for name, value in metadata_in(timed).items())
    return timed if length <= _METADATA_MAX else dict(headers)


@dataclass(frozen=True)
class Attributes:
    """The headers and the metadata that the caller has asked for. `old` are the headers of a stored object."""

    headers: dict[str, str]
    metadata: dict[str, str] | None

    @classmethod
    def of(cls, headers: Mapping[str, str | None], metadata: Mapping[str, str] | None) -> "Attributes":
        given = {name: value for name, value in headers.items() if value}
        if KMS_KEY in given and not given.setdefault(ENCRYPTION, "aws:kms").startswith("aws:kms"):
            raise CairnError("InvalidArgument", "a KMS key needs the encryption aws:kms")
        for name, value in [*given.items(), *(metadata or {}).items()]:
            if not re.fullmatch(r"[\w!#$%&'*+.^`|~-]+", name, re.ASCII) or not re.fullmatch("[ -~]*", value):
                raise CairnError("InvalidArgument", f"{name!r}: its name or its value does not fit into a header")
        if metadata is None:
            return cls(given, None)
        # A given hash can have been copied from an object with another content.
        wanted = {_METADATA + name.lower(): value.strip() for name, value in metadata.items()}
        return cls(given, metadata_in(_without_hash(wanted)))

    @property
    def is_empty(self) -> bool:
        return not self.headers and self.metadata is None

    def are_those_of(self, old: Mapping[str, str]) -> bool:
        known = {STORAGE_CLASS: "STANDARD", **old}
        # The store names a key by its ARN.
        if known.get(KMS_KEY, "").endswith(f":key/{self.headers.get(KMS_KEY)}"):
            known[KMS_KEY] = self.headers[KMS_KEY]
        stored = metadata_in(_without_hash(old))
        if "mtime" not in (self.metadata or {}):
            stored.pop("mtime", None)
        return self.headers.items() <= known.items() and self.metadata in (None, stored)

    def for_new_content(self, old: Mapping[str, str]) -> dict[str, str]:
        """Return the headers of an upload, which keeps the encryption unless another one is asked for."""
        keeps = self.headers.get(ENCRYPTION) in (None, old.get(ENCRYPTION))
        encryption = {name: value for name, value in old.items() if keeps and name.startswith(ENCRYPTION)}
        return encryption | self.headers | {_METADATA + name: value for name, value in (self.metadata or {}).items()}

    def lost(self, old: Mapping[str, str], new: Mapping[str, str]) -> list[str]:
        """Return what a content with the headers `new` does not inherit, although no option asks for that."""
        names = self.for_same_content(old).keys() - self.for_same_content({}).keys() - {_TIME, _HASH}
        names = {name for name in names if new.get(name) != old.get(name)}
        if old.get("content-type", "").endswith("/octet-stream"):
            names.discard("content-type")
        loses_tags = "x-amz-tagging-count" in old and TAGGING not in new
        return sorted(names - self.for_new_content(old).keys()) + ["tags"] * loses_tags

    def for_same_content(self, old: Mapping[str, str]) -> dict[str, str]:
        """Return the headers of a copy, which changes only what is asked for."""
        kept = {
            name: value
            for name, value in old.items()
            if name in _KEPT or name == _HASH or (self.metadata is None and name.startswith(_METADATA))
        }
        headers = _within_limit(kept | self.for_new_content(old) | {"x-amz-metadata-directive": "REPLACE"})
        if TAGGING in headers:
            headers["x-amz-tagging-directive"] = "REPLACE"
        return with_time(headers, old.get(_TIME))
