// Users and groups of an account.

import { json, operates, unless } from './api.js'
import { buckets } from './buckets.js'
import { ask, button, check, fail, field, h, icon, refresh, select, show, sure, tabs, tell } from './dom.js'
import { time } from './format.js'
import { Account, askName, nameInput, random, showKey } from './iam.js'
import { accessKeys } from './keys.js'
import { personalKeys, STATUSES } from './personal_keys.js'
import { dropPolicies, policies, policiesOf, saveRights } from './policies.js'
import { NAME as RIGHTS, policyOf, rightsForm, USUAL } from './rights.js'

// Returns the users, followed by the service accounts and personal keys, which IAM lists as users with an owner.
const listUsers = async (account) => {
  const all = await account.list('ListUsers', 'Users')
  const isPersonal = ({ OwnerId }) => OwnerId?.startsWith('AIDP')
  const personal = new Map((account.isOwn && all.some(isPersonal) ? await personalKeys() : []).map((key) => [key.access_key, key]))
  const names = new Map(all.map(({ UserId, UserName }) => [UserId, UserName]))
  const describe = (user) => {
    const { OwnerId, UserName } = user
    if (OwnerId === undefined) return {}
    if (isPersonal(user)) {
      const { person, status } = personal.get(UserName) ?? {}
      const role = `Personal key of ${person ? `${person.name} (${person.subject})` : 'a person'}`
      return { noun: 'personal key', role, status: status === 'suspended' ? STATUSES.suspended : undefined, about: 'It acts for that person, with the policies of the latest sign-in.' }
    }
    const noun = 'service account'
    // The ID of a root user is the number of its account.
    if (/^\d+$/.test(OwnerId)) return { noun, role: 'Service account of the root user', about: 'It acts for that user, but can use neither IAM nor operator actions.' }
    if (!names.has(OwnerId)) return { noun, role: 'Service account of a deleted user', status: 'Unusable', about: 'It no longer works.' }
    return { noun, role: `Service account of ${names.get(OwnerId)}`, about: 'It acts for that user, and stops while all keys of that user are inactive.' }
  }
  const described = all.map((user) => ({ ...user, name: user.UserName, ...describe(user) }))
  return [...described.filter(({ role }) => !role), ...described.filter(({ role }) => role)]
}

const keys = async (account, UserName, redraw, options) =>
  h('section', { class: 'stack tight' }, h('h3', {}, 'Access keys'), await accessKeys(account, { UserName }, redraw, options))

const serviceAccounts = (owned, openOne) => owned.length > 0 && h('section', { class: 'stack tight' }, h('h3', {}, 'Service accounts'),
  h('ul', { class: 'card sentences' }, owned.map(({ name }) => h('li', {}, button(name, () => openOne(name), { kind: 'link' })))))

const groups = async (account, UserName, redraw, { isKey } = {}) => {
  const [own, all] = await Promise.all([account.list('ListGroupsForUser', 'Groups', { UserName }), account.list('ListGroups', 'Groups')])
  const shown = isKey ? own : all
  if (!shown.length) return undefined
  const boxes = shown.map(({ GroupName }) => {
    const isIn = own.some((group) => group.GroupName === GroupName)
    const change = async () => {
      await account.run(isIn ? 'RemoveUserFromGroup' : 'AddUserToGroup', { UserName, GroupName }).catch((error) => tell(error.message, 'bad'))
      await redraw()
    }
    return check(GroupName, { checked: isIn, disabled: !account.mayChange, onchange: change })
  })
  return h('fieldset', { class: 'stack tight' }, h('legend', {}, 'Groups'), h('div', { class: 'choices' }, boxes))
}

// Lists longer than this have a filter.
const SHORT = 10

