"""Counts what was copied."""

import logging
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
    def __init__(
        self,
        report: Callable[[Progress], object] | None,
        notice: Callable[[str], object] | None = None,
        noticed: set[str] | None = None,
    ) -> None:
        self.total = Progress()
        self._report = report
        self._notice = notice or logging.getLogger("cairnstore").warning
        self._noticed = set() if noticed is None else noticed
        self._lock = threading.Lock()

    def notice(self, text: str, topic: str | None = None) -> None:
        """Tell the user something that is no failure, once for each topic."""
        with self._lock:
            if (topic or text) not in self._noticed:
                self._noticed.add(topic or text)
                self._notice(text)

    def travels_whole(self, url: str, reason: str) -> None:
        self.notice(f"{url} travels whole, because {reason}", reason)

    def add(self, *, files: int = 0, done: int = 0, transferred: int = 0) -> None:
        with self._lock:
            old = self.total
            self.total = Progress(old.files + files, old.bytes + done, old.transferred + transferred)
            if self._report:
                self._report(self.total)
