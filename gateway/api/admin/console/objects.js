// The objects of a bucket, as folders and files.

import { allowed, json, link } from './api.js'
import { downloadArchive } from './archives.js'
import { mayRunJobs } from './bulk.js'
import { Matches, measure } from './catalog.js'
import { button, empty, fail, h, icon, refresh, show, tell } from './dom.js'
import { deleteObjects } from './deletions.js'
import { details } from './details.js'
import { acceptFiles, chosenFiles } from './files.js'
import { accessBadge, address, anonymousAccess, createFolder, crumbs, row, snapshotOf } from './folders.js'
import { bytes, number, plural } from './format.js'
import { live, watch } from './live.js'
import { copyItems, moveItems } from './moves.js'
import { NAMES_MAX, nameOf, Names } from './names.js'
import { timeChooser, versionAt } from './past.js'
import { mayRename, renameFolder, renameObject } from './renames.js'
import { restoreAt, restoreDeleted } from './restores.js'
import { showUnfinished, unfinishedUploads } from './unfinished_uploads.js'
import { isQueued, upload } from './uploads.js'
import { VirtualList } from './virtual_list.js'

const ON_OBJECTS = [
  's3:GetObject', 's3:PutObject', 's3:DeleteObject', 's3:GetObjectTagging', 's3:PutObjectTagging',
  's3:GetObjectVersion', 's3:DeleteObjectVersion', 's3:GetObjectRetention', 's3:PutObjectRetention',
  's3:GetObjectLegalHold', 's3:PutObjectLegalHold', 's3:BypassGovernanceRetention',
]
const SETTINGS = [
  's3:GetBucketVersioning', 's3:GetLifecycleConfiguration', 's3:GetBucketPolicy', 's3:GetBucketCORS',
  's3:GetEncryptionConfiguration', 's3:GetBucketNotification', 's3:GetBucketTagging', 'cairn:ReadUsage',
]
const ON_BUCKET = [...SETTINGS, 's3:GetBucketObjectLockConfiguration', 's3:ListBucketVersions', 'cairn:ReadChanges']

// Returns the folders that the user's policies name, or else a readable folder with the name of the user.
const homeFolders = async (bucket, { arn, person }) => {
  const { folders } = await json('POST', '/v1/permissions', { actions: ['s3:ListBucket'], bucket })
  if (folders) return folders
  const names = person ? [person.name, person.subject] : [arn.split('/').pop()]
  for (const name of names) {
    // A name that is no valid key has no folder.
    const may = await allowed(['s3:GetObject'], { bucket, key: `${name}/*` }).catch(() => new Set())
    if (may.size) return [`${name}/`]
  }
  return undefined
}

const mayRestore = (may) => may.has('s3:GetObjectVersion') && may.has('s3:PutObject')

class Browser {
  constructor({ main, session, signal, parameters }, may, home) {
    Object.assign(this, { main, session, signal, may, home })
    this.bucket = parameters.get('bucket')
    const prefix = parameters.get('prefix') ?? ''
    this.folder = prefix.slice(0, prefix.lastIndexOf('/') + 1)
    this.text = prefix.slice(this.folder.length)
    this.asOf = parameters.get('at') ?? undefined
    this.versions = false
    this.isDeep = false
    this.sizes = new Map()
    this.order = { by: 'name', isDown: false }
    this.list = new VirtualList({
      label: 'Objects',
      render: row(this.folder, this.sizes, ({ key }) => key !== undefined && key === this.openKey),
      open: (item) => this.open(item),
      more: () => this.more(),
      changed: () => this.select(),
    })
    signal.addEventListener('abort', () => {
      this.list.observer.disconnect()
      this.names?.stop()
      this.measuring?.abort()
    })
    this.bar = h('div', { class: 'bar' })
    this.nothing = h('div', { class: 'nothing', hidden: true })
    this.titles = this.createTitles()
    this.card = h('section', { class: 'card list', 'aria-label': 'Content' }, this.titles.element, this.nothing, this.list.element, this.bar)
    this.place = h('div', { class: 'browser' }, this.card)
    this.path = h('div')
    this.time = h('div', { hidden: true })
    if (may.has('s3:PutObject')) acceptFiles(main, this.card, (files) => this.upload(files))
    window.addEventListener('uploaded', ({ detail }) => detail === this.bucket && this.expire(), { signal })
    watch(this.card, () => this.checkForChanges(), { signal })
  }

