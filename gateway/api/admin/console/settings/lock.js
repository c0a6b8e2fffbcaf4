import { check, field, h, select } from '../dom.js'
import { plural } from '../format.js'
import { countInput } from '../forms.js'
import { MODES } from '../protection.js'
import { one, parse, text, write } from '../xml.js'
import { count, section } from './document.js'

const model = (root) => {
  const standard = one(one(root, 'Rule'), 'DefaultRetention')
  const unit = one(standard, 'Years') ? 'Years' : 'Days'
  return { isEnabled: text(root, 'ObjectLockEnabled') === 'Enabled', mode: text(standard, 'Mode'), unit, length: text(standard, unit) }
}

const source = ({ isEnabled, mode, unit, length }) => {
  if (!isEnabled) return ''
  const DefaultRetention = { Mode: mode, [unit]: length }
  return write('ObjectLockConfiguration', { ObjectLockEnabled: 'Enabled', Rule: mode ? { DefaultRetention } : undefined })
}

const warning = (document, stored) => {
  const { mode, length, unit } = model(parse(document))
  return [
    !stored && 'Object Lock and versioning can never be turned off again for this bucket.',
    mode === 'COMPLIANCE' && `Nobody, not even the cluster operator, can delete a new object for ${plural(Number(length), unit === 'Years' ? 'year' : 'day')}.`,
  ].filter(Boolean).join(' ')
}

export default section({
  name: 'lock',
  title: 'Object Lock',
  about: 'Protects versions from deletion for a retention period, or until a legal hold is removed.',
  read: 's3:GetBucketObjectLockConfiguration',
  write: 's3:PutBucketObjectLockConfiguration',
  query: 'object-lock',
  none: ['ObjectLockConfigurationNotFoundError'],
  canRemove: false,
  model,
  source,
  warning,
  form: (model) => {
    const enabled = check('Enable Object Lock. This requires versioning and cannot be undone.', { checked: model.isEnabled, disabled: model.isEnabled })
    const mode = select([['', 'New objects are not protected'], ...MODES], model.mode)
    const length = countInput(model.length, { required: true })
    const unit = select([['Days', 'days'], ['Years', 'years']], model.unit)
    const time = h('div', { class: 'pair' }, field('Period', length), field('Unit', unit))
    const standard = h('div', { class: 'stack' }, field('Default retention for new objects', mode), time)
    const isEnabled = () => enabled.querySelector('input').checked
    const draw = () => {
      standard.hidden = !isEnabled()
      time.hidden = !mode.value
    }
    const element = h('div', { class: 'stack', onchange: draw }, enabled, standard,
      h('p', { class: 'quiet' }, 'To protect a single version, open the details of the object.'))
    draw()
    const read = () => {
      if (!isEnabled()) throw new Error('Object Lock is not enabled, so there is nothing to save.')
      return { isEnabled: true, mode: mode.value, unit: unit.value, length: count(length) }
    }
    return { element, source: () => source(read()) }
  },
})
