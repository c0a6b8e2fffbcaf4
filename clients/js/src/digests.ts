import { type Bytes, concat, hash } from "./bytes.js";
import { STORE_CHUNK } from "./content.js";
import { chunks } from "./cutting.js";
import { CairnError } from "./error.js";
import { hashOf, type Source, section, spans } from "./source.js";
import { chunkLimits } from "./upload.js";

interface Run {
  count: number;
  /** A piece without a length is a part of the cutting rule. */
  length?: number;
  kind?: string;
}

const RUN = /(\d{1,5})x(\d{0,15})([bcs])/g;
const LIST = new RegExp(`^list:${RUN.source}(,${RUN.source}){0,63}$`);

function runsOf(kind: string, size: number): Run[] {
  if (["bytes", "chunks", "salted"].includes(kind)) return [{ count: 1, length: size, kind: kind[0] }];
  if (!LIST.test(kind))
    throw new CairnError("InvalidReceipt", `no content can be compared with a digest of the kind ${kind}`);
  return Array.from(kind.matchAll(RUN), ([, count, length, kind]) => ({
    count: Number(count),
    length: length ? Number(length) : undefined,
    kind,
  }));
}

/** Returns the salt, which must be given exactly if a digest of this kind has one. */
export function checkedSalt(kind = "", salt = ""): Bytes {
  const isSalted = kind && runsOf(kind, 0).some((run) => run.kind === "s");
  if (salt && !isSalted) throw new CairnError("InvalidArgument", "the digest of this entry has no salt");
  if (isSalted && !/^[0-9a-f]{64}$/i.test(salt.trim()))
    throw new CairnError(
      "InvalidArgument",
      "the digest of an encrypted object needs its salt of 64 hexadecimal digits",
    );
  return Uint8Array.from(salt.trim().match(/../g) ?? [], (digits) => Number.parseInt(digits, 16));
}

async function salted(salt: Bytes, digest: Bytes): Promise<Bytes> {
  const key = await crypto.subtle.importKey("raw", salt, { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
  return new Uint8Array(await crypto.subtle.sign("HMAC", key, digest));
}

async function* ofStore(source: Source): AsyncGenerator<{ bytes: Bytes }> {
  for (const { offset, length } of spans(source.size, STORE_CHUNK)) yield { bytes: await source.read(offset, length) };
}

/** Returns the digests of all pieces, if the content consists of such pieces. */
async function ofPieces(source: Source, runs: Run[], salt: Bytes, cut: typeof ofStore): Promise<Bytes | undefined> {
  const digests: Bytes[] = [];
  let offset = 0;
  for (const run of runs.flatMap((run) => Array<Run>(run.count).fill(run))) {
    const piece = section(source, { offset, length: Math.min(run.length ?? source.size, source.size - offset) });
    if (run.kind !== "c") {
      const digest = await hashOf(piece, "SHA-256");
      digests.push(run.kind === "s" ? await salted(salt, digest) : digest);
      offset += piece.size;
      continue;
    }
    const hashes: Bytes[] = [];
    for await (const { bytes } of cut(piece)) {
      hashes.push(await hash(bytes));
      offset += bytes.length;
      if (run.length === undefined && hashes.length === chunkLimits.part) break;
    }
    if (hashes.length < 2) return undefined;
    digests.push(await hash(concat(hashes)));
  }
  return offset === source.size ? concat(digests) : undefined;
}

/** Yields the digests that a content has with the chunks of the store, and with those of the cutting rule. */
export async function* digestsOfKind(source: Source, kind: string, salt: Bytes): AsyncGenerator<Bytes> {
  const runs = runsOf(kind, source.size);
  for (const cut of runs.some((run) => run.kind === "c") ? [ofStore, chunks] : [ofStore]) {
    const pieces = await ofPieces(source, runs, salt, cut);
    if (pieces) yield kind.startsWith("list:") ? hash(pieces) : pieces;
  }
}
