import { check, field, FieldError, h } from '../dom.js'
import { countInput, folderField } from '../forms.js'
import { all, isSame, one, parse, text, write } from '../xml.js'
import { count, section } from './document.js'
import { rules } from './rules.js'

const digits = (element, name) => text(element, name) || undefined

const model = (root) => all(root, 'Rule').map((rule) => {
  const old = one(rule, 'NoncurrentVersionExpiration')
  const expiration = one(rule, 'Expiration')
  const transition = one(rule, 'Transition')
  return {
    id: text(rule, 'ID'),
    isEnabled: text(rule, 'Status') !== 'Disabled',
    prefix: text(one(rule, 'Filter') ?? rule, 'Prefix'),
    hasPrefix: Boolean(one(one(rule, 'Filter'), 'Prefix')),
    days: digits(expiration, 'Days'),
    markers: text(expiration, 'ExpiredObjectDeleteMarker') === 'true',
    moveDays: digits(transition, 'Days'),
    moveClass: text(transition, 'StorageClass'),
    oldDays: digits(old, 'NoncurrentDays'),
    kept: digits(old, 'NewerNoncurrentVersions'),
    uploads: digits(one(rule, 'AbortIncompleteMultipartUpload'), 'DaysAfterInitiation'),
  }
})

const source = (found) => {
  const Rule = found.map((rule) => ({
    ID: rule.id || undefined,
    Filter: { Prefix: rule.prefix || rule.hasPrefix ? rule.prefix : undefined },
    Status: rule.isEnabled ? 'Enabled' : 'Disabled',
    Transition: rule.moveClass ? { Days: rule.moveDays, StorageClass: rule.moveClass } : undefined,
    Expiration: rule.days ? { Days: rule.days } : rule.markers ? { ExpiredObjectDeleteMarker: 'true' } : undefined,
    NoncurrentVersionExpiration: rule.oldDays || rule.kept ? { NewerNoncurrentVersions: rule.kept, NoncurrentDays: rule.oldDays } : undefined,
    AbortIncompleteMultipartUpload: rule.uploads ? { DaysAfterInitiation: rule.uploads } : undefined,
  }))
  return Rule.length ? write('LifecycleConfiguration', { Rule }) : ''
}

const row = (rule) => {
  const days = (value) => countInput(value, { placeholder: 'never' })
  const id = h('input', { value: rule.id, maxlength: '255' })
  const prefix = folderField(rule.prefix)
  const [expire, old, uploads] = [rule.days, rule.oldDays, rule.uploads].map(days)
  const moveDays = countInput(rule.moveDays, { mayBeZero: true, placeholder: 'never' })
  const moveClass = h('input', { value: rule.moveClass, placeholder: 'for example STANDARD_IA', spellcheck: 'false' })
  const kept = countInput(rule.kept, { mayBeZero: true, placeholder: 'none' })
  const enabled = check('Enabled', { checked: rule.isEnabled })
  const markers = check('Remove expired delete markers', { checked: rule.markers })
  const element = h('div', { class: 'stack' },
    h('div', { class: 'pair' }, field('Rule name', id), prefix.element),
    h('div', { class: 'pair' }, field('Delete objects after (days)', expire), field('Abort incomplete uploads after (days)', uploads)),
    h('div', { class: 'pair' }, field('Transition after (days)', moveDays), field('To storage class', moveClass)),
    h('div', { class: 'pair' }, field('Delete noncurrent versions after (days)', old), field('Noncurrent versions to keep', kept, 'If no days are set, all further versions are deleted.')),
    markers, enabled)
  const isChecked = (box) => box.querySelector('input').checked
  const read = () => {
    const found = {
      ...rule, id: id.value, prefix: prefix.read(), isEnabled: isChecked(enabled), markers: isChecked(markers), days: count(expire),
      moveDays: count(moveDays), moveClass: moveClass.value.trim(),
      oldDays: count(old), kept: count(kept), uploads: count(uploads),
    }
    if (found.moveDays && !found.moveClass) throw new FieldError(moveClass, 'Enter the storage class for the transition.')
    if (found.moveClass && !found.moveDays) throw new FieldError(moveDays, 'Enter the number of days before the transition.')
    if (found.days && found.markers) throw new FieldError(markers.querySelector('input'), 'A rule that deletes objects cannot have this option. Add a second rule.')
    return found
  }
  return { element, read }
}

// Describes what the new and changed rules delete.
const warning = (document, stored) => {
  const before = stored ? all(parse(stored), 'Rule') : []
  const changed = all(parse(document), 'Rule').filter((rule) => text(rule, 'Status') === 'Enabled' && !before.some((old) => isSame(old, rule)))
  const losses = changed.flatMap((rule) => {
    const prefix = rule.querySelector('Prefix')?.textContent
    const place = prefix ? `whose names begin with "${prefix}"` : 'in the whole bucket'
    const filter = rule.querySelector('Tag, ObjectSizeGreaterThan, ObjectSizeLessThan') ? ' that match the filter' : ''
    return [rule.querySelector('Expiration > :is(Days, Date)') && 'objects', one(rule, 'NoncurrentVersionExpiration') && 'noncurrent versions']
      .filter(Boolean).map((what) => `${what} ${place}${filter}`)
  })
  return losses.length > 0 && `The rules will delete ${losses.join(', and ')}. They also apply to existing objects, and their deletions cannot be undone.`
}

export default section({
  name: 'lifecycle',
  title: 'Lifecycle rules',
  about: 'Rules delete objects, noncurrent versions and incomplete uploads after a number of days.',
  read: 's3:GetLifecycleConfiguration',
  write: 's3:PutLifecycleConfiguration',
  query: 'lifecycle',
  none: ['NoSuchLifecycleConfiguration'],
  keptHeaders: ['x-amz-transition-default-minimum-object-size'],
  model,
  source,
  warning,
  form: (models) => {
    const create = () => ({ id: '', prefix: '', isEnabled: true, markers: false })
    const form = rules({ models, create, row, title: 'Rule', add: 'Add a rule', none: 'There are no rules. Objects are kept until they are deleted.' })
    return { element: form.element, source: () => source(form.read()) }
  },
})
