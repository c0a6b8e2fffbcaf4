// Chooses a time in the past of a bucket, and brings back single versions.

import { json, s3, xml } from './api.js'
import { button, h, tell } from './dom.js'
import { exactTime, pointInTime } from './format.js'
import { past } from './listing.js'

// Steps of the slider.
const STEPS = 1_000
// How long the user has to pause before the list is read.
const PAUSE = 300
// A bucket whose past begins within the last moments has none.
const MOMENT = 5_000

// Makes a copy of a version the current object. If `latest` is given, it must still be the newest version.
export const restoreVersion = (bucket, key, version, latest) =>
  json('POST', `/v1/buckets/${encodeURIComponent(bucket)}/restore-version`, { key, version_id: version, if_latest: latest })

// Returns the version that an object had at a time.
export const versionAt = async (bucket, key, asOf) =>
  (await s3('HEAD', bucket, key, { headers: past(asOf) })).headers.get('x-amz-version-id')

// Returns the first time that a bucket remembers, or undefined if it has no past.
const beginning = async (bucket, folder) => {
  try {
    await xml('GET', bucket, '', { query: { 'list-type': '2', 'max-keys': '1', delimiter: '/', prefix: folder || true }, headers: past('1970-01-02T00:00:00Z') })
  } catch (error) {
    const earliest = new Date(error.details?.Earliest ?? NaN)
    if (!error.details?.Earliest) throw error
    return Date.now() - earliest > MOMENT ? earliest : undefined
  }
  return new Date(0)
}

const TYPED_TIME = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)?$/

// Converts a typed time to UTC, or returns undefined if it is invalid. A time without a zone is local.
const readTime = (text) => {
  const time = new Date(TYPED_TIME.test(text) ? text.replace(' ', 'T') : NaN)
  if (Number.isNaN(time.getTime())) return undefined
  return text.includes('.') ? time.toISOString() : time.toISOString().replace('.000', '')
}

// Creates the controls. `at` is the time that is shown first, and `changed` gets each chosen one, or undefined for the present.
export const timeChooser = async (bucket, { folder, at, changed, close }) => {
  const first = await beginning(bucket, folder)
  if (!first) {
    tell('This bucket has no history yet: versioning is off or was only just enabled.')
    return undefined
  }
  const begin = first.getTime()
  const now = Date.now()
  const shown = at ?? new Date(now).toISOString()
  const step = (time) => String(((new Date(time) - begin) / (now - begin)) * STEPS)
  const slider = h('input', { type: 'range', min: '0', max: String(STEPS), value: step(shown), 'aria-label': 'Time' })
  const exact = h('input', { type: 'text', size: '29', spellcheck: 'false', value: pointInTime(shown), 'aria-label': 'Exact time' })
  let waiting
  const choose = (time) => {
    clearTimeout(waiting)
    waiting = setTimeout(() => changed(time), PAUSE)
  }
  slider.addEventListener('input', () => {
    const time = new Date(begin + ((now - begin) * Number(slider.value)) / STEPS).toISOString()
    exact.value = pointInTime(time)
    choose(Number(slider.value) < STEPS ? time : undefined)
  })
  exact.addEventListener('change', () => {
    const time = readTime(exact.value.trim())
    if (!time) return tell(`Write the time like ${pointInTime(shown)}.`, 'bad')
    slider.value = step(time)
    return choose(time)
  })
  return h('section', { class: 'note past', 'aria-label': 'Point in time' },
    h('span', { class: 'quiet small' }, exactTime(first)), slider, h('span', { class: 'quiet small' }, 'now'), exact,
    button('Back to the present', close))
}
