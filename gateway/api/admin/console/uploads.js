// Uploads files, large ones in parts. A lost connection is waited for. An upload that was interrupted in another way
// continues when the same file is chosen again, also after the page was closed. A file replaces an object only after the
// user has agreed; until then it waits in the state `exists`, and the other files continue.

import { errorOf, json, local, path, renew, s3, ServerError, unless, writeHeaders, written, xml } from './api.js'
import { contentType } from './charsets.js'
import { crc64 } from './crc64.js'
import { button, fail, h, icon, show, sure } from './dom.js'
import { bytes, duration, plural } from './format.js'
import { discard, forget, remember, remembered, uploadName } from './unfinished_uploads.js'
import { all, text, write } from './xml.js'

const MIB = 1 << 20
// Files up to this length are sent at once.
const SINGLE = 16 * MIB
const PARTS_MAX = 10_000
// Files, and parts of a file, that are sent at the same time.
const FILES_AT_ONCE = 3
const PARTS_AT_ONCE = 3
// The longest pause between two attempts.
const PAUSE_MAX = 15_000
// How long the panel stays after the last file.
const SHOWN_FOR = 4_000
// How often the speed is measured, and how many measures count.
const MEASURED_EVERY = 500
const MEASURES = 20
// Files in the panel, besides those that are being sent.
const SHOWN_MAX = 100

// Waits until a new attempt makes sense.
const wait = (time, signal) => new Promise((resolve, reject) => {
  setTimeout(resolve, time)
  window.addEventListener('online', resolve, { once: true, signal })
  signal.addEventListener('abort', () => reject(signal.reason), { once: true })
})

// The answers after which the same request can succeed later. 0 stands for a lost connection.
const PASSING = [0, 408, 429, 500, 502, 503, 504]

// Returns the length of the parts of a file.
const partLength = (size) => Math.max(SINGLE, Math.ceil(size / PARTS_MAX / MIB) * MIB)

// Sends bytes and reports the progress, which `fetch` cannot do.
const send = (url, body, headers, { signal, progress }) =>
  new Promise((resolve, reject) => {
    signal.throwIfAborted()
    const request = new XMLHttpRequest()
    const stop = () => request.abort()
    request.open('PUT', local(url))
    request.setRequestHeader('x-cairn-console', '1')
    for (const [name, value] of Object.entries(headers)) request.setRequestHeader(name, value)
    request.upload.onprogress = (event) => progress(event.loaded)
    request.onload = () => {
      renew()
      if (request.status === 200) resolve(request.getResponseHeader('etag'))
      else reject(errorOf(request.status, request.responseText))
    }
    request.onerror = () => reject(new ServerError(0, '', 'The connection was lost.'))
    request.onabort = () => reject(signal.reason)
    request.onloadend = () => signal.removeEventListener('abort', stop)
    signal.addEventListener('abort', stop)
    request.send(body)
  })

class Upload {
  constructor(bucket, key, file) {
    Object.assign(this, { bucket, key, file })
    this.state = 'waiting'
    this.sent = new Map()
    // The ETags of the parts that are known to have the bytes of this file, by their numbers.
    this.verified = new Map()
    this.name = uploadName(bucket, key, file)
  }

  // Creates the row in the panel. Most files of a large folder never need one.
  get element() {
    if (!this.row) {
      this.bar = h('progress', { max: this.file.size || 1, value: '0', 'aria-label': this.key })
      this.status = h('span', { class: 'quiet small' })
      this.buttons = h('div', { class: 'actions' })
      this.row = h('li', {}, h('span', { class: 'name', title: this.key }, this.key), this.buttons, this.bar, this.status)
      this.enter(this.state)
    }
    return this.row
  }

  get isOpen() {
    return this.state === 'waiting' || this.state === 'running'
  }

  get loaded() {
    return Math.min(this.file.size, [...this.sent.values()].reduce((sum, part) => sum + part, 0))
  }

  draw() {
    if (!this.row) return
    this.bar.value = this.state === 'done' ? this.bar.max : this.loaded
    const seconds = (Date.now() - this.began) / 1000
    const rate = (this.loaded - this.before) / seconds
    const rest = rate > 0 && seconds > 1 ? `, ${duration((this.file.size - this.loaded) / rate)} left` : ''
    const texts = {
      exists: `Already exists in ${this.bucket}`,
      waiting: 'Waiting', done: bytes(this.file.size), paused: `Paused at ${bytes(this.loaded)}`, failed: this.problem,
      running: this.obstacle ? `${this.obstacle} Retrying…` : `${bytes(this.loaded)} of ${bytes(this.file.size)}${rest}`,
    }
    this.status.textContent = texts[this.state]
    this.status.className = this.state === 'failed' || this.obstacle ? 'bad small' : 'quiet small'
  }

