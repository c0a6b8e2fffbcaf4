import { type Bytes, hex, nodeCrypto, sha256, utf8 } from "./bytes.js";

export interface Credentials {
  accessKeyId: string;
  secretAccessKey: string;
  sessionToken?: string;
}

export const percentEncoded = (text: string): string =>
  encodeURIComponent(text).replace(/[!'()*]/g, (letter) => `%${letter.charCodeAt(0).toString(16).toUpperCase()}`);

export const encodedPath = (path: string): string => path.split("/").map(percentEncoded).join("/");

async function hmac(key: Bytes, message: string): Promise<Bytes> {
  if (nodeCrypto) return new Uint8Array(nodeCrypto.createHmac("sha256", key).update(message).digest());
  const imported = await crypto.subtle.importKey("raw", key, { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
  return new Uint8Array(await crypto.subtle.sign("HMAC", imported, utf8(message)));
}

/** Returns the headers with a signature of version 4. The query of the URL is sorted, and the names are in lower case. */
export async function signed(
  method: string,
  url: URL,
  given: Record<string, string>,
  digest: string,
  credentials: Credentials,
  service = "s3",
): Promise<Record<string, string>> {
  const stamp = new Date().toISOString().replace(/[-:]|\.\d+/g, "");
  const headers: Record<string, string> = { ...given, "x-amz-date": stamp, "x-amz-content-sha256": digest };
  if (credentials.sessionToken) headers["x-amz-security-token"] = credentials.sessionToken;
  const names = ["host", ...Object.keys(headers)].sort();
  const lines = names.map(
    (name) => `${name}:${(headers[name] ?? url.host).replace(/[ \t]+/g, " ").replace(/^ | $/g, "")}`,
  );
  const canonical = [method, url.pathname, url.search.slice(1), ...lines, "", names.join(";"), digest].join("\n");
  const scope = `${stamp.slice(0, 8)}/us-east-1/${service}/aws4_request`;
  // Each letter of a header stands for one byte.
  const bytes = Uint8Array.from(canonical, (letter) => letter.charCodeAt(0));
  const message = ["AWS4-HMAC-SHA256", stamp, scope, await sha256(bytes)].join("\n");
  let key = utf8(`AWS4${credentials.secretAccessKey}`);
  for (const part of [...scope.split("/"), message]) key = await hmac(key, part);
  const fields = `Credential=${credentials.accessKeyId}/${scope}, SignedHeaders=${names.join(";")}, Signature=${hex(key)}`;
  return { ...headers, authorization: `AWS4-HMAC-SHA256 ${fields}` };
}
