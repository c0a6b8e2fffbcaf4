// The frame around all pages: signing in, the menu, and the page that the address names.

import { allowed, endSession, json, operates, server, storageName } from './api.js'
import { checkHealth, outage } from './diagnosis.js'
import { button, field, h, icon, show, sure, tell } from './dom.js'
import { outdatedNotice, watch } from './live.js'

const THEMES = ['', 'dark', 'light']
// Where the tab remembers the open page while the user is at the identity provider.
const PLACE = storageName('place')

// The pages. `needs` names what the user must be allowed to do.
const PAGES = [
  { name: 'buckets', title: 'Buckets', icon: 'bucket', load: () => import('./buckets.js') },
  { name: 'objects', within: 'buckets', load: () => import('./objects.js') },
  { name: 'settings', within: 'buckets', load: () => import('./settings.js') },
  { name: 'snapshots', within: 'buckets', load: () => import('./snapshots.js') },
  { name: 'users', title: 'Users', icon: 'users', load: () => import('./users.js'), needs: 'users' },
  { name: 'keys', title: 'Access keys', icon: 'key', load: () => import('./keys.js'), needs: 'keys' },
  { name: 'jobs', title: 'Jobs', icon: 'jobs', load: () => import('./jobs.js'), needs: 'jobs' },
  { name: 'changes', title: 'Changes', icon: 'changes', load: () => import('./changes.js'), needs: 'changes' },
  { name: 'cluster', title: 'Cluster', icon: 'cluster', load: () => import('./cluster.js'), needs: 'cluster' },
  { name: 'sites', title: 'Sites', icon: 'sites', load: () => import('./sites.js'), needs: 'sites' },
]

let session
let main
let side
// Ends what the open page does in the background.
let leaving = new AbortController()
// The address at which the open page was opened.
let address

const setTheme = (theme) => {
  if (theme) document.documentElement.dataset.theme = theme
  else delete document.documentElement.dataset.theme
  localStorage.setItem('theme', theme)
}

const changeTheme = () => {
  const now = document.documentElement.dataset.theme ?? ''
  const next = THEMES[(THEMES.indexOf(now) + 1) % THEMES.length]
  setTheme(next)
  tell({ '': 'System theme', dark: 'Dark theme', light: 'Light theme' }[next])
}

// A page with unsaved changes cancels the event `beforeleave`.
const hasUnsavedChanges = () => !window.dispatchEvent(new Event('beforeleave', { cancelable: true }))

const mayLeave = async () =>
  !hasUnsavedChanges() || sure('Discard the unsaved changes?', 'The changes on this page have not been saved.', 'Discard')

// Only a reload makes the browser ask again for a script that it could not load.
const failure = (error) =>
  [h('p', { class: 'note bad', role: 'alert' }, error.message), h('div', {}, button('Try again', () => location.reload()))]