// A list of users or groups, with the details of the chosen one beside it. An entry of another kind has its own `noun`, and a `role`.
const register = (account, { noun, names, create, remove, parts }) => {
  const place = h('div', { class: 'browser plain-height' })
  const list = h('ul', { class: 'card sentences' })
  let found = []
  const openOne = async (name) => {
    const body = h('div', { class: 'stack', tabindex: '-1' })
    const one = found.find((known) => known.name === name) ?? { name }
    const redraw = async () => refresh(body, await parts(one, redraw, { found, openOne }),
      account.mayChange && h('div', {}, button(`Delete the ${one.noun ?? noun}`, drop, { kind: 'danger' })))
    const drop = () => sure(`Delete ${name}?`, `The ${one.noun ?? noun} loses its permissions immediately.`, 'Delete', async () => {
      await remove(name)
      await draw()
    })
    const close = () => {
      panel.remove()
      place.classList.remove('open')
      list.querySelector(`[data-name="${CSS.escape(name)}"]`)?.focus()
    }
    const panel = h('aside', { class: 'card details', 'aria-label': name },
      h('header', {}, h('h2', { tabindex: '-1' }, name), button('', close, { kind: 'plain', picture: 'close', title: 'Close' })), body)
    panel.addEventListener('keydown', (event) => event.key === 'Escape' && close())
    place.querySelector('aside')?.remove()
    place.append(panel)
    place.classList.add('open')
    panel.querySelector('h2').focus()
    await redraw()
  }
  const row = (one) => h('li', {}, h('div', {},
    button(one.name, () => openOne(one.name), { kind: 'link', 'data-name': one.name }),
    h('div', { class: 'quiet small' }, one.role ? `${one.role}, created ` : 'Created ', time(one.CreateDate))))
  const filter = h('input', { type: 'search', placeholder: 'Filter', 'aria-label': `Filter ${noun}s` })
  const fillList = () => {
    const shown = found.filter(({ name, role = '' }) => `${name} ${role}`.toLowerCase().includes(filter.value.trim().toLowerCase()))
    show(list, shown.map(row), !shown.length && h('li', { class: 'quiet' }, found.length ? `No ${noun} has this name.` : `There are no ${noun}s.`))
  }
  filter.addEventListener('input', fillList)
  const draw = async () => {
    found = await names()
    place.classList.remove('open')
    fillList()
    show(place, h('div', { class: 'stack beside' }, h('div', { class: 'actions' }, account.mayChange && button(`Create a ${noun}`, async () => {
      const name = await create()
      if (!name) return
      await draw()
      await openOne(name)
    }, { kind: 'main' }), found.length > SHORT && h('div', { class: 'search' }, icon('search'), filter)), list))
    return place
  }
  return draw
}

// Creates a user with its rights and its first access key.
const createUser = async (account) => {
  const name = nameInput()
  const key = check('Create an access key for signing in', { checked: true })
  const noKey = h('p', { class: 'quiet small' }, 'The user gets no access key. To create keys, sign in with a permanent access key.')
  const form = rightsForm(USUAL, account.buckets)
  let isCreated = false
  let stored = []
  const lacks = (what) => (error) => {
    throw new Error(`The user ${name.value} was created, but ${what}. ${error.message}`)
  }
  const submit = async () => {
    const UserName = name.value
    // A second attempt after a refused right continues with the same user.
    if (!isCreated) await account.run('CreateUser', { UserName })
    isCreated = true
    name.readOnly = true
    const rights = form.read()
    await saveRights(account, 'User', UserName, rights, stored).catch(lacks('these permissions were not saved'))
    stored = policyOf(rights) ? [RIGHTS] : []
    const isWanted = account.mayCreateKeys && key.querySelector('input').checked
    const made = isWanted && await account.run('CreateAccessKey', { UserName }).catch(lacks('its access key was not'))
    return { UserName, key: made && made.AccessKey }
  }
  const content = [field('Name', name, 'Letters, digits and +=,.@_-'), form.element, account.mayCreateKeys ? key : noKey]
  const made = await ask({ title: 'Create a user', content, confirm: 'Create', submit })
  if (made?.key) await showKey(made.key)
  return made?.UserName ?? (isCreated ? name.value : undefined)
}

const usersOf = (account) => register(account, {
  noun: 'user',
  names: () => listUsers(account),
  create: () => createUser(account),
  // As on AWS, a user has to be empty before it is deleted.
  remove: async (UserName) => {
    const owner = { UserName }
    for (const { AccessKeyId } of await account.list('ListAccessKeys', 'AccessKeyMetadata', owner)) await account.run('DeleteAccessKey', { ...owner, AccessKeyId })
    for (const { GroupName } of await account.list('ListGroupsForUser', 'Groups', owner)) await account.run('RemoveUserFromGroup', { ...owner, GroupName })
    await dropPolicies(account, 'User', UserName)
    await account.run('DeleteUser', owner)
  },
  parts: ({ name, UserId, role, about, status }, redraw, { found, openOne }) => {
    const isKey = Boolean(role)
    return Promise.all([
      isKey && h('p', {}, `${role}. ${about}`),
      keys(account, name, redraw, { isFixed: isKey, status }),
      serviceAccounts(found.filter(({ OwnerId }) => OwnerId && OwnerId === UserId), openOne),
      groups(account, name, redraw, { isKey }),
      policies(account, 'User', name, redraw, { isKey }),
    ])
  },
})

