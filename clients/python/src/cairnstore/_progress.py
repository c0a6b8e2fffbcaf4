"""Counts what was copied."""

import threading
from collections.abc import Callable
from dataclasses import dataclass


@dataclass(frozen=True)
class Progress:
    """The files that are done, the bytes that are in place, and the bytes that have travelled for them."""

    files: int = 0
    bytes: int = 0
    transferred: int = 0


class Counter:
    def __init__(self, report: Callable[[Progress], object] | None) -> None:
        self.total = Progress()
        self._report = report
        self._lock = threading.Lock()

    def add(self, *, files: int = 0, done: int = 0, transferred: int = 0) -> None:
        with self._lock:
            old = self.total
            self.total = Progress(old.files + files, old.bytes + done, old.transferred + transferred)
            if self._report:
                self._report(self.total)
