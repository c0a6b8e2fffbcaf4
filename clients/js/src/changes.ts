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
  constructor(
    private readonly store: Store,
    private readonly bucket: string | undefined,
    /** Where another reader would continue. Store it together with what was done for the changes. */
    public position: string | undefined,
    private readonly follow: boolean,
  ) {}

  async *[Symbol.asyncIterator](): AsyncGenerator<Change> {
    // Only the page at the end of the log has no change.
    for (let hasChanges = true; this.follow || hasChanges;) {
      hasChanges = false;
      const query = { bucket: this.bucket, after: this.position, wait: this.follow ? 20 : 0 };
      const answer = (await this.store.send("GET", "/v1/changes", { query })).success();
      for (const line of text(answer.body).split("\n").filter(Boolean)) {
        const change: Change = JSON.parse(line);
        this.position = change.position;
        if (change.event === "Position") continue;
        hasChanges = true;
        yield change;
      }
    }
  }
}
