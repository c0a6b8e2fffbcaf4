import { type Bytes, fromBase64, sha256 } from "./bytes.js";
import { contradictsChecksum, hasAllChunks, hasChecksum, isEqual } from "./comparison.js";
import { CHUNK_MIN, chunks } from "./cutting.js";
import { CairnError } from "./error.js";
import { hidesHashes, type Listing, obstacleIn, PART_LENGTH, type Piece, type StoredObject } from "./object.js";
import type { Counter } from "./progress.js";
import { type Source, section, spans } from "./source.js";
import { each } from "./workers.js";

const UNCHECKED = "is not checked, because the store shows no checksum that this library knows";

/** Collects the bytes of a download. */
export interface Sink extends Source {
  /** Whether an earlier download of this object has written to it. */
  readonly isResumed: boolean;
  write(offset: number, bytes: Bytes): Promise<void>;
}

export interface Target {
  /** The content that the download replaces. */
  old?: Source;
  /** Lets `fill` write the new content. It is not called if the old one is equal. */
  replace(etag: string, size: number, fill: (sink: Sink) => Promise<void>): Promise<void>;
}

/** Returns the bytes at an offset if they are those of the piece. */
async function found(source: Source | undefined, offset: number, piece: Piece): Promise<Bytes | undefined> {
  const bytes = await source?.read(offset, piece.length);
  return bytes && (await sha256(bytes)) === piece.sha256 ? bytes : undefined;
}

/** Returns the pieces of each chunk. */
function byChunk(listing: Listing): Iterable<[Piece, ...Piece[]]> {
  const groups = new Map<string, [Piece, ...Piece[]]>();
  let end = 0;
  for (const piece of listing.chunks) {
    if (!groups.get(piece.sha256)?.push(piece)) groups.set(piece.sha256, [piece]);
    end = piece.offset === end ? end + piece.length : Number.NaN;
  }
  if (end !== listing.size) throw new CairnError("InvalidAnswer", "the listed chunks do not cover the object");
  return groups.values();
}

export class Download {
  constructor(
    private readonly source: StoredObject,
    private readonly target: Target,
    private readonly counter: Counter,
  ) {}

  async run(): Promise<void> {
    const listing = await this.source.listing();
    if (listing.etag === undefined || hidesHashes(listing)) await this.#inRanges(listing);
    else if (this.target.old && (await hasAllChunks(this.target.old, listing)))
      this.counter.add({ bytes: listing.size });
    else await this.#inChunks(listing.etag, listing);
    this.counter.add({ files: 1 });
  }

  async #inChunks(etag: string, listing: Listing): Promise<void> {
    const [groups, old, offsets] = [byChunk(listing), this.target.old, new Map<string, number>()];
    if (old) await each(chunks(old), async ({ offset, bytes }) => offsets.set(await sha256(bytes), offset));
    await this.target.replace(etag, listing.size ?? 0, async (sink) => {
      await each(groups, async (pieces) => {
        const [first] = pieces;
        const chunk =
          (await found(sink.isResumed ? sink : undefined, first.offset, first)) ??
          (await found(old, offsets.get(first.sha256) ?? first.offset, first)) ??
          (await this.#fetch(first));
        for (const piece of pieces) {
          const bytes = chunk?.subarray(piece.chunk_offset).subarray(0, piece.length);
          await sink.write(piece.offset, bytes?.length === piece.length ? bytes : await this.#overS3(etag, piece));
          this.counter.add({ bytes: piece.length });
        }
      });
    });
  }

  /** Returns the verified chunk of a piece, if the chunk API delivers it. */
  async #fetch(piece: Piece): Promise<Bytes | undefined> {
    // What S3 delivers of a range of a chunk could not be verified.
    const hasAlternative = piece.chunk_length === undefined;
    const headers = this.source.asBase(piece.offset);
    const get = async () =>
      (await this.source.store.send("GET", `/cas/chunks/${piece.sha256}`, { headers, hasAlternative })).success().body;
    const giveUp = (error: unknown) => (hasAlternative ? undefined : Promise.reject(error));
    const chunk = piece.data === undefined ? await get().catch(giveUp) : fromBase64(piece.data);
    this.counter.add({ transferred: chunk?.length });
    return chunk && (await sha256(chunk)) === piece.sha256 ? chunk : undefined;
  }

  async #overS3(etag: string, piece: Piece): Promise<Bytes> {
    const bytes = await this.source.range(etag, piece);
    this.counter.add({ transferred: bytes.length });
    if ((await sha256(bytes)) === piece.sha256) return bytes;
    throw new CairnError("BadDigest", `the bytes at offset ${piece.offset} do not have the SHA-256 of their chunk`);
  }

  async #inRanges(listing: Listing): Promise<void> {
    const headers = await this.source.head();
    const etag = headers.etag?.replaceAll('"', "");
    const size = Number(headers["content-length"]);
    if (!etag)
      throw new CairnError("InvalidAnswer", "the answer has no ETag. Do the CORS rules of the bucket expose it?");
    const { old } = this.target;
    if (old && (await isEqual(old, headers))) return this.counter.add({ bytes: size });
    if (old?.size && size > CHUNK_MIN) this.counter.travelsWhole(this.source.url, obstacleIn(listing));
    await this.target.replace(etag, size, async (sink) => {
      await each(spans(size, PART_LENGTH), async (span) => {
        await sink.write(span.offset, await this.source.range(etag, span));
        this.counter.add({ bytes: span.length, transferred: span.length });
      });
      let offset = 0;
      for (const part of await this.source.checkedParts(headers)) {
        const length = Number(part["content-length"]);
        if (await contradictsChecksum(section(sink, { offset, length }), part))
          throw new CairnError("BadDigest", "the bytes do not have the checksum of the object");
        if (length > 0 && !hasChecksum(part)) this.counter.notice(`${this.source.url} ${UNCHECKED}`, UNCHECKED);
        offset += length;
      }
      if (offset !== size) throw new CairnError("InvalidAnswer", "the parts do not cover the object");
    });
  }
}
