// Says in words what a statement of a policy allows or denies.

const ACTIONS = {
  '*': 'do everything',
  's3:*': 'do everything',
  's3:getobject': 'read objects',
  's3:getobjectversion': 'read versions of objects',
  's3:getobject*attributes': 'read attributes',
  's3:getobject*tagging': 'read tags',
  's3:getobject*annotation': 'read annotations',
  's3:listobject*annotations': 'list annotations',
  's3:putobjecttagging': 'write tags',
  's3:deleteobjecttagging': 'delete tags',
  's3:putobjectannotation': 'write annotations',
  's3:deleteobjectannotation': 'delete annotations',
  's3:listallmybuckets': 'see the names of all buckets',
  's3:getbucketversioning': 'read the versioning status',
  's3:listbucketmultipartuploads': 'list uploads',
  's3:putobject': 'write objects',
  's3:deleteobject': 'delete objects',
  's3:deleteobjectversion': 'permanently delete versions',
  's3:listbucket': 'list objects',
  's3:listbucketversions': 'list versions',
  's3:getbucketlocation': 'read the bucket location',
  's3:get*': 'read objects and settings',
  's3:list*': 'list objects, versions and uploads',
  's3:put*': 'write objects and settings',
  's3:abortmultipartupload': 'abort uploads',
  's3:listmultipartuploadparts': 'list parts of uploads',
  'cairn:readchanges': 'follow changes',
  'cairn:readusage': 'read bucket usage',
}

const list = (value) => (value === undefined ? [] : [value].flat())

const join = (words, last = 'and') =>
  (words.length < 2 ? words.join('') : `${words.slice(0, -1).join(', ')} ${last} ${words.at(-1)}`)

const principal = (kind, name) => {
  if (name === '*') return 'everybody'
  if (kind === 'Service') return `the service ${name}`
  if (kind === 'Federated') return `users of the identity provider ${name.split('/').slice(1).join('/') || name}`
  if (kind === 'CanonicalUser') return `the account ${name}`
  const [, , service, , account = name, ...rest] = name.split(':')
  const [type, ...path] = rest.join(':').split('/')
  if (!service || type === 'root') return `the account ${account}`
  return `the ${type === 'assumed-role' ? 'session' : type} ${path.join('/')} of the account ${account}`
}

const who = (statement) => {
  const named = statement.Principal ?? statement.NotPrincipal
  // The policy of a user, a group or a role is about its owner.
  if (named === undefined) return undefined
  const kinds = typeof named === 'string' ? [['AWS', named]] : Object.entries(named)
  const all = join(kinds.flatMap(([kind, names]) => list(names).map((name) => principal(kind, name))))
  return statement.NotPrincipal ? `everybody except ${all}` : all
}

const what = (statement) => {
  const names = list(statement.Action ?? statement.NotAction)
  const known = names.map((name) => ACTIONS[name.toLowerCase()] ?? `use ${name}`)
  const words = statement.Effect === 'Deny' ? known.map((word) => word.replace('everything', 'anything')) : known
  return statement.NotAction ? `do everything except: ${join(known)}` : join([...new Set(words)])
}

const place = (resource) => {
  const name = resource.replace(/^arn:[^:]*:s3:::/, '')
  if (name === '*') return 'everything'
  if (name === resource) return resource
  const slash = name.indexOf('/')
  if (slash < 0) return `the bucket ${name}`
  const key = name.slice(slash + 1)
  if (key === '*') return `all objects in ${name.slice(0, slash)}`
  return key.endsWith('*') && !/[*?]/.test(key.slice(0, -1)) ? `objects in ${name.slice(0, slash)} that begin with ${key.slice(0, -1)}` : `the object ${name}`
}

const where = (statement) => {
  const places = join([...new Set(list(statement.Resource ?? statement.NotResource).map(place))])
  return statement.NotResource ? `everything except ${places}` : places
}

const OPERATORS = [
  [/^NotIpAddress$/, 'is not in'], [/^IpAddress$/, 'is in'], [/^Null$/, 'is missing:'],
  [/^(String|Arn|Numeric|Date|Binary)?(Not)(Equals|Like)/, 'is not'], [/(Equals|Like)/, 'is'], [/^Bool$/, 'is'],
  [/LessThanEquals$/, 'is at most'], [/LessThan$/, 'is less than'], [/GreaterThanEquals$/, 'is at least'], [/GreaterThan$/, 'is more than'],
]
const KEYS = {
  'aws:sourceip': 'the client IP address', 'aws:securetransport': 'HTTPS', 's3:prefix': 'the listed prefix',
  'aws:currenttime': 'the time', 'aws:referer': 'the referrer', 'aws:username': 'the user name',
}

const condition = (operator, key, values) => {
  const name = operator.replace(/^For(All|Any)Values:/, '').replace(/IfExists$/, '')
  const order = [...OPERATORS].sort(([one], [other]) => Number(/Than/.test(other.source)) - Number(/Than/.test(one.source)))
  const [, verb] = order.find(([pattern]) => pattern.test(name)) ?? [undefined, name]
  if (key.toLowerCase() === 'aws:securetransport') return String(values) === 'true' ? 'the connection uses HTTPS' : 'the connection does not use HTTPS'
  return `${KEYS[key.toLowerCase()] ?? key} ${verb} ${join(list(values).map(String), 'or')}`
}

// Returns the parts of a sentence: whether the statement allows something, to whom, what, where, and under which conditions.
export const explain = (statement) => {
  const conditions = Object.entries(statement.Condition ?? {})
  const all = conditions.flatMap(([operator, keys]) => Object.entries(keys).map(([key, values]) => condition(operator, key, values)))
  return {
    allows: statement.Effect === 'Allow',
    who: who(statement),
    what: what(statement),
    where: where(statement),
    when: all.length ? join(all) : undefined,
  }
}

// Returns the sentence.
export const sentence = (statement) => {
  const { allows, who: subject = 'the owner of this policy', what: action, where: target, when } = explain(statement)
  const text = `${subject} ${allows ? 'may' : 'may never'} ${action} – ${target}${when ? ` – if ${when}` : ''}`
  return text[0].toUpperCase() + text.slice(1)
}

export const statements = (policy) => list(policy?.Statement)

const countStrings = (text) => text.match(/"(?:[^"\\]|\\.)*"/g)?.length

// JSON.parse alone would keep only the last of two members with the same name, and so drop a condition.
export const parsePolicy = (text) => {
  const policy = JSON.parse(text)
  if (countStrings(text) !== countStrings(JSON.stringify(policy))) throw new SyntaxError('A name occurs twice in one object.')
  return policy
}
