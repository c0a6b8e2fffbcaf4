import { Attributes, type ObjectOptions } from "./attributes.js";
import { type Bytes, text } from "./bytes.js";
import { du, type Filter, type FindOptions, type FoundObject, find, type Sizes } from "./catalog.js";
import { Changes } from "./changes.js";
import {
  type CommitOptions,
  type CommitResult,
  type CompleteOperation,
  commit,
  discard,
  type Operation,
  type RenameOptions,
  rename,
  type StageOptions,
  stage,
} from "./commits.js";
import { Download, type Target } from "./download.js";
import { Jobs } from "./jobs.js";
import { StoredObject } from "./object.js";
import { allowOnly } from "./options.js";
import { Counter, type Listeners, type Progress } from "./progress.js";
import { type Source, sourceOf } from "./source.js";
import { type Settings, Store } from "./store.js";
import { Upload } from "./upload.js";

export interface UploadOptions extends ObjectOptions, Listeners {
  /** The URL of an object whose chunks are reused, or of a folder whose objects have the same names. */
  base?: string;
}

export interface DownloadOptions extends Listeners {
  versionId?: string;
}

export const UPLOAD_OPTIONS = [
  "contentType",
  "metadata",
  "storageClass",
  "encryption",
  "kmsKeyId",
  "tags",
  "base",
  "progress",
  "notice",
] as const;
export const DOWNLOAD_OPTIONS = ["versionId", "progress", "notice"] as const;

export interface ReceiptOptions {
  versionId?: string;
  position?: string;
  /** How many seconds to wait for a receipt that is not there yet, by default 30. */
  wait?: number;
}

/** A connection to a store, for browsers and for Node.js. */
export class Client {
  protected store: Store;
  readonly jobs: Jobs;

  constructor(settings: Settings) {
    this.store = new Store(settings);
    this.jobs = new Jobs(this.store);
  }

  /**
   * Returns a client that reads buckets with versioning as they were at a time.
   *
   * A read throws `IncompleteHistory` if a version may have been removed. `allowIncomplete` reads what is left.
   */
  asOf(when: Date | string, options: { allowIncomplete?: boolean } = {}): this {
    allowOnly(options, ["allowIncomplete"]);
    const time = typeof when === "string" ? when : when.toISOString();
    const store = new Store(this.store.settings, time, options.allowIncomplete);
    return Object.assign(Object.create(Object.getPrototypeOf(this)), this, { store });
  }

  /** Uploads a `Blob` or a `File` to an address such as `s3://bucket/key`. */
  async upload(content: Blob | Source, url: string, options: UploadOptions = {}): Promise<Progress> {
    allowOnly(options, UPLOAD_OPTIONS);
    const counter = new Counter(options);
    const target = StoredObject.at(this.store, url);
    const base = options.base ? StoredObject.at(this.store, options.base).counterpartOf(target) : undefined;
    await new Upload(sourceOf(content), target, counter, new Attributes(options), base).run();
    return counter.total;
  }

  /** Downloads an object into memory. The chunks that `old` contains do not travel. */
  async download(url: string, options: DownloadOptions & { old?: Blob } = {}): Promise<Blob> {
    allowOnly(options, [...DOWNLOAD_OPTIONS, "old"]);
    let content = options.old ?? new Blob();
    const replace: Target["replace"] = async (_, size, fill) => {
      const all = new Uint8Array(size);
      const read = async (offset: number, length: number) => all.subarray(offset, offset + length);
      await fill({
        size,
        isResumed: false,
        read,
        write: async (offset: number, bytes: Bytes) => all.set(bytes, offset),
      });
      content = new Blob([all]);
    };
    const source = StoredObject.at(this.store, url, options.versionId);
    await new Download(source, { old: sourceOf(content), replace }, new Counter(options)).run();
    return content;
  }

  /**
   * Renames an object inside of its bucket. With versioning, it returns the ID of the new version.
   *
   * An object at the new name is replaced, unless `ifNoneMatch` is `*`.
   */
  async rename(url: string, newUrl: string, options: RenameOptions = {}): Promise<string | undefined> {
    return rename(StoredObject.at(this.store, url), StoredObject.at(this.store, newUrl), options);
  }

  /** Carries out all operations or none. A call takes effect once, however often its request is repeated. */
  commit(bucket: string, operations: Iterable<Operation>, options: CommitOptions = {}): Promise<CommitResult> {
    return commit(this.store, bucket, operations, options);
  }

  /** Uploads a content, and returns the operation with which `commit` makes it an object. */
  async stage(content: Blob | Source, url: string, options: StageOptions = {}): Promise<CompleteOperation> {
    return stage(sourceOf(content), StoredObject.at(this.store, url), options);
  }

  /** Frees what `stage` has uploaded, unless it was committed. */
  discard(bucket: string, staged: CompleteOperation): Promise<void> {
    return discard(this.store, bucket, staged);
  }

  /** Iterates over the objects with a prefix such as `s3://bucket/2026/`, or in all buckets. */
  find(url?: string, options: FindOptions = {}): AsyncGenerator<FoundObject> {
    return find(this.store, url, options);
  }

  /** Adds up what `find` finds, also for each folder or bucket. */
  du(url?: string, filter: Filter = {}): Promise<Sizes> {
    return du(this.store, url, filter);
  }

  /** Iterates over the changes after a position or `"now"`. With `follow: false`, it ends at the end of the log. */
  changes(bucket?: string, options: { after?: string; follow?: boolean } = {}): Changes {
    allowOnly(options, ["after", "follow"]);
    return new Changes(this.store, bucket, options.after, options.follow ?? true);
  }

  /** Returns the salt that `verify` needs for an object, if it is encrypted. It ends with the object. */
  async salt(url: string, options: { versionId?: string } = {}): Promise<string | undefined> {
    allowOnly(options, ["versionId"]);
    const head = await StoredObject.at(this.store, url, options.versionId).head({ "x-cairn-salt-mode": "ENABLED" });
    return head["x-cairn-digest-salt"];
  }

  /** Returns the receipt of an object, or that of the change at a position in a bucket. */
  async receipt(url: string, options: ReceiptOptions = {}): Promise<string> {
    allowOnly(options, ["versionId", "position", "wait"]);
    const { versionId, position, wait = 30 } = options;
    const { bucket, key } = StoredObject.at(this.store, url);
    for (let left = wait; ; left -= 20) {
      const query = { bucket, key: key || undefined, version: versionId, position, wait: Math.min(left, 20) };
      const answer = await this.store.send("GET", "/v1/receipts", { query });
      if (answer.status !== 409 || left <= 20) return text(answer.success().body);
    }
  }
}