  enter(state) {
    this.state = state
    if (!this.row) return
    const go = { paused: 'Resume', failed: 'Try again' }[state]
    show(this.buttons,
      state === 'running' && button('', () => this.control.abort(), { kind: 'plain', picture: 'pause', title: `Pause ${this.key}` }),
      go && button('', () => queue.retry([this]), { kind: 'plain', picture: 'play', title: `${go}: ${this.key}` }),
      state === 'exists' && button('Replace', () => queue.replace([this]), { kind: 'plain danger', title: `Replace ${this.key}` }),
      state !== 'done' && button('', () => queue.cancel([this]), { kind: 'plain', picture: 'close', title: `Cancel ${this.key}` }))
    this.draw()
  }

  async run() {
    this.control = new AbortController()
    this.began = Date.now()
    this.before = this.loaded
    this.obstacle = undefined
    this.enter('running')
    let demanded = {}
    try {
      demanded = await this.persist(() => writeHeaders(this.bucket, this.key))
      if (!this.mayReplace && !demanded['if-none-match'] && await this.findsObject()) {
        throw new ServerError(412, 'PreconditionFailed')
      }
      const type = await contentType(this.file)
      const headers = { ...(!this.mayReplace && { 'if-none-match': '*' }), ...demanded, ...(type && { 'content-type': type }) }
      const isSingle = this.file.size <= SINGLE
      await written(demanded, isSingle ? this.sendPart(0, path(this.bucket, this.key), this.file, headers) : this.sendParts(headers))
      this.enter('done')
    } catch (error) {
      if (this.state === 'cancelled') return
      const isPause = this.control.signal.aborted
      // The other parts stop too.
      this.control.abort()
      this.problem = error.message
      // The parts of a file that does not fit would only take up space.
      if (error.code === 'QuotaExceeded') await this.discardParts().catch(fail)
      if (this.state === 'cancelled') return
      // If a policy forbids replacing the object, there is nothing to ask.
      const exists = error.code === 'PreconditionFailed' && !demanded['if-none-match']
      this.enter(isPause ? 'paused' : exists ? 'exists' : 'failed')
    }
  }

  // Avoids sending a large file in vain. The condition of the write decides, also for users who may not read.
  async findsObject() {
    return this.file.size > MIB && s3('HEAD', this.bucket, this.key, { signal: this.control.signal }).then(() => true, () => false)
  }

  // Refuses a file that cannot fit before its first part is sent. Only a user who may read learns what the file replaces.
  async checkQuota() {
    const { bucket, key, file } = this
    const { allowed, upload_room: room } = await json('POST', '/v1/permissions', { actions: ['s3:PutObject', 's3:GetObject'], bucket, key })
    if (!room || !allowed.includes('s3:GetObject')) return
    for (const holder of ['bucket', 'account']) {
      const free = (room[holder].bytes ?? Infinity) + (room.replaced_bytes ?? 0)
      if (file.size > free) throw new ServerError(403, 'QuotaExceeded', `The file has ${bytes(file.size)}, but the quota of the ${holder} has room for only ${bytes(free)}.`)
    }
  }

  // Repeats a request while the connection is lost or the server is busy.
  async persist(request) {
    for (let pause = 1_000; ; pause = Math.min(2 * pause, PAUSE_MAX)) {
      try {
        const answer = await request()
        this.obstacle = undefined
        return answer
      } catch (error) {
        if (!PASSING.includes(error.status)) throw error
        this.obstacle = error.message
        this.draw()
        await wait(pause, this.control.signal)
      }
    }
  }

  sendPart(part, url, body, headers = {}) {
    const progress = (loaded) => {
      queue.measure(loaded - (this.sent.get(part) ?? 0))
      this.sent.set(part, loaded)
      this.draw()
    }
    return this.persist(async () => {
      try {
        const etag = await send(url, body, headers, { signal: this.control.signal, progress })
        progress(body.size)
        return etag
      } catch (error) {
        this.sent.delete(part)
        throw error
      }
    })
  }

  slice(part) {
    const length = partLength(this.file.size)
    return this.file.slice((part - 1) * length, part * length)
  }

