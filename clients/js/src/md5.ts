import { type Bytes, concat } from "./bytes.js";
import { type Source, spans } from "./source.js";

const BLOCK = 64;
const READ_LENGTH = 8 << 20;
/** The rotations and the constants of RFC 1321. */
const SHIFTS = [7, 12, 17, 22, 5, 9, 14, 20, 4, 11, 16, 23, 6, 10, 15, 21];
const SINES = Int32Array.from({ length: 64 }, (_, step) => Math.floor(Math.abs(Math.sin(step + 1)) * 2 ** 32));

type State = [number, number, number, number];

/** Adds whole blocks. */
function update(state: State, bytes: Bytes): void {
  const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  for (let start = 0; start < bytes.length; start += BLOCK) {
    let [a, b, c, d] = state;
    for (let step = 0; step < 64; step++) {
      const round = step >> 4;
      const mixed =
        round === 0 ? (b & c) | (~b & d) : round === 1 ? (d & b) | (~d & c) : round === 2 ? b ^ c ^ d : c ^ (b | ~d);
      const word = (round === 0 ? step : round === 1 ? 5 * step + 1 : round === 2 ? 3 * step + 5 : 7 * step) & 15;
      const sum = (a + mixed + (SINES[step] as number) + words.getInt32(start + 4 * word, true)) | 0;
      const shift = SHIFTS[4 * round + (step & 3)] as number;
      a = d;
      d = c;
      c = b;
      b = (b + ((sum << shift) | (sum >>> (32 - shift)))) | 0;
    }
    state[0] = (state[0] + a) | 0;
    state[1] = (state[1] + b) | 0;
    state[2] = (state[2] + c) | 0;
    state[3] = (state[3] + d) | 0;
  }
}

/** Returns the MD5 of a content. Web Crypto lacks it, so only files of Node.js have a native one. */
export async function md5(source: Source): Promise<Bytes> {
  if (source.etag) return Uint8Array.from((await source.etag()).match(/../g) ?? [], (two) => Number.parseInt(two, 16));
  const state: State = [0x67452301, 0xefcdab89 | 0, 0x98badcfe | 0, 0x10325476];
  const rest = source.size % BLOCK;
  for (const { offset, length } of spans(source.size - rest, READ_LENGTH)) {
    update(state, await source.read(offset, length));
  }
  const padding = new Uint8Array((rest < BLOCK - 8 ? BLOCK : 2 * BLOCK) - rest);
  padding[0] = 0x80;
  new DataView(padding.buffer).setBigUint64(padding.length - 8, BigInt(source.size) * 8n, true);
  update(state, rest > 0 ? concat([await source.read(source.size - rest, rest), padding]) : padding);
  const digest = new DataView(new ArrayBuffer(16));
  for (const [index, word] of state.entries()) digest.setInt32(4 * index, word, true);
  return new Uint8Array(digest.buffer);
}
