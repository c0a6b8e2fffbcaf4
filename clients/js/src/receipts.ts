import { type Bytes, concat, fromBase64, hash, hex, text, utf8 } from "./bytes.js";
import type { Change } from "./changes.js";
import { digests } from "./content.js";
import { checkedSalt, digestsOfKind } from "./digests.js";
import { CairnError } from "./error.js";
import { allowOnly } from "./options.js";
import { type Source, sourceOf } from "./source.js";

const RECEIPT_MAX = 1 << 20;
const [LOG, WITNESS] = [1, 4];

/** What a receipt has to show besides the signature of its log. */
export interface VerifyOptions {
  /** It must be the content that the entry names. */
  content?: Blob | Source;
  /** The length of the parts of a multipart upload whose entry has no `digest_kind`. It is otherwise guessed. */
  partSize?: number;
  /** That of an encrypted object. */
  salt?: string;
  /** Public keys, of which `quorum` must have signed, by default all. */
  witnesses?: string[];
  quorum?: number;
}

function demand(holds: unknown, otherwise: string): asserts holds {
  if (!holds) throw new CairnError("InvalidReceipt", otherwise);
}

function decode(encoded = ""): Bytes {
  try {
    return fromBase64(encoded);
  } catch {
    throw new CairnError("InvalidReceipt", "the receipt or a key is malformed");
  }
}

/** Returns the entry that a receipt proves, or throws. It needs only the public key of the log. */
export async function verify(receipt: string, key: string, options: VerifyOptions = {}): Promise<Change> {
  allowOnly(options, ["content", "partSize", "salt", "witnesses", "quorum"]);
  const { content, partSize, witnesses = [], quorum = witnesses.length } = options;
  demand(receipt.length <= RECEIPT_MAX, "it is too long");
  const lines = receipt
    .trim()
    .split("\n")
    .map((line) => line.trim());
  const [proof = "", body = "", signatures = "", more] = lines.join("\n").split("\n\n");
  const isOfLog = more === undefined && body.startsWith(`${key.trim().split("+")[0]}\n`);
  demand(isOfLog && (await signer(key, LOG, body, signatures)), "the key of the log has not signed it");
  const found = await Promise.all(witnesses.map((witness) => signer(witness, WITNESS, body, signatures)));
  const signers = new Set(found.filter(Boolean)).size;
  demand(signers >= quorum, `${signers} witnesses have signed it, and ${quorum} are needed`);
  const entry: Change = JSON.parse(text(await proven(proof, body)));
  if (options.salt && !content) throw new CairnError("InvalidArgument", "a salt needs a content");
  if (!content) return entry;
  const isDeletion = /^(ObjectRemoved|LifecycleExpiration):/.test(entry.event);
  demand(!isDeletion, "it proves a deletion, and not that a content is stored");
  demand(entry.digest, "its entry has no digest of a content");
  const salt = checkedSalt(entry.digest_kind, options.salt);
  const source = sourceOf(content);
  const own = entry.digest_kind
    ? digestsOfKind(source, entry.digest_kind, salt)
    : digests(source, entry.etag, partSize);
  for await (const digest of content.size === entry.size ? own : []) {
    if (hex(digest) === entry.digest) return entry;
  }
  throw new CairnError("InvalidReceipt", "the content is not that of its entry");
}

/** Returns the public key if it has signed the checkpoint. */
async function signer(key: string, kind: number, body: string, signatures: string): Promise<string | undefined> {
  const [name, id, ...encoded] = key.trim().split("+");
  const [bytes, start] = [decode(encoded.join("+")), `— ${name} `];
  demand(
    bytes.length === 33 && bytes[0] === kind,
    `${name} is not an Ed25519 key of a ${kind === LOG ? "log" : "witness"}`,
  );
  const imported = await crypto.subtle.importKey("raw", bytes.subarray(1), "Ed25519", false, ["verify"]);
  for (const line of signatures.split("\n").filter((line) => line.startsWith(start))) {
    const [signature, skipped] = [decode(line.slice(start.length)), kind === LOG ? 4 : 12];
    if (signature.length !== skipped + 64 || hex(signature.subarray(0, 4)) !== id?.toLowerCase()) continue;
    const head = kind === LOG ? "" : `cosignature/v1\ntime ${new DataView(signature.buffer).getBigUint64(4)}\n`;
    if (await crypto.subtle.verify("Ed25519", imported, signature.subarray(skipped), utf8(`${head}${body}\n`)))
      return hex(bytes);
  }
  return undefined;
}

/** Returns the entry if its hashes lead to the root of the checkpoint (RFC 9162, section 2.1.3.2). */
async function proven(proof: string, body: string): Promise<Bytes> {
  const [first, extra = "", number = "", ...siblings] = proof.split("\n");
  const [, size = "", root] = body.split("\n");
  const isProof = first === "c2sp.org/tlog-proof@v1" && /^index \d{1,19}$/.test(number) && /^\d{1,19}$/.test(size);
  demand(isProof, "it is not a proof of an entry");
  const [entry, node] = [decode(extra.replace(/^extra /, "")), Uint8Array.of(1)];
  let [index, last] = [BigInt(number.slice("index ".length)), BigInt(size) - 1n];
  let digest = await hash(concat([Uint8Array.of(0), entry]));
  demand(index <= last, "its index is beyond the log");
  for (const sibling of siblings.map((line) => decode(line))) {
    demand(last > 0n && sibling.length === digest.length, "its hashes do not fit the size of the log");
    const isRight = (index & 1n) === 1n || index === last;
    digest = await hash(concat(isRight ? [node, sibling, digest] : [node, digest, sibling]));
    while (isRight && index > 0n && (index & 1n) === 0n) [index, last] = [index >> 1n, last >> 1n];
    [index, last] = [index >> 1n, last >> 1n];
  }
  demand(last === 0n && hex(digest) === hex(decode(root)), "its entry is not in the signed log");
  return entry;
}
