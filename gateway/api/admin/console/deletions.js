// Deletes objects, folders and the content of buckets, and restores deleted objects.

import { checksum, json, s3, ServerError, xml } from './api.js'
import { ask, check, field, h, show, sure, tell } from './dom.js'
import { plural } from './format.js'
import { jobEnd } from './jobs.js'
import { count, history, readPage } from './listing.js'
import { restoreVersion } from './past.js'
import { all, text, write } from './xml.js'

// Keys in one request.
const KEYS_MAX = 1_000

// Deletes objects, each an object with `key` and perhaps `version`. Throws the first reason why one stays.
export const deleteKeys = async (bucket, objects) => {
  for (let at = 0; at < objects.length; at += KEYS_MAX) {
    const part = objects.slice(at, at + KEYS_MAX)
    const keys = part.map(({ key, version }) => ({ Key: key, VersionId: version }))
    const body = write('Delete', { Object: keys, Quiet: 'true' })
    const answer = await xml('POST', bucket, '', { query: { delete: true }, body, headers: checksum(body) })
    const [error] = all(answer, 'Error')
    if (error) throw new ServerError(200, text(error, 'Code'), `${text(error, 'Key')}: ${text(error, 'Message')}`)
  }
}

// Deletes everything below a prefix from here, for users who may not submit jobs.
const deleteBelow = async (bucket, prefix, versions) => {
  let deleted = 0
  for (;;) {
    const { objects } = await readPage({ bucket, prefix, versions })
    if (!objects.length) return deleted
    await deleteKeys(bucket, objects.map(({ key, version }) => ({ key, version: versions ? version : undefined })))
    deleted += objects.length
  }
}

// Waits for the end of a job that deletes something, as long as its page is open. Returns whether everything is deleted.
const follow = async (name, what, noun, signal) => {
  const job = await jobEnd(name, signal)
  const isDone = job?.status === 'done' && !job.failures
  if (isDone) tell(`${plural(job.objects, noun)} deleted`)
  else if (job) tell(`${what} could not be deleted completely. See the failures of job ${name}.`, 'bad')
  return isDone
}

// Deletes what is below a prefix, with all versions or so that it can be restored. Returns whether everything is deleted.
const deletePrefix = async (bucket, prefix, versions, { caller, allowed }, signal) => {
  const [what, noun] = [prefix || bucket, versions ? 'version' : 'object']
  if (caller.temporary || !allowed.newJobs) {
    tell(`${plural(await deleteBelow(bucket, prefix, versions), noun)} deleted`)
    return true
  }
  const objects = { bucket, prefix, versions: versions ? 'all' : 'current' }
  const { name } = await json('POST', '/v1/jobs', { kind: 'delete', specification: { objects } })
  tell(`Deleting ${what}. You can close this page.`)
  return follow(name, what, noun, signal)
}

// Says what a deletion means.
const consequence = async (bucket, may) => {
  if (!may.has('s3:GetBucketVersioning')) return 'Deleted objects can be restored only if versioning is enabled.'
  const status = text(await xml('GET', bucket, '', { query: { versioning: true } }), 'Status')
  const texts = {
    Enabled: 'Versioning is enabled, so deleted objects can be restored.',
    Suspended: 'Versioning is suspended, so the newest versions may be lost permanently.',
  }
  return texts[status] ?? 'Versioning is not enabled, so deleted objects cannot be restored.'
}

const amount = ({ objects, versions, more }, hasVersions) => {
  const all = plural(objects, 'object')
  const text = hasVersions ? `${all} with ${plural(versions, 'version')}` : all
  return more ? `more than ${text}` : text
}

// Counts what a selection contains. Objects that are selected themselves count once.
const countAll = async (bucket, folders, objects, versions, signal) => {
  const sum = { objects: objects.length, versions: objects.length, more: false }
  for (const { folder } of folders) {
    const found = await count({ bucket, prefix: folder, versions }, signal)
    sum.objects += found.objects
    sum.versions += found.versions
    sum.more ||= found.more
  }
  return sum
}

