// Moves and copies objects and folders. Nothing is replaced unless the user says so.
//
// A plan has the source `bucket` and folder (`origin`), the `target` bucket and its `destination` folder, and `routes`. A route
// leads `from` the name of an object or a folder `to` its new name.

import { json, path, s3, ServerError, unless, writeHeaders, written, xml } from './api.js'
import { askWithCounts, counts, forEach, mayRunJobs, Outcome } from './bulk.js'
import { check, fail, field, h, tell } from './dom.js'
import { snapshotOf } from './folders.js'
import { number, plural } from './format.js'
import { folderPrefix } from './forms.js'
import { count, pages } from './listing.js'
import { nameOf } from './names.js'
import { text } from './xml.js'

// A browser repeats a request by itself if its connection breaks.
export const newToken = () => crypto.getRandomValues(new Uint32Array(4)).join('-')

// Returns whether a key comes before another in a listing, which is sorted by UTF-8 and not by UTF-16.
const isBefore = (one, other) => {
  const [first, second] = [one, other].map((key) => new TextEncoder().encode(key))
  const at = first.findIndex((byte, index) => byte !== second[index])
  return at < 0 ? first.length < second.length : first[at] < (second[at] ?? -1)
}

// Adds the objects of a folder to `sum`, and yields after each page. The listings of both folders are read side by side.
async function* countFolder({ bucket, target }, { from, to }, sum, signal) {
  const existing = pages({ bucket: target, prefix: to }, signal)
  let page = { value: [] }
  for await (const objects of pages({ bucket, prefix: from }, signal)) {
    const keys = objects.map(({ key }) => to + key.slice(from.length))
    const wanted = new Set(keys.filter((key) => target !== bucket || !key.startsWith(from)))
    sum.all += keys.length
    sum.inside += keys.length - wanted.size
    while (keys.length && !page.done) {
      sum.taken += page.value.filter(({ key }) => wanted.has(key)).length
      // A page that reaches the last of these keys can also have keys of the next objects.
      if (page.value.length && !isBefore(page.value.at(-1).key, keys.at(-1))) break
      page = await unless(['AccessDenied'], existing.next()) ?? { done: true, isDenied: true }
      sum.isDenied ||= page.isDenied
      yield
    }
    yield
  }
}

// Returns whether an object exists, or undefined if the user may not know.
const exists = (bucket, key, signal) => s3('HEAD', bucket, key, { signal }).then(() => true, (error) => {
  if (error.status === 403) return undefined
  if (error.status === 404) return false
  throw error
})

async function* countObject({ target }, { to }, sum, signal) {
  const isTaken = await exists(target, to, signal)
  sum.all += 1
  if (isTaken) sum.taken += 1
  sum.isDenied ||= isTaken === undefined
  yield
}

// Describes what a move or a copy would do.
async function* countPlan({ verb }, plan, signal) {
  const { bucket, target, destination, overwrite } = plan
  // A HEAD of an object does not tell a missing bucket from a missing object.
  if (target !== bucket) await unless(['AccessDenied'], xml('GET', target, '', { query: { location: true }, signal }))
  const sum = { all: 0, taken: 0, inside: 0 }
  const describe = () => {
    const changed = sum.all - sum.inside - (overwrite ? 0 : sum.taken)
    return [counts(
      [changed, `${changed === 1 ? 'object' : 'objects'} will be ${verb}`],
      overwrite ? [sum.taken, `in ${destination || target} will be replaced`, 'bad'] : [sum.taken, `will ${verb === 'moved' ? 'stay' : 'be skipped'}, because the new name already exists`, 'warn'],
      [sum.inside, 'will stay, because the new name is inside the folder itself', 'warn']),
    sum.isDenied && h('p', { class: 'warn' }, `You cannot list ${destination || target}, so the objects that already exist there are not counted.`)]
  }
  for (const route of plan.routes) {
    for await (const _ of (route.isFolder ? countFolder : countObject)(plan, route, sum, signal)) yield describe()
  }
}

// Carries out a plan. `write` of a subclass handles one object, and returns 'done' or the code of the error that has skipped it.
class Relocation extends Outcome {
  constructor(plan) {
    super()
    Object.assign(this, plan, { done: 0, replaced: 0, skipped: 0 })
  }

