// The details of an object: what it is, a preview, its versions, tags, and links to it.

import { json, link, s3, store, xml } from './api.js'
import { versionsOf } from './catalog.js'
import { decodeHeader } from './charsets.js'
import { button, check, copy, empty, field, h, refresh, select, show, sure, tabs, tell } from './dom.js'
import { deleteVersion } from './deletions.js'
import { bytes, pointInTime, time } from './format.js'
import { requireUnchanged } from './forms.js'
import { live, watch } from './live.js'
import { pairs, readPairs } from './pairs.js'
import { restoreVersion } from './past.js'
import { preview } from './previews.js'
import { protection } from './protection.js'
import { all, one, text, write } from './xml.js'

const facts = (pairs) => h('dl', { class: 'facts' },
  pairs.filter(([, value]) => value).map(([name, value]) => [h('dt', {}, name), h('dd', {}, value)]))

// Returns the headers of an object, or undefined if it does not exist.
const readHeaders = async ({ bucket, key, version }) => {
  try {
    return (await s3('HEAD', bucket, key, { query: { versionId: version } })).headers
  } catch (error) {
    if (error.status === 404) return undefined
    throw error
  }
}

const matching = (headers, pattern) => [...headers ?? []].filter(([name]) => pattern.test(name))

const summary = (object, headers, { may, rename, remove }) => {
  const { bucket, key, version } = object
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
  place, known]
}

const readTags = async ({ bucket, key, version }) => {
  const answer = await xml('GET', bucket, key, { query: { tagging: true, versionId: version } })
  return all(one(answer, 'TagSet'), 'Tag').map((tag) => [text(tag, 'Key'), text(tag, 'Value')])
}

// The tags of an object, which the user can change.
const tags = (object, found, { may, changed }) => {
  const canWrite = may.has('s3:PutObjectTagging')
  const lines = pairs(found, { placeholder: 'project = atlas', readonly: !canWrite })
  const save = async () => {
    const set = readPairs(lines).map(([Key, Value]) => ({ Key, Value }))
    await requireUnchanged(found, () => readTags(object))
    await store(object.bucket, { tagging: true, versionId: object.version }, write('Tagging', { TagSet: { Tag: set } }), object.key)
    tell('Tags saved')
    await changed()
  }
  return h('section', { class: 'stack tight' }, field('Tags', lines, 'One per line, as name = value'),
    canWrite && h('div', {}, button('Save tags', save)))
}

const OWN = 'x-amz-meta-'
const METADATA = /^(etag$|content-type$|x-amz-meta-)/

// The metadata of an object. A change writes the object again, because S3 cannot change it in place.
const metadata = (object, headers, { may, changed }) => {
  const { bucket, key, version } = object
  const type = h('input', { value: headers.get('content-type'), spellcheck: 'false' })
  const found = [...headers].filter(([name]) => name.startsWith(OWN)).map(([name, value]) => [name.slice(OWN.length), decodeHeader(value)])
  const canWrite = !version && may.has('s3:PutObject')
  const lines = pairs(found, { placeholder: 'camera = X100', readonly: !canWrite })
  type.readOnly = !canWrite
  const save = async () => {
    // Only changes are sent, because a response header is not always the stored text.
    const [before, after] = [new Map(found), new Map(readPairs(lines))]
    const set = [...after].filter(([name, value]) => before.get(name) !== value)
    const remove = [...before.keys()].filter((name) => !after.has(name))
    const newType = type.value === (headers.get('content-type') ?? '') ? undefined : type.value
    // An edit without changes would still add a version.
    if (set.length || remove.length || newType !== undefined) {
      await requireUnchanged(matching(headers, METADATA), async () => matching(await readHeaders(object), METADATA))
      const edit = { key, if_match: headers.get('etag'), content_type: newType, set: Object.fromEntries(set), remove }
      await json('POST', `/v1/buckets/${encodeURIComponent(bucket)}/metadata`, edit)
    }
    tell('Metadata saved')
    await changed()
  }
  return h('section', { class: 'stack tight' }, field('Content type', type),
    field('Metadata', lines, canWrite ? 'One per line, as name = value. Saving rewrites the object.' : undefined),
    canWrite && h('div', {}, button('Save metadata', save)))
}

// A part of the overview. It is drawn again only if its own data has changed, which keeps a film playing, and never while it
// has edits that are not saved.
class Section {
  element = h('div', { class: 'stack', hidden: true, oninput: () => { this.isEdited = true } })

  async draw(data, create) {
    const state = JSON.stringify(data)
    if (state === this.state) return
    if (this.isEdited) throw new Error('The object has changed on the server. Open it again, which discards your edits.')
    const content = await create()
    this.state = state
    refresh(this.element, content).hidden = !content
  }
}

const SUMMARY = /^(etag|last-modified|content-type|x-amz-(version-id|storage-class|expiration|server-side-.*|object-lock-.*))$/
const PROTECTION = /^x-amz-(version-id|object-lock-)/