// Asks and deletes. Returns whether anything may have been deleted. `changed` is called after each folder.
export const deleteObjects = async (bucket, items, { session, may, signal, changed }) => {
  const folders = items.filter((item) => item.folder !== undefined)
  const objects = items.filter((item) => item.key)
  const what = [objects.length && plural(objects.length, 'object'), folders.length && plural(folders.length, 'folder')]
  const [first] = items
  const named = items.length === 1 ? first.folder ?? first.key : what.filter(Boolean).join(' and ')
  const explained = await consequence(bucket, may)
  const canDeleteVersions = may.has('s3:DeleteObjectVersion') && may.has('s3:ListBucketVersions')
  const forGood = canDeleteVersions && check('Also delete all versions', { name: 'versions' })
  const size = h('p', { role: 'status' })
  const meaning = h('p')
  const isForGood = () => Boolean(forGood && forGood.querySelector('input').checked)
  const draw = () => {
    show(meaning, isForGood() ? 'This cannot be undone.' : explained).className = isForGood() ? 'note bad' : ''
  }
  if (forGood) forGood.addEventListener('change', draw)
  draw()
  if (folders.length) {
    show(size, 'Counting objects…')
    const hasVersions = canDeleteVersions && !objects.length
    countAll(bucket, folders, objects, hasVersions, signal).then((sum) => show(size, `The selection contains ${amount(sum, hasVersions)}.`),
      () => show(size, 'Deleting a folder deletes everything in it.'))
  }
  const submit = async () => {
    const versions = isForGood()
    for (const { key } of versions ? objects : []) await deleteKeys(bucket, await history(bucket, key))
    if (!versions) await deleteKeys(bucket, objects.map(({ key }) => ({ key })))
    const deletions = folders.map(({ folder }) => deletePrefix(bucket, folder, versions, session, signal))
    Promise.all(deletions.map((deletion) => deletion.then(changed))).catch((error) => signal.aborted || tell(error.message, 'bad'))
    return true
  }
  return ask({ title: `Delete ${named}?`, content: [size, meaning, forGood], confirm: 'Delete', danger: true, submit })
}

// Says how much a bucket contains, or returns an empty text if it has nothing.
export const content = async (bucket, may) => {
  if (may.has('cairn:ReadUsage')) {
    const { objects, versions, delete_markers: markers } = await json('GET', `/v1/buckets/${bucket}/usage`)
    return versions + markers ? amount({ objects, versions: versions + markers }, true) : ''
  }
  const sum = await count({ bucket, prefix: '', versions: true })
  return sum.versions ? amount(sum, true) : ''
}

// Asks, and deletes all versions of all objects in a bucket. Returns whether the bucket is empty then.
export const emptyBucket = async (bucket, { session, may, signal }) => {
  const size = await content(bucket, may)
  if (!size) {
    tell('The bucket is empty.')
    return true
  }
  const name = h('input', { required: true, spellcheck: 'false', autocapitalize: 'off', autocomplete: 'off' })
  const confirmed = await ask({
    title: `Empty ${bucket}?`,
    content: [h('p', { class: 'note bad' }, `This deletes ${size}. This cannot be undone.`), field('Type the bucket name to confirm', name)],
    confirm: 'Delete everything',
    danger: true,
    submit: () => {
      if (name.value.trim() !== bucket) throw new Error('The name does not match.')
      return true
    },
  })
  return Boolean(confirmed) && deletePrefix(bucket, '', true, session, signal)
}

// Asks, and deletes a bucket. A bucket that has something in it is emptied first.
export const deleteBucket = async (bucket, context) => {
  const size = await content(bucket, context.may).catch(() => '')
  const drop = async () => {
    await s3('DELETE', bucket)
    location.hash = '#/buckets'
  }
  if (!size) return sure(`Delete ${bucket}?`, 'The bucket is empty. Its settings will be deleted too.', 'Delete', drop)
  const explained = `The bucket contains ${size}, and only an empty bucket can be deleted. Empty it first, or let a lifecycle rule expire its objects.`
  if (!await sure(`Delete ${bucket}?`, explained, 'Empty the bucket…', () => true)) return undefined
  return await emptyBucket(bucket, context) && deleteBucket(bucket, context)
}

// Removes the delete markers of objects, so that their newest versions are back.
export const restoreObjects = async (bucket, objects) => {
  try {
    await deleteKeys(bucket, objects.map(({ key, version }) => ({ key, version })))
  } catch (error) {
    if (error.code !== 'AccessDenied') throw error
    // A snapshot can hold a delete marker. A copy brings the object back too.
    for (const { key } of objects) {
      const newest = (await history(bucket, key)).find((version) => !version.gone)
      if (!newest) throw error
      if (!newest.latest) await restoreVersion(bucket, key, newest)
    }
  }
  tell(`${plural(objects.length, 'object')} restored`)
}
