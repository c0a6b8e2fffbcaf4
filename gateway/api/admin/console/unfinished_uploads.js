// The multipart uploads that were begun and not completed: the browser remembers its own, and the server lists all.

import { s3, storageName, unless, xml } from './api.js'
import { ask, button, confirmed, h, table, tell } from './dom.js'
import { chosenFiles } from './files.js'
import { time } from './format.js'
import { decodeKey } from './listing.js'
import { all, text } from './xml.js'

// The place where the browser remembers unfinished uploads, and how many of them.
const MEMORY = storageName('uploads')
const REMEMBERED_MAX = 200

// Names the upload of a file. Different files can get the same name, so it only tells which parts are worth comparing.
export const uploadName = (bucket, key, file) => JSON.stringify([bucket, key, file.size, file.lastModified])

// Returns the IDs of the uploads that this browser has begun, by their names.
export const remembered = () => JSON.parse(localStorage.getItem(MEMORY) ?? '{}')
const store = (entries) => localStorage.setItem(MEMORY, JSON.stringify(Object.fromEntries(entries.slice(-REMEMBERED_MAX))))
export const remember = (name, id) => store([...Object.entries(remembered()), [name, id]])
export const forget = (id) => store(Object.entries(remembered()).filter(([, other]) => other !== id))

// Deletes the parts of an upload.
export const discard = async ({ bucket, key, id }) => {
  await unless(['NoSuchUpload'], s3('DELETE', bucket, key, { query: { uploadId: id } }))
  forget(id)
}

// A user who may not list uploads still finds those of this browser.
const ownUploads = async (bucket, folder) => {
  const found = []
  for (const [name, id] of Object.entries(remembered())) {
    const [place, key] = JSON.parse(name)
    if (place !== bucket || !key.startsWith(folder)) continue
    const query = { uploadId: id, 'max-parts': '1' }
    if (await unless(['NoSuchUpload', 'AccessDenied'], s3('GET', bucket, key, { query }))) found.push({ bucket, key, id })
  }
  return found
}

// Returns the first 1,000 unfinished uploads in a folder and its subfolders. `hasMore` tells that there are others.
export const unfinishedUploads = async (bucket, folder) => {
  const query = { uploads: true, prefix: folder, 'encoding-type': 'url' }
  const page = await unless(['AccessDenied'], xml('GET', bucket, '', { query }))
  const describe = (one) => ({ bucket, key: decodeKey(text(one, 'Key')), id: text(one, 'UploadId'), begun: text(one, 'Initiated') })
  return { uploads: page ? all(page, 'Upload').map(describe) : await ownUploads(bucket, folder), hasMore: text(page, 'IsTruncated') === 'true' }
}

// Lists uploads in a dialog. `resume` gets a key and its file.
export const showUnfinished = (uploads, resume) => {
  const chooseFile = async ({ bucket, key, id }, control) => {
    const [[, file] = []] = await chosenFiles(false)
    if (!file) return
    if (remembered()[uploadName(bucket, key, file)] !== id) throw new Error(`This is not the file of ${key}: its size or time differs.`)
    resume(key, file)
    control.closest('dialog').close()
  }
  const remove = async (upload, control) => {
    await confirmed(`Discard the upload of ${upload.key}?`, 'Its parts are deleted. If a program is still sending them, its upload fails.', 'Discard')
    await discard(upload)
    control.closest('tr').remove()
    tell('Upload discarded')
  }
  const own = new Set(Object.values(remembered()))
  const actions = (upload) => h('div', { class: 'actions' },
    own.has(upload.id) && button('Resume…', ({ target }) => chooseFile(upload, target), { kind: 'plain' }),
    button('Discard', ({ target }) => remove(upload, target), { kind: 'plain danger' }))
  const columns = [['Object', ({ key, begun }) => [key, h('div', { class: 'quiet small' }, begun && `Started ${time(begun)}`)], 'wrap'], ['Actions', actions, 'number']]
  const about = h('p', {}, 'The parts of these uploads take up space. To resume an upload of this browser, choose its file again.')
  return ask({ title: 'Unfinished uploads', wide: true, confirm: '', content: [about, table('Unfinished uploads', columns, uploads)] })
}
