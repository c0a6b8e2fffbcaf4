// Names with values, which the user writes one in each line.

import { FieldError, h } from './dom.js'

const lineOf = ([name, value]) => `${name} = ${value}`.replace(/[\r\n]/g, '↵')

// The pairs from which each text area was filled.
const stored = new WeakMap()

// Creates the text area.
export const pairs = (found, attributes) => {
  const area = h('textarea', { rows: String(Math.max(2, found.length + 1)), spellcheck: 'false', value: found.map(lineOf).join('\n'), ...attributes })
  stored.set(area, found)
  return area
}

// Returns the pairs in the text area. Stored names and values can contain "=" and outer spaces, so only the user's edits are parsed.
export const readPairs = (area) => {
  const unused = [...stored.get(area)]
  const read = (line) => {
    const index = unused.findIndex((pair) => lineOf(pair) === line)
    if (index >= 0) return unused.splice(index, 1)[0]
    const known = stored.get(area).map(([name]) => name).filter((name) => line.startsWith(`${name} =`)).sort().at(-1)
    if (known !== undefined) return [known, line.slice(`${known} =`.length).trim()]
    const [name, ...value] = line.split(line.includes(' = ') ? ' = ' : '=')
    if (!name.trim()) throw new FieldError(area, `The line "${line}" has no name.`)
    return [name.trim(), value.join(line.includes(' = ') ? ' = ' : '=').trim()]
  }
  const found = area.value.split('\n').filter((line) => line.trim()).map(read)
  const repeated = found.find(([name], index) => found.findIndex(([other]) => other === name) !== index)
  if (repeated) throw new FieldError(area, `The name "${repeated[0]}" occurs twice.`)
  return found
}
