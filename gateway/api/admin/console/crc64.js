// Computes CRC-64/NVME, the checksum that the server keeps for each part of an upload. An ETag is not always an MD5, and
// browsers offer SHA-256 only to pages with HTTPS.

const POLYNOMIAL = 0x9a6c9329ac4bc9b5n

const TABLE = Array.from({ length: 256 }, (_, byte) => {
  let sum = BigInt(byte)
  for (let bit = 0; bit < 8; bit += 1) sum = sum & 1n ? (sum >> 1n) ^ POLYNOMIAL : sum >> 1n
  return sum
})
// BigInt is far too slow for every byte of a file, so the sum is kept in two halves.
const HIGH = Int32Array.from(TABLE, (sum) => Number(BigInt.asIntN(32, sum >> 32n)))
const LOW = Int32Array.from(TABLE, (sum) => Number(BigInt.asIntN(32, sum)))

const digest = (data) => {
  let high = -1
  let low = -1
  for (let at = 0; at < data.length; at += 1) {
    const index = (low ^ data[at]) & 0xff
    low = ((low >>> 8) | (high << 24)) ^ LOW[index]
    high = (high >>> 8) ^ HIGH[index]
  }
  return [~high, ~low].flatMap((half) => [24, 16, 8, 0].map((shift) => (half >>> shift) & 0xff))
}

// Returns the checksum of a blob in base64, as S3 lists it.
export const crc64 = async (blob) => btoa(String.fromCharCode(...digest(new Uint8Array(await blob.arrayBuffer()))))
