// The sites as this one sees them: what each of the others lacks, and what this one lacks of it.

import { json } from './api.js'
import { h, show, table, tile } from './dom.js'
import { bytes, duration, exactTime, moment, number, plural } from './format.js'
import { live } from './live.js'

// The alert rules have the same limits.
const LAG_SECONDS = 900
const OFFSET_MS = 30_000

// The name of a state, its meaning, and its class.
const STATES = {
  ready: ['ready', 'accepts writes', 'good'],
  joining: ['joining', 'serves no requests until the initial sync is complete', 'warn'],
  uniting: ['merging', 'serves its own buckets while the sites exchange their data', 'warn'],
  removed: ['removed', 'accepts no writes and receives no changes', 'bad'],
  'catching-up': ['catching up', 'was restored; accepts no writes until it has synced with all other sites', 'warn'],
}

const below = (...content) => h('div', { class: 'quiet small' }, content)

const stateOf = ({ state, unready, cut_off: cutOff }) => {
  if (state === 'ready' && cutOff) return ['cut off', 'accepts writes, but replicates nothing', 'bad']
  if (state === 'ready' && unready) return ['returning', 'answers requests, but is not ready until it has caught up', 'warn']
  return STATES[state] ?? [state]
}

const tiles = ({ site, undecided_conflicts: undecided, ...report }) =>
  h('dl', { class: 'tiles wrap' },
    tile('This site', site.name, site.addresses.join(', ') || 'no address'),
    tile('State', ...stateOf(report)),
    tile('Unresolved conflicts', undecided ? number(undecided) : 'none',
      undecided ? 'listed in the settings of each bucket' : 'in buckets with manual conflict resolution', undecided ? 'warn' : undefined))

// The numbers are null while the other site has to compare all rows, and it can lack anything then.
const lag = ({ lag_seconds: seconds, pending_changes: changes, pending_bytes: length }) => {
  if (changes === null) return h('span', { class: 'warn' }, 'unknown')
  if (changes === 0) return 'none'
  return [h('span', { class: seconds > LAG_SECONDS && 'warn' }, plural(seconds, 'second')), below(`${plural(changes, 'change')}, ${bytes(length)}`)]
}

const offset = ({ clock_offset_ms: millis }) => {
  if (millis === null) return 'unknown'
  const size = Math.abs(millis)
  const text = size === 0 ? 'none' : `${size < 1000 ? `${size} ms` : duration(size / 1000)} ${millis > 0 ? 'ahead' : 'behind'}`
  return h('span', { class: size > OFFSET_MS && 'warn' }, text)
}

const receiving = ({ waiting_versions: versions, waiting_bytes: length, received_bytes: received }) =>
  [versions ? `${plural(versions, 'version')}, ${bytes(length)}` : 'nothing', below(`${bytes(received)} received`)]

const until = (time) => (time ? exactTime(time) : h('span', { class: 'warn' }, 'unknown'))

const completeness = ({ missing }) => {
  const times = [missing.complete_until, ...missing.buckets.map((bucket) => bucket.complete_until)]
  const earliest = times.includes(null) ? null : times.sort()[0]
  return [until(earliest), missing.bytes > 0 && below(`${missing.is_truncated ? 'at least ' : ''}${bytes(missing.bytes)} missing`)]
}

const held = ({ held_versions: versions, held_bytes: length }) => (versions ? `${plural(versions, 'version')}, ${bytes(length)}` : 'nothing')

const OWED = { unreadable: 'unreadable at its site', overwrite: 'overwrite not applied', deletion: 'deletion not applied' }
const INCOMPLETE = [
  ['Bucket', (bucket) => bucket.name || `Users and policies of ${bucket.owner}`, 'name'],
  ['Complete up to', (bucket) => [until(bucket.complete_until), bucket.is_merging && below('merging later changes')], 'number'],
  ['Missing', (bucket) => bytes(bucket.missing_bytes || null), 'number'],
  ['Owed versions', ({ owed }) => (owed.length ? owed.map((one) => h('div', {}, one.key, below(`${one.version_id}, ${OWED[one.reason]}`))) : 'none'), 'wrap'],
]

const PEERS = [
  ['Site', (peer) => [peer.name, below(peer.addresses.join(', ') || 'no address')], 'name'],
  ['Lag behind this site', lag, 'number'],
  ['Clock offset', offset, 'number'],
  ['Last contact', (peer) => (peer.last_contact ? moment(peer.last_contact) : 'never'), 'number'],
  ['Inbound transfers', receiving, 'number'],
  ['This site is complete up to', completeness, 'number'],
  ['Held for it', held, 'number'],
]

