// Makes one call of the JavaScript client.
import assert from "node:assert/strict";
import { Client, verify, withFile } from "cairnstore/node";

async function call({ do: what, path, url, bucket, ...order }) {
  if (what === "verify") {
    const check = (content) => verify(order.receipt, order.key, { content, witnesses: order.witnesses, salt: order.salt });
    return (await withFile(path, check)).key;
  }
  const now = new Client({ timeout: 1000 * (order.timeout ?? 30) });
  const client = order.as_of ? now.asOf(order.as_of) : now;
  if (what === "receipt") return client.receipt(url);
  if (what === "salt") return client.salt(url);
  if (what === "find") {
    const filter = { name: "*.JPG", ignoreCase: true, minSize: 2, tags: { "a z": "1+1", aä: null } };
    const [found, sizes] = [[], await client.du(url, filter)];
    const largest = { ...filter, order: "size", descending: true, limit: 2, details: true };
    for await (const one of client.find(url, largest)) found.push([one.key, one.metadata]);
    return [found, sizes.bytes, Object.fromEntries(sizes.folders.map((one) => [one.prefix, one.count]))];
  }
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
  Object.assign(options, { metadata, encryption, storageClass, kmsKeyId });
  const total = await (what === "upload" ? client.uploadPath(path, url, options) : client.downloadPath(url, path, options));
  assert.deepEqual(seen.at(-1), total);
  return total;
}

console.log(JSON.stringify(await call(JSON.parse(process.argv[2]))));
