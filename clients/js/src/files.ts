import { isUtf8 } from "node:buffer";
import { createHash } from "node:crypto";
import { constants, type Stats } from "node:fs";
import { type FileHandle, lstat, mkdir, open, readdir, realpath, rename, rm, stat } from "node:fs/promises";
import { basename, dirname, join, sep } from "node:path";
import { type Bytes, hex, sha256, utf8 } from "./bytes.js";
import type { Sink } from "./download.js";
import { CairnError } from "./error.js";
import type { Counter } from "./progress.js";
import { type Source, type Span, spans } from "./source.js";

const HASHED_BLOCK = 1 << 20;

export const statIfAny = (path: string): Promise<Stats | undefined> =>
  stat(path).catch((error) => (error.code === "ENOENT" ? undefined : Promise.reject(error)));

async function readAt(
  file: FileHandle,
  offset: number,
  length: number,
  bytes = new Uint8Array(length),
): Promise<Bytes> {
  let filled = 0;
  for (let more = 1; more > 0 && filled < length; filled += more) {
    more = (await file.read(bytes, filled, length - filled, offset + filled)).bytesRead;
  }
  return bytes.subarray(0, filled);
}

async function writeAt(file: FileHandle, offset: number, bytes: Bytes): Promise<void> {
  for (let done = 0; done < bytes.length;) {
    done += (await file.write(bytes, done, bytes.length - done, offset + done)).bytesWritten;
  }
}

async function hashAt(file: FileHandle, algorithm: string, part: Span): Promise<Bytes> {
  const digest = createHash(algorithm);
  const buffer = new Uint8Array(Math.min(part.length, HASHED_BLOCK));
  for (const { offset, length } of spans(part.length, HASHED_BLOCK))
    digest.update(await readAt(file, part.offset + offset, length, buffer));
  return new Uint8Array(digest.digest());
}

async function etagOf(file: FileHandle, size: number, partLength?: number): Promise<string> {
  if (!partLength) return hex(await hashAt(file, "md5", { offset: 0, length: size }));
  const digest = createHash("md5");
  for (const part of spans(size, partLength)) digest.update(await hashAt(file, "md5", part));
  return `${digest.digest("hex")}-${Math.ceil(size / partLength)}`;
}

/** Opens a file for the time of a step, as the content of an upload or of `verify`. */
export async function withFile<R>(path: string, step: (source: Source) => Promise<R>): Promise<R> {
  if (!(await stat(path)).isFile()) throw new CairnError("InvalidArgument", `${path} is not a file`);
  const file = await open(path);
  try {
    const { size, mtimeMs } = await file.stat();
    // The files of /proc claim to be empty.
    if (size === 0 && (await readAt(file, 0, 1)).length > 0)
      throw new CairnError("InvalidArgument", `${path}: its length is not known`);
    const checkUnchanged = async (): Promise<void> => {
      const now = await file.stat();
      if (now.size !== size || now.mtimeMs !== mtimeMs)
        throw new CairnError("FileChanged", `${path} has changed during the upload`);
    };
    const etag = (partLength?: number) => etagOf(file, size, partLength);
    return await step({
      size,
      file: { name: basename(path), modified: (await file.stat({ bigint: true })).mtimeNs },
      read: (offset, length) => readAt(file, offset, length),
      hash: (...asked) => hashAt(file, ...asked),
      checkUnchanged,
      etag,
    });
  } finally {
    await file.close();
  }
}

/** Gives a new file the owner of the old one, and names what it cannot take over. */
async function takeOver(file: FileHandle, target: string, counter: Counter): Promise<void> {
  const old = await lstat(target).catch(() => undefined);
  if (old?.isSymbolicLink()) return counter.notice(`${target}: the link is replaced by a file`);
  const own = await file.stat();
  if (old && (old.uid !== own.uid || old.gid !== own.gid))
    await file.chown(old.uid, old.gid).catch(() => counter.notice(`${target}: it gets another owner or group`));
}

/** Fills a partial file, and gives it the name of the target once it is durable. */
export async function replaceFile(
  target: string,
  counter: Counter,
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
  let written: Stats;
  try {
    written = await file.stat();
    await file.truncate(size);
    await fill({
      size,
      isResumed,
      hash: (...asked) => hashAt(file, ...asked),
      read: (...span) => readAt(file, ...span),
      write: (...at) => writeAt(file, ...at),
      flush: () => file.sync(),
    });
    if (old) await file.chmod(old.mode & 0o777);
    await takeOver(file, target, counter);
    await file.sync();
  } finally {
    await file.close();
  }
  try {
    await rename(path, target);
  } catch (error) {
    // A concurrent download may have renamed the shared file already.
    const found = await statIfAny(target);
    if (found?.dev === written.dev && found.ino === written.ino) return;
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
      if (!/^\.cairn-[0-9a-f]{32}\.partial$/.test(basename(name))) yield { name, size: found.size };
      return;
    }
    const real = join(await realpath(path), sep);
    if (entered.some((outer) => outer.startsWith(real))) {
      return counter.notice(`${path} is left out, because it links to a folder that contains it`);
    }
    const entries = await readdir(path, "buffer");
    if (entries.length === 0) counter.notice(`${path}: an empty folder is not stored`);
    for (const entry of entries) {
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
