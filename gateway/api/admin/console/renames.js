// Renames objects and folders. Nothing is replaced unless the user says so.

import { allowed, json, path, s3, unless } from './api.js'
import { ask, check, fail, field, h, sure, tell } from './dom.js'
import { plural } from './format.js'
import { jobEnd } from './jobs.js'
import { count, readPage } from './listing.js'
import { source } from './past.js'

// Renames that are sent at the same time.
const AT_ONCE = 6
const ON_JOBS = ['s3:CreateJob', 's3:DescribeJob']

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
    const headers = { 'x-amz-rename-source': `/${source(bucket, from)}`, 'x-amz-client-token': newToken(), ...conditions }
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

// Renames the objects of a folder from here, by the rules of the job. Returns their number, and the first failure.
const renameBelow = async ({ bucket, from, to, overwrite }) => {
  const result = { objects: 0 }
  const rename = async ({ key: old }) => {
    const key = to + old.slice(from.length)
    const commit = { token: newToken(), operations: [{ rename: { from: old, key }, if_none_match: overwrite ? null : '*' }] }
    try {
      if (key.startsWith(from)) throw new Error('Its new name is inside the folder that is being moved.')
      // Unlike RenameObject, a commit takes the objects that mark folders.
      const answer = json('POST', `/v1/buckets/${encodeURIComponent(bucket)}/commit`, commit)
      if (await unless(['PreconditionFailed', 'NoSuchKey'], answer)) result.objects += 1
    } catch (error) {
      if (error.status === 0 || error.status === 401 || error.status >= 500) throw error
      result.problem ??= `${old}: ${error.message.replace(/^Operation 0: /, '')}`
    }
  }
  let next = {}
  while (next) {
    const page = await readPage({ bucket, prefix: from, next })
    for (let at = 0; at < page.objects.length; at += AT_ONCE) await Promise.all(page.objects.slice(at, at + AT_ONCE).map(rename))
    next = page.next
  }
  return result
}

// Like `renameBelow`, for a job. Returns undefined if the page is left before its end.
const follow = async (name, signal) => {
  const job = await jobEnd(name, signal)
  if (!job) return undefined
  const isDone = job.status === 'done' && !job.failures
  return { objects: job.objects, problem: isDone ? undefined : `See the failures of job ${name}.` }
}

// Says how a move has ended. Only a listing shows all that has stayed behind.
const report = async ({ bucket, from, to, overwrite }, { objects, problem }) => {
  const left = await count({ bucket, prefix: from })
  const moved = `${plural(objects, 'object')} moved to ${to}`
  if (!left.objects) return tell(moved)
  const cause = overwrite ? 'Objects written during the move may be left behind.' : 'An object is skipped if its new name already exists.'
  return tell(`${moved}, but ${left.more ? 'more than ' : ''}${plural(left.objects, 'object')} stayed in ${from}. ${problem ?? cause}`, 'bad')
}

const mayRunJobs = async ({ caller, region }) => {
  const resource = `arn:aws:s3:${region}:${caller.account_number}:job/*`
  return !caller.temporary && (await allowed(ON_JOBS, { resource })).size === ON_JOBS.length
}

// Asks, and begins to move a folder. Returns whether it has begun. `changed` is called at the end.
export const renameFolder = async (bucket, from, { session, signal, changed }) => {
  const isJob = await mayRunJobs(session)
  const input = nameInput(from.slice(0, -1), true)
  const replaces = check('Overwrite existing objects')
  const duration = isJob ? 'You can close this page.' : 'Keep the console open until this is done.'
  const submit = async () => {
    const to = input.value.endsWith('/') ? input.value : `${input.value}/`
    checkName(bucket, from, to)
    if (to.startsWith(from)) throw new Error('A folder cannot be moved into itself.')
    const move = { bucket, from, to, overwrite: replaces.querySelector('input').checked }
    const specification = { objects: { bucket, prefix: from }, to: { prefix: to }, overwrite: move.overwrite }
    const job = isJob && await json('POST', '/v1/jobs', { kind: 'move', specification })
    tell(`Moving ${from}. ${duration}`)
    const end = job ? follow(job.name, signal) : renameBelow(move)
    end.then((result) => result && report(move, result))
      .catch((error) => error.name === 'AbortError' || tell(`${from} may not have been moved completely. ${error.message}`, 'bad'))
      .then(changed).catch(fail)
    return true
  }
  const content = [field('New name', input, `Objects are renamed one by one. ${duration}`), replaces]
  return ask({ title: `Rename ${from}`, content, confirm: 'Rename', submit })
}
