"""Runs steps on several threads."""

from collections.abc import Callable, Iterable, Sized
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from typing import TypeVar

WORKERS = 8

T = TypeVar("T")
R = TypeVar("R")


def each(items: Iterable[T], step: Callable[[T], R], workers: int = WORKERS) -> list[R]:
    """Return the results in the order of the items. An item is taken only when a worker is about to be free."""
    if isinstance(items, Sized) and len(items) < 2:
        return [step(item) for item in items]
    futures: list[Future[R]] = []
    running: set[Future[R]] = set()
    with ThreadPoolExecutor(workers) as pool:
        for item in items:
            if len(running) == workers:
                ended, running = wait(running, return_when=FIRST_COMPLETED)
                for future in ended:
                    future.result()
            futures.append(pool.submit(step, item))
            running.add(futures[-1])
    return [future.result() for future in futures]
