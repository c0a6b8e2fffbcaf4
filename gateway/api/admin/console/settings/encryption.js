import { json } from '../api.js'
import { check, field, h } from '../dom.js'
import { one, parse, text, write } from '../xml.js'
import { section } from './document.js'

const model = (root) => {
  const rule = one(root, 'Rule')
  const standard = one(rule, 'ApplyServerSideEncryptionByDefault')
  return {
    algorithm: text(standard, 'SSEAlgorithm'),
    key: text(standard, 'KMSMasterKeyID'),
    isShared: text(rule, 'BucketKeyEnabled') === 'true',
    // The server writes what the document left open.
    hasShared: Boolean(one(rule, 'BucketKeyEnabled')),
  }
}

const source = ({ algorithm, key, isShared, hasShared }) => {
  if (!algorithm) return ''
  const isKms = algorithm === 'aws:kms'
  return write('ServerSideEncryptionConfiguration', { Rule: {
    ApplyServerSideEncryptionByDefault: { KMSMasterKeyID: (isKms && key) || undefined, SSEAlgorithm: algorithm },
    BucketKeyEnabled: isShared || hasShared ? String(isShared) : undefined,
  } })
}

const base = section({
  name: 'encryption',
  title: 'Encryption',
  about: 'Default encryption for new objects, used when the request specifies none. Existing objects are not changed.',
  read: 's3:GetEncryptionConfiguration',
  write: 's3:PutEncryptionConfiguration',
  query: 'encryption',
  none: ['ServerSideEncryptionConfigurationNotFoundError'],
  model,
  source,
  form: (model, { keys }) => {
    const choice = (value, label) => check(label, { type: 'radio', name: 'algorithm', value, checked: model.algorithm === value })
    const known = h('datalist', { id: 'known-keys' }, keys.filter(({ status }) => status === 'enabled').map(({ id }) => h('option', { value: id })))
    const key = h('input', { value: model.key, placeholder: 'aws/s3', list: known.id, spellcheck: 'false' })
    const shared = check('Bucket key: fewer requests to the KMS', { checked: model.isShared })
    const own = h('div', { class: 'stack' }, field('KMS key', key), known, shared)
    const element = h('div', { class: 'stack tight' },
      choice('', 'Server default'), choice('AES256', 'Cluster-managed key (SSE-S3)'),
      choice('aws:kms', 'KMS key, which an administrator can disable (SSE-KMS)'), own)
    const chosen = () => element.querySelector('input[name=algorithm]:checked').value
    const draw = () => { own.hidden = chosen() !== 'aws:kms' }
    element.addEventListener('change', draw)
    draw()
    const read = () => ({ ...model, algorithm: chosen(), key: key.value.trim(), isShared: shared.querySelector('input').checked })
    return { element, source: () => source(read()), parsedInput: key }
  },
})

export default {
  ...base,
  load: async (bucket, context) => {
    // Only administrators see the keys of the cluster. Others type the name of theirs.
    context.keys = context.seesKeys ? (await json('GET', '/v1/keys')).keys : []
    return base.load(bucket, context)
  },
  save: async (bucket, document, context) => {
    // S3 accepts any name, and every upload would then fail.
    const { key } = model(parse(document))
    if (key) await json('POST', '/v1/permissions', { actions: [], bucket, kms_key: key })
    await base.save(bucket, document, context)
  },
}
