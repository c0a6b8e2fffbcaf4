// The state of the cluster: what needs attention, the load, nodes and disks.

import { json } from './api.js'
import { backups } from './backups.js'
import { chart } from './charts.js'
import { command, h, refresh, show, table, tile } from './dom.js'
import { bytes, duration, number, plural } from './format.js'
import { missing, sentence, unusable, work } from './repair.js'

const EVERY = 5_000

// Returns whether one process has the whole store.
const isServer = ({ nodes }) => nodes.every((node) => !node.address)

// Returns the address of a node, by which people know it.
const nameOf = (nodes, id) => nodes.find((node) => node.id === id)?.address || id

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

// The last report of such a disk is outdated, because its node has just stopped responding.
const isUnreachable = (tolerance, disk) => tolerance?.unreachable_nodes?.includes(disk.node)

const tiles = (cluster, load) => {
  const ready = cluster.disks.filter((disk) => disk.ready && !isUnreachable(cluster.tolerance, disk)).length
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

const warning = ({ title, text, command: line, severity }) =>
  h('li', { class: severity === 'critical' ? 'note bad' : 'note warn' }, h('p', {}, h('strong', {}, title)), text && h('p', {}, text), line && command(line))

const version = ({ build }) => {
  if (!build.version) return build.state === 'away' ? 'unknown: the process is offline' : '–'
  return [build.version, h('div', { class: 'quiet small' }, build.commit ? h('code', {}, build.commit) : 'unknown commit')]
}

const NODES = [
  ['Node', (node) => [node.address || 'no address', h('div', { class: 'quiet small' }, h('code', {}, node.id))], 'name'],
  ['Zone', (node) => node.zone || '–'],
  ['Roles', (node) => node.roles.join(', ')],
  ['Metadata', (node) => (node.leads ? h('span', { class: 'badge good' }, 'leader') : node.votes ? 'voter' : '–')],
  ['Version', version],
  ['Last report', (node) => (node.silent_ms === null ? '–' : `${duration(node.silent_ms / 1000)} ago`), 'number'],
]

const state = (disk, tolerance) => {
  if (isUnreachable(tolerance, disk)) return h('span', { class: 'badge bad' }, 'not responding')
  if (disk.leaving) return h('span', { class: 'badge warn' }, disk.leaving)
  if (disk.ready === false && disk.condition === 'unresponsive') return h('span', { class: 'badge bad' }, 'unresponsive')
  return disk.ready ? h('span', { class: 'badge good' }, 'ready') : h('span', { class: 'badge bad' }, disk.ready === false ? 'failed' : 'offline')
}

// A server has all disks itself, so its table does not name a node.
const disksOf = ({ nodes, tolerance }) => [
  ['Disk', (disk) => [disk.directory ?? '–', h('div', { class: 'quiet small' }, h('code', {}, disk.id))], 'name'],
  !isServer({ nodes }) && ['Node', (disk) => nameOf(nodes, disk.node)],
  ['State', (disk) => state(disk, tolerance)],
  ['Partitions', (disk) => number(disk.partitions), 'number'],
  ['Used', (disk) => {
    if (!disk.total) return '–'
    const used = `${bytes(disk.total - disk.free)} of ${bytes(disk.total)}`
    return h('div', { class: 'usage' }, used, h('progress', { max: disk.total, value: String(disk.total - disk.free), 'aria-label': used }))
  }],
].filter(Boolean)

// Draws the load of this gateway. A sample has what happened since the one before it.
const drawLoad = (charts, { samples }) => {
  const seconds = samples.map((sample, index) => (index ? (new Date(sample.time) - new Date(samples[index - 1].time)) / 1000 : null))
  const rate = (name) => samples.map((sample, index) => (seconds[index] ? sample[name] / seconds[index] : null)).slice(1)
  const times = samples.slice(1).map((sample) => sample.time)
  const millis = (name) => samples.slice(1).map((sample) => (sample[name] === null ? null : sample[name] / 1000))
  charts.requests.draw(times, [['', rate('requests')], ['errors', rate('errors')]])
  charts.latency.draw(times, [['p50', millis('median_us')], ['p99', millis('p99_us')]])
  charts.bytes.draw(times, [['in', rate('received')], ['out', rate('sent')]])
}

export const open = async ({ main, signal }) => {
  const charts = {
    requests: chart('Requests per second', (value) => value.toLocaleString(undefined, { maximumFractionDigits: 1 })),
    latency: chart('Latency', (value) => `${value.toLocaleString(undefined, { maximumFractionDigits: value < 10 ? 1 : 0 })} ms`),
    bytes: chart('Object bytes per second', bytes),
  }
  const [attention, summary, nodes, disks] = [
    h('ul', { class: 'stack tight', 'aria-label': 'Warnings' }), h('div', { class: 'stack' }), h('section', { class: 'stack tight' }), h('div'),
  ]
  const targets = h('section', { class: 'stack tight' })
  const draw = async () => {
    const paths = ['/v1/status', '/v1/load']
    const [{ problems, overview: cluster }, load] = await Promise.all(paths.map((path) => json('GET', path, undefined, signal)))
    refresh(attention, problems.map(warning)).hidden = !attention.children.length
    show(summary, survival(cluster), tiles(cluster, load), work(cluster), unusable(cluster))
    show(nodes, !isServer(cluster) && [h('h2', {}, 'Nodes'), table('Nodes', NODES, cluster.nodes)])
    show(disks, table('Disks', disksOf(cluster), cluster.disks))
    show(targets, backups(cluster))
    drawLoad(charts, load)
  }
  show(main, h('h1', {}, 'Cluster'), attention, summary,
    h('section', { class: 'stack tight' }, h('h2', {}, 'Load on this gateway in the last hour'),
      h('div', { class: 'charts' }, Object.values(charts).map((one) => one.element))),
    h('section', { class: 'stack tight' }, h('h2', {}, 'Disks'), disks), nodes, targets)
  await draw()
  // The commands in the warnings can be selected, so they stay while the user reads them.
  const timer = setInterval(() => String(getSelection()) || draw().catch(() => undefined), EVERY)
  signal.addEventListener('abort', () => clearInterval(timer))
}
