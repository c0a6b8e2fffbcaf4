// Deletes objects, folders and the content of buckets.

import { checksum, json, s3, ServerError, xml } from './api.js'
import { askWithCounts, counts, mayRunJobs, Outcome } from './bulk.js'
import { ask, check, fail, field, h, show, sure, tell } from './dom.js'
import { plural } from './format.js'
import { count, history, pages } from './listing.js'
import { all, text, write } from './xml.js'

// Keys in one request.
const KEYS_MAX = 1_000

// Deletes objects, each an object with `key` and perhaps `version`. Yields for each request how many objects it has
// deleted, and the errors of the others.
async function* deleteInBatches(bucket, objects) {
  for (let at = 0; at < objects.length; at += KEYS_MAX) {
    const keys = objects.slice(at, at + KEYS_MAX).map(({ key, version }) => ({ Key: key, VersionId: version }))
    const body = write('Delete', { Object: keys, Quiet: 'true' })
    const answer = await xml('POST', bucket, '', { query: { delete: true }, body, headers: checksum(body) })
    const errors = all(answer, 'Error').map((error) => ({ key: text(error, 'Key'), code: text(error, 'Code'), message: text(error, 'Message') }))
    yield { deleted: keys.length - errors.length, errors }
  }
}

// Deletes one version of an object, or one of its delete markers.
export const deleteVersion = async (bucket, key, version) => {
  for await (const { errors: [error] } of deleteInBatches(bucket, [{ key, version }])) {
    if (error) throw new ServerError(200, error.code, error.message)
  }
}

// Deletes objects, with all their versions or so that they can be restored.
class Deletion extends Outcome {
  constructor(bucket, hasVersions) {
    super()
    Object.assign(this, { bucket, hasVersions, deleted: 0 })
  }

  // Returns the keys for which the deletion has failed.
  async deleteSome(objects) {
    const named = objects.map(({ key, version }) => ({ key, version: this.hasVersions ? version : undefined }))
    const failedKeys = []
    for await (const { deleted, errors } of deleteInBatches(this.bucket, named)) {
      this.deleted += deleted
      for (const { key, message } of errors) this.fail(key, message)
      failedKeys.push(...errors.map(({ key }) => key))
    }
    return failedKeys
  }

  // Deletes what `listed` yields. As in the job, the newest version of a key goes last, and stays if an older version stays.
  // Otherwise old content or a deleted object would come back.
  async deleteListed(listed) {
    let newest = []
    let staying = new Set()
    const deleteNewest = async (openKey) => {
      const due = newest.filter(({ key }) => key !== openKey)
      for (const { key } of due) if (staying.has(key)) this.keep(key, 'The newest version stays, because it hides an older version that could not be deleted.')
      await this.deleteSome(due.filter(({ key }) => !staying.has(key)))
      newest = newest.filter(({ key }) => key === openKey)
      staying = new Set(staying.has(openKey) ? [openKey] : [])
    }
    for await (const objects of listed) {
      for (const key of await this.deleteSome(objects.filter(({ latest }) => !latest))) staying.add(key)
      newest.push(...objects.filter(({ latest }) => latest))
      // The versions of the last key can continue on the next page.
      if (objects.length) await deleteNewest(objects.at(-1).key)
    }
    await deleteNewest()
  }

  async deleteObjects(objects) {
    if (!this.hasVersions) await this.deleteSome(objects)
    else for (const { key } of objects) await this.deleteListed([await history(this.bucket, key)])
  }

  // Deletes what is below a prefix with a job, or from here for users who may not submit jobs.
  async deletePrefix(prefix, session) {
    const { bucket, hasVersions } = this
    if (!mayRunJobs(session)) return this.deleteListed(pages({ bucket, prefix, versions: hasVersions }))
    const objects = { bucket, prefix, versions: hasVersions ? 'all' : 'current' }
    const job = await this.follow(await json('POST', '/v1/jobs', { kind: 'delete', specification: { objects } }))
    this.deleted += job.deleted ?? job.objects
    return undefined
  }