  // The condition belongs to the completion, and the other headers to the beginning.
  async sendParts({ 'if-none-match': condition, ...described }) {
    const count = Math.ceil(this.file.size / partLength(this.file.size))
    await this.persist(() => this.checkQuota())
    const etags = await this.begin(described)
    const missing = Array.from({ length: count }, (_, index) => index + 1).filter((part) => !etags.has(part))
    const work = async () => {
      for (let part = missing.shift(); part; part = missing.shift()) {
        const query = new URLSearchParams({ partNumber: part, uploadId: this.id })
        etags.set(part, await this.sendPart(part, `${path(this.bucket, this.key)}?${query}`, this.slice(part)))
      }
    }
    await Promise.all(Array.from({ length: PARTS_AT_ONCE }, work))
    const parts = [...etags].sort(([one], [other]) => one - other).map(([part, etag]) => ({ PartNumber: part, ETag: etag }))
    const body = write('CompleteMultipartUpload', { Part: parts })
    const query = { uploadId: this.id }
    const headers = condition ? { 'if-none-match': condition } : {}
    // A checksum in this request would be that of the whole object.
    const answer = await this.persist(() => xml('POST', this.bucket, this.key, { query, body, headers }))
    // A long completion answers before it is known whether it succeeds.
    if (answer.localName === 'Error') throw new ServerError(200, text(answer, 'Code'), text(answer, 'Message'))
    forget(this.id)
  }

  // Begins an upload or continues an earlier one. Returns the ETags of the stored parts that need not be sent again.
  async begin(headers) {
    this.id ??= remembered()[this.name]
    const parts = this.id && await this.persist(() => this.stored())
    this.sent.clear()
    if (!parts) {
      // The server lists the checksums of the parts only if the upload has named an algorithm.
      const request = { query: { uploads: true }, headers: { ...headers, 'x-amz-checksum-algorithm': 'CRC64NVME' } }
      const begun = await this.persist(() => xml('POST', this.bucket, this.key, request))
      this.id = text(begun, 'UploadId')
      remember(this.name, this.id)
    }
    const known = this.verified
    this.verified = new Map()
    for (const part of parts || []) {
      this.control.signal.throwIfAborted()
      const [number, etag] = [Number(text(part, 'PartNumber')), text(part, 'ETag')]
      const body = this.slice(number)
      // Another file can have the same name, size and time, so only the bytes decide.
      const isEqual = known.get(number) === etag || (body.size === Number(text(part, 'Size')) && await crc64(body) === text(part, 'ChecksumCRC64NVME'))
      if (!isEqual) continue
      this.verified.set(number, etag)
      this.sent.set(number, body.size)
      this.before = this.loaded
      this.draw()
    }
    return this.verified
  }

  // Returns the parts that the server has, or undefined if it no longer knows the upload.
  async stored() {
    const parts = []
    for (let marker = '0'; marker;) {
      const query = { uploadId: this.id, 'part-number-marker': marker }
      // The upload may belong to somebody who used this browser before.
      const page = await unless(['NoSuchUpload', 'AccessDenied'], xml('GET', this.bucket, this.key, { query }))
      if (!page) return undefined
      parts.push(...all(page, 'Part'))
      marker = text(page, 'IsTruncated') === 'true' && text(page, 'NextPartNumberMarker')
    }
    return parts
  }

  async discardParts() {
    if (this.id) await discard(this)
  }

  cancel() {
    this.state = 'cancelled'
    this.control?.abort()
    this.row?.remove()
    return this.discardParts()
  }
}

const announced = new Map()

// Tells the open page that a bucket has new objects, once for those that arrive together.
const announce = (bucket) => {
  clearTimeout(announced.get(bucket))
  announced.set(bucket, setTimeout(() => window.dispatchEvent(new CustomEvent('uploaded', { detail: bucket })), 400))
}

