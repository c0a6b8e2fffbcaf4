"""The options of the file system. They have the names of s3fs, and each one is honoured or refused."""

from collections.abc import Mapping
from typing import Any
from urllib.parse import parse_qsl

from ._attributes import ENCRYPTION, KMS_KEY, STORAGE_CLASS, TAGGING, Attributes, tagging_of
from ._errors import CairnError

_HEADERS = {
    "CacheControl": "cache-control",
    "ContentDisposition": "content-disposition",
    "ContentEncoding": "content-encoding",
    "ContentLanguage": "content-language",
    "ContentType": "content-type",
    "ServerSideEncryption": ENCRYPTION,
    "SSEKMSKeyId": KMS_KEY,
    "StorageClass": STORAGE_CLASS,
}
# Listings are never cached, which fulfils every demand on their age.
_FULFILLED = {"refresh", "use_listings_cache", "listings_expiry_time", "max_paths"}
# Zarr asks for asynchronous calls, and wraps a file system that has none. Dask names a cache to tune its reads.
_FULFILLED |= {"asynchronous", "default_cache"}
_SWITCHED_OFF = {"anon", "requester_pays", "version_aware", "versions"}


def refuse(options: Mapping[str, Any]) -> None:
    """Raise if one of these options asks for anything."""
    asked = {name for name, value in options.items() if value is not None and (value or name not in _SWITCHED_OFF)}
    if unknown := sorted(asked - _FULFILLED):
        raise TypeError(f"cairn:// does not support the option {', '.join(unknown)} here")


def only(name: str, *values: Any) -> Any:
    """Return the value of a setting that has several spellings."""
    given = set(values) - {None}
    if len(given) > 1:
        raise ValueError(f"two options give different values for {name}")
    return next(iter(given), None)


def attributes(defaults: Mapping[str, Any], options: Mapping[str, Any]) -> Attributes:
    """Return what the options of a call, and those of its file system, say about a new object."""
    given = {**defaults, **(options.get("s3_additional_kwargs") or {}), **options, "s3_additional_kwargs": None}
    headers = {header: given.pop(name, None) for name, header in _HEADERS.items()}
    headers[TAGGING] = tagging_of(dict(parse_qsl(given.pop("Tagging", None) or "", keep_blank_values=True)))
    metadata = given.pop("Metadata", None)
    refuse(given)
    try:
        return Attributes.of(headers, metadata)
    except CairnError as error:
        raise ValueError(error.message) from error
