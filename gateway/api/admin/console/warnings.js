// Finds out what an operator has to do, and which command helps.

import { bytes, duration } from './format.js'

const MINUTE = 60_000
// Writes stop when 5 % of a disk are left, unless the operator has chosen another number.
const LOW = 0.1

// Returns whether one process has the whole store.
export const isServer = ({ nodes }) => nodes.every((node) => !node.address)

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
    const remedy = away ? `Now ${away.explanation}. If it is gone for good, declare it lost.`
      : 'If it comes back, do nothing. If it is gone for good, declare it lost: its shards are then rebuilt elsewhere.'
    return {
      title: `A disk does not work: ${place(disk, cluster)}`,
      text: `${disk.detail ?? 'Its node does not report it.'} ${remedy}`,
      command: `cairn admin disk lost ${disk.id}`,
      isBad: true,
    }
  }
  if (disk.total && disk.free / disk.total < LOW) {
    return {
      title: `A disk is almost full: ${place(disk, cluster)}`,
      text: `${bytes(disk.free)} of ${bytes(disk.total)} are free. Delete old objects and versions, or add ${isServer(cluster) ? 'a directory on another disk' : 'a machine, which joins with a token'}.`,
      command: isServer(cluster) ? 'cairn server DIR... NEW-DIR' : 'cairn token DIR --roles storage',
    }
  }
  if (disk.leaving === 'emptied') {
    return {
      title: `A disk is empty and can be removed: ${place(disk, cluster)}`,
      text: 'All of its data is on other disks.',
      command: `cairn admin disk remove ${disk.id}`,
    }
  }
  return undefined
}

const ofNode = (node) => {
  if (!node.roles.includes('storage') || node.silent_ms === null || node.silent_ms < MINUTE) return undefined
  return {
    title: `A machine does not answer: ${node.address || node.id}`,
    text: `The cluster has not heard from it for ${duration(node.silent_ms / 1000)}. Start it again, or replace it.`,
    command: 'cairn health --node DIR',
    isBad: true,
  }
}

// Returns the warnings, the urgent ones first. `clock` is the answer of /v1/clock.
export const warnings = (cluster, clock) => {
  const found = [...cluster.nodes.map(ofNode), ...cluster.disks.map((disk) => ofDisk(disk, cluster))].filter(Boolean)
  if (cluster.coding?.endsWith('+0')) {
    found.push({
      title: 'The loss of a disk is a loss of data',
      text: `The store was founded with the coding ${cluster.coding}, which keeps each byte only once. For data that matters, found a store with at least three directories on different disks, and copy the buckets to it.`,
    })
  }
  if (clock.suspended) {
    found.push({
      title: 'The clock has jumped',
      text: clock.notice ?? 'Deletions that depend on time are suspended. If the clocks of all machines are right, accept the time.',
      command: 'cairn admin clock accept',
    })
  }
  if (cluster.frozen_since !== null) {
    found.push({
      title: 'Nothing is deleted after the restore from a backup',
      text: 'Deletion goes on by itself when all disks have been checked. Declare disks lost that are gone.',
      command: 'cairn admin cluster',
    })
  }
  if (cluster.mark?.discrepancies) {
    found.push({
      title: 'The audit of the metadata found wrong counts',
      text: `${cluster.mark.discrepancies} rows do not agree. Nothing was changed. Report it with the error lines in the log of the leader.`,
      isBad: true,
    })
  }
  return found.sort((one, other) => Number(other.isBad ?? false) - Number(one.isBad ?? false))
}
