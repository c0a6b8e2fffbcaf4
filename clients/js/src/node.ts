import { basename, join } from "node:path";
import { Attributes } from "./attributes.js";
import { type FileTask, runAll } from "./batch.js";
import {
  Client as BlobClient,
  DOWNLOAD_OPTIONS,
  type DownloadOptions,
  UPLOAD_OPTIONS,
  type UploadOptions,
} from "./client.js";
import type { CompleteOperation, StageOptions } from "./commits.js";
import { Download } from "./download.js";
import { CairnError } from "./error.js";
import { filesBelow, inside, replaceFile, statIfAny, withFile } from "./files.js";
import { StoredObject } from "./object.js";
import { allowOnly } from "./options.js";
import { Counter, type Progress } from "./progress.js";
import { completed, type NodeSettings } from "./settings.js";
import type { Source } from "./source.js";
import { Upload } from "./upload.js";

export * from "./index.js";
export { type NodeSettings, withFile };

async function downloadFile(source: StoredObject, path: string, counter: Counter): Promise<void> {
  const run = (old?: Source) =>
    new Download(source, { old, replace: (...all) => replaceFile(path, counter, ...all) }, counter).run();
  return (await statIfAny(path)) ? withFile(path, run) : run();
}

/** A client that also transfers files and folders. */
export class Client extends BlobClient {
  /** What is not given comes from `CAIRN_ENDPOINT`, `CAIRN_CACERT`, and the variables and files of aws-cli. */
  constructor(settings: NodeSettings = {}) {
    super(completed(settings));
  }

  /** Uploads a file, or everything in a folder. A URL that ends with a slash gets the name of the file. */
  async uploadPath(path: string, url: string, options: UploadOptions = {}): Promise<Progress> {
    allowOnly(options, UPLOAD_OPTIONS);
    const target = StoredObject.at(this.store, url);
    const counter = new Counter(options);
    const attributes = new Attributes(options);
    const base = options.base ? StoredObject.at(this.store, options.base) : undefined;
    const upload = (file: string, object: StoredObject, reused?: StoredObject) =>
      withFile(file, (source) => new Upload(source, object, counter, attributes, reused).run());
    if (!(await statIfAny(path))?.isDirectory()) {
      const object = target.key === target.folder ? target.with(target.key + basename(path)) : target;
      await upload(path, object, base?.counterpartOf(object));
      return counter.total;
    }
    const tasks: FileTask[] = [];
    for await (const { name, size, error } of filesBelow(path, counter)) {
      const file = join(path, name);
      const run = () => upload(file, target.with(target.folder + name), base?.with(base.folder + name));
      tasks.push({ name: file, size, run: error ? () => Promise.reject(error) : run });
    }
    return runAll(tasks, counter);
  }

  /** Like `stage`, for a file. */
  stagePath(path: string, url: string, options: StageOptions = {}): Promise<CompleteOperation> {
    return withFile(path, (source) => this.stage(source, url, options));
  }

  /** Downloads an object, or everything below a URL that ends with a slash. */
  async downloadPath(url: string, path: string, options: DownloadOptions = {}): Promise<Progress> {
    allowOnly(options, DOWNLOAD_OPTIONS);
    const source = StoredObject.at(this.store, url, options.versionId);
    const counter = new Counter(options);
    if (source.key !== source.folder) {
      const isFolder = path.endsWith("/") || (await statIfAny(path))?.isDirectory();
      await downloadFile(source, isFolder ? inside(path, basename(source.key)) : path, counter);
      return counter.total;
    }
    if (options.versionId)
      throw new CairnError("InvalidArgument", "a version belongs to one object, and not to a prefix");
    const tasks: FileTask[] = [];
    for await (const { key, size } of source.below()) {
      const run = () => downloadFile(source.with(key), inside(path, key.slice(source.key.length)), counter);
      if (size > 0 || !key.endsWith("/")) tasks.push({ name: source.with(key).url, size, run });
    }
    if (tasks.length === 0) counter.notice(`there are no files below ${url}`);
    return runAll(tasks, counter);
  }
}
