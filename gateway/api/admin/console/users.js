// Users and groups of an account.

import { json, operates, unless } from './api.js'
import { buckets } from './buckets.js'
import { ask, button, check, field, FieldError, h, icon, refresh, select, show, sure, tabs } from './dom.js'
import { time } from './format.js'
import { picker } from './forms.js'
import { bucketGrants } from './grants.js'
import { Account, askName, nameInput, random, showKey } from './iam.js'
import { accessKeys } from './keys.js'
import { live, watch } from './live.js'
import { personalKeys, STATUSES } from './personal_keys.js'
import { policies, policiesOf, policyRemovals } from './policies.js'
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
    const status = user.OwnerDisabled ? 'Suspended while its user is disabled' : undefined
    return { noun, status, role: `Service account of ${names.get(OwnerId)}`, about: 'It acts for that user, and stops while all keys of that user are inactive.' }
  }
  const described = all.map((user) => ({ ...user, name: user.UserName, ...describe(user) }))
  return [...described.filter(({ role }) => !role), ...described.filter(({ role }) => role)]
}

const keys = async (account, UserName, redraw, options) =>
  h('section', { class: 'stack tight' }, h('h3', {}, 'Access keys'), await accessKeys(account, { UserName }, redraw, options))

const serviceAccounts = (owned, openOne) => owned.length > 0 && h('section', { class: 'stack tight' }, h('h3', {}, 'Service accounts'),
  h('ul', { class: 'card sentences' }, owned.map(({ name }) => h('li', {}, button(name, () => openOne(name), { kind: 'link' })))))

// Lists memberships, which are the groups of a user or the users of a group. `pairOf` returns the user and the group for a name.
const memberships = (account, { title, none, prompt, names, others, pairOf, notes }, redraw) => {
  const change = async (operation, name) => {
    await account.run(operation, pairOf(name))
    await redraw()
  }
  const remove = (name) => {
    const { UserName, GroupName } = pairOf(name)
    return sure(`Remove ${UserName} from ${GroupName}?`, 'What the policies of the group allow or deny no longer applies to the user.', 'Remove', () => change('RemoveUserFromGroup', name))
  }
  const row = (name) => h('li', {}, h('div', {}, name, h('div', { class: 'quiet small' }, notes?.get(name))),
    account.mayChange && button('Remove', () => remove(name), { kind: 'plain danger' }))
  const free = others.filter((name) => !names.includes(name)).map((name) => [name, name])
  return h('section', { class: 'stack tight' }, h('h3', {}, title),
    names.length ? h('ul', { class: 'card sentences' }, names.map(row)) : h('p', { class: 'quiet' }, none),
    account.mayChange && free.length > 0 && picker(prompt, free, 'Add', (name) => change('AddUserToGroup', name)))
}

const groups = async (account, UserName, redraw, { isKey } = {}) => {
  const lists = await Promise.all([account.list('ListGroupsForUser', 'Groups', { UserName }), isKey ? [] : account.list('ListGroups', 'Groups')])
  const [names, others] = lists.map((list) => list.map(({ GroupName }) => GroupName))
  const pairOf = (GroupName) => ({ UserName, GroupName })
  return names.length + others.length > 0 &&
    memberships(account, { title: 'Groups', none: 'The user is in no group.', prompt: 'Choose a group', names, others, pairOf }, redraw)
}

// Lists longer than this have a filter.
const SHORT = 10

