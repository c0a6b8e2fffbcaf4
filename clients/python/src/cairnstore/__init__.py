"""A client of the Cairn object store that transfers only what has changed."""

from ._changes import Changes
from ._client import Client
from ._commits import Check, CommitResult, Complete, Copy, Delete, Operation, OperationResult, Part, Put, Rename
from ._errors import CairnError, TransferError
from ._jobs import Jobs
from ._progress import Progress
from ._receipts import verify

__all__ = [
    "CairnError",
    "Changes",
    "Check",
    "Client",
    "CommitResult",
    "Complete",
    "Copy",
    "Delete",
    "Jobs",
    "Operation",
    "OperationResult",
    "Part",
    "Progress",
    "Put",
    "Rename",
    "TransferError",
    "verify",
]
