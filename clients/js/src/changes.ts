import { text } from "./bytes.js";
import type { Store } from "./store.js";

/** A line of the change log, or the entry of a receipt. */
export interface Change {
  position: string;
  event: string;
  time?: string;
  bucket?: string;
  key?: string;
  version?: string;
  size?: number;
  etag?: string;
  digest?: string;
  digest_kind?: string;
  /** The old key, in the line that a rename has for the new one. */
  renamed_from?: string;
  /** The new key, in the line that a rename has for the old one. */
  renamed_to?: string;
  /** The place of this line among the `commit_count` lines of its commit, counted from 1. */
  commit_index?: number;
  commit_count?: number;
  [member: string]: unknown;
}

/** Iterates over the change log, gaps included. */
export class Changes implements AsyncIterable<Change> {
  /** Settles when `"now"` has become a `position`. No change after that moment is missed. */
  readonly ready: Promise<void>;

  constructor(
    private readonly store: Store,
    private readonly bucket: string | undefined,
    /** Where another reader would continue. Store it together with what was done for the changes. */
    public position: string | undefined,
    private readonly follow: boolean,
  ) {
    this.ready = this.#resolveNow();
    // The iterator throws this error.
    this.ready.catch(() => undefined);
  }

  /** A repeated request or a restarted program would take "now" for a later time, and skip the changes in between. */
  async #resolveNow(): Promise<void> {
    if (this.position?.toLowerCase() === "now") this.position = (await this.#page(0)).at(-1)?.position ?? "now";
  }

  async #page(wait: number): Promise<Change[]> {
    const query = { bucket: this.bucket, after: this.position, wait };
    const lines = text((await this.store.send("GET", "/v1/changes", { query })).success().body).split("\n");
    return lines.filter(Boolean).map((line) => JSON.parse(line));
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Change> {
    await this.ready;
    // Only the page at the end of the log has no change.
    for (let hasChanges = true; this.follow || hasChanges;) {
      hasChanges = false;
      for (const change of await this.#page(this.follow ? 20 : 0)) {
        this.position = change.position;
        if (change.event === "Position") continue;
        hasChanges = true;
        yield change;
      }
    }
  }
}
