// Renames objects and folders. Nothing is replaced unless the user says so.

import { path, s3, unless } from './api.js'
import { ask, field, h, sure, tell } from './dom.js'
import { Move, newToken, relocate } from './moves.js'

export const mayRename = (may) => ['s3:GetObject', 's3:PutObject', 's3:DeleteObject'].every((action) => may.has(action))

// Creates the input for a whole name. Typing replaces its last part, without the extension of an object.
const nameInput = (name, isFolder) => {
  const input = h('input', { value: name, required: true, spellcheck: 'false', autocapitalize: 'off', autocomplete: 'off' })
  const start = name.lastIndexOf('/') + 1
  const dot = name.lastIndexOf('.')
  input.setSelectionRange(start, !isFolder && dot > start ? dot : name.length)
  return input
}

const checkName = (bucket, from, to) => {
  if (to === from) throw new Error('The new name is the same as the current name.')
  if (to.startsWith('/')) throw new Error('The name must not start with a slash.')
  // This refuses names that the console could not open afterwards.
  path(bucket, to)
}

// Asks and renames. Returns whether the object has a new name.
export const renameObject = async (bucket, from) => {
  const input = nameInput(from, false)
  const newKey = () => input.value + (input.value.endsWith('/') ? from.split('/').pop() : '')
  const rename = async (conditions) => {
    checkName(bucket, from, newKey())
    const source = [bucket, ...from.split('/')].map(encodeURIComponent).join('/')
    const headers = { 'x-amz-rename-source': `/${source}`, 'x-amz-client-token': newToken(), ...conditions }
    await s3('PUT', bucket, newKey(), { query: { renameObject: true }, headers })
    tell(`Renamed to ${newKey()}`)
    return 'renamed'
  }
  let outcome = await ask({
    title: `Rename ${from}`,
    content: field('New name', input, 'Change the part before a slash to move the object to another folder.'),
    confirm: 'Rename',
    submit: async () => await unless(['PreconditionFailed'], rename({ 'if-none-match': '*' })) ?? 'taken',
  })
  if (outcome === 'taken') {
    const warning = 'An object with this name already exists. Once replaced, it can be restored only if versioning is enabled.'
    outcome = await sure(`Replace ${newKey()}?`, warning, 'Replace', () => rename({}))
  }
  return outcome === 'renamed'
}

// Asks, and begins to move a folder. Returns whether it has begun. `changed` is called at the end.
export const renameFolder = (bucket, from, context) => {
  const input = nameInput(from.slice(0, -1), true)
  const plan = () => {
    const to = input.value.endsWith('/') ? input.value : `${input.value}/`
    if (to === from || !input.value) throw new Error('Enter a new name to see what will be moved.')
    checkName(bucket, from, to)
    if (to.startsWith(from)) throw new Error('A folder cannot be moved into itself.')
    return { bucket, target: bucket, origin: from, destination: to, routes: [{ from, to, isFolder: true }] }
  }
  const fields = field('New name', input, 'Objects are renamed one by one.')
  return relocate(Move, { title: `Rename ${from}`, confirm: 'Rename', fields, plan }, context)
}
