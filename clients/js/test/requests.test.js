import assert from "node:assert/strict";
import test from "node:test";
import { Client, verify } from "../dist/index.js";
import { nextPause, requestedPause } from "../dist/retries.js";

const settings = {
  endpoint: "http://127.0.0.1",
  credentials: { accessKeyId: "a", secretAccessKey: "b" },
  fetch: async () => new Response("", { status: 503, headers: { "retry-after": "60" } }),
};

test("a request is repeated for a minute", () => {
  let elapsed = 0;
  for (let attempts = 1, pause = 0; pause !== undefined; attempts++) {
    elapsed += pause;
    pause = nextPause(attempts, undefined, elapsed, 0);
  }
  assert.ok(elapsed >= 60_000 && elapsed < 67_000);
  assert.equal(requestedPause("Thu, 01 Jan 1970 00:00:09 GMT", 2000), 7000);
});

test("a signal ends the pause between two attempts", { timeout: 30_000 }, async () => {
  const client = new Client({ ...settings, signal: AbortSignal.timeout(100) });
  await assert.rejects(client.download("s3://bucket/key"), { name: "TimeoutError" });
});

test("an unknown option is refused", async () => {
  assert.throws(() => new Client({ ...settings, endpointUrl: "x" }), /endpointUrl/);
  await assert.rejects(new Client(settings).upload(new Blob(), "s3://bucket/key", { sse: "AES256" }), /sse is not/);
  await assert.rejects(new Client(settings).download("s3://bucket/key", { version: "1" }), /version is not/);
  await assert.rejects(verify("", "", { file: "x" }), /file is not/);
});

test("a page that may only write uploads, and is told what it cannot keep", async (context) => {
  globalThis.location = { origin: "http://page.example" };
  context.after(() => delete globalThis.location);
  const fetch = async (_, { method }) => (method === "PUT" ? new Response() : Promise.reject(new TypeError("CORS")));
  const notices = [];
  const client = new Client({ ...settings, fetch, maxAttempts: 1 });
  await client.upload(new Blob(["a"]), "s3://bucket/key", { notice: (text) => notices.push(text) });
  assert.match(notices.join(), /CORS rule/);
});
