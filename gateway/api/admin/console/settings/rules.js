// A form with any number of rules.

import { button, h } from '../dom.js'

// `row` makes the form of a rule: its element, and `read()` for its model. `none` says what an empty list means.
export const rules = ({ models, create, row, title, add, none }) => {
  const forms = []
  const list = h('div', { class: 'stack' })
  const hint = h('p', { class: 'quiet' }, none)
  const draw = () => {
    hint.hidden = forms.length > 0
    forms.forEach((form, index) => { form.title.textContent = `${title} ${index + 1}` })
  }
  const append = (model, isStored) => {
    const form = { ...row(model), model, isEdited: !isStored }
    for (const name of ['input', 'change']) form.element.addEventListener(name, () => { form.isEdited = true })
    form.title = h('h3')
    const remove = () => {
      forms.splice(forms.indexOf(form), 1)
      card.remove()
      draw()
    }
    const card = h('div', { class: 'card rule' },
      h('div', { class: 'rule-head' }, form.title, button('Remove', remove, { kind: 'plain danger' })), form.element)
    forms.push(form)
    list.append(card)
    draw()
  }
  for (const model of models) append(model, true)
  draw()
  const addNew = () => {
    append(create())
    list.lastElementChild.querySelector('input, select, textarea').focus()
  }
  const element = h('div', { class: 'stack' }, hint, list, h('div', {}, button(add, addNew)))
  // A rule that the user has not touched stays exactly as it is stored.
  return { element, read: () => forms.map((form) => (form.isEdited ? form.read() : form.model)) }
}
