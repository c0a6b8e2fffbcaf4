// Personal access keys: those of a person who has signed in without a role, and those of everybody for administrators.

import { json, unless } from './api.js'
import { ask, button, empty, field, h, select, show, sure, table } from './dom.js'
import { time } from './format.js'
import { showKey } from './iam.js'
import { live } from './live.js'

const PATH = '/v1/personal-keys'
const LIFETIMES = [['1', '1 day'], ['7', '7 days'], ['30', '30 days'], ['90', '90 days']]
export const STATUSES = { active: 'Active', inactive: 'Inactive', expired: 'Expired', suspended: 'Suspended until the next sign-in' }

const create = async () => {
  const name = h('input', { maxlength: '256', autocomplete: 'off' })
  const days = select(LIFETIMES, '90')
  const key = await ask({
    title: 'Create an access key',
    confirm: 'Create',
    content: [field('Name', name, 'Optional. For example, the application that uses the key.'), field('Expires after', days)],
    submit: () => json('POST', PATH, { name: name.value.trim(), days: Number(days.value) }),
  })
  if (key) await showKey({ AccessKeyId: key.access_key, SecretAccessKey: key.secret_key })
}

// Creates a table of keys. `more` are further columns.
const keyTable = (label, keys, more, redraw, mayDelete = true) => {
  const remove = ({ access_key: key }) => sure(`Delete ${key}?`, 'Applications that use this key lose access immediately.', 'Delete', async () => {
    await json('DELETE', `${PATH}/${encodeURIComponent(key)}`)
    await redraw()
  })
  return table(label, [
    ['Access key', (key) => [h('code', {}, key.access_key), h('div', { class: 'quiet small' }, key.name)]],
    ...more,
    ['Policies', (key) => [key.policies.join(', ') || '–', key.has_own_policy && h('div', { class: 'quiet small' }, 'Limited by its own policy')]],
    ['Status', (key) => STATUSES[key.status]],
    ['Expires', (key) => time(key.expires)],
    mayDelete && ['Actions', (key) => button('Delete', () => remove(key), { kind: 'plain danger' })],
  ].filter(Boolean), keys)
}

// Returns the keys of everybody, or none if the user may not see them.
export const personalKeys = async () => (await unless(['AccessDenied'], json('GET', `${PATH}?all=true`)))?.keys ?? []

// Creates the table of the keys of everybody, unless it would be empty.
export const everybodysKeys = async (session, redraw) => {
  const keys = await personalKeys()
  const person = ['Person', ({ person }) => [person.name, h('div', { class: 'quiet small' }, person.subject)]]
  return keys.length > 0 && [h('h2', {}, 'Personal keys of all people'), keyTable('Personal keys of all people', keys, [person], redraw, session.allowed.userChanges)]
}

export const open = async ({ main, session }) => {
  const place = h('div', { class: 'stack', tabindex: '-1' })
  const draw = live(place, async () => {
    const { keys } = await json('GET', PATH)
    const add = button('Create an access key', async () => { await create(); await draw() })
    return [keys.length ? keyTable('Your access keys', keys, [], draw) : empty('You have no access keys.'),
      h('div', { class: 'actions' }, add), session.allowed.users && await everybodysKeys(session, draw)]
  })
  show(main, h('div', {}, h('h1', {}, 'Access keys'),
    h('p', { class: 'quiet' }, 'Access keys let applications use the store on your behalf. They have the permissions of your latest sign-in, and expire after at most 90 days.')), place)
  await draw()
}
