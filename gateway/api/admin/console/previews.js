// Shows the content of an object in its panel.

import { link, s3 } from './api.js'
import { textOf } from './charsets.js'
import { h } from './dom.js'

// The beginning of a text that the preview shows.
const TEXT_LEN = 64 << 10
const TEXTS = /^text\/|[/+](x-)?(json|ndjson|xml|yaml|javascript|toml|sh|shellscript|csv)\s*(;|$)/
const TEXT_NAMES = /\.(txt|md|log|json|xml|ya?ml|toml|csv|tsv|ini|conf|sh|py|rs|js|ts|css|html?|sql|env)$/i
const FRAMES = { image: /^image\//, video: /^video\//, audio: /^audio\// }
const NAMES = {
  'image/*': /\.(png|jpe?g|gif|webp|avif|svg|bmp|ico)$/i,
  'video/*': /\.(mp4|webm|mov|m4v|ogv)$/i,
  'audio/*': /\.(mp3|ogg|wav|flac|m4a|opus)$/i,
  'application/pdf': /\.pdf$/i,
}

// Returns the type of an object. Many clients store files without one.
const typeOf = (headers, key) => {
  const type = headers.get('content-type') ?? ''
  if (type && !/octet-stream/.test(type)) return type
  return Object.entries(NAMES).find(([, pattern]) => pattern.test(key))?.[0] ?? type
}

// Reads the beginning of an object. The browser decompresses a content encoding only if the request has no range.
const readBeginning = async ({ bucket, key, version }, headers) => {
  const range = headers.has('content-encoding') ? {} : { range: `bytes=0-${TEXT_LEN}` }
  const reader = (await s3('GET', bucket, key, { query: { versionId: version }, headers: range })).body.getReader()
  const pieces = []
  for (let length = 0; length <= TEXT_LEN;) {
    const { value, done } = await reader.read()
    if (done) break
    pieces.push(value)
    length += value.length
  }
  await reader.cancel()
  return new Uint8Array(await new Blob(pieces).arrayBuffer())
}

// Creates the preview, or returns undefined if the browser cannot show the object. `headers` are those of the object.
export const preview = async ({ bucket, key, version }, headers) => {
  const type = typeOf(headers, key)
  const name = key.split('/').pop()
  const kind = Object.keys(FRAMES).find((kind) => FRAMES[kind].test(type))
  if (!kind && (TEXTS.test(type) || TEXT_NAMES.test(key))) {
    if (headers.get('content-length') === '0') return undefined
    const data = await readBeginning({ bucket, key, version }, headers)
    const text = textOf(data.subarray(0, TEXT_LEN), type)
    return text && h('pre', { class: 'preview', tabindex: '0', 'aria-label': `Beginning of ${name}` }, text, data.length > TEXT_LEN && '\n…')
  }
  if (!kind && type !== 'application/pdf') return undefined
  const url = await link(kind ? 'show' : 'pdf', bucket, key, { version })
  const theme = document.documentElement.dataset.theme ?? ''
  const src = kind ? `./preview.html#${new URLSearchParams({ kind, url, name, theme })}` : url
  const frame = h('iframe', {
    src, class: kind ? 'preview' : 'preview high', title: `Preview of ${name}`, referrerpolicy: 'no-referrer',
    // The browser shows a PDF in a viewer of its own, which has no access to the page. It does not start in a sandbox.
    sandbox: kind && 'allow-scripts',
  })
  return h('div', { class: 'stack tight' }, frame, h('div', {}, h('a', { href: src, target: '_blank', rel: 'noopener' }, 'Open in a new tab')))
}
