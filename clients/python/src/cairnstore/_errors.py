"""The errors of this package."""

from typing import Any

from ._progress import Progress


class CairnError(Exception):
    """A refusal of the store, a failed connection, or data that is not what it should be.

    `operation` is the index of the operation for which a commit was refused, and `condition` names one that has failed.
    """

    operation: int | None = None
    condition: str | None = None

    def __init__(self, code: str, message: str, status: int | None = None) -> None:
        super().__init__(code, message, status)
        self.code = code
        self.message = message
        self.status = status

    def __str__(self) -> str:
        return f"{self.code}: {self.message}"


def summary(failures: dict[str, Exception]) -> str:
    return f"{len(failures)} failed:" + "".join(f"\n  {name}: {error}" for name, error in failures.items())


class TransferError(CairnError):
    """Some files of a folder were not transferred. Code and status are those of the first one.

    `failures` has the error for each path or URL, and `progress` counts the rest.
    """

    def __init__(self, failures: dict[str, Exception], progress: Progress) -> None:
        first = next(iter(failures.values()))
        super().__init__(getattr(first, "code", "FileError"), summary(failures), getattr(first, "status", None))
        self.failures = failures
        self.progress = progress

    def __reduce__(self) -> tuple[Any, ...]:
        return TransferError, (self.failures, self.progress)
