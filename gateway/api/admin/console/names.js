// The names in a folder, which are read page by page while the user scrolls.

import { readPage } from './listing.js'

// Names that a list holds at the same time. Browsers limit the height of a page.
export const NAMES_MAX = 200_000
// Folders are searched here, for any part of a name and in any letter case. After this many names, the names that begin with
// the text come first, because the server finds them at once.
const SEARCHED_FIRST = 10_000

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
    this.next = true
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
    this.pages ??= this.text ? this.search() : this.read(this.folder)
    const { value, done } = await this.pages.next()
    if (done) this.next = undefined
    return value
  }

  readPage(prefix, next) {
    const { bucket, versions, asOf } = this
    return readPage({ bucket, prefix, delimiter: '/', versions, asOf, next }, this.control.signal)
  }

  // Yields the names with a prefix page by page, and returns the last page.
  async* read(prefix) {
    for (let next = {}; ;) {
      const page = await this.readPage(prefix, next)
      this.first ??= { prefix, page: JSON.stringify([page.folders, page.objects]) }
      // Older versions are in the details of their object. The list has the newest state of each name.
      const items = [...page.folders, ...page.objects.filter((object) => object.latest && object.key !== this.folder)]
      if (!page.next) return items
      yield items
      next = page.next
    }
  }

  // Returns whether the first page of names is different now.
  async hasChanged() {
    if (!this.first) return false
    const page = await this.readPage(this.first.prefix, {})
    return JSON.stringify([page.folders, page.objects]) !== this.first.page
  }

  // Like `read`, for the names that contain the text. `isDenied` and `isCut` tell why only beginnings of names were found.
  async* search() {
    const [text, prefix] = [this.text.toLowerCase(), this.folder + this.text]
    const folder = this.read(this.folder)
    let count = 0
    let isComplete = false
    const searchPage = async () => {
      const { value, done } = await folder.next()
      count += value.length
      isComplete = done
      return value.filter((item) => nameOf(item).slice(this.folder.length).toLowerCase().includes(text))
    }
    const found = []
    try {
      while (!isComplete && count < SEARCHED_FIRST) found.push(...await searchPage())
    } catch (error) {
      if (error.code !== 'AccessDenied') throw error
      this.isDenied = true
      return yield* this.read(prefix)
    }
    if (isComplete) return found
    const isOther = (item) => !nameOf(item).startsWith(prefix)
    yield [...yield* this.read(prefix), ...found.filter(isOther)]
    while (!isComplete && count < NAMES_MAX) yield (await searchPage()).filter(isOther)
    this.isCut = !isComplete
    return []
  }
}
