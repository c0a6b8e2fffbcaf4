// The change log, as it happens.

import { operates, plain } from './api.js'
import { buckets } from './buckets.js'
import { button, empty, h, select, show } from './dom.js'
import { bytes, moment } from './format.js'

const SHOWN_MAX = 500
const WAIT = 25
const PAGE = 1_000

const EVENTS = {
  'ObjectCreated:Put': 'written', 'ObjectCreated:Post': 'written', 'ObjectCreated:Copy': 'copied',
  'ObjectCreated:CompleteMultipartUpload': 'written', 'ObjectRemoved:Delete': 'permanently deleted',
  'ObjectRemoved:DeleteMarkerCreated': 'deleted', 'ObjectTagging:Put': 'tagged', 'ObjectTagging:Delete': 'tags removed',
  'LifecycleExpiration:Delete': 'expired', 'LifecycleExpiration:DeleteMarkerCreated': 'expired', BucketCreated: 'bucket created',
  BucketRemoved: 'bucket deleted', BucketChanged: 'settings changed', Gap: 'some changes are missing here',
  SnapshotCreated: 'snapshot created', SnapshotRemoved: 'snapshot deleted', SnapshotIncomplete: 'snapshot incomplete',
}

// Returns the buckets whose changes the user can choose.
const choices = async (session, wanted) => {
  const everything = operates(session, 'ReadChanges') ? [['', 'All buckets']] : []
  // A policy can allow this for a single bucket, whose page then has a link to this one.
  if (!session.allowed.bucketChanges) return wanted ? [[wanted, wanted], ...everything] : everything
  const names = (await buckets(session)).map(({ name }) => [name, name])
  return [...everything, ...names]
}

const happened = ({ event, renamed_from: from, renamed_to: to }) => {
  if (from) return h('span', { class: 'wrap' }, `renamed from ${from}`)
  if (to) return h('span', { class: 'wrap' }, `renamed to ${to}`)
  return EVENTS[event] ?? event
}

const row = (change) => h('tr', {},
  h('td', { class: 'quiet' }, change.time ? moment(change.time) : ''),
  h('td', {}, happened(change)),
  h('td', { class: 'name' }, [change.bucket, change.key].filter(Boolean).join('/') || change.disk || change.node,
    change.event.startsWith('Snapshot') && ` (${change.name})`),
  h('td', { class: 'number' }, change.size !== undefined && change.event.startsWith('ObjectCreated') ? bytes(change.size) : ''),
  h('td', { class: 'quiet wrap' }, change.principal?.split(':').slice(4).join(':')))

export const open = async ({ main, session, signal, parameters }) => {
  const wanted = parameters.get('bucket')
  const names = await choices(session, wanted)
  const chosen = select(names, names.some(([name]) => name === wanted) ? wanted : names[0]?.[0], { 'aria-label': 'Bucket' })
  const since = select([['now', 'From now on'], ['', 'Entire change log']], 'now', { 'aria-label': 'Starting point' })
  const body = h('tbody')
  const state = h('p', { class: 'quiet', role: 'status' })
  const noBuckets = session.allowed.buckets && session.allowed.allBuckets ? 'There are no buckets yet.' : 'No bucket is listed for you.'
  const nothing = empty(names.length ? 'New changes appear here.' : noBuckets)
  const list = h('div', { class: 'card scroll' }, h('table', { 'aria-label': 'Changes' },
    h('thead', {}, h('tr', {}, ['Time', 'Event', 'Object', 'Size', 'By'].map((title) => h('th', { scope: 'col', class: title === 'Size' && 'number' }, title)))), body), nothing)
  let reading = new AbortController()
  let isPaused = false
  signal.addEventListener('abort', () => reading.abort())

  const follow = async (mine) => {
    let after = since.value
    while (!mine.aborted) {
      const query = new URLSearchParams({ limit: PAGE, wait: WAIT, ...after && { after }, ...chosen.value && { bucket: chosen.value } })
      let lines
      try {
        lines = (await plain(`/v1/changes?${query}`, mine)).trim().split('\n').map((line) => JSON.parse(line))
      } catch (error) {
        if (mine.aborted) return
        state.textContent = error.message
        // A refusal would only be repeated.
        if (error.status >= 400 && error.status < 500 && error.status !== 429) return
        state.textContent += ' Retrying…'
        await new Promise((resolve) => setTimeout(resolve, 3_000))
        continue
      }
      after = lines.at(-1).position
      const changes = lines.filter(({ event }) => event !== 'Position')
      body.prepend(...changes.reverse().slice(0, SHOWN_MAX).map(row))
      while (body.children.length > SHOWN_MAX) body.lastChild.remove()
      nothing.hidden = body.children.length > 0
      const text = changes.length === PAGE ? 'Reading older changes…' : 'Live'
      if (state.textContent !== text) state.textContent = text
    }
  }
  const start = () => {
    reading.abort()
    if (isPaused || signal.aborted) return
    reading = new AbortController()
    show(body)
    follow(reading.signal)
  }
  const pause = button('Pause', () => {
    isPaused = !isPaused
    pause.textContent = isPaused ? 'Resume' : 'Pause'
    state.textContent = isPaused ? 'Paused' : ''
    start()
  })
  chosen.addEventListener('change', start)
  since.addEventListener('change', start)
  show(main, h('div', { class: 'head' }, h('div', {}, h('h1', {}, 'Changes'), state), h('div', { class: 'actions' }, chosen, since, pause)), list)
  if (names.length) start()
}
