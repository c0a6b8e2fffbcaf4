import {
  type Attributes,
  ENCRYPTION,
  type Fields,
  metadataIn,
  STORAGE_CLASS,
  TAGGING,
  taggingOf,
  withHash,
  withHashHeader,
  withTime,
} from "./attributes.js";
import { type Bytes, sha256, utf8 } from "./bytes.js";
import { fits, hasAllChunks, isEqual, likelyPartLengths, PART_MIN } from "./comparison.js";
import { guessType } from "./content-types.js";
import { CHUNK_MIN, chunks } from "./cutting.js";
import { CairnError } from "./error.js";
import { withUpload } from "./multipart.js";
import {
  DENIED,
  type Listing,
  obstacleIn,
  PART_LENGTH,
  type Piece,
  type StoredObject,
  unreadableIn,
} from "./object.js";
import type { Counter } from "./progress.js";
import { PASSING } from "./retries.js";
import { encodedPath } from "./sign.js";
import { type Source, spans } from "./source.js";
import type { Values } from "./store.js";
import { batches, each } from "./workers.js";

/** The chunks of one request, and those of each part of an object that has more. */
export const chunkLimits = { object: 10_000, part: 1_000 };
const BASE_CHUNKS_MAX = 100_000;
/** For a content up to this length, the search for a base costs too much of what it can save. */
const UNSEARCHED_MAX = 16 << 20;
/** One request asks which chunks are missing among so many bytes. */
const BATCH_LENGTH = 8 << 20;
const UNUSABLE_BASE = "its base is not used: the base is absent, encrypted, unreadable or a folder without a final /";
/** The store names first the chunks that the user cannot reach, and then those that it has lost. */
const COMMIT_REPEATS = 2;
/** A bad connection causes these refusals, so they only interrupt an upload. */
const CONNECTION_FAULTS = ["BadDigest", "IncompleteBody", "RequestTimeout"];

/** Returns the length of the parts of a content that is uploaded through S3. */
export const partLength = (size: number): number => Math.max(PART_LENGTH, Math.ceil(size / 10_000 / 2 ** 20) * 2 ** 20);

interface Chunk {
  offset: number;
  bytes: Bytes;
}

async function* inBatches(all: AsyncIterable<Chunk>): AsyncGenerator<(Chunk & { digest: string })[]> {
  let batch: Promise<Chunk & { digest: string }>[] = [];
  let start = 0;
  for await (const chunk of all) {
    batch.push(sha256(chunk.bytes).then((digest) => ({ ...chunk, digest })));
    if (chunk.offset + chunk.bytes.length - start < BATCH_LENGTH) continue;
    yield await Promise.all(batch);
    [batch, start] = [[], chunk.offset + chunk.bytes.length];
  }
  yield await Promise.all(batch);
}

export class Upload {
  #headers: Fields = {};
  #doneInChunks = 0;
  /** The object whose chunks are reused, unless that is the old object. */
  #reused?: StoredObject;

  constructor(
    private readonly source: Source,
    private readonly target: StoredObject,
    private readonly counter: Counter,
    private readonly attributes: Attributes,
    private readonly namedBase?: StoredObject,
  ) {}

