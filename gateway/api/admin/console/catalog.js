// Asks the catalog for the objects in all subfolders, and for the sizes of folders.

import { json } from './api.js'

// The sizes are not waited for. After this many objects the other folders stay without one.
const MEASURED_MAX = 10_000_000

const ask = (parameters, signal) => {
  const given = Object.entries(parameters).filter(([, value]) => value)
  return json('GET', `/v1/catalog?${new URLSearchParams(given)}`, undefined, signal)
}

// A text with wildcards stands for a whole path below the folder, and any other for a part of it.
const pattern = (folder, text) => {
  const plain = text.replaceAll('\\', '\\\\')
  return folder.replace(/[*?\\]/g, '\\$&') + (/[*?]/.test(text) ? plain : `*${plain}*`)
}

// The objects at any depth of a folder, in place of `Names`.
export class Matches {
  constructor(wanted) {
    Object.assign(this, wanted)
    this.control = new AbortController()
    this.next = {}
  }

  stop() {
    this.control.abort()
  }

  async more(progress) {
    const { bucket, folder, text, versions, asOf, order } = this
    const search = {
      bucket, prefix: folder, name: pattern(folder, text), ignore_case: true, versions, as_of: asOf,
      order: order.by, descending: order.isDown, count: !versions,
    }
    for (let scanned = 0; this.next;) {
      const page = await ask({ ...search, ...this.next }, this.control.signal)
      this.next = page.token && { token: page.token }
      this.isImporting ||= page.importing.length > 0
      if (page.complete && search.count) this.total = { count: page.total_count, bytes: page.total_bytes }
      const found = page.entries.filter((entry) => entry.latest !== false && entry.key !== folder).map((entry) => ({
        key: entry.key, version: versions ? entry.version_id : '', size: entry.size, time: entry.modified,
        latest: true, gone: Boolean(entry.delete_marker),
      }))
      if (found.length) return found
      scanned += page.scanned
      progress(scanned)
    }
    return []
  }
}

// Returns all versions of one key, the newest first. Unlike a listing of S3, the catalog has the times that select them.
export const versionsOf = async (bucket, key) => {
  const found = []
  let token
  do {
    const page = await ask({ bucket, prefix: key, versions: true, token })
    const own = page.entries.filter((entry) => entry.key === key)
    found.push(...own.map((entry) => ({
      version: entry.version_id, size: entry.size, time: entry.modified, written: entry.last_modified ?? entry.modified,
      latest: entry.latest, gone: entry.delete_marker,
    })))
    // The key itself comes before longer ones.
    token = own.length < page.entries.length ? undefined : page.token
  } while (token)
  return found
}

// Fills `sizes` with the sums of the subfolders, and calls `changed` after each answer.
export const measure = async ({ bucket, folder, asOf }, sizes, changed, signal) => {
  let token
  let scanned = 0
  do {
    const page = await ask({ bucket, prefix: folder, as_of: asOf, group: '/', token }, signal)
    // The sums would lack the objects that are still in the other store.
    if (page.importing.length) return
    for (const sum of page.folders) sizes.set(sum.prefix, sum)
    changed()
    token = page.token
    scanned += page.scanned
  } while (token && scanned < MEASURED_MAX)
}
