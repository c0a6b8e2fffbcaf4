// The service accounts of the signed-in user: additional access keys, which can expire and have a narrower policy.

import { json, unless } from './api.js'
import { ask, button, field, h, select, sure, table } from './dom.js'
import { time } from './format.js'
import { showKey } from './iam.js'
import { parsePolicy } from './policy_text.js'

const PATH = '/service-accounts'
const DAY = 86_400_000
const LIFETIMES = [['', 'Never'], ['1', '1 day'], ['7', '7 days'], ['30', '30 days'], ['90', '90 days'], ['365', '365 days']]

const pathOf = ({ accessKey }) => `${PATH}?accessKey=${encodeURIComponent(accessKey)}`

// The year 1970 stands for a service account that does not expire.
const expiry = ({ expiration }) => Date.parse(expiration) || undefined

const status = (one) => {
  if (expiry(one) <= Date.now()) return 'Expired'
  return one.accountStatus === 'on' ? 'Active' : 'Inactive'
}

const readPolicy = (text) => {
  try {
    return text.trim() ? parsePolicy(text) : undefined
  } catch (error) {
    throw new Error(`The policy is not valid JSON: ${error.message}`)
  }
}

const create = async () => {
  const name = h('input', { maxlength: '256', autocomplete: 'off' })
  const days = select(LIFETIMES)
  const policy = h('textarea', { rows: '6', spellcheck: 'false' })
  const created = await ask({
    title: 'Create a service account',
    confirm: 'Create',
    content: [
      field('Name', name, 'Optional. For example, the application that uses the key.'),
      field('Expires after', days),
      field('Policy', policy, 'Optional. A request must be allowed both by this policy and by your own permissions.'),
    ],
    submit: () => json('PUT', PATH, {
      name: name.value.trim(),
      policy: readPolicy(policy.value),
      expiration: days.value ? new Date(Date.now() + Number(days.value) * DAY).toISOString() : undefined,
    }),
  })
  if (created) await showKey({ AccessKeyId: created.credentials.accessKey, SecretAccessKey: created.credentials.secretKey })
}

// Creates the list of service accounts, with the buttons that change it.
export const serviceAccounts = async (account, redraw) => {
  const head = h('div', {}, h('h2', {}, 'Service accounts'),
    h('p', { class: 'quiet' }, 'A service account is an additional access key that acts for you. It can expire, and have a narrower policy.'))
  const listed = await unless(['AccessDenied'], json('GET', PATH))
  if (!listed) return [head, h('p', { class: 'note' }, 'A policy denies you the list of your service accounts.')]
  const found = await Promise.all(listed.accounts.map(async (one) => ({ ...one, use: await account.lastUse(one.accessKey) })))
  const toggle = async (one) => {
    await json('POST', pathOf(one), { newStatus: one.accountStatus === 'on' ? 'off' : 'on' })
    await redraw()
  }
  const remove = (one) => sure(`Delete ${one.accessKey}?`, 'Applications that use this key lose access immediately.', 'Delete', async () => {
    await json('DELETE', pathOf(one))
    await redraw()
  })
  const columns = [
    ['Access key', (one) => [h('code', {}, one.accessKey), h('div', { class: 'quiet small wrap' }, one.name)]],
    ['Permissions', (one) => (one.impliedPolicy ? 'Same as yours' : 'Limited by its own policy')],
    ['Status', (one) => [status(one), h('div', { class: 'quiet small' }, one.use)]],
    ['Expires', (one) => (expiry(one) ? time(one.expiration) : 'Never')],
    ['Actions', (one) => h('div', { class: 'actions' },
      button(one.accountStatus === 'on' ? 'Deactivate' : 'Activate', () => toggle(one), { kind: 'plain' }),
      button('Delete', () => remove(one), { kind: 'plain danger' })), 'number'],
  ]
  return [head, found.length ? table('Service accounts', columns, found) : h('p', { class: 'quiet' }, 'You have no service accounts.'),
    h('div', { class: 'actions' }, button('Create a service account', async () => { await create(); await redraw() }))]
}
