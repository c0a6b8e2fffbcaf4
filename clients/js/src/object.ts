import type { Answer } from "./answer.js";
import type { Fields } from "./attributes.js";
import type { Bytes } from "./bytes.js";
import { CairnError } from "./error.js";
import type { Counter } from "./progress.js";
import { PASSING } from "./retries.js";
import { encodedPath, percentEncoded } from "./sign.js";
import type { Span } from "./source.js";
import type { Store, Values } from "./store.js";
import { each } from "./workers.js";

/** The length of the parts and ranges of objects that do not travel as chunks. */
export const PART_LENGTH = 8 << 20;

/** Bytes of an object that are all or a range of one chunk. */
export interface Piece extends Span {
  sha256: string;
  chunk_offset?: number;
  chunk_length?: number;
  data?: string;
}

/** What the chunk API says about a key. The ETag is missing if the chunks of the object are not known. */
export interface Listing {
  accepts_chunks: boolean;
  etag?: string;
  size?: number;
  chunks: Piece[];
  /** That of a refusal. */
  status?: number;
  encrypted?: boolean;
  isAbsent?: boolean;
  isOfOtherOrigin?: boolean;
}

const BLINDLY = "is written without a comparison, and does not keep an old object's KMS key";
export const DENIED = "a policy denies chunks, or the bucket belongs to another account";

export const hidesHashes = (listing: Listing): boolean => listing.chunks.some((piece) => /^0+$/.test(piece.sha256));

/** Returns the whole chunks whose hashes the store withholds, because it cannot read them. */
export const unreadableIn = (listing: Listing): Piece[] =>
  listing.chunks.filter((piece) => /^0+$/.test(piece.sha256) && piece.chunk_length === undefined);

