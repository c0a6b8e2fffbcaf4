// The state of the cluster: what needs attention, the load, nodes and disks.

import { json, operates } from './api.js'
import { backups } from './backups.js'
import { chart } from './charts.js'
import { problemList, stateBadge } from './diagnosis.js'
import { fail, h, show, table, tile } from './dom.js'
import { bytes, duration, number, plural } from './format.js'
import { live } from './live.js'
import { missing, section, sentence, space, unusable, work } from './repair.js'

// The report on the space reads a sample of the versions.
const SPACE_EVERY = 15_000

// Returns whether one process has the whole store.
const isServer = ({ nodes }) => nodes.every((node) => !node.address)

const isDegraded = (survival) => survival && survival.losses_now !== survival.losses

const repair = (cluster, load) => {
  if (cluster.repair && !cluster.repair.counting) return missing(cluster.repair)
  const owed = load.samples.at(-1)?.chunks_owed
  // The shards of a disk that is lost or away are not counted as chunks.
  if (!owed && isDegraded(cluster.survival)) return tile('Degraded data', 'some', 'see the warning on this page', 'warn')
  if (owed === undefined || owed === null) return tile('Degraded data', '–', 'not known yet')
  if (owed === 0) return tile('Degraded data', 'none', 'all data is healthy', 'good')
  const seconds = (new Date(load.repair_ends) - Date.now()) / 1000
  const left = load.repair_ends ? `repair ends in about ${duration(seconds)}` : 'no repair estimate yet'
  return tile('Degraded data', owed >= 10_000 ? 'over 10,000 chunks' : plural(owed, 'chunk'), left, 'warn')
}

// Returns the shards of the coding: those with data, and those that can be lost.
const shards = ({ coding }) => (coding ?? '').split('+').map(Number)

const room = ({ capacity, tolerance }) => {
  if (!capacity) return tile('Free space for objects', '–', 'not known yet')
  const all = `${capacity.estimated ? 'about ' : ''}${bytes(capacity.object_bytes)}`
  const warning = tolerance?.uploads === null ? '; uploads may fail now' : ''
  return tile('Free space for objects', bytes(capacity.free_bytes), `of ${all}; raw capacity ${bytes(capacity.disk_bytes)}${warning}`)
}

const tiles = (cluster, load, states) => {
  const ready = cluster.disks.filter((disk) => disk.ready && states[disk.id] !== 'not responding').length
  const all = cluster.disks.length
  const [, parity] = shards(cluster)
  return h('dl', { class: 'tiles' },
    room(cluster),
    tile('Disks', `${ready} of ${all}`, 'online', ready < all ? 'bad' : undefined),
    tile('Erasure coding', cluster.coding ?? '–', cluster.failure_domain && `across ${cluster.failure_domain}s`),
    parity === 0 && !(cluster.repair?.least_spare < 0) ? tile('Redundancy', 'none', 'a failed disk loses data', 'warn') : repair(cluster, load))
}

// Says what the store tolerates, in the words of `cairn status`. That is unknown before the store is founded.
const survival = ({ tolerance, survival: known }) => {
  if (!tolerance) return undefined
  const kind = tolerance.reads === null ? 'bad' : tolerance.reads === 0 || tolerance.degraded ? 'warn' : 'good'
  return h('section', { class: `card padded stack tight survival ${kind}`, 'aria-label': 'Fault tolerance' },
    h('p', {}, h('strong', {}, tolerance.summary)),
    tolerance.details.map((text) => h('p', {}, text)),
    known.advice ? h('p', { class: 'small' }, sentence(known.advice)) : undefined)
}

const version = ({ build }) => {
  if (!build.version) return build.state === 'away' ? 'unknown: the process is offline' : '–'
  return [build.version, h('div', { class: 'quiet small' }, build.commit ? h('code', {}, build.commit) : 'unknown commit')]
}

const nodeColumns = (states) => [
  ['Node', (node) => [node.address || 'no address', h('div', { class: 'quiet small' }, h('code', {}, node.id))], 'name'],
  ['State', (node) => stateBadge(states[node.id])],
  ['Zone', (node) => node.zone || '–'],
  ['Roles', (node) => node.roles.join(', ')],
  ['Metadata', (node) => (node.leads ? 'leader' : node.votes ? 'voter' : '–')],
  ['Version', version],
  ['Last report', (node) => (node.silent_ms === null ? '–' : `${duration(node.silent_ms / 1000)} ago`), 'number'],
]

// The report of a disk that is not ready has no valid sizes.
const diskColumns = (names, states) => [
  ['Disk', (disk) => [names[disk.id], h('div', { class: 'quiet small' }, h('code', {}, disk.id)),
    !disk.ready && disk.detail && h('div', { class: 'quiet small' }, sentence(disk.detail))], 'name'],
  ['State', (disk) => stateBadge(states[disk.id])],
  ['Partitions', (disk) => number(disk.partitions), 'number'],
  ['Used', (disk) => bytes(disk.used), 'number'],
  ['Free', (disk) => bytes(disk.ready ? disk.free : null), 'number'],
  ['Size', (disk) => bytes(disk.total || null), 'number'],
]

// Draws the load of this gateway. A sample has what happened since the one before it.
const loadCharts = ({ samples }) => {
  const seconds = samples.map((sample, index) => (index ? (new Date(sample.time) - new Date(samples[index - 1].time)) / 1000 : null))
  const rate = (name) => samples.map((sample, index) => (seconds[index] ? sample[name] / seconds[index] : null)).slice(1)
  const times = samples.slice(1).map((sample) => sample.time)
  const millis = (name) => samples.slice(1).map((sample) => (sample[name] === null ? null : sample[name] / 1000))
  const count = (value) => value.toLocaleString(undefined, { maximumFractionDigits: 1 })
  const latency = (value) => `${value.toLocaleString(undefined, { maximumFractionDigits: value < 10 ? 1 : 0 })} ms`
  return section('Load on this gateway in the last hour', h('div', { class: 'charts' },
    chart('Requests per second', count, times, [['', rate('requests')], ['errors', rate('errors')]]),
    chart('Latency', latency, times, [['p50', millis('median_us')], ['p99', millis('p99_us')]]),
    chart('Object bytes per second', bytes, times, [['in', rate('received')], ['out', rate('sent')]])))
}

const overview = async (session, signal) => {
  const depth = operates(session, 'ReadReplication') ? 'all' : 'cluster'
  const { problems, overview: cluster, names, states } = await json('GET', `/session?status=${depth}`, undefined, signal)
  // The frame shows the diagnosis of a server that has no quorum.
  if (!cluster) throw new Error('The server cannot read the state of the cluster.')
  const load = await json('GET', '/v1/load', undefined, signal)
  return [
    problemList(problems), survival(cluster), tiles(cluster, load, states), work(cluster, names), unusable(cluster), loadCharts(load),
    section('Disks', table('Disks', diskColumns(names, states), cluster.disks)),
    !isServer(cluster) && section('Nodes', table('Nodes', nodeColumns(states), cluster.nodes)),
    backups(cluster),
  ]
}

export const open = async ({ main, session, signal }) => {
  const [state, holders] = [h('div', { class: 'stack' }), h('div')]
  show(main, h('h1', {}, 'Cluster'), state, holders)
  await live(state, () => overview(session, signal), { signal, isMonitor: true })()
  if (!operates(session, 'ReadUsage')) return
  const report = async () => space(await json('GET', '/v1/space', undefined, signal))
  live(holders, report, { signal, every: SPACE_EVERY, isMonitor: true })().catch(fail)
}