  // The titles sort the list, and the box before them selects all of it.
  createTitles() {
    const box = h('input', { type: 'checkbox', 'aria-label': 'Select all', title: 'Select all' })
    box.addEventListener('change', () => this.selectAll(box.checked).catch(fail))
    const sort = (by) => () => {
      this.order = { by, isDown: this.order.by === by && !this.order.isDown }
      drawTitles()
      return this.readNames()
    }
    const titles = [['name', 'Name'], ['size', 'Size'], ['time', 'Last modified']].map(([by, label]) => {
      const arrow = h('span', { 'aria-hidden': 'true' })
      return { by, label, arrow, element: button([label, arrow], sort(by), { kind: `plain ${by}` }) }
    })
    const drawTitles = () => titles.forEach(({ by, label, arrow, element }) => {
      const isChosen = this.order.by === by
      arrow.textContent = isChosen ? (this.order.isDown ? ' ↓' : ' ↑') : ''
      element.title = isChosen ? `Sorted by ${label.toLowerCase()}` : `Sort by ${label.toLowerCase()}`
    })
    drawTitles()
    const [name, ...others] = titles.map(({ element }) => element)
    return { element: h('div', { class: 'row titles' }, box, name, h('span', { class: 'count' }, 'Objects'), others), box }
  }

  // Compares only the first page of names, which bounds the cost. The past does not change.
  async checkForChanges() {
    const { names } = this
    if (this.asOf || this.busy || this.isOld) return
    const hasChanged = await names.hasChanged?.().catch((error) => { if (names === this.names) throw error })
    if (hasChanged && names === this.names) await this.expire()
  }

  // Shows new objects, unless this would disturb the user.
  expire() {
    const isInUse = this.list.chosen.size > 0 || this.list.element.scrollTop > 0 || (this.list.active > 0 && document.activeElement === this.list.element)
    if (!isInUse) return this.reload()
    this.isOld = true
    return this.select()
  }

  // Starts to read the names again after a change, which also outdates the sizes of the folders.
  reload() {
    this.measuring?.abort()
    this.measuring = undefined
    this.sizes.clear()
    // The list is of use without them, and reports a server that is away.
    this.findUnfinished().catch(() => undefined)
    return this.readNames()
  }

  async findUnfinished() {
    if (!this.may.has('s3:PutObject') || snapshotOf(this.bucket)) return
    this.unfinished = await unfinishedUploads(this.bucket, this.folder)
    if (!this.list.chosen.size) this.select()
  }

  // Offers the unfinished uploads, except those in the panel of uploads.
  unfinishedButton() {
    const uploads = this.unfinished?.uploads.filter(({ id }) => !isQueued(id)) ?? []
    const resume = (key, file) => upload(this.bucket, '', [[key, file]], this.session.caller.arn)
    const label = `${this.unfinished?.hasMore ? 'More than ' : ''}${plural(uploads.length, 'unfinished upload')}`
    return uploads.length > 0 && button(label, () => showUnfinished(uploads, resume).then(() => this.findUnfinished()), { kind: 'plain', picture: 'upload' })
  }

  // The list is of use without the sizes, which a user who may list only single folders does not get.
  measureFolders() {
    this.measuring = new AbortController()
    measure(this, this.sizes, () => this.list.draw(), this.measuring.signal).catch(() => undefined)
  }

  async readNames() {
    this.names?.stop()
    const { bucket, folder, text, versions, asOf, order } = this
    this.names = new (this.isDeep ? Matches : Names)({ bucket, folder, text, versions: versions && !asOf, asOf, order })
    this.busy = false
    this.problem = undefined
    this.isOld = false
    this.list.reset()
    await this.more()
  }

