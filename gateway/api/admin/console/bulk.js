// Changes of many objects: the question with its counts before, and the result with its failures afterwards.

import { json, plain } from './api.js'
import { ask, button, fail, h, show, table, tell } from './dom.js'
import { number, plural } from './format.js'

// A huge folder takes too long to count. After this time, the user may decide by the counts so far.
const COUNTING_TIMEOUT = 5_000
// How long the user has to stop typing before the objects are counted again.
const TYPING_PAUSE = 300
// The failures that are kept and shown. All others are only counted.
export const REASONS_MAX = 200
// The pauses between the questions about a job grow from the first of these times to the second.
const [POLL_MIN, POLL_MAX] = [250, 10_000]
export const ENDED = ['done', 'failed', 'cancelled']
// Objects that the browser changes at the same time.
const AT_ONCE = 6

// Returns whether a gateway still works on a paused or cancelled job, whose counts are therefore not final.
export const isStopping = (job) => job.status === 'pausing' || (job.status === 'cancelled' && Boolean(job.gateway))

const hasStopped = (job) => (ENDED.includes(job.status) || job.status === 'paused') && !isStopping(job)

// Calls an asynchronous function for each item, a few at a time.
export const forEach = async (items, action) => {
  for (let at = 0; at < items.length; at += AT_ONCE) {
    // A failure must wait for the other items, which are counted only when they end.
    const failure = (await Promise.allSettled(items.slice(at, at + AT_ONCE).map(action))).find(({ status }) => status === 'rejected')
    if (failure) throw failure.reason
  }
}

// Creates a list of counts. A count is [number, text, class], and is left out if it is zero and has a class.
export const counts = (...all) => h('ul', { class: 'counts' }, all.filter(([count, , kind]) => count > 0 || !kind)
  .map(([count, text, kind]) => h('li', { class: kind }, h('strong', {}, number(count)), ' ', h('span', {}, text))))

// Creates the table of objects that were or would be left unchanged, each with `key` and `reason`.
export const reasonTable = (reasons) =>
  table('Reasons', [['Object', (one) => one.key, 'name'], ['Reason', (one) => one.reason, 'wrap']], reasons)

// Like `ask`, for a dialog that can be confirmed only after it has shown what would change. `count` is an asynchronous
// generator, which gets a signal and yields the description of all that it has counted so far. It runs again after each
// change of an input.
export const askWithCounts = async ({ content, count, ...dialog }) => {
  const [shown, state] = [h('div', { class: 'stack tight' }), h('div', { class: 'quiet' })]
  const box = h('div', { class: 'note stack tight', role: 'status' }, shown, state)
  const answer = ask({ ...dialog, content: [content, box] })
  const form = box.closest('form')
  const confirm = form.querySelector('[type=submit]')
  let control
  let typing
  const run = async ({ signal }) => {
    const begun = Date.now()
    try {
      for await (const description of count(signal)) {
        if (signal.aborted) return
        show(shown, description).hidden = false
        show(state, 'Still counting. The final numbers can be higher.')
        confirm.disabled = Date.now() - begun < COUNTING_TIMEOUT
      }
      if (signal.aborted) return
      state.hidden = true
      confirm.disabled = false
    } catch (error) {
      if (signal.aborted) return
      shown.hidden = true
      confirm.disabled = true
      // Only a failure of the server or the connection can go away by itself.
      const mayPass = error.status === 0 || error.status >= 429
      show(state, error.message, ' ', mayPass && button('Try again', () => restart(0), { kind: 'link' }))
    }
  }
  const stop = () => {
    clearTimeout(typing)
    control?.abort()
  }
  const restart = (pause) => {
    stop()
    control = new AbortController()
    confirm.disabled = true
    shown.hidden = true
    show(state, 'Counting objects…').hidden = false
    typing = setTimeout(run, pause, control)
  }
  form.addEventListener('input', () => restart(TYPING_PAUSE))
  restart(0)
  return answer.finally(stop)
}

