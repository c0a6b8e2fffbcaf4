// Renames objects and folders. Nothing is replaced unless the user says so.

import { json, path, s3, unless } from './api.js'
import { askWithCounts, counts, mayRunJobs, Outcome } from './bulk.js'
import { ask, check, fail, field, h, sure, tell } from './dom.js'
import { number, plural } from './format.js'
import { count, pages } from './listing.js'

// Renames that are sent at the same time.
const AT_ONCE = 6

export const mayRename = (may) => ['s3:GetObject', 's3:PutObject', 's3:DeleteObject'].every((action) => may.has(action))

// A browser repeats a request by itself if its connection breaks.
const newToken = () => crypto.getRandomValues(new Uint32Array(4)).join('-')

// Creates the input for a whole name. Typing replaces its last part, without the extension of an object.
const nameInput = (name, isFolder) => {
  const input = h('input', { value: name, required: true, spellcheck: 'false', autocapitalize: 'off', autocomplete: 'off' })
  const start = name.lastIndexOf('/') + 1
  const dot = name.lastIndexOf('.')
  input.setSelectionRange(start, !isFolder && dot > start ? dot : name.length)
  return input
}

const checkName = (bucket, from, to) => {
  if (to === from) throw new Error('The new name is the same as the current name.')
  if (to.startsWith('/')) throw new Error('The name must not start with a slash.')
  // This refuses names that the console could not open afterwards.
  path(bucket, to)
}

// Asks and renames. Returns whether the object has a new name.
export const renameObject = async (bucket, from) => {
  const input = nameInput(from, false)
  const newKey = () => input.value + (input.value.endsWith('/') ? from.split('/').pop() : '')
  const rename = async (conditions) => {
    checkName(bucket, from, newKey())
    const source = [bucket, ...from.split('/')].map(encodeURIComponent).join('/')
    const headers = { 'x-amz-rename-source': `/${source}`, 'x-amz-client-token': newToken(), ...conditions }
    await s3('PUT', bucket, newKey(), { query: { renameObject: true }, headers })
    tell(`Renamed to ${newKey()}`)
    return 'renamed'
  }
  let outcome = await ask({
    title: `Rename ${from}`,
    content: field('New name', input, 'Change the part before a slash to move the object to another folder.'),
    confirm: 'Rename',
    submit: async () => await unless(['PreconditionFailed'], rename({ 'if-none-match': '*' })) ?? 'taken',
  })
  if (outcome === 'taken') {
    const warning = 'An object with this name already exists. Once replaced, it can be restored only if versioning is enabled.'
    outcome = await sure(`Replace ${newKey()}?`, warning, 'Replace', () => rename({}))
  }
  return outcome === 'renamed'
}

// Returns whether a key comes before another in a listing, which is sorted by UTF-8 and not by UTF-16.
const isBefore = (one, other) => {
  const [first, second] = [one, other].map((key) => new TextEncoder().encode(key))
  const at = first.findIndex((byte, index) => byte !== second[index])
  return at < 0 ? first.length < second.length : first[at] < (second[at] ?? -1)
}

// Describes what a move would do. The listings of both folders are read side by side.
async function* countMove({ bucket, from, to, overwrite }, signal) {
  const sum = { all: 0, taken: 0, inside: 0 }
  const existing = pages({ bucket, prefix: to }, signal)
  let page = { value: [] }
  const describe = () => {
    const moved = sum.all - sum.inside - (overwrite ? 0 : sum.taken)
    return [counts(
      [moved, `${moved === 1 ? 'object' : 'objects'} will be moved`],
      overwrite ? [sum.taken, `in ${to} will be replaced`, 'bad'] : [sum.taken, 'will stay, because the new name already exists', 'warn'],
      [sum.inside, 'will stay, because the new name is inside the folder that is being moved', 'warn']),
    page.isDenied && h('p', { class: 'warn' }, `You cannot list ${to}, so the objects that already exist there are not counted.`)]
  }
  for await (const objects of pages({ bucket, prefix: from }, signal)) {
    const keys = objects.map(({ key }) => to + key.slice(from.length))
    const wanted = new Set(keys.filter((key) => !key.startsWith(from)))
    sum.all += keys.length
    sum.inside += keys.length - wanted.size
    while (keys.length && !page.done) {
      sum.taken += page.value.filter(({ key }) => wanted.has(key)).length
      // A page that reaches the last of these keys can also have keys of the next objects.
      if (page.value.length && !isBefore(page.value.at(-1).key, keys.at(-1))) break
      page = await unless(['AccessDenied'], existing.next()) ?? { done: true, isDenied: true }
      yield describe()
    }
    yield describe()
  }
}

