import { json } from '../api.js'
import { field, h } from '../dom.js'
import { bytes, number } from '../format.js'
import { count } from './document.js'

const GIB = 2 ** 30

const source = (quota) => JSON.stringify(quota, null, 2)

export default {
  name: 'quota',
  title: 'Quota',
  format: 'JSON',
  about: 'The cluster operator can limit the size of the bucket and its number of versions.',
  read: 'cairn:ReadUsage',
  operatorRead: 'ReadUsage',
  operatorWrite: 'ManageQuotas',
  load: async (bucket, context) => {
    context.present = await json('GET', `/v1/buckets/${bucket}/usage`)
    return source(context.present.quota)
  },
  save: (bucket, text) => json('PUT', `/v1/buckets/${bucket}/quota`, JSON.parse(text || '{}')),
  parse: (text) => JSON.parse(text || '{}'),
  form: (quota, { present }) => {
    const size = h('input', { type: 'number', min: '0', step: 'any', value: quota.bytes && quota.bytes / GIB, placeholder: 'no limit' })
    const versions = h('input', { type: 'number', min: '1', value: quota.versions, placeholder: 'no limit' })
    const element = h('div', { class: 'stack' },
      h('p', {}, `The bucket has ${number(present.versions)} versions of ${number(present.objects)} objects, ${bytes(present.bytes)} in total.`),
      present.open_uploads > 0 && h('p', {}, `Open multipart uploads take another ${bytes(present.open_upload_bytes)}, which the quota does not limit.`),
      h('div', { class: 'pair' }, field('GiB', size), field('Object versions', versions)))
    const read = () => ({ bytes: size.value ? Math.round(count(size) * GIB) : null, versions: count(versions) ?? null })
    return { element, source: () => source(read()) }
  },
}
