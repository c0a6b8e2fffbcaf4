import { constants, type Stats } from "node:fs";
import { type FileHandle, mkdir, open, readdir, rename, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { type Bytes, sha256, utf8 } from "./bytes.js";
import type { Sink } from "./download.js";
import { CairnError } from "./error.js";
import type { Source } from "./source.js";

export const statIfAny = (path: string): Promise<Stats | undefined> => stat(path).catch(() => undefined);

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
    return await step({ size, read: (offset, length) => readAt(file, offset, length), checkUnchanged });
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
  await rename(path, target);
}

/** Returns the path for the rest of a key, which must not lead out of the folder. */
export function inside(folder: string, name: string): string {
  if (/(^|\/)\.{0,2}(\/|$)/.test(name) || (process.platform === "win32" && /[\\:]/.test(name))) {
    throw new CairnError("InvalidArgument", `${name}: this key cannot be a path inside of the folder`);
  }
  return join(folder, name);
}

/** Yields the relative names and the sizes of all files. It follows links to files, and no links to folders. */
export async function* filesBelow(folder: string, prefix = ""): AsyncGenerator<{ name: string; size: number }> {
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    const found = entry.isSymbolicLink() ? await statIfAny(path) : await stat(path);
    if (entry.isDirectory()) yield* filesBelow(path, `${prefix}${entry.name}/`);
    else if (found?.isFile() && !/^\.cairn-.*\.partial$/.test(entry.name))
      yield { name: prefix + entry.name, size: found.size };
  }
}
