// Turns stored bytes and headers into text, and finds the charset of a file.

// The beginning of a file that decides whether the file is UTF-8.
const SAMPLE_LEN = 16 << 20

// Returns undefined for an unknown charset or invalid bytes. The bytes may end within a character.
const decode = (data, charset) => {
  try {
    return new TextDecoder(charset, { fatal: true }).decode(data, { stream: true })
  } catch {
    return undefined
  }
}

// Returns the text at the beginning of an object with this content type, or undefined if the bytes are no text.
export const textOf = (data, type) => {
  const marked = { '255,254': 'utf-16le', '254,255': 'utf-16be' }[data.slice(0, 2).join()]
  const declared = type.match(/charset="?([\w-]+)/i)?.[1]
  const text = decode(data, marked ?? declared) ?? decode(data, 'windows-1252')
  return text.includes('\0') ? undefined : text
}

// Returns the content type for an upload. Without a charset, browsers show UTF-8 as Windows-1252.
export const contentType = async (file) => {
  if (!file.type.startsWith('text/') || file.type.includes('charset')) return file.type
  const isUtf8 = decode(await file.slice(0, SAMPLE_LEN).arrayBuffer(), 'utf-8') !== undefined
  return isUtf8 ? `${file.type}; charset=utf-8` : file.type
}

const ENCODED_WORD = /=\?([\w-]+)\?([BQ])\?([^?\s]*)\?=(?:\s+(?==\?))?/gi

// Decodes the encoded-words (RFC 2047) in which S3 returns metadata that is not ASCII.
export const decodeHeader = (value) => value.replace(ENCODED_WORD, (word, charset, encoding, encoded) => {
  const unquote = () => encoded.replaceAll('_', ' ').replace(/=([\da-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)))
  try {
    const binary = encoding.toUpperCase() === 'B' ? atob(encoded) : unquote()
    return decode(Uint8Array.from(binary, (character) => character.charCodeAt(0)), charset) ?? word
  } catch {
    return word
  }
})
