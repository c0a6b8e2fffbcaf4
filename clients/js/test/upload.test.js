import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import test from "node:test";
import { Client } from "../dist/node.js";
import { chunkLimits } from "../dist/upload.js";

const bucket = process.env.CAIRN_TEST_BUCKET;

test("a content with too many chunks for one request is uploaded in parts", { skip: !bucket }, async () => {
  Object.assign(chunkLimits, { object: 20, part: 20 });
  const [client, content] = [new Client(), createHash("shake128", { outputLength: 20 << 20 }).digest()];
  await client.upload(new Blob([content]), `s3://${bucket}/parts`);
  assert.ok(content.equals(Buffer.from(await (await client.download(`s3://${bucket}/parts`)).arrayBuffer())));
  const events = [];
  for await (const change of client.changes(bucket, { follow: false })) events.push(change.event);
  assert.equal(events.at(-1), "ObjectCreated:CompleteMultipartUpload");
});
