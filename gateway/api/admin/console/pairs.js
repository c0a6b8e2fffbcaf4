// Names with values, which the user writes one in each line.

import { h } from './dom.js'

// Creates the text area.
export const pairs = (found, attributes) => h('textarea', {
  rows: String(Math.max(2, found.length + 1)), spellcheck: 'false', value: found.map(([name, value]) => `${name} = ${value}`).join('\n'), ...attributes,
})

// Returns what is in it.
export const readPairs = (area) => area.value.split('\n').filter((line) => line.trim()).map((line) => {
  const [name, ...value] = line.split('=')
  return [name.trim(), value.join('=').trim()]
})
