// The path to a folder, the rows of what is in it, and new folders.

import { json, s3, writeHeaders } from './api.js'
import { ask, field, h, icon } from './dom.js'
import { bytes, plural, time } from './format.js'
import { nameOf } from './names.js'

// Returns the address of a folder, and of a time in its past.
export const address = (bucket, prefix, at) => `#/objects?${new URLSearchParams({ bucket, ...(prefix && { prefix }), ...(at && { at }) })}`

// Returns the bucket and the name in the alias of a snapshot, or undefined for an ordinary bucket.
export const snapshotOf = (alias) => alias.match(/^(?<bucket>.+)--(?<name>.+)-s3alias$/)?.groups

// The path to the open folder.
export const crumbs = (bucket, prefix, at) => {
  const parts = prefix.split('/').slice(0, -1)
  const folders = parts.map((part, index) => [part || '(no name)', `${parts.slice(0, index + 1).join('/')}/`])
  const snapshot = snapshotOf(bucket)
  const places = [[snapshot?.name ?? bucket, ''], ...folders]
  return h('nav', { 'aria-label': 'Folders' }, h('ol', { class: 'crumbs' },
    h('li', {}, h('a', { href: '#/buckets' }, 'Buckets')),
    snapshot && [
      h('li', {}, h('a', { href: address(snapshot.bucket) }, snapshot.bucket)),
      h('li', {}, h('a', { href: `#/snapshots?${new URLSearchParams({ bucket: snapshot.bucket })}` }, 'Snapshots')),
    ],
    places.map(([name, place], index) => h('li', {},
      index === places.length - 1 ? h('h1', {}, name) : h('a', { href: address(bucket, place, at) }, name)))))
}

const ANONYMOUS = {
  private: 'Private',
  read: 'Public read',
  download: 'Public read and list',
  upload: 'Public write',
  public: 'Public read and write',
  custom: 'Custom access',
}

// Asks what clients without credentials can do in a bucket.
export const anonymousAccess = (bucket, signal) => json('GET', `/v1/buckets/${bucket}/anonymous-access`, undefined, signal)

// Creates the badge for such a report.
export const accessBadge = ({ access, grants }) => h('span', {
  class: access === 'private' ? 'badge' : 'badge warn',
  title: `Anonymous access: ${grants.map((grant) => grant.description).join('; ') || 'none'}`,
}, ANONYMOUS[access] ?? ANONYMOUS.custom)

// Asks for a name, and creates and opens a folder in `parent`. As in the console of AWS, an empty object marks the folder.
export const createFolder = (bucket, parent) => {
  const name = h('input', { required: true, spellcheck: 'false', autocapitalize: 'off', autocomplete: 'off' })
  const submit = async () => {
    const parts = name.value.replace(/\/$/, '').split('/').map((part) => part.trim())
    if (parts.includes('')) throw new Error('A folder needs a name before each slash.')
    const key = `${parent}${parts.join('/')}/`
    try {
      // Another client may have stored data under this key.
      await s3('PUT', bucket, key, { headers: { ...await writeHeaders(bucket, key), 'if-none-match': '*' } })
    } catch (error) {
      throw error.code === 'PreconditionFailed' ? new Error('A folder with this name already exists.') : error
    }
    location.hash = address(bucket, key)
  }
  return ask({ title: 'New folder', content: field('Name', name, `The folder is created in ${bucket}/${parent}`), confirm: 'Create', submit })
}

// Creates the row of an item in the folder `prefix`. `sizes` has the sums of the folders that are measured, and `isOpen`
// tells whether the panel shows the details of an item.
export const row = (prefix, sizes, isOpen) => (item) => {
  const name = nameOf(item).slice(prefix.length)
  const isFolder = item.folder !== undefined
  const sum = sizes.get(item.folder)
  return h('div', { class: item.gone ? 'row gone' : 'row', 'aria-current': isOpen(item) && 'true' },
    h('span', { class: 'name' }, icon(isFolder ? 'folder' : 'file'), h('span', { title: name }, name)),
    h('span', { class: 'count' }, sum && plural(sum.count, 'object')),
    h('span', { class: 'size' }, sum ? bytes(sum.bytes) : isFolder || item.gone ? '' : bytes(item.size)),
    h('span', { class: 'time' }, isFolder ? '' : item.gone ? 'deleted' : time(item.time)))
}
