// The settings of a bucket, each as a form and as its source text.

import { allowed, operates } from './api.js'
import { deleteBucket, emptyBucket } from './deletions.js'
import { button, confirmed, fail, h, refresh, show, sure, tell } from './dom.js'
import { atField, requireUnchanged, validate } from './forms.js'
import { watch } from './live.js'
import compression from './settings/compression.js'
import cors from './settings/cors.js'
import encryption from './settings/encryption.js'
import lifecycle from './settings/lifecycle.js'
import lock from './settings/lock.js'
import notifications from './settings/notifications.js'
import policy from './settings/policy.js'
import quota from './settings/quota.js'
import replication from './settings/replication.js'
import { conflicts, isSite, siteOptions } from './settings/sites.js'
import { withSummary } from './settings/summary.js'
import tags from './settings/tags.js'
import versioning from './settings/versioning.js'

// What the user needs to empty and to delete the bucket.
const ENDING = ['s3:DeleteBucket', 's3:DeleteObjectVersion', 's3:ListBucketVersions', 'cairn:ReadUsage']

// A section has these members:
//
//   name, title, about    for people
//   read, write           the actions on the bucket that the user needs, if a policy can allow them
//   operatorRead, operatorWrite   the operator actions that allow the same
//   needsSite             whether it is left out in a cluster that is no site
//   load(bucket, context) returns the source text, which is empty without a setting
//   save(bucket, text, context)   stores it; `remove(bucket)` deletes it, if that is possible
//   warning(text, stored) returns what cannot be undone after saving the text, if anything
//   parse(text)           returns what the form shows, or undefined if the form cannot show all of it
//   form(model, context)  returns the element of the form, `source()` for its source text, and the `parsedInput` that only the
//                         server checks, if there is one
//   format                of the source text
//
// A section that only reports has `open(place, bucket, context)` instead of the members from `load` on, and names further
// actions that it asks about in `others`.
const SECTIONS = [versioning, lock, lifecycle, policy, cors, encryption, notifications, replication, siteOptions, conflicts, tags, quota, compression]

class Editor {
  constructor(section, bucket, context, signal) {
    Object.assign(this, { section, bucket, context, isText: false, edited: new Set() })
    this.place = h('div', { class: 'stack', tabindex: '-1' })
    this.modes = ['Form', section.format].map((name, index) => h('button', {
      type: 'button', 'aria-pressed': index === 0, onclick: () => this.change(index === 1).catch(fail),
    }, name))
    this.element = h('section', { class: 'stack', 'aria-labelledby': 'section' },
      h('div', { class: 'head' }, h('div', {}, h('h2', { id: 'section' }, section.title), h('p', { class: 'quiet' }, section.about)),
        h('div', { class: 'switch', role: 'group', 'aria-label': 'View' }, this.modes)),
      this.place)
    this.unsaved = h('p', { class: 'note warn', role: 'status', hidden: true }, 'Unsaved changes. They take effect when you save them. ',
      button('Discard them', () => this.load(), { kind: 'link' }))
    const mark = () => { this.unsaved.hidden = !this.isChanged() }
    this.place.addEventListener('input', ({ target }) => {
      this.edited.add(target)
      mark()
    })
    new MutationObserver(mark).observe(this.place, { childList: true, subtree: true })
    window.addEventListener('beforeleave', (event) => this.isChanged() && event.preventDefault(), { signal })
    watch(this.place, () => this.refresh(), { signal })
  }

  async load() {
    this.stored = await this.section.load(this.bucket, this.context)
    this.showStored()
  }

  showStored() {
    this.text = this.stored
    this.draw()
    // A form writes the stored setting in its own way, so later drafts are compared with its first draft.
    this.saved = this.draft()
  }

  // Follows the server, unless the user is editing.
  async refresh() {
    const [before, context] = [this.stored, { ...this.context }]
    const text = await this.section.load(this.bucket, context)
    // The user has saved meanwhile.
    if (before !== this.stored) return
    if (this.isChanged() || document.querySelector('dialog[open]')) {
      if (text !== before) throw new Error('Somebody else has changed this setting. Discard your changes to see it.')
    } else if (JSON.stringify([text, context]) !== JSON.stringify([before, this.context])) {
      Object.assign(this, { stored: text, context }).showStored()
    }
  }

  // Returns the source text, or the mistake in the form.
  draft() {
    try {
      return this.source()
    } catch (error) {
      return error.message
    }
  }

  isChanged() {
    return this.saved !== undefined && this.draft() !== this.saved
  }

  source() {
    return this.area ? this.area.value : this.form?.source() ?? this.text
  }

  // Changes between form and source text, and keeps what the user has changed.
  async change(isText) {
    if (isText === this.isText) return
    if (!this.isChanged()) {
      this.isText = isText
      this.showStored()
      return
    }
    validate(this.place)
    const text = this.source()
    // A text with a mistake stays open.
    if (!isText) await atField(() => this.area, () => this.section.parse(text))
    this.text = text
    this.isText = isText
    this.draw()
  }

