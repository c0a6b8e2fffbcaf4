// The path to a folder, and the rows of what is in it.

import { h, icon } from './dom.js'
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

// Creates the row of an item in the folder `prefix`. `sizes` has the sums of the folders that are measured.
export const row = (prefix, sizes) => (item) => {
  const name = nameOf(item).slice(prefix.length)
  const isFolder = item.folder !== undefined
  const sum = sizes.get(item.folder)
  return h('div', { class: item.gone ? 'row gone' : 'row' },
    h('span', { class: 'name' }, icon(isFolder ? 'folder' : 'file'), h('span', { title: name }, name)),
    h('span', { class: 'size' }, sum ? bytes(sum.bytes) : isFolder || item.gone ? '' : bytes(item.size)),
    h('span', { class: 'time' }, sum ? plural(sum.count, 'object') : isFolder ? '' : item.gone ? 'deleted' : time(item.time)))
}
