import { Answer } from "./answer.js";
import { type Bytes, concat, sha256, utf8 } from "./bytes.js";
import { CairnError } from "./error.js";
import { allowOnly } from "./options.js";
import { FEW_ATTEMPTS, nextPause, PASSING, requestedPause } from "./retries.js";
import { type Credentials, encodedPath, percentEncoded, signed } from "./sign.js";
import { pause } from "./workers.js";

export const TIMEOUT = 30_000;
const ANSWER_MAX = 64 << 20;

interface Outgoing {
  method: string;
  headers: Record<string, string>;
  body?: Bytes;
}

export type Fetch = (
  url: URL,
  request: Outgoing & { signal: AbortSignal; cache?: "no-store"; redirect: "manual" },
) => Promise<Pick<Response, "status" | "headers" | "body">>;

export interface Settings {
  /** A URL such as `http://127.0.0.1:9000`. */
  endpoint: string;
  /** A function is called for each request. */
  credentials: Credentials | (() => Promise<Credentials>);
  /** How many milliseconds a connection may be silent before its request is repeated, by default 30,000. */
  timeout?: number;
  /** How often a request is sent at most. By default it is repeated for a minute. */
  maxAttempts?: number;
  /** Replaces the global `fetch`, or the HTTP client of `cairnstore/node`. */
  fetch?: Fetch;
  /** Ends all requests of the client. */
  signal?: AbortSignal;
}

export type Values = Record<string, string | string[] | number | boolean | undefined>;

export interface Call {
  query?: Values;
  headers?: Values;
  body?: Bytes;
  /** The SHA-256 of the body, if the caller knows it. */
  bodyDigest?: string;
  /** Receives the body of the answer, as far as it fits. */
  buffer?: Bytes;
  /** Whether the caller has another way, so that a few attempts are enough. */
  hasAlternative?: boolean;
  service?: "sts";
}

export function endpointUrl(endpoint: string): URL {
  if (/^\s*https?:\/\/[^/]/i.test(endpoint)) return new URL(endpoint);
  throw new CairnError("NoEndpoint", "pass a URL such as http://127.0.0.1:9000, or set CAIRN_ENDPOINT");
}

function connectionError(endpoint: string, error: unknown): CairnError {
  const cause = ((error as Error).cause ?? error) as { code?: string };
  const isUntrusted = /CERT|UNABLE_TO_VERIFY/.test(String(cause.code));
  return new CairnError(isUntrusted ? "UntrustedCertificate" : "ConnectionFailed", `${endpoint}: ${cause}`);
}

/** A signature has the values of one name in the order of their encoded forms. */
function sorted(value: Values[string]): string[] {
  if (!Array.isArray(value)) return value === undefined ? [] : [String(value)];
  return value.map(percentEncoded).sort().map(decodeURIComponent);
}

const given = (values: Values = {}): [string, string][] =>
  Object.keys(values)
    .sort()
    .flatMap((name) => sorted(values[name]).map((value): [string, string] => [name, value]));

/** Signs and sends requests, and repeats those that fail on the way. */
export class Store {
  constructor(
    readonly settings: Settings,
    readonly asOf?: string,
    readonly allowIncomplete = false,
  ) {
    allowOnly(settings, ["endpoint", "credentials", "timeout", "maxAttempts", "fetch", "signal"]);
    if (!((settings.maxAttempts ?? 1) >= 1)) throw new CairnError("InvalidSettings", "max_attempts must be at least 1");
  }

  get origin(): string {
    return endpointUrl(this.settings.endpoint).origin;
  }