// Reads the report of a job, in which keys are percent-encoded and messages are quoted.
const readReport = (text) => [...text.matchAll(/^[^,\n]*,([^,\n]*),([^,\n]*),([^,\n]*),"((?:[^"]|"")*)"$/gm)].slice(0, REASONS_MAX)
  .map(([, key, version, code, message]) => ({ key: decodeURIComponent(key), version, reason: message.replaceAll('""', '"') || code }))

// Returns the first objects in the report of a job, and the whole report.
export const jobReport = async ({ name }) => {
  const text = await plain(`/v1/jobs/${encodeURIComponent(name)}/failures`)
  return { text, reasons: readReport(text) }
}

// What a change of many objects has left undone.
export class Outcome {
  constructor() {
    this.failed = 0
    // The first objects that were left unchanged, with the reasons.
    this.reasons = []
    // Sentences about the change as a whole.
    this.problems = []
  }

  get isClean() {
    return !this.failed && !this.reasons.length && !this.problems.length
  }

  // Writes a count of the result, which says so if more may have been changed.
  counted(count, noun) {
    return `${this.isUndercounted ? 'At least ' : ''}${plural(count, noun)}`
  }

  // Notes an object that stays as it is on purpose.
  keep(key, reason) {
    if (this.reasons.length < REASONS_MAX) this.reasons.push({ key, reason })
  }

  fail(key, reason) {
    this.failed += 1
    this.keep(key, reason)
  }

  // Runs the change of one object. Throws only errors that the other objects would get too.
  async attempt(key, change) {
    try {
      await change()
    } catch (error) {
      if (error.status === 0 || error.status === 401 || error.status >= 500) throw error
      this.fail(key, error.message)
    }
  }

  // Awaits some work, and notes why it has stopped early.
  async finish(work) {
    try {
      await work
    } catch (error) {
      this.problems.push(`The operation may be incomplete. ${error.message}`)
      // A request without an answer may have had its effect.
      this.isUndercounted = true
      this.isSignedOut ||= error.status === 401
    }
  }

  // Waits for the end of a job, also while the user is on other pages. Notes its failures, and returns the job.
  async follow({ name }) {
    let job
    for (let pause = POLL_MIN; !job || !hasStopped(job); pause = Math.min(POLL_MAX, pause * 1.3)) {
      await new Promise((resolve) => setTimeout(resolve, pause))
      try {
        job = await json('GET', `/v1/jobs/${encodeURIComponent(name)}`)
      } catch (error) {
        // A job outlasts a restart of the server.
        if (error.status !== 0 && error.status < 429) throw error
      }
    }
    if (job.status !== 'done' || job.problem) this.problems.push(`Job ${name} is ${job.status}${job.problem ? `: ${job.problem}` : '.'}`)
    if (job.undercounted) this.problems.push(`Job ${name} was interrupted, and may have changed more objects than it has counted.`)
    this.isUndercounted ||= job.undercounted
    this.failed += job.failures
    if (job.failures + job.kept > 0) for (const { key, reason } of (await jobReport(job)).reasons) this.keep(key, reason)
    return job
  }

  // Tells the result. One that needs attention stays until the user closes it.
  report(summary) {
    if (this.isSignedOut) return
    if (this.isClean) {
      tell(summary)
      return
    }
    const content = [
      h('p', {}, `${summary}${this.failed ? `. ${number(this.failed)} failed` : ''}.`),
      this.problems.map((problem) => h('p', { class: 'note bad' }, problem)),
      this.reasons.length > 0 && reasonTable(this.reasons),
      this.reasons.length === REASONS_MAX && h('p', { class: 'quiet small' }, `Only the first ${REASONS_MAX} objects are listed.`),
    ]
    ask({ title: this.isUndercounted ? 'The result is uncertain' : 'Not everything was done', wide: true, confirm: '', content }).catch(fail)
  }
}

// Returns whether the user can submit a job and follow it to its end.
export const mayRunJobs = ({ caller, allowed }) => !caller.temporary && allowed.newJobs