const SHADOWED = [['Bucket', (bucket) => bucket.name, 'name'], ['Owner', (bucket) => bucket.owner, 'wrap']]
const LOCAL = [['Bucket', (bucket) => bucket.name, 'name'], ['Site', (bucket) => bucket.site, 'wrap']]
const RESTRICTED = [['Time', (one) => moment(one.time), 'number'], ['Event', (one) => one.message, 'wrap']]

const unreadable = ({ site, unreadable_chunks: here, peers }) => [{ name: site.name, unreadable_chunks: here }, ...peers]
  .filter((one) => one.unreadable_chunks > 0)
  .map((one) => h('p', { class: 'note warn' }, `${one.name} cannot read ${plural(one.unreadable_chunks, 'chunk')}. `, h('code', {}, 'cairn site compare'), ' lists the objects.'))

const part = (title, ...content) => h('section', { class: 'stack tight' }, h('h2', {}, title), content)

const limits = ({ limit, schedule }) => h('dl', { class: 'card padded facts' },
  schedule.length > 0 && [h('dt', {}, 'Periods, in UTC'), h('dd', {}, schedule.map((period) => h('div', {}, period)))],
  h('dt', {}, schedule.length ? 'At other times' : 'At all times'), h('dd', {}, !limit || /^\s*(none|off|unlimited)\s*$/i.test(limit) ? 'no limit' : limit))

const incomplete = ({ peers, lost = [] }) => [
  peers.filter(({ missing }) => missing.buckets.length > 0).map(({ name, missing }) => part(`Missing changes from ${name}`,
    table(`Missing changes from ${name}`, INCOMPLETE, missing.buckets),
    h('p', { class: 'quiet' }, peers.length > 1 && 'These include changes that it passes on. Later changes may have come through another site. ',
      missing.is_truncated && 'This list is not complete. ', 'All other buckets are complete up to ', until(missing.complete_until), '.'))),
  lost.map(({ site, buckets }) => part(`Lost changes from the removed site ${site}`, table(`Lost changes from ${site}`, INCOMPLETE, buckets))),
].flat()

const ofSite = (report) => [
  tiles(report),
  unreadable(report),
  report.peers.filter((peer) => peer.problem).map(({ name, problem }) => h('p', { class: 'note bad' }, h('strong', {}, `${name}: `), problem)),
  part('Other sites', report.peers.length
    ? table('Other sites', PEERS, report.peers)
    : h('p', { class: 'note' }, 'There are no other sites. To add a cluster, create a token with ', h('code', {}, 'cairn site token'), '.')),
  incomplete(report),
  report.sharing_buckets?.length > 0 && h('p', { class: 'note' }, `The lag is unknown while these buckets are being shared: ${report.sharing_buckets.join(', ')}.`),
  report.local_buckets?.length > 0 && part('Local buckets', table('Local buckets', LOCAL, report.local_buckets)),
  report.shadowed_buckets.length > 0 && part('Shadowed buckets',
    h('p', { class: 'note warn' }, 'These buckets from other sites are not accessible here, because their names collide with a local bucket or a bucket of another owner. Delete one bucket of each colliding pair.'),
    table('Shadowed buckets', SHADOWED, report.shadowed_buckets)),
  report.restrictions?.length > 0 && part('Restricted by merges', table('Restricted by merges', RESTRICTED, report.restrictions)),
  part('Bandwidth', h('p', { class: 'quiet' }, 'The limit on inbound replication from all other sites, in bytes per second.'), limits(report.bandwidth)),
]

const alone = () => h('p', { class: 'note' }, 'Multi-site replication is not set up. Run ', h('code', {}, 'cairn site token'), ' to make this cluster the first site, or ',
  h('code', {}, 'cairn site join'), ' to join existing sites.')

export const open = async ({ main, signal }) => {
  const place = h('div', { class: 'stack' })
  const load = async () => {
    const report = await json('GET', '/v1/sites', undefined, signal)
    return [report.cut_off && h('p', { class: 'note warn' }, `Warning: ${report.cut_off}.`), report.state === 'alone' ? alone() : ofSite(report)]
  }
  show(main, h('h1', {}, 'Sites'), place)
  await live(place, load, { signal, isMonitor: true })()
}
