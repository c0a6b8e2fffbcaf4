// Long-running work, with its progress.

import { json, operates, plain, unless } from './api.js'
import { ask, button, empty, h, refresh, show, sure, table, tell } from './dom.js'
import { bytes, duration, number, plural, time } from './format.js'

const EVERY = 2_000
const LOOK_EVERY = 1_000
const KINDS = { done: 'good', failed: 'bad', cancelled: '', running: 'warn' }
const ENDED = ['done', 'failed', 'cancelled']

// Returns a job once it has ended, or undefined if the page is left before or the user may not see it.
export const jobEnd = async (name, signal) => {
  let job
  do {
    await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY))
    if (signal.aborted) return undefined
    job = await unless(['AccessDenied'], json('GET', `/v1/jobs/${name}`, undefined, signal))
  } while (job && !ENDED.includes(job.status))
  return job
}

const kind = (job) => {
  if (job.kind !== 'move') return job.kind
  const { objects, to } = job.specification
  return ['move', h('div', { class: 'quiet small wrap' }, `${objects.bucket}/${objects.prefix ?? ''} → ${objects.bucket}/${to.prefix}`)]
}

// Tells the state of a job. One that is done can have failed for some objects.
const state = ({ status, failures }) => {
  const hasFailures = status === 'done' && failures > 0
  return h('span', { class: `badge ${hasFailures ? 'bad' : KINDS[status] ?? ''}` }, hasFailures ? 'done with failures' : status)
}

const wait = (signal) => new Promise((resolve) => {
  const timer = setTimeout(resolve, EVERY)
  signal.addEventListener('abort', () => { clearTimeout(timer); resolve() }, { once: true })
})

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
  const more = [job.bytes > 0 && bytes(job.bytes), skipped, job.failures > 0 && `${number(job.failures)} failed`, left].filter(Boolean)
  return h('div', { class: 'usage' }, h('span', {}, [count, ...more].join(' · ')),
    job.expected > 0 && !ENDED.includes(job.status) && h('progress', { max: job.expected, value: String(looked), 'aria-label': count }),
    job.problem && h('span', { class: 'small bad wrap' }, job.problem))
}

const failures = async (job) => {
  const text = await plain(`/v1/jobs/${job.name}/failures`)
  const url = URL.createObjectURL(new Blob([text], { type: 'text/csv' }))
  const save = h('a', { class: 'button main', href: url, download: `${job.name}.csv` }, 'Save as CSV')
  await ask({ title: `Failures of ${job.name}`, wide: true, confirm: '', content: [h('pre', { class: 'preview', tabindex: '0' }, text.slice(0, 20_000) || 'None'), h('div', {}, save)] })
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
    await json('POST', `/v1/jobs/${job.name}/${change}`)
    tell(`${job.name}: ${{ pause: 'paused', resume: 'resumed', cancel: 'cancelled' }[change]}`)
    await draw()
  }
  const actions = (job) => {
    // An administrator can see jobs that it cannot steer.
    const maySteer = !operates(session, 'ReadJobs') || operates(session, 'ManageJobs') || job.submitter === session.caller.arn
    const isOpen = maySteer && !ENDED.includes(job.status)
    const canPause = isOpen && job.status !== 'paused' && (job.kind !== 'system' || job.name === 'data-movement')
    return h('div', { class: 'actions' },
      job.failures > 0 && button('Failures', () => failures(job), { kind: 'plain' }),
      maySteer && (job.status === 'paused' || job.status === 'failed') && button('Resume', () => steer(job, 'resume'), { kind: 'plain' }),
      canPause && button('Pause', () => steer(job, 'pause'), { kind: 'plain' }),
      isOpen && job.submitter && button('Cancel', () => sure(`Cancel ${job.name}?`, 'Completed work is not undone.', 'Cancel the job', () => steer(job, 'cancel')), { kind: 'plain danger' }))
  }
  const columns = [
    ['Name', (job) => button(job.name, () => details(job), { kind: 'link' }), 'name'],
    ['Type', kind],
    ['State', state],
    ['Progress', progress],
    ['Actions', actions, 'number'],
  ]
  let last
  const draw = async () => {
    const { jobs } = await json('GET', '/v1/jobs', undefined, signal)
    const state = JSON.stringify(jobs)
    if (state === last) return
    last = state
    refresh(place, jobs.length ? table('Jobs', columns, jobs) : h('div', { class: 'card' }, empty('There are no jobs.')))
  }
  show(main, h('div', { class: 'head' }, h('div', {}, h('h1', {}, 'Jobs'),
    h('p', { class: 'quiet' }, 'Batch operations and background work. Jobs keep running when you close this page.'))), place)
  await draw()
  const follow = async () => {
    for (await wait(signal); !signal.aborted; await wait(signal)) {
      // A server that restarts is asked again.
      await draw().catch(() => undefined)
    }
  }
  follow()
}
