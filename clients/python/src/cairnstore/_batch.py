"""Transfers many files, and goes on if some of them fail."""

import threading
from collections.abc import Callable
from dataclasses import dataclass

from ._errors import CairnError
from ._retries import PASSING
from ._workers import WORKERS, each
from .cutting import CHUNK_MAX


@dataclass(frozen=True)
class FileTask:
    name: str
    size: int
    run: Callable[[], object]


def _is_outage(error: BaseException | None) -> bool:
    if isinstance(error, CairnError):
        return error.code == "ConnectionFailed" or error.status in PASSING
    return error is not None and _is_outage(error.__cause__)


def run_all(tasks: list[FileTask]) -> dict[str, Exception]:
    """Return the error of each task that has failed."""
    failures: dict[str, Exception] = {}
    lock = threading.Lock()
    outages = 0

    def run(task: FileTask) -> None:
        nonlocal outages
        # Each further file would wait for a minute too.
        if outages >= WORKERS:
            failures[task.name] = CairnError("NotTried", "the store is unavailable")
            return
        try:
            task.run()
        except (CairnError, OSError) as error:
            failures[task.name] = error
        with lock:
            outages = outages + 1 if _is_outage(failures.get(task.name)) else 0

    each([task for task in tasks if task.size <= CHUNK_MAX], run)
    # A large file keeps all workers busy by itself.
    for task in tasks:
        if task.size > CHUNK_MAX:
            run(task)
    return failures
