import { type Bytes, sha256, utf8 } from "./bytes.js";
import { CHUNK_MIN, chunks } from "./cutting.js";
import { type Listing, PART_LENGTH, type Piece, type StoredObject } from "./object.js";
import type { Counter } from "./progress.js";
import { type Source, spans } from "./source.js";
import type { Values } from "./store.js";
import { batches, each } from "./workers.js";

/** The chunks of one request, and those of each part of an object that has more. */
export const chunkLimits = { object: 10_000, part: 1_000 };

/** Returns the length of the parts of a content that is uploaded through S3. */
export const partLength = (size: number): number => Math.max(PART_LENGTH, Math.ceil(size / 10_000 / 2 ** 20) * 2 ** 20);

export class Upload {
  constructor(
    private readonly source: Source,
    private readonly target: StoredObject,
    private readonly counter: Counter,
    private readonly contentType?: string,
  ) {}

  async run(): Promise<void> {
    const [old, size] = [await this.target.listing(), this.source.size];
    if (old.accepts_chunks && size > CHUNK_MIN) await this.#inChunks(old);
    else if (size > PART_LENGTH) await this.#inParts();
    else await this.#atOnce(old);
    this.counter.add({ files: 1 });
  }

  #isStored(old: Listing, hashes: string[]): boolean {
    const isSame = old.size === this.source.size && old.chunks.map((piece) => piece.sha256).join() === hashes.join();
    return isSame && this.contentType === undefined;
  }

  async #atOnce(old: Listing): Promise<void> {
    const body = await this.source.read(0, this.source.size);
    await this.source.checkUnchanged?.();
    if (!this.#isStored(old, body.length > 0 ? [await sha256(body)] : [])) {
      (
        await this.target.store.send("PUT", this.target.path, { headers: { "content-type": this.contentType }, body })
      ).success();
      this.counter.add({ transferred: body.length });
    }
    this.counter.add({ bytes: body.length });
  }

  /** Runs a multipart upload. `send` gets a part and its query, and returns its ETag. */
  async #multipart<T>(parts: T[], send: (part: T, query: Values) => Promise<string | null>): Promise<void> {
    const { store, path } = this.target;
    const begun = await store.send("POST", path, {
      query: { uploads: "" },
      headers: { "content-type": this.contentType },
    });
    const query = { uploadId: begun.success().elements("UploadId")[0] };
    try {
      const etags = await each(parts, (part, index) => send(part, { ...query, partNumber: index + 1 }));
      await this.source.checkUnchanged?.();
      const elements = etags.map(
        (etag, index) => `<Part><PartNumber>${index + 1}</PartNumber><ETag>${etag}</ETag></Part>`,
      );
      const body = utf8(`<CompleteMultipartUpload>${elements.join("")}</CompleteMultipartUpload>`);
      const answer = await store.send("POST", path, { query, body });
      // A completion can fail after its status was sent.
      if (answer.success().refusal().code) throw answer.failure();
    } catch (error) {
      await store.send("DELETE", path, { query }).catch(() => undefined);
      throw error;
    }
  }

  #inParts(): Promise<void> {
    return this.#multipart(spans(this.source.size, partLength(this.source.size)), async ({ offset, length }, query) => {
      const body = await this.source.read(offset, length);
      const answer = (await this.target.store.send("PUT", this.target.path, { query, body })).success();
      this.counter.add({ bytes: length, transferred: length });
      return answer.headers.get("etag");
    });
  }

  async #inChunks(old: Listing): Promise<void> {
    const known = new Set(old.chunks.map((piece) => piece.sha256));
    const pieces = await each(chunks(this.source), async ({ offset, bytes }) => {
      const digest = await sha256(bytes);
      if (!known.has(digest)) {
        known.add(digest);
        const answer = await this.target.store.submit("/cas/missing", { chunks: [digest] });
        if (answer.success().json<{ missing: string[] }>().missing.length > 0) await this.#put(digest, bytes);
      }
      this.counter.add({ bytes: bytes.length });
      return { offset, length: bytes.length, sha256: digest };
    });
    await this.source.checkUnchanged?.();
    const hashes = pieces.map((piece) => piece.sha256);
    if (this.#isStored(old, hashes)) return;
    if (pieces.length <= chunkLimits.object) await this.#commit(pieces, {}, this.contentType);
    else await this.#multipart(batches(pieces, chunkLimits.part), (part, query) => this.#commit(part, query));
  }

  async #put(digest: string, body: Bytes): Promise<void> {
    (await this.target.store.send("PUT", `/cas/chunks/${digest}`, { body })).success();
    this.counter.add({ transferred: body.length });
  }

  /** Makes an object or a part of chunks, and returns its ETag. Chunks of the old object can be gone by now. */
  async #commit(pieces: Piece[], query: Values, contentType?: string): Promise<string> {
    const document = { chunks: pieces.map(({ sha256, length }) => ({ sha256, length })), content_type: contentType };
    const send = () => this.target.store.submit(`/cas/objects${this.target.path}`, document, query);
    let answer = await send();
    const missing = new Set(answer.refusal().details?.missing);
    if (missing.size > 0) {
      const wanted = pieces.filter((piece) => missing.delete(piece.sha256));
      await each(wanted, async (piece) => this.#put(piece.sha256, await this.source.read(piece.offset, piece.length)));
      answer = await send();
    }
    return answer.success().json<{ etag: string }>().etag;
  }
}
