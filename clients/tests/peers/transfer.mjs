// Makes one transfer for `compare.py`. Downloads end with a flush on both sides.
import { createReadStream, createWriteStream } from "node:fs";
import { pipeline } from "node:stream/promises";

const [side, operation, Bucket, Key, path] = process.argv.slice(2);

async function withLibrary() {
  const { Client } = await import("cairnstore/node");
  const [client, url] = [new Client(), `s3://${Bucket}/${Key}`];
  return { upload: () => client.uploadPath(path, url), download: () => client.downloadPath(url, path) };
}

async function withSdk() {
  const { GetObjectCommand, S3Client } = await import("@aws-sdk/client-s3");
  const { Upload } = await import("@aws-sdk/lib-storage");
  const client = new S3Client({ endpoint: process.env.CAIRN_ENDPOINT, region: "us-east-1", forcePathStyle: true });
  return {
    upload: () => new Upload({ client, params: { Bucket, Key, Body: createReadStream(path) } }).done(),
    async download() {
      const { Body } = await client.send(new GetObjectCommand({ Bucket, Key }));
      await pipeline(Body, createWriteStream(path, { flush: true }));
    },
  };
}

const transfers = await (side === "cairn" ? withLibrary() : withSdk());
const [start, before] = [performance.now(), process.cpuUsage()];
await transfers[operation]();
const { user, system } = process.cpuUsage(before);
console.log((performance.now() - start) / 1e3, (user + system) / 1e6);
