// Makes one call of the JavaScript client.
import assert from "node:assert/strict";
import { Client, verify, withFile } from "cairnstore/node";

async function commit(client, bucket, path, etag, key = "large") {
  const staged = await client.stagePath(path, `s3://${bucket}/${key}`, { contentType: "a/large", ifNoneMatch: "*" });
  try {
    const { results } = await client.commit(bucket, [
      { type: "check", key: "schema", ifMatch: etag },
      staged,
      { type: "copy", source: "latest", key: "previous", sourceIfMatch: etag },
      { type: "put", key: "latest", content: Uint8Array.of(255, 0), contentType: "a/b", metadata: { m: "1" }, tags: { t: "2" } },
      { type: "rename", source: "draft", key: "notes", sourceIfMatch: etag },
      { type: "delete", key: "lock" },
    ]);
    return results.map((one) => [one.key, one.size ?? 0, one.delete_marker]);
  } catch (error) {
    return [error.code, error.operation, error.condition];
  } finally {
    await client.discard(bucket, staged);
  }
}

async function call({ do: what, path, url, bucket, ...order }) {
  if (what === "verify") {
    const check = (content) => verify(order.receipt, order.key, { content, witnesses: order.witnesses, salt: order.salt });
    return (await withFile(path, check)).key;
  }
  const now = new Client({ timeout: 1000 * (order.timeout ?? 30) });
  const client = order.as_of ? now.asOf(order.as_of, { allowIncomplete: order.allow_incomplete }) : now;
  if (what === "receipt") return client.receipt(url);
  if (what === "salt") return client.salt(url);
  if (what === "commit") return commit(client, bucket, path, order.etag, order.key);
  if (what === "put") {
    const { results } = await client.commit(bucket, [{ type: "put", key: order.key, content: "" }], { token: order.token });
    return results[0].version_id;
  }
  if (what === "rename") {
    const { if_match: ifMatch, if_none_match: ifNoneMatch, source_if_match: sourceIfMatch, token } = order;
    return client.rename(url, order.to, { ifMatch, ifNoneMatch, sourceIfMatch, token });
  }
  if (what === "renames") {
    const lines = [];
    for await (const one of client.changes(bucket, { follow: false })) {
      if (one.commit_count) lines.push([one.renamed_from ?? "", one.renamed_to ?? "", one.commit_index, one.commit_count]);
    }
    return lines;
  }
  if (what === "find") {
    const filter = { name: "*.JPG", ignoreCase: true, minSize: 2, tags: { "a z": "1+1", aä: null } };
    const [found, sizes] = [[], await client.du(url, filter)];
    const largest = { ...filter, order: "size", descending: true, limit: 2, details: true };
    for await (const one of client.find(url, largest)) found.push([one.key, one.metadata]);
    return [found, sizes.bytes, Object.fromEntries(sizes.folders.map((one) => [one.prefix, one.count]))];
  }
  if (what === "start") {
    const changes = client.changes(bucket, { after: "now" });
    await changes.ready;
    return changes.position;
  }
  if (what === "count") return (await client.du(url)).count;
  if (what === "changes") {
    const [changes, keys] = [client.changes(bucket, { after: order.after, follow: false }), []];
    for await (const { key } of changes) if (key) keys.push(key);
    return { keys, position: changes.position };
  }
  if (what === "delete") {
    const { name } = await client.jobs.submit({ kind: "delete", specification: { objects: { bucket, prefix: "" } } });
    return [(await client.jobs.wait(name)).status, (await client.jobs.all()).find((job) => job.name === name).objects];
  }
  const seen = [];
  const options = { contentType: order.type, versionId: order.version, progress: (total) => seen.push(total) };
  const { metadata, encryption, storage_class: storageClass, kms_key_id: kmsKeyId } = order;
  Object.assign(options, { metadata, encryption, storageClass, kmsKeyId, tags: order.tags, base: order.base });
  const total = await (what === "upload" ? client.uploadPath(path, url, options) : client.downloadPath(url, path, options));
  assert.deepEqual(seen.at(-1), total);
  return total;
}

console.log(JSON.stringify(await call(JSON.parse(process.argv[2]))));
