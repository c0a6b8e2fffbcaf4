// Keeps pages and panels current, and marks the page when that fails.

import { h, refresh, show } from './dom.js'
import { moment } from './format.js'

const EVERY = 5_000
// A server that hangs causes no error, so a slow answer counts as a failure until it arrives.
const LATE_AFTER = 8_000
// A part that is expensive to load spends at most a tenth of the time loading.
const REST_FACTOR = 9
// Requests renew the session, which must still expire when the user has left.
const IDLE_AFTER = 10 * 60_000

// The frame shows this notice above every page.
export const outdatedNotice = h('p', { class: 'note warn outdated-notice', role: 'alert', hidden: true })

// The reason and the time of the last successful update, for each part that is out of date.
const outdated = new Map()

const mark = (place, problem) => {
  if (problem) outdated.set(place, problem)
  else outdated.delete(place)
  place.classList.toggle('outdated', Boolean(problem))
  const [first] = outdated.values()
  const text = first ? `This page is out of date (last updated ${moment(first.updated)}). ${first.reason}` : ''
  // A screen reader announces each change of an alert.
  if (outdatedNotice.textContent !== text) show(outdatedNotice, text).hidden = !text
}

let lastInput = Date.now()
let isPressed = false
for (const name of ['pointermove', 'pointerdown', 'pointerup', 'pointercancel', 'keydown', 'wheel', 'visibilitychange']) {
  document.addEventListener(name, (event) => {
    lastInput = Date.now()
    isPressed = event.buttons > 0
  }, { capture: true, passive: true })
}

const sleep = (millis) => new Promise((resolve) => { setTimeout(resolve, millis) })

// Calls `update` regularly, until `signal` aborts or `place` leaves the document. While `update` fails, `place` is marked as
// out of date. The updates pause while the user is away, unless the page `isMonitor`.
export const watch = async (place, update, { signal, every = EVERY, isMonitor = false } = {}) => {
  let updated = Date.now()
  let due = updated + every
  const isOpen = () => !signal?.aborted && place.isConnected
  const report = (reason) => mark(place, reason && isOpen() ? { reason, updated } : undefined)
  const attempt = async () => {
    const began = Date.now()
    const late = setTimeout(report, LATE_AFTER, 'The server is slow, or is not responding.')
    try {
      await update()
      updated = Date.now()
      due = updated + Math.max(every, REST_FACTOR * Math.min(updated - began, LATE_AFTER))
      report()
    } catch (error) {
      due = Date.now() + every
      report(error.message)
    }
    clearTimeout(late)
  }
  signal?.addEventListener('abort', () => report())
  for (await sleep(500); isOpen(); await sleep(500)) {
    if (Date.now() < due) continue
    if (!isMonitor && (document.hidden || Date.now() - lastInput > IDLE_AFTER)) report('Updates pause while you are away.')
    else await attempt()
  }
  report()
}

// Describes content for a comparison. The IDs of fields differ each time, and their values are not part of the markup.
const fingerprint = (content) => JSON.stringify([content].flat(Infinity).map((part) => (part instanceof Element
  ? [part.outerHTML.replace(/"field-\d+/g, ''), [...part.querySelectorAll('input, select, textarea')].map(({ value }) => value)]
  : part)))

// Shows the content that `load` returns in `place`, and keeps it current. Returns a function that loads the content at once:
// call it for the first time, and after each change that the user makes. The options are those of `watch`.
export const live = (place, load, options) => {
  let shown
  let loads = 0
  let isEdited = false
  place.addEventListener('input', () => { isEdited = true })
  const draw = (content) => {
    shown = fingerprint(content)
    isEdited = false
    refresh(place, content)
  }
  const update = async () => {
    const before = loads
    const content = await load()
    // Replacing a button between press and release would lose the click.
    while (isPressed) await sleep(100)
    if (before !== loads || fingerprint(content) === shown) return
    if (isEdited) throw new Error('The data has changed on the server. Reload the page to see it, which discards your edits.')
    draw(content)
  }
  let watching
  return async () => {
    const mine = ++loads
    try {
      const content = await load()
      if (mine === loads) draw(content)
      mark(place)
    } finally {
      // The place may have left the document and come back, as the content of a tab does.
      if (!watching) watching = watch(place, update, options).then(() => { watching = undefined })
    }
  }
}
