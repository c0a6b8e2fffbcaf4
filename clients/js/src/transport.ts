import http from "node:http";
import https from "node:https";
import { isIP } from "node:net";
import type { Duplex } from "node:stream";
import tls from "node:tls";
import { urlToHttpOptions } from "node:url";
import { CairnError } from "./error.js";
import { readNamed, variable } from "./profiles.js";
import type { Fetch } from "./store.js";

const inEitherCase = (name: string): string => (process.env[name] ?? variable(name.toUpperCase()) ?? "").trim();

function proxyFor(endpoint: URL): URL | undefined {
  const name = endpoint.protocol.replace(":", "_proxy");
  const hosts = [endpoint.host, endpoint.hostname, endpoint.hostname.replace(/[[\]]/g, "")];
  const excludes = (entry: string) =>
    entry === "*" || hosts.some((host) => `.${host}`.endsWith(`.${entry.replace(/^\./, "")}`));
  const given = inEitherCase(name);
  if (
    !given ||
    inEitherCase("no_proxy")
      .toLowerCase()
      .split(/\s*,\s*/)
      .filter(Boolean)
      .some(excludes)
  )
    return undefined;
  const address = given.includes("://") ? given : `http://${given}`;
  if (/^https?:/i.test(address) && URL.canParse(address)) return new URL(address);
  throw new CairnError("InvalidSettings", `${name} must be an http or https URL`);
}

function toProxy(proxy: URL, options: https.RequestOptions): http.ClientRequest {
  const { auth, hostname, port } = urlToHttpOptions(proxy);
  const headers = {
    ...options.headers,
    ...(auth && { "proxy-authorization": `Basic ${Buffer.from(auth).toString("base64")}` }),
  };
  // Node.js would otherwise expect the name in the header `Host` in the certificate of the proxy.
  const servername = isIP(hostname ?? "") ? "" : (hostname ?? "");
  return (proxy.protocol === "https:" ? https : http).request({ ...options, hostname, port, headers, servername });
}

/** Returns an agent whose connections lead through a proxy. */
function tunnelling(proxy: URL, endpoint: URL, ca: string | undefined, timeout: number): https.Agent {
  const path = `${endpoint.hostname}:${endpoint.port || 443}`;
  const createConnection = (options: tls.ConnectionOptions, done: (error: Error | null, socket?: Duplex) => void) => {
    const request = toProxy(proxy, { method: "CONNECT", path, headers: { host: path }, ca, timeout, agent: false });
    request.on("error", done).on("timeout", () => request.destroy(new Error("the proxy is silent")));
    request.end().on("connect", ({ statusCode }, socket) => {
      if (statusCode === 200) return done(null, tls.connect({ ...options, socket: socket.setTimeout(0) }));
      socket.destroy();
      done(new Error(`the proxy answers ${statusCode}`));
    });
  };
  return Object.assign(new https.Agent({ keepAlive: true, ca }), { createConnection });
}

function responseOf(message: http.IncomingMessage): Awaited<ReturnType<Fetch>> {
  const parts = message[Symbol.asyncIterator]();
  const body = new ReadableStream({
    async pull(controller) {
      const { done, value } = await parts.next();
      if (done) controller.close();
      else controller.enqueue(value);
    },
  });
  const headers = new Headers();
  for (const [name, value] of Object.entries(message.headers)) headers.set(name, String(value));
  return { status: message.statusCode ?? 0, headers, body };
}

/** Returns a substitute for `fetch`. That of Node.js takes no proxy and no certificates, and copies each body. */
export function transportFor(endpoint: URL, caBundle: string | undefined, timeout: number): Fetch {
  const isSecure = endpoint.protocol === "https:";
  const proxy = proxyFor(endpoint);
  const ca = caBundle && (isSecure || proxy?.protocol === "https:") ? readNamed(caBundle) : undefined;
  if (ca?.includes("CERTIFICATE-----") === false)
    throw new CairnError("InvalidSettings", `${caBundle} has no certificate in the format PEM`);
  const direct = isSecure ? https : http;
  const agent = proxy ? tunnelling(proxy, endpoint, ca, timeout) : new direct.Agent({ keepAlive: true, ca });
  return (url, { method, headers, body, signal }) =>
    new Promise((resolve, reject) => {
      const options = { method, signal, headers: { ...headers, host: url.host } };
      const request =
        proxy && !isSecure
          ? toProxy(proxy, { ...options, path: url.href, ca })
          : direct.request(url, { ...options, agent });
      request.on("error", reject).on("response", (message) => resolve(responseOf(message)));
      request.end(body);
    });
}
