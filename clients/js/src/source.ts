import type { Bytes } from "./bytes.js";

/** Bytes that can be read at any offset. A `Blob` or a `File` can be used in its place. */
export interface Source {
  readonly size: number;
  /** The name of a file, and its modification time in nanoseconds since 1970. */
  readonly file?: { name: string; modified: bigint };
  /** Returns fewer bytes only at the end. */
  read(offset: number, length: number): Promise<Bytes>;
  /** Throws if the content has changed since it was opened. */
  checkUnchanged?(): Promise<void>;
  /** Returns the ETag after an upload at once, or in parts of this length. Web Crypto lacks the MD5 for it. */
  etag?(partLength?: number): Promise<string>;
  /** Hashes a span. Web Crypto needs all of it in memory. */
  hash?(algorithm: string, span: Span): Promise<Bytes>;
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

/** Returns a span of a content as a content of its own. */
export function section(source: Source, { offset: start, length: size }: Span): Source {
  return {
    size,
    read: (offset, length) => source.read(start + offset, Math.min(length, size - offset)),
    hash: (algorithm, { offset, length }) => hashOf(source, algorithm, { offset: start + offset, length }),
  };
}

export async function hashOf(
  source: Source,
  algorithm: string,
  span = { offset: 0, length: source.size },
): Promise<Bytes> {
  if (source.hash) return source.hash(algorithm, span);
  return new Uint8Array(await crypto.subtle.digest(algorithm, await source.read(span.offset, span.length)));
}
