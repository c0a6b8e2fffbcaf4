// Operations of IAM, and new access keys.

import { json, operates, server } from './api.js'
import { ask, command, field, h } from './dom.js'
import { time } from './format.js'
import { inSteps } from './forms.js'

// Carries out operations of IAM, on the account of the user or, for the operator, on any.
export class Account {
  constructor(id, session) {
    this.isOwn = id === session.caller.account
    this.path = this.isOwn ? '/v1/iam' : `/v1/accounts/${encodeURIComponent(id)}`
    // The pages offer no changes that are known to be refused.
    this.mayChange = this.isOwn ? session.allowed.userChanges : operates(session, 'ControlAccounts')
    this.mayCreateKeys = !session.caller.temporary
    this.callerArn = session.caller.arn
  }

  run(operation, parameters = {}) {
    return json('POST', `${this.path}/${operation}`, parameters)
  }

  // Returns all items of a list.
  async list(operation, name, parameters = {}) {
    const found = []
    let Marker
    do {
      const page = await this.run(operation, { ...parameters, MaxItems: 1000, Marker })
      found.push(...page[name])
      Marker = page.IsTruncated ? page.Marker : undefined
    } while (Marker)
    return found
  }

  // Returns an operation as a step for `inSteps`.
  step(result, operation, parameters) {
    return [result, () => this.run(operation, parameters)]
  }

  // Deletes a user, a group or a policy. As on AWS, its parts must go first, and `parts` returns the steps for that. The first
  // attempt reveals a missing permission before anything has changed.
  async delete(operation, parameters, parts) {
    try {
      await this.run(operation, parameters)
    } catch (error) {
      if (error.code !== 'DeleteConflict') throw error
      await inSteps([...await parts(), this.step('', operation, parameters)])
    }
  }

  // Says when an access key was last used, or returns undefined if the user may not know that. The record lags by up to an
  // hour, and has no uses at other sites or from before an import, so a key without a record may well be in use.
  async lastUse(AccessKeyId) {
    try {
      const { AccessKeyLastUsed: last } = await this.run('GetAccessKeyLastUsed', { AccessKeyId })
      return last?.LastUsedDate ? `last recorded use ${time(last.LastUsedDate)}` : 'no use recorded at this site'
    } catch {
      return undefined
    }
  }
}

// Shows a new secret key, which nobody can read again.
export const showKey = ({ AccessKeyId, SecretAccessKey }) => {
  const line = (name, value) => h('div', { class: 'field' }, h('span', { class: 'label' }, name), command(value))
  return ask({
    title: 'New access key',
    confirm: '',
    isFinal: true,
    content: [h('p', { class: 'note warn' }, 'Save the secret key now. It cannot be shown again.'),
      line('Access key', AccessKeyId), line('Secret key', SecretAccessKey), line('S3 endpoint', server.s3_url), line('Region', server.region)],
  })
}

const LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'
// Returns a random text.
export const random = (length) => [...crypto.getRandomValues(new Uint8Array(length))].map((byte) => LETTERS[byte % 64]).join('')

// Creates an input for the name of a user, a group or a policy.
export const nameInput = () => h('input', { required: true, maxlength: '64', pattern: '[\\w+=,.@\\-]+', spellcheck: 'false', autocapitalize: 'off', autocomplete: 'off' })

// Asks for a name, and returns it after `submit` has succeeded with it.
export const askName = (title, hint, submit) => {
  const name = nameInput()
  return ask({ title, content: field('Name', name, hint), confirm: 'Create', submit: async () => { await submit(name.value); return name.value } })
}
