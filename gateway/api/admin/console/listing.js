// Reads the names in a bucket: objects, folders and versions, now or at an earlier time.

import { xml } from './api.js'
import { all, text } from './xml.js'

// Pages of 1,000 names that are read to count them.
const COUNTED_PAGES = 10

// Decodes a name in a listing with `encoding-type=url`.
export const decodeKey = (name) => decodeURIComponent(name.replaceAll('+', ' '))

const describe = (object) => ({
  key: decodeKey(text(object, 'Key')),
  version: text(object, 'VersionId'),
  size: Number(text(object, 'Size')),
  time: text(object, 'LastModified'),
  latest: text(object, 'IsLatest') !== 'false',
  gone: object.localName === 'DeleteMarker',
})

// Reads a page of names. `delimiter` is '/' for one folder, and empty for everything below it. `versions` asks for all
// versions, and `asOf` for the objects at an earlier time. `next` is what the page before has returned as `next`.
export const readPage = async ({ bucket, prefix, delimiter = '', versions, asOf, next }, signal) => {
  // Policies for home folders allow the top of a bucket by an empty prefix, which is not the same as none.
  const query = { delimiter, 'encoding-type': 'url', prefix: prefix || true, ...next, ...(versions ? { versions: true } : { 'list-type': '2' }) }
  const page = await xml('GET', bucket, '', { query, signal, headers: past(asOf) })
  const names = versions ? ['Version', 'DeleteMarker'] : ['Contents']
  const following = versions
    ? { 'key-marker': decodeKey(text(page, 'NextKeyMarker')), 'version-id-marker': text(page, 'NextVersionIdMarker') }
    : { 'continuation-token': text(page, 'NextContinuationToken') }
  return {
    folders: all(page, 'CommonPrefixes').map((folder) => ({ folder: decodeKey(text(folder, 'Prefix')) })),
    objects: [...page.children].filter((child) => names.includes(child.localName)).map(describe),
    next: text(page, 'IsTruncated') === 'true' ? following : undefined,
  }
}

// Yields the objects below a prefix, or their versions, page by page.
export async function* pages(wanted, signal) {
  let next = {}
  while (next) {
    const page = await readPage({ ...wanted, next }, signal)
    yield page.objects
    next = page.next
  }
}

// Returns the header with which a request reads the past.
export const past = (asOf) => (asOf ? { 'x-cairn-as-of': asOf } : {})

// Returns all versions of one key, the newest first.
export const history = async (bucket, key) => {
  const found = []
  let next = {}
  while (next) {
    const page = await readPage({ bucket, prefix: key, versions: true, next })
    const own = page.objects.filter((version) => version.key === key)
    found.push(...own)
    // The versions of a key follow each other, and the key itself comes before longer ones.
    next = own.length < page.objects.length ? undefined : page.next
  }
  return found
}

// Counts what is below a prefix: `objects`, and `versions` with the delete markers if `versions` is set. `more` tells that
// there are others.
export const count = async ({ bucket, prefix, versions }, signal) => {
  const sum = { objects: 0, versions: 0, more: false }
  let next = {}
  for (let page = 0; next && page < COUNTED_PAGES; page += 1) {
    const read = await readPage({ bucket, prefix, versions, next }, signal)
    sum.objects += read.objects.filter((object) => object.latest && !object.gone).length
    sum.versions += read.objects.length
    next = read.next
  }
  sum.more = Boolean(next)
  return sum
}