// Opens the page that the address names: #/PAGE?PARAMETERS
const route = async () => {
  address = location.href
  const [, name = '', query = ''] = location.hash.match(/^#\/?([a-z]*)\??(.*)$/) ?? []
  const page = PAGES.find((page) => page.name === name) ?? PAGES[0]
  leaving.abort()
  leaving = new AbortController()
  const { signal } = leaving
  for (const dialog of document.querySelectorAll('dialog[open]')) dialog.close()
  for (const link of side.querySelectorAll('nav a')) {
    const isOpen = link.dataset.page === (page.within ?? page.name)
    if (isOpen) link.setAttribute('aria-current', 'page')
    else link.removeAttribute('aria-current')
  }
  showMenu(false)
  // A page that takes long to open must not replace the next one, so each has a place of its own.
  const place = h('div', { class: 'page', 'aria-busy': 'true' })
  show(main, outdatedNotice, outage, place)
  const parameters = new URLSearchParams(query)
  try {
    // A policy can allow a page for a single bucket.
    if (!isAllowed(page) && !parameters.has('bucket')) throw new Error('You do not have access to this page.')
    const { open } = await page.load().catch((cause) => { throw new Error('The page cannot be loaded from the server.', { cause }) })
    if (signal.aborted) return
    await open({ main: place, session, signal, parameters })
  } catch (error) {
    if (signal.aborted) return
    show(main, outdatedNotice, outage, failure(error))
    console.error(error)
  }
  place.removeAttribute('aria-busy')
  if (signal.aborted) return
  // The link that was followed is gone, so the keyboard continues in the new page.
  if (document.activeElement === document.body) (main.querySelector('.rows') ?? main).focus({ preventScroll: true })
  document.title = `${main.querySelector('h1')?.textContent ?? 'Cairn'} – Cairn`
}

const isAllowed = (page) => !page.needs || session.allowed[page.needs]

// On narrow screens, a button opens the menu.
const showMenu = (isOpen) => {
  side.classList.toggle('open', isOpen)
  side.querySelector('.menu').setAttribute('aria-expanded', isOpen)
}

const signOut = async () => {
  const { endUploads } = await import('./uploads.js')
  if (!await mayLeave() || !await endUploads()) return
  leaving.abort()
  await endSession()
  const { caller, provider } = session
  session = { ...session, caller: null }
  // The next user begins at the first page.
  history.replaceState(null, '', './')
  sessionStorage.removeItem(PLACE)
  const elsewhere = provider && caller.temporary && h('a', { href: './provider/leave' }, 'Sign out of your organisation too')
  signIn({ done: [h('p', {}, 'You have signed out.'), elsewhere] })
}

const frame = () => {
  const { caller } = session
  const last = caller.arn.split(/[:/]/).pop()
  const name = caller.person?.name ?? (last === 'root' ? 'Root user' : last)
  const links = PAGES.filter((page) => page.title && isAllowed(page)).map((page) =>
    h('a', { href: `#/${page.name}`, 'data-page': page.name }, icon(page.icon), page.title))
  side = h('header', { class: 'side' },
    h('div', { class: 'brand' }, h('img', { src: './icon.svg', alt: '' }), 'Cairn'),
    button('', () => showMenu(!side.classList.contains('open')), { kind: 'plain menu', picture: 'menu', title: 'Menu' }),
    h('nav', { 'aria-label': 'Pages' }, links),
    h('div', { class: 'foot' },
      button('Theme', changeTheme, { kind: 'plain', picture: 'theme' }),
      button('Sign out', signOut, { kind: 'plain', picture: 'leave' }),
      h('p', { class: 'who' }, h('strong', {}, name), `Account ${caller.account}`, h('br'), caller.account_number)))
  main = h('main', { id: 'main', tabindex: '-1' })
  const skip = h('a', { class: 'skip', href: '#main', onclick: (event) => { event.preventDefault(); main.focus() } },
    'Skip to content')
  show(document.body, skip, h('div', { class: 'shell' }, side, main))
  watch(main, checkHealth, { isMonitor: true })
}

// Finds out what the user can do. The server decides about each request nevertheless.
const permissions = async ({ account_number: account, temporary, person }) => {
  const resources = {
    users: [['iam:ListUsers'], `arn:aws:iam::${account}:user/`],
    jobs: [['s3:ListJobs'], `arn:aws:s3:${session.region}:${account}:job/*`],
    newJobs: [['s3:CreateJob', 's3:DescribeJob'], `arn:aws:s3:${session.region}:${account}:job/*`],
  }
  const questions = Object.entries(resources).map(async ([name, [actions, resource]]) => [name, (await allowed(actions, { resource })).size === actions.length])
  const all = await allowed(['s3:ListAllMyBuckets', 's3:CreateBucket', 'cairn:ReadChanges'])
  const own = Object.fromEntries(await Promise.all(questions))
  return {
    ...own,
    users: own.users || operates(session, 'ReadAccounts'),
    // IAM policies can allow changes of single users, so only an administrator without such policies is known to be a reader.
    userChanges: own.users || operates(session, 'ControlAccounts'),
    jobs: own.jobs || operates(session, 'ReadJobs'),
    // A person gets the list of the buckets that it can use.
    buckets: all.has('s3:ListAllMyBuckets') || Boolean(person),
    allBuckets: all.has('s3:ListAllMyBuckets') || operates(session, 'ReadUsage'),
    newBuckets: all.has('s3:CreateBucket'),
    changes: all.has('cairn:ReadChanges') || operates(session, 'ReadChanges'),
    bucketChanges: all.has('cairn:ReadChanges'),
    cluster: operates(session, 'ReadCluster'),
    sites: operates(session, 'ReadReplication'),
    // A person manages its keys after a sign-in. Otherwise, temporary credentials cannot manage keys.
    keys: person ? temporary : !temporary,
  }
}

// Shows the form. `problem` says why the user has to sign in, and `done` what has happened before.
const signIn = ({ problem, done, withPassword = session.ldap } = {}) => {
  const key = h('input', { name: withPassword ? 'user_name' : 'access_key', autocomplete: 'username', required: true, spellcheck: 'false', autocapitalize: 'off' })
  const secret = h('input', { name: withPassword ? 'password' : 'secret_key', type: 'password', autocomplete: 'current-password', required: true })
  const token = h('input', { name: 'session_token', spellcheck: 'false', autocomplete: 'off' })
  const more = h('div', { hidden: true }, field('Session token', token, 'Needed only for temporary credentials.'))
  const trouble = h('div', { class: problem ? 'note warn' : 'note bad', role: 'alert', hidden: !problem }, problem)
  const enter = h('button', { type: 'submit', class: 'main' }, 'Sign in')
  const submit = async (event) => {
    event.preventDefault()
    enter.disabled = true
    try {
      const keys = { access_key: key.value, secret_key: secret.value, session_token: token.value }
      session = await json('POST', '/session', withPassword ? { user_name: key.value, password: secret.value } : keys)
      await enterWith(session)
    } catch (error) {
      const isWrong = ['InvalidAccessKeyId', 'SignatureDoesNotMatch'].includes(error.code)
      trouble.className = 'note bad'
      show(trouble, isWrong ? 'The access key or secret key is incorrect.' : error.message).hidden = false
      secret.select()
    } finally {
      enter.disabled = false
    }
  }
  // The way through the provider leads back to the first page. After a failure, the page before it is still remembered.
  const remember = () => location.hash && sessionStorage.setItem(PLACE, location.hash)
  const provider = session.provider && [h('div', { class: 'or' }, 'or'),
    h('a', { class: 'button', href: './provider/begin', onclick: remember }, 'Sign in with your organisation')]
  const otherForm = session.ldap &&
    button(withPassword ? 'Use an access key' : 'Use a user name and password', () => signIn({ withPassword: !withPassword }), { kind: 'link' })
  const form = h('form', { class: 'card', onsubmit: submit },
    h('h1', { class: 'brand' }, h('img', { src: './icon.svg', alt: '' }), 'Cairn'),
    done && h('div', { class: 'note', role: 'status' }, done), trouble,
    field(withPassword ? 'User name' : 'Access key', key), field(withPassword ? 'Password' : 'Secret key', secret), more,
    !withPassword && button('Temporary credentials', ({ target }) => { more.hidden = false; target.hidden = true; token.focus() }, { kind: 'link' }),
    enter, otherForm, provider)
  document.title = 'Sign in – Cairn'
  show(document.body, h('main', { class: 'welcome' }, form))
  key.focus()
}

const enterWith = async ({ caller, s3_url, region, access_levels }) => {
  Object.assign(server, { s3_url, region, access_levels })
  const place = sessionStorage.getItem(PLACE)
  sessionStorage.removeItem(PLACE)
  if (place && !location.hash) history.replaceState(null, '', place)
  session.allowed = await permissions(caller)
  frame()
  window.dispatchEvent(new CustomEvent('signedin', { detail: caller.arn }))
  await route()
}

const start = async () => {
  const problem = new URLSearchParams(location.hash.slice(1)).get('problem')
  if (problem) history.replaceState(null, '', './')
  session = await json('GET', '/session')
  if (!session.caller) return signIn({ problem })
  return enterWith(session)
}

setTheme(localStorage.getItem('theme') ?? '')
window.addEventListener('hashchange', async () => {
  if (!session?.caller || !main) return
  if (await mayLeave()) await route()
  else if (location.href !== address) history.pushState(null, '', address)
})
window.addEventListener('beforeunload', (event) => hasUnsavedChanges() && event.preventDefault())
window.addEventListener('signedout', () => {
  if (!session?.caller) return
  const isFromProvider = session.provider && session.caller.temporary
  session = { ...session, caller: null }
  leaving.abort()
  const what = isFromProvider ? 'Your single sign-on session has expired.' : 'Your session has ended.'
  signIn({ problem: `${what} Sign in again to continue on this page.` })
})
// A file that is dropped beside its target would replace the page.
for (const event of ['dragover', 'drop']) window.addEventListener(event, (event) => event.preventDefault())
// Without a quorum, the session cannot be read until a long timeout, but the diagnosis comes at once.
const starting = h('main', { class: 'starting' }, outage)
document.body.append(starting)
checkHealth().catch(() => undefined)
watch(starting, checkHealth, { isMonitor: true })
start().catch((error) => show(document.body, show(starting, outage, failure(error))))