/** Returns why chunks cannot be used, if that is so. */
export function obstacleIn(listing: Listing): string {
  if (listing.isOfOtherOrigin) return "the page has another origin than the store";
  if (listing.status === 403) return DENIED;
  if (hidesHashes(listing)) return "it has ranges of chunks, which need cairn:UseChunks";
  if (listing.encrypted || (!listing.accepts_chunks && (listing.isAbsent || !listing.status))) return "it is encrypted";
  return "the store does not list its chunks";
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

  get url(): string {
    return `s3:/${this.path}`;
  }

  /** The key as a prefix. */
  get folder(): string {
    return this.key.replace(/([^/])$/, "$1/");
  }

  with(key: string): StoredObject {
    return new StoredObject(this.store, this.bucket, key, this.versionId);
  }

  /** Returns the object with the name of `other` if this is a folder, and else this object. */
  counterpartOf(other: StoredObject): StoredObject {
    return this.key === this.folder ? this.with(this.key + other.key.split("/").at(-1)) : this;
  }

  /** Returns the header that lets a reader of this object use its chunks from an offset on. */
  asBase(offset = 0): Values {
    const version = this.versionId ? `&versionId=${percentEncoded(this.versionId)}` : "";
    return { "x-cairn-base": `${encodedPath(this.path).slice(1)}?offset=${offset}${version}` };
  }

  /** Returns the headers that lease chunks only until this object is made. */
  asTarget(size: number): Values {
    return { "x-cairn-target": encodedPath(this.path).slice(1), "x-cairn-target-size": size };
  }

  #read(method: string, headers: Values, hasAlternative = false, buffer?: Bytes): Promise<Answer> {
    // fetch would otherwise decompress an object that was stored with a content encoding.
    const query = { versionId: this.versionId, "response-content-encoding": method === "GET" ? "identity" : undefined };
    return this.store.send(method, this.path, { query, headers, hasAlternative, buffer });
  }

  async head(headers: Values = { "x-amz-checksum-mode": "ENABLED" }): Promise<Fields> {
    const answer = await this.#read("HEAD", headers);
    // Only the answer to a GET names the cause.
    if (answer.status !== 200) (await this.#read("GET", { range: "bytes=0-0" })).success();
    return answer.success().fields;
  }

  /** Returns the headers of the parts if the checksum of the object is composed of theirs, and else its own. */
  async checkedParts(head: Fields): Promise<Fields[]> {
    const composed = Object.entries(head).find(
      ([name, value]) => name.startsWith("x-amz-checksum-") && /-\d{1,5}$/.test(value),
    );
    if (!composed) return [head];
    const headers = { "x-amz-checksum-mode": "ENABLED", "if-match": head.etag };
    return each(Array(Number(composed[1].split("-")[1])).keys(), async (index) => {
      const query = { versionId: this.versionId, partNumber: index + 1 };
      return (await this.store.send("HEAD", this.path, { query, headers })).success().fields;
    });
  }

  /** Returns the headers of the object that a write replaces, or none if it is absent or hidden from the user. */
  async beforeWrite(namesEncryption: boolean, listing: Listing, counter: Counter): Promise<Fields> {
    // This asks whether the object can be read. Other stores ignore it, but a CORS rule may forbid it.
    const check: Values = listing.isOfOtherOrigin ? {} : { prefer: "cairn-check-data" };
    let answer = await this.#read("HEAD", { "x-amz-checksum-mode": "ENABLED", ...check }, listing.isOfOtherOrigin);
    // Only the checksum needs the permission to use the KMS key.
    if (answer.status === 403) answer = await this.#read("HEAD", check);
    if (!namesEncryption && (answer.status === 400 || (answer.status === 403 && listing.encrypted))) {
      const cause = await this.#read("GET", { range: "bytes=0-0" });
      const { code, message } = cause.refusal();
      if (code !== "InvalidRequest") throw cause.failure();
      throw new CairnError(
        code,
        `the encryption of the old object cannot be kept, so name one: ${message}`,
        cause.status,
      );
    }
    if (![400, 403, 404].includes(answer.status)) return answer.success().fields;
    // What a proxy answers says nothing about the object.
    if (!answer.headers.has("x-amz-request-id")) {
      const cause = await this.#read("GET", { range: "bytes=0-0" }, listing.isOfOtherOrigin);
      if (cause.status !== answer.status || !cause.elements("Code")[0])
        throw new CairnError("InvalidAnswer", `the status ${answer.status} does not come from the store`);
    }
    if (answer.status === 403 && !namesEncryption)
      counter.notice(`you may not read ${this.url} or see that it is absent, so it ${BLINDLY}`, BLINDLY);
    return {};
  }

  /** Returns the tags, or no tags if the user may not read them. */
  async tags(): Promise<Fields> {
    const answer = await this.store.send("GET", this.path, { query: { tagging: "" } });
    return Object.fromEntries(answer.elements("Value").map((value, index) => [answer.elements("Key")[index], value]));
  }

  /** Reads a range, if the object still has this ETag. */
  async range(etag: string, { offset, length }: Span, hasAlternative = false, buffer?: Bytes): Promise<Bytes> {
    const headers = { range: `bytes=${offset}-${offset + length - 1}`, "if-match": `"${etag}"` };
    const answer = await this.#read("GET", headers, hasAlternative, buffer);
    if (answer.status === 412)
      throw new CairnError("PreconditionFailed", "the object was replaced during the download", 412);
    if (answer.success().body.length === length) return answer.body;
    throw new CairnError("InvalidAnswer", "the answer is not the range that was asked for");
  }

  /** Lists all chunks. A lasting refusal leads to S3, whose answer then names the cause. */
  async listing(): Promise<Listing> {
    let whole: Listing = { accepts_chunks: false, chunks: [] };
    // The chunk API does not answer pages of other origins.
    if ((globalThis.location?.origin ?? this.store.origin) !== this.store.origin)
      return { ...whole, isOfOtherOrigin: true };
    for (let offset: number | null = 0; offset !== null;) {
      const query: Values = { versionId: this.versionId, offset };
      const answer = await this.store.send("GET", `/cas/objects${this.path}`, { query, headers: this.asBase() });
      if (PASSING.includes(answer.status)) throw answer.failure();
      if (answer.status !== 200) {
        const accepts = answer.refusal().details?.accepts_chunks;
        const isAbsent = answer.status === 404 && accepts !== undefined;
        return { accepts_chunks: accepts === true, chunks: [], status: answer.status, isAbsent };
      }
      const page: Listing & { next: number | null } = answer.json();
      if (page.encrypted || (offset > 0 && page.etag !== whole.etag))
        return { accepts_chunks: page.accepts_chunks, chunks: [], encrypted: page.encrypted };
      whole = { ...page, chunks: whole.chunks.concat(page.chunks) };
      offset = page.next;
    }
    return whole;
  }

  /** Yields the objects whose keys begin with this one. */
  async *below(): AsyncGenerator<{ key: string; size: number }> {
    const query: Values = { "list-type": 2, "encoding-type": "url", prefix: this.key };
    do {
      const page = (await this.store.send("GET", `/${this.bucket}`, { query })).document("ListBucketResult");
      const sizes = page.elements("Size");
      for (const [index, key] of page.elements("Key").entries()) {
        yield { key: decodeURIComponent(key.replaceAll("+", " ")), size: Number(sizes[index]) };
      }
      query["continuation-token"] = page.elements("NextContinuationToken")[0];
      if (!query["continuation-token"] && page.elements("IsTruncated")[0] === "true")
        throw new CairnError("InvalidAnswer", "the listing is incomplete, and names no next page");
    } while (query["continuation-token"]);
  }
}
