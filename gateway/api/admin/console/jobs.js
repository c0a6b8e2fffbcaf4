// Long-running work, with its progress.

import { json, operates } from './api.js'
import { ENDED, isStopping, jobReport, REASONS_MAX, reasonTable } from './bulk.js'
import { ask, button, check, empty, fail, h, show, sure, table, tell } from './dom.js'
import { snapshotOf } from './folders.js'
import { bytes, duration, number, plural, pointInTime, time } from './format.js'
import { live } from './live.js'

const EVERY = 2_000
const KINDS = { done: 'good', failed: 'bad', cancelled: '', running: 'warn' }

// Says which objects a job works on, and where it gets their content from or puts them.
const subject = ({ kind, bucket, specification }) => {
  const { objects, snapshot, to } = specification ?? {}
  const source = objects?.bucket ?? bucket
  if (!source) return undefined
  // A fork is a copy from the alias of a snapshot.
  const forked = snapshotOf(source)
  const place = [forked ? `snapshot ${forked.name} of ${forked.bucket}` : source, objects?.prefix].filter(Boolean).join('/')
  if (kind === 'restore') return `${place} to ${snapshot ? `snapshot ${snapshot}` : pointInTime(to)}`
  if (kind !== 'copy' && kind !== 'move') return place
  return `${place} → ${[to.bucket ?? source, to.prefix].filter(Boolean).join('/')}`
}

const times = ({ submitted, ended }) => {
  const seconds = (new Date(ended) - new Date(submitted)) / 1000
  const took = submitted && ended && `took ${seconds < 1 ? 'under a second' : duration(seconds)}`
  return [time(submitted), h('div', { class: 'quiet small' }, took)]
}

// Tells the state of a job. One that is done can have failed for some objects.
const state = (job) => {
  const { failures } = job
  const status = job.status === 'cancelled' && isStopping(job) ? 'cancelling' : job.status
  const hasFailures = status === 'done' && failures > 0
  return h('span', { class: `badge ${hasFailures ? 'bad' : KINDS[status] ?? ''}` }, hasFailures ? 'done with failures' : status.replace('resting', 'idle'))
}

// Whether this is a task of the store itself that has nothing to do and nothing to report.
const isIdleTask = (job) => job.status === 'resting' && !job.submitter && !job.bucket && !job.problem && !job.failures && !job.bytes_left

// Repair and balancing count the bytes that are left.
const toGo = (job) => {
  const rate = job.status === 'running' && job.bytes_left > 0 && `${bytes(job.bytes_per_second)} per second`
  const left = job.seconds_left !== null && `${duration(job.seconds_left)} left`
  return h('div', { class: 'usage' }, h('span', {}, [`${bytes(job.bytes_left)} remaining`, rate, left].filter(Boolean).join(' · ')),
    job.problem && h('span', { class: 'small bad wrap' }, job.problem))
}

const progress = (job) => {
  if (typeof job.bytes_left === 'number') return toGo(job)
  const looked = job.objects + job.skipped + job.failures
  const count = job.expected ? `${number(looked)} of ${plural(job.expected, 'object')}` : plural(looked, 'object')
  const left = job.status === 'running' && job.expected > looked && job.objects_per_second > 0
    ? `${duration((job.expected - looked) / job.objects_per_second)} left` : ''
  const skipped = job.kind === 'move' && job.skipped > 0 && `${number(job.skipped)} skipped`
  const changes = [[job.replaced, 'replaced'], [job.deleted, 'deleted'], [job.kept, 'left unchanged'], [job.failures, 'failed']]
    .map(([count, what]) => count > 0 && `${number(count)} ${what}`)
  const more = [job.bytes > 0 && bytes(job.bytes), skipped, ...changes, (job.undercounted || isStopping(job)) && 'possibly more', left].filter(Boolean)
  return h('div', { class: 'usage' }, h('span', {}, [count, ...more].map((part, index) => [index > 0 && ' · ', h('span', { class: 'unbroken' }, part)])),
    job.expected > 0 && !ENDED.includes(job.status) && h('progress', { max: job.expected, value: String(looked), 'aria-label': count }),
    job.problem && h('span', { class: 'small bad wrap' }, job.problem))
}

