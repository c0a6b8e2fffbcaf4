// Access keys: those of the signed-in user, who manages them here, and those of any user on the page of the user.

import { allowed, operates, unless } from './api.js'
import { button, confirmed, h, show, sure } from './dom.js'
import { time } from './format.js'
import { Account, showKey } from './iam.js'
import { live } from './live.js'
import { everybodysKeys, open as openPersonal } from './personal_keys.js'
import { serviceAccounts } from './service_accounts.js'

// Access keys that a user can have.
const KEYS_MAX = 2

const hasExpired = ({ Expiration }) => Date.parse(Expiration) <= Date.now()

// Creates the list of access keys. Without an owner, they are those of the signed-in user. The key of a service account or a
// person `isFixed`: it is created and deleted with its record. `status` replaces "Active" if more is known about it.
export const accessKeys = async (account, owner, redraw, { isFixed, status = 'Active' } = {}) => {
  const found = await account.list('ListAccessKeys', 'AccessKeyMetadata', owner)
  const uses = await Promise.all(found.map(({ AccessKeyId }) => account.lastUse(AccessKeyId)))
  const create = async () => {
    await showKey((await account.run('CreateAccessKey', owner)).AccessKey)
    await redraw()
  }
  const change = async ({ AccessKeyId, Status }) => {
    if (Status === 'Active') await confirmed(`Deactivate ${AccessKeyId}?`, 'Applications and console sessions that use this key lose access immediately. If you signed in with it, you cannot activate it again.', 'Deactivate')
    await account.run('UpdateAccessKey', { ...owner, AccessKeyId, Status: Status === 'Active' ? 'Inactive' : 'Active' })
    await redraw()
  }
  const remove = ({ AccessKeyId }) => sure(`Delete ${AccessKeyId}?`, 'Applications and people that use this key lose access immediately.', 'Delete', async () => {
    await account.run('DeleteAccessKey', { ...owner, AccessKeyId })
    await redraw()
  })
  const row = (key, index) => h('li', {},
    h('div', {}, h('code', {}, key.AccessKeyId),
      h('div', { class: 'quiet small' }, [hasExpired(key) ? 'Expired' : key.Status === 'Active' ? status : 'Inactive', `created ${time(key.CreateDate)}`,
        key.Expiration && `valid until ${time(key.Expiration)}`, uses[index]].filter(Boolean).join(', '))),
    account.mayChange && h('div', { class: 'actions' }, button(key.Status === 'Active' ? 'Deactivate' : 'Activate', () => change(key), { kind: 'plain' }),
      !isFixed && button('Delete', () => remove(key), { kind: 'plain danger' })))
  const isFull = found.length >= KEYS_MAX
  const obstacle = isFull ? `A user can have at most ${KEYS_MAX} keys.` : !account.mayCreateKeys && 'To create keys, sign in with a permanent access key.'
  return [found.length ? h('ul', { class: 'card sentences tall' }, found.map(row)) : h('p', { class: 'quiet' }, 'There are no access keys.'),
    account.mayChange && !isFixed && h('div', { class: 'actions' }, button('Create an access key', create, { disabled: Boolean(obstacle) }),
      obstacle && h('span', { class: 'quiet small' }, obstacle))]
}

export const open = async ({ main, session }) => {
  if (session.caller.person) return openPersonal({ main, session })
  const { arn } = session.caller
  const account = new Account(session.caller.account, session)
  const changes = ['iam:CreateAccessKey', 'iam:UpdateAccessKey', 'iam:DeleteAccessKey']
  account.mayChange ||= !operates(session, 'ReadAccounts') || (await allowed(changes, { resource: arn })).size > 0
  const place = h('div', { class: 'stack narrow', tabindex: '-1' })
  const draw = live(place, async () => await unless(['AccessDenied'], accessKeys(account, {}, draw)) ??
    h('p', { class: 'note' }, 'You do not have permission to list the access keys of your user. An administrator can grant it on the Users page, under "Bucket permissions".'))
  const others = h('div', { class: 'stack' })
  const drawOthers = live(others, () => everybodysKeys(session, drawOthers))
  const isRoot = arn.endsWith(':root')
  const isServiceAccount = arn.includes(':user/access-keys/')
  const services = h('div', { class: 'stack', tabindex: '-1' })
  const drawServices = live(services, () => serviceAccounts(account, drawServices))
  show(main, h('div', {}, h('h1', {}, 'Access keys'),
    h('p', { class: 'quiet' }, 'Access keys let applications use the store on your behalf. To rotate a key, create a new key, update your applications, then delete the old key.'),
    isRoot && h('p', { class: 'quiet' }, 'The primary key of the root user cannot be deleted and is not listed here.')),
  isServiceAccount ? h('p', { class: 'note' }, 'You are signed in with a service account. To manage keys, sign in with an access key of its user.') : [place, services],
  others)
  if (!isServiceAccount) await Promise.all([draw(), drawServices()])
  if (session.allowed.users && session.caller.account === 'root') await drawOthers()
}