// All uploads of this page, in a panel at the edge of the window.
const queue = {
  uploads: [],
  title: h('h2', { role: 'status' }),
  rate: h('p', { class: 'quiet small' }),
  // The number of bytes that were sent, now and at times of the last seconds.
  moved: 0,
  samples: [[0, 0]],
  existing: h('strong'),
  list: h('ul', { tabindex: '0', 'aria-label': 'Files' }),

  add(uploads) {
    // A pause before does not count.
    if (!this.uploads.some((upload) => upload.isOpen)) this.samples = [[Date.now(), this.moved]]
    this.uploads.push(...uploads)
    this.question ??= h('div', { class: 'note warn stack tight', role: 'alert' },
      h('p', {}, this.existing, ' Replaced content is lost unless the bucket has versioning enabled.'),
      h('div', { class: 'actions' }, button('Skip', () => this.cancel(this.inState('exists'))),
        button('Replace', () => this.replace(this.inState('exists')), { kind: 'danger' })))
    this.retryAll ??= button('Retry all', () => this.retry(this.inState('failed')))
    this.panel ??= h('section', { class: 'card transfers', 'aria-label': 'Uploads' },
      h('header', {}, icon('upload'), h('div', { class: 'grow' }, this.title, this.rate), this.retryAll, button('', () => this.close(), { kind: 'plain', picture: 'close', title: 'Close' })),
      this.question, this.list)
    document.body.append(this.panel)
    this.work()
  },

  inState(state) {
    return this.uploads.filter((upload) => upload.state === state)
  },

  replace(uploads) {
    for (const upload of uploads) upload.mayReplace = true
    this.retry(uploads)
  },

  retry(uploads) {
    for (const upload of uploads) upload.enter('waiting')
    this.work()
  },

  cancel(uploads) {
    const aborted = uploads.map((upload) => upload.cancel())
    this.uploads = this.uploads.filter((upload) => upload.state !== 'cancelled')
    if (!this.uploads.length) this.clear()
    this.work()
    return Promise.all(aborted)
  },

  clear() {
    clearTimeout(this.timer)
    this.uploads = []
    this.suspended = []
    show(this.list)
    this.panel?.remove()
  },

  // Uploads continue without the list. The panel goes when there is nothing left to do.
  close() {
    if (this.uploads.some((upload) => upload.isOpen || upload.state === 'exists')) this.list.hidden = !this.list.hidden
    else {
      // The uploads that were paused or have failed are now listed as unfinished.
      new Set(this.uploads.map(({ bucket }) => bucket)).forEach(announce)
      this.clear()
    }
  },

  draw() {
    const count = (state) => this.inState(state).length
    const [done, failed, existing] = ['done', 'failed', 'exists'].map(count)
    this.question.hidden = !existing
    this.retryAll.hidden = !failed
    this.existing.textContent = `Replace ${plural(existing, 'existing object')}?`
    const all = plural(this.uploads.length, 'file')
    this.title.textContent = `${done === this.uploads.length ? all : `${done} of ${all}`} uploaded${failed ? `, ${failed} failed` : ''}`
    for (const upload of this.uploads) {
      // What is done makes room for the next files.
      if (upload.state === 'done') upload.row?.remove()
      else if (!['waiting', 'exists'].includes(upload.state) || this.list.children.length < SHOWN_MAX) {
        if (!upload.element.isConnected) this.list.append(upload.element)
      }
    }
    if (!this.uploads.some((upload) => upload.isOpen)) this.rate.textContent = ''
    clearTimeout(this.timer)
    if (done === this.uploads.length) this.timer = setTimeout(() => this.clear(), SHOWN_FOR)
  },

  // Notes that bytes were sent, and shows how fast this goes and how long the rest takes.
  measure(bytesSent) {
    const now = Date.now()
    this.moved += Math.max(0, bytesSent)
    if (now - this.samples.at(-1)[0] < MEASURED_EVERY) return
    this.samples = [...this.samples.slice(-MEASURES), [now, this.moved]]
    const [[begin, before]] = this.samples
    const rate = (1000 * (this.moved - before)) / (now - begin)
    const rest = this.uploads.filter((upload) => upload.isOpen).reduce((sum, upload) => sum + upload.file.size - upload.loaded, 0)
    this.rate.textContent = rate > 0 && rest > 0 ? `${bytes(rate)} per second, ${duration(rest / rate)} left` : ''
  },

  work() {
    const running = this.inState('running').length
    const waiting = this.inState('waiting')
    for (const upload of waiting.slice(0, FILES_AT_ONCE - running)) {
      upload.run().then(() => {
        this.work()
        if (upload.state === 'done') announce(upload.bucket)
      })
    }
    this.draw()
  },
}

window.addEventListener('beforeunload', (event) => {
  if (queue.uploads.some((upload) => upload.isOpen || upload.state === 'exists')) event.preventDefault()
})

// When the session has ended, uploads wait until the same user signs in again.
window.addEventListener('signedout', () => {
  const open = queue.uploads.filter((upload) => upload.isOpen)
  queue.suspended = [...queue.suspended ?? [], ...open]
  for (const upload of open) {
    upload.control?.abort()
    upload.enter('paused')
  }
})
window.addEventListener('signedin', ({ detail: user }) => {
  if (user !== queue.user) return queue.clear()
  if (queue.uploads.length) document.body.append(queue.panel)
  for (const upload of queue.suspended ?? []) upload.enter('waiting')
  queue.suspended = []
  return queue.work()
})

// Stops all uploads before a sign-out. Returns false if the user wants to wait for them.
export const endUploads = async () => {
  const open = queue.uploads.filter((upload) => upload.isOpen)
  const question = 'Unfinished uploads will stop. To resume them, select the same files again.'
  if (open.length && !await sure('Sign out?', question, 'Sign out', () => true)) return false
  for (const upload of open) upload.control?.abort()
  queue.clear()
  return true
}

// Returns whether the panel shows the multipart upload with this ID.
export const isQueued = (id) => queue.uploads.some((upload) => upload.id === id)

// Uploads files of a user, each with its path below the folder.
export const upload = (bucket, folder, files, user) => {
  queue.user = user
  queue.add(files.map(([path, file]) => new Upload(bucket, folder + path, file)))
}