  draw() {
    const { section, context } = this
    this.area = undefined
    this.form = undefined
    for (const [index, mode] of this.modes.entries()) mode.setAttribute('aria-pressed', (index === 1) === this.isText)
    const model = this.isText ? undefined : section.parse(this.text)
    let content
    if (this.isText) {
      const rows = Math.min(30, Math.max(8, this.text.split('\n').length + 1))
      this.area = h('textarea', { rows: String(rows), spellcheck: 'false', 'aria-label': `${section.title}, ${section.format}`, value: this.text, readonly: !context.canWrite })
      content = this.area
    } else if (model === undefined) {
      content = h('p', { class: 'note' }, `This setting uses options that the form cannot show. Edit the ${section.format} instead.`)
    } else {
      this.form = section.form(model, { ...context, bucket: this.bucket })
      content = h('fieldset', { class: 'stack', disabled: !context.canWrite }, this.form.element)
    }
    refresh(this.place, content, context.canWrite ? [this.unsaved, this.actions()] : h('p', { class: 'quiet' }, 'You can view this setting, but not change it.'))
  }

  // Returns the input to which an error of the server refers, if that is clear.
  faultyInput({ message }) {
    const isShown = (input) => input?.isConnected && !input.closest('[hidden]')
    const edited = [...this.edited].filter(isShown)
    const named = edited.find(({ value }) => message.includes(`"${value.trim()}"`))
    return [this.area, this.form?.parsedInput, named, edited.length === 1 ? edited[0] : undefined].find(isShown)
  }

  // Replaces the setting. An empty text removes it.
  async write(text) {
    const { section, bucket, context } = this
    await requireUnchanged(this.stored, () => section.load(bucket, context))
    await (text ? section.save(bucket, text, context) : section.remove(bucket))
  }

  async save() {
    const { section } = this
    if (!this.isChanged()) return tell('There are no changes to save.')
    validate(this.place)
    const text = this.source().trim()
    if (!text && !section.remove) throw new Error('There is nothing to save.')
    await atField((error) => this.faultyInput(error), async () => {
      const warning = text && section.warning?.(text, this.stored)
      if (warning) await confirmed(`${section.title}: save these changes?`, warning, 'Save')
      await this.write(text)
    })
    tell(`${section.title}: saved`)
    return this.load()
  }

  actions() {
    const { section } = this
    const remove = () => sure(`${section.title}: remove the setting?`, 'The bucket returns to its default behavior.', 'Remove', async () => {
      await this.write('')
      await this.load()
    })
    const canRemove = section.remove && this.stored
    return h('div', { class: 'actions' }, button('Save', () => this.save(), { kind: 'main' }), canRemove && button('Remove the setting', remove, { kind: 'danger' }))
  }
}

// Takes the place of the editor for a section that only reports.
const report = (section, bucket, context) => {
  const place = h('div', { class: 'stack', tabindex: '-1' })
  const element = h('section', { class: 'stack', 'aria-labelledby': 'section' },
    h('div', { class: 'head' }, h('div', {}, h('h2', { id: 'section' }, section.title), h('p', { class: 'quiet' }, section.about))),
    place)
  return { element, load: () => section.open(place, bucket, context) }
}

// The buttons that empty and delete the bucket.
const ending = (bucket, context) => {
  const { may } = context
  const canEmpty = may.has('s3:DeleteObjectVersion') && may.has('s3:ListBucketVersions')
  return h('div', { class: 'actions' },
    canEmpty && button('Empty the bucket', () => emptyBucket(bucket, context), { kind: 'danger' }),
    may.has('s3:DeleteBucket') && button('Delete the bucket', () => deleteBucket(bucket, context), { kind: 'danger' }))
}

export const open = async ({ main, session, signal, parameters }) => {
  const bucket = parameters.get('bucket')
  const actions = SECTIONS.flatMap((section) => [section.read, section.write, ...section.others ?? []]).filter(Boolean)
  const may = await allowed([...new Set([...actions, ...ENDING])], { bucket })
  const has = (action, operatorAction) => may.has(action) || Boolean(operatorAction && operates(session, operatorAction))
  const hasSites = await isSite(bucket, may)
  const address = (part) => `#/settings?${new URLSearchParams({ bucket, part })}`
  const sections = withSummary(SECTIONS.filter((section) => has(section.read, section.operatorRead) && (hasSites || !section.needsSite)), address)
  const section = sections.find(({ name }) => name === parameters.get('part')) ?? sections[0]
  const links = sections.map(({ name, title }) =>
    h('a', { href: address(name), 'aria-current': name === section.name && 'page' }, title))
  show(main,
    h('div', { class: 'head' },
      h('ol', { class: 'crumbs' }, h('li', {}, h('a', { href: '#/buckets' }, 'Buckets')),
        h('li', {}, h('a', { href: `#/objects?${new URLSearchParams({ bucket })}` }, bucket)), h('li', {}, h('h1', {}, 'Settings'))),
      ending(bucket, { session, may, signal })))
  if (!section) {
    main.append(h('p', { class: 'note' }, 'You do not have permission to view the settings of this bucket.'))
    return
  }
  const canWrite = has(section.write, section.operatorWrite)
  const editor = section.open ? report(section, bucket, { canWrite, may, signal }) : new Editor(section, bucket, { canWrite, seesKeys: operates(session, 'ReadKmsKeys') }, signal)
  main.append(h('div', { class: 'split' }, h('nav', { class: 'sections', 'aria-label': 'Settings' }, links), editor.element))
  // On narrow screens, the sections are in a row that can be longer than the screen.
  main.querySelector('.sections [aria-current]')?.scrollIntoView({ block: 'nearest', inline: 'center' })
  await editor.load()
}