  // Handles one object from here, by the rules of the job.
  relocateObject(from, to) {
    return this.attempt(from, async () => {
      let result = await this.write(from, to, '*')
      if (result === 'PreconditionFailed' && this.overwrite) {
        result = await this.write(from, to, null)
        if (result === 'done') this.replaced += 1
      }
      if (result === 'done') this.done += 1
      else this.skipped += 1
    })
  }

  async relocateFolder({ from, to }) {
    const relocateOne = ({ key }) => {
      const newKey = to + key.slice(from.length)
      const isInside = this.target === this.bucket && newKey.startsWith(from)
      return isInside ? this.fail(key, 'Its new name is inside the folder itself.') : this.relocateObject(key, newKey)
    }
    for await (const objects of pages({ bucket: this.bucket, prefix: from })) await forEach(objects, relocateOne)
  }

  async relocateWithJob({ from, to }) {
    const specification = { objects: { bucket: this.bucket, prefix: from }, to: this.jobTarget(to), overwrite: this.overwrite }
    // A refused job has changed nothing.
    await this.attempt(from, async () => {
      const job = await json('POST', '/v1/jobs', { kind: this.constructor.kind, specification })
      await this.finish(this.follow(job).then((ended) => {
        this.done += ended.objects
        this.replaced += ended.replaced
        this.skipped += ended.skipped
      }))
    })
  }

  // Does the work, and says how it has ended.
  async run(usesJobs) {
    const [folders, objects] = [true, false].map((wanted) => this.routes.filter(({ isFolder }) => isFolder === wanted))
    const fromHere = async () => {
      await forEach(objects, ({ from, to }) => this.relocateObject(from, to))
      for (const route of usesJobs ? [] : folders) await this.relocateFolder(route)
    }
    await Promise.all([fromHere(), ...usesJobs ? folders.map((route) => this.relocateWithJob(route)) : []].map((work) => this.finish(work)))
    let rest = ''
    await this.finish(this.describeRest().then((described) => { rest = described }))
    const place = this.target === this.bucket ? this.destination || this.target : `${this.target}/${this.destination}`
    const replaced = this.replaced ? ` (${number(this.replaced)} replaced)` : ''
    this.report(`${this.counted(this.done, 'object')} ${this.constructor.verb} to ${place}${replaced}${rest}`)
  }
}

export class Move extends Relocation {
  static kind = 'move'
  static verb = 'moved'

  jobTarget(prefix) {
    return { prefix }
  }

  // Unlike RenameObject, a commit takes the objects that mark folders.
  async write(from, key, condition) {
    const commit = { token: newToken(), operations: [{ rename: { from, key }, if_none_match: condition }] }
    try {
      await json('POST', `/v1/buckets/${encodeURIComponent(this.bucket)}/commit`, commit)
      return 'done'
    } catch (error) {
      if (error.code === 'PreconditionFailed' || error.code === 'NoSuchKey') return error.code
      error.message = error.message.replace(/^Operation 0: /, '')
      throw error
    }
  }

  // Only the server can show all that has stayed behind.
  async describeRest() {
    const left = { objects: 0, more: false }
    await forEach(this.routes, async ({ from, isFolder }) => {
      const found = isFolder ? await count({ bucket: this.bucket, prefix: from }) : { objects: await exists(this.bucket, from) ? 1 : 0 }
      left.objects += found.objects
      left.more ||= found.more
    })
    const cause = this.overwrite ? 'Objects written during the move may be left behind.' : 'An object is skipped if its new name already exists.'
    if (left.objects > this.failed && (this.skipped || !this.problems.length)) this.problems.push(cause)
    return left.objects ? `, but ${left.more ? 'more than ' : ''}${plural(left.objects, 'object')} stayed in ${this.origin || this.bucket}` : ''
  }
}

class Copy extends Relocation {
  static kind = 'copy'
  static verb = 'copied'

  jobTarget(prefix) {
    return { bucket: this.target, prefix }
  }

  async write(from, key, condition) {
    const demanded = await writeHeaders(this.target, key)
    const source = [this.bucket, ...from.split('/')].map(encodeURIComponent).join('/')
    const headers = { 'x-amz-copy-source': `/${source}`, ...(condition && { 'if-none-match': condition }), ...demanded }
    try {
      const answer = await written(condition ? {} : demanded, xml('PUT', this.target, key, { headers }))
      // A long copy answers before it is known whether it succeeds.
      if (answer.localName === 'Error') throw new ServerError(200, text(answer, 'Code'), text(answer, 'Message'))
      return 'done'
    } catch (error) {
      if (condition && error.code === 'PreconditionFailed') return error.code
      throw error
    }
  }

