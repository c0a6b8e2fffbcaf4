// The names in a folder, which are read page by page while the user scrolls.

import { readPage } from './listing.js'

// Names that a list holds at the same time. Browsers limit the height of a page.
export const NAMES_MAX = 200_000
// Folders with up to this many names are searched here, for any part of a name and in any letter case. The server only
// finds the beginning of a name.
const SEARCHED_MAX = 10_000

export const nameOf = (item) => item.folder ?? item.key

const compareNames = (one, other) => (nameOf(one) < nameOf(other) ? -1 : 1)
const ORDERS = {
  name: compareNames,
  size: (one, other) => one.size - other.size || compareNames(one, other),
  time: (one, other) => one.time.localeCompare(other.time) || compareNames(one, other),
}

// Returns a comparison that has folders first.
const comparison = ({ by, isDown }) => (one, other) => {
  if (one.folder !== undefined && other.folder !== undefined) return by === 'name' && isDown ? compareNames(other, one) : compareNames(one, other)
  if (one.folder !== undefined || other.folder !== undefined) return one.folder === undefined ? 1 : -1
  return isDown ? ORDERS[by](other, one) : ORDERS[by](one, other)
}

export class Names {
  // `wanted` has a bucket, a folder, a text to search for, an order, and perhaps `versions` and `asOf` of a listing.
  constructor(wanted) {
    Object.assign(this, wanted)
    this.control = new AbortController()
    this.next = {}
  }

  stop() {
    this.control.abort()
  }

  // Returns the next names. The order of the server is by name, and every other one needs all names.
  async more(progress) {
    if (this.order.by === 'name' && !this.order.isDown) return this.page()
    const found = []
    while (this.next && found.length < NAMES_MAX) {
      found.push(...await this.page())
      progress(found.length)
    }
    return found.sort(comparison(this.order))
  }

  async page() {
    if (this.text && this.isLong === undefined) {
      const found = await this.search()
      this.isLong = !found
      if (found) return found
      this.next = {}
    }
    return this.read(this.folder + this.text)
  }

  async read(prefix) {
    const { bucket, versions, asOf, next } = this
    const page = await readPage({ bucket, prefix, delimiter: '/', versions, asOf, next }, this.control.signal)
    this.next = page.next
    // Older versions are in the details of their object. The list has the newest state of each name.
    return [...page.folders, ...page.objects.filter((object) => object.latest && object.key !== this.folder)]
  }

  // Searches the folder. Returns undefined if it is long, or if the user may only list names that begin with some text.
  async search() {
    const text = this.text.toLowerCase()
    const found = []
    let count = 0
    while (this.next) {
      if (count >= SEARCHED_MAX) return undefined
      try {
        const items = await this.read(this.folder)
        count += items.length
        found.push(...items.filter((item) => nameOf(item).slice(this.folder.length).toLowerCase().includes(text)))
      } catch (error) {
        if (error.code === 'AccessDenied') return undefined
        throw error
      }
    }
    return found
  }
}