  async more() {
    const { names, list } = this
    if (this.busy || !names.next || list.items.length >= NAMES_MAX || this.problem) return
    this.busy = true
    this.select()
    const progress = (count) => { this.loaded = count; if (names === this.names) this.select() }
    try {
      const found = await names.more(progress)
      if (names !== this.names || this.signal.aborted) return
      this.busy = false
      list.add(found)
      if (!this.measuring && found.some((item) => item.folder !== undefined)) this.measureFolders()
    } catch (error) {
      if (names !== this.names) return
      this.busy = false
      this.problem = error
    }
    this.loaded = undefined
    this.select()
  }

  async selectAll(isWanted) {
    const { names, list } = this
    while (isWanted && names === this.names && names.next && !this.problem && list.items.length < NAMES_MAX) {
      if (this.busy) await new Promise((resolve) => setTimeout(resolve, 50))
      else await this.more()
    }
    if (names !== this.names) return
    list.chosen.clear()
    if (isWanted) for (const item of list.items) list.chosen.add(item)
    list.draw()
    this.select()
  }

  // Says why the list is empty.
  explain() {
    const { names, text, problem } = this
    const isEmpty = !this.list.items.length && !this.busy && !names.next
    this.nothing.hidden = !isEmpty && !problem
    if (problem?.code === 'AccessDenied' && this.isDeep) {
      show(this.nothing, empty('You do not have permission to list all subfolders of this folder.'))
    } else if (problem?.code === 'AccessDenied' && this.home) {
      const home = h('div', { class: 'actions' }, this.home.map((folder) => h('a', { class: 'button', href: address(this.bucket, folder) }, `Open ${folder}`)))
      show(this.nothing, empty('You do not have permission to list the whole bucket, but you have access to these folders.', home))
    } else if (problem?.code === 'AccessDenied') {
      show(this.nothing, empty('You do not have permission to list this folder. If your access is limited to a prefix, type that prefix.'))
    } else if (problem) {
      show(this.nothing, empty(problem.message, button('Try again', () => this.reload())))
    } else if (isEmpty) {
      const place = this.folder ? 'This folder is empty.' : 'This bucket is empty.'
      const hint = this.may.has('s3:PutObject') && !this.asOf ? ' Drop files or folders here to upload them.' : ''
      const then = this.asOf ? 'There was nothing here at the selected time.' : place + hint
      show(this.nothing, empty(text ? `No name ${names.isDenied || names.isCut ? 'begins with' : 'contains'} this text.` : then))
    }
  }

  // Shows the number of names, or what can be done with the chosen ones.
  select() {
    const { chosen, items } = this.list
    this.explain()
    this.titles.box.checked = chosen.size > 0 && chosen.size === items.length
    this.titles.box.indeterminate = chosen.size > 0 && chosen.size < items.length
    const [status, ...buttons] = chosen.size ? this.actions([...chosen]) : this.summary()
    refresh(this.bar, status, this.isOld && button('Show changes', () => this.reload(), { picture: 'refresh' }), buttons)
  }