  /** Sends a request until it gets an answer that another attempt would not change. */
  async send(
    method: string,
    path: string,
    { query, headers, body, bodyDigest, buffer, hasAlternative, service }: Call = {},
  ): Promise<Answer> {
    if (/\/\.\.?(\/|$)/.test(path)) throw new CairnError("InvalidArgument", `${path}: fetch cannot send this key`);
    const { endpoint, credentials, timeout = TIMEOUT, signal } = this.settings;
    const url = new URL(endpoint.trim().replace(/\/+$/, "") + encodedPath(path));
    url.search = given(query)
      .map((pair) => pair.map(percentEncoded).join("="))
      .join("&");
    const asOf = /^\/(cas\/chunks|v1)\//.test(path) ? undefined : this.asOf;
    if (asOf && method !== "GET" && method !== "HEAD") {
      throw new CairnError("InvalidRequest", "a client for a point in time can only read");
    }
    const plain = Object.fromEntries(given({ ...headers, "x-cairn-as-of": asOf }));
    if (this.allowIncomplete && (asOf || query?.as_of)) plain["x-cairn-allow-incomplete"] = "true";
    const digest = bodyDigest ?? (await sha256(body ?? new Uint8Array()));
    const maxAttempts = this.settings.maxAttempts ?? (hasAlternative ? FEW_ATTEMPTS : undefined);
    const start = performance.now();
    for (let attempt = 1; ; attempt++) {
      const keys = typeof credentials === "function" ? await credentials() : credentials;
      // A web identity is exchanged without keys.
      const isAnonymous = service && !keys.accessKeyId;
      const request = {
        method,
        body,
        headers: isAnonymous ? plain : await signed(method, url, plain, digest, keys, service),
      };
      // fetch does not show the progress of an upload, so each attempt gets twice the time.
      const silence =
        timeout * (body ? 2 ** (Math.min(attempt, FEW_ATTEMPTS) - 1) : 1) + 1000 * Number(query?.wait ?? 0);
      let wait: number | undefined;
      try {
        const answer = await once(url, request, silence, this.settings, buffer);
        const requested = requestedPause(answer.headers.get("retry-after") ?? "", Date.now());
        wait = nextPause(attempt, maxAttempts, performance.now() - start, requested);
        if (wait === undefined || !PASSING.includes(answer.status)) return answer;
      } catch (error) {
        signal?.throwIfAborted();
        const failure = error instanceof CairnError ? error : connectionError(endpoint, error);
        wait = nextPause(attempt, maxAttempts, performance.now() - start, 0);
        if (wait === undefined || failure.code !== "ConnectionFailed") throw failure;
      }
      await pause(wait, signal);
      signal?.throwIfAborted();
    }
  }

  submit(path: string, document: object, query?: Values, headers?: Values): Promise<Answer> {
    return this.send("POST", path, { query, headers, body: utf8(JSON.stringify(document)) });
  }
}

async function once(
  url: URL,
  request: Outgoing,
  silence: number,
  settings: Settings,
  buffer = new Uint8Array(),
): Promise<Answer> {
  const { signal: outer, fetch = globalThis.fetch } = settings;
  const controller = new AbortController();
  let heard = performance.now();
  const watch = (): void => {
    const left = heard + silence - performance.now();
    if (left > 0) timer = setTimeout(watch, left);
    else controller.abort(new Error(`silent for ${silence} ms`));
  };
  const signal = outer ? AbortSignal.any([outer, controller.signal]) : controller.signal;
  let timer = setTimeout(watch, silence);
  try {
    // With this mode fetch sends `Cache-Control`, which a write would store with the object.
    const cache = ["GET", "HEAD"].includes(request.method) ? "no-store" : undefined;
    const response = await fetch(url, { ...request, signal, cache, redirect: "manual" });
    const [reader, parts] = [response.body?.getReader(), [] as Bytes[]];
    let buffered = 0;
    for (let length = 0, part = await reader?.read(); part?.value; part = await reader?.read()) {
      heard = performance.now();
      length += part.value.length;
      if (length <= buffer.length) {
        buffer.set(part.value, buffered);
        buffered = length;
      } else parts.push(part.value);
      if (length > ANSWER_MAX)
        controller.abort(new CairnError("InvalidAnswer", `an answer has more than ${ANSWER_MAX} bytes`));
      signal.throwIfAborted();
    }
    return new Answer(
      response.status,
      response.headers,
      concat(buffered ? [buffer.subarray(0, buffered), ...parts] : parts),
    );
  } finally {
    clearTimeout(timer);
  }
}
