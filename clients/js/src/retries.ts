export const PASSING = [408, 429, 500, 502, 503, 504];
/** So many attempts are made even if each one takes long. The pauses between them add up to three seconds. */
export const FEW_ATTEMPTS = 5;
const PATIENCE = 60_000;
const PAUSE_MAX = 5_000;

/** Returns the milliseconds of a header `Retry-After`, which has seconds or a date. */
export function requestedPause(retryAfter: string, now: number): number {
  return /^\d+$/.test(retryAfter) ? 1000 * Number(retryAfter) : Math.max(0, Date.parse(retryAfter) - now || 0);
}

/** Returns the milliseconds until the next attempt, or nothing if the request has failed for good. */
export function nextPause(
  attempts: number,
  maxAttempts: number | undefined,
  elapsed: number,
  requested: number,
): number | undefined {
  const isLate = elapsed >= PATIENCE && (attempts >= FEW_ATTEMPTS || requested > 0);
  if (requested > PATIENCE || (maxAttempts ? attempts >= maxAttempts : isLate)) return undefined;
  // Workers that were refused together must not come back together.
  return requested + Math.min(100 * 2 ** attempts, PAUSE_MAX) * (0.75 + Math.random() / 2);
}
