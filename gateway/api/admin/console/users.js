// Users and groups of an account.

import { json, operates, unless } from './api.js'
import { buckets } from './buckets.js'
import { ask, button, check, fail, field, h, icon, refresh, select, show, sure, tabs, tell } from './dom.js'
import { time } from './format.js'
import { Account, askName, nameInput, random, showKey } from './iam.js'
import { accessKeys } from './keys.js'
import { dropPolicies, policies, policiesOf, saveRights } from './policies.js'
import { rightsForm, USUAL } from './rights.js'

const keys = async (account, UserName, redraw) =>
  h('section', { class: 'stack tight' }, h('h3', {}, 'Access keys'), await accessKeys(account, { UserName }, redraw))

const groups = async (account, UserName, redraw) => {
  const [own, all] = await Promise.all([account.list('ListGroupsForUser', 'Groups', { UserName }), account.list('ListGroups', 'Groups')])
  if (!all.length) return undefined
  const boxes = all.map(({ GroupName }) => {
    const isIn = own.some((group) => group.GroupName === GroupName)
    const change = async () => {
      await account.run(isIn ? 'RemoveUserFromGroup' : 'AddUserToGroup', { UserName, GroupName }).catch((error) => tell(error.message, 'bad'))
      await redraw()
    }
    return check(GroupName, { checked: isIn, onchange: change })
  })
  return h('fieldset', { class: 'stack tight' }, h('legend', {}, 'Groups'), h('div', { class: 'choices' }, boxes))
}

// Lists longer than this have a filter.
const SHORT = 10

// A list of users or groups, with the details of the chosen one beside it.
const register = ({ noun, names, describe, create, remove, parts }) => {
  const place = h('div', { class: 'browser plain-height' })
  const list = h('ul', { class: 'card sentences' })
  let found = []
  const openOne = async (name) => {
    const body = h('div', { class: 'stack', tabindex: '-1' })
    const redraw = async () => refresh(body, await parts(name, redraw), h('div', {}, button(`Delete the ${noun}`, drop, { kind: 'danger' })))
    const drop = () => sure(`Delete ${name}?`, `The ${noun} loses its permissions immediately.`, 'Delete', async () => {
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
    button(one.name, () => openOne(one.name), { kind: 'link', 'data-name': one.name }), h('div', { class: 'quiet small' }, describe(one))))
  const filter = h('input', { type: 'search', placeholder: 'Filter', 'aria-label': `Filter ${noun}s` })
  const fillList = () => {
    const shown = found.filter(({ name }) => name.toLowerCase().includes(filter.value.trim().toLowerCase()))
    show(list, shown.map(row), !shown.length && h('li', { class: 'quiet' }, found.length ? `No ${noun} has this name.` : `There are no ${noun}s.`))
  }
  filter.addEventListener('input', fillList)
  const draw = async () => {
    found = await names()
    place.classList.remove('open')
    fillList()
    show(place, h('div', { class: 'stack beside' }, h('div', { class: 'actions' }, button(`Create a ${noun}`, async () => {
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
  const form = rightsForm(USUAL, account.buckets)
  let isCreated = false
  const submit = async () => {
    const UserName = name.value
    // A second attempt after a refused right continues with the same user.
    if (!isCreated) await account.run('CreateUser', { UserName })
    isCreated = true
    name.readOnly = true
    await saveRights(account, 'User', UserName, form.read())
    const made = key.querySelector('input').checked && await account.run('CreateAccessKey', { UserName })
    return { UserName, key: made && made.AccessKey }
  }
  const made = await ask({ title: 'Create a user', content: [field('Name', name, 'Letters, digits and +=,.@_-'), form.element, key], confirm: 'Create', submit })
  if (made?.key) await showKey(made.key)
  return made?.UserName ?? (isCreated ? name.value : undefined)
}

const usersOf = (account) => register({
  noun: 'user',
  names: async () => (await account.list('ListUsers', 'Users')).map((user) => ({ ...user, name: user.UserName })),
  describe: (user) => `Created ${time(user.CreateDate)}`,
  create: () => createUser(account),
  // As on AWS, a user has to be empty before it is deleted.
  remove: async (UserName) => {
    const owner = { UserName }
    for (const { AccessKeyId } of await account.list('ListAccessKeys', 'AccessKeyMetadata', owner)) await account.run('DeleteAccessKey', { ...owner, AccessKeyId })
    for (const { GroupName } of await account.list('ListGroupsForUser', 'Groups', owner)) await account.run('RemoveUserFromGroup', { ...owner, GroupName })
    await dropPolicies(account, 'User', UserName)
    await account.run('DeleteUser', owner)
  },
  parts: (name, redraw) => Promise.all([keys(account, name, redraw), groups(account, name, redraw), policies(account, 'User', name, redraw)]),
})

// The users in a group.
const members = async (account, GroupName, redraw) => {
  const [own, all] = await Promise.all([account.list('GetGroup', 'Users', { GroupName }), account.list('ListUsers', 'Users')])
  const names = own.map(({ UserName }) => UserName)
  const others = all.map(({ UserName }) => UserName).filter((name) => !names.includes(name))
  const change = (operation) => async (UserName) => {
    await account.run(operation, { GroupName, UserName })
    await redraw()
  }
  const [add, remove] = [change('AddUserToGroup'), change('RemoveUserFromGroup')]
  const chosen = select([['', 'Add a user…'], ...others.map((name) => [name, name])], '', { 'aria-label': 'Add a user', disabled: !others.length })
  chosen.addEventListener('change', () => add(chosen.value).catch(fail))
  return h('section', { class: 'stack tight' }, h('h3', {}, 'Members'),
    names.length ? h('ul', { class: 'card sentences' }, names.map((name) => h('li', {}, h('div', {}, name), button('Remove', () => remove(name), { kind: 'plain danger' }))))
      : h('p', { class: 'quiet' }, 'The group has no members.'),
    h('div', { class: 'actions' }, chosen))
}

const groupsOf = (account) => register({
  noun: 'group',
  names: async () => (await account.list('ListGroups', 'Groups')).map((group) => ({ ...group, name: group.GroupName })),
  describe: (group) => `Created ${time(group.CreateDate)}`,
  create: () => askName('Create a group', 'The policies of a group apply to all of its users.', (GroupName) => account.run('CreateGroup', { GroupName })),
  remove: async (GroupName) => {
    for (const { UserName } of await account.list('GetGroup', 'Users', { GroupName })) await account.run('RemoveUserFromGroup', { UserName, GroupName })
    await dropPolicies(account, 'Group', GroupName)
    await account.run('DeleteGroup', { GroupName })
  },
  parts: (name, redraw) => Promise.all([members(account, name, redraw), policies(account, 'Group', name, redraw)]),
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
    const account = new Account(id, caller.account)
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
  show(main, h('div', { class: 'head' }, h('h1', {}, 'Users'), accounts && h('div', { class: 'actions' }, chosen, operates(session, 'ControlAccounts') && button('Create an account', add))), place)
  draw(caller.account)
}
