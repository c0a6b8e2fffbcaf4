// Downloads several objects and folders as one archive, which the server writes while it sends it.

import { errorOf, json, local } from './api.js'
import { fail, h, tell } from './dom.js'
import { plural } from './format.js'

// The longest selection that the server reads.
const LENGTH_MAX = 1 << 20

// The browser saves what arrives in this frame. If a document appears there instead, it is an error.
const frame = h('iframe', { name: 'archive', title: 'Downloads', hidden: true })
// What the frame was asked for.
let asked = ''

// Asks again, because the page cannot read what the frame shows, and returns the reason of the refusal.
const refusal = async () => {
  const control = new AbortController()
  const response = await fetch(local('/archive'), { method: 'POST', body: asked, signal: control.signal })
  if (!response.ok) return errorOf(response.status, await response.text()).message
  control.abort()
  return 'The download could not start. Try again.'
}

// Asks for an archive with a form, whose answer the browser saves.
const send = (selection) => {
  if (!frame.isConnected) {
    document.body.append(frame)
    frame.addEventListener('load', () => refusal().then((reason) => tell(reason, 'bad'), fail))
  }
  asked = `selection=${JSON.stringify(selection)}`
  const form = h('form', { method: 'post', action: local('/archive'), enctype: 'text/plain', target: frame.name, hidden: true },
    h('input', { type: 'hidden', name: 'selection', value: JSON.stringify(selection) }))
  document.body.append(form)
  form.submit()
  form.remove()
}

// Downloads the objects and folders with these names below `folder`. An empty name among the folders means all of it.
export const downloadArchive = async ({ bucket, folder, objects = [], folders = [], asOf }) => {
  const selection = { bucket, folder, objects, folders, as_of: asOf }
  if (JSON.stringify(selection).length > LENGTH_MAX) throw new Error('Too many items are selected. Download the whole folder instead.')
  const { objects: count, proof } = await json('POST', '/archive/count', selection)
  if (!count) {
    tell('There are no objects to download.')
    return
  }
  send({ ...selection, proof })
  tell(`Downloading ${plural(count, 'object')}. If any object cannot be read, the browser reports a failed download.`)
}
