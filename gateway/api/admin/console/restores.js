// Restores deleted objects, and the state that objects, folders and buckets had at a time or in a snapshot.

import { json } from './api.js'
import { askWithCounts, counts, forEach, Outcome, REASONS_MAX, reasonTable } from './bulk.js'
import { fail, field, h, sure, tell } from './dom.js'
import { exactTime, number, plural, pointInTime } from './format.js'
import { nameOf } from './names.js'
import { restoreVersion, versionAt } from './past.js'

// Restores objects from here. `found` yields lists of objects, and `restore` gets each object.
const restoreEach = async (found, restore) => {
  const outcome = new Outcome()
  let restored = 0
  const work = async () => {
    for await (const objects of found) {
      await forEach(objects, (object) => outcome.attempt(object.key, async () => { await restore(object); restored += 1 }))
    }
  }
  await outcome.finish(work())
  outcome.report(`${outcome.counted(restored, 'object')} restored`)
}

// Yields lists of the objects among some items and in their folders that are still deleted. `isWanted` marks those that were
// deleted at or after the time of their item in `starts`.
async function* deletedObjects(bucket, starts, signal) {
  for (const [{ key, folder }, start] of starts) {
    let scan = {}
    do {
      const page = await json('POST', '/deletions', { bucket, prefix: key ?? folder, scan }, signal)
      const found = page.deletions.filter((one) => one.marker_id && (!key || one.key === key))
      yield found.map((one) => ({ ...one, isWanted: one.time_ms >= start }))
      scan = page.scan
      // A key comes before the longer keys that begin with it.
    } while (scan.token && (!key || scan.open?.key === key))
  }
}

// Returns the time from which each item is restored. For a folder, the default is the beginning of its last run of deletions.
const startsOf = async (bucket, items, since, signal) => {
  const starts = new Map()
  for (const item of items) {
    if (since || item.key) starts.set(item, since ? new Date(since).getTime() : 0)
    else starts.set(item, (await json('POST', '/deletions', { bucket, prefix: item.folder }, signal)).since_ms)
  }
  return starts
}

async function* countDeleted(found) {
  let [restorable, lost, earlier, first, last] = [0, 0, 0, Infinity, 0]
  const describeDeleted = () => [
    counts(
      [restorable, `deleted ${restorable === 1 ? 'object' : 'objects'} will be restored`],
      [earlier, 'will stay deleted, because the deletion was earlier', 'warn'],
      [lost, 'cannot be restored, because no version is left', 'bad']),
    restorable > 0 && h('p', {}, `Deleted ${[...new Set([first, last].map(exactTime))].join(' to ')}.`)]
  for await (const objects of found) {
    for (const { isWanted, version_id, time_ms } of objects) {
      if (!isWanted) earlier += Number(Boolean(version_id))
      else if (!version_id) lost += 1
      else [restorable, first, last] = [restorable + 1, Math.min(first, time_ms), Math.max(last, time_ms)]
    }
    yield describeDeleted()
  }
}

// Asks, and brings back the deleted objects among some items and in their folders. Like `cairn undo`, it has the server copy
// the last version, so no version is lost and no existing object changes.
export const restoreDeleted = async (bucket, items) => {
  const since = h('input', { type: 'datetime-local', step: '1' })
  const hasFolders = items.some((item) => item.folder !== undefined)
  // The restore uses the times of the count, so that a later deletion does not change what the user has confirmed.
  let starts
  async function* count(signal) {
    starts = await startsOf(bucket, items, since.value, signal)
    yield* countDeleted(deletedObjects(bucket, starts, signal))
  }
  async function* wanted() {
    for await (const objects of deletedObjects(bucket, starts)) yield objects.filter(({ isWanted }) => isWanted)
  }
  const isConfirmed = await askWithCounts({
    title: `Restore ${items.length === 1 ? nameOf(items[0]) || bucket : plural(items.length, 'item')}?`,
    content: [h('p', {}, 'The last version of each deleted object becomes current again. Existing objects are not changed.'),
      hasFolders && field('Objects deleted since', since, 'Leave this empty to undo the last deletion in each folder.')],
    count,
    confirm: 'Restore',
  })
  if (!isConfirmed) return false
  if (hasFolders) tell('Restoring the objects. Keep the console open until this is done.')
  await restoreEach(wanted(), ({ key, version_id, marker_id }) => {
    if (!version_id) throw new Error('No version of the deleted object is left.')
    return restoreVersion(bucket, key, version_id, marker_id)
  })
  return true
}