// The users in a group.
const members = async (account, GroupName, redraw) => {
  const [own, all] = await Promise.all([account.list('GetGroup', 'Users', { GroupName }), listUsers(account)])
  const names = own.map(({ UserName }) => UserName)
  const others = all.filter(({ name, role }) => !role && !names.includes(name)).map(({ name }) => name)
  const roles = new Map(all.map(({ name, role }) => [name, role]))
  const change = (operation) => async (UserName) => {
    await account.run(operation, { GroupName, UserName })
    await redraw()
  }
  const [add, remove] = [change('AddUserToGroup'), change('RemoveUserFromGroup')]
  const chosen = select([['', 'Add a user…'], ...others.map((name) => [name, name])], '', { 'aria-label': 'Add a user', disabled: !others.length })
  chosen.addEventListener('change', () => add(chosen.value).catch(fail))
  const row = (name) => h('li', {}, h('div', {}, name, h('div', { class: 'quiet small' }, roles.get(name))),
    account.mayChange && button('Remove', () => remove(name), { kind: 'plain danger' }))
  return h('section', { class: 'stack tight' }, h('h3', {}, 'Members'),
    names.length ? h('ul', { class: 'card sentences' }, names.map(row)) : h('p', { class: 'quiet' }, 'The group has no members.'),
    account.mayChange && h('div', { class: 'actions' }, chosen))
}

const groupsOf = (account) => register(account, {
  noun: 'group',
  names: async () => (await account.list('ListGroups', 'Groups')).map((group) => ({ ...group, name: group.GroupName })),
  create: () => askName('Create a group', 'The policies of a group apply to all of its users.', (GroupName) => account.run('CreateGroup', { GroupName })),
  remove: async (GroupName) => {
    for (const { UserName } of await account.list('GetGroup', 'Users', { GroupName })) await account.run('RemoveUserFromGroup', { UserName, GroupName })
    await dropPolicies(account, 'Group', GroupName)
    await account.run('DeleteGroup', { GroupName })
  },
  parts: ({ name }, redraw) => Promise.all([members(account, name, redraw), policies(account, 'Group', name, redraw)]),
})

// Creates an account with its root user.
const createAccount = () => {
  const id = h('input', { required: true, maxlength: '128' })
  return ask({
    title: 'Create an account',
    content: field('Name', id, 'An account owns buckets. Its root user has full access to the account.'),
    confirm: 'Create',
    submit: async () => {
      const key = { access_key: random(20).toUpperCase().replace(/[-_]/g, 'X'), secret_key: random(40) }
      await json('POST', '/v1/users', { id: id.value, display_name: id.value, replace_keys: false, ...key })
      return { id: id.value, AccessKeyId: key.access_key, SecretAccessKey: key.secret_key }
    },
  })
}

export const open = async ({ main, session }) => {
  const { caller } = session
  const place = h('div', { class: 'stack' })
  const known = await buckets(session)
  const draw = (id) => {
    const account = new Account(id, session)
    // An administrator sees the buckets of all accounts.
    account.buckets = known.filter((bucket) => !bucket.account || bucket.account === id).map(({ name }) => name)
    const parts = tabs('Categories', [['users', 'Users', usersOf(account)], ['groups', 'Groups', groupsOf(account)], ['policies', 'Policies', policiesOf(account)]])
    show(place, parts.list, parts.panel)
  }
  const accounts = operates(session, 'ReadAccounts') && await unless(['AccessDenied'], json('GET', '/v1/users'))
  const ids = [...new Set([caller.account, ...(accounts?.users ?? []).map(({ id }) => id)])]
  const chosen = select(ids.map((id) => [id, `Account ${id}`]), caller.account, { 'aria-label': 'Account', onchange: () => draw(chosen.value) })
  const add = async () => {
    const made = await createAccount()
    if (!made) return
    await showKey(made)
    chosen.append(h('option', { value: made.id }, `Account ${made.id}`))
    chosen.value = made.id
    draw(made.id)
  }
  const mayAdd = operates(session, 'ControlAccounts') && !caller.temporary
  show(main, h('div', { class: 'head' }, h('h1', {}, 'Users'), accounts && h('div', { class: 'actions' }, chosen, mayAdd && button('Create an account', add))), place)
  draw(caller.account)
}
