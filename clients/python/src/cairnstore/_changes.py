"""Follows the change log."""

import json
import os
from collections import deque
from pathlib import Path

from ._store import Json, Store

_WAIT = 20


class Changes:
    """An iterator over the lines of the change log, gaps included.

    `position` is where another reader would continue. It is saved in the state file when the next change is asked for,
    so a program that is killed gets the change that it was working on once more, and misses none.
    """

    def __init__(self, store: Store, bucket: str | None, after: str | None, follow: bool, state: Path | None) -> None:
        saved = state.read_text("utf-8-sig").strip().lower() if state and state.exists() else None
        self.position = saved or after
        self._store, self._bucket, self._follow = store, bucket, follow
        self._state, self._saved = state, saved
        self._ahead: deque[Json] = deque()
        # A repeated request or a restarted program would take "now" for a later time, and skip the changes in between.
        if self.position and self.position.lower() == "now":
            self.position = self._page(wait=0)[-1]["position"]
            self.save()

    def _page(self, wait: int) -> list[Json]:
        query = {"bucket": self._bucket, "after": self.position, "wait": str(wait)}
        return [json.loads(line) for line in self._store.send("GET", "/v1/changes", query).success().body.splitlines()]

    def __iter__(self) -> "Changes":
        return self

    def __next__(self) -> Json:
        has_ended = False
        while True:
            self.save()
            if self._ahead:
                line = self._ahead.popleft()
                self.position = line["position"]
                if line["event"] != "Position":
                    return line
            elif has_ended:
                raise StopIteration
            else:
                self._ahead.extend(self._page(_WAIT if self._follow else 0))
                # Only the page at the end of the log has no change.
                has_ended = not self._follow and all(line["event"] == "Position" for line in self._ahead)

    def save(self) -> None:
        """Note in the state file that the last change is done. A loop that ends with `break` calls this."""
        if self._state and self.position not in (None, self._saved):
            new = self._state.with_name(self._state.name + ".new")
            with new.open("w") as file:
                print(self.position, file=file, flush=True)
                os.fsync(file.fileno())
            new.replace(self._state)
            self._saved = self.position
