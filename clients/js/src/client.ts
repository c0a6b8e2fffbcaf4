import { type Bytes, text } from "./bytes.js";
import { Changes } from "./changes.js";
import { Download, type Target } from "./download.js";
import { Jobs } from "./jobs.js";
import { StoredObject } from "./object.js";
import { Counter, type Progress } from "./progress.js";
import { type Source, sourceOf } from "./source.js";
import { type Settings, Store } from "./store.js";
import { Upload } from "./upload.js";

export interface UploadOptions {
  /** With a content type, the object is written even if its content is the same. */
  contentType?: string;
  progress?: (progress: Progress) => void;
}

export interface DownloadOptions {
  versionId?: string;
  progress?: (progress: Progress) => void;
}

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

  /** Returns a client that reads buckets with versioning as they were at a time. */
  asOf(when: Date | string): this {
    const store = new Store(this.store.settings, typeof when === "string" ? when : when.toISOString());
    return Object.assign(Object.create(Object.getPrototypeOf(this)), this, { store });
  }

  /** Uploads a `Blob` or a `File` to an address such as `s3://bucket/key`. */
  async upload(content: Blob | Source, url: string, options: UploadOptions = {}): Promise<Progress> {
    const counter = new Counter(options.progress);
    await new Upload(sourceOf(content), StoredObject.at(this.store, url), counter, options.contentType).run();
    return counter.total;
  }

  /** Downloads an object into memory. The chunks that `old` contains do not travel. */
  async download(url: string, options: DownloadOptions & { old?: Blob } = {}): Promise<Blob> {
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
    await new Download(source, { old: sourceOf(content), replace }, new Counter(options.progress)).run();
    return content;
  }

  /** Iterates over the changes after a position, or after `"now"`. Without `follow`, it ends at the end of the log. */
  changes(bucket?: string, { after, follow = true }: { after?: string; follow?: boolean } = {}): Changes {
    return new Changes(this.store, bucket, after, follow);
  }

  /** Returns the receipt of an object, or that of the change at a position in a bucket. */
  async receipt(url: string, { versionId, position, wait = 30 }: ReceiptOptions = {}): Promise<string> {
    const { bucket, key } = StoredObject.at(this.store, url);
    for (let left = wait; ; left -= 20) {
      const query = { bucket, key: key || undefined, version: versionId, position, wait: Math.min(left, 20) };
      const answer = await this.store.send("GET", "/v1/receipts", { query });
      if (answer.status !== 409 || left <= 20) return text(answer.success().body);
    }
  }
}
