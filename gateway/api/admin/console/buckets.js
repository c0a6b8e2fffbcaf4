// The list of buckets, with what they contain.

import { allowed, bucketExists, json, operates, s3, store, unless, xml } from './api.js'
import { ask, button, check, empty, field, FieldError, h, icon, refresh, show, table } from './dom.js'
import { accessBadge, anonymousAccess } from './folders.js'
import { bytes, number, time } from './format.js'
import { watch } from './live.js'
import { inSteps } from './forms.js'
import { all, one, text, write } from './xml.js'

// Buckets whose details are asked for at the same time.
const AT_ONCE = 6
// How often the list is drawn while details arrive.
const DRAWN_EVERY = 300
// An update takes some requests for each bucket.
const UPDATED_EVERY = 10_000

const address = (page, bucket) => `#/${page}?${new URLSearchParams({ bucket })}`

// Returns the items of all pages of a list.
const pages = async (path, items) => {
  const found = []
  for (let after = ''; after !== null;) {
    const page = await json('GET', `${path}?after=${encodeURIComponent(after)}`)
    found.push(...page[items])
    after = page.next
  }
  return found
}

// Returns all buckets that the user may list, or else those that the user can use. An administrator lists those of every account.
export const buckets = async ({ caller, allowed }) => {
  if (operates({ caller }, 'ReadUsage')) return pages('/v1/buckets', 'usages')
  if (!allowed.buckets) return await unless(['AccessDenied'], pages('/v1/caller/buckets', 'buckets')) ?? []
  const listed = await unless(['AccessDenied'], xml('GET'))
  if (!listed) return []
  return all(one(listed, 'Buckets'), 'Bucket').map((bucket) => ({ name: text(bucket, 'Name'), created: text(bucket, 'CreationDate') }))
}

// Adds the usage and the anonymous access to the buckets, some at a time. The audit log would show each question that is refused.
const addDetails = async (buckets, { caller }, signal, changed) => {
  const actions = ['cairn:ReadUsage', 's3:GetBucketPolicy']
  const add = async (bucket) => {
    const may = caller.arn.endsWith(':root') ? new Set(actions) : await allowed(actions, { bucket: bucket.name })
    if (may.has('s3:GetBucketPolicy')) bucket.anonymous = await anonymousAccess(bucket.name, signal).catch(() => undefined)
    if (bucket.bytes === undefined && may.has('cairn:ReadUsage')) Object.assign(bucket, await json('GET', `/v1/buckets/${bucket.name}/usage`))
  }
  const waiting = [...buckets]
  const work = async () => {
    for (let bucket = waiting.shift(); bucket && !signal.aborted; bucket = waiting.shift()) {
      // The bucket may have been deleted since it was listed.
      await unless(['NoSuchBucket'], add(bucket)).finally(changed)
    }
  }
  await Promise.all(Array.from({ length: AT_ONCE }, work))
}

const create = () => {
  const name = h('input', { name: 'name', required: true, minlength: 3, maxlength: 63, pattern: '[a-z0-9][a-z0-9.\\-]*[a-z0-9]', spellcheck: 'false', autocapitalize: 'off' })
  const content = [
    field('Name', name, '3 to 63 lower-case letters, digits, dots and hyphens'),
    check('Versioning: keep objects that are overwritten or deleted', { name: 'versions' }),
    check('Object Lock: allow versions to be protected from deletion. This cannot be turned off.', { name: 'locks' }),
  ]
  return ask({
    title: 'Create a bucket',
    content,
    confirm: 'Create',
    submit: async (form) => {
      // S3 would accept the name of an own bucket, and the options would change it.
      if (await bucketExists(name.value)) throw new FieldError(name, 'A bucket with this name already exists.')
      const locks = form.elements.locks.checked
      const make = () => s3('PUT', name.value, '', { headers: locks ? { 'x-amz-bucket-object-lock-enabled': 'true' } : {} })
      const version = () => store(name.value, { versioning: true }, write('VersioningConfiguration', { Status: 'Enabled' }))
      // A bucket with Object Lock has versioning.
      await inSteps([['created the bucket without versioning', make], form.elements.versions.checked && !locks && ['', version]].filter(Boolean))
      location.hash = address('objects', name.value)
    },
  })
}

