import { type Fields, KMS_KEY } from "./attributes.js";
import { fromBase64, hex, sha256 } from "./bytes.js";
import { Crc, POLYNOMIALS } from "./crc.js";
import { type Listing, PART_LENGTH, type Piece } from "./object.js";
import { hashOf, type Source, spans } from "./source.js";

const MIB = 2 ** 20;
export const PART_MIN = 5 * MIB;
const USUAL_PARTS_MIB = [8, 5, 16, 15, 50, 64, 100, 128];
/** Each guess costs a pass over the content. */
const GUESSES_MAX = 8;

/** Returns the lengths of parts that give the number at the end of an ETag, the usual ones first. */
export function likelyPartLengths(size: number, etag: string): number[] {
  const count = Number(/-(\d+)"?$/.exec(etag)?.[1] ?? 0);
  if (count < 2) return count === 1 ? [Math.max(size, 1)] : [];
  const others = Array.from({ length: GUESSES_MAX }, (_, more) => Math.ceil(size / count / MIB) + more);
  const lengths = Array.from(new Set([...USUAL_PARTS_MIB, ...others]), (mib) => mib * MIB);
  return lengths.filter((length) => length >= PART_MIN && Math.ceil(size / length) === count).slice(0, GUESSES_MAX);
}

/** Returns whether a content has a chunk where the object has it. */
export const fits = async (source: Source, piece: Piece): Promise<boolean> =>
  (await sha256(await source.read(piece.offset, piece.length))) === piece.sha256;

export async function hasAllChunks(source: Source, listing: Listing): Promise<boolean> {
  let isSame = source.size === listing.size;
  for (const piece of listing.chunks) isSame &&= await fits(source, piece);
  return isSame;
}

const HASHES = { sha1: "SHA-1", sha256: "SHA-256", sha512: "SHA-512" };

export const hasChecksum = (headers: Fields): boolean =>
  Object.keys({ ...POLYNOMIALS, ...HASHES }).some((name) => headers[`x-amz-checksum-${name}`]);

export async function contradictsChecksum(source: Source, headers: Fields): Promise<boolean> {
  for (const [name, algorithm] of Object.entries(HASHES)) {
    const expected = headers[`x-amz-checksum-${name}`] ?? "-";
    if (!expected.includes("-") && hex(await hashOf(source, algorithm)) !== hex(fromBase64(expected))) return true;
  }
  for (const [name, polynomial] of Object.entries(POLYNOMIALS)) {
    // The checksum of a multipart upload can be composed of those of its parts, and is then skipped.
    const expected = headers[`x-amz-checksum-${name}`];
    if (!expected || expected.includes("-")) continue;
    const checksum = new Crc(polynomial);
    for (const { offset, length } of spans(source.size, PART_LENGTH))
      checksum.update(await source.read(offset, length));
    if (checksum.hex() !== hex(fromBase64(expected))) return true;
  }
  return false;
}

/**
 * Returns whether a content is that of an object, or nothing if its headers do not tell.
 *
 * An equal CRC of 32 bits proves nothing: all files that end with their own CRC have the same one.
 */
export async function isEqual(source: Source, headers: Fields): Promise<boolean | undefined> {
  if (Number(headers["content-length"]) !== source.size || (await contradictsChecksum(source, headers))) return false;
  if (headers["x-amz-checksum-crc64nvme"]) return true;
  // An ETag that differs does not have to be an MD5. With a KMS key it never is.
  if (!source.etag || !headers.etag || headers[KMS_KEY]) return undefined;
  for (const step of headers.etag.includes("-") ? likelyPartLengths(source.size, headers.etag) : [undefined]) {
    if (`"${await source.etag(step)}"` === headers.etag) return true;
  }
  return undefined;
}
