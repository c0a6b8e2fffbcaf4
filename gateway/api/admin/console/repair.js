// How much protection the data has, the work that is left, and the room that cannot be used.

import { command, h, table, tile } from './dom.js'
import { bytes, duration, number, plural, time } from './format.js'

export const sentence = (text) => text[0].toUpperCase() + text.slice(1)

export const section = (title, ...content) => h('section', { class: 'stack tight' }, h('h2', {}, title), content)

// Sums up the data that lacks shards. `repair` has been counted.
export const missing = (repair) => {
  if (repair.lost_bytes) return tile('Lost data', bytes(repair.lost_bytes), 'upload the affected objects again', 'bad')
  const degraded = repair.protection.filter((data) => data.lacks_shards)
  if (!degraded.length) return tile('Degraded data', 'none', 'all data is healthy', 'good')
  const end = repair.waiting_bytes ? 'waiting for offline disks'
    : repair.repair_seconds_left === null ? 'no repair estimate yet' : `repair ends in about ${duration(repair.repair_seconds_left)}`
  const all = degraded.reduce((sum, data) => sum + data.bytes, 0)
  return tile('Degraded data', bytes(all), end, repair.least_spare > 0 ? 'warn' : 'bad')
}

const protection = (data) => {
  if (data.spare < 0) return h('span', { class: 'badge bad' }, data.lost ? 'lost' : 'unavailable')
  if (data.spare === 0 && data.spare_disks > 0) return h('span', { class: 'badge warn' }, `survives only the loss of ${plural(data.spare_disks, 'disk', 'disks')}`)
  if (!data.lacks_shards) return h('span', { class: 'badge good' }, data.spare ? `healthy, survives ${plural(data.spare, 'loss', 'losses')}` : 'healthy, no redundancy')
  return data.spare === 0 ? h('span', { class: 'badge bad' }, 'no redundancy left')
    : h('span', { class: 'badge warn' }, `degraded, survives ${plural(data.spare, 'more loss', 'more losses')}`)
}

const PROTECTION = [
  ['Redundancy', protection],
  ['Data', (data) => bytes(data.bytes), 'number'],
  ['Chunks', (data) => number(data.chunks), 'number'],
]

const awayColumns = (names) => [
  ['Offline disk', (disk) => [names[disk.disk] ?? disk.place ?? '–', h('div', { class: 'quiet small' }, h('code', {}, disk.disk))], 'name'],
  ['State', (disk) => (disk.lost ? 'lost' : `offline for ${duration(disk.away_seconds)}`)],
  ['Repair status', (disk) => h('span', { class: 'wrap' }, sentence(disk.explanation))],
]

const settings = ({ settings: { rate, deadline, begin_after_seconds: wait } }) => [
  rate ? `The rate is limited to ${bytes(rate)} per second.` : deadline ? `The deadline is ${time(deadline)}.` : 'The rate is not limited.',
  wait === null ? 'Offline disks are never rebuilt automatically.' : `A disk is rebuilt on other disks after it has been offline for ${duration(wait)}.`,
].join(' ')

// Describes repair and balancing.
export const work = ({ repair }, names) => repair && section('Repair and rebalancing',
  h('div', { class: 'card padded stack tight' },
    h('p', {}, repair.progress ? sentence(repair.progress) : repair.counting ? 'The chunks have not been counted yet.' : 'Nothing needs to be repaired or moved.'),
    repair.moving_slots + repair.planned_slots + repair.releasing_slots > 0 && h('p', { class: 'small' },
      `Slots: ${number(repair.moving_slots)} moving, ${number(repair.planned_slots)} planned, ${number(repair.releasing_slots)} waiting for cleanup`),
    repair.maintenance.map((node) => h('p', { class: 'small' }, `${node.address ?? `Node ${node.node}`} is in maintenance until ${time(node.until)}.`)),
    h('p', { class: 'quiet small' }, settings(repair))),
  repair.protection.length > 0 && table('Data redundancy', PROTECTION, repair.protection),
  repair.away.length > 0 && table('Offline disks', awayColumns(names), repair.away))

const UNUSABLE = [
  ['Reason', (room) => h('span', { class: 'wrap' }, sentence(room.explanation))],
  ['Space', (room) => bytes(room.bytes), 'number'],
]

const HOLDERS = [
  ['Holder', ({ title, advice, command: line }) => [sentence(title), advice && h('div', { class: 'quiet small' }, sentence(advice)), line && command(line)], 'name'],
  ['On disk', (holder) => bytes(holder.disk_bytes), 'number'],
  ['Object data', (holder) => bytes(holder.object_bytes), 'number'],
]

// Shows the report of `cairn admin space`.
export const space = ({ holders, notes }) =>
  section('What holds the space', table('Space', HOLDERS, holders), notes.map((note) => h('p', { class: 'quiet small' }, note)))

// Lists the room that cannot be used. Less than 1 % of the disks is not worth a line.
export const unusable = ({ capacity }) => {
  const rooms = capacity?.unusable.filter((room) => room.bytes >= capacity.disk_bytes / 100)
  return rooms?.length > 0 && section('Unusable space', table('Unusable space', UNUSABLE, rooms))
}
