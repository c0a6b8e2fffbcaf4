import type { Bytes } from "./bytes.js";

/** The reflected polynomials of the checksums of S3. */
export const POLYNOMIALS = { crc32: 0xedb88320n, crc32c: 0x82f63b78n, crc64nvme: 0x9a6c9329ac4bc9b5n };

/** A CRC of 32 or 64 bits. Two halves of 32 bits are much faster than a BigInt. */
export class Crc {
  readonly #highs = new Int32Array(256);
  readonly #lows = new Int32Array(256);
  readonly #isWide: boolean;
  #high: number;
  #low = -1;

  constructor(polynomial: bigint) {
    this.#isWide = polynomial >> 32n > 0n;
    this.#high = this.#isWide ? -1 : 0;
    for (let byte = 0; byte < 256; byte++) {
      let value = BigInt(byte);
      for (let bit = 0; bit < 8; bit++) value = (value >> 1n) ^ (value & 1n ? polynomial : 0n);
      [this.#highs[byte], this.#lows[byte]] = [Number(value >> 32n), Number(value & 0xffffffffn)];
    }
  }

  update(bytes: Bytes): void {
    let [high, low] = [this.#high, this.#low];
    for (let at = 0; at < bytes.length; at++) {
      const index = (low ^ (bytes[at] as number)) & 255;
      low = ((low >>> 8) | (high << 24)) ^ (this.#lows[index] as number);
      high = (high >>> 8) ^ (this.#highs[index] as number);
    }
    [this.#high, this.#low] = [high, low];
  }

  hex(): string {
    const halves = this.#isWide ? [this.#high, this.#low] : [this.#low];
    return halves.map((half) => (~half >>> 0).toString(16).padStart(8, "0")).join("");
  }
}
