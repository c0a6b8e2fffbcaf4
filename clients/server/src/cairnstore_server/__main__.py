"""Runs `cairn` as `cairnstore-server` or `python -m cairnstore_server`."""

import os
import signal
import sys

from ._program import find_program


def main() -> None:
    # Python ignores these signals, and the program would inherit that.
    for ignored in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(ignored, signal.SIG_DFL)
    os.execv(find_program(), ["cairn", *sys.argv[1:]])


if __name__ == "__main__":
    main()