const usage = ({ bytes: used, quota }) => {
  const most = quota?.bytes
  if (!most) return bytes(used)
  const share = `${bytes(used)} of ${bytes(most)}`
  return h('div', { class: 'usage' }, share, h('progress', { max: most, value: String(used), 'aria-label': share }))
}

const columns = (buckets, { caller }) => [
  ['Name', ({ name }) => h('a', { href: address('objects', name) }, name), 'name'],
  operates({ caller }, 'ReadUsage') && ['Account', (bucket) => bucket.account],
  buckets.some((bucket) => bucket.anonymous) && ['Access', ({ anonymous }) => (anonymous ? accessBadge(anonymous) : 'Unknown')],
  ['Objects', (bucket) => number(bucket.objects), 'number'],
  ['Size', usage, 'number'],
  buckets.some((bucket) => bucket.open_upload_bytes) && ['Open uploads', (bucket) => bytes(bucket.open_upload_bytes), 'number'],
  buckets.some((bucket) => bucket.created) && ['Created', (bucket) => time(bucket.created)],
  (caller.arn.endsWith(':root') || operates({ caller }, 'ReadUsage')) && ['Settings', ({ name }) => h('a', {
    class: 'button plain', href: address('settings', name), 'aria-label': `Settings for ${name}`,
  }, icon('settings')), 'number'],
].filter(Boolean)

const showSavings = async (place, session) => {
  if (!operates(session, 'ReadUsage')) return
  const saved = await json('GET', '/v1/savings')
  refresh(place, `Total size of all versions: ${bytes(saved.object_bytes)}. Deduplication saves at least ${bytes(saved.saved_by_deduplication)}, and compression saves ${bytes(saved.saved_by_compression)}.`)
}

export const open = async ({ main, session, signal }) => {
  const mayCreate = session.allowed.newBuckets
  let found = await buckets(session)
  const search = h('input', { type: 'search', placeholder: 'Bucket name', 'aria-label': 'Bucket name', spellcheck: 'false', autocapitalize: 'off' })
  const place = h('div')
  const savings = h('p', { class: 'quiet' })
  const matching = () => found.filter(({ name }) => name.includes(search.value.trim().toLowerCase()))
  // A policy can give access to a bucket that is not in the list.
  const other = () => {
    const name = search.value.trim()
    if (name) return ['No listed bucket matches this name.', h('a', { class: 'button', href: address('objects', name) }, `Open bucket ${name}`)]
    if (session.allowed.allBuckets) return ['There are no buckets yet.']
    return ['No bucket is listed for you. Type the name of a bucket that you can access.']
  }
  const draw = () => {
    const shown = matching()
    refresh(place, shown.length ? table('Buckets', columns(found, session), shown) : h('div', { class: 'card' }, empty(...other())))
  }
  search.addEventListener('input', draw)
  search.addEventListener('keydown', ({ key }) => {
    const name = matching()[0]?.name ?? search.value.trim()
    if (key === 'Enter' && search.value.trim()) location.hash = address('objects', name)
  })
  show(main,
    h('div', { class: 'head' }, h('h1', {}, 'Buckets'),
      h('div', { class: 'actions' }, h('div', { class: 'search' }, icon('search'), search),
        mayCreate && button('Create a bucket', create, { kind: 'main' }))),
    place, savings)
  draw()
  if (found.length) showSavings(savings, session).catch(console.error)
  let timer
  const changed = () => {
    if (!timer) timer = setTimeout(() => { timer = undefined; draw() }, DRAWN_EVERY)
  }
  addDetails(found, session, signal, changed).catch(console.error)
  watch(place, async () => {
    const current = await buckets(session)
    await addDetails(current, session, signal)
    if (JSON.stringify(current) === JSON.stringify(found)) return
    found = current
    draw()
    await showSavings(savings, session)
  }, { signal, every: UPDATED_EVERY })
}