  // What can be done with chosen items.
  actions(found) {
    const { may, list, asOf } = this
    const stored = found.filter((item) => !item.gone)
    // A listing does not tell whether a folder has deleted objects.
    const restorable = this.versions && !asOf ? found.filter((item) => item.gone || item.folder !== undefined) : []
    const isCurrent = !asOf && stored.length === found.length
    const files = stored.filter((item) => item.key)
    const sizes = files.reduce((sum, { size }) => sum + size, 0)
    const mayRead = may.has(asOf ? 's3:GetObjectVersion' : 's3:GetObject')
    return [
      h('span', { class: 'grow', role: 'status' }, `${plural(found.length, 'item')} selected${sizes ? `, ${bytes(sizes)} in files` : ''}`),
      stored.length > 0 && mayRead && button('Download', () => this.download(stored), { picture: 'download' }),
      asOf && mayRestore(may) && (files.length === found.length || mayRunJobs(this.session)) && button('Restore', () => restoreAt(this.bucket, found, asOf)),
      restorable.length > 0 && mayRestore(may) && button('Restore', () => this.restore(restorable)),
      isCurrent && mayRead && button('Copy', () => this.relocate(copyItems, found), { picture: 'copy' }),
      isCurrent && mayRename(may) && button('Move', () => this.relocate(moveItems, found), { picture: 'folder' }),
      isCurrent && found.length === 1 && mayRename(may) && button('Rename', () => this.rename(found[0]), { picture: 'rename' }),
      !asOf && stored.length > 0 && may.has('s3:DeleteObject') && button('Delete', () => this.remove(stored), { kind: 'danger', picture: 'trash' }),
      button('Clear', () => { list.chosen.clear(); list.draw(); this.select() }, { kind: 'plain' }),
    ]
  }

  summary() {
    const { names, list, may, asOf, session } = this
    const { length } = list.items
    const count = `${plural(length, 'item')}${names.next ? ' so far' : ''}`
    const total = names.total && `${plural(names.total.count, 'object')}, ${bytes(names.total.bytes)}`
    const isFull = length >= NAMES_MAX && names.next
    const loading = this.loaded ? `Loading… ${number(this.loaded)}` : 'Loading…'
    const hint = isFull ? `Showing the first ${count.replace(' so far', '')}. Type part of a name to find others.` : this.busy ? loading : total ?? count
    const lacking = [
      names.isImporting && ' (imported objects only)',
      names.isDenied && ' (only names that begin with the text, because you cannot list the whole folder)',
      names.isCut && ` (after the first ${number(NAMES_MAX)} names, only names that begin with the text; Subfolders searches all)`,
    ].filter(Boolean).join('')
    const mayRead = may.has(asOf ? 's3:GetObjectVersion' : 's3:GetObject')
    const canRestore = asOf && may.has('s3:PutObject') && mayRunJobs(session)
    return [
      h('span', { class: 'quiet grow', role: 'status' }, this.problem ? '' : hint + lacking),
      !asOf && this.unfinishedButton(),
      !asOf && this.versions && length > 0 && !this.text && mayRestore(may) && button('Restore deleted objects', () => this.restore([{ folder: this.folder }])),
      canRestore && button('Restore everything', () => restoreAt(this.bucket, [{ folder: this.folder }], asOf)),
      length > 0 && !this.text && mayRead && button('Download all', () => this.archive([{ folder: this.folder }]), { kind: 'plain', picture: 'download' }),
    ]
  }

  open(item) {
    if (item.folder === undefined) this.showDetails(item).catch(fail)
    else location.hash = address(this.bucket, item.folder, this.asOf)
  }

  // Removes the panel, and with it the mark on its row.
  hideDetails() {
    this.opening = undefined
    if (this.openKey === undefined) return
    this.openKey = undefined
    this.place.classList.remove('open')
    this.panel.remove()
    this.list.draw()
  }

  close() {
    this.hideDetails()
    this.list.element.focus()
  }

  async showDetails(item) {
    this.opening = item
    // Policies can treat each object in another way.
    const own = await allowed(ON_OBJECTS, { bucket: this.bucket, key: item.key })
    const may = new Set([...own, ...ON_BUCKET.filter((action) => this.may.has(action))])
    const version = this.asOf && await versionAt(this.bucket, item.key, this.asOf)
    // The user may have chosen another object or started a search meanwhile.
    if (this.signal.aborted || this.opening !== item) return
    this.openKey = item.key
    this.list.draw()
    this.panel?.remove()
    this.panel = details({
      bucket: this.bucket, item, version, may, session: this.session, close: () => this.close(),
      changed: () => this.reload(), remove: () => this.remove([item]),
      rename: !this.asOf && mayRename(may) && (() => this.rename(item)),
    })
    this.place.append(this.panel)
    this.place.classList.add('open')
    this.panel.querySelector('h2').focus()
  }

