import type { Bytes } from "./bytes.js";
import { type Source, sourceOf } from "./source.js";

export const CHUNK_MIN = 256 << 10;
export const CHUNK_MAX = 4 << 20;
const WINDOW = 32;
const BORDER_BITS = 13;

const TABLE = Int32Array.from({ length: 256 }, (_, byte) => {
  let value = Math.imul(byte + 1, 0x9e3779b9);
  value = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  value = Math.imul(value ^ (value >>> 13), 0xc2b2ae35);
  return value ^ (value >>> 16);
});

function firstLength(ahead: Bytes): number {
  const [table, end] = [TABLE, ahead.length | 0];
  let hash = 0;
  for (let at = CHUNK_MIN - WINDOW; at < end; at++) {
    hash = ((hash << 1) + (table[ahead[at] as number] as number)) | 0;
    if (hash >>> BORDER_BITS === 0 && at + 1 >= CHUNK_MIN) return at + 1;
  }
  return ahead.length;
}

/** Cuts a content by the rule that all clients of Cairn follow. */
export async function* chunks(content: Blob | Source): AsyncGenerator<{ offset: number; bytes: Bytes }> {
  const source = sourceOf(content);
  let ahead: Bytes = new Uint8Array();
  for (let offset = 0; offset < source.size;) {
    let length = firstLength(ahead.subarray(0, CHUNK_MAX));
    if (length === ahead.length && length < Math.min(CHUNK_MAX, source.size - offset)) {
      ahead = await source.read(offset, Math.min(2 * CHUNK_MAX, source.size - offset));
      length = firstLength(ahead.subarray(0, CHUNK_MAX));
    }
    if (length === 0) return;
    yield { offset, bytes: ahead.subarray(0, length) };
    ahead = ahead.subarray(length);
    offset += length;
  }
}
