// A list of any length, of which only the visible rows are in the document.

import { h, show } from './dom.js'

const HEIGHT = 36
// Rows above and below the visible ones.
const MARGIN = 12

// `render` returns the row of an item, `open` is called for Enter and a click, `more` when the end comes close, and
// `changed` when the selection changes.
export class VirtualList {
  constructor({ label, render, open, more, changed }) {
    Object.assign(this, { render, open, more, changed })
    this.items = []
    this.chosen = new Set()
    this.active = 0
    this.space = h('div', { role: 'presentation' })
    this.element = h('div', {
      class: 'rows', role: 'listbox', tabindex: '0', 'aria-label': label, 'aria-multiselectable': 'true',
      onscroll: () => { this.isPressed = false; this.draw() },
      onkeydown: (event) => this.press(event), onclick: (event) => this.click(event),
      onmousedown: (event) => { this.isPressed = event.button === 0 && event.target.closest('.row') !== null },
      onmouseleave: () => this.release(),
    }, this.space)
    this.observer = new ResizeObserver(() => this.draw())
    this.observer.observe(this.element)
  }

  reset() {
    this.items = []
    this.chosen.clear()
    this.active = 0
    this.element.scrollTop = 0
    this.draw()
    this.changed()
  }

  add(items) {
    this.items.push(...items)
    this.draw()
  }

  release() {
    if (!this.isPressed) return
    this.isPressed = false
    this.draw()
  }

  draw() {
    // Browsers drop a click whose row is replaced while the button is down.
    if (this.isPressed) return
    const { clientHeight, scrollTop } = this.element
    const first = Math.max(0, Math.floor(scrollTop / HEIGHT) - MARGIN)
    const last = Math.min(this.items.length, Math.ceil((scrollTop + clientHeight) / HEIGHT) + MARGIN)
    this.space.style.height = `${this.items.length * HEIGHT}px`
    // The active row sets this again if it is drawn.
    this.element.removeAttribute('aria-activedescendant')
    const rows = this.items.slice(first, last).map((item, offset) => this.row(item, first + offset))
    show(this.space, rows)
    const isNear = scrollTop + 3 * clientHeight > this.items.length * HEIGHT
    if (clientHeight && isNear) this.more()
  }

  row(item, index) {
    const row = this.render(item)
    const isChosen = this.chosen.has(item)
    row.id = `row-${index}`
    row.dataset.index = index
    row.setAttribute('role', 'option')
    row.setAttribute('aria-selected', isChosen)
    row.setAttribute('aria-posinset', index + 1)
    row.setAttribute('aria-setsize', this.items.length)
    row.classList.toggle('chosen', isChosen)
    row.classList.toggle('active', index === this.active)
    row.style.top = `${index * HEIGHT}px`
    // The row itself tells screen readers whether it is selected.
    row.prepend(h('span', { class: 'tick' }))
    if (index === this.active) this.element.setAttribute('aria-activedescendant', row.id)
    return row
  }

  click(event) {
    const row = event.target.closest('.row')
    this.release()
    if (!row) return
    const index = Number(row.dataset.index)
    const isBox = event.target.classList.contains('tick')
    if (event.shiftKey) this.choose(this.active, index)
    else if (isBox || event.ctrlKey || event.metaKey) this.toggle(index)
    this.active = index
    this.draw()
    if (!isBox && !event.shiftKey && !event.ctrlKey && !event.metaKey) this.open(this.items[index])
  }

  toggle(index) {
    const item = this.items[index]
    if (!this.chosen.delete(item)) this.chosen.add(item)
    this.changed()
  }

  choose(from, to) {
    const [first, last] = from < to ? [from, to] : [to, from]
    for (const item of this.items.slice(first, last + 1)) this.chosen.add(item)
    this.changed()
  }

  press(event) {
    const page = Math.max(1, Math.floor(this.element.clientHeight / HEIGHT) - 1)
    const steps = { ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page, Home: -Infinity, End: Infinity }
    if (event.key in steps) {
      const next = Math.min(this.items.length - 1, Math.max(0, this.active + steps[event.key]))
      if (event.shiftKey) this.choose(this.active, next)
      this.active = next
      this.reveal()
    } else if (event.key === 'Enter' && this.items[this.active]) this.open(this.items[this.active])
    else if (event.key === ' ' && this.items[this.active]) this.toggle(this.active)
    else if (event.key === 'a' && (event.ctrlKey || event.metaKey)) this.choose(0, this.items.length - 1)
    else return
    event.preventDefault()
    this.draw()
  }

  // Scrolls to the active row.
  reveal() {
    const top = this.active * HEIGHT
    const { clientHeight, scrollTop } = this.element
    if (top < scrollTop) this.element.scrollTop = top
    else if (top + HEIGHT > scrollTop + clientHeight) this.element.scrollTop = top + HEIGHT - clientHeight
  }
}
