// Policies of users and groups, and the managed ones, which several of them can have.

import { unless } from './api.js'
import { ask, button, field, h, show, sure } from './dom.js'
import { plural } from './format.js'
import { atField, inSteps, picker, requireUnchanged } from './forms.js'
import { askName, random } from './iam.js'
import { live } from './live.js'
import { statements } from './policy_text.js'
import { NAME as RIGHTS, policyOf, rightsForm, rightsOf } from './rights.js'
import { shown } from './settings/policy.js'

const EXAMPLE = JSON.stringify({
  Version: '2012-10-17',
  Statement: [{ Effect: 'Allow', Action: ['s3:GetObject', 's3:ListBucket'], Resource: ['arn:aws:s3:::BUCKET', 'arn:aws:s3:::BUCKET/*'] }],
}, null, 2)

const pretty = (document) => JSON.stringify(JSON.parse(document), null, 2)

// Edits the policy that `load` returns, or a new policy if there is none.
const editPolicy = async (title, load, save) => {
  const stored = await load()
  const document = stored ? pretty(stored) : EXAMPLE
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
  const submit = async () => {
    if (stored && area.value === document) return
    await requireUnchanged(stored, load)
    await atField(() => area, () => save(area.value))
  }
  return ask({ title, wide: true, content: [field('Policy', area), words], confirm: save && 'Save', submit })
}

const NAMES = { User: 'UserName', Group: 'GroupName' }

// The policies of a user or a group. A service account or a personal key gets no new ones here, because they would grant nothing.
export const policies = async (account, kind, name, redraw, { isKey } = {}) => {
  const owner = { [NAMES[kind]]: name }
  const [attached, own, managed] = await Promise.all([
    account.list(`ListAttached${kind}Policies`, 'AttachedPolicies', owner),
    account.list(`List${kind}Policies`, 'PolicyNames', owner),
    account.list('ListPolicies', 'Policies'),
  ])
  const load = async (PolicyName) => (await unless(['NoSuchEntity'], account.run(`Get${kind}Policy`, { ...owner, PolicyName })))?.PolicyDocument
  const edit = async (PolicyName) => {
    const id = PolicyName ?? `policy-${random(6).toLowerCase().replace(/[-_]/g, '0')}`
    const save = (PolicyDocument) => account.run(`Put${kind}Policy`, { ...owner, PolicyName: id, PolicyDocument })
    await editPolicy(`${id} of ${name}`, () => PolicyName && load(id), account.mayChange && save)
    await redraw()
  }
  const editRights = async () => {
    const stored = await load(RIGHTS)
    const rights = stored ? rightsOf(JSON.parse(stored)) : { buckets: [], names: false, keys: false }
    if (!rights || isKey || !account.mayChange) return edit(RIGHTS)
    const form = rightsForm(rights, account.buckets)
    const save = async () => {
      const PolicyDocument = policyOf(await form.read())
      if (PolicyDocument === policyOf(rights)) return
      await requireUnchanged(stored, () => load(RIGHTS))
      await account.run(`${PolicyDocument ? 'Put' : 'Delete'}${kind}Policy`, { ...owner, PolicyName: RIGHTS, PolicyDocument })
      await redraw()
    }
    return ask({ title: `Permissions for ${name}`, content: form.element, submit: save })
  }
  const change = async (operation, parameters) => {
    await account.run(`${operation}${kind}Policy`, { ...owner, ...parameters })
    await redraw()
  }
  const free = managed.filter(({ Arn }) => !attached.some(({ PolicyArn }) => PolicyArn === Arn))
  const attach = picker('Choose a policy', free.map(({ Arn, PolicyName }) => [Arn, PolicyName]), 'Attach', (PolicyArn) => change('Attach', { PolicyArn }))
  const line = (title, open, verb, text, parameters) => h('li', {}, open ? button(title, open, { kind: 'link' }) : h('div', {}, title),
    account.mayChange && button(verb, () => sure(`${verb} ${title}?`, text, verb, () => change(verb, parameters)), { kind: 'plain danger' }))
  const effect = `What the policy allows or denies no longer applies to ${name}.`
  const lines = [
    ...attached.map(({ PolicyName, PolicyArn }) => line(PolicyName, undefined, 'Detach', effect, { PolicyArn })),
    ...own.map((PolicyName) => line(PolicyName === RIGHTS ? 'Bucket permissions' : PolicyName,
      () => (PolicyName === RIGHTS ? editRights() : edit(PolicyName)), 'Delete', `${effect} The policy cannot be restored.`, { PolicyName })),
  ]
  if (isKey && !lines.length) return undefined
  return h('section', { class: 'stack tight' }, h('h3', {}, 'Policies'),
    isKey && h('p', { class: 'quiet' }, 'These policies can only restrict the permissions of the owner.'),
    lines.length ? h('ul', { class: 'card sentences' }, lines)
      : h('p', { class: 'quiet' }, kind === 'User' ? 'No policies are attached directly to this user. Group policies still apply.' : 'This group has no policies, so it grants no permissions.'),
    account.mayChange && !isKey && [attach, h('div', { class: 'actions' }, !own.includes(RIGHTS) && button('Bucket permissions', editRights), button('Write a policy', () => edit()))])
}