  async deletePrefixes(prefixes, session) {
    const what = prefixes.length > 1 ? plural(prefixes.length, 'folder') : prefixes[0] || this.bucket
    if (prefixes.length) tell(`Deleting ${what}. ${mayRunJobs(session) ? 'You can close this page.' : 'Keep the console open until this is done.'}`)
    await Promise.all(prefixes.map((prefix) => this.finish(this.deletePrefix(prefix, session))))
    this.report(`${this.counted(this.deleted, this.hasVersions ? 'version' : 'object')} deleted`)
  }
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

const amount = ({ objects, versions, more }) => `${more ? 'more than ' : ''}${plural(objects, 'object')} with ${plural(versions, 'version')}`

// Describes how much of a selection would be deleted.
async function* countSelection({ bucket, folders, objects, hasVersions }, signal) {
  const sum = { objects: objects.length, versions: 0 }
  const describe = () => counts(
    [sum.objects, `${sum.objects === 1 ? 'object' : 'objects'} will be deleted`],
    [hasVersions ? sum.versions : 0, `${sum.versions === 1 ? 'version' : 'versions and delete markers'} will be deleted permanently`, 'bad'])
  if (!folders.length && !hasVersions) yield describe()
  for (const { key } of hasVersions ? objects : []) {
    sum.versions += (await history(bucket, key)).length
    yield describe()
  }
  for (const { folder } of folders) {
    for await (const found of pages({ bucket, prefix: folder, versions: hasVersions }, signal)) {
      sum.objects += found.filter(({ latest, gone }) => latest && !gone).length
      sum.versions += found.length
      yield describe()
    }
  }
}

// Asks and deletes. Returns whether anything may have been deleted. `changed` is called when the folders are deleted too.
export const deleteObjects = async (bucket, items, { session, may, changed }) => {
  const folders = items.filter((item) => item.folder !== undefined)
  const objects = items.filter((item) => item.key)
  const what = [objects.length && plural(objects.length, 'object'), folders.length && plural(folders.length, 'folder')]
  const [first] = items
  const named = items.length === 1 ? first.folder ?? first.key : what.filter(Boolean).join(' and ')
  let explained = await consequence(bucket, may)
  const canDeleteVersions = may.has('s3:DeleteObjectVersion') && may.has('s3:ListBucketVersions')
  const forGood = canDeleteVersions && check('Also delete all versions', { name: 'versions' })
  const meaning = h('p')
  const isForGood = () => forGood ? forGood.querySelector('input').checked : false
  const draw = () => {
    show(meaning, isForGood() ? 'This cannot be undone.' : explained).className = isForGood() ? 'note bad' : ''
  }
  if (forGood) forGood.addEventListener('change', draw)
  draw()
  const submit = async () => {
    // The user may rely on a restore that is no longer possible.
    const current = await consequence(bucket, may)
    if (current !== explained) {
      explained = current
      draw()
      throw new Error('The versioning of the bucket has changed, so nothing was deleted. Read the note above, and confirm again.')
    }
    const deletion = new Deletion(bucket, isForGood())
    await deletion.finish(deletion.deleteObjects(objects))
    return deletion
  }
  const deletion = await askWithCounts({
    title: `Delete ${named}?`,
    content: [meaning, forGood],
    count: (signal) => countSelection({ bucket, folders, objects, hasVersions: isForGood() }, signal),
    confirm: 'Delete',
    danger: true,
    submit,
  })
  deletion?.deletePrefixes(folders.map(({ folder }) => folder), session).then(() => folders.length && changed()).catch(fail)
  return Boolean(deletion)
}

// Says how much a bucket contains, or returns an empty text if it has nothing.
export const content = async (bucket, may) => {
  if (may.has('cairn:ReadUsage')) {
    const { objects, versions, delete_markers: markers } = await json('GET', `/v1/buckets/${bucket}/usage`)
    return versions + markers ? amount({ objects, versions: versions + markers }) : ''
  }
  const sum = await count({ bucket, prefix: '', versions: true })
  return sum.versions ? amount(sum) : ''
}

// Asks, and deletes all versions of all objects in a bucket. Returns whether the bucket is empty then.
export const emptyBucket = async (bucket, { session, may }) => {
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
  if (!confirmed) return false
  const deletion = new Deletion(bucket, true)
  await deletion.deletePrefixes([''], session)
  return deletion.isClean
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
  return await emptyBucket(bucket, context) && !context.signal.aborted && deleteBucket(bucket, context)
}
