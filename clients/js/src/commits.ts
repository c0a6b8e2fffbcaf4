import { Attributes, type ObjectOptions, withHashHeader } from "./attributes.js";
import { hex, toBase64, utf8 } from "./bytes.js";
import { CairnError } from "./error.js";
import { withUpload } from "./multipart.js";
import type { StoredObject } from "./object.js";
import { allowOnly } from "./options.js";
import { encodedPath } from "./sign.js";
import { type Source, spans } from "./source.js";
import type { Store } from "./store.js";
import { partLength } from "./upload.js";
import { each } from "./workers.js";

/** Conditions on the object that is written, deleted or checked. Each is an ETag or `*`. */
export interface Conditions {
  ifMatch?: string;
  ifNoneMatch?: string;
}

/** Writes up to 4 KiB. `Client.stage` takes more. */
export interface PutOperation extends Conditions {
  type: "put";
  key: string;
  content: Uint8Array | string;
  contentType?: string;
  metadata?: Record<string, string>;
  tags?: Record<string, string>;
}

/** Completes a multipart upload. */
export interface CompleteOperation extends Conditions {
  type: "complete";
  key: string;
  uploadId: string;
  parts: { number: number; etag: string }[];
}

export type Operation =
  | PutOperation
  | CompleteOperation
  | (Conditions & { type: "copy" | "rename"; source: string; key: string; sourceIfMatch?: string })
  | (Conditions & { type: "delete" | "check"; key: string });

export interface CommitOptions {
  /** Several calls with the same token take effect once. By default each call has its own. */
  token?: string;
}

export interface RenameOptions extends Conditions, CommitOptions {
  sourceIfMatch?: string;
}

export interface StageOptions extends Conditions, ObjectOptions {}

export interface OperationResult {
  key: string;
  etag: string | null;
  size: number | null;
  version_id: string | null;
  delete_marker: boolean;
  position: string | null;
}

export interface CommitResult {
  time: string;
  /** The position of the last change in the change log. */
  position: string | null;
  results: OperationResult[];
}

const CONDITIONS = ["ifMatch", "ifNoneMatch"] as const;
const MEMBERS = ["type", "key", ...CONDITIONS] as const;

const newToken = (): string => hex(crypto.getRandomValues(new Uint8Array(16)));

function checkBucket(bucket: string): void {
  if (!bucket || bucket.includes("/")) throw new CairnError("InvalidArgument", `${bucket} is not the name of a bucket`);
}

/** Returns the key that an operation names, as it is or as a URL. */
function keyIn(bucket: string, name: string): string {
  const [, named, key = name] = /^s3:\/\/([^/]*)\/?(.*)$/is.exec(name) ?? [];
  if (named !== undefined && named !== bucket) {
    throw new CairnError("InvalidArgument", `${name} is not in the bucket ${bucket} of the commit`);
  }
  return key;
}

/** Returns what an operation has besides its key and its conditions. */
function members(bucket: string, one: Operation): object {
  switch (one.type) {
    case "put": {
      allowOnly(one, [...MEMBERS, "content", "contentType", "metadata", "tags"]);
      const bytes = typeof one.content === "string" ? utf8(one.content) : one.content;
      if (!(bytes instanceof Uint8Array))
        throw new CairnError("InvalidArgument", "the content of a put is a string or a Uint8Array");
      return { base64: toBase64(bytes), content_type: one.contentType, metadata: one.metadata, tags: one.tags };
    }
    case "complete":
      allowOnly(one, [...MEMBERS, "uploadId", "parts"]);
      return { upload_id: one.uploadId, parts: one.parts };
    case "copy":
    case "rename":
      allowOnly(one, [...MEMBERS, "source", "sourceIfMatch"]);
      return { from: keyIn(bucket, one.source), from_if_match: one.sourceIfMatch };
    default:
      allowOnly(one, MEMBERS);
      return {};
  }
}

