import { toBase64 } from "./bytes.js";
import { CairnError } from "./error.js";
import { md5 } from "./md5.js";
import { percentEncoded } from "./sign.js";
import type { Source } from "./source.js";

export const ENCRYPTION = "x-amz-server-side-encryption";
export const KMS_KEY = `${ENCRYPTION}-aws-kms-key-id`;
export const STORAGE_CLASS = "x-amz-storage-class";
export const TAGGING = "x-amz-tagging";
const METADATA = "x-amz-meta-";
/** The MD5 of the content in base64. rclone reads it if the ETag is not an MD5. */
const HASH = `${METADATA}md5chksum`;
/** The time of the file, in seconds since 1970. rclone has the same name and format. */
const TIME = `${METADATA}mtime`;
const METADATA_MAX = 2048;
const KEPT =
  /^(cache-control|content-(disposition|encoding|language|type)|expires|x-amz-(storage-class|website-.*|object-lock-legal-hold))$/;

/** Headers by their names in lower case. */
export type Fields = Record<string, string>;

/** An object with the same content is written only if one of these changes it. */
export interface ObjectOptions {
  contentType?: string;
  metadata?: Record<string, string>;
  storageClass?: string;
  /** `AES256` or `aws:kms`, by default that of the old object. */
  encryption?: string;
  kmsKeyId?: string;
  tags?: Record<string, string>;
}

/** Returns the header for tags, which is equal for equal tags. */
export function taggingOf(tags: Fields = {}): string {
  const pairs = Object.entries(tags).map((tag) => tag.map(percentEncoded).join("="));
  return pairs.sort().join("&");
}

const selected = (fields: Fields, isWanted: (name: string) => boolean): Fields =>
  Object.fromEntries(Object.entries(fields).filter(([name]) => isWanted(name)));

export function metadataIn(headers: Fields): Fields {
  const entries = Object.entries(selected(headers, (name) => name.startsWith(METADATA)));
  return Object.fromEntries(entries.map(([name, value]) => [name.slice(METADATA.length), value]));
}

function withinLimit(headers: Fields, optional = HASH): Fields {
  const fits = Object.entries(metadataIn(headers)).flat().join("").length <= METADATA_MAX;
  return selected(headers, (name) => fits || name !== optional);
}

/** Adds the time of a file, unless the metadata has one or would get too long. */
export function withTime(headers: Fields, time: string | undefined): Fields {
  return time === undefined || TIME in headers ? headers : withinLimit({ ...headers, [TIME]: time }, TIME);
}

/** Adds the hash of a content if it fits. Metadata is not encrypted, so an encrypted object gets none. */
export async function withHash(headers: Fields, source: Source): Promise<Fields> {
  return ENCRYPTION in headers ? headers : withinLimit({ ...headers, [HASH]: toBase64(await md5(source)) });
}

/** Like `withHash`, for a multipart upload. In a browser, the CORS rule may not allow the further header. */
export async function withHashHeader(headers: Fields, source: Source): Promise<Fields> {
  return globalThis.location ? headers : withHash(headers, source);
}

/** What the caller wants an object to have besides its content. `old` are the headers of a stored object. */
export class Attributes {
  readonly headers: Fields = {};
  readonly metadata?: Fields;

  constructor({ contentType, metadata, storageClass, encryption, kmsKeyId, tags }: ObjectOptions) {
    if (kmsKeyId) encryption ||= "aws:kms";
    if (kmsKeyId && !encryption?.startsWith("aws:kms")) {
      throw new CairnError("InvalidArgument", "a KMS key needs the encryption aws:kms");
    }
    const given = {
      "content-type": contentType,
      [STORAGE_CLASS]: storageClass,
      [ENCRYPTION]: encryption,
      [KMS_KEY]: kmsKeyId,
      [TAGGING]: taggingOf(tags),
    };
    for (const [name, value] of Object.entries(given)) if (value) this.headers[name] = value;
    this.metadata =
      metadata &&
      Object.fromEntries(Object.entries(metadata).map(([name, value]) => [name.toLowerCase(), value.trim()]));
    // A given hash can have been copied from an object with another content.
    this.metadata &&= selected(this.metadata, (name) => METADATA + name !== HASH);
    for (const [name, value] of Object.entries(this.metadata ?? {})) this.headers[METADATA + name] = value;
    for (const [name, value] of Object.entries(this.headers)) {
      if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name) || !/^[ -~]*$/.test(value)) {
        throw new CairnError("InvalidArgument", `${name}: its name or its value does not fit into a header`);
      }
    }
  }

  get isEmpty(): boolean {
    return !this.metadata && Object.keys(this.headers).length === 0;
  }

  areThoseOf(old: Fields): boolean {
    const known: Fields = { [STORAGE_CLASS]: "STANDARD", ...old };
    // The store names a key by its ARN.
    const has = ([name, value]: [string, string]) =>
      known[name] === value || (name === KMS_KEY && known[name]?.endsWith(`:key/${value}`));
    const isSurplus = (name: string) =>
      this.metadata && name.startsWith(METADATA) && ![HASH, TIME].includes(name) && !(name in this.headers);
    return Object.entries(this.headers).every(has) && !Object.keys(old).some(isSurplus);
  }

  /** Returns the headers of an upload, which keeps the encryption unless another one is asked for. */
  forNewContent(old: Fields): Fields {
    const keeps = [undefined, old[ENCRYPTION]].includes(this.headers[ENCRYPTION]);
    return { ...selected(old, (name) => keeps && name.startsWith(ENCRYPTION)), ...this.headers };
  }

  /** Returns what a content with these headers does not inherit, although no option asks for that. */
  lost(old: Fields, headers: Fields): string[] {
    const given = this.forNewContent(old);
    const isPlain = (name: string) => [HASH, TIME].includes(name) || old[name]?.endsWith("/octet-stream");
    const names = Object.keys(this.forSameContent(old)).filter(
      (name) => name in old && !(name in given) && headers[name] !== old[name] && !isPlain(name),
    );
    return names.sort().concat(old["x-amz-tagging-count"] && !headers[TAGGING] ? ["tags"] : []);
  }

  /** Returns the headers of a copy, which changes only what is asked for. */
  forSameContent(old: Fields): Fields {
    const kept = selected(
      old,
      (name) => KEPT.test(name) || name === HASH || (!this.metadata && name.startsWith(METADATA)),
    );
    const headers = withinLimit({ ...kept, ...this.forNewContent(old), "x-amz-metadata-directive": "REPLACE" });
    if (headers[TAGGING]) headers["x-amz-tagging-directive"] = "REPLACE";
    return withTime(headers, old[TIME]);
  }
}
