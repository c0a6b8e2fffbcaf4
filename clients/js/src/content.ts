import { type Bytes, concat, hash } from "./bytes.js";
import { likelyPartLengths } from "./comparison.js";
import { chunks } from "./cutting.js";
import { type Source, type Span, spans } from "./source.js";
import { chunkLimits, partLength } from "./upload.js";
import { batches, each } from "./workers.js";

/** The length of the chunks into which the store cuts what arrives through S3. */
export const STORE_CHUNK = 16 << 20;
/** Web Crypto hashes only what is in memory as a whole. */
const WHOLE_MAX = 1 << 30;
const HASH_LENGTH = 32;

const joined = async (hashes: Bytes[]): Promise<Bytes> => (hashes.length === 1 ? concat(hashes) : hash(concat(hashes)));

/** Yields the digests that a content has after each kind of upload. */
export async function* digests(source: Source, etag = "", partSize?: number): AsyncGenerator<Bytes> {
  if (source.size > HASH_LENGTH && etag.endsWith(`-${source.size / HASH_LENGTH}`)) {
    // The digest is the SHA-256 of the hashes of the chunks, which would pass for a content of this size.
    const ofSpan = async ({ offset, length }: Span) => hash(await source.read(offset, length));
    return yield joined(await each(spans(source.size, HASH_LENGTH), ofSpan));
  }
  const hashes = await each(chunks(source), ({ bytes }) => hash(bytes));
  yield joined(hashes.length > chunkLimits.object ? await each(batches(hashes, chunkLimits.part), joined) : hashes);
  const ofPart = async (part: Span): Promise<Bytes> => {
    const ofChunk = async ({ offset, length }: Span) => hash(await source.read(part.offset + offset, length));
    return joined(await each(spans(part.length, STORE_CHUNK), ofChunk));
  };
  yield ofPart({ offset: 0, length: source.size });
  const steps = partSize ? [partSize] : likelyPartLengths(source.size, etag);
  for (const step of steps.length > 0 ? steps : [partLength(source.size)]) {
    // An empty upload has one empty part.
    yield hash(concat(await each(source.size ? spans(source.size, step) : [{ offset: 0, length: 0 }], ofPart)));
  }
  if (source.size <= WHOLE_MAX) yield hash(await source.read(0, source.size));
}
