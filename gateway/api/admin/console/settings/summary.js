// The state of the settings of a bucket, in one table.

import { unless, xml } from '../api.js'
import { h, table } from '../dom.js'
import { accessBadge, anonymousAccess } from '../folders.js'
import { bytes, plural } from '../format.js'
import { live } from '../live.js'
import { statements } from '../policy_text.js'
import { all, parse } from '../xml.js'

const elements = (source, selector) => (source ? [...parse(source).querySelectorAll(selector)] : [])
const value = (source, name) => elements(source, name)[0]?.textContent
const counted = (found, noun) => (found.length ? plural(found.length, noun) : 'None')

// Each describes a section, given what its `load` has returned.
const STATES = {
  versioning: (source) => value(source, 'Status') ?? 'Off',
  lock: (source) => value(source, 'ObjectLockEnabled') ?? 'Off',
  lifecycle: (source) => counted(elements(source, 'Rule'), 'rule'),
  policy: async (source, { bucket }) => [counted(source ? statements(JSON.parse(source)) : [], 'statement'), ' ', accessBadge(await anonymousAccess(bucket))],
  cors: (source) => counted(elements(source, 'CORSRule'), 'rule'),
  encryption: (source) => value(source, 'SSEAlgorithm')?.replace('AES256', 'SSE-S3').replace('aws:kms', 'SSE-KMS') ?? 'Server default',
  notifications: (source) => counted(elements(source, ':scope > *'), 'rule'),
  replication: async (_, { bucket }) =>
    counted(all(await unless(['ReplicationConfigurationNotFoundError'], xml('GET', bucket, '', { query: { replication: true } })), 'Rule'), 'rule'),
  tags: (source) => counted(elements(source, 'Tag'), 'tag'),
  quota: (_, { present: { quota, ...used } }) => {
    const limits = [quota.bytes !== null && bytes(quota.bytes), quota.versions !== null && plural(quota.versions, 'version')]
    return `${limits.filter(Boolean).join(' and ') || 'None'} (${bytes(used.bytes)} used by ${plural(used.objects, 'object')})`
  },
  compression: (_, { present }) => (present.enabled ? 'Enabled' : 'Off'),
}

const stateOf = async (section, bucket) => {
  const context = { bucket }
  try {
    return await STATES[section.name](await section.load?.(bucket, context), context)
  } catch (error) {
    // If the server cannot be reached, the whole table is out of date.
    if (error.status === 0) throw error
    return h('span', { class: 'bad' }, error.message)
  }
}

// Puts a summary before the sections that the user may read. `address` returns the link to a section.
export const withSummary = (sections, address) => {
  const known = sections.filter(({ name }) => STATES[name])
  const content = async (bucket) => {
    const rows = await Promise.all(known.map(async (section) => ({ ...section, state: await stateOf(section, bucket) })))
    return table('Summary', [['Setting', ({ name, title }) => h('a', { href: address(name) }, title), 'name'], ['State', ({ state }) => state]], rows)
  }
  const open = (place, bucket, { signal }) => live(place, () => content(bucket), { signal })()
  return known.length ? [{ name: 'summary', title: 'Summary', about: 'Select a setting to see its details.', open }, ...sections] : sections
}
