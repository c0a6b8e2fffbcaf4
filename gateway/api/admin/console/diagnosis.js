// The diagnosis of `cairn status`. The server makes it with the functions of that command.

import { json } from './api.js'
import { command, h, refresh, table } from './dom.js'

const KINDS = { critical: 'note bad', warning: 'note warn', notice: 'note' }

const problem = ({ title, text, command: line, severity }) =>
  h('li', { class: KINDS[severity] }, h('p', {}, h('strong', {}, title)), text && h('p', {}, text), line && command(line))

export const problemList = (problems) => problems.length > 0 && h('ul', { class: 'stack tight', 'aria-label': 'Warnings' }, problems.map(problem))

// Shows the state of a machine or a disk.
export const stateBadge = (state) => {
  const hasFailed = ['offline', 'not responding', 'unresponsive', 'failed', 'full'].includes(state)
  return h('span', { class: `badge ${state === 'online' ? 'good' : hasFailed ? 'bad' : 'warn'}` }, state)
}

const memberColumns = (states) => [
  ['Machine', ({ address }) => address, 'name'],
  ['State', ({ address }) => stateBadge(states[address])],
  ['Role', ({ votes }) => (votes ? 'voter' : 'member')],
]

// Says why the server cannot serve requests. The frame shows it above every page.
export const outage = h('section', { class: 'stack tight outage', 'aria-label': 'Diagnosis', hidden: true })

// Updates `outage`, and throws if no page can be current. The health check also answers without a quorum.
export const checkHealth = async () => {
  const { health = {}, problems, states } = await json('GET', '/session?status=health').catch((error) => {
    outage.hidden = true
    throw error
  })
  outage.hidden = health.status !== 'unavailable'
  if (outage.hidden) return
  const { members } = health
  refresh(outage, problemList(problems), members.length > 0 && table('Members', memberColumns(states), members))
  if (members.length > 0) throw new Error('The server has no quorum.')
}
