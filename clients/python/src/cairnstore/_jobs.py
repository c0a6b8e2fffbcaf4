"""Submits and follows jobs."""

import secrets
import time
from typing import Any

from ._store import Json, Store


class Jobs:
    """Work on many objects inside of the store. Each method returns the JSON of the API."""

    def __init__(self, store: Store) -> None:
        self._store = store

    def submit(self, kind: str, specification: Json, **options: Any) -> Json:
        """Submit a job. The options are `name`, `share` and `report`."""
        # With a name, a request that is repeated cannot submit a second job.
        name = f"{kind}-{secrets.token_hex(6)}"
        document = {"name": name, "kind": kind, "specification": specification, **options}
        answer = self._store.submit("/v1/jobs", document)
        return self.get(name) if answer.status == 409 and "name" not in options else answer.success().json()

    def all(self) -> list[Json]:
        """Return all jobs that the user may see."""
        return list(self._store.send("GET", "/v1/jobs").success().json()["jobs"])

    def get(self, name: str) -> Json:
        """Return the state of a job."""
        return self._store.send("GET", f"/v1/jobs/{name}").success().json()

    def wait(self, name: str) -> Json:
        """Return a job once it has ended. Its `status` and `failures` say how."""
        while not (job := self.get(name)).get("ended"):
            time.sleep(0.5)
        return job

    def pause(self, name: str) -> Json:
        """Pause a job after its current step."""
        return self._store.send("POST", f"/v1/jobs/{name}/pause").success().json()

    def resume(self, name: str) -> Json:
        """Resume a job that is paused or has failed."""
        return self._store.send("POST", f"/v1/jobs/{name}/resume").success().json()

    def cancel(self, name: str) -> Json:
        """End a job after its current step."""
        return self._store.send("POST", f"/v1/jobs/{name}/cancel").success().json()
