import type { Progress } from "./progress.js";

/** A refusal of the store, a failed connection, or data that is not what it should be. */
export class CairnError extends Error {
  override readonly name = "CairnError";
  /** The index of the operation for which a commit was refused. */
  declare readonly operation?: number;
  /** The condition that has failed, such as `If-Match`. */
  declare readonly condition?: string;

  constructor(
    readonly code: string,
    message: string,
    readonly status?: number,
  ) {
    super(`${code}: ${message}`);
  }
}

/** Some files of a folder were not transferred. Code and status are those of the first one. */
export class TransferError extends CairnError {
  constructor(
    /** The error for each path or URL. */
    readonly failures: Map<string, Error>,
    /** What was transferred. */
    readonly progress: Progress,
  ) {
    const [first]: Iterable<Error & { code?: string; status?: number }> = failures.values();
    const lines = Array.from(failures, ([name, error]) => `\n  ${name}: ${error.message}`);
    super(first?.code ?? "FileError", `${failures.size} failed:${lines.join("")}`, first?.status);
  }
}
