// Builds the document. Text always becomes text nodes, and nothing is parsed as markup.

import { keepingPlace } from './redraw.js'

const SVG = 'http://www.w3.org/2000/svg'

// Sets attributes. Functions become listeners, and `undefined`, `null` and `false` leave an attribute out.
const assign = (element, attributes) => {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') element.addEventListener(name.slice(2), value)
    else if (name === 'value') element.value = value ?? ''
    else if (value === true) element.setAttribute(name, '')
    else if (value !== undefined && value !== null && value !== false) element.setAttribute(name, value)
  }
  return element
}

const fill = (element, children) => {
  const kept = children.flat(Infinity).filter((child) => child !== undefined && child !== null && child !== false)
  element.append(...kept.map((child) => (child instanceof Node ? child : String(child))))
  return element
}

// Creates an element of HTML.
export const h = (name, attributes = {}, ...children) => {
  const element = document.createElement(name)
  fill(element, children)
  return assign(element, attributes)
}

// Creates an element of SVG.
export const svg = (name, attributes = {}, ...children) =>
  fill(assign(document.createElementNS(SVG, name), attributes), children)

// Replaces the content of an element.
export const show = (element, ...children) => {
  element.replaceChildren()
  return fill(element, children)
}

// Like `show`, for a part of the page that changes by itself. Scrolling, focus and selected text stay where they are.
export const refresh = (element, ...children) => keepingPlace(element, () => show(element, ...children))

const ICONS = {
  bucket: 'M3 5h14l-2 11H5z M3 5c0-1.4 3-2 7-2s7 .6 7 2',
  jobs: 'M4 5h12M4 10h8M4 15h5 M14 12v5l3-2.5z',
  clock: 'M10 3a7 7 0 1 0 0 14 7 7 0 0 0 0-14z M10 6v4.5l3 1.5',
  key: 'M13 9.5a3.5 3.5 0 1 0-3.3-2.3L4 13v3h3v-2h2v-2l1.7-1.7c.7.3 1.5.2 2.3-.8z',
  changes: 'M3 10h3l2-5 4 10 2-5h3',
  users: 'M7.5 9a2.5 2.5 0 1 0 0-5 2.5 2.5 0 0 0 0 5z M3 16c0-2.5 2-4 4.5-4S12 13.5 12 16 M13 4.3a2.5 2.5 0 0 1 0 4.6 M14 12.2c1.8.5 3 1.9 3 3.8',
  cluster: 'M3 4h14v5H3z M3 11h14v5H3z M6 6.5h.01 M6 13.5h.01',
  sites: 'M10 3a7 7 0 1 0 0 14 7 7 0 0 0 0-14z M3 10h14 M10 3c-4 4-4 10 0 14 M10 3c4 4 4 10 0 14',
  snapshots: 'M3 6h3l1.5-2h5L14 6h3v10H3z M10 8a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5z',
  folder: 'M3 5h5l2 2h7v9H3z',
  newFolder: 'M3 5h5l2 2h7v9H3z M10 9.5v4 M8 11.5h4',
  tree: 'M3 4h8 M5 4v11h4 M5 9.5h4 M12 9.5h5 M12 15h5',
  file: 'M5 3h7l3 3v11H5z M12 3v3h3',
  upload: 'M10 13V4 M6 8l4-4 4 4 M4 16h12',
  download: 'M10 4v9 M6 9l4 4 4-4 M4 16h12',
  refresh: 'M16 10a6 6 0 1 1-2-4.5L16 7.5 M16 3.5v4h-4',
  search: 'M9 14A5 5 0 1 0 9 4a5 5 0 0 0 0 10z M13 13l4 4',
  close: 'M5 5l10 10M15 5L5 15',
  menu: 'M3 6h14M3 10h14M3 14h14',
  theme: 'M10 3a7 7 0 1 0 0 14z M10 3a7 7 0 0 1 0 14',
  leave: 'M8 4H4v12h4 M12 7l3 3-3 3 M15 10H8',
  copy: 'M7 7h9v9H7z M4 13V4h9',
  rename: 'M4 16l1-4 8-8 3 3-8 8z M11 6l3 3',
  pause: 'M7 5v10M13 5v10',
  play: 'M7 5l8 5-8 5z',
  trash: 'M4 6h12 M8 6V4h4v2 M6 6l.5 10h7L14 6',
  settings: 'M4 6h7 M15 6h1 M4 14h1 M9 14h7 M13 4v4 M7 12v4',
}

export const icon = (name) =>
  svg('svg', { class: 'icon', viewBox: '0 0 20 20', 'aria-hidden': 'true' }, svg('path', { d: ICONS[name] }))

