// The numbers of the replication rules of a bucket, and the versions that could not be copied.

import { json } from '../api.js'
import { ask, button, empty, h, show, sure, table, tell } from '../dom.js'
import { bytes, duration, moment, number, plural } from '../format.js'
import { live } from '../live.js'

const EVERY = 2_000
// The failures name keys and versions.
const LIST = 's3:ListBucketVersions'
const PASSES = { repair: 'Repair', existing: 'Existing objects', comparison: 'Comparison' }

const state = ({ enabled, problem, failures }) => {
  const [kind, text] = !enabled ? ['', 'disabled'] : problem ? ['warn', 'waiting'] : failures > 0 ? ['bad', 'with failures'] : ['good', 'enabled']
  return h('span', { class: `badge ${kind}` }, text)
}

const progress = (pass) => {
  const count = `${number(pass.versions)} of ${plural(pass.total_versions, 'version')}`
  const end = pass.ended ? `ended ${moment(pass.ended)}` : `estimated end ${pass.estimated_end ? moment(pass.estimated_end) : 'unknown'}`
  return h('div', { class: 'usage' }, h('span', {}, [count, `${bytes(pass.bytes)} of ${bytes(pass.total_bytes)}`, end].join(' · ')),
    !pass.ended && pass.total_versions > 0 && h('progress', { max: pass.total_versions, value: String(pass.versions), 'aria-label': count }))
}

const card = (rule) => {
  const facts = [
    ['Destination', rule.destination],
    ['Pending changes', rule.pending_changes === null ? 'unknown' : number(rule.pending_changes)],
    ['Pending bytes', rule.pending_bytes === null ? 'unknown' : bytes(rule.pending_bytes)],
    ['Lag', duration(rule.lag_seconds)],
    ['Failures', number(rule.failures)],
    ['Throughput', `${plural(rule.versions_per_second, 'version')} and ${bytes(rule.bytes_per_second)} per second`],
    ['Copied', `${plural(rule.copied_versions, 'version')}, ${bytes(rule.copied_bytes)}`],
    rule.skipped_versions > 0 && ['Skipped', plural(rule.skipped_versions, 'version')],
    rule.pass && [PASSES[rule.pass.purpose] ?? rule.pass.purpose, progress(rule.pass)],
  ]
  return h('div', { class: 'card rule' },
    h('div', { class: 'rule-head' }, h('h3', { class: 'wrap' }, rule.rule), state(rule)),
    rule.problem && h('p', { class: 'note warn' }, rule.problem),
    h('dl', { class: 'facts' }, facts.filter(Boolean).map(([name, value]) => [h('dt', {}, name), h('dd', {}, value)])))
}

const COLUMNS = [
  ['Object', (one) => [one.key, h('p', { class: 'small quiet' }, one.version_id)], 'name'],
  ['Rule', (one) => [one.rule, h('p', { class: 'small quiet' }, one.destination)], 'name'],
  ['Reason', (one) => `${one.code}: ${one.message}`, 'wrap'],
  ['Time', (one) => moment(one.time)],
]

// Shows the failures, a page at a time.
const failures = async (path, signal) => {
  const place = h('div', { class: 'stack', tabindex: '-1' })
  const draw = async (after) => {
    const page = await json('GET', `${path}/failures${after ? `?${new URLSearchParams({ after })}` : ''}`, undefined, signal)
    show(place, page.failures.length ? table('Failures', COLUMNS, page.failures) : empty(after ? 'There are no more failures.' : 'There are no failures.'),
      page.next && h('div', {}, button('Next page', () => draw(page.next))))
  }
  await draw()
  await ask({ title: 'Versions that failed to replicate', wide: true, confirm: '', content: place })
}

const open = async (place, bucket, { canWrite, may, signal }) => {
  const path = `/v1/buckets/${encodeURIComponent(bucket)}/replication`
  const retry = async () => {
    await json('POST', `${path}/retry`)
    tell('Retrying the failed versions.')
  }
  const copy = () => sure('Copy the existing objects?', 'Versions that existed before the rules were created will be replicated. Versions already in the destination are skipped.', 'Copy', async () => {
    await json('POST', `${path}/existing`)
    tell('Copying existing objects.')
  }, { danger: false })
  const load = async () => {
    const { rules } = await json('GET', path, undefined, signal)
    if (!rules.length) {
      return h('div', { class: 'card' }, empty('The bucket has no replication rules.', h('p', { class: 'quiet' }, 'Set rules from an S3 client with PutBucketReplication.')))
    }
    const hasFailures = rules.some((rule) => rule.failures > 0)
    return [rules.map(card), h('div', { class: 'actions' },
      hasFailures && may.has(LIST) && button('Show failures', () => failures(path, signal)),
      hasFailures && canWrite && button('Retry failures', retry),
      canWrite && button('Copy existing objects', copy))]
  }
  await live(place, load, { signal, every: EVERY, isMonitor: true })()
}

export default {
  name: 'replication',
  title: 'Replication',
  about: 'Rules copy new versions to other buckets, in this cluster or in other stores.',
  read: 's3:GetReplicationConfiguration',
  write: 's3:PutReplicationConfiguration',
  others: [LIST],
  open,
}