const overview = async (object, context) => {
  const { may } = context
  if (!may.has(object.version ? 's3:GetObjectVersion' : 's3:GetObject')) return h('p', { class: 'quiet' }, 'You do not have permission to read this object.')
  const sections = { summary: new Section(), tags: new Section(), protection: new Section(), metadata: new Section() }
  const form = (name) => ({
    may,
    changed: () => {
      Object.assign(sections[name], { isEdited: false, state: undefined })
      // The change is saved, and `watch` reports a failure of the next update.
      return Promise.all([update().catch(() => undefined), name !== 'tags' && context.changed()])
    },
  })
  const update = async () => {
    const headers = await readHeaders(object)
    const found = headers && may.has('s3:GetObjectTagging') ? await readTags(object) : undefined
    await Promise.all([
      sections.summary.draw(matching(headers, SUMMARY), () => (headers ? summary(object, headers, context) : empty('This object has been deleted.'))),
      sections.tags.draw([found], () => found && tags(object, found, form('tags'))),
      sections.protection.draw([!headers, matching(headers, PROTECTION)], () => headers && protection(object, headers, form('protection'))),
      sections.metadata.draw(matching(headers, METADATA), () => headers && metadata(object, headers, form('metadata'))),
    ])
  }
  await update()
  const place = h('div', { class: 'stack' }, Object.values(sections).map(({ element }) => element))
  watch(place, update, { every: 3_000 })
  return place
}

const versionList = async ({ bucket, key }, { may, changed, inspect }) => {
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
      !version.gone && may.has('s3:GetObjectVersion') && button('Show', () => inspect(version), { kind: 'plain' }),
      !version.gone && !version.latest && may.has('s3:GetObjectVersion') && may.has('s3:PutObject') && button('Restore', () => restore(version)),
      may.has('s3:DeleteObjectVersion') && button('', () => remove(version), { kind: 'plain danger', picture: 'trash', title: 'Delete this version' })))
  return found.length ? h('ul', { class: 'versions' }, found.map(row)) : empty('There are no versions.')
}

const versions = async (object, context) => {
  const place = h('div')
  const draw = live(place, () => versionList(object, { ...context, changed: () => Promise.all([draw(), context.changed()]) }))
  await draw()
  return place
}

const LIFETIMES = [['3600', 'One hour'], ['86400', 'One day'], ['604800', 'One week']]

const share = ({ bucket, key, version }, { caller }) => {
  const seconds = select(LIFETIMES, '86400')
  const url = h('textarea', { rows: '5', readonly: true, 'aria-label': 'Link' })
  const result = h('div', { class: 'stack tight', hidden: true }, url, h('div', {}, button('Copy', () => copy(url.value), { picture: 'copy' })))
  const fixed = version && check('Link to this specific version', { checked: true })
  const chosen = () => ({ seconds: Number(seconds.value), version: fixed?.querySelector('input').checked ? version : undefined })
  const create = async () => {
    const options = chosen()
    url.value = await link('share', bucket, key, options)
    result.hidden = JSON.stringify(options) !== JSON.stringify(chosen())
  }
  // A link must never appear below options that it does not have.
  for (const input of [seconds, fixed]) input?.addEventListener('change', () => { result.hidden = true })
  return [h('p', {}, 'Anyone with the link can read the object until the link expires.'),
    caller.temporary && h('p', { class: 'note warn' }, 'You are using temporary credentials. The link stops working when they expire.'),
    field('Valid for', seconds), fixed, h('div', {}, button('Create a link', create, { kind: 'main' })), result]
}

// Creates the panel of an object, or of one of its versions.
export const details = ({ bucket, item, version, may, session, close, changed, rename, remove }) => {
  let object = { bucket, key: item.key, version }
  const older = h('p', { class: 'note warn', hidden: true }, 'This is an older version. ',
    button('Show the current version', () => inspect({ latest: true }), { kind: 'link' }))
  const choose = (chosen) => {
    object = { ...object, version: chosen.latest ? undefined : chosen.version }
    older.hidden = Boolean(chosen.latest)
  }
  const inspect = (chosen) => {
    choose(chosen)
    return parts.open('overview')
  }
  // After a restore or a deletion, tags and links must not go to the version that was shown before.
  const versionsChanged = () => {
    choose({ latest: true })
    return changed()
  }
  const all = [
    ['overview', 'Overview', async () => [older, await overview(object, { may, changed, rename, remove })]],
    may.has('s3:ListBucketVersions') && ['versions', 'Versions', () => versions(object, { may, changed: versionsChanged, inspect })],
    may.has('s3:GetObject') && ['share', 'Share', () => [older, share(object, session)]],
  ].filter(Boolean)
  const parts = tabs('Details', all, item.gone && may.has('s3:ListBucketVersions') ? 'versions' : 'overview')
  const title = item.key.split('/').pop() || item.key
  const panel = h('aside', { class: 'card details', 'aria-label': `Details of ${title}` },
    h('header', {}, h('h2', { tabindex: '-1' }, title), button('', close, { kind: 'plain', picture: 'close', title: 'Close' })),
    parts.list, parts.panel)
  panel.addEventListener('keydown', (event) => event.key === 'Escape' && close())
  return panel
}
