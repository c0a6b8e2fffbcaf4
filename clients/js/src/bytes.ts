export type Bytes = Uint8Array<ArrayBuffer>;

export const utf8 = (text: string): Bytes => new TextEncoder().encode(text);

export const text = (bytes: Bytes): string => new TextDecoder().decode(bytes);

export const hex = (bytes: Bytes): string => bytes.toHex();

export const fromBase64 = (encoded: string): Bytes => Uint8Array.fromBase64(encoded);

export const toBase64 = (bytes: Uint8Array): string => bytes.toBase64();

export function concat(parts: Bytes[]): Bytes {
  if (parts.length === 1 && parts[0]) return parts[0];
  const whole = new Uint8Array(parts.reduce((length, part) => length + part.length, 0));
  let end = 0;
  for (const part of parts) {
    whole.set(part, end);
    end += part.length;
  }
  return whole;
}

/** Unlike Web Crypto, this module of Node.js copies no input and waits for no other thread. */
export const nodeCrypto = globalThis.process?.getBuiltinModule?.("node:crypto");

export const hash = async (bytes: Bytes): Promise<Bytes> =>
  new Uint8Array(nodeCrypto?.hash("sha256", bytes, "buffer") ?? (await crypto.subtle.digest("SHA-256", bytes)));

export const sha256 = async (bytes: Bytes): Promise<string> => hex(await hash(bytes));