  // A single object keeps its form. Everything else becomes an archive.
  async download(items) {
    const { bucket, asOf } = this
    const [{ key }] = items
    if (items.length > 1 || key === undefined) return this.archive(items)
    const version = asOf && await versionAt(bucket, key, asOf)
    return h('a', { href: await link('download', bucket, key, { version }), download: '' }).click()
  }

  archive(items) {
    const { bucket, folder, asOf } = this
    const { items: all } = this.list
    const isAll = items.length === all.length && !this.names.next && !this.text && !all.some((item) => item.gone)
    const below = (item) => nameOf(item).slice(folder.length)
    const [folders, objects] = [items.filter((item) => item.folder !== undefined), items.filter((item) => item.key)]
    return downloadArchive({ bucket, folder, asOf, ...(isAll ? { folders: [''] } : { folders: folders.map(below), objects: objects.map(below) }) })
  }

  async rename(item) {
    const { bucket, session, signal } = this
    const changed = () => !signal.aborted && this.reload()
    const name = nameOf(item)
    const renaming = name.endsWith('/') ? renameFolder(bucket, name, { session, changed }) : renameObject(bucket, name)
    if (!await renaming) return
    this.close()
    await changed()
  }

  // `begin` asks where to copy or move the items.
  async relocate(begin, items) {
    const { bucket, folder, session, signal } = this
    if (await begin({ bucket, folder, items }, { session, changed: () => !signal.aborted && this.reload() })) this.close()
  }

  async remove(items) {
    const { session, may, signal } = this
    const changed = () => !signal.aborted && this.reload()
    if (!await deleteObjects(this.bucket, items, { session, may, changed })) return
    this.close()
    await this.reload()
  }

  async restore(items) {
    if (await restoreDeleted(this.bucket, items) && !this.signal.aborted) await this.reload()
  }

  upload(files) {
    if (this.asOf) return tell('You cannot upload while viewing an earlier point in time.', 'bad')
    if (!files.length) return tell('There are no files to upload.')
    return upload(this.bucket, this.folder, files, this.session.caller.arn)
  }

  search() {
    const search = h('input', {
      type: 'search', value: this.text, placeholder: 'Find',
      'aria-label': 'Find in this folder', spellcheck: 'false', autocapitalize: 'off',
    })
    let typing
    search.addEventListener('input', () => {
      clearTimeout(typing)
      typing = setTimeout(async () => {
        this.text = search.value
        this.hideDetails()
        this.remember()
        await this.readNames()
        // A user who has typed the only folder that it may list needs the permissions of that folder.
        const isOwnFolder = this.names.isDenied && this.text.endsWith('/') && !this.problem && !this.busy && search.value === this.text
        if (isOwnFolder && !this.signal.aborted) window.dispatchEvent(new Event('hashchange'))
      }, 250)
    })
    search.addEventListener('keydown', ({ key }) => key === 'ArrowDown' && this.list.element.focus())
    return h('div', { class: 'search' }, icon('search'), search)
  }

  // Shows the bucket as it was at a time, or as it is.
  async travel(asOf) {
    this.asOf = asOf
    this.hideDetails()
    this.remember()
    await this.reload()
  }

  // Keeps what is shown in the address of the page and in the path to the folder.
  remember() {
    const { bucket, folder, text, asOf } = this
    history.replaceState(null, '', address(bucket, folder + text, asOf))
    show(this.path, crumbs(bucket, folder, asOf))
    this.place.classList.toggle('in-past', Boolean(asOf))
  }

  // Opens and closes the choice of a time.
  async togglePast(toggle) {
    const isOpen = this.time.hidden
    const close = async () => {
      this.time.hidden = true
      toggle.setAttribute('aria-pressed', 'false')
      if (this.asOf) await this.travel()
    }
    if (!isOpen) return close()
    const chooser = await timeChooser(this.bucket, { folder: this.folder, at: this.asOf, changed: (time) => this.travel(time).catch(fail), close })
    if (!chooser) return undefined
    show(this.time, chooser).hidden = false
    toggle.setAttribute('aria-pressed', 'true')
    return undefined
  }

