"""Finds and counts objects."""

import warnings
from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any

from ._errors import CairnError
from ._objects import Object
from ._store import Json, Store

PAGE_MAX = 1000
_SAME = "name ignore_case min_size max_size after before content_type etag sha256 versions"
_PARAMETERS = {name: name for name in _SAME.split()} | {"storage_class": "class", "tags": "tag", "metadata": "meta"}


def _parameter(value: Any) -> Any:
    if isinstance(value, Mapping):
        return [name if text is None else f"{name}={text}" for name, text in value.items()]
    if isinstance(value, datetime):
        return value.astimezone().isoformat()
    return str(value).lower() if isinstance(value, bool) else value


def pages(store: Store, url: str | None, filters: Json, **options: Any) -> Iterator[Json]:
    """Yield the answers of a search."""
    if unknown := filters.keys() - _PARAMETERS.keys():
        raise CairnError("InvalidArgument", f"{min(unknown)} is none of the filters {', '.join(_PARAMETERS)}")
    options |= {_PARAMETERS[name]: value for name, value in filters.items()}
    query = {name: _parameter(value) for name, value in options.items()} | {"as_of": store.as_of}
    if url is not None:
        place = Object.at(store, url)
        query |= {"bucket": place.bucket, "prefix": place.key}
    while True:
        page = store.send("GET", "/v1/catalog", query).success().json()
        if "complete" not in page:
            raise CairnError("InvalidAnswer", "the answer is no page of the catalog")
        for bucket in page["importing"]:
            message = f"an import or a fork is still filling {bucket}, so objects that have not arrived are left out"
            warnings.warn(message, stacklevel=3)
        yield page
        if not page["token"]:
            return
        query["token"] = page["token"]
