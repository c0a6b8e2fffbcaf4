import type { Bytes } from "./bytes.js";

/** Bytes that can be read at any offset. A `Blob` or a `File` can be used in its place. */
export interface Source {
  readonly size: number;
  /** Returns fewer bytes only at the end. */
  read(offset: number, length: number): Promise<Bytes>;
  /** Throws if the content has changed since it was opened. */
  checkUnchanged?(): Promise<void>;
  /** Returns the ETag after an upload at once, or in parts of this length. Web Crypto lacks the MD5 for it. */
  etag?(partLength?: number): Promise<string>;
}

export interface Span {
  offset: number;
  length: number;
}

export function sourceOf(content: Blob | Source): Source {
  if (!(content instanceof Blob)) return content;
  const read = async (offset: number, length: number): Promise<Bytes> =>
    new Uint8Array(await content.slice(offset, offset + length).arrayBuffer());
  return { size: content.size, read };
}

/** Divides a size into spans of one length. */
export function spans(size: number, step: number): Span[] {
  const length = size && Math.ceil(size / step);
  return Array.from({ length }, (_, index) => ({ offset: index * step, length: Math.min(step, size - index * step) }));
}
