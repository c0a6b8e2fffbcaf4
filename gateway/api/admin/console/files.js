// Gets files from the user: chosen in a dialog of the browser, or dropped on the page. Each comes with its path, which
// begins with the folder that the user has chosen.

import { fail, h } from './dom.js'

// Lets the user choose files or a folder.
export const chosenFiles = (folders) =>
  new Promise((resolve) => {
    const input = h('input', { type: 'file', multiple: true, webkitdirectory: folders })
    input.addEventListener('change', () => resolve([...input.files].map((file) => [file.webkitRelativePath || file.name, file])))
    input.addEventListener('cancel', () => resolve([]))
    input.click()
  })

const entries = (reader) => new Promise((resolve, reject) => reader.readEntries(resolve, reject))
const fileOf = (entry) => new Promise((resolve, reject) => entry.file(resolve, reject))

const walk = async (entry, folder) => {
  if (entry.isFile) return [[folder + entry.name, await fileOf(entry)]]
  const reader = entry.createReader()
  const found = []
  // A reader returns a folder in pieces.
  for (let some = await entries(reader); some.length; some = await entries(reader)) {
    for (const one of some) found.push(...await walk(one, `${folder}${entry.name}/`))
  }
  return found
}

// Returns the files that were dropped, and those in dropped folders.
const droppedFiles = async (transfer) => {
  // The list of items is empty after the first pause.
  const roots = [...transfer.items].filter((item) => item.kind === 'file').map((item) => [item.webkitGetAsEntry(), item.getAsFile()])
  const found = []
  // A file that comes from a page has no entry in a file system.
  for (const [entry, file] of roots) found.push(...(entry ? await walk(entry, '') : [[file.name, file]]))
  return found
}

// Calls `accept` with the files that the user drops on `place`. Meanwhile, `target` shows where they will go.
export const acceptFiles = (place, target, accept) => {
  const mark = (isOver) => target.classList.toggle('dropping', isOver)
  place.addEventListener('dragover', (event) => mark(event.dataTransfer?.types.includes('Files') ?? false))
  // The pointer also leaves a part of the place when it enters another one.
  place.addEventListener('dragleave', (event) => mark(place.contains(event.relatedTarget)))
  place.addEventListener('drop', (event) => {
    event.preventDefault()
    mark(false)
    droppedFiles(event.dataTransfer).then(accept).catch(fail)
  })
}
