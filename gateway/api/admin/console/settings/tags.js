import { field, h } from '../dom.js'
import { pairs, readPairs } from '../pairs.js'
import { all, one, text, write } from '../xml.js'
import { section } from './document.js'

const model = (root) => all(one(root, 'TagSet'), 'Tag').map((tag) => [text(tag, 'Key'), text(tag, 'Value')])

const source = (found) => (found.length ? write('Tagging', { TagSet: { Tag: found.map(([Key, Value]) => ({ Key, Value })) } }) : '')

export default section({
  name: 'tags',
  title: 'Tags',
  about: 'Key-value pairs that describe the bucket, for example for cost allocation.',
  read: 's3:GetBucketTagging',
  write: 's3:PutBucketTagging',
  query: 'tagging',
  none: ['NoSuchTagSet'],
  model,
  source,
  form: (found) => {
    const lines = pairs(found, { placeholder: 'project = atlas' })
    const element = h('div', { class: 'stack' }, field('Tags', lines, 'One per line, as name = value'))
    return { element, source: () => source(readPairs(lines)) }
  },
})
