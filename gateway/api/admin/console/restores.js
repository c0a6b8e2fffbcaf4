// Restores deleted objects, and the state that objects, folders and buckets had at a time or in a snapshot.

import { json } from './api.js'
import { askWithCounts, counts, Outcome, REASONS_MAX, reasonTable } from './bulk.js'
import { deleteVersion } from './deletions.js'
import { fail, h, sure, tell } from './dom.js'
import { number, plural, pointInTime } from './format.js'
import { history } from './listing.js'
import { restoreVersion, versionAt } from './past.js'

// Asks, and restores selected objects from here, each with `restore`. Returns whether the user has agreed.
const restoreEach = async (objects, question, restore) => {
  const outcome = new Outcome()
  let restored = 0
  const work = async () => {
    for (const object of objects) await outcome.attempt(object.key, async () => { await restore(object); restored += 1 })
  }
  const submit = () => outcome.finish(work()).then(() => true)
  if (!await sure(`Restore ${plural(objects.length, 'object')}?`, question, 'Restore', submit, { danger: false })) return false
  outcome.report(`${plural(restored, 'object')} restored`)
  return true
}

// Removes the delete markers of objects, so that their newest versions are back.
export const restoreObjects = (bucket, objects) => {
  const question = `The newest version of ${objects.length === 1 ? 'the object' : 'each object'} becomes current again.`
  return restoreEach(objects, question, async ({ key, version }) => {
    try {
      await deleteVersion(bucket, key, version)
    } catch (error) {
      if (error.code !== 'AccessDenied') throw error
      // A snapshot can hold a delete marker. A copy brings the object back too.
      const newest = (await history(bucket, key)).find(({ gone }) => !gone)
      if (!newest) throw error
      if (!newest.latest) await restoreVersion(bucket, key, newest.version, version)
    }
  })
}

export const restoreObjectsAt = (bucket, objects, asOf) => {
  const question = `${objects.length === 1 ? 'The object is' : 'The objects are'} replaced by the state of ${pointInTime(asOf)}. Existing versions are kept.`
  return restoreEach(objects, question, async ({ key }) => restoreVersion(bucket, key, await versionAt(bucket, key, asOf)))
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

const summary = ({ objects, deleted, replaced, kept, undercounted }) => {
  const restored = `${plural(objects - (deleted ?? 0), 'object')} restored${replaced ? `, of which ${number(replaced)} replaced` : ''}`
  const doubt = undercounted && 'the job was interrupted, and may have changed more'
  return [restored, `${number(deleted)} deleted`, kept > 0 && `${number(kept)} left unchanged`, doubt].filter(Boolean).join('; ')
}

// Asks, and submits a restore job. `specification` returns its specification for the present inputs in `content`.
export const restoreWithJob = async ({ title, content, specification }) => {
  const job = await askWithCounts({
    title,
    content,
    count: (signal) => dryRun(specification(), signal),
    confirm: 'Restore',
    submit: () => json('POST', '/v1/jobs', { kind: 'restore', specification: specification() }),
  })
  if (!job) return
  tell(`Job ${job.name} is restoring the objects. You can close this page.`)
  const outcome = new Outcome()
  let result = `The result of job ${job.name} is unknown`
  outcome.finish(outcome.follow(job).then((ended) => { result = summary(ended) })).then(() => outcome.report(result)).catch(fail)
}

// Restores everything below a prefix to the state of a time.
export const restoreFolderAt = (bucket, prefix, asOf) => restoreWithJob({
  title: `Restore ${prefix || bucket}?`,
  content: h('p', {}, `All objects are restored as of ${pointInTime(asOf)}. Existing versions are kept until a lifecycle rule expires them, so this can be undone.`),
  specification: () => ({ objects: { bucket, prefix }, to: asOf }),
})
