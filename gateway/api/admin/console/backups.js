// The complete backups on the page of the cluster.

import { command, h, table } from './dom.js'
import { bytes, duration, number, time } from './format.js'
import { section } from './repair.js'

const doing = ({ status, details }) => {
  if (status !== 'running') return status
  if (details.phase === 'rows') return `copying metadata: ${number(details.rows)} rows`
  if (details.phase === 'chunks') return `copying data: ${bytes(details.chunks.done_bytes)} of ${bytes(details.chunks.total_bytes)}`
  return details.phase
}

const state = ({ running, failure, overdue, last_backup: last, ...target }) => {
  if (running) {
    const notes = [running.hold_seconds !== null && `has delayed deletions for ${duration(running.hold_seconds)}`, running.problem]
    return [doing(running), notes.filter(Boolean).map((note) => h('div', { class: 'quiet small wrap' }, note))]
  }
  if (failure || overdue) return h('span', { class: 'badge bad' }, failure ? 'failed' : 'overdue')
  if (target.damaged_backups) return h('span', { class: 'badge warn' }, `${number(target.damaged_backups)} damaged`)
  if (target.maintenance_failure || target.warning) return h('span', { class: 'badge warn' }, 'warning')
  if (last?.importing_buckets) return h('span', { class: 'badge warn' }, 'incomplete')
  if (target.uncopied_key) return h('span', { class: 'badge warn' }, 'key not copied')
  return last && target.schedule ? h('span', { class: 'badge good' }, 'ok') : undefined
}

// Only a schedule makes the server look at a target again, so the backups may be gone.
const unchecked = (target) => !target.schedule && !target.running && h('span', { class: 'badge' }, 'not checked')

const schedule = ({ schedule: plan }) => {
  if (!plan) return 'none'
  const rules = [[plan.keep, ''], [plan.keep_daily, ' daily'], [plan.keep_weekly, ' weekly'], [plan.keep_monthly, ' monthly']]
  const kept = rules.filter(([count]) => count).map(([count, period]) => number(count) + period)
  const parts = [
    `every ${duration(plan.every_seconds)}`,
    plan.at && `at ${plan.at} UTC`,
    `keep ${kept.join(' + ') || 'all'}`,
    plan.verify_percent && `verify ${plan.verify_percent}%`,
    plan.lock_seconds && `lock for ${duration(plan.lock_seconds)}`,
  ]
  return [parts.filter(Boolean).join(', '), plan.next && h('div', { class: 'quiet small' }, `next: ${time(plan.next)}`)]
}

const COLUMNS = [
  ['Target', (one) => one.target, 'name'],
  ['Last good backup', (one) => (one.last_backup ? `${duration(one.age_seconds)} ago` : 'none')],
  ['Schedule', schedule],
  ['State', (one) => [state(one), ' ', unchecked(one)]],
]

// Returns the section. `backups` is null if their status cannot be read.
export const backups = (cluster) => {
  if (!cluster.backups || cluster.backups.unreleased) return undefined
  const { uncopied_key: key } = cluster.backups
  const targets = cluster.backups.targets.map((target) => ({ ...target, uncopied_key: key }))
  const none = () => [
    h('p', {}, 'This store has no complete backup.', key && ` First copy its master key, ${key.file}, to a file COPY on another disk.`),
    command(`cairn backup schedule TARGET --every 1d --keep 7${key ? ' --key-copy COPY' : ''}`),
  ]
  return section('Backups', targets.length ? table('Backups', COLUMNS, targets) : none())
}