  async run(): Promise<void> {
    const listing = await this.#heal(await this.target.listing());
    let hasHashes = listing.etag !== undefined && listing.chunks.every((piece) => piece.chunk_length === undefined);
    let old: Fields = {};
    let isHidden = false;
    const fitsHashes = hasHashes && (await hasAllChunks(this.source, listing));
    if (!listing.isAbsent && !(fitsHashes && this.attributes.isEmpty)) {
      old = await this.target
        .beforeWrite(ENCRYPTION in this.attributes.headers, listing, this.counter)
        .catch((error) => {
          // A CORS rule that allows only writes looks like a broken connection.
          if (!listing.isOfOtherOrigin || error.code !== "ConnectionFailed") throw error;
          isHidden = true;
          return {};
        });
      // The object can have been replaced between the two requests.
      hasHashes &&= old.etag === `"${listing.etag}"`;
    }
    this.#headers = this.attributes.forNewContent(old);
    this.#describeFile();
    // Every answer has this header, so CORS hides those of the object if it is missing.
    isHidden ||= listing.isOfOtherOrigin === true && "last-modified" in old && !old["x-amz-request-id"];
    const isStored = hasHashes ? fitsHashes : await this.#isStored(old);
    if (isHidden && !(isStored && this.attributes.isEmpty)) {
      this.counter.notice(
        `an old object at ${this.target.url} loses the KMS key and metadata that the CORS rule does not expose`,
      );
    }
    await (isStored ? this.#keep(old) : this.#write(listing));
    const lost = !isStored && this.attributes.lost(old, this.#headers).join(", ");
    if (lost) this.counter.notice(`${this.target.url}: the new content does not inherit ${lost}`);
    this.counter.add({ files: 1 });
  }

  /** Gives a new content the type that the name of its file or its key suggests, and the time of the file. */
  #describeFile(): void {
    const { file } = this.source;
    if (!file) return;
    const guessed = guessType(file.name) ?? guessType(this.target.key);
    if (guessed) this.#headers["content-type"] ??= guessed;
    if (file.modified < 0n) return;
    const digits = file.modified.toString().padStart(10, "0");
    this.#headers = withTime(this.#headers, `${digits.slice(0, -9)}.${digits.slice(-9)}`);
  }

  /** Sends the bytes of the unreadable chunks. If the file is the original, all objects with them are healed. */
  async #heal(listing: Listing): Promise<Listing> {
    const unreadable = unreadableIn(listing);
    if (listing.size !== this.source.size || unreadable.length === 0) return listing;
    try {
      await each(unreadable, async ({ offset, length }) => {
        const bytes = await this.source.read(offset, length);
        await this.#put(await sha256(bytes), bytes);
      });
    } catch (error) {
      // The store may refuse chunks and still accept the object.
      if (!(error instanceof CairnError)) throw error;
    }
    await this.#endLeases();
    return this.target.listing();
  }

