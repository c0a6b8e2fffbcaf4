import { check, h } from '../dom.js'
import { text, write } from '../xml.js'
import { section } from './document.js'

const source = (status) => (status ? write('VersioningConfiguration', { Status: status }) : '')

export default section({
  name: 'versioning',
  title: 'Versioning',
  about: 'A versioned bucket keeps overwritten and deleted objects as noncurrent versions.',
  read: 's3:GetBucketVersioning',
  write: 's3:PutBucketVersioning',
  query: 'versioning',
  canRemove: false,
  model: (root) => text(root, 'Status'),
  source,
  form: (status) => {
    const choice = (value, label) => check(label, { type: 'radio', name: 'status', value, checked: status === value })
    const element = h('div', { class: 'stack tight' },
      choice('Enabled', 'Enabled'),
      choice('Suspended', 'Suspended: existing versions stay, but no new ones are kept'),
      !status && h('p', { class: 'quiet' }, 'Versioning has never been enabled.'))
    return { element, source: () => source(element.querySelector('input:checked')?.value ?? '') }
  },
})
