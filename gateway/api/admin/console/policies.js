// Policies of users and groups, and the managed ones, which several of them can have.

import { ask, button, field, h, select, show, sure, tell } from './dom.js'
import { plural } from './format.js'
import { askName, random } from './iam.js'
import { statements } from './policy_text.js'
import { NAME as RIGHTS, policyOf, rightsForm, rightsOf } from './rights.js'
import { shown } from './settings/policy.js'

const EXAMPLE = JSON.stringify({
  Version: '2012-10-17',
  Statement: [{ Effect: 'Allow', Action: ['s3:GetObject', 's3:ListBucket'], Resource: ['arn:aws:s3:::BUCKET', 'arn:aws:s3:::BUCKET/*'] }],
}, null, 2)

const editPolicy = (title, document, save) => {
  const area = h('textarea', { rows: '16', spellcheck: 'false', readonly: !save, value: document })
  const words = h('ul', { class: 'card sentences' })
  const draw = () => {
    try {
      show(words, statements(JSON.parse(area.value)).map((statement) => h('li', {}, shown(statement))))
    } catch {
      show(words, h('li', { class: 'quiet' }, 'This is not valid JSON yet.'))
    }
  }
  area.addEventListener('input', draw)
  draw()
  return ask({ title, wide: true, content: [field('Policy', area), words], confirm: save && 'Save', submit: () => save(area.value) })
}

const NAMES = { User: 'UserName', Group: 'GroupName' }

const pretty = (document) => JSON.stringify(JSON.parse(document), null, 2)

// The policies of a user or a group. A service account or a personal key gets no new ones here, because they would grant nothing.
export const policies = async (account, kind, name, redraw, { isKey } = {}) => {
  const owner = { [NAMES[kind]]: name }
  const [attached, own, managed] = await Promise.all([
    account.list(`ListAttached${kind}Policies`, 'AttachedPolicies', owner),
    account.list(`List${kind}Policies`, 'PolicyNames', owner),
    account.list('ListPolicies', 'Policies'),
  ])
  const edit = async (PolicyName) => {
    const found = PolicyName && await account.run(`Get${kind}Policy`, { ...owner, PolicyName })
    const document = found ? pretty(found.PolicyDocument) : EXAMPLE
    const id = PolicyName ?? `policy-${random(6).toLowerCase().replace(/[-_]/g, '0')}`
    const save = (PolicyDocument) => account.run(`Put${kind}Policy`, { ...owner, PolicyName: id, PolicyDocument })
    await editPolicy(`${id} of ${name}`, document, account.mayChange && save)
    await redraw()
  }
  const editRights = async () => {
    const found = own.includes(RIGHTS) && JSON.parse((await account.run(`Get${kind}Policy`, { ...owner, PolicyName: RIGHTS })).PolicyDocument)
    const rights = found ? rightsOf(found) : { buckets: [], names: false, keys: false }
    if (!rights || isKey || !account.mayChange) return edit(RIGHTS)
    const form = rightsForm(rights, account.buckets)
    const save = async () => {
      await saveRights(account, kind, name, form.read(), own)
      await redraw()
    }
    return ask({ title: `Permissions for ${name}`, content: form.element, submit: save })
  }
  const free = managed.filter(({ Arn }) => !attached.some(({ PolicyArn }) => PolicyArn === Arn))
  const chosen = select([['', 'Attach a policy…'], ...free.map(({ Arn, PolicyName }) => [Arn, PolicyName])], '', { 'aria-label': 'Attach a policy' })
  chosen.addEventListener('change', async () => {
    await account.run(`Attach${kind}Policy`, { ...owner, PolicyArn: chosen.value }).catch((error) => tell(error.message, 'bad'))
    await redraw()
  })
  const line = (title, open, remove) => h('li', {}, open ? button(title, open, { kind: 'link' }) : h('div', {}, title),
    account.mayChange && button('Remove', async () => { await remove(); await redraw() }, { kind: 'plain danger' }))
  const lines = [
    ...attached.map(({ PolicyName, PolicyArn }) => line(PolicyName, undefined, () => account.run(`Detach${kind}Policy`, { ...owner, PolicyArn }))),
    ...own.map((PolicyName) => line(PolicyName === RIGHTS ? 'Bucket permissions' : PolicyName, () => (PolicyName === RIGHTS ? editRights() : edit(PolicyName)), () => account.run(`Delete${kind}Policy`, { ...owner, PolicyName }))),
  ]
  if (isKey && !lines.length) return undefined
  return h('section', { class: 'stack tight' }, h('h3', {}, 'Policies'),
    isKey && h('p', { class: 'quiet' }, 'These policies can only restrict the permissions of the owner.'),
    lines.length ? h('ul', { class: 'card sentences' }, lines)
      : h('p', { class: 'quiet' }, kind === 'User' ? 'No policies are attached directly to this user. Group policies still apply.' : 'This group has no policies, so it grants no permissions.'),
    account.mayChange && !isKey && h('div', { class: 'actions' }, !own.includes(RIGHTS) && button('Bucket permissions', editRights), chosen, button('Write a policy', () => edit())))
}