// Creates a button. It does nothing while its action runs, and shows an error of the action. It is not disabled, because
// it would lose the focus.
export const button = (label, action, { kind = '', picture, title, ...attributes } = {}) => {
  const made = h('button', { type: 'button', class: kind || undefined, title, 'aria-label': title, ...attributes },
    picture && icon(picture), label)
  made.addEventListener('click', async (event) => {
    if (made.hasAttribute('aria-disabled')) return
    made.setAttribute('aria-disabled', 'true')
    const around = partsAround(made)
    try {
      await action(event)
    } catch (error) {
      fail(error)
    } finally {
      made.removeAttribute('aria-disabled')
      // The action may have removed the button.
      if (document.activeElement === document.body) around.find((part) => part.isConnected)?.focus({ preventScroll: true })
    }
  })
  return made
}

// Returns the parts of the page around an element that can have the focus, the smallest first.
const partsAround = (element) => {
  const found = []
  for (let part = element.parentElement; part; part = part.parentElement) {
    if (part.hasAttribute('tabindex')) found.push(part)
  }
  return found
}

let counter = 0

// Creates an input with its label, and an explanation below it.
export const field = (label, input, hint) => {
  const id = input.id || `field-${++counter}`
  input.id = id
  const explained = hint && h('p', { class: 'hint', id: `${id}-hint` }, hint)
  if (explained) input.setAttribute('aria-describedby', explained.id)
  return h('div', { class: 'field' }, h('label', { for: id }, label), input, explained)
}

// Creates a box to tick, or one of several with the same name.
export const check = (label, { type = 'checkbox', ...attributes } = {}) =>
  h('label', { class: 'check' }, h('input', { type, ...attributes }), h('span', {}, label))

export const select = (options, value, attributes = {}) => {
  const made = h('select', attributes, options.map(([value, label]) => h('option', { value }, label)))
  made.value = value ?? options[0]?.[0] ?? ''
  return made
}

const notices = h('div', { class: 'notices', role: 'status', 'aria-live': 'polite' })

// Shows a short message at the edge of the window.
export const tell = (message, kind = '') => {
  // A modal dialog covers everything outside of it.
  const place = [...document.querySelectorAll('dialog[open]')].pop() ?? document.body
  if (notices.parentElement !== place) place.append(notices)
  const shown = h('div', { class: kind }, h('span', { class: 'grow' }, message),
    h('button', { type: 'button', 'aria-label': 'Close', onclick: () => shown.remove() }, icon('close')))
  notices.append(shown)
  setTimeout(() => shown.remove(), kind === 'bad' ? 12_000 : 4_000)
}

// An invalid value. Buttons and dialogs show the message at the input, until the user edits the form.
export class FieldError extends Error {
  constructor(input, message) {
    super(message)
    this.input = input
  }

  show() {
    const { input } = this
    const note = h('p', { class: 'small bad', role: 'alert', id: `error-${++counter}` }, this.message)
    const clear = () => {
      note.remove()
      input.removeAttribute('aria-invalid')
      input.removeAttribute('aria-errormessage')
    }
    clearFieldError()
    clearFieldError = clear
    document.addEventListener('input', clear, { once: true })
    assign(input, { 'aria-invalid': 'true', 'aria-errormessage': note.id })
    // The inputs of a row stay side by side.
    const row = input.closest('.right, .picker, .choices') ?? input.closest('.check') ?? input
    row.after(note)
    input.focus()
  }
}

let clearFieldError = () => undefined

export const fail = (error) => {
  if (error?.name === 'AbortError') return
  if (error instanceof FieldError && error.input.isConnected) return error.show()
  console.error(error)
  tell(error?.message || String(error), 'bad')
}

// Names the button that closes a dialog. It must not read like the button that confirms.
const dismissal = (confirm) => {
  if (!confirm) return 'Close'
  return confirm.startsWith('Cancel') ? 'Back' : 'Cancel'
}

