import { s3, server, store, unless, xml } from '../api.js'
import { ask, button, field, h, select, show } from '../dom.js'
import { explain, parsePolicy, statements } from '../policy_text.js'
import { text } from '../xml.js'

// Each has a label, and the actions on objects and on the bucket. A named principal gets the access level at the end instead,
// which would show old versions and the uploads of others to anonymous clients.
const RIGHTS = {
  read: ['Read and list objects', ['s3:GetObject'], ['s3:ListBucket'], 'read'],
  get: ['Read objects, but not list them', ['s3:GetObject'], []],
  write: ['Write objects', ['s3:PutObject'], []],
  all: ['Read, write, list and delete objects', ['s3:GetObject', 's3:PutObject', 's3:DeleteObject'], ['s3:ListBucket'], 'write'],
}

const source = (policy) => (statements(policy).length ? JSON.stringify(policy, null, 2) : '')

// Asks for a new permission, and returns its statements.
const create = (bucket) => {
  const who = select([['other', 'An account, a user or a role'], ['*', 'Everybody, including anonymous users']], 'other')
  const name = h('input', { placeholder: '111122223333, or arn:aws:iam::111122223333:user/anna' })
  const named = field('Account number or ARN', name)
  who.addEventListener('change', () => { named.hidden = who.value === '*' })
  const right = select(Object.entries(RIGHTS).map(([id, [label]]) => [id, label]), 'read')
  const prefix = h('input', { placeholder: 'all objects' })
  return ask({
    title: 'Add a permission',
    content: [field('Principal', who), named, field('Permission', right), field('Prefix', prefix)],
    confirm: 'Add',
    submit: () => {
      const principal = who.value === '*' ? '*' : { AWS: name.value.trim() }
      if (who.value !== '*' && !name.value.trim()) throw new Error('Enter an account, a user or a role.')
      const [, onObjects, onBucket, level] = RIGHTS[right.value]
      const isPublic = who.value === '*' || name.value.includes('*')
      const { objects, bucket: buckets } = level && !isPublic ? server.access_levels[level] : { objects: onObjects, bucket: onBucket }
      const arn = `arn:aws:s3:::${bucket}`
      const begins = prefix.value && { Condition: { StringLike: { 's3:prefix': `${prefix.value}*` } } }
      return [
        { Effect: 'Allow', Principal: principal, Action: objects, Resource: `${arn}/${prefix.value}*` },
        buckets.length && { Effect: 'Allow', Principal: principal, Action: buckets, Resource: arn, ...begins },
      ].filter(Boolean)
    },
  })
}

// Shows what a statement does, in words.
export const shown = (statement) => {
  const { allows, who, what, where, when } = explain(statement)
  return h('div', {},
    h('span', { class: allows ? 'badge good' : 'badge bad' }, allows ? 'allows' : 'denies'), ' ',
    who && [h('strong', {}, who), ' to '], h('strong', {}, what), h('span', { class: 'quiet' }, ' · ', where), when && h('p', { class: 'quiet' }, `if ${when}`))
}

export default {
  name: 'policy',
  title: 'Policy',
  format: 'JSON',
  about: 'Controls access to the bucket, including access from other accounts.',
  read: 's3:GetBucketPolicy',
  write: 's3:PutBucketPolicy',
  load: async (bucket, context) => {
    const found = await unless(['NoSuchBucketPolicy'], s3('GET', bucket, '', { query: { policy: true } }))
    const status = found && await unless(['AccessDenied', 'NoSuchBucketPolicy'], xml('GET', bucket, '', { query: { policyStatus: true } }))
    context.isPublic = text(status, 'IsPublic').toLowerCase() === 'true'
    context.isStored = Boolean(found)
    return found ? JSON.stringify(await found.json(), null, 2) : ''
  },
  save: (bucket, document) => store(bucket, { policy: true }, document),
  remove: (bucket) => s3('DELETE', bucket, '', { query: { policy: true } }),
  parse: (document) => (document.trim() ? parsePolicy(document) : { Version: '2012-10-17', Statement: [] }),
  form: (policy, { bucket, isPublic, isStored, canWrite }) => {
    const all = statements(policy)
    const place = h('div')
    const none = isStored
      ? 'No permissions are left. The stored policy applies until you save.'
      : 'Only the owning account and the users that it authorizes have access.'
    const draw = () => show(place, all.length
      ? h('ul', { class: 'card sentences' }, all.map((statement) => h('li', {}, shown(statement),
        canWrite && button('Remove', () => { all.splice(all.indexOf(statement), 1); draw() }, { kind: 'plain danger' }))))
      : h('p', { class: 'quiet' }, none))
    const add = async () => {
      all.push(...await create(bucket) ?? [])
      draw()
    }
    draw()
    const warning = isPublic && h('p', { class: 'note warn' }, h('strong', {}, 'Public. '), 'The stored policy allows anonymous access.')
    const element = h('div', { class: 'stack' }, warning, place, canWrite && h('div', {}, button('Add a permission', add)))
    return { element, source: () => source({ ...policy, Statement: all }) }
  },
}
