// Writes numbers and times for people, in the language of the browser.

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB']

export const bytes = (count) => {
  if (count === null || count === undefined) return '–'
  let unit = 0
  let value = Number(count)
  while (value >= 1024 && unit < UNITS.length - 1) {
    value /= 1024
    unit += 1
  }
  return `${value.toLocaleString(undefined, { maximumFractionDigits: value < 10 && unit > 0 ? 1 : 0 })} ${UNITS[unit]}`
}

export const number = (count) => (count === null || count === undefined ? '–' : Number(count).toLocaleString())

const TIME = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'short' })
const EXACT = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'medium' })

export const time = (text, format = TIME) => (text ? format.format(new Date(text)) : '–')

// Writes a time with its second.
export const exactTime = (text) => time(text, EXACT)

// Writes a point in the past of a bucket in RFC 3339, with the browser's time zone, so that it can be pasted into the console
// and into commands. A time without a fraction stands for the end of its second, and must not get one.
export const pointInTime = (text) => {
  const at = new Date(text)
  const minutes = -at.getTimezoneOffset()
  const local = new Date(at.getTime() + minutes * 60_000).toISOString().slice(0, text.includes('.') ? 23 : 19)
  return `${local}${minutes < 0 ? '-' : '+'}${new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16)}`
}

// Writes a time of the day, with the date if it was on another one.
export const moment = (text) => {
  const at = new Date(text)
  return at.toDateString() === new Date().toDateString() ? at.toLocaleTimeString() : EXACT.format(at)
}

export const clock = (text) => new Date(text).toLocaleTimeString()

const STEPS = [[60, 'second'], [60, 'minute'], [24, 'hour'], [365, 'day']]

// Writes how long something takes, for example "3 hours".
export const duration = (seconds) => {
  let value = Math.max(0, seconds)
  for (const [size, unit] of STEPS) {
    if (value < size || unit === 'day') {
      const rounded = Math.round(value)
      return `${rounded.toLocaleString()} ${unit}${rounded === 1 ? '' : 's'}`
    }
    value /= size
  }
  return ''
}

export const plural = (count, one, many = `${one}s`) => `${number(count)} ${count === 1 ? one : many}`