// Opens a dialog. `submit` runs when the user confirms, and the dialog stays open if it fails. Resolves to the result of
// `submit`, or to undefined if the user cancels. A dialog that `isFinal` shows something for the last time, and ignores Escape.
export const ask = ({ title, content = [], confirm = 'Save', danger = false, wide = false, isFinal = false, submit = () => true }) =>
  new Promise((resolve) => {
    let result
    const main = h('button', { type: 'submit', class: danger ? 'main danger' : 'main' }, confirm)
    const trouble = h('p', { class: 'note bad', role: 'alert', hidden: true })
    // The result of earlier work can appear above another dialog.
    const id = `dialog-${++counter}`
    const form = h('form', {}, h('h2', { id }, title), content, trouble,
      h('div', { class: 'actions' },
        h('button', { type: 'button', onclick: () => dialog.close() }, dismissal(confirm)), confirm && main))
    const dialog = h('dialog', { class: wide ? 'wide' : undefined, 'aria-labelledby': id, closedby: isFinal && 'none' }, form)
    // Safari does not know `closedby`.
    if (isFinal) dialog.addEventListener('keydown', (event) => event.key === 'Escape' && event.preventDefault())
    form.addEventListener('submit', async (event) => {
      event.preventDefault()
      if (main.hasAttribute('aria-disabled')) return
      main.setAttribute('aria-disabled', 'true')
      trouble.hidden = true
      try {
        result = await submit(form)
        dialog.close()
      } catch (error) {
        if (error instanceof FieldError) error.show()
        else if (error.name !== 'AbortError') show(trouble, error.message).hidden = false
      } finally {
        main.removeAttribute('aria-disabled')
      }
    })
    dialog.addEventListener('close', () => {
      document.body.append(notices)
      dialog.remove()
      resolve(result)
    })
    document.body.append(dialog)
    dialog.showModal()
  })

// Asks before something that cannot be undone.
export const sure = (title, text, confirm, submit, { danger = true } = {}) =>
  ask({ title, content: h('p', {}, text), confirm, danger, submit })

// Asks in the middle of an action. If the user declines, the action ends without a message, and its form stays open.
export const confirmed = async (title, text, confirm) => {
  if (!await sure(title, text, confirm)) throw new DOMException('The user has cancelled the action.', 'AbortError')
}

export const copy = async (text) => {
  if (navigator.clipboard) {
    await navigator.clipboard.writeText(text)
  } else {
    // Browsers have no clipboard for pages without HTTPS.
    const area = h('textarea', { value: text })
    const place = [...document.querySelectorAll('dialog[open]')].pop() ?? document.body
    place.append(area)
    area.select()
    document.execCommand('copy')
    area.remove()
  }
  tell('Copied')
}

// Shows a line that the user copies.
export const command = (text) =>
  h('div', { class: 'command' }, h('code', {}, text), button('', () => copy(text), { kind: 'plain', picture: 'copy', title: 'Copy' }))

// Creates a table. A column is [title, cell, class].
export const table = (label, columns, rows) =>
  h('div', { class: 'card scroll' }, h('table', { 'aria-label': label },
    h('thead', {}, h('tr', {}, columns.map(([title, , kind]) => h('th', { scope: 'col', class: kind }, title)))),
    h('tbody', {}, rows.map((row) => h('tr', {}, columns.map(([title, cell, kind]) => h('td', { class: kind, 'data-title': title }, cell(row))))))))

// Shows one value in a list of the class `tiles`.
export const tile = (title, value, hint, kind) =>
  h('div', { class: 'card tile' }, h('dt', {}, title), h('dd', { class: kind }, value, hint && h('div', { class: 'quiet small' }, hint)))

// Creates tabs. A tab is [name, label, content], and its content is made when it is opened.
export const tabs = (label, all, first = all[0][0]) => {
  const panel = h('div', { class: 'stack', role: 'tabpanel', tabindex: '-1' })
  let openings = 0
  const open = async (name) => {
    const opening = ++openings
    for (const one of list.children) {
      const isOpen = one.dataset.name === name
      one.setAttribute('aria-selected', isOpen)
      one.tabIndex = isOpen ? 0 : -1
    }
    const [, title, content] = all.find(([known]) => known === name)
    panel.setAttribute('aria-label', title)
    show(panel, h('p', { class: 'quiet' }, 'Loading…'))
    let loaded
    try {
      loaded = await content()
    } catch (error) {
      loaded = h('p', { class: 'note bad' }, error.message)
    }
    // A tab that takes long to load must not replace a tab that was opened later.
    if (opening === openings) show(panel, loaded)
  }
  const list = h('div', { class: 'tabs', role: 'tablist', 'aria-label': label }, all.map(([name, title]) =>
    h('button', { type: 'button', role: 'tab', 'data-name': name, onclick: () => open(name) }, title)))
  list.addEventListener('keydown', (event) => {
    const step = { ArrowRight: 1, ArrowLeft: -1 }[event.key]
    if (!step) return
    const next = [...list.children].at((list.children.length + [...list.children].indexOf(event.target) + step) % list.children.length)
    next.focus()
    next.click()
  })
  open(first)
  return { list, panel, open }
}

// Shows that there is nothing.
export const empty = (text, ...more) => h('div', { class: 'empty' }, h('p', {}, text), more)