// Stores the rights of a user or a group, or removes them if nothing is left.
export const saveRights = async (account, kind, name, rights, own = []) => {
  const owner = { [NAMES[kind]]: name, PolicyName: RIGHTS }
  const PolicyDocument = policyOf(rights)
  if (PolicyDocument) await account.run(`Put${kind}Policy`, { ...owner, PolicyDocument })
  else if (own.includes(RIGHTS)) await account.run(`Delete${kind}Policy`, owner)
}

// Removes all policies of a user or a group.
export const dropPolicies = async (account, kind, name) => {
  const owner = { [NAMES[kind]]: name }
  for (const { PolicyArn } of await account.list(`ListAttached${kind}Policies`, 'AttachedPolicies', owner)) await account.run(`Detach${kind}Policy`, { ...owner, PolicyArn })
  for (const PolicyName of await account.list(`List${kind}Policies`, 'PolicyNames', owner)) await account.run(`Delete${kind}Policy`, { ...owner, PolicyName })
}

// A policy has at most this many versions.
const VERSIONS_MAX = 5

// The managed policies, which can be attached to several users and groups.
export const policiesOf = (account) => {
  const place = h('div', { class: 'stack', tabindex: '-1' })
  const isOwn = ({ Arn }) => !Arn.includes(':aws:policy/')
  // Returns the versions that are not in use, the oldest last.
  const old = async ({ Arn }) => {
    const versions = await account.list('ListPolicyVersions', 'Versions', { PolicyArn: Arn })
    return versions.filter((version) => !version.IsDefaultVersion).sort((one, other) => other.CreateDate.localeCompare(one.CreateDate))
  }
  const drop = ({ Arn }, { VersionId }) => account.run('DeletePolicyVersion', { PolicyArn: Arn, VersionId })
  const draw = async () => {
    const found = await account.list('ListPolicies', 'Policies')
    const inspect = async (policy) => {
      const { Arn, PolicyName, DefaultVersionId } = policy
      const { PolicyVersion } = await account.run('GetPolicyVersion', { PolicyArn: Arn, VersionId: DefaultVersionId })
      const save = async (PolicyDocument) => {
        const versions = await old(policy)
        if (versions.length >= VERSIONS_MAX - 1) await drop(policy, versions.at(-1))
        await account.run('CreatePolicyVersion', { PolicyArn: Arn, PolicyDocument, SetAsDefault: 'true' })
      }
      await editPolicy(PolicyName, pretty(PolicyVersion.Document), account.mayChange && isOwn(policy) && save)
      await draw()
    }
    const remove = (policy) => sure(`Delete ${policy.PolicyName}?`, 'A policy can be deleted only if it is not attached to any user, group or role.', 'Delete', async () => {
      for (const version of await old(policy)) await drop(policy, version)
      await account.run('DeletePolicy', { PolicyArn: policy.Arn })
      await draw()
    })
    const create = async () => {
      const name = await askName('Create a policy', 'It can then be attached to users and groups.', () => undefined)
      if (name) await editPolicy(name, EXAMPLE, (PolicyDocument) => account.run('CreatePolicy', { PolicyName: name, PolicyDocument }))
      await draw()
    }
    const row = (policy) => h('li', {},
      h('div', {}, button(policy.PolicyName, () => inspect(policy), { kind: 'link' }),
        h('div', { class: 'quiet small' }, [policy.Description, `attached ${plural(policy.AttachmentCount, 'time')}`].filter(Boolean).join(' · '))),
      account.mayChange && isOwn(policy) && button('Delete', () => remove(policy), { kind: 'plain danger' }))
    const sorted = [...found.filter(isOwn), ...found.filter((policy) => !isOwn(policy))]
    show(place, account.mayChange && h('div', {}, button('Create a policy', create, { kind: 'main' })), h('ul', { class: 'card sentences' }, sorted.map(row)))
    return place
  }
  return draw
}
