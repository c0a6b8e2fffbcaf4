"""The requests of a multipart upload."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress

from ._errors import CairnError
from ._files import Shared
from ._objects import PART_LENGTH, Object
from ._progress import Counter
from ._store import Query
from ._workers import each

_PARTS_MAX = 10_000


def part_length(size: int) -> int:
    """Return the length of the parts of a file that is uploaded through S3."""
    return max(PART_LENGTH, -(-size // (_PARTS_MAX << 20)) << 20)


@contextmanager
def begin_upload(target: Object, headers: Mapping[str, str]) -> Iterator[Query]:
    """Yield the query that names a new upload. An exception aborts the upload."""
    begun = target.store.send("POST", target.path, {"uploads": ""}, headers).document("InitiateMultipartUploadResult")
    upload = {"uploadId": begun.findtext("{*}UploadId")}
    try:
        yield upload
    except BaseException:
        # A lifecycle rule can abort the upload too.
        with suppress(CairnError):
            target.store.send("DELETE", target.path, upload, has_alternative=True)
        raise


def send_parts(target: Object, upload: Query, file: Shared, size: int, counter: Counter) -> list[str]:
    """Return the ETags of the parts. An empty file has one part too."""
    step = part_length(size)

    def send(offset: int) -> str:
        content = file.read(offset, step)
        query = {**upload, "partNumber": offset // step + 1}
        answer = target.store.send("PUT", target.path, query, None, content).success()
        counter.add(done=len(content), transferred=len(content))
        return answer.headers["etag"]

    return each(range(0, max(size, 1), step), send)