  /** Compares by the headers. If they do not tell, it reads the object up to its first difference. */
  async #isStored(old: Fields): Promise<boolean> {
    if (!old.etag || (old["x-cairn-data"] ?? "readable") !== "readable") return false;
    const verdict = await isEqual(this.source, old);
    if (verdict !== undefined) return verdict;
    for (const span of spans(this.source.size, PART_LENGTH)) {
      try {
        const stored = await this.target.range(old.etag.replaceAll('"', ""), span);
        this.counter.add({ transferred: stored.length });
        if (!(await fits(this.source, { ...span, sha256: await sha256(stored) }))) return false;
      } catch (error) {
        if (error instanceof CairnError && [403, 404, 412, 422].includes(error.status ?? 0)) return false;
        throw error;
      }
    }
    if (this.source.size > CHUNK_MIN)
      this.counter.travelsWhole(this.target.url, "only reading it shows that it equals the file");
    return true;
  }

  async #keep(old: Fields): Promise<void> {
    await this.source.checkUnchanged?.();
    if (this.#headers[TAGGING]) old[TAGGING] = taggingOf(await this.target.tags());
    if (!this.attributes.areThoseOf(old)) {
      const { store, path } = this.target;
      const source = { "x-amz-copy-source": encodedPath(path), "x-amz-copy-source-if-match": old.etag };
      const answer = await store.send("PUT", path, { headers: { ...this.attributes.forSameContent(old), ...source } });
      answer.document("CopyObjectResult");
    }
    this.counter.add({ bytes: this.source.size });
  }

  async #write(listing: Listing): Promise<void> {
    if (this.source.size <= CHUNK_MIN) return this.#atOnce(listing);
    const obstacle = this.#obstacle(listing) || (await this.#tryChunks(listing));
    if (!obstacle) return;
    if (this.source.size > PART_LENGTH && obstacle !== "it is encrypted")
      this.#headers = await withHashHeader(this.#headers, this.source);
    await (this.source.size > PART_LENGTH ? this.#inParts() : this.#atOnce(listing));
    this.counter.travelsWhole(this.target.url, obstacle);
  }

  /** Uploads in chunks, or returns why S3 has to be used. After an interruption the leases stay, to resume. */
  async #tryChunks(listing: Listing, isFirst = true): Promise<string | undefined> {
    try {
      await this.#inChunks(await this.#chooseBase(listing));
      return undefined;
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      const isRefused = error.status && !PASSING.includes(error.status) && !CONNECTION_FAULTS.includes(error.code);
      if (isRefused || error.code === "FileChanged") await this.#endLeases();
      if (error.code === "QuotaExceeded" && isFirst && this.#doneInChunks < this.source.size) {
        // The chunks of an interrupted upload of another content may have filled the quota.
        this.counter.add({ bytes: -this.#doneInChunks });
        this.#doneInChunks = 0;
        return this.#tryChunks(listing, false);
      }
      const isEncrypted = error.code === "InvalidRequest" && !listing.accepts_chunks;
      if (error.code !== "AccessDenied" && !isEncrypted) throw error;
      this.counter.add({ bytes: -this.#doneInChunks });
      return isEncrypted ? "it is encrypted" : DENIED;
    }
  }

  /** Returns the chunks that are reused: those of the named base, of a sibling of a long content, or the old chunks. */
  async #chooseBase(old: Listing): Promise<Listing> {
    let base = this.namedBase;
    if (!base && this.source.size > UNSEARCHED_MAX && old.chunks.length === 0) {
      const call = { query: { sibling: Math.floor(this.source.size / 2) }, headers: this.target.asBase() };
      const found = await this.target.store.send("GET", `/cas/objects${this.target.path}`, call);
      const key = found.status === 200 && found.json<{ key: string | null }>().key;
      if (key) base = this.target.with(key);
    }
    const listing = await base?.listing();
    this.#reused = listing?.chunks.length ? base : undefined;
    if (this.namedBase && !this.#reused) this.counter.notice(`${this.target.url}: ${UNUSABLE_BASE}`, UNUSABLE_BASE);
    return (this.#reused && listing) ?? old;
  }

  get #lease(): Values {
    return this.target.asTarget(this.source.size);
  }

  async #endLeases(): Promise<void> {
    const call = { headers: this.#lease, hasAlternative: true };
    // Leases also end with their time, so a failure does not matter.
    await this.target.store.send("DELETE", "/cas/leases", call).catch(() => undefined);
  }

  #obstacle(listing: Listing): string | undefined {
    if (this.#headers[ENCRYPTION]) return "it is encrypted";
    // A user who may not list the bucket gets 403 for a new key too.
    if (!listing.accepts_chunks && listing.status !== 403) return obstacleIn(listing);
    return this.#headers[STORAGE_CLASS] && `the chunk API cannot set ${STORAGE_CLASS}`;
  }

  async #atOnce(listing: Listing): Promise<void> {
    const body = await this.source.read(0, this.source.size);
    await this.source.checkUnchanged?.();
    const answer = (await this.target.store.send("PUT", this.target.path, { headers: this.#headers, body })).success();
    // CORS can hide the ETag. The page of a proxy has a body.
    if (listing.isOfOtherOrigin ? answer.body.length > 0 : !answer.headers.has("etag"))
      throw new CairnError("InvalidAnswer", "the answer lacks the ETag");
    this.counter.add({ bytes: body.length, transferred: body.length });
  }

  /** Runs a multipart upload. `send` gets a part and its query, and returns its ETag. */
  async #multipart<T>(parts: T[], send: (part: T, query: Values) => Promise<string | null>): Promise<void> {
    const { store, path } = this.target;
    await withUpload(this.target, this.#headers, async (uploadId) => {
      const query = { uploadId };
      const etags = await each(parts, (part, index) => send(part, { ...query, partNumber: index + 1 }));
      await this.source.checkUnchanged?.();
      const elements = etags.map(
        (etag, index) => `<Part><PartNumber>${index + 1}</PartNumber><ETag>${etag}</ETag></Part>`,
      );
      const body = utf8(`<CompleteMultipartUpload>${elements.join("")}</CompleteMultipartUpload>`);
      const answer = await store.send("POST", path, { query, body });
      answer.document("CompleteMultipartUploadResult");
    });
  }

  #inParts(): Promise<void> {
    return this.#multipart(spans(this.source.size, partLength(this.source.size)), async ({ offset, length }, query) => {
      const body = await this.source.read(offset, length);
      const answer = (await this.target.store.send("PUT", this.target.path, { query, body })).success();
      this.counter.add({ bytes: length, transferred: length });
      return answer.headers.get("etag");
    });
  }

  /**
   * Returns the length of the blocks of an object from an S3 client, if half of the content still fits them.
   *
   * All borders are kept then. With a mix of old and new ones, nobody could compare the content with its receipt.
   */
  async #oldStep(old: Listing): Promise<number | undefined> {
    const { size } = this.source;
    const step = old.chunks[0]?.length ?? 0;
    if (step < PART_MIN) return undefined;
    const count = Math.ceil(size / step);
    const isUsable = count <= chunkLimits.object && likelyPartLengths(size, `-${count}`).includes(step);
    let fitting = 0;
    for (const piece of isUsable ? old.chunks : []) {
      const isBlock = piece.offset % step === 0 && piece.length === Math.min(step, size - piece.offset);
      if (isBlock && (await fits(this.source, piece))) fitting += piece.length;
      if (2 * fitting >= size) return step;
    }
    if (!this.#reused)
      this.counter.travelsWhole(this.target.url, "an S3 client wrote it, and too few of its blocks still fit");
    return undefined;
  }

  async *#chunks(old: Listing): AsyncGenerator<Chunk> {
    const step = await this.#oldStep(old);
    if (!step) return yield* chunks(this.source);
    for (const { offset, length } of spans(this.source.size, step))
      yield { offset, bytes: await this.source.read(offset, length) };
  }

  /** Yields all chunks, and whether the account lacks them. */
  async *#offered(old: Listing): AsyncGenerator<Chunk & { digest: string; isMissing: boolean }> {
    const known = new Set(old.chunks.map((piece) => piece.sha256));
    for await (const batch of inBatches(this.#chunks(old))) {
      const asked = [...new Set(batch.map(({ digest }) => digest)).difference(known)];
      for (const digest of asked) known.add(digest);
      const ask = () => this.target.store.submit("/cas/missing", { chunks: asked }, {}, this.#lease);
      const missing = new Set(asked.length > 0 ? (await ask()).success().json<{ missing: string[] }>().missing : []);
      for (const chunk of batch) yield { ...chunk, isMissing: missing.delete(chunk.digest) };
    }
  }

  async #inChunks(old: Listing): Promise<void> {
    // The MD5 of a file is computed meanwhile. After a failure, closing the file ends that.
    const hashed = this.source.etag && withHash(this.#headers, this.source);
    hashed?.catch(() => undefined);
    const pieces = await each(this.#offered(old), async ({ offset, bytes, digest, isMissing }) => {
      if (isMissing) await this.#put(digest, bytes);
      this.counter.add({ bytes: bytes.length });
      this.#doneInChunks += bytes.length;
      return { offset, length: bytes.length, sha256: digest };
    });
    if (pieces.length <= chunkLimits.object) {
      const metadata = metadataIn(await (hashed ?? withHash(this.#headers, this.source)));
      await this.source.checkUnchanged?.();
      const tags = this.#headers[TAGGING] && Object.fromEntries(new URLSearchParams(this.#headers[TAGGING]));
      await this.#commit(old, pieces, {}, { content_type: this.#headers["content-type"], metadata, tags });
      return;
    }
    this.#headers = await (hashed ?? withHashHeader(this.#headers, this.source));
    await this.source.checkUnchanged?.();
    await this.#multipart(batches(pieces, chunkLimits.part), (part, query) => this.#commit(old, part, query));
    await this.#endLeases();
  }

  /** Names the reused object. If it has too many chunks for a base, it selects those around a part. */
  #base(old: Listing, part: number): Values {
    const index = Math.min(part * chunkLimits.part - BASE_CHUNKS_MAX / 2, old.chunks.length - BASE_CHUNKS_MAX);
    const first = old.chunks[Math.max(0, index)];
    return first ? (this.#reused ?? this.target).asBase(first.offset) : {};
  }

  async #put(digest: string, body: Bytes): Promise<void> {
    const call = { headers: this.#lease, body, bodyDigest: digest };
    (await this.target.store.send("PUT", `/cas/chunks/${digest}`, call)).success();
    this.counter.add({ transferred: body.length });
  }

  /** Makes an object or a part of chunks, and returns its ETag. Chunks of the old object can be gone by now. */
  async #commit(old: Listing, pieces: Piece[], query: Values, attributes?: object): Promise<string> {
    const document = { chunks: pieces.map(({ sha256, length }) => ({ sha256, length })), ...attributes };
    const headers = { ...this.#lease, ...this.#base(old, Number(query.partNumber ?? 0)) };
    const send = () => this.target.store.submit(`/cas/objects${this.target.path}`, document, query, headers);
    let answer = await send();
    for (let repeats = 0; repeats < COMMIT_REPEATS; repeats++) {
      const missing = new Set(answer.refusal().details?.missing);
      if (missing.size === 0) break;
      const wanted = pieces.filter((piece) => missing.delete(piece.sha256));
      await each(wanted, async (piece) => this.#put(piece.sha256, await this.source.read(piece.offset, piece.length)));
      answer = await send();
    }
    const { etag } = answer.success().json<{ etag?: string }>();
    if (!etag) throw new CairnError("InvalidAnswer", "the answer lacks the ETag");
    return etag;
  }
}
