// Reads and writes the documents of S3.

// The policy of the page allows this parser only. Its documents are read and never become part of the page.
const policy = window.trustedTypes?.createPolicy('xml', { createHTML: (text) => text })

// Parses a document, and returns its root element.
export const parse = (text) => {
  const parsed = new DOMParser().parseFromString(policy ? policy.createHTML(text) : text, 'application/xml')
  const fault = parsed.querySelector('parsererror')
  if (fault) throw new SyntaxError(`This is not valid XML: ${fault.textContent.split('\n').slice(0, 2).join(' ')}`)
  return parsed.documentElement
}

export const all = (element, name) => [...(element?.children ?? [])].filter((child) => child.localName === name)
export const one = (element, name) => all(element, name)[0]
export const text = (element, name) => one(element, name)?.textContent ?? ''

const escapeText = (text) =>
  String(text).replace(/[&<>"\r]/g, (c) => ({ '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;', '\r': '&#13;' })[c])

// Writes an element. Its content is a text, or an object with the elements in it. An array repeats the element, and
// `undefined` leaves it out.
export const write = (name, content, indent = '') => {
  if (content === undefined || content === null) return ''
  if (Array.isArray(content)) return content.map((each) => write(name, each, indent)).join('')
  if (typeof content !== 'object') return `${indent}<${name}>${escapeText(content)}</${name}>\n`
  const inner = Object.entries(content).map(([name, value]) => write(name, value, `${indent}  `)).join('')
  return inner ? `${indent}<${name}>\n${inner}${indent}</${name}>\n` : `${indent}<${name}/>\n`
}

// Writes an element that was read, with its lines indented and without its namespace.
export const print = (element, indent = '') => {
  const name = element.localName
  const inner = [...element.children].map((child) => print(child, `${indent}  `)).join('')
  if (inner) return `${indent}<${name}>\n${inner}${indent}</${name}>\n`
  const content = element.textContent
  return content ? `${indent}<${name}>${escapeText(content)}</${name}>\n` : `${indent}<${name}/>\n`
}

// Returns whether two elements mean the same: the order of different elements and empty ones do not matter.
export const isSame = (one, other) => {
  const sorted = (element) => {
    const inner = [...element.children].map(sorted).filter(Boolean).sort().join('')
    const content = inner || element.textContent.trim()
    return content && `<${element.localName}>${content}</${element.localName}>`
  }
  return sorted(one) === sorted(other)
}
