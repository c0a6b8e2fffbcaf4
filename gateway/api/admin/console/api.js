// Sends requests to the server. The session is in a cookie that scripts cannot read.

import { parse, text } from './xml.js'

// Pages of other origins cannot send this header.
const OWN = { 'x-cairn-console': '1' }

// Returns the URL of a path within the console. It is relative, because a proxy can serve the console below any path.
export const local = (path) => `.${path}`

const HOME = new URL('.', import.meta.url).pathname

// Returns the name under which the browser stores something for this console. Consoles on one host share the storage.
export const storageName = (name) => (HOME === '/' ? name : `${name} ${HOME}`)

// What the server has said about itself at the sign-in: `s3_url`, `region` and `access_levels`.
export const server = {}

// Messages of the JSON API also address the command line and programs. Their options, and positions in a JSON document that
// the user has never seen, are left out.
const forPeople = (message = '') => message
  .replace(/^not an? [\w ]+: (.*) at line 1 column \d+$/s, '$1')
  .replace(/` \("\w+": [^)]*\)/g, '`')
  .replace(/(?<=[.:]) [^.:]*--[\w-]+[^.:(]* \("\w+": .*/s, '')
  .replace(/:$/, '.')
  .replace(/^[a-z](?=[a-z]* )/, (letter) => letter.toUpperCase())

export class ServerError extends Error {
  constructor(status, code, message, details = {}) {
    super(message || code || `The server responded with status ${status}.`)
    this.status = status
    this.code = code
    this.details = details
  }
}

// These codes mean that the user has to sign in again.
const ENDED = ['SignedOut', 'InvalidAccessKeyId', 'ExpiredToken', 'InvalidToken', 'SignatureDoesNotMatch']
// A session ends an hour after it was last renewed.
const RENEWED_FOR = 10 * 60_000
// All tabs share the session, and one of them is enough to renew it. A page renews it when it opens.
const RENEWED = storageName('renewed')
localStorage.setItem(RENEWED, Date.now())

let renewal

// Renews the session. Everything that sends requests calls this, so the session lasts while it is used.
export const renew = () => {
  if (Date.now() - Number(localStorage.getItem(RENEWED)) < RENEWED_FOR) return
  localStorage.setItem(RENEWED, Date.now())
  renewal = fetch(local('/session'), { cache: 'no-store', headers: OWN }).catch(() => undefined)
}

// Ends the session.
export const endSession = async () => {
  // The answer to a renewal would bring the cookie back.
  await renewal
  await json('DELETE', '/session')
}

// Returns the error in a response. The page asks the user to sign in again if the session has ended.
export const errorOf = (status, body) => {
  let [code, message, details] = ['', '', {}]
  if (body.startsWith('{')) {
    // The errors about service accounts have the form of MinIO's admin API.
    const { error, Code, Message } = JSON.parse(body)
    ;({ code, message, details } = error ?? { code: Code, message: Message })
    message = forPeople(message)
  } else if (body.includes('<Error')) {
    const error = parse(body)
    code = text(error, 'Code')
    message = text(error, 'Message')
    details = Object.fromEntries([...error.children].map((child) => [child.localName, child.textContent]))
  }
  if (ENDED.includes(code)) window.dispatchEvent(new CustomEvent('signedout'))
  return new ServerError(status, code, message, details)
}

const send = async (path, { headers, ...request } = {}) => {
  let response
  try {
    // Objects can allow caches to keep them, but the next user of the browser must not get them.
    response = await fetch(local(path), { cache: 'no-store', ...request, headers: { ...OWN, ...headers } })
  } catch (error) {
    if (error.name === 'AbortError') throw error
    throw new ServerError(0, '', 'The server cannot be reached.')
  }
  // The health check runs for as long as the tab is open, and must not keep the session alive.
  if (!path.startsWith('/session')) renew()
  if (response.ok) return response
  throw errorOf(response.status, await response.text())
}

// Sends a request to the JSON API, or to the console itself.
export const json = async (method, path, document, signal) => {
  const body = document === undefined ? undefined : JSON.stringify(document)
  const response = await send(path, { method, body, signal })
  const answer = await response.text()
  return answer ? JSON.parse(answer) : null
}

// Sends a request of the JSON API whose answer is a text.
export const plain = async (path, signal) => (await send(path, { signal })).text()

// Returns the path of a bucket or an object.
export const path = (bucket, key = '') => {
  const parts = key.split('/')
  if (parts.some((part) => part === '.' || part === '..')) {
    throw new Error(`A browser cannot access ${key}, because a segment of its name is "." or "..". Use another client.`)
  }
  return `/s3/${encodeURIComponent(bucket)}${key && '/'}${parts.map(encodeURIComponent).join('/')}`
}

// Sends a request to S3. `query` is an object, in which `true` stands for a parameter without a value.
export const s3 = (method, bucket, key, { query = {}, ...request } = {}) => {
  const pairs = Object.entries(query).filter(([, value]) => value !== undefined && value !== '')
  const encoded = pairs.map(([name, value]) => (value === true ? name : `${name}=${encodeURIComponent(value)}`))
  const asked = encoded.length ? `?${encoded.join('&')}` : ''
  return send(`${bucket ? path(bucket, key) : '/s3/'}${asked}`, { method, ...request })
}

// Like `s3`, and returns the root element of the answer.
export const xml = async (...request) => parse(await (await s3(...request)).text())

// Returns the answer, or undefined if it has one of these error codes.
export const unless = async (codes, answer) => {
  try {
    return await answer
  } catch (error) {
    if (codes.includes(error.code)) return undefined
    throw error
  }
}

// Returns whether a bucket exists, in any account. A refusal shows that it does.
export const bucketExists = (bucket) => s3('HEAD', bucket).then(() => true, (error) => {
  if (![400, 403, 404].includes(error.status)) throw error
  return error.status === 403
})

const TABLE = Uint32Array.from({ length: 256 }, (_, byte) => {
  let sum = byte
  for (let bit = 0; bit < 8; bit += 1) sum = sum & 1 ? (sum >>> 1) ^ 0xedb88320 : sum >>> 1
  return sum
})

// Returns the header with the checksum of a document, which S3 requires for some operations.
export const checksum = (text) => {
  let sum = 0xffffffff
  for (const byte of new TextEncoder().encode(text)) sum = (sum >>> 8) ^ TABLE[(sum ^ byte) & 0xff]
  const digest = (sum ^ 0xffffffff) >>> 0
  const bytes = [24, 16, 8, 0].map((shift) => (digest >>> shift) & 0xff)
  return { 'x-amz-checksum-crc32': btoa(String.fromCharCode(...bytes)) }
}

// Stores a document, such as a setting of a bucket.
export const store = (bucket, query, document, key = '', headers = {}) =>
  s3('PUT', bucket, key, { query, body: document, headers: { ...checksum(document), ...headers } })

// Returns which of some actions the user may carry out. A write counts if it is allowed with `writeHeaders`.
export const allowed = async (actions, place = {}) => {
  const answer = await json('POST', '/v1/permissions', { actions, ...place })
  return new Set([...answer.allowed, ...(answer.upload_headers ? ['s3:PutObject'] : [])])
}

// Returns the headers that policies demand of a write: an encryption, or `If-None-Match` for write-once objects.
export const writeHeaders = async (bucket, key) =>
  (await json('POST', '/v1/permissions', { actions: ['s3:PutObject'], bucket, key })).upload_headers ?? {}

// Awaits a write with these headers, and explains why it could not replace an object.
export const written = async (headers, answer) => {
  try {
    return await answer
  } catch (error) {
    if (error.code !== 'PreconditionFailed' || !headers['if-none-match']) throw error
    throw new ServerError(error.status, error.code, 'The object exists, and a policy does not allow replacing it.')
  }
}

// Returns whether the user has an operator action, such as `ReadCluster`.
export const operates = ({ caller }, action) => caller.operator_actions?.includes(`cairn.admin:${action}`) ?? caller.operator

// Creates a URL for an object.
export const link = async (purpose, bucket, key, more = {}) => {
  const { url } = await json('POST', '/links', { purpose, bucket, key, ...more })
  return purpose === 'share' ? url : local(url)
}
