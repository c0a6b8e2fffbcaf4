import { s3, server, store, unless } from '../api.js'
import { ask, button, fail, field, FieldError, h, select, show } from '../dom.js'
import { accessBadge, anonymousAccess } from '../folders.js'
import { folderField } from '../forms.js'
import { live } from '../live.js'
import { explain, parsePolicy, statements } from '../policy_text.js'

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
  const folder = folderField('', { isForPolicy: true })
  return ask({
    title: 'Add a permission',
    content: [field('Principal', who), named, field('Permission', right), folder.element],
    confirm: 'Add',
    submit: () => {
      const principal = who.value === '*' ? '*' : { AWS: name.value.trim() }
      if (who.value !== '*' && !name.value.trim()) throw new FieldError(name, 'Enter an account, a user or a role.')
      const prefix = folder.read()
      const [, onObjects, onBucket, level] = RIGHTS[right.value]
      const isPublic = who.value === '*' || name.value.includes('*')
      const { objects, bucket: buckets } = level && !isPublic ? server.access_levels[level] : { objects: onObjects, bucket: onBucket }
      const arn = `arn:aws:s3:::${bucket}`
      const begins = prefix && { Condition: { StringLike: { 's3:prefix': `${prefix}*` } } }
      return [
        { Effect: 'Allow', Principal: principal, Action: objects, Resource: `${arn}/${prefix}*` },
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

// Shows what anonymous clients can do, which also depends on ACLs and on the public access block.
const accessNote = (report) => h('div', { class: report.access === 'private' ? 'note' : 'note warn', 'aria-label': 'Anonymous access', role: 'group' },
  h('p', {}, accessBadge(report), report.grants.length ? ' The stored settings allow anonymous requests:' : ' Anonymous requests are refused.'),
  report.grants.map(({ description }) => h('p', {}, description)),
  report.restricted && h('p', {}, 'RestrictPublicBuckets is set, so a public policy gives no access to anonymous clients or other accounts.'))

// Asks about new statements for everybody. Only the server can tell what such a statement opens, once it is saved.
const warning = (document, stored) => {
  const known = new Set(stored ? statements(JSON.parse(stored)).map((statement) => JSON.stringify(statement)) : [])
  let added
  try {
    added = statements(JSON.parse(document)).filter((statement) => !known.has(JSON.stringify(statement))).map(explain)
  } catch {
    // The server says what is wrong with the document.
    return ''
  }
  const open = added.filter(({ allows, who }) => allows && who?.includes('everybody'))
  return open.map(({ what, where, when }) => `Everybody, including anonymous users, is allowed to ${what}: ${where}${when ? `, if ${when}` : ''}.`).join(' ')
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
    context.isStored = Boolean(found)
    return found ? JSON.stringify(await found.json(), null, 2) : ''
  },
  save: (bucket, document) => store(bucket, { policy: true }, document),
  warning,
  remove: (bucket) => s3('DELETE', bucket, '', { query: { policy: true } }),
  parse: (document) => (document.trim() ? parsePolicy(document) : { Version: '2012-10-17', Statement: [] }),
  form: (policy, { bucket, isStored, canWrite }) => {
    const all = statements(policy)
    const place = h('div')
    const none = isStored
      ? 'No permissions are left. The stored policy applies until you save.'
      : 'The bucket has no policy.'
    const draw = () => show(place, all.length
      ? h('ul', { class: 'card sentences' }, all.map((statement) => h('li', {}, shown(statement),
        canWrite && button('Remove', () => { all.splice(all.indexOf(statement), 1); draw() }, { kind: 'plain danger' }))))
      : h('p', { class: 'quiet' }, none))
    const add = async () => {
      all.push(...await create(bucket) ?? [])
      draw()
    }
    draw()
    const access = h('div')
    live(access, async () => accessNote(await anonymousAccess(bucket)))().catch(fail)
    const element = h('div', { class: 'stack' }, access, place, canWrite && h('div', {}, button('Add a permission', add)))
    return { element, source: () => source({ ...policy, Statement: all }) }
  },
}