  // The path to the folder, whether the bucket is public, and the other pages of the bucket.
  title() {
    const { bucket, may, session, signal } = this
    const place = h('div', { class: 'place' }, this.path)
    const isBucket = !snapshotOf(bucket)
    // The list is of use without the badge.
    if (isBucket && may.has('s3:GetBucketPolicy')) {
      const badge = place.appendChild(h('span'))
      live(badge, async () => accessBadge(await anonymousAccess(bucket, signal)), { signal })().catch(() => undefined)
    }
    const goTo = (page, title) => h('a', { class: 'button plain', href: `#/${page}?${new URLSearchParams({ bucket })}` }, icon(page), title)
    return h('div', { class: 'head' }, place, h('div', { class: 'actions' },
      button('Refresh', () => this.reload(), { kind: 'plain', picture: 'refresh' }),
      isBucket && may.has('s3:ListBucketVersions') && goTo('snapshots', 'Snapshots'),
      // Other users find the changes in the menu.
      may.has('cairn:ReadChanges') && !session.allowed.changes && goTo('changes', 'Changes'),
      isBucket && SETTINGS.some((action) => may.has(action)) && goTo('settings', 'Settings')))
  }

  head() {
    const { bucket, may } = this
    // Narrow windows show the pictures only.
    const label = (text) => h('span', { class: 'label' }, text)
    const deleted = button(label('Show deleted'), () => {
      this.versions = !this.versions
      deleted.setAttribute('aria-pressed', this.versions)
      return this.reload()
    }, { 'aria-pressed': 'false', kind: 'plain toggle', picture: 'trash', title: 'Show deleted' })
    const deep = button(label('Subfolders'), () => {
      this.isDeep = !this.isDeep
      this.hideDetails()
      deep.setAttribute('aria-pressed', this.isDeep)
      return this.readNames()
    }, { 'aria-pressed': 'false', kind: 'plain toggle', picture: 'tree', title: 'Find in all subfolders' })
    const before = button(label('Time travel'), () => this.togglePast(before), { 'aria-pressed': 'false', kind: 'plain toggle', picture: 'clock', title: 'Time travel' })
    const pick = (folders) => async () => {
      if (this.asOf) return this.upload([])
      const files = await chosenFiles(folders)
      return files.length && this.upload(files)
    }
    const canUpload = may.has('s3:PutObject')
    const newFolder = () => (this.asOf ? tell('You cannot create a folder while viewing an earlier point in time.', 'bad') : createFolder(bucket, this.folder))
    this.past = before
    return [
      this.title(),
      h('div', { class: 'tools' }, this.search(), deep,
        may.has('s3:ListBucketVersions') && !snapshotOf(bucket) && [deleted, before],
        h('span', { class: 'grow' }),
        canUpload && button(label('New folder'), newFolder, { picture: 'newFolder', title: 'New folder' }),
        canUpload && button(label('Upload a folder'), pick(true), { picture: 'folder', title: 'Upload a folder' }),
        canUpload && button(label('Upload files'), pick(false), { kind: 'main', picture: 'upload', title: 'Upload files' })),
      this.time,
    ]
  }
}

export const open = async (page) => {
  const bucket = page.parameters.get('bucket')
  // Policies can limit the names of objects, so the question is about one in this folder.
  const key = `${page.parameters.get('prefix') ?? ''}*`
  const answers = [allowed(ON_OBJECTS, { bucket, key }), allowed(ON_BUCKET, { bucket })]
  const may = new Set((await Promise.all(answers)).flatMap((answer) => [...answer]))
  const home = key === '*' && !may.has('s3:GetObject') && await homeFolders(bucket, page.session.caller)
  const browser = new Browser(page, may, home)
  show(page.main, browser.head(), browser.place)
  const reading = browser.travel(browser.asOf)
  if (browser.asOf) await browser.togglePast(browser.past)
  await reading
}