export async function commit(
  store: Store,
  bucket: string,
  all: Iterable<Operation>,
  options: CommitOptions,
): Promise<CommitResult> {
  allowOnly(options, ["token"]);
  checkBucket(bucket);
  if (store.asOf) throw new CairnError("InvalidRequest", "a client for a point in time can only read");
  const operations = Array.from(all, (one) => ({
    // The key of an upload is exact, even if it looks like a URL.
    [one.type]: { key: one.type === "complete" ? one.key : keyIn(bucket, one.key), ...members(bucket, one) },
    if_match: one.ifMatch,
    if_none_match: one.ifNoneMatch,
  }));
  const answer = await store.submit(`/v1/buckets/${bucket}/commit`, { token: options.token ?? newToken(), operations });
  const committed = answer.success().json<CommitResult>();
  if (!committed.results) throw new CairnError("InvalidAnswer", "the answer lacks the results");
  return committed;
}

export async function rename(
  source: StoredObject,
  target: StoredObject,
  options: RenameOptions,
): Promise<string | undefined> {
  allowOnly(options, [...CONDITIONS, "sourceIfMatch", "token"]);
  // The store would take the name of another bucket for the beginning of a key.
  if (source.bucket !== target.bucket || !source.key || !target.key) {
    throw new CairnError("InvalidArgument", "a rename needs two keys in one bucket");
  }
  if (Object.values(options).some((value) => value !== undefined && !/^[!-~][ -~]*$/.test(value ?? ""))) {
    throw new CairnError("InvalidArgument", "a condition or a token must be printable ASCII, and not empty");
  }
  const headers = {
    "if-match": options.ifMatch,
    "if-none-match": options.ifNoneMatch,
    "x-amz-client-token": options.token ?? newToken(),
    "x-amz-rename-source": encodedPath(source.path),
    "x-amz-rename-source-if-match": options.sourceIfMatch,
    // Cairn ignores this. MinIO takes a rename for an upload, and would empty the
    // destination if it did not refuse the class.
    "x-amz-storage-class": "UNCHANGED",
  };
  const answer = (await target.store.send("PUT", target.path, { query: { renameObject: "" }, headers })).success();
  // The page of a proxy has a body, and a store that takes the request for an upload sends an ETag.
  if (answer.body.length > 0 || answer.headers.has("etag")) {
    throw new CairnError("InvalidAnswer", "the answer is not that of a rename");
  }
  return answer.fields["x-amz-version-id"];
}

export async function stage(source: Source, target: StoredObject, options: StageOptions): Promise<CompleteOperation> {
  allowOnly(options, [...CONDITIONS, "contentType", "metadata", "storageClass", "encryption", "kmsKeyId", "tags"]);
  const { ifMatch, ifNoneMatch } = options;
  const all = source.size === 0 ? [{ offset: 0, length: 0 }] : spans(source.size, partLength(source.size));
  if (all.length === 0) throw new CairnError("InvalidArgument", "the content must be a Blob, a File or a Source");
  const headers = await withHashHeader(new Attributes(options).headers, source);
  return withUpload(target, headers, async (uploadId) => {
    const parts = await each(all, async ({ offset, length }, index) => {
      const call = { query: { uploadId, partNumber: index + 1 }, body: await source.read(offset, length) };
      const { etag } = (await target.store.send("PUT", target.path, call)).success().fields;
      if (!etag) throw new CairnError("InvalidAnswer", "the answer lacks the ETag");
      return { number: index + 1, etag };
    });
    await source.checkUnchanged?.();
    return { type: "complete", key: target.key, uploadId, parts, ifMatch, ifNoneMatch };
  });
}

export async function discard(store: Store, bucket: string, { key, uploadId }: CompleteOperation): Promise<void> {
  checkBucket(bucket);
  // Without them, the request would delete the object or the bucket.
  if (!key || !uploadId) throw new CairnError("InvalidArgument", "the operation names no upload");
  const answer = await store.send("DELETE", `/${bucket}/${key}`, { query: { uploadId } });
  if (answer.refusal().code !== "NoSuchUpload") answer.success();
}
