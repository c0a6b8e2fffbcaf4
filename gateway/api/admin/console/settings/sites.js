// How sites treat the changes of a bucket, and the keys that two of them have written without knowing of each other.

import { allowed, json, s3, unless } from '../api.js'
import { button, confirmed, empty, field, FieldError, h, select, table, tell } from '../dom.js'
import { bytes, exactTime } from '../format.js'
import { live } from '../live.js'
import { restoreVersion } from '../past.js'

const POLICIES = [
  ['last-writer', 'The newer version wins'],
  ['preferred-site', 'The version of a preferred site wins'],
  ['manual', 'Manual: the newer version is current until the conflict is resolved'],
]
// What the user needs to keep a version, and to keep a delete marker.
const COPY = ['s3:GetObjectVersion', 's3:PutObject']
const DELETE = ['s3:DeleteObject']

const path = (bucket, route) => `/v1/buckets/${encodeURIComponent(bucket)}/${route}`

const source = (options) => JSON.stringify(options, null, 2)

export const siteOptions = {
  name: 'sites',
  title: 'Sites',
  format: 'JSON',
  about: 'Multi-site replication options for this bucket. They apply at all sites.',
  read: 's3:GetReplicationConfiguration',
  write: 's3:PutReplicationConfiguration',
  needsSite: true,
  load: async (bucket) => source(await json('GET', path(bucket, 'site-options'))),
  save: (bucket, text) => json('PUT', path(bucket, 'site-options'), JSON.parse(text)),
  parse: (text) => JSON.parse(text || '{}'),
  form: (options) => {
    const policy = select(POLICIES, options.conflicts ?? (options.preferred_site ? 'preferred-site' : undefined))
    // Only administrators can list the sites.
    const site = h('input', { value: options.preferred_site, spellcheck: 'false', autocapitalize: 'off' })
    const preferred = field('Preferred site', site, 'The name of the site.')
    const draw = () => { preferred.hidden = policy.value !== 'preferred-site' }
    const element = h('div', { class: 'stack', onchange: draw },
      field('Conflicts', policy, 'A conflict occurs when two sites write the same key concurrently. Both versions are kept.'), preferred)
    draw()
    const read = () => {
      const name = preferred.hidden ? null : site.value.trim()
      if (name === '') throw new FieldError(site, 'Enter the preferred site.')
      return { conflicts: policy.value, preferred_site: name }
    }
    return { element, source: () => source(read()) }
  },
}

// Returns the page that begins at a position. The server can answer with no conflicts although more follow.
const page = async (bucket, after, signal) => {
  const found = await json('GET', path(bucket, `conflicts${after ? `?${new URLSearchParams({ after })}` : ''}`), undefined, signal)
  return found.conflicts.length || !found.next ? found : page(bucket, found.next, signal)
}

// Writes a version of a conflict once more, which settles it. `after` is the position of its page.
const keep = async (bucket, { key, older, current }, kept, after) => {
  // A decision about an old list would replace what somebody has written since.
  const isUnchanged = (now) =>
    now.open && now.key === key && now.older.version_id === older.version_id && now.current.version_id === current.version_id &&
    now.current.time === current.time
  if (!(await page(bucket, after)).conflicts.some(isUnchanged)) throw new Error('The conflict has changed since this page was loaded, so nothing was written.')
  // A delete marker cannot be copied.
  if (kept.delete_marker) await s3('DELETE', bucket, key)
  else await restoreVersion(bucket, key, kept.version_id)
}

const state = ({ open, same_content: isSame }) => (open ? 'open' : isSame ? 'same content' : 'superseded')

const described = (version) => [
  `${version.site ?? 'a removed site'} · ${version.delete_marker ? 'delete marker' : bytes(version.size)}`,
  h('p', { class: 'small quiet' }, exactTime(version.time)),
  h('p', { class: 'small quiet' }, h('code', {}, version.version_id)),
]

// Returns what the user may do with the key of each open conflict. Rights on the whole bucket save a request for each.
const rights = async (bucket, conflicts) => {
  const actions = [...COPY, ...DELETE]
  const keys = [...new Set(conflicts.filter((conflict) => conflict.open).map(({ key }) => key))]
  const everywhere = keys.length > 0 && await allowed(actions, { bucket, key: '*' })
  const of = (key) => (everywhere.size === actions.length ? everywhere : allowed(actions, { bucket, key }))
  return new Map(await Promise.all(keys.map(async (key) => [key, await of(key)])))
}

const open = async (place, bucket, { signal }) => {
  // `trail` has the positions of the pages up to the one that is shown.
  let trail = []
  const turnTo = (positions) => {
    trail = positions
    return draw()
  }
  const draw = live(place, async () => {
    const after = trail.at(-1)
    const { conflicts, next } = await page(bucket, after, signal)
    const may = await rights(bucket, conflicts)
    const version = (which) => (conflict) => {
      const kept = conflict[which]
      const settle = async () => {
        await confirmed(`Keep the ${which} version?`, 'If the bucket is unversioned, the other version is deleted at all sites.', 'Keep')
        try {
          await keep(bucket, conflict, kept, after)
          tell(`The ${which} version is kept.`)
        } finally {
          await draw()
        }
      }
      const canKeep = conflict.open && (kept.delete_marker ? DELETE : COPY).every((action) => may.get(conflict.key).has(action))
      return h('div', { class: 'stack tight' }, h('div', {}, described(kept)), canKeep && h('div', {}, button(`Keep the ${which} version`, settle)))
    }
    const columns = [
      ['Object', (conflict) => conflict.key, 'name'],
      ['Older version', version('older'), 'wrap'],
      ['Current version', version('current'), 'wrap'],
      ['State', (conflict) => h('span', { class: conflict.open ? 'badge warn' : 'badge' }, state(conflict))],
    ]
    return [conflicts.length ? table('Conflicts', columns, conflicts) : h('div', { class: 'card' }, empty(`There are no ${after ? 'more ' : ''}conflicts.`)),
      h('div', { class: 'actions' },
        after && button('Previous page', () => turnTo(trail.slice(0, -1))), next && button('Next page', () => turnTo([...trail, next])))]
  }, { signal })
  await draw()
}

export const conflicts = {
  name: 'conflicts',
  title: 'Conflicts',
  about: 'Keys that were written concurrently at two sites. Keeping a version writes it again as the current version. The other version is deleted only if the bucket is unversioned.',
  read: 's3:ListBucketVersions',
  needsSite: true,
  open,
}

// Returns whether the cluster is a site, as far as the user may know it.
export const isSite = async (bucket, may) => {
  const route = may.has(siteOptions.read) ? 'site-options' : may.has(conflicts.read) && 'conflicts'
  return Boolean(route && await unless(['InvalidSiteState', 'AccessDenied'], json('GET', path(bucket, route))))
}
