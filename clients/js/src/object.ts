import type { Answer } from "./answer.js";
import type { Bytes } from "./bytes.js";
import { CairnError } from "./error.js";
import type { Span } from "./source.js";
import type { Store, Values } from "./store.js";

/** The length of the parts and ranges of objects that do not travel as chunks. */
export const PART_LENGTH = 8 << 20;

/** Bytes of an object that are all or a range of one chunk. */
export interface Piece extends Span {
  sha256: string;
  chunk_offset?: number;
  data?: string;
}

/** What the chunk API says about a key. The ETag is missing if the chunks of the object are not known. */
export interface Listing {
  accepts_chunks: boolean;
  etag?: string;
  size?: number;
  chunks: Piece[];
}

export class StoredObject {
  constructor(
    readonly store: Store,
    readonly bucket: string,
    readonly key: string,
    readonly versionId?: string,
  ) {}

  static at(store: Store, url: string, versionId?: string): StoredObject {
    const [, bucket, key = ""] = /^s3:\/\/([^/]+)\/?(.*)$/is.exec(url) ?? [];
    if (!bucket) throw new CairnError("InvalidArgument", `${url} is not an address such as s3://bucket/key`);
    return new StoredObject(store, bucket, key, versionId);
  }

  get path(): string {
    if (!this.key) throw new CairnError("InvalidArgument", `s3://${this.bucket} names no key`);
    return `/${this.bucket}/${this.key}`;
  }

  /** The key as a prefix. */
  get folder(): string {
    return this.key.replace(/([^/])$/, "$1/");
  }

  with(key: string): StoredObject {
    return new StoredObject(this.store, this.bucket, key, this.versionId);
  }

  #read(method: string, headers: Values): Promise<Answer> {
    // fetch would otherwise decompress an object that was stored with a content encoding.
    const query = { versionId: this.versionId, "response-content-encoding": "identity" };
    return this.store.send(method, this.path, { query, headers });
  }

  async head(): Promise<Headers> {
    const answer = await this.#read("HEAD", { "x-amz-checksum-mode": "ENABLED" });
    // Only the answer to a GET names the cause.
    if (answer.status !== 200) (await this.#read("GET", { range: "bytes=0-0" })).success();
    return answer.success().headers;
  }

  /** Reads a range, if the object still has this ETag. */
  async range(etag: string, { offset, length }: Span): Promise<Bytes> {
    const answer = await this.#read("GET", {
      range: `bytes=${offset}-${offset + length - 1}`,
      "if-match": `"${etag}"`,
    });
    if (answer.status === 412)
      throw new CairnError("PreconditionFailed", "the object was replaced during the download", 412);
    if (answer.success().body.length === length) return answer.body;
    throw new CairnError("InvalidAnswer", "the answer is not the range that was asked for");
  }

  /** Lists all chunks. Any refusal leads to S3, whose answer then names the cause. */
  async listing(): Promise<Listing> {
    let whole: Listing = { accepts_chunks: false, chunks: [] };
    // The chunk API does not answer pages of other origins.
    if ((globalThis.location?.origin ?? this.store.origin) !== this.store.origin) return whole;
    for (let offset: number | null = 0; offset !== null; ) {
      const answer = await this.store.send("GET", `/cas/objects${this.path}`, {
        query: { versionId: this.versionId, offset },
      });
      if (answer.status !== 200)
        return { accepts_chunks: answer.refusal().details?.accepts_chunks === true, chunks: [] };
      const page: Listing & { encrypted: boolean; next: number | null } = answer.json();
      if (page.encrypted || (offset > 0 && page.etag !== whole.etag))
        return { accepts_chunks: page.accepts_chunks, chunks: [] };
      whole = { ...page, chunks: whole.chunks.concat(page.chunks) };
      offset = page.next;
    }
    return whole;
  }

  /** Yields the objects whose keys begin with this one. */
  async *below(): AsyncGenerator<{ key: string; size: number }> {
    const query: Values = { "list-type": 2, "encoding-type": "url", prefix: this.key };
    do {
      const page = (await this.store.send("GET", `/${this.bucket}`, { query })).success();
      const sizes = page.elements("Size");
      for (const [index, key] of page.elements("Key").entries()) {
        yield { key: decodeURIComponent(key.replaceAll("+", " ")), size: Number(sizes[index]) };
      }
      query["continuation-token"] = page.elements("NextContinuationToken")[0];
    } while (query["continuation-token"]);
  }
}
