// The object lock of a version: its retention and its legal hold.

import { s3, store, unless, xml } from './api.js'
import { button, check, confirmed, field, FieldError, h, select, tell } from './dom.js'
import { exactTime } from './format.js'
import { inSteps, requireUnchanged } from './forms.js'
import { text, write } from './xml.js'

export const MODES = [
  ['GOVERNANCE', 'Governance: users with the bypass permission can remove it'],
  ['COMPLIANCE', 'Compliance: no user can remove it'],
]

const local = (time) => (time ? new Date(new Date(time) - new Date(time).getTimezoneOffset() * 60_000).toISOString().slice(0, 16) : '')

// Returns whether a bucket can protect its versions. Users who may not ask see the setting of each version.
const hasLock = async (bucket, may) => {
  if (!may.has('s3:GetBucketObjectLockConfiguration')) return true
  const found = await unless(['ObjectLockConfigurationNotFoundError'], xml('GET', bucket, '', { query: { 'object-lock': true } }))
  return text(found, 'ObjectLockEnabled') === 'Enabled'
}

const saveRetention = async ({ bucket, key, version }, { mode, until, isShorter }) => {
  const document = write('Retention', mode ? { Mode: mode, RetainUntilDate: until.toISOString() } : {})
  const headers = isShorter ? { 'x-amz-bypass-governance-retention': 'true' } : {}
  await store(bucket, { retention: true, versionId: version }, document, key, headers)
}

// What the form was filled from. After an upload, the key stands for another version.
const stateOf = (headers) => ['version-id', 'object-lock-mode', 'object-lock-retain-until-date', 'object-lock-legal-hold'].map((name) => headers.get(`x-amz-${name}`))

// Creates the form, or nothing if the user cannot protect the object. `headers` are those of the object.
export const protection = async (object, headers, { may, changed }) => {
  const [mayRetain, mayHold] = [may.has('s3:PutObjectRetention'), may.has('s3:PutObjectLegalHold')]
  if (!(mayRetain || mayHold) || !await hasLock(object.bucket, may)) return undefined
  const present = headers.get('x-amz-object-lock-mode') ?? ''
  const end = headers.get('x-amz-object-lock-retain-until-date')
  const isHeld = headers.get('x-amz-object-lock-legal-hold') === 'ON'
  const mode = select([['', 'No retention'], ...MODES], present, { disabled: !mayRetain })
  const until = h('input', { type: 'datetime-local', value: local(end), disabled: !mayRetain })
  const hold = check('Legal hold: protected until the hold is removed', { checked: isHeld, disabled: !mayHold })
  const shorter = present === 'GOVERNANCE' && may.has('s3:BypassGovernanceRetention') && check('Allow shortening the retention period')
  const date = field('Protected until', until)
  const draw = () => { date.hidden = !mode.value }
  mode.addEventListener('change', draw)
  draw()
  const save = async () => {
    const isChanged = mode.value !== present || (mode.value && until.value !== local(end))
    if (mode.value && !until.value) throw new FieldError(until, 'Choose when the retention period ends.')
    // The input shows no seconds.
    const wanted = { mode: mode.value, until: new Date(until.value === local(end) ? end : until.value), isShorter: shorter ? shorter.querySelector('input').checked : false }
    if (isChanged && mode.value === 'COMPLIANCE') {
      await confirmed('Protect this version?', `This version cannot be deleted before ${exactTime(wanted.until)}, not even by the cluster operator.`, 'Protect')
    }
    const { bucket, key, version } = object
    const isWanted = hold.querySelector('input').checked
    const saveHold = () => store(bucket, { 'legal-hold': true, versionId: version }, write('LegalHold', { Status: isWanted ? 'ON' : 'OFF' }), key)
    await requireUnchanged(stateOf(headers), async () => stateOf((await s3('HEAD', bucket, key, { query: { versionId: version } })).headers))
    await inSteps([isChanged && ['saved the retention', () => saveRetention(object, wanted)], isWanted !== isHeld && ['', saveHold]].filter(Boolean))
    tell('Protection saved')
    await changed()
  }
  return h('section', { class: 'stack tight' }, h('h3', {}, 'Protection'), field('Retention', mode), date, shorter, hold, h('div', {}, button('Save protection', save)))
}
