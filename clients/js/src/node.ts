import { basename, join } from "node:path";
import { Client as BlobClient, type DownloadOptions, type UploadOptions } from "./client.js";
import { CHUNK_MAX } from "./cutting.js";
import { Download } from "./download.js";
import { CairnError } from "./error.js";
import { filesBelow, inside, replaceFile, statIfAny, withFile } from "./files.js";
import { StoredObject } from "./object.js";
import { Counter, type Progress } from "./progress.js";
import type { Source } from "./source.js";
import type { Settings } from "./store.js";
import { Upload } from "./upload.js";
import { each } from "./workers.js";

export * from "./index.js";
export { withFile };

interface Pair {
  path: string;
  object: StoredObject;
  size: number;
}

function variable(name: string): string {
  const value = process.env[name]?.trim();
  if (!value) throw new CairnError("InvalidArgument", `${name} is not set`);
  return value;
}

async function copyAll(pairs: Pair[], step: (pair: Pair) => Promise<void>): Promise<void> {
  const isSmall = (pair: Pair): boolean => pair.size <= CHUNK_MAX;
  await each(pairs.filter(isSmall), step);
  // A large file keeps all workers busy by itself.
  for (const pair of pairs) if (!isSmall(pair)) await step(pair);
}

/** A client that also transfers files and folders. */
export class Client extends BlobClient {
  /** By default, the endpoint is that of `CAIRN_ENDPOINT`, and the credentials come from the variables of AWS. */
  constructor(settings: Partial<Settings> = {}) {
    super({
      ...settings,
      endpoint: settings.endpoint ?? variable("CAIRN_ENDPOINT"),
      credentials: settings.credentials ?? {
        accessKeyId: variable("AWS_ACCESS_KEY_ID"),
        secretAccessKey: variable("AWS_SECRET_ACCESS_KEY"),
        sessionToken: process.env.AWS_SESSION_TOKEN?.trim(),
      },
    });
  }

  /** Uploads a file, or everything in a folder. A URL that ends with a slash gets the name of the file. */
  async uploadPath(path: string, url: string, options: UploadOptions = {}): Promise<Progress> {
    const [target, counter, pairs] = [StoredObject.at(this.store, url), new Counter(options.progress), [] as Pair[]];
    if ((await statIfAny(path))?.isDirectory()) {
      for await (const { name, size } of filesBelow(path)) {
        pairs.push({ path: join(path, name), object: target.with(target.folder + name), size });
      }
    } else {
      pairs.push({
        path,
        object: target.key === target.folder ? target.with(target.key + basename(path)) : target,
        size: 0,
      });
    }
    await copyAll(pairs, (pair) =>
      withFile(pair.path, (source) => new Upload(source, pair.object, counter, options.contentType).run()),
    );
    return counter.total;
  }

  /** Downloads an object, or everything below a URL that ends with a slash. */
  async downloadPath(url: string, path: string, options: DownloadOptions = {}): Promise<Progress> {
    const source = StoredObject.at(this.store, url, options.versionId);
    const [counter, pairs] = [new Counter(options.progress), [] as Pair[]];
    if (source.key !== source.folder) {
      const isFolder = path.endsWith("/") || (await statIfAny(path))?.isDirectory();
      pairs.push({ path: isFolder ? inside(path, basename(source.key)) : path, object: source, size: 0 });
    } else if (options.versionId) {
      throw new CairnError("InvalidArgument", "a version belongs to one object, and not to a prefix");
    } else {
      for await (const { key, size } of source.below()) {
        if (!key.endsWith("/"))
          pairs.push({ path: inside(path, key.slice(source.key.length)), object: source.with(key), size });
      }
    }
    await copyAll(pairs, async (pair) => {
      const run = (old?: Source) =>
        new Download(pair.object, { old, replace: (...all) => replaceFile(pair.path, ...all) }, counter).run();
      return (await statIfAny(pair.path)) ? withFile(pair.path, run) : run();
    });
    return counter.total;
  }
}
