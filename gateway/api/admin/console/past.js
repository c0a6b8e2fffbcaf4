// Chooses a time in the past of a bucket, and brings back what it had then.

import { json, s3, writeHeaders, written, xml } from './api.js'
import { button, h, sure, tell } from './dom.js'
import { exactTime, plural } from './format.js'
import { past } from './listing.js'

// Steps of the slider.
const STEPS = 1_000
// How long the user has to pause before the list is read.
const PAUSE = 300
// A bucket whose past begins within the last moments has none.
const MOMENT = 5_000
// The longest object that one request can copy.
export const COPY_MAX = 5 * 2 ** 30

// Returns the value of a header that names an object to copy.
export const source = (bucket, key, version) =>
  `${[bucket, ...key.split('/')].map(encodeURIComponent).join('/')}${version ? `?versionId=${encodeURIComponent(version)}` : ''}`

// Makes a version the current one again. The copy shares its data.
export const restoreVersion = async (bucket, key, { version, size }) => {
  if (size > COPY_MAX) throw new Error('To restore a version larger than 5 GiB, use a job: cairn admin job submit restore')
  const headers = { ...await writeHeaders(bucket, key), 'x-amz-copy-source': source(bucket, key, version) }
  await written(headers, s3('PUT', bucket, key, { headers }))
}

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

// Writes a time as the field wants it: in the local time zone, with seconds.
const local = (time) => new Date(time - new Date(time).getTimezoneOffset() * 60_000).toISOString().slice(0, 19)

// Creates the controls. `at` is the time that is shown first, and `changed` gets each chosen one, or undefined for the present.
export const timeChooser = async (bucket, { folder, at, changed, close }) => {
  const first = await beginning(bucket, folder)
  if (!first) {
    tell('This bucket has no history yet: versioning is off or was only just enabled.')
    return undefined
  }
  const begin = first.getTime()
  const now = Date.now()
  const shown = at ? new Date(at).getTime() : now
  const step = (time) => String(((time - begin) / (now - begin)) * STEPS)
  const slider = h('input', { type: 'range', min: '0', max: String(STEPS), value: step(shown), 'aria-label': 'Time' })
  const exact = h('input', { type: 'datetime-local', step: '1', min: local(begin), max: local(now), value: local(shown), 'aria-label': 'Exact time' })
  let waiting
  const choose = (time) => {
    clearTimeout(waiting)
    waiting = setTimeout(() => changed(time < now ? new Date(time).toISOString() : undefined), PAUSE)
  }
  slider.addEventListener('input', () => {
    const time = begin + ((now - begin) * Number(slider.value)) / STEPS
    exact.value = local(time)
    choose(time)
  })
  exact.addEventListener('change', () => {
    const time = new Date(exact.value).getTime()
    if (Number.isNaN(time)) return
    slider.value = step(time)
    choose(time)
  })
  return h('section', { class: 'note past', 'aria-label': 'Point in time' },
    h('span', { class: 'quiet small' }, exactTime(first)), slider, h('span', { class: 'quiet small' }, 'now'), exact,
    button('Back to the present', close))
}

// Restores selected objects to the state of a time, from here.
export const restoreObjectsAt = async (bucket, objects, asOf) => {
  for (const { key, size } of objects) {
    const version = await versionAt(bucket, key, asOf)
    await restoreVersion(bucket, key, { version, size })
  }
  tell(`${plural(objects.length, 'object')} restored`)
}

// Asks, and submits a job that restores everything below a prefix.
export const restoreFolderAt = (bucket, prefix, asOf) => {
  const text = `All objects are restored as of ${exactTime(asOf)}. Objects that did not exist then are deleted. Existing versions are kept, so this can be undone.`
  return sure(`Restore ${prefix || bucket}?`, text, 'Restore', async () => {
    const { name } = await json('POST', '/v1/jobs', { kind: 'restore', specification: { objects: { bucket, prefix }, to: asOf } })
    tell(`Job ${name} is restoring the objects. You can close this page.`)
    return true
  }, { danger: false })
}
