// The statements of bucket policies that name a user. They grant access that the user's own policies do not show.

import { json, operates } from './api.js'
import { h } from './dom.js'
import { shown } from './settings/policy.js'

// Asks what `cairn admin user show --bucket-policies` asks.
const review = async ({ Arn, UserId }) => {
  const found = { statements: [], unreadable: [] }
  for (let after = ''; after !== null;) {
    const { access, next } = await json('GET', `/v1/buckets?${new URLSearchParams({ naming: Arn, user_id: UserId, after })}`)
    found.statements.push(...access.statements)
    found.unreadable.push(...access.unreadable)
    after = next
  }
  return found
}

const line = ({ bucket, document }) => h('li', {}, h('div', {},
  h('a', { href: `#/settings?${new URLSearchParams({ bucket, part: 'policy' })}` }, bucket), shown(JSON.parse(document))))

// Creates the section. `note` is shown if there are statements.
export const bucketGrants = async (session, user, note) => {
  const section = (...content) => h('section', { class: 'stack tight' }, h('h3', {}, 'Bucket policies'), content)
  if (!operates(session, 'ReadUsage') || !operates(session, 'ReadAccounts')) {
    return section(h('p', { class: 'quiet' }, 'Bucket policies can name this user too. Only an administrator of the cluster can search them.'))
  }
  const { statements, unreadable } = await review(user)
  return section(
    statements.length > 0 && [note && h('p', { class: 'note warn' }, note), h('ul', { class: 'card sentences' }, statements.map(line))],
    unreadable.length > 0 && h('p', { class: 'note warn' }, `The settings of these buckets cannot be read: ${unreadable.join(', ')}.`),
    !statements.length && !unreadable.length && h('p', { class: 'quiet' }, 'No bucket policy names this user or its account.'))
}
