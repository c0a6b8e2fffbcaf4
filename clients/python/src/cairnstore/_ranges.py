"""Reads many ranges of an object with one request."""

import re

from ._errors import CairnError
from ._objects import Object

RANGES_MAX = 256
# The bytes that one request asks for.
BYTES_MAX = 32 << 20
_CONTENT_RANGE = re.compile(rb"(?i)content-range: bytes (\d+)-(\d+)/")


def _parts(body: bytes) -> dict[tuple[int, int], bytes]:
    """Return the parts of a multipart/byteranges body by their start and end."""
    parts, at = {}, 0
    while (end_of_head := body.find(b"\r\n\r\n", at)) >= 0 and (found := _CONTENT_RANGE.search(body, at, end_of_head)):
        start, end = int(found[1]), int(found[2]) + 1
        at = end_of_head + 4 + end - start
        parts[start, end] = body[end_of_head + 4 : at]
    return parts


def _at_once(source: Object, etag: str, spans: list[tuple[int, int]]) -> dict[tuple[int, int], bytes]:
    if len(spans) == 1:
        return {spans[0]: source.range(etag, spans[0][0], spans[0][1] - spans[0][0])}
    wanted = ",".join(f"{start}-{end - 1}" for start, end in spans)
    headers = {"range": f"bytes={wanted}", "accept": "multipart/byteranges", "if-match": f'"{etag}"'}
    answer = source.read("GET", headers).success()
    # Other S3 stores answer with the whole object.
    parts = _parts(answer.body) if answer.status == 206 else {span: answer.body[span[0] : span[1]] for span in spans}
    if any(len(parts.get(span, b"")) != span[1] - span[0] for span in spans):
        raise CairnError("InvalidAnswer", "the answer lacks ranges that were asked for")
    return parts


def read(source: Object, etag: str, spans: list[tuple[int, int]]) -> list[bytes]:
    """Return the bytes from each start up to its end. Both lie inside of the object."""
    merged: list[tuple[int, int]] = []
    for start, end in sorted(span for span in spans if span[0] < span[1]):
        if merged and start <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(end, merged[-1][1]))
        else:
            merged.append((start, end))
    batches: list[list[tuple[int, int]]] = []
    room = 0
    for start, end in merged:
        for first in range(start, end, BYTES_MAX):
            length = min(BYTES_MAX, end - first)
            if length > room or len(batches[-1]) == RANGES_MAX:
                batches.append([])
                room = BYTES_MAX
            batches[-1].append((first, first + length))
            room -= length
    parts = sorted(part for batch in batches for part in _at_once(source, etag, batch).items())
    return [
        b"".join(
            part[max(start - first, 0) : end - first] for (first, last), part in parts if first < end and start < last
        )
        for start, end in spans
    ]
