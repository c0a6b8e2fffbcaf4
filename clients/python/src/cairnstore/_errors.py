"""The error of this package."""


class CairnError(Exception):
    """A refusal of the store, a failed connection, or data that is not what it should be."""

    def __init__(self, code: str, message: str, status: int | None = None) -> None:
        super().__init__(code, message, status)
        self.code = code
        self.message = message
        self.status = status

    def __str__(self) -> str:
        return f"{self.code}: {self.message}"
