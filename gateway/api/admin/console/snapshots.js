// The snapshots of a bucket, and their schedules.

import { allowed, json } from './api.js'
import { mayRunJobs } from './bulk.js'
import { ask, button, empty, field, FieldError, h, show, sure, table, tell } from './dom.js'
import { address } from './folders.js'
import { bytes, exactTime, number, plural, time } from './format.js'
import { live } from './live.js'
import { countInput, folderField, requireUnchanged } from './forms.js'
import { restoreWithJob } from './restores.js'

const STATES = {
  complete: { kind: 'good' },
  unconfirmed: { kind: 'warn', hint: 'Not all sites have confirmed this snapshot yet.' },
  arriving: { kind: 'warn', hint: 'Its versions are still being replicated from another site.', isUnreadable: true },
  incomplete: { kind: 'bad', hint: 'Another site has deleted some of its versions.' },
  shadowed: { kind: '', hint: 'Another snapshot has this name at this site.', isUnreadable: true },
}
// The differences that a dialog shows, and the requests with which it looks for them.
const DIFFERENCES_MAX = 500
const PAGES_MAX = 200
const DEFAULT_SCHEDULE = 'default'
const UNITS = [{ name: 'day', seconds: 86_400 }, { name: 'hour', seconds: 3_600 }, { name: 'minute', seconds: 60 }]

const textInput = (attributes) => h('input', { required: true, spellcheck: 'false', autocapitalize: 'off', autocomplete: 'off', ...attributes })

// Returns a period as it is typed, and in words.
const period = (seconds) => {
  const unit = UNITS.find((one) => seconds % one.seconds === 0)
  const count = seconds / unit.seconds
  return { typed: `${count}${unit.name[0]}`, words: count === 1 ? unit.name : plural(count, unit.name) }
}

const badge = ({ state }) => {
  const { kind, hint } = STATES[state]
  return [h('span', { class: `badge ${kind}` }, state), hint && h('div', { class: 'quiet small wrap' }, hint)]
}

const warning = ({ state }) => state === 'incomplete' && h('p', { class: 'note warn' }, STATES.incomplete.hint)

class SnapshotPage {
  constructor({ session, signal }, bucket, may) {
    Object.assign(this, { session, signal, bucket, may })
    this.path = `/v1/buckets/${encodeURIComponent(bucket)}`
    this.place = h('div', { class: 'stack', tabindex: '-1' })
    this.draw = live(this.place, () => this.content(), { signal })
  }

  pathOf(name) {
    return `${this.path}/snapshots/${encodeURIComponent(name)}`
  }

  async change(method, path, document) {
    await json(method, path, document)
    await this.draw()
  }

  create() {
    const name = textInput({ placeholder: 'before-upgrade' })
    return ask({
      title: 'Create a snapshot',
      confirm: 'Create',
      content: field('Name', name, 'Lower-case letters and digits, with single hyphens or dots between them.'),
      submit: () => this.change('PUT', this.pathOf(name.value.trim())),
    })
  }

  remove({ name }) {
    const text = 'This cannot be undone. The versions in the snapshot stay in the bucket, but are no longer protected from clients and lifecycle rules.'
    return sure(`Delete the snapshot ${name}?`, text, 'Delete', () => this.change('DELETE', this.pathOf(name)))
  }

  async compare({ name }) {
    const keys = []
    let after = ''
    for (let pages = 0; after !== null && keys.length < DIFFERENCES_MAX && pages < PAGES_MAX; pages += 1) {
      const page = await json('GET', `${this.pathOf(name)}/diff?after=${encodeURIComponent(after)}`, undefined, this.signal)
      keys.push(...page.keys)
      after = page.next
    }
    const columns = [
      ['Object', (one) => one.key, 'wrap'],
      ['Change', (one) => one.change],
      ['Size then', (one) => bytes(one.from?.size), 'number'],
      ['Size now', (one) => bytes(one.to?.size), 'number'],
    ]
    const isPart = after !== null || keys.length > DIFFERENCES_MAX
    const content = [
      isPart && h('p', { class: 'note' }, 'Only the first objects were compared. For a full comparison, run ', h('code', {}, `cairn snapshot diff ${this.bucket} ${name}`)),
      keys.length ? table('Differences', columns, keys.slice(0, DIFFERENCES_MAX)) : empty('No differences were found.'),
    ]
    await ask({ title: `Changes since ${name}`, wide: true, confirm: '', content })
  }

  restore(snapshot) {
    const folder = folderField()
    const text = 'Objects are restored to their state in the snapshot. Existing versions are kept until a lifecycle rule expires them.'
    return restoreWithJob({
      title: `Restore ${snapshot.name}?`,
      content: [h('p', {}, text), warning(snapshot), folder.element],
      specification: () => ({ objects: { bucket: this.bucket, prefix: folder.read() }, snapshot: snapshot.name }),
    })
  }

  fork(snapshot) {
    const to = textInput({ value: `${this.bucket}-${snapshot.name}` })
    return ask({
      title: `Fork ${snapshot.name}`,
      confirm: 'Fork',
      content: [warning(snapshot), field('New bucket', to, 'The new bucket shares its data with the snapshot, and can be changed independently.')],
      submit: async () => {
        const job = await json('POST', `${this.pathOf(snapshot.name)}/fork`, { to: to.value.trim() })
        tell(`Job ${job.name} is filling the new bucket. You can close this page.`)
        if (job.warning) tell(job.warning, 'bad')
      },
    })
  }

  schedulePath(name) {
    return `${this.path}/snapshot-schedules/${encodeURIComponent(name)}`
  }

