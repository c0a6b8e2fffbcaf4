import { CHUNK_MAX } from "./cutting.js";
import { CairnError, TransferError } from "./error.js";
import type { Counter, Progress } from "./progress.js";
import { PASSING } from "./retries.js";
import { each, WORKERS } from "./workers.js";

export interface FileTask {
  name: string;
  size: number;
  run(): Promise<void>;
}

const isOutage = (error: Error): boolean =>
  error instanceof CairnError && (error.code === "ConnectionFailed" || PASSING.includes(error.status ?? 0));

/** Transfers many files. It goes on if some of them fail, and names these at the end. */
export async function runAll(tasks: FileTask[], counter: Counter): Promise<Progress> {
  const failures = new Map<string, Error>();
  let outages = 0;
  const run = async (task: FileTask): Promise<void> => {
    // Each further file would wait for a minute too.
    if (outages >= WORKERS) {
      failures.set(task.name, new CairnError("NotTried", "the store is unavailable"));
      return;
    }
    try {
      await task.run();
      outages = 0;
    } catch (error) {
      // An abort, or an error of the caller's own functions, ends everything.
      if (!(error instanceof CairnError || (error instanceof Error && "syscall" in error))) throw error;
      failures.set(task.name, error);
      outages = isOutage(error) ? outages + 1 : 0;
    }
  };
  const isSmall = (task: FileTask): boolean => task.size <= CHUNK_MAX;
  await each(tasks.filter(isSmall), run);
  // A large file keeps all workers busy by itself.
  for (const task of tasks) if (!isSmall(task)) await run(task);
  if (failures.size > 0) throw new TransferError(failures, counter.total);
  return counter.total;
}
