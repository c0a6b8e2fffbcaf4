/** The number of requests that are sent at the same time. */
export const WORKERS = 8;

/** Returns the results in the order of the items. No step begins after one has failed. */
export async function each<T, R>(
  items: Iterable<T> | AsyncIterable<T>,
  step: (item: T, index: number) => Promise<R>,
  workers = WORKERS,
): Promise<R[]> {
  const [results, errors, running] = [[] as R[], [] as unknown[], new Set<Promise<unknown>>()];
  const run = async (item: T, index: number): Promise<void> => {
    results[index] = await step(item, index);
  };
  let count = 0;
  try {
    for await (const item of items) {
      if (running.size === workers) await Promise.race(running);
      if (errors.length > 0) break;
      const task: Promise<unknown> = run(item, count++)
        .catch((error) => errors.push(error))
        .finally(() => running.delete(task));
      running.add(task);
    }
  } finally {
    await Promise.all(running);
  }
  if (errors.length > 0) throw errors[0];
  return results;
}

export function pause(milliseconds: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, signal?.aborted ? 0 : milliseconds);
    signal?.addEventListener("abort", end);
  });
}

export function batches<T>(items: T[], length: number): T[][] {
  return Array.from({ length: Math.ceil(items.length / length) }, (_, n) => items.slice(n * length, (n + 1) * length));
}
