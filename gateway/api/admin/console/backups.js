// The complete backups on the page of the cluster.

import { command, h, table } from './dom.js'
import { bytes, duration, number, time } from './format.js'

const doing = ({ status, details }) => {
  if (status !== 'running') return status
  if (details.phase === 'rows') return `copying metadata: ${number(details.rows)} rows`
  if (details.phase === 'chunks') return `copying data: ${bytes(details.chunks.done_bytes)} of ${bytes(details.chunks.total_bytes)}`
  return details.phase
}

const state = ({ running, failure, overdue, last_backup: last }) => {
  if (running) {
    const notes = [running.hold_seconds !== null && `has delayed deletions for ${duration(running.hold_seconds)}`, running.problem]
    return [doing(running), notes.filter(Boolean).map((note) => h('div', { class: 'quiet small wrap' }, note))]
  }
  if (failure || overdue) return h('span', { class: 'badge bad' }, failure ? 'failed' : 'overdue')
  return last ? h('span', { class: 'badge good' }, 'ok') : '–'
}

const schedule = ({ schedule: plan }) => {
  if (!plan) return 'none'
  return [`every ${duration(plan.every_seconds)}, keep ${number(plan.keep)}`, plan.next && h('div', { class: 'quiet small' }, `next: ${time(plan.next)}`)]
}

const COLUMNS = [
  ['Target', (one) => one.target, 'name'],
  ['Last good backup', (one) => (one.last_backup ? `${duration(one.age_seconds)} ago` : 'none')],
  ['Schedule', schedule],
  ['State', state],
]

// Returns the content of the section. A gateway of 0.2.0 behind the same load balancer reports no backups.
export const backups = (cluster) => {
  if (!cluster.backups) return undefined
  const { targets } = cluster.backups
  const none = () => [h('p', {}, 'This store has no complete backup.'), command('cairn backup schedule TARGET --every 1d --keep 7')]
  return [h('h2', {}, 'Backups'), targets.length ? table('Backups', COLUMNS, targets) : none()]
}
