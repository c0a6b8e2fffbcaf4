"""The program `cairn`, and a development server for tests."""

from ._program import find_program
from ._server import DevServer, ServerError

__all__ = ["DevServer", "ServerError", "find_program"]
