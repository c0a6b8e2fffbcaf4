import { json } from '../api.js'
import { field, h } from '../dom.js'
import { bytes, number } from '../format.js'
import { countInput } from '../forms.js'
import { count } from './document.js'

const UNITS = [['TB', 1e12], ['TiB', 2 ** 40], ['GB', 1e9], ['GiB', 2 ** 30], ['MB', 1e6], ['MiB', 2 ** 20], ['bytes', 1]]

// Writes a size without rounding, so that the server reads the same size again.
const exactSize = (size) => {
  const [unit, factor] = UNITS.find(([, factor]) => size % factor === 0) ?? []
  return unit ? `${size / factor} ${unit}` : size
}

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
    const size = h('input', { value: quota.bytes && exactSize(quota.bytes), placeholder: 'no limit', spellcheck: 'false' })
    const versions = countInput(quota.versions, { placeholder: 'no limit' })
    const element = h('div', { class: 'stack' },
      h('p', {}, `The bucket has ${number(present.versions)} versions of ${number(present.objects)} objects, ${bytes(present.bytes)} in total.`),
      present.open_uploads > 0 && h('p', {}, `Open multipart uploads take another ${bytes(present.open_upload_bytes)}, which the quota does not limit.`),
      h('div', { class: 'pair' }, field('Size', size, 'For example 500 MB or 1.5 TiB. A number alone counts bytes.'), field('Object versions', versions)))
    const read = () => ({ bytes: size.value.trim() || null, versions: count(versions) ?? null })
    return { element, source: () => source(read()), parsedInput: size }
  },
}