const failures = async (job) => {
  const { text, reasons } = await jobReport(job)
  const url = URL.createObjectURL(new Blob([text], { type: 'text/csv' }))
  const save = h('a', { class: 'button main', href: url, download: `${job.name}.csv` }, 'Save as CSV')
  const content = [
    reasons.length ? reasonTable(reasons) : h('p', {}, job.reports.length ? `The report was written to ${job.reports.join(', ')}.` : 'The report is empty.'),
    reasons.length === REASONS_MAX && h('p', { class: 'quiet small' }, `Only the first ${REASONS_MAX} objects are listed here.`),
    h('div', {}, save),
  ]
  await ask({ title: `Report of ${job.name}`, wide: true, confirm: '', content })
  URL.revokeObjectURL(url)
}

const details = (job) => ask({
  title: job.name,
  wide: true,
  confirm: '',
  content: [h('dl', { class: 'facts' }, [
    ['Submitted', time(job.submitted)], ['By', job.submitter ?? 'the cluster'], ['Ended', time(job.ended)], ['Gateway', job.gateway ?? '–'],
  ].map(([name, value]) => [h('dt', {}, name), h('dd', {}, value)])),
  h('pre', { class: 'preview', tabindex: '0', 'aria-label': 'Specification' }, JSON.stringify(job.specification, null, 2))],
})

export const open = async ({ main, session, signal }) => {
  const place = h('div')
  const steer = async (job, change) => {
    const steered = await json('POST', `/v1/jobs/${job.name}/${change}`)
    tell(`${job.name}: ${isStopping(steered) ? 'stopping' : { pause: 'paused', resume: 'resumed', cancel: 'cancelled' }[change]}`)
    await draw()
  }
  const actions = (job) => {
    // An administrator can see jobs that it cannot steer.
    const maySteer = !operates(session, 'ReadJobs') || operates(session, 'ManageJobs') || job.submitter === session.caller.arn
    const isOpen = maySteer && !ENDED.includes(job.status)
    const canPause = isOpen && job.status !== 'paused' && (job.kind !== 'system' || job.name === 'data-movement')
    return h('div', { class: 'actions' },
      (job.failures > 0 || job.kept > 0) && button('Report', () => failures(job), { kind: 'plain' }),
      maySteer && (job.status === 'paused' || job.status === 'failed') && button('Resume', () => steer(job, 'resume'), { kind: 'plain' }),
      canPause && button('Pause', () => steer(job, 'pause'), { kind: 'plain' }),
      isOpen && job.submitter && button('Cancel', () => sure(`Cancel ${job.name}?`, 'Completed work is not undone.', 'Cancel the job', () => steer(job, 'cancel')), { kind: 'plain danger' }))
  }
  const columns = [
    ['Job', (job) => [button(job.name, () => details(job), { kind: 'link' }), h('div', { class: 'quiet small' }, job.kind)], 'name'],
    ['Bucket', (job) => subject(job) ?? '–', 'subject'],
    ['Submitted', times, 'unbroken'],
    ['State', state],
    ['Progress', progress],
    ['Actions', actions, 'number'],
  ]
  const idle = check('Show idle background tasks', { onchange: () => draw().catch(fail) })
  const draw = live(place, async () => {
    const { jobs: all } = await json('GET', '/v1/jobs', undefined, signal)
    const jobs = all.filter((job) => idle.querySelector('input').checked || !isIdleTask(job))
    idle.hidden = !all.some(isIdleTask)
    return jobs.length ? table('Jobs', columns, jobs) : h('div', { class: 'card' }, empty('There are no jobs.'))
  }, { signal, every: EVERY, isMonitor: true })
  show(main, h('div', { class: 'head' }, h('div', {}, h('h1', {}, 'Jobs'),
    h('p', { class: 'quiet' }, 'Batch operations and background work. Jobs keep running when you close this page.')), idle), place)
  await draw()
}
