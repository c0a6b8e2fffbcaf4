"""Finds the program of this wheel, also if its environment is not on the PATH."""

import os
from importlib import metadata
from pathlib import Path


def find_program() -> Path:
    """Return the path of the installed `cairn`."""
    files = metadata.files("cairnstore-server") or []
    recorded = [Path(os.path.normpath(file.locate())) for file in files if file.name == "cairn"]
    # `pip install --target` moves the program after it has written the list of files.
    for path in [*recorded, Path(__file__).parent.parent / "bin/cairn"]:
        if path.is_file():
            return path
    raise FileNotFoundError("the program of cairnstore-server is missing: install the wheel again")