// Restores selected objects, and then each selected folder, to the state of a time. Each gets its own question.
export const restoreAt = async (bucket, items, asOf) => {
  const objects = items.filter((item) => item.key)
  if (objects.length) {
    const question = `${objects.length === 1 ? 'The object is' : 'The objects are'} replaced by the state of ${pointInTime(asOf)}. Existing versions are kept.`
    if (!await sure(`Restore ${plural(objects.length, 'object')}?`, question, 'Restore', () => true, { danger: false })) return
    await restoreEach([objects], async ({ key }) => restoreVersion(bucket, key, await versionAt(bucket, key, asOf)))
  }
  for (const { folder } of items.filter((item) => !item.key)) if (!await restoreFolderAt(bucket, folder, asOf)) return
}

const describe = ({ created, replaced, deleted, kept, failed }, reasons, warning) => [
  warning && h('p', { class: 'warn' }, warning),
  counts(
    [created, 'missing, will be restored'],
    [replaced, 'changed, will be replaced'],
    [deleted, 'added since then, will be deleted'],
    [kept, 'will be left unchanged, because a change could do harm', 'warn'],
    [failed, 'cannot be restored, so nothing will be deleted', 'bad']),
  reasons.length > 0 && reasonTable(reasons),
]

// Describes what a restore job would do.
async function* dryRun(specification, signal) {
  let reasons = []
  let after
  let warning
  do {
    const page = await json('POST', '/v1/dry-runs', { kind: 'restore', specification, after }, signal)
    // One failure keeps many objects from being deleted, and must not get lost among them.
    reasons = [...reasons, ...page.changes.filter(({ reason }) => reason)]
      .sort((one, other) => Number(other.action === 'fail') - Number(one.action === 'fail')).slice(0, REASONS_MAX)
    warning ??= page.warning
    yield describe(page.totals, reasons, warning)
    after = page.next
  } while (after)
}

const summary = (outcome, { objects, deleted, replaced, kept }) => {
  const restored = `${outcome.counted(objects - (deleted ?? 0), 'object')} restored${replaced ? `, of which ${number(replaced)} replaced` : ''}`
  return [restored, `${number(deleted)} deleted`, kept > 0 && `${number(kept)} left unchanged`].filter(Boolean).join('; ')
}

// Asks, and submits a restore job. `specification` returns its specification for the present inputs in `content`.
// Returns whether the user has agreed.
export const restoreWithJob = async ({ title, content, specification }) => {
  const job = await askWithCounts({
    title,
    content,
    count: (signal) => dryRun(specification(), signal),
    confirm: 'Restore',
    submit: () => json('POST', '/v1/jobs', { kind: 'restore', specification: specification() }),
  })
  if (!job) return false
  tell(`Job ${job.name} is restoring the objects. You can close this page.`)
  const outcome = new Outcome()
  let result = `The result of job ${job.name} is unknown`
  outcome.finish(outcome.follow(job).then((ended) => { result = summary(outcome, ended) })).then(() => outcome.report(result)).catch(fail)
  return true
}

// Restores everything below a prefix to the state of a time.
const restoreFolderAt = (bucket, prefix, asOf) => restoreWithJob({
  title: `Restore ${prefix || bucket}?`,
  content: h('p', {}, `All objects are restored as of ${pointInTime(asOf)}. Existing versions are kept until a lifecycle rule expires them, so this can be undone.`),
  specification: () => ({ objects: { bucket, prefix }, to: asOf }),
})