// Moves the objects of a folder.
class Move extends Outcome {
  constructor(wanted) {
    super()
    Object.assign(this, wanted, { moved: 0, replaced: 0 })
  }

  // Unlike RenameObject, a commit takes the objects that mark folders.
  async commit(from, key, condition) {
    const commit = { token: newToken(), operations: [{ rename: { from, key }, if_none_match: condition }] }
    try {
      await json('POST', `/v1/buckets/${encodeURIComponent(this.bucket)}/commit`, commit)
      this.moved += 1
      return 'moved'
    } catch (error) {
      if (error.code === 'PreconditionFailed' || error.code === 'NoSuchKey') return error.code
      error.message = error.message.replace(/^Operation 0: /, '')
      throw error
    }
  }

  // Renames the objects from here, by the rules of the job.
  async renameAll() {
    const { bucket, from, to, overwrite } = this
    const rename = ({ key: old }) => this.attempt(old, async () => {
      const key = to + old.slice(from.length)
      if (key.startsWith(from)) throw new Error('Its new name is inside the folder that is being moved.')
      const isTaken = await this.commit(old, key, '*') === 'PreconditionFailed'
      if (isTaken && overwrite && await this.commit(old, key, null) === 'moved') this.replaced += 1
    })
    for await (const objects of pages({ bucket, prefix: from })) {
      for (let at = 0; at < objects.length; at += AT_ONCE) await Promise.all(objects.slice(at, at + AT_ONCE).map(rename))
    }
  }

  // Waits for the job, or does its work if there is none, and says how the move has ended.
  async run(job) {
    const { bucket, from, to, overwrite } = this
    let left
    const work = async () => {
      if (job) {
        const ended = await this.follow(job)
        Object.assign(this, { moved: ended.objects, replaced: ended.replaced })
      } else await this.renameAll()
      // Only a listing shows all that has stayed behind.
      left = await count({ bucket, prefix: from })
      const cause = overwrite ? 'Objects written during the move may be left behind.' : 'An object is skipped if its new name already exists.'
      if (left.objects > this.failed) this.problems.push(cause)
    }
    await this.finish(work())
    const replaced = this.replaced ? ` (${number(this.replaced)} replaced)` : ''
    const stayed = left?.objects ? `, but ${left.more ? 'more than ' : ''}${plural(left.objects, 'object')} stayed in ${from}` : ''
    this.report(`${plural(this.moved, 'object')} moved to ${to}${replaced}${stayed}`)
  }
}

// Asks, and begins to move a folder. Returns whether it has begun. `changed` is called at the end.
export const renameFolder = async (bucket, from, { session, changed }) => {
  const isJob = mayRunJobs(session)
  const input = nameInput(from.slice(0, -1), true)
  const replaces = check('Overwrite existing objects')
  const duration = isJob ? 'You can close this page.' : 'Keep the console open until this is done.'
  const read = () => {
    const to = input.value.endsWith('/') ? input.value : `${input.value}/`
    if (to === from || !input.value) throw new Error('Enter a new name to see what will be moved.')
    checkName(bucket, from, to)
    if (to.startsWith(from)) throw new Error('A folder cannot be moved into itself.')
    return { bucket, from, to, overwrite: replaces.querySelector('input').checked }
  }
  const submit = async () => {
    const move = new Move(read())
    const specification = { objects: { bucket, prefix: from }, to: { prefix: move.to }, overwrite: move.overwrite }
    return { move, job: isJob && await json('POST', '/v1/jobs', { kind: 'move', specification }) }
  }
  const content = [field('New name', input, `Objects are renamed one by one. ${duration}`), replaces]
  const begun = await askWithCounts({ title: `Rename ${from}`, content, count: (signal) => countMove(read(), signal), confirm: 'Rename', submit })
  if (!begun) return false
  tell(`Moving ${from}. ${duration}`)
  begun.move.run(begun.job).then(changed).catch(fail)
  return true
}
