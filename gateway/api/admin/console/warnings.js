// Finds out what an operator has to do, and which command helps.

import { backupWarnings } from './backups.js'
import { bytes, duration } from './format.js'

const MINUTE = 60_000
// Writes stop when 5 % of a disk are left, unless the operator has chosen another number.
const LOW = 0.1

// Returns whether one process has the whole store.
export const isServer = ({ nodes }) => nodes.every((node) => !node.address)

export const lacksParity = ({ coding }) => Boolean(coding?.endsWith('+0'))

// Returns the address of a node, by which people know it.
export const nameOf = (nodes, id) => nodes.find((node) => node.id === id)?.address || id

const place = (disk, { nodes }) => {
  const name = disk.directory || disk.id
  return isServer({ nodes }) ? name : `${name} on ${nameOf(nodes, disk.node)}`
}

const ofDisk = (disk, cluster) => {
  if (disk.leaving === 'lost') return undefined
  if (disk.ready !== true) {
    const away = cluster.repair?.away.find((one) => one.disk === disk.id)
    const remedy = away ? `Now ${away.explanation}. If the disk has failed permanently, declare it lost.`
      : 'If the disk comes back, no action is needed. If it has failed permanently, declare it lost to rebuild its shards on other disks.'
    return {
      title: `Disk ${disk.ready === false && disk.condition === 'unresponsive' ? 'hung or slow' : 'failed or offline'}: ${place(disk, cluster)}`,
      text: `${disk.detail ?? 'Its node is not reporting on it.'} ${remedy}`,
      command: `cairn admin disk lost ${disk.id}`,
      isBad: true,
    }
  }
  if (disk.rollback === 'stale') {
    return {
      title: `Stale disk: ${place(disk, cluster)}`,
      text: 'The disk has gone back in time, for example to a snapshot. It is being rechecked and repaired, and does not count as protection until then. No action is needed.',
      command: 'cairn admin repair',
    }
  }
  if (disk.total && disk.free / disk.total < LOW) {
    return {
      title: `Disk almost full: ${place(disk, cluster)}`,
      text: `${bytes(disk.free)} of ${bytes(disk.total)} free. Delete old objects and versions, or add ${isServer(cluster) ? 'a directory on another disk' : 'a machine, which joins with a token'}.`,
      command: isServer(cluster) ? 'cairn server DIR... NEW-DIR' : 'cairn token DIR --roles storage',
    }
  }
  if (disk.leaving === 'emptied') {
    return {
      title: `Disk drained and ready to be removed: ${place(disk, cluster)}`,
      text: 'All of its data is on other disks.',
      command: `cairn admin disk remove ${disk.id}`,
    }
  }
  return undefined
}

const ofNode = (node) => {
  if (!node.roles.includes('storage') || node.silent_ms === null || node.silent_ms < MINUTE) return undefined
  return {
    title: `Node offline: ${node.address || node.id}`,
    text: `The node has not responded for ${duration(node.silent_ms / 1000)}. Restart it or replace it.`,
    command: 'cairn health --node DIR',
    isBad: true,
  }
}

const FAULTS = {
  'shard-disk': 'Faulty disk',
  'metadata-disk': 'Faulty metadata disk',
  link: 'Broken link',
  clock: 'Wrong clock',
  resource: 'Exhausted resource',
  ldap: 'LDAP directory unusable',
  openid: 'Identity provider unusable',
  import: 'Import blocked',
}

const ofFault = (fault, cluster) => {
  const machine = isServer(cluster) ? '' : ` ${fault.kind === 'link' ? 'from' : 'on'} ${fault.address || fault.node}`
  return {
    title: `${FAULTS[fault.kind] ?? 'Faulty part'}${machine}: ${fault.part}`,
    text: `${fault.problem.charAt(0).toUpperCase()}${fault.problem.slice(1)}. ${fault.remedy}.`,
    isBad: true,
  }
}

// Returns the warnings, the urgent ones first. `clock` is the answer of /v1/clock.
export const warnings = (cluster, clock) => {
  const found = [...cluster.nodes.map(ofNode), ...cluster.disks.map((disk) => ofDisk(disk, cluster))].filter(Boolean)
  // A gateway of 0.2.0 behind the same load balancer reports no faults.
  found.unshift(...(cluster.faults ?? []).map((fault) => ofFault(fault, cluster)))
  if (cluster.repair?.lost_bytes) {
    found.unshift({
      title: `Data is lost: ${bytes(cluster.repair.lost_bytes)}`,
      text: 'Too many shards are damaged or missing, and waiting cannot help. List the affected objects with this command. Then upload them again, or delete them.',
      command: 'cairn admin lost',
      isBad: true,
    })
  }
  if (lacksParity(cluster)) {
    found.push({
      title: 'No redundancy: a disk failure will lose data',
      text: `The erasure-coding scheme ${cluster.coding} stores each byte only once. To protect the data, add directories on other disks or more machines, then set a scheme with parity. Existing data is re-encoded while the store stays online. With three disks, preview the change with this command.`,
      command: 'cairn admin coding set 2+1 --dry-run',
    })
  }
  found.push(...backupWarnings(cluster))
  if (clock.suspended) {
    found.push({
      title: 'The clock has jumped',
      text: clock.notice ?? 'Time-based deletions are suspended. If the clocks of all machines are correct, accept the new time.',
      command: 'cairn admin clock accept',
    })
  }
  if (cluster.site_warning) {
    found.push({
      title: 'Nothing is replicated to or from other sites',
      text: `${cluster.site_warning.charAt(0).toUpperCase()}${cluster.site_warning.slice(1)}.`,
      command: 'cairn site list',
      isBad: true,
    })
  }
  if (cluster.restore_unreleased) {
    found.push({
      title: 'This store was restored from a backup and is not released',
      text: 'It serves clients, but contacts no site, witness or target, and runs no job, lifecycle rule, scheduled deletion or backup. Release it only if the original store is gone for good. This command shows what would start.',
      command: 'cairn backup release --dry-run',
    })
  }
  if (cluster.disks.some((disk) => disk.rollback === 'ahead')) {
    found.unshift({
      title: 'The metadata has gone back in time',
      text: 'The metadata is older than a disk, so later changes are missing. Garbage collection stays paused until you decide how to continue. This command says what to do.',
      command: 'cairn admin cluster',
      isBad: true,
    })
  } else if (cluster.frozen_since !== null) {
    found.push({
      title: 'Garbage collection is paused after a restore',
      text: 'Garbage collection resumes automatically once all disks have been checked. If a disk is permanently gone, declare it lost.',
      command: 'cairn admin cluster',
    })
  }
  if (cluster.mark?.discrepancies) {
    found.push({
      title: 'The metadata audit found discrepancies',
      text: `${cluster.mark.discrepancies} rows are inconsistent. Nothing was changed. Please report this as a bug, with the error lines from the log of the metadata leader.`,
      isBad: true,
    })
  }
  return found.sort((one, other) => Number(other.isBad ?? false) - Number(one.isBad ?? false))
}
