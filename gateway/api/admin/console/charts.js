// Line charts.

import { h, svg } from './dom.js'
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
export const chart = (title, write, times, lines) => {
  const peak = Math.max(0, ...lines.flatMap(([, values]) => values))
  const top = ceiling(peak)
  const point = (value, index) =>
    `${(times.length < 2 ? WIDTH : (index / (times.length - 1)) * WIDTH).toFixed(1)} ${(HEIGHT - (value / top) * HEIGHT).toFixed(1)}`
  const isGap = (value) => value === null || value === undefined
  const path = (values) => values.map((value, index) => (isGap(value) ? '' : `${isGap(values[index - 1]) ? 'M' : 'L'}${point(value, index)}`)).join('')
  // Points without neighbours, which no line shows.
  const dots = (values) => values.map((value, index) =>
    (!isGap(value) && isGap(values[index - 1]) && isGap(values[index + 1]) ? `M${point(value, index)}h0` : '')).join('')
  const latest = lines.map(([name, values]) => `${name} ${isGap(values.at(-1)) ? '–' : write(values.at(-1))}`.trim())
  const label = `${title}: now ${latest.join(', ')}, peak ${write(peak)}`
  const legend = latest.map((text, index) => h('span', {}, h('span', { class: index ? 'sample second' : 'sample', 'aria-hidden': 'true' }), text))
  return h('figure', { class: 'card chart' },
    h('figcaption', {}, h('strong', {}, title), h('div', { class: 'quiet legend' }, legend)),
    svg('svg', { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': label },
      [0, 0.5, 1].map((part) => svg('path', { class: 'grid', d: `M0 ${part * HEIGHT}H${WIDTH}` })),
      lines.map(([, values], index) => svg('path', { class: index ? 'line second' : 'line', d: path(values) })),
      lines.map(([, values], index) => svg('path', { class: index ? 'line dot second' : 'line dot', d: dots(values) }))),
    h('div', { class: 'ends', 'aria-hidden': 'true' },
      h('span', {}, times.length ? clock(times[0]) : ''), h('span', {}, `up to ${write(top)}`), h('span', {}, times.length ? clock(times.at(-1)) : '')))
}