  // Changes a schedule, or adds one.
  editSchedule(schedule) {
    const isTaken = (wanted) => this.schedules.some((one) => one.name === wanted)
    const name = textInput({ value: schedule?.name ?? (isTaken(DEFAULT_SCHEDULE) ? '' : DEFAULT_SCHEDULE), placeholder: 'weekly' })
    const every = textInput({ value: schedule ? period(schedule.every_seconds).typed : '1d' })
    const keep = countInput(schedule?.keep ?? 7, { required: true })
    const own = this.snapshots.filter((one) => schedule && one.schedule === schedule.name).length
    const loss = h('p', { class: 'note warn', role: 'status', hidden: true })
    keep.addEventListener('input', () => {
      const excess = keep.validity.valid ? own - Number(keep.value) : 0
      show(loss, `Unless you change the period too, ${plural(excess, 'snapshot')} of this schedule will be deleted.`).hidden = excess <= 0
    })
    const submit = async () => {
      // The page may be older than a schedule that somebody else has added.
      await this.draw()
      if (!schedule && isTaken(name.value.trim())) throw new FieldError(name, 'A schedule with this name already exists.')
      const settings = (one) => [one?.every_seconds, one?.keep]
      await requireUnchanged(settings(schedule), () => settings(this.schedules.find((one) => one.name === schedule?.name)))
      const changed = await json('PUT', this.schedulePath(name.value.trim()), { every: every.value, keep: keep.value, force: !loss.hidden })
      await this.draw()
      if (changed.deleted_snapshots?.length) tell(`${plural(changed.deleted_snapshots.length, 'snapshot')} deleted`)
      if (changed.earlier_snapshots) tell(`Kept until you delete them: ${plural(changed.earlier_snapshots, 'snapshot')} from before this change`)
    }
    return ask({
      title: schedule ? `Schedule ${schedule.name}` : 'Add a schedule',
      content: [
        !schedule && field('Name', name),
        field('Every', every, 'For example 15m, 1h or 7d.'),
        field('Keep the last', keep, 'A schedule deletes only its own snapshots.'),
        loss,
      ],
      submit,
    })
  }

  scheduleList() {
    const mayChange = this.may.has('cairn:CreateSnapshot') && this.may.has('cairn:DeleteSnapshot')
    const remove = ({ name }) =>
      sure(`Remove the schedule ${name}?`, 'Its snapshots are kept until you delete them.', 'Remove', () => this.change('DELETE', this.schedulePath(name)))
    const columns = [
      ['Schedule', (one) => one.name, 'name'],
      ['Every', (one) => period(one.every_seconds).words],
      ['Keeps', (one) => plural(one.keep, 'snapshot')],
      ['Next', (one) => [time(one.next), one.problem && h('div', { class: 'small bad wrap', role: 'alert' }, `The last attempt failed: ${one.problem}`)]],
      mayChange && ['Actions', (one) => h('div', { class: 'actions' },
        button('Change', () => this.editSchedule(one), { kind: 'plain' }), button('Remove', () => remove(one), { kind: 'plain danger' })), 'number'],
    ].filter(Boolean)
    return [
      this.schedules.length > 0 && table('Schedules', columns, this.schedules),
      h('div', { class: 'actions' }, !this.schedules.length && h('span', { class: 'quiet' }, 'The bucket has no schedule.'),
        mayChange && button('Add a schedule', () => this.editSchedule(), { picture: 'clock' })),
    ]
  }

  actions(snapshot) {
    const { session, may } = this
    const maySubmit = mayRunJobs(session)
    return h('div', { class: 'actions' },
      !STATES[snapshot.state].isUnreadable && [
        button('Compare', () => this.compare(snapshot), { kind: 'plain' }),
        maySubmit && button('Restore', () => this.restore(snapshot), { kind: 'plain' }),
        maySubmit && session.allowed.newBuckets && button('Fork', () => this.fork(snapshot), { kind: 'plain' }),
      ],
      snapshot.state !== 'shadowed' && may.has('cairn:DeleteSnapshot') && button('Delete', () => this.remove(snapshot), { kind: 'plain danger' }))
  }

  async content() {
    const { snapshots, schedules } = await json('GET', `${this.path}/snapshots`, undefined, this.signal)
    Object.assign(this, { snapshots, schedules })
    const name = (one) => (STATES[one.state].isUnreadable
      ? one.name
      : [h('a', { href: address(one.alias) }, one.name), h('div', { class: 'quiet small' }, `s3://${one.alias}`)])
    const columns = [
      ['Name', name, 'name'],
      ['Created', (one) => [exactTime(one.created), one.schedule && h('div', { class: 'quiet small' }, `by the schedule ${one.schedule}`)]],
      ['Objects', (one) => number(one.objects), 'number'],
      ['State', badge],
      ['Actions', (one) => this.actions(one), 'number'],
    ]
    const none = h('div', { class: 'card' }, empty('There are no snapshots. A snapshot preserves the current state of a versioned bucket.'))
    return [this.scheduleList(), snapshots.length ? table('Snapshots', columns, snapshots.reverse()) : none]
  }
}

export const open = async (opened) => {
  const bucket = opened.parameters.get('bucket')
  const may = await allowed(['cairn:CreateSnapshot', 'cairn:DeleteSnapshot'], { bucket })
  const page = new SnapshotPage(opened, bucket, may)
  const crumbs = h('nav', { 'aria-label': 'Path' }, h('ol', { class: 'crumbs' },
    h('li', {}, h('a', { href: '#/buckets' }, 'Buckets')),
    h('li', {}, h('a', { href: address(bucket) }, bucket)),
    h('li', {}, h('h1', {}, 'Snapshots'))))
  const create = may.has('cairn:CreateSnapshot') && button('Create a snapshot', () => page.create(), { kind: 'main', picture: 'snapshots' })
  show(opened.main, h('div', { class: 'head' }, crumbs, create), page.place)
  await page.draw()
}
