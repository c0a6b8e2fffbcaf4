// The details of an object: what it is, a preview, its versions, tags, and links to it.

import { json, link, s3, store, xml } from './api.js'
import { versionsOf } from './catalog.js'
import { button, check, copy, empty, field, h, select, show, sure, tabs, tell } from './dom.js'
import { deleteVersion } from './deletions.js'
import { bytes, pointInTime, time } from './format.js'
import { pairs, readPairs } from './pairs.js'
import { restoreVersion } from './past.js'
import { protection } from './protection.js'
import { all, one, text, write } from './xml.js'

// The beginning of a text that the preview shows.
const TEXT_LEN = 64 << 10
const TEXTS = /^text\/|json|xml|yaml|javascript|toml|x-sh|csv/
const TEXT_NAMES = /\.(txt|md|log|json|xml|ya?ml|toml|csv|tsv|ini|conf|sh|py|rs|js|ts|css|html?|sql|env)$/i
const FRAMES = { image: /^image\//, video: /^video\//, audio: /^audio\// }
const NAMES = {
  'image/*': /\.(png|jpe?g|gif|webp|avif|svg|bmp|ico)$/i,
  'video/*': /\.(mp4|webm|mov|m4v|ogv)$/i,
  'audio/*': /\.(mp3|ogg|wav|flac|m4a|opus)$/i,
  'application/pdf': /\.pdf$/i,
}

// Returns the type of an object. Many clients store files without one.
const typeOf = (headers, key) => {
  const type = headers.get('content-type') ?? ''
  if (type && !/octet-stream/.test(type)) return type
  return Object.entries(NAMES).find(([, pattern]) => pattern.test(key))?.[0] ?? type
}

const preview = async ({ bucket, key, version }, headers) => {
  const type = typeOf(headers, key)
  const name = key.split('/').pop()
  const kind = Object.keys(FRAMES).find((kind) => FRAMES[kind].test(type))
  if (!kind && (TEXTS.test(type) || TEXT_NAMES.test(key))) {
    if (headers.get('content-length') === '0') return undefined
    const part = await s3('GET', bucket, key, { query: { versionId: version }, headers: { range: `bytes=0-${TEXT_LEN - 1}` } })
    const rest = Number(headers.get('content-length')) > TEXT_LEN
    return h('pre', { class: 'preview', tabindex: '0', 'aria-label': `Beginning of ${name}` }, await part.text(), rest && '\n…')
  }
  if (!kind && type !== 'application/pdf') return undefined
  const url = await link(kind ? 'show' : 'pdf', bucket, key, { version })
  const theme = document.documentElement.dataset.theme ?? ''
  const src = kind ? `./preview.html#${new URLSearchParams({ kind, url, name, theme })}` : url
  const frame = h('iframe', {
    src, class: kind ? 'preview' : 'preview high', title: `Preview of ${name}`, referrerpolicy: 'no-referrer',
    // The browser shows a PDF in a viewer of its own, which has no access to the page. It does not start in a sandbox.
    sandbox: kind && 'allow-scripts',
  })
  return h('div', { class: 'stack tight' }, frame, h('div', {}, h('a', { href: src, target: '_blank', rel: 'noopener' }, 'Open in a new tab')))
}

const facts = (pairs) => h('dl', { class: 'facts' },
  pairs.filter(([, value]) => value).map(([name, value]) => [h('dt', {}, name), h('dd', {}, value)]))

const overview = async (object, { may, changed, rename, remove }) => {
  const { bucket, key, version } = object
  if (!may.has(version ? 's3:GetObjectVersion' : 's3:GetObject')) return h('p', { class: 'quiet' }, 'You do not have permission to read this object.')
  const { headers } = await s3('HEAD', bucket, key, { query: { versionId: version } })
  const of = (name) => headers.get(name)
  const known = facts([
    ['Size', bytes(of('content-length'))],
    ['Last modified', time(of('last-modified'))],
    ['ETag', h('code', {}, of('etag')?.replaceAll('"', ''))],
    ['Version ID', version && h('code', {}, version)],
    ['Storage class', of('x-amz-storage-class')],
    ['Encryption', of('x-amz-server-side-encryption')],
    ['Locked until', of('x-amz-object-lock-retain-until-date') && time(of('x-amz-object-lock-retain-until-date'))],
    ['Legal hold', of('x-amz-object-lock-legal-hold')],
    // The console adds this to objects that say nothing.
    ['Cache-Control', of('cache-control') !== 'no-store' && of('cache-control')],
    ['Expires', of('x-amz-expiration')?.match(/expiry-date="([^"]*)"/)?.[1]],
  ])
  const place = h('div')
  preview(object, headers).then((made) => made && show(place, made), (error) => show(place, h('p', { class: 'quiet' }, error.message)))
  const download = async () => h('a', { href: await link('download', bucket, key, { version }), download: '' }).click()
  return [h('div', { class: 'actions' }, button('Download', download, { kind: 'main', picture: 'download' }),
    !version && rename && button('Rename', rename, { picture: 'rename' }),
    !version && may.has('s3:DeleteObject') && button('Delete', remove, { kind: 'danger', picture: 'trash' })),
  place, known, await tags(object, may), await protection(object, headers, { may, changed }), metadata(object, headers, { may, changed })]
}

// The tags of an object, which the user can change.
const tags = async ({ bucket, key, version }, may) => {
  if (!may.has('s3:GetObjectTagging')) return undefined
  const query = { tagging: true, versionId: version }
  const found = all(one(await xml('GET', bucket, key, { query }), 'TagSet'), 'Tag').map((tag) => [text(tag, 'Key'), text(tag, 'Value')])
  const canWrite = may.has('s3:PutObjectTagging')
  const lines = pairs(found, { placeholder: 'project = atlas', readonly: !canWrite })
  const save = async () => {
    const set = readPairs(lines).map(([Key, Value]) => ({ Key, Value }))
    await store(bucket, query, write('Tagging', { TagSet: { Tag: set } }), key)
    tell('Tags saved')
  }
  return h('section', { class: 'stack tight' }, field('Tags', lines, 'One per line, as name = value'),
    canWrite && h('div', {}, button('Save tags', save)))
}

const OWN = 'x-amz-meta-'

// The metadata of an object. A change writes the object again, because S3 cannot change it in place.
const metadata = ({ bucket, key, version }, headers, { may, changed }) => {
  const type = h('input', { value: headers.get('content-type'), spellcheck: 'false' })
  const found = [...headers].filter(([name]) => name.startsWith(OWN)).map(([name, value]) => [name.slice(OWN.length), value])
  const canWrite = !version && may.has('s3:PutObject')
  const lines = pairs(found, { placeholder: 'camera = X100', readonly: !canWrite })
  type.readOnly = !canWrite
  const save = async () => {
    // Only changes are sent, because a response header is not always the stored text.
    const [before, after] = [new Map(found), new Map(readPairs(lines))]
    await json('POST', `/v1/buckets/${encodeURIComponent(bucket)}/metadata`, {
      key,
      if_match: headers.get('etag'),
      content_type: type.value === headers.get('content-type') ? undefined : type.value,
      set: Object.fromEntries([...after].filter(([name, value]) => before.get(name) !== value)),
      remove: [...before.keys()].filter((name) => !after.has(name)),
    })
    tell('Metadata saved')
    await changed()
  }
  return h('section', { class: 'stack tight' }, field('Content type', type),
    field('Metadata', lines, canWrite ? 'One per line, as name = value. Saving rewrites the object.' : undefined),
    canWrite && h('div', {}, button('Save metadata', save)))
}

const versions = async ({ bucket, key }, { may, changed, inspect }) => {
  const found = await versionsOf(bucket, key)
  const restore = async ({ version }) => {
    await restoreVersion(bucket, key, version, found.find(({ latest }) => latest)?.version)
    tell('Restored')
    await changed()
  }
  const remove = ({ version, gone }) => {
    const title = gone ? 'Remove the delete marker?' : 'Permanently delete this version?'
    const what = gone ? 'The previous version becomes current again.' : 'This cannot be undone.'
    return sure(title, what, gone ? 'Remove' : 'Delete', async () => {
      await deleteVersion(bucket, key, version)
      await changed()
    })
  }
  const row = (version) => h('li', {},
    h('div', {}, h('strong', {}, pointInTime(version.time)), ' ', version.latest && !version.gone && h('span', { class: 'badge good' }, 'current'),
      version.gone && h('span', { class: 'badge' }, 'deleted'),
      h('div', { class: 'quiet small wrap' }, version.gone ? 'delete marker' : bytes(version.size), ' · ', h('code', {}, version.version),
        version.written !== version.time && ` · first written ${time(version.written)}`)),
    h('div', { class: 'actions' },
      !version.gone && may.has('s3:GetObjectVersion') && button('Show', () => inspect(version.version), { kind: 'plain' }),
      !version.gone && !version.latest && may.has('s3:GetObjectVersion') && may.has('s3:PutObject') && button('Restore', () => restore(version)),
      may.has('s3:DeleteObjectVersion') && button('', () => remove(version), { kind: 'plain danger', picture: 'trash', title: 'Delete this version' })))
  return found.length ? h('ul', { class: 'versions' }, found.map(row)) : empty('There are no versions.')
}

const LIFETIMES = [['3600', 'One hour'], ['86400', 'One day'], ['604800', 'One week']]

const share = ({ bucket, key, version }, { caller }) => {
  const seconds = select(LIFETIMES, '86400')
  const url = h('textarea', { rows: '5', readonly: true, 'aria-label': 'Link' })
  const result = h('div', { class: 'stack tight', hidden: true }, url, h('div', {}, button('Copy', () => copy(url.value), { picture: 'copy' })))
  const fixed = version && check('Link to this specific version', { checked: true })
  const create = async () => {
    const isFixed = fixed?.querySelector('input').checked
    url.value = await link('share', bucket, key, { seconds: Number(seconds.value), version: isFixed ? version : undefined })
    result.hidden = false
  }
  return [h('p', {}, 'Anyone with the link can read the object until the link expires.'),
    caller.temporary && h('p', { class: 'note warn' }, 'You are using temporary credentials. The link stops working when they expire.'),
    field('Valid for', seconds), fixed, h('div', {}, button('Create a link', create, { kind: 'main' })), result]
}

// Creates the panel of an object, or of one of its versions.
export const details = ({ bucket, item, version, may, session, close, changed, rename, remove }) => {
  const object = { bucket, key: item.key, version }
  const inspect = (id) => {
    object.version = id
    return parts.open('overview')
  }
  // Draws the tab and the list again.
  const again = (name) => () => Promise.all([parts.open(name), changed()])
  const all = [
    !item.gone && ['overview', 'Overview', () => overview(object, { may, changed: again('overview'), rename, remove })],
    may.has('s3:ListBucketVersions') && ['versions', 'Versions', () => versions(object, { may, changed: again('versions'), inspect })],
    !item.gone && may.has('s3:GetObject') && ['share', 'Share', () => share(object, session)],
  ].filter(Boolean)
  const parts = tabs('Details', all)
  const title = item.key.split('/').pop() || item.key
  const panel = h('aside', { class: 'card details', 'aria-label': `Details of ${title}` },
    h('header', {}, h('h2', { tabindex: '-1' }, title), button('', close, { kind: 'plain', picture: 'close', title: 'Close' })),
    parts.list, parts.panel)
  panel.addEventListener('keydown', (event) => event.key === 'Escape' && close())
  return panel
}
