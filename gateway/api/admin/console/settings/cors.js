import { check, field, FieldError, h } from '../dom.js'
import { countInput } from '../forms.js'
import { all, text, write } from '../xml.js'
import { count, lines, section } from './document.js'
import { rules } from './rules.js'

const METHODS = ['GET', 'HEAD', 'PUT', 'POST', 'DELETE']

const texts = (rule, name) => all(rule, name).map((element) => element.textContent)

const model = (root) => all(root, 'CORSRule').map((rule) => ({
  id: text(rule, 'ID'),
  origins: texts(rule, 'AllowedOrigin'),
  methods: texts(rule, 'AllowedMethod'),
  headers: texts(rule, 'AllowedHeader'),
  exposed: texts(rule, 'ExposeHeader'),
  seconds: text(rule, 'MaxAgeSeconds') || undefined,
}))

const source = (found) => {
  const CORSRule = found.map((rule) => ({
    ID: rule.id || undefined,
    AllowedHeader: rule.headers,
    AllowedMethod: rule.methods,
    AllowedOrigin: rule.origins,
    ExposeHeader: rule.exposed,
    MaxAgeSeconds: rule.seconds,
  }))
  return CORSRule.length ? write('CORSConfiguration', { CORSRule }) : ''
}

const row = (rule) => {
  const list = (values, placeholder) => h('textarea', { rows: '2', value: values.join('\n'), placeholder })
  const origins = list(rule.origins, 'https://app.example.com')
  origins.required = true
  const headers = list(rule.headers, '*')
  const exposed = list(rule.exposed, 'ETag')
  const seconds = countInput(rule.seconds, { mayBeZero: true, placeholder: 'browser default' })
  const methods = METHODS.map((method) => check(method, { value: method, checked: rule.methods.includes(method) }))
  const element = h('div', { class: 'stack' },
    field('Allowed origins', origins, 'One per line. * matches any text.'),
    h('fieldset', {}, h('legend', {}, 'Allowed methods'), h('div', { class: 'choices' }, methods)),
    h('div', { class: 'pair' }, field('Allowed headers', headers), field('Exposed headers', exposed)),
    field('Preflight cache time in seconds', seconds))
  const read = () => {
    const boxes = methods.map((method) => method.querySelector('input'))
    if (!boxes.some((box) => box.checked)) throw new FieldError(boxes[0], 'Choose at least one method.')
    return {
      id: rule.id,
      origins: lines(origins, rule.origins),
      methods: boxes.filter((box) => box.checked).map((box) => box.value),
      headers: lines(headers, rule.headers),
      exposed: lines(exposed, rule.exposed),
      seconds: count(seconds),
    }
  }
  return { element, read }
}

export default section({
  name: 'cors',
  title: 'CORS',
  about: 'Controls which web pages from other origins can access the bucket.',
  read: 's3:GetBucketCORS',
  write: 's3:PutBucketCORS',
  query: 'cors',
  none: ['NoSuchCORSConfiguration'],
  model,
  source,
  form: (models) => {
    const create = () => ({ id: '', origins: [], methods: ['GET'], headers: [], exposed: [] })
    const form = rules({ models, create, row, title: 'Rule', add: 'Add a rule', none: 'There are no rules, so only the origins that the operator allows for the whole store can access the bucket.' })
    return { element: form.element, source: () => source(form.read()) }
  },
})
