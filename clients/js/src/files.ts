import { isUtf8 } from "node:buffer";
import { createHash } from "node:crypto";
import { constants, type Stats } from "node:fs";
import { type FileHandle, mkdir, open, readdir, realpath, rename, rm, stat } from "node:fs/promises";
import { basename, dirname, join, sep } from "node:path";
import { type Bytes, sha256, utf8 } from "./bytes.js";
import type { Sink } from "./download.js";
import { CairnError } from "./error.js";
import { PART_LENGTH } from "./object.js";
import type { Counter } from "./progress.js";
import { type Source, type Span, spans } from "./source.js";

export const statIfAny = (path: string): Promise<Stats | undefined> =>
  stat(path).catch((error) => (error.code === "ENOENT" ? undefined : Promise.reject(error)));

async function readAt(file: FileHandle, offset: number, length: number): Promise<Bytes> {
  const bytes = new Uint8Array(length);
  let filled = 0;
  for (let more = 1; more > 0 && filled < length; filled += more) {
    more = (await file.read(bytes, filled, length - filled, offset + filled)).bytesRead;
  }
  return bytes.subarray(0, filled);
}

async function writeAt(file: FileHandle, offset: number, bytes: Bytes): Promise<void> {
  for (let done = 0; done < bytes.length; ) {
    done += (await file.write(bytes, done, bytes.length - done, offset + done)).bytesWritten;
  }
}

async function md5(file: FileHandle, part: Span): Promise<Buffer> {
  const digest = createHash("md5");
  for (const { offset, length } of spans(part.length, PART_LENGTH))
    digest.update(await readAt(file, part.offset + offset, length));
  return digest.digest();
}

async function etagOf(file: FileHandle, size: number, partLength?: number): Promise<string> {
  if (!partLength) return (await md5(file, { offset: 0, length: size })).toString("hex");
  const digest = createHash("md5");
  for (const part of spans(size, partLength)) digest.update(await md5(file, part));
  return `${digest.digest("hex")}-${Math.ceil(size / partLength)}`;
}

/** Opens a file for the time of a step, as the content of an upload or of `verify`. */
export async function withFile<R>(path: string, step: (source: Source) => Promise<R>): Promise<R> {
  if (!(await stat(path)).isFile()) throw new CairnError("InvalidArgument", `${path} is not a file`);
  const file = await open(path);
  try {
    const { size, mtimeMs } = await file.stat();
    const checkUnchanged = async (): Promise<void> => {
      const now = await file.stat();
      if (now.size !== size || now.mtimeMs !== mtimeMs)
        throw new CairnError("FileChanged", `${path} has changed during the upload`);
    };
    const etag = (partLength?: number) => etagOf(file, size, partLength);
    return await step({ size, read: (offset, length) => readAt(file, offset, length), checkUnchanged, etag });
  } finally {
    await file.close();
  }
}

/** Fills a partial file, and gives it the name of the target once it is durable. */
export async function replaceFile(
  target: string,
  etag: string,
  size: number,
  fill: (sink: Sink) => Promise<void>,
): Promise<void> {
  // All downloads that share this file write the same bytes.
  const digest = await sha256(utf8(`${basename(target)}/${etag}`));
  const path = join(dirname(target), `.cairn-${digest.slice(0, 32)}.partial`);
  await mkdir(dirname(path), { recursive: true });
  const [old, isResumed] = [await statIfAny(target), (await statIfAny(path)) !== undefined];
  // The owner has to be able to resume.
  const file = await open(path, constants.O_RDWR | constants.O_CREAT, old ? (old.mode & 0o777) | 0o600 : 0o666);
  try {
    await file.truncate(size);
    await fill({ size, isResumed, read: (...span) => readAt(file, ...span), write: (...at) => writeAt(file, ...at) });
    if (old) await file.chmod(old.mode & 0o777);
    await file.sync();
  } finally {
    await file.close();
  }
  try {
    await rename(path, target);
  } catch (error) {
    await rm(path, { force: true });
    throw error;
  }
}

/** Returns the path for the rest of a key, which must not lead out of the folder. */
export function inside(folder: string, name: string): string {
  if (/(^|\/)\.{0,2}(\/|$)/.test(name) || name.includes("\0") || (process.platform === "win32" && /[\\:]/.test(name))) {
    throw new CairnError("InvalidArgument", `${name}: this key cannot be a path inside of the folder`);
  }
  return join(folder, name);
}

interface FoundFile {
  name: string;
  size: number;
  error?: unknown;
}

/** Yields the relative names of all files, and those of what cannot be read with their errors. It follows links. */
export async function* filesBelow(
  root: string,
  counter: Counter,
  name = "",
  entered: string[] = [],
): AsyncGenerator<FoundFile> {
  const path = join(root, name);
  try {
    const found = await stat(path);
    if (!found.isDirectory()) {
      if (!/^\.cairn-.*\.partial$/.test(basename(name))) yield { name, size: found.size };
      return;
    }
    const real = join(await realpath(path), sep);
    if (entered.some((outer) => outer.startsWith(real))) {
      return counter.notice(`${path} is left out, because it links to a folder that contains it`);
    }
    for (const entry of await readdir(path, "buffer")) {
      const inner = name ? `${name}/${entry}` : `${entry}`;
      if (isUtf8(entry)) yield* filesBelow(root, counter, inner, [...entered, real]);
      else
        yield {
          name: inner,
          size: 0,
          error: new CairnError("InvalidArgument", "a name that is not UTF-8 cannot be a key"),
        };
    }
  } catch (error) {
    yield { name, size: 0, error };
  }
}
