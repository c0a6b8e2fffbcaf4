import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import test from "node:test";
import { chunks } from "../dist/index.js";

function piece({ seed, blocks, length }) {
  const block = Array.from({ length: blocks }, (_, number) => createHash("sha256").update(`${seed}${number}`).digest());
  return Buffer.alloc(length, Buffer.concat(block));
}

test("the chunks are those of the published vectors", async () => {
  const vectors = JSON.parse(readFileSync("../../docs/internals/formats/cutting-vectors.json"));
  assert.ok(vectors.length >= 8);
  for (const vector of vectors) {
    const lengths = [];
    for await (const { bytes } of chunks(new Blob(vector.content.map(piece)))) lengths.push(bytes.length);
    assert.deepEqual(lengths, vector.lengths, vector.name);
  }
});
