import { json } from '../api.js'
import { check, h } from '../dom.js'
import { bytes, number } from '../format.js'

const source = (enabled) => JSON.stringify({ enabled }, null, 2)

const progress = (state) => [
  `${bytes(state.bytes_before)} have been compressed to ${bytes(state.bytes_after)}.`,
  state.scanning && 'Existing objects are still being scanned.',
  state.unreadable_chunks > 0 && `Chunks that could not be read: ${number(state.unreadable_chunks)}.`,
  state.problem,
].filter(Boolean).join(' ')

export default {
  name: 'compression',
  title: 'Compression',
  format: 'JSON',
  about: 'Unencrypted objects are compressed on disk an hour after they are written. Compression is transparent to clients.',
  operatorRead: 'ReadUsage',
  operatorWrite: 'ManageBuckets',
  load: async (bucket, context) => {
    context.present = await json('GET', `/v1/buckets/${bucket}/compression`)
    return source(context.present.enabled)
  },
  save: (bucket, text) => json('PUT', `/v1/buckets/${bucket}/compression`, JSON.parse(text || '{}')),
  parse: (text) => JSON.parse(text || '{}'),
  form: ({ enabled }, { present }) => {
    const element = h('div', { class: 'stack' },
      check('Compress the objects of this bucket', { name: 'enabled', checked: enabled }),
      present.enabled && h('p', {}, progress(present)))
    return { element, source: () => source(element.querySelector('input').checked) }
  },
}