// Returns the steps that remove all policies of a user or a group.
export const policyRemovals = async (account, kind, name) => {
  const owner = { [NAMES[kind]]: name }
  const attached = await account.list(`ListAttached${kind}Policies`, 'AttachedPolicies', owner)
  const own = await account.list(`List${kind}Policies`, 'PolicyNames', owner)
  return [
    ...attached.map(({ PolicyName, PolicyArn }) => account.step(`detached ${PolicyName}`, `Detach${kind}Policy`, { ...owner, PolicyArn })),
    ...own.map((PolicyName) => account.step(`deleted the policy ${PolicyName}`, `Delete${kind}Policy`, { ...owner, PolicyName })),
  ]
}

// The managed policies, which can be attached to several users and groups.
export const policiesOf = (account) => {
  const place = h('div', { class: 'stack', tabindex: '-1' })
  const isOwn = ({ Arn }) => !Arn.includes(':aws:policy/')
  // Returns the versions that are not in use, the oldest last.
  const old = async ({ Arn }) => {
    const versions = await account.list('ListPolicyVersions', 'Versions', { PolicyArn: Arn })
    return versions.filter((version) => !version.IsDefaultVersion).sort((one, other) => other.CreateDate.localeCompare(one.CreateDate))
  }
  const drop = ({ Arn }, { VersionId }) => account.step(`deleted the version ${VersionId}`, 'DeletePolicyVersion', { PolicyArn: Arn, VersionId })
  const load = async () => {
    const found = await account.list('ListPolicies', 'Policies')
    const inspect = async (policy) => {
      const { Arn: PolicyArn, PolicyName } = policy
      const read = async () => {
        const { Policy } = await account.run('GetPolicy', { PolicyArn })
        return (await account.run('GetPolicyVersion', { PolicyArn, VersionId: Policy.DefaultVersionId })).PolicyVersion.Document
      }
      const save = async (PolicyDocument) => {
        const create = () => account.run('CreatePolicyVersion', { PolicyArn, PolicyDocument, SetAsDefault: 'true' })
        // The oldest version makes room only for a document that is otherwise valid.
        await create().catch(async (error) => {
          if (error.code !== 'LimitExceeded' || !error.message.includes('versions')) throw error
          await inSteps([drop(policy, (await old(policy)).at(-1)), ['', create]])
        })
      }
      await editPolicy(PolicyName, read, account.mayChange && isOwn(policy) && save)
      await draw()
    }
    const remove = (policy) => sure(`Delete ${policy.PolicyName}?`, 'A policy can be deleted only if it is not attached to any user, group or role.', 'Delete', async () => {
      await account.delete('DeletePolicy', { PolicyArn: policy.Arn }, async () => {
        const { Policy } = await account.run('GetPolicy', { PolicyArn: policy.Arn })
        if (Policy.AttachmentCount > 0) throw new Error('The policy is still attached. Detach it first.')
        return (await old(policy)).map((version) => drop(policy, version))
      })
      await draw()
    })
    const create = async () => {
      const name = await askName('Create a policy', 'It can then be attached to users and groups.', () => undefined)
      if (name) await editPolicy(name, () => undefined, (PolicyDocument) => account.run('CreatePolicy', { PolicyName: name, PolicyDocument }))
      await draw()
    }
    const row = (policy) => h('li', {},
      h('div', {}, button(policy.PolicyName, () => inspect(policy), { kind: 'link' }),
        h('div', { class: 'quiet small' }, [policy.Description, `attached ${plural(policy.AttachmentCount, 'time')}`].filter(Boolean).join(' · '))),
      account.mayChange && isOwn(policy) && button('Delete', () => remove(policy), { kind: 'plain danger' }))
    const sorted = [...found.filter(isOwn), ...found.filter((policy) => !isOwn(policy))]
    return [account.mayChange && h('div', {}, button('Create a policy', create, { kind: 'main' })), h('ul', { class: 'card sentences' }, sorted.map(row))]
  }
  const draw = live(place, load)
  return () => draw().then(() => place)
}
