import { check, field, h } from '../dom.js'
import { all, one, text, write } from '../xml.js'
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
    Filter: { Prefix: rule.prefix },
    Status: rule.isEnabled ? 'Enabled' : 'Disabled',
    Transition: rule.moveClass && rule.moveDays !== undefined ? { Days: rule.moveDays, StorageClass: rule.moveClass } : undefined,
    Expiration: rule.days ? { Days: rule.days } : rule.markers ? { ExpiredObjectDeleteMarker: 'true' } : undefined,
    NoncurrentVersionExpiration: rule.oldDays || rule.kept ? { NewerNoncurrentVersions: rule.kept, NoncurrentDays: rule.oldDays } : undefined,
    AbortIncompleteMultipartUpload: rule.uploads ? { DaysAfterInitiation: rule.uploads } : undefined,
  }))
  return Rule.length ? write('LifecycleConfiguration', { Rule }) : ''
}

const row = (rule) => {
  const days = (value) => h('input', { type: 'number', min: '1', value, placeholder: 'never' })
  const id = h('input', { value: rule.id, maxlength: '255' })
  const prefix = h('input', { value: rule.prefix, placeholder: 'all objects' })
  const [expire, old, uploads] = [rule.days, rule.oldDays, rule.uploads].map(days)
  const moveDays = h('input', { type: 'number', min: '0', value: rule.moveDays, placeholder: 'never' })
  const moveClass = h('input', { value: rule.moveClass, placeholder: 'STANDARD_IA', spellcheck: 'false' })
  const kept = h('input', { type: 'number', min: '0', value: rule.kept, placeholder: 'none' })
  const enabled = check('Enabled', { checked: rule.isEnabled })
  const markers = check('Remove expired delete markers', { checked: rule.markers })
  const element = h('div', { class: 'stack' },
    h('div', { class: 'pair' }, field('Rule name', id), field('Prefix', prefix)),
    h('div', { class: 'pair' }, field('Delete objects after (days)', expire), field('Abort incomplete uploads after (days)', uploads)),
    h('div', { class: 'pair' }, field('Transition after (days)', moveDays), field('To storage class', moveClass)),
    h('div', { class: 'pair' }, field('Delete noncurrent versions after (days)', old), field('Noncurrent versions to keep', kept, 'If no days are set, all further versions are deleted.')),
    markers, enabled)
  const isChecked = (box) => box.querySelector('input').checked
  const read = () => ({
    id: id.value, prefix: prefix.value, isEnabled: isChecked(enabled), markers: isChecked(markers), days: count(expire),
    moveDays: count(moveDays), moveClass: moveClass.value.trim(),
    oldDays: count(old), kept: count(kept), uploads: count(uploads),
  })
  return { element, read }
}

export default section({
  name: 'lifecycle',
  title: 'Lifecycle rules',
  about: 'Rules delete objects, noncurrent versions and incomplete uploads after a number of days.',
  read: 's3:GetLifecycleConfiguration',
  write: 's3:PutLifecycleConfiguration',
  query: 'lifecycle',
  none: ['NoSuchLifecycleConfiguration'],
  model,
  source,
  form: (models) => {
    const create = () => ({ id: '', prefix: '', isEnabled: true, markers: false })
    const form = rules({ models, create, row, title: 'Rule', add: 'Add a rule', none: 'There are no rules. Objects are kept until they are deleted.' })
    return { element: form.element, source: () => source(form.read()) }
  },
})
