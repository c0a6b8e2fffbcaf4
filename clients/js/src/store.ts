import { Answer } from "./answer.js";
import { type Bytes, concat, sha256, utf8 } from "./bytes.js";
import { CairnError } from "./error.js";
import { type Credentials, percentEncoded, signed } from "./sign.js";
import { pause } from "./workers.js";

const ATTEMPTS = 5;
const PASSING = [408, 429, 500, 502, 503, 504];
const ANSWER_MAX = 64 << 20;

export interface Settings {
  /** A URL such as `http://127.0.0.1:9000`. */
  endpoint: string;
  /** A function is called for each request. */
  credentials: Credentials | (() => Promise<Credentials>);
  /** How many milliseconds a connection may be silent before its request is repeated, by default 30,000. */
  timeout?: number;
  /** Ends all requests of the client. */
  signal?: AbortSignal;
}

export type Values = Record<string, string | number | undefined>;

export interface Call {
  query?: Values;
  headers?: Values;
  body?: Bytes;
}

const given = (values: Values = {}): [string, string][] =>
  Object.keys(values)
    .sort()
    .flatMap((name) => (values[name] === undefined ? [] : [[name, String(values[name])]]));

/** Signs and sends requests, and repeats those that fail on the way. */
export class Store {
  constructor(
    readonly settings: Settings,
    private readonly asOf?: string,
  ) {}

  get origin(): string {
    return new URL(this.settings.endpoint).origin;
  }

  /** Sends a request until it gets an answer that another attempt would not change. */
  async send(method: string, path: string, { query, headers, body }: Call = {}): Promise<Answer> {
    if (/\/\.\.?(\/|$)/.test(path)) throw new CairnError("InvalidArgument", `${path}: fetch cannot send this key`);
    const { endpoint, credentials, timeout = 30_000, signal } = this.settings;
    const url = new URL(endpoint.trim().replace(/\/+$/, "") + path.split("/").map(percentEncoded).join("/"));
    url.search = given(query)
      .map((pair) => pair.map(percentEncoded).join("="))
      .join("&");
    const asOf = /^\/(cas\/chunks|v1)\//.test(path) ? undefined : this.asOf;
    if (asOf && method !== "GET" && method !== "HEAD") {
      throw new CairnError("InvalidRequest", "a client for a point in time can only read");
    }
    const plain = Object.fromEntries(given({ ...headers, "x-cairn-as-of": asOf }));
    const digest = await sha256(body ?? new Uint8Array());
    for (let attempt = 1; ; attempt++) {
      const keys = typeof credentials === "function" ? await credentials() : credentials;
      const request = { method, body, headers: await signed(method, url, plain, digest, keys) };
      // fetch does not show the progress of an upload, so each attempt gets twice the time.
      const silence = timeout * (body ? 2 ** (attempt - 1) : 1) + 1000 * Number(query?.wait ?? 0);
      try {
        const answer = await once(url, request, silence, signal);
        if (attempt === ATTEMPTS || !PASSING.includes(answer.status)) return answer;
      } catch (error) {
        signal?.throwIfAborted();
        if (attempt === ATTEMPTS)
          throw new CairnError("ConnectionFailed", `${endpoint}: ${(error as Error).cause ?? error}`);
      }
      await pause(100 * 2 ** attempt);
    }
  }

  submit(path: string, document: object, query?: Values): Promise<Answer> {
    return this.send("POST", path, { query, body: utf8(JSON.stringify(document)) });
  }
}

async function once(url: URL, request: RequestInit, silence: number, outer?: AbortSignal): Promise<Answer> {
  const controller = new AbortController();
  const watch = () => setTimeout(() => controller.abort(new Error(`silent for ${silence} ms`)), silence);
  const signal = outer ? AbortSignal.any([outer, controller.signal]) : controller.signal;
  let timer = watch();
  try {
    const response = await fetch(url, { ...request, signal, cache: "no-store", redirect: "manual" });
    const [reader, parts] = [response.body?.getReader(), [] as Bytes[]];
    for (let length = 0, part = await reader?.read(); part?.value; part = await reader?.read()) {
      clearTimeout(timer);
      timer = watch();
      parts.push(part.value);
      length += part.value.length;
      if (length > ANSWER_MAX) controller.abort(new Error(`an answer has more than ${ANSWER_MAX} bytes`));
      signal.throwIfAborted();
    }
    return new Answer(response.status, response.headers, concat(parts));
  } finally {
    clearTimeout(timer);
  }
}
