import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import test from "node:test";
import { hex } from "../dist/bytes.js";
import { md5 } from "../dist/md5.js";
import { sourceOf } from "../dist/source.js";

test("the MD5 of a Blob is right at the ends of blocks and reads", async () => {
  for (const length of [0, 1, 55, 56, 63, 64, 65, 120, (8 << 20) + 70]) {
    const bytes = randomBytes(length);
    assert.equal(hex(await md5(sourceOf(new Blob([bytes])))), createHash("md5").update(bytes).digest("hex"));
  }
});