  async describeRest() {
    if (this.skipped && !this.overwrite) this.problems.push('An object is skipped if its new name already exists.')
    return this.skipped ? `, ${number(this.skipped)} ${this.overwrite ? 'already up to date' : 'skipped'}` : ''
  }
}

// Asks, and begins a `Move` or a `Copy`. `plan` reads the `fields`. Returns whether the work has begun, and calls `changed` at its end.
export const relocate = async (Kind, { title, confirm, fields, plan, hasObjects }, { session, changed }) => {
  const usesJobs = mayRunJobs(session)
  const replaces = check('Overwrite existing objects')
  const read = () => ({ ...plan(), overwrite: replaces.querySelector('input').checked })
  // Only folders get jobs.
  const advice = usesJobs && !hasObjects ? 'The work continues if you close this page.' : 'Keep the console open until this is done.'
  const content = [fields, replaces, h('p', { class: 'quiet small' }, advice)]
  const work = await askWithCounts({ title, confirm, content, count: (signal) => countPlan(Kind, read(), signal), submit: () => new Kind(read()) })
  if (!work) return false
  tell(`Started. ${advice}`)
  work.run(usesJobs).then(changed).catch(fail)
  return true
}

const textInput = (value, attributes) => h('input', { value, spellcheck: 'false', autocapitalize: 'off', autocomplete: 'off', ...attributes })

// Refuses routes that lead into the selection, because the result would depend on the order of the work.
const checkRoutes = ({ bucket, target, origin, destination, routes }) => {
  // This refuses names that the console could not open afterwards.
  for (const { to } of routes) path(target, to)
  if (target !== bucket) return
  if (routes.some(({ from, to }) => from === to)) throw new Error('Enter another destination to see what will happen.')
  if (routes.some(({ from, to, isFolder }) => isFolder && (to.startsWith(from) || destination.startsWith(from)))) throw new Error('A folder cannot be put into itself.')
  const sources = new Set(routes.map(({ from }) => from))
  const clash = routes.length > 1 && routes.find(({ to, isFolder }) => sources.has(to) || (isFolder && origin.startsWith(to)))
  if (clash) throw new Error(`${clash.from} would become ${clash.to}, which overlaps the selection. Handle that item separately.`)
}

const relocateItems = (Kind, confirm, { bucket, folder, items }, context) => {
  const below = (item) => nameOf(item).slice(folder.length)
  const isSingle = items.length === 1
  const target = textInput(snapshotOf(bucket)?.bucket ?? bucket, { required: true })
  const destination = textInput(folder, { autofocus: true })
  const name = textInput(below(items[0]).replace(/\/$/, ''), { required: true })
  const plan = () => {
    const place = { bucket, target: target.value.trim(), origin: folder, destination: destination.value === folder ? folder : folderPrefix(destination.value) }
    if (!place.target || (isSingle && !name.value)) throw new Error('Fill in all fields to see what will happen.')
    const newName = (item) => (isSingle ? name.value.replace(/\/$/, '') + (nameOf(item).endsWith('/') ? '/' : '') : below(item))
    const routes = items.map((item) => ({ from: nameOf(item), to: place.destination + newName(item), isFolder: item.folder !== undefined }))
    checkRoutes({ ...place, routes })
    return { ...place, routes }
  }
  const fields = [Kind === Copy && field('Destination bucket', target),
    field('Destination folder', destination, 'Leave this empty for the top of the bucket.'), isSingle && field('Name', name)]
  const title = `${confirm} ${isSingle ? nameOf(items[0]) : plural(items.length, 'item')}`
  return relocate(Kind, { title, confirm, fields, plan, hasObjects: items.some((item) => item.key) }, context)
}

// These ask for a destination of the `items` that are selected in a `folder`, and are otherwise like `relocate`.
export const moveItems = (selection, context) => relocateItems(Move, 'Move', selection, context)
export const copyItems = (selection, context) => relocateItems(Copy, 'Copy', selection, context)