// A list of users or groups, with the details of the chosen one beside it. An entry of another kind has its own `noun`, and a `role`.
const register = (account, { noun, names, create, remove, parts, leftovers }) => {
  const place = h('div', { class: 'browser plain-height' })
  const list = h('ul', { class: 'card sentences' })
  let found = []
  const openOne = async (name) => {
    const body = h('div', { class: 'stack', tabindex: '-1' })
    const redraw = live(body, async () => {
      const all = await names()
      const one = all.find((known) => known.name === name)
      if (!one) return h('p', { class: 'note' }, `This ${noun} has been deleted.`)
      return [await parts(one, redraw, { found: all, openOne }),
        account.mayChange && h('div', {}, button(`Delete the ${one.noun ?? noun}`, () => drop(one), { kind: 'danger' }))]
    })
    const drop = async (one) => ask({
      title: `Delete ${name}?`,
      content: [h('p', {}, `The ${one.noun ?? noun} loses its permissions immediately.`), await leftovers?.(one)],
      confirm: 'Delete',
      danger: true,
      submit: async () => {
        await remove(name)
        await draw()
      },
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
    refresh(list, shown.map(row), !shown.length && h('li', { class: 'quiet' }, found.length ? `No ${noun} has this name.` : `There are no ${noun}s.`))
  }
  filter.addEventListener('input', fillList)
  const update = async () => {
    const current = await names()
    if (JSON.stringify(current) === JSON.stringify(found)) return
    found = current
    fillList()
  }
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
    watch(place.firstChild, update)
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
  const lacks = (what) => (error) => {
    name.readOnly = true
    throw new Error(`The user ${name.value} was created, but ${what}. ${error.message}`)
  }
  const submit = async () => {
    const UserName = name.value
    const PolicyDocument = policyOf(await form.read())
    // A second attempt after a refused step continues with the same user.
    if (!isCreated) await account.run('CreateUser', { UserName }).catch((error) => { throw error.code === 'EntityAlreadyExists' ? new FieldError(name, error.message) : error })
    isCreated = true
    if (PolicyDocument) {
      await account.run('PutUserPolicy', { UserName, PolicyName: RIGHTS, PolicyDocument }).catch(async (error) => {
        await account.run('DeleteUser', { UserName }).catch(() => lacks('these permissions were not saved')(error))
        isCreated = false
        const advice = error.code === 'LimitExceeded' ? ' Give some of the buckets to a group instead.' : ''
        throw new Error(`The user was not created. ${error.message}${advice}`)
      })
    }
    const isWanted = account.mayCreateKeys && key.querySelector('input').checked
    const made = isWanted && await account.run('CreateAccessKey', { UserName }).catch(lacks('its access key was not'))
    return { UserName, key: made ? made.AccessKey : undefined }
  }
  const content = [field('Name', name, 'Letters, digits and +=,.@_-'), form.element, account.mayCreateKeys ? key : noKey]
  const made = await ask({ title: 'Create a user', content, confirm: 'Create', submit })
  if (made?.key) await showKey(made.key)
  return made?.UserName ?? (isCreated ? name.value : undefined)
}

const usersOf = (account, session) => register(account, {
  noun: 'user',
  names: () => listUsers(account),
  create: () => createUser(account),
  remove: (UserName) => account.delete('DeleteUser', { UserName }, async () => {
    const owner = { UserName }
    // The session would end after the first step.
    if (account.isOwn && account.callerArn.includes(':user/') && account.callerArn.endsWith(`/${UserName}`)) throw new Error('You cannot delete the user as whom you are signed in.')
    const [keys, groups] = await Promise.all([account.list('ListAccessKeys', 'AccessKeyMetadata', owner), account.list('ListGroupsForUser', 'Groups', owner)])
    return [
      ...keys.map(({ AccessKeyId }) => account.step(`deleted the key ${AccessKeyId}`, 'DeleteAccessKey', { ...owner, AccessKeyId })),
      ...groups.map(({ GroupName }) => account.step(`removed the user from ${GroupName}`, 'RemoveUserFromGroup', { ...owner, GroupName })),
      ...await policyRemovals(account, 'User', UserName),
    ]
  }),
  leftovers: (user) => !user.role && bucketGrants(session, user, 'These statements stay, and can apply to a new user with the same name. Remove those that you no longer need.'),
  parts: ({ name, Arn, UserId, role, about, status }, redraw, { found, openOne }) => {
    const isKey = Boolean(role)
    return Promise.all([
      isKey && h('p', {}, `${role}. ${about}`),
      keys(account, name, redraw, { isFixed: isKey, status }),
      serviceAccounts(found.filter(({ OwnerId }) => OwnerId && OwnerId === UserId), openOne),
      groups(account, name, redraw, { isKey }),
      policies(account, 'User', name, redraw, { isKey }),
      !isKey && bucketGrants(session, { Arn, UserId }),
    ])
  },
})

// The users in a group.
const members = async (account, GroupName, redraw) => {
  const [own, all] = await Promise.all([account.list('GetGroup', 'Users', { GroupName }), listUsers(account)])
  const names = own.map(({ UserName }) => UserName)
  const others = all.filter(({ role }) => !role).map(({ name }) => name)
  const notes = new Map(all.map(({ name, role }) => [name, role]))
  const pairOf = (UserName) => ({ UserName, GroupName })
  return memberships(account, { title: 'Members', none: 'The group has no members.', prompt: 'Choose a user', names, others, pairOf, notes }, redraw)
}

const groupsOf = (account) => register(account, {
  noun: 'group',
  names: async () => (await account.list('ListGroups', 'Groups')).map((group) => ({ ...group, name: group.GroupName })),
  create: () => askName('Create a group', 'The policies of a group apply to all of its users.', (GroupName) => account.run('CreateGroup', { GroupName })),
  remove: (GroupName) => account.delete('DeleteGroup', { GroupName }, async () => [
    ...(await account.list('GetGroup', 'Users', { GroupName })).map(({ UserName }) => account.step(`removed ${UserName}`, 'RemoveUserFromGroup', { UserName, GroupName })),
    ...await policyRemovals(account, 'Group', GroupName),
  ]),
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
      await json('POST', '/v1/users', { id: id.value, display_name: id.value, replace_keys: false, ...key }).catch((error) => {
        throw error.code === 'UserExists' ? new FieldError(id, 'An account with this name already exists.') : error
      })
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
    const parts = tabs('Categories', [['users', 'Users', usersOf(account, session)], ['groups', 'Groups', groupsOf(account)], ['policies', 'Policies', policiesOf(account)]])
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
