import { json, unless } from '../api.js'
import { check, field, FieldError, h, select } from '../dom.js'
import { folderField } from '../forms.js'
import { all, one, text, write } from '../xml.js'
import { section } from './document.js'
import { rules } from './rules.js'

const EVENTS = [
  ['s3:ObjectCreated:*', 'written'], ['s3:ObjectRemoved:*', 'deleted'], ['s3:ObjectTagging:*', 'tagged'],
  ['s3:LifecycleExpiration:*', 'deleted by a lifecycle rule'],
]

const model = (root) => all(root, 'QueueConfiguration').map((rule) => {
  const filters = all(one(one(rule, 'Filter'), 'S3Key'), 'FilterRule')
  const filter = (name) => text(filters.find((filter) => text(filter, 'Name').toLowerCase() === name), 'Value')
  return {
    id: text(rule, 'Id'),
    target: text(rule, 'Queue'),
    events: all(rule, 'Event').map((event) => event.textContent),
    prefix: filter('prefix'),
    suffix: filter('suffix'),
  }
})

const source = (found) => {
  const QueueConfiguration = found.map((rule) => {
    const filters = [['prefix', rule.prefix], ['suffix', rule.suffix]].filter(([, value]) => value)
    const FilterRule = filters.map(([Name, Value]) => ({ Name, Value }))
    return {
      Id: rule.id || undefined,
      Queue: rule.target,
      Event: rule.events,
      Filter: FilterRule.length ? { S3Key: { FilterRule } } : undefined,
    }
  })
  return write('NotificationConfiguration', { QueueConfiguration })
}

// `targets` has the ARNs that can be chosen, if the user may see them.
const row = (targets) => (rule) => {
  const known = [...new Set([...targets, rule.target].filter(Boolean))]
  const target = select([['', 'Choose a target…'], ...known.map((arn) => [arn, arn])], rule.target, { required: true })
  const prefix = folderField(rule.prefix)
  const suffix = h('input', { value: rule.suffix, placeholder: 'any' })
  const others = rule.events.filter((event) => !EVENTS.some(([known]) => known === event)).map((event) => [event, event])
  const events = [...EVENTS, ...others].map(([event, label]) => check(label, { value: event, checked: rule.events.includes(event) }))
  const element = h('div', { class: 'stack' },
    field('Target', target, known.length ? undefined : 'There are no targets yet. The cluster operator defines targets with --notify.'),
    h('fieldset', {}, h('legend', {}, 'Events: an object was'), h('div', { class: 'choices' }, events)),
    h('div', { class: 'pair' }, prefix.element, field('Suffix', suffix)))
  const read = () => {
    const boxes = events.map((event) => event.querySelector('input'))
    const chosen = boxes.filter((box) => box.checked).map((box) => box.value)
    if (!chosen.length) throw new FieldError(boxes[0], 'Choose at least one event.')
    return { id: rule.id, target: target.value, events: chosen, prefix: prefix.read(), suffix: suffix.value }
  }
  return { element, read }
}

const base = section({
  name: 'notifications',
  title: 'Notifications',
  about: 'Notify applications of new, changed and deleted objects.',
  read: 's3:GetBucketNotification',
  write: 's3:PutBucketNotification',
  query: 'notification',
  canRemove: false,
  model,
  source,
  form: (models, { targets }) => {
    const create = () => ({ id: '', target: '', events: ['s3:ObjectCreated:*'], prefix: '', suffix: '' })
    const form = rules({ models, create, row: row(targets), title: 'Notification', add: 'Add a notification', none: 'There are no notifications.' })
    return { element: form.element, source: () => source(form.read()) }
  },
})

export default {
  ...base,
  load: async (bucket, context) => {
    const found = context.canWrite && await unless(['AccessDenied'], json('GET', `/v1/buckets/${bucket}/notification-targets`))
    context.targets = found ? found.targets : []
    return base.load(bucket, context)
  },
}
