import { type Bytes, fromBase64, sha256 } from "./bytes.js";
import { contradictsChecksum, hasAllChunks, hasChecksum, isEqual } from "./comparison.js";
import { CHUNK_MAX, CHUNK_MIN, chunks } from "./cutting.js";
import { CairnError } from "./error.js";
import { hidesHashes, type Listing, obstacleIn, PART_LENGTH, type Piece, type StoredObject } from "./object.js";
import type { Counter } from "./progress.js";
import { type Source, type Span, section, spans } from "./source.js";
import { each, WORKERS } from "./workers.js";

/** The bytes that the workers hold at once, unless two chunks are longer. */
const BUFFERED_MAX = 32 << 20;
/** The disk writes during the download, so that little is left for the last flush. */
const FLUSH_STEP = 32 << 20;
const UNCHECKED = "is not checked, because the store shows no checksum that this library knows";

/** Collects the bytes of a download. */
export interface Sink extends Source {
  /** Whether an earlier download of this object has written to it. */
  readonly isResumed: boolean;
  write(offset: number, bytes: Bytes): Promise<void>;
  flush?(): Promise<void>;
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

/** The pieces of one chunk. */
type Group = [Piece, ...Piece[]];

/** Adjacent whole chunks, which one request can fetch. Other chunks are runs of their own. */
interface Run extends Span {
  groups: Group[];
  isWhole: boolean;
}

function byChunk(listing: Listing): Iterable<Group> {
  const groups = new Map<string, Group>();
  let end = 0;
  for (const piece of listing.chunks) {
    if (!groups.get(piece.sha256)?.push(piece)) groups.set(piece.sha256, [piece]);
    end = piece.offset === end ? end + piece.length : Number.NaN;
  }
  if (end !== listing.size) throw new CairnError("InvalidAnswer", "the listed chunks do not cover the object");
  return groups.values();
}

/** Returns runs of about 4 MiB. */
function runsOf(groups: Iterable<Group>): Run[] {
  const runs: Run[] = [];
  for (const group of groups) {
    const [{ offset, length, chunk_length, data }] = group;
    const isWhole = chunk_length === undefined && data === undefined;
    const last = runs.at(-1);
    if (isWhole && last?.isWhole && last.offset + last.length === offset && last.length < CHUNK_MAX) {
      last.groups.push(group);
      last.length += length;
    } else runs.push({ offset, length, isWhole, groups: [group] });
  }
  return runs;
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
    const [runs, old, offsets] = [runsOf(byChunk(listing)), this.target.old, new Map<string, number>()];
    if (old) await each(chunks(old), async ({ offset, bytes }) => offsets.set(await sha256(bytes), offset));
    await this.target.replace(etag, listing.size ?? 0, async (sink) => {
      const local = async ([first]: Group) =>
        (await found(sink.isResumed ? sink : undefined, first.offset, first)) ??
        (await found(old, offsets.get(first.sha256) ?? first.offset, first));
      const longest = runs.reduce((most, run) => Math.max(most, run.length), 1);
      const buffers: Bytes[] = [];
      const fill = async (run: Run) => {
        const buffer = buffers.pop() ?? new Uint8Array(longest);
        const onDisk = await Promise.all(run.groups.map(local));
        const verified = onDisk.some(Boolean) ? onDisk : await this.#fetchRun(etag, run, buffer);
        for (const [index, pieces] of run.groups.entries()) {
          const chunk = verified[index] ?? (await this.#fetch(pieces[0]));
          for (const piece of pieces) {
            const bytes = chunk?.subarray(piece.chunk_offset).subarray(0, piece.length);
            await sink.write(piece.offset, bytes?.length === piece.length ? bytes : await this.#overS3(etag, piece));
            this.counter.add({ bytes: piece.length });
          }
        }
        buffers.push(buffer);
        if ((run.offset % FLUSH_STEP) + run.length >= FLUSH_STEP) await sink.flush?.();
      };
      await each(runs, fill, Math.min(WORKERS, Math.max(2, Math.floor(BUFFERED_MAX / longest))));
    });
  }

  /** Returns the verified chunks of a run that one S3 request delivers, which costs the store less. */
  async #fetchRun(etag: string, run: Run, buffer: Bytes): Promise<(Bytes | undefined)[]> {
    if (!run.isWhole || (run.groups.length === 1 && run.length <= CHUNK_MAX)) return [];
    // The chunk API is tried next, and its failure is reported.
    const content = await this.source.range(etag, run, true, buffer).catch(() => undefined);
    this.counter.add({ transferred: content?.length });
    const verify = async ([first]: Group) => {
      const chunk = content?.subarray(first.offset - run.offset).subarray(0, first.length);
      return chunk && (await sha256(chunk)) === first.sha256 ? chunk : undefined;
    };
    return Promise.all(run.groups.map(verify));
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
