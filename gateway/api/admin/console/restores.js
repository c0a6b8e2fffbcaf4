// Restores deleted objects, and the state that objects, folders and buckets had at a time or in a snapshot.

import { json } from './api.js'
import { askWithCounts, counts, forEach, Outcome, REASONS_MAX, reasonTable } from './bulk.js'
import { fail, field, h, sure, tell } from './dom.js'
import { exactTime, number, plural, pointInTime } from './format.js'
import { history, pages } from './listing.js'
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

// Yields the deleted objects among some items and in their folders, each with its newest delete `marker`, the `version` below
// its markers, and the `time` of its deletion. Deleting an object again adds a marker, but changes neither version nor time.
async function* deletedObjects(bucket, items, since, signal) {
  const isWanted = ({ time }) => !since || new Date(time) >= since
  for (const item of items) {
    // The versions of a key can continue on the next page.
    let open
    const listed = item.key ? [await history(bucket, item.key)] : pages({ bucket, prefix: item.folder, versions: true }, signal)
    for await (const versions of listed) {
      const found = []
      for (const { key, version, time, latest, gone } of versions) {
        if (latest) {
          if (open) found.push(open)
          open = gone && { key, marker: version, time }
        } else if (open && !open.version) Object.assign(open, gone ? { time } : { version })
      }
      yield found.filter(isWanted)
    }
    if (open && isWanted(open)) yield [open]
  }
}

async function* countDeleted(found) {
  let [restorable, lost, first, last] = [0, 0]
  const describeDeleted = () => [
    counts([restorable, `deleted ${restorable === 1 ? 'object' : 'objects'} will be restored`], [lost, 'cannot be restored, because no version is left', 'bad']),
    first && h('p', {}, `Deleted ${[...new Set([first, last].map(exactTime))].join(' to ')}.`)]
  for await (const objects of found) {
    const times = objects.filter(({ version }) => version).map(({ time }) => time)
    restorable += times.length
    lost += objects.length - times.length
    const sorted = [first, last, ...times].filter(Boolean).sort()
    ;[first, last] = [sorted[0], sorted.at(-1)]
    yield describeDeleted()
  }
}

// Asks, and brings back the deleted objects among some items and in their folders. Like `cairn undo`, it has the server copy
// the last version, so no version is lost and no existing object changes.
export const restoreDeleted = async (bucket, items) => {
  const since = h('input', { type: 'datetime-local', step: '1' })
  const hasFolders = items.some((item) => item.folder !== undefined)
  const found = (signal) => deletedObjects(bucket, items, since.value && new Date(since.value), signal)
  const isConfirmed = await askWithCounts({
    title: `Restore ${items.length === 1 ? nameOf(items[0]) || bucket : plural(items.length, 'item')}?`,
    content: [h('p', {}, 'The last version of each deleted object becomes current again. Existing objects are not changed.'),
      hasFolders && field('Only objects deleted since', since, 'Leave this empty to restore all deleted objects.')],
    count: (signal) => countDeleted(found(signal)),
    confirm: 'Restore',
  })
  if (!isConfirmed) return false
  if (hasFolders) tell('Restoring the objects. Keep the console open until this is done.')
  await restoreEach(found(), ({ key, version, marker }) => {
    if (!version) throw new Error('No version of the deleted object is left.')
    return restoreVersion(bucket, key, version, marker)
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
