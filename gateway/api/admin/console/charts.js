// Line charts.

import { h, show, svg } from './dom.js'
import { clock } from './format.js'

const WIDTH = 400
const HEIGHT = 140

// Returns a round number that is not below `value`.
const ceiling = (value) => {
  if (value <= 0) return 1
  const size = 10 ** Math.floor(Math.log10(value))
  return [1, 2, 2.5, 5, 10].map((step) => step * size).find((top) => top >= value)
}

// Creates a chart. A line is [name, values], in which `null` is a gap, and `write` writes a value.
export const chart = (title, write) => {
  const picture = svg('svg', { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img' })
  const now = h('div', { class: 'quiet legend' })
  const ends = h('div', { class: 'ends', 'aria-hidden': 'true' })
  const element = h('figure', { class: 'card chart' }, h('figcaption', {}, h('strong', {}, title), now), picture, ends)
  const draw = (times, lines) => {
    const known = lines.flatMap(([, values]) => values).filter((value) => value !== null)
    const top = ceiling(Math.max(0, ...known))
    const x = (index) => (times.length < 2 ? WIDTH : (index / (times.length - 1)) * WIDTH)
    const y = (value) => HEIGHT - (value / top) * HEIGHT
    const path = (values) => {
      let isDown = false
      return values.map((value, index) => {
        if (value === null) {
          isDown = false
          return ''
        }
        const point = `${isDown ? 'L' : 'M'}${x(index).toFixed(1)} ${y(value).toFixed(1)}`
        isDown = true
        return point
      }).join('')
    }
    // Points without neighbours, which no line shows.
    const dots = (values) => values.map((value, index) => {
      const isAlone = value !== null && (values[index - 1] ?? null) === null && (values[index + 1] ?? null) === null
      return isAlone ? `M${x(index).toFixed(1)} ${y(value).toFixed(1)}h0` : ''
    }).join('')
    show(picture,
      [0, 0.5, 1].map((part) => svg('path', { class: 'grid', d: `M0 ${part * HEIGHT}H${WIDTH}` })),
      lines.map(([, values], index) => svg('path', { class: index ? 'line second' : 'line', d: path(values) })),
      lines.map(([, values], index) => svg('path', { class: index ? 'line dot second' : 'line dot', d: dots(values) })))
    const latest = lines.map(([name, values]) => `${name} ${values.at(-1) === null || !values.length ? '–' : write(values.at(-1))}`.trim())
    show(now, latest.map((text, index) => h('span', {}, h('span', { class: index ? 'sample second' : 'sample', 'aria-hidden': 'true' }), text)))
    picture.setAttribute('aria-label', `${title}: now ${latest.join(', ')}, peak ${write(Math.max(0, ...known))}`)
    show(ends, h('span', {}, times.length ? clock(times[0]) : ''), h('span', {}, `up to ${write(top)}`), h('span', {}, times.length ? clock(times.at(-1)) : ''))
  }
  return { element, draw }
}
