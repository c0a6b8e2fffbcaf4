"""Decides whether and when a request is repeated."""

import random
from email.utils import mktime_tz, parsedate_tz

PASSING = {408, 429, 500, 502, 503, 504}
# So many attempts are made even if each one takes long. The pauses between them add up to three seconds.
FEW_ATTEMPTS = 5
_PATIENCE = 60
_PAUSE_MAX = 5


def requested_pause(retry_after: str, now: float) -> float:
    """Return the seconds of a header `Retry-After`, which has a number or a date."""
    if retry_after.strip().isdecimal():
        return float(retry_after)
    date = parsedate_tz(retry_after)
    return max(0, mktime_tz(date) - now) if date else 0


def next_pause(attempts: int, max_attempts: int | None, elapsed: float, requested: float) -> float | None:
    """Return the seconds until the next attempt, or nothing if the request has failed for good."""
    is_late = elapsed >= _PATIENCE and (attempts >= FEW_ATTEMPTS or requested > 0)
    if requested > _PATIENCE or (attempts >= max_attempts if max_attempts else is_late):
        return None
    # Workers that were refused together must not come back together.
    return requested + min(0.1 * 2.0 ** min(attempts, 10), _PAUSE_MAX) * random.uniform(0.75, 1.25)
