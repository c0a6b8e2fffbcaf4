import { CairnError } from "./error.js";
import { StoredObject } from "./object.js";
import { allowOnly } from "./options.js";
import type { Store, Values } from "./store.js";

/** `null` stands for any value. */
type Pairs = Record<string, string | null>;

/** All conditions must hold. */
export interface Filter {
  /** A pattern for the whole key, with `*` and `?`. */
  name?: string;
  ignoreCase?: boolean;
  minSize?: number;
  maxSize?: number;
  after?: Date | string;
  before?: Date | string;
  storageClass?: string;
  contentType?: string;
  tags?: Pairs;
  metadata?: Pairs;
  etag?: string;
  sha256?: string;
  versions?: boolean;
}

export interface FindOptions extends Filter {
  order?: "key" | "time" | "size";
  descending?: boolean;
  limit?: number;
  /** Adds the content type, the metadata, the tags and the SHA-256. */
  details?: boolean;
}

export interface FoundObject {
  bucket: string;
  key: string;
  size: number;
  modified: string;
  last_modified?: string;
  /** The time that selects a current object in a read of the past, if its bucket has versioning. */
  as_of?: string;
  etag?: string;
  storage_class?: string;
  version_id?: string;
  latest?: boolean;
  delete_marker?: boolean;
  content_type?: string;
  metadata?: Record<string, string>;
  tags?: Record<string, string>;
  sha256?: string;
}

export interface Sizes {
  count: number;
  bytes: number;
  folders: { bucket: string; prefix: string; count: number; bytes: number }[];
}

interface Page {
  entries: FoundObject[];
  folders: Sizes["folders"];
  total_count: number;
  total_bytes: number;
  token: string | null;
}

const PAGE_MAX = 1000;
const PARAMETERS: Record<keyof Filter, string> = {
  name: "name",
  ignoreCase: "ignore_case",
  minSize: "min_size",
  maxSize: "max_size",
  after: "after",
  before: "before",
  storageClass: "class",
  contentType: "content_type",
  tags: "tag",
  metadata: "meta",
  etag: "etag",
  sha256: "sha256",
  versions: "versions",
};

function parameter(value: Filter[keyof Filter]): Values[string] {
  if (value instanceof Date) return value.toISOString();
  if (typeof value !== "object") return value;
  return Object.entries(value).map(([name, text]) => (text === null ? name : `${name}=${text}`));
}

async function* pages(store: Store, url: string | undefined, filter: Filter, options: Values): AsyncGenerator<Page> {
  const names = Object.keys(PARAMETERS) as (keyof Filter)[];
  allowOnly(filter, names);
  const place = url === undefined ? undefined : StoredObject.at(store, url);
  const query: Values = { ...options, bucket: place?.bucket, prefix: place?.key, as_of: store.asOf };
  for (const name of names) query[PARAMETERS[name]] = parameter(filter[name]);
  do {
    const page: Page = (await store.send("GET", "/v1/catalog", { query })).success().json();
    if (!page.entries) throw new CairnError("InvalidAnswer", "the answer is no page of the catalog");
    yield page;
    query.token = page.token ?? undefined;
  } while (query.token);
}

export async function* find(store: Store, url: string | undefined, options: FindOptions): AsyncGenerator<FoundObject> {
  const { order, descending, details, limit = Number.POSITIVE_INFINITY, ...filter } = options;
  const query = { order, descending, details, limit: Math.min(limit, PAGE_MAX) };
  let left = limit;
  for await (const { entries } of pages(store, url, filter, query)) {
    yield* entries.slice(0, left);
    left -= entries.length;
    if (left <= 0) return;
  }
}

export async function du(store: Store, url: string | undefined, filter: Filter): Promise<Sizes> {
  const sizes: Sizes = { count: 0, bytes: 0, folders: [] };
  for await (const page of pages(store, url, filter, { group: "/" })) {
    sizes.folders.push(...page.folders);
    sizes.count = page.total_count;
    sizes.bytes = page.total_bytes;
  }
  return sizes;
}
