// Rights of a user or a group on buckets, as a form. They are stored as a policy.

import { bucketExists, server } from './api.js'
import { button, check, FieldError, h, select } from './dom.js'
import { folderPrefix, requireLiteral } from './forms.js'

// The name of the policy.
export const NAME = 'buckets'

// The actions that releases up to 0.3.0 stored. A policy keeps them until somebody asks for the current ones.
const OLD_READ = ['s3:GetObject', 's3:GetObjectVersion', 's3:GetBucketLocation', 's3:GetBucketVersioning', 's3:ListBucket', 's3:ListBucketVersions']
const OLD_ACTIONS = {
  read: OLD_READ,
  write: [...OLD_READ, 's3:PutObject', 's3:DeleteObject', 's3:AbortMultipartUpload', 's3:ListMultipartUploadParts', 's3:ListBucketMultipartUploads'],
}
const KEYS = ['iam:ListAccessKeys', 'iam:CreateAccessKey', 'iam:UpdateAccessKey', 'iam:DeleteAccessKey']
const ARN = 'arn:aws:s3:::'

// A new user can see which buckets exist, and replace its keys.
export const USUAL = { buckets: [], names: true, keys: true }

const isFolder = (place) => place.includes('/')
const bucketOf = (place) => place.split('/')[0]

// Returns the policy, or undefined if nothing is allowed. `buckets` has pairs of a place and `read` or `write`. A place is the
// name of a bucket, or `bucket/folder/`.
export const policyOf = ({ buckets, names, keys, isOld }) => {
  const actions = (right) => (isOld ? OLD_ACTIONS[right] : [...server.access_levels[right].objects, ...server.access_levels[right].bucket])
  const places = (right) => buckets.filter(([, one]) => one === right).map(([place]) => place)
  const on = (right) => places(right).flatMap((place) => (isFolder(place) ? `${ARN}${place}*` : [`${ARN}${place}`, `${ARN}${place}/*`]))
  const statement = (Sid, Action, Resource, Condition) => ({ Sid, Effect: 'Allow', Action, Resource, Condition })
  const folders = (right) => Map.groupBy(places(right).filter(isFolder), bucketOf)
  // Listing is an action on the bucket, so only a condition limits it to folders.
  const listings = (right) => [...folders(right)].map(([bucket, found]) =>
    statement(undefined, server.access_levels[right].bucket.filter((action) => action.startsWith('s3:List')), `${ARN}${bucket}`,
      { StringLike: { 's3:prefix': found.map((place) => `${place.slice(bucket.length + 1)}*`) } }))
  const located = [...new Set([...folders('read').keys(), ...folders('write').keys()])].map((bucket) => `${ARN}${bucket}`)
  const Statement = [
    on('read').length && statement('Read', actions('read'), on('read')),
    on('write').length && statement('Write', actions('write'), on('write')),
    ...listings('read'),
    ...listings('write'),
    located.length && statement('Locate', ['s3:GetBucketLocation', 's3:GetBucketVersioning'], located),
    names && statement('Names', 's3:ListAllMyBuckets', '*'),
    // biome-ignore lint/suspicious/noTemplateCurlyInString: a policy variable
    keys && statement('Keys', KEYS, 'arn:aws:iam::*:user/${aws:username}'),
    // IAM asks for this permission on the whole account.
    keys && statement('KeyUse', 'iam:GetAccessKeyLastUsed', '*'),
  ].filter(Boolean)
  return Statement.length ? JSON.stringify({ Version: '2012-10-17', Statement }) : undefined
}

// The command line writes the members of a policy in another order.
const canonical = (policy) => JSON.stringify(policy, (_, value) =>
  (value?.constructor === Object ? Object.fromEntries(Object.keys(value).sort().map((name) => [name, value[name]])) : value))

// Returns what the form shows of a policy, or undefined if somebody has changed it in another way.
export const rightsOf = (policy) => {
  const statements = [policy.Statement].flat()
  const of = (Sid) => statements.find((statement) => statement.Sid === Sid)
  const on = (Sid, right) => [of(Sid)?.Resource ?? []].flat().filter((arn) => arn.endsWith('/*'))
    .map((arn) => [arn.slice(ARN.length, -1).replace(/^([^/]*)\/$/, '$1'), right])
  const rights = { buckets: [...on('Read', 'read'), ...on('Write', 'write')], names: Boolean(of('Names')), keys: Boolean(of('Keys')) }
  return [rights, { ...rights, isOld: true }].find((one) => canonical(JSON.parse(policyOf(one) ?? 'null')) === canonical(policy))
}

// Returns the place that an input names. A place that could grant nothing, or more than it seems to, is an error.
const placeOf = async (input, known) => {
  const [bucket, ...path] = input.value.trim().replace(/^(s3:\/\/|\/)/i, '').split('/')
  const folder = folderPrefix(`/${path.join('/')}`)
  if (folder) requireLiteral(input, `${bucket}/${folder}`)
  const isFound = known.includes(bucket) || bucket.includes('*') || (bucket && await bucketExists(bucket))
  if (!isFound) throw new FieldError(input, `There is no bucket named "${bucket}".`)
  return folder ? `${bucket}/${folder}` : bucket
}

// Creates the form. `known` has the names of the buckets.
export const rightsForm = (rights, known) => {
  const options = h('datalist', { id: 'known-buckets' }, known.map((value) => h('option', { value })))
  const list = h('div', { class: 'stack tight' })
  const add = ([name, right] = ['', 'read']) => {
    const bucket = h('input', { value: name, list: options.id, placeholder: 'bucket or bucket/folder', 'aria-label': 'Bucket or folder', spellcheck: 'false', autocapitalize: 'off' })
    const chosen = select([['read', 'Read'], ['write', 'Read and write']], right, { 'aria-label': 'Permission' })
    const row = h('div', { class: 'right' }, bucket, chosen, button('', () => row.remove(), { kind: 'plain', picture: 'close', title: 'Remove this permission' }))
    list.append(row)
    return bucket
  }
  rights.buckets.forEach(add)
  if (!rights.buckets.length) add()
  const names = check('List all buckets in the account', { checked: rights.names })
  const keys = check('Rotate their own access keys', { checked: rights.keys })
  const update = rights.isOld && check('Include the tags, annotations and attributes of objects. Copying and renaming can fail without them.')
  const isChecked = (box) => box.querySelector('input').checked
  const element = h('fieldset', { class: 'stack tight' }, h('legend', {}, 'Bucket permissions'), options, list,
    h('div', {}, button('Add a bucket or folder', () => add().focus(), { kind: 'link' })), update, names, keys,
    h('p', { class: 'quiet small' }, 'With or without this permission, users can create service accounts, unless a policy denies iam:CreateAccessKey.'))
  const read = async () => {
    const rows = [...list.querySelectorAll('.right')].map(({ children }) => [...children]).filter(([input]) => input.value.trim())
    const isStored = ({ value }) => rights.buckets.some(([place]) => place === value)
    const buckets = await Promise.all(rows.map(async ([input, right]) => [isStored(input) ? input.value : await placeOf(input, known), right.value]))
    return { buckets, names: isChecked(names), keys: isChecked(keys), isOld: rights.isOld && !isChecked(update) }
  }
  return { element, read }
}
