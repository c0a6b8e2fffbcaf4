// Chooses a time in the past of a bucket, and brings back single versions.

import { s3, unless, writeHeaders, written, xml } from './api.js'
import { button, h, tell } from './dom.js'
import { exactTime } from './format.js'
import { past } from './listing.js'
import { all, one, text } from './xml.js'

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

const ENCRYPTION = 'x-amz-server-side-encryption'
const KMS_KEY = `${ENCRYPTION}-aws-kms-key-id`

const strength = (headers) => ['AES256', 'aws:kms', 'aws:kms:dsse'].indexOf(headers[ENCRYPTION])

// Returns the headers that name the encryption of a version. There are none if the user cannot see the version.
const encryptionOf = async (bucket, key, versionId) => {
  try {
    const { headers } = await s3('HEAD', bucket, key, { query: { versionId } })
    return Object.fromEntries([...headers].filter(([name]) => [ENCRYPTION, KMS_KEY].includes(name)))
  } catch (error) {
    if (error.status === 400) throw new Error('The console cannot restore an object that is encrypted with a key of the client (SSE-C).')
    if ([403, 404, 405].includes(error.status)) return {}
    throw error
  }
}

// Returns the headers with which a copy of a version is encrypted at least as strongly as that version, the current version
// and new objects are. Among equals, the current version and the bucket have the newer key.
const encryptionOfCopy = async (bucket, key, version) => {
  const setting = unless(['AccessDenied', 'ServerSideEncryptionConfigurationNotFoundError'], xml('GET', bucket, '', { query: { encryption: true } }))
  const [current, configured, restored] = await Promise.all([encryptionOf(bucket, key), setting, encryptionOf(bucket, key, version)])
  const [rule] = configured ? all(configured, 'Rule') : []
  const usual = { [ENCRYPTION]: rule && text(one(rule, 'ApplyServerSideEncryptionByDefault'), 'SSEAlgorithm') }
  const [strongest] = [current, usual, restored].sort((first, second) => strength(second) - strength(first))
  return strongest === usual ? {} : strongest
}

// Makes a version the current one again. The copy shares its data.
export const restoreVersion = async (bucket, key, { version, size }) => {
  if (size > COPY_MAX) throw new Error('To restore a version larger than 5 GiB, use a job: cairn admin job submit restore')
  const [demanded, kept] = await Promise.all([writeHeaders(bucket, key), encryptionOfCopy(bucket, key, version)])
  const encryption = strength(kept) >= strength(demanded) && !demanded[KMS_KEY] ? kept : {}
  const headers = { ...demanded, ...encryption, 'x-amz-copy-source': source(bucket, key, version) }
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
