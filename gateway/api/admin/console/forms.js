// The rules that all forms share: values are checked at their fields, and nobody's change is overwritten.

import { button, check, field, FieldError, h, select } from './dom.js'

// Throws for the first visible input in `element` that breaks its own attributes, such as `required`, `min` or `pattern`.
export const validate = (element) => {
  const input = [...element.querySelectorAll('input, select, textarea')].find((one) => !one.closest('[hidden]') && !one.checkValidity())
  if (input) throw new FieldError(input, (input.validity.patternMismatch && input.dataset.expected) || input.validationMessage)
}

// Creates an input for a whole number. An input of the type `number` would silently drop characters, and read "1,5" as 15.
export const countInput = (value, { mayBeZero = false, ...attributes } = {}) => h('input', {
  inputmode: 'numeric', pattern: mayBeZero ? '\\s*\\d{1,15}\\s*' : '\\s*0*[1-9]\\d{0,14}\\s*', value,
  'data-expected': `Enter a whole number${mayBeZero ? '' : ' greater than 0'}.`, ...attributes,
})

// Throws unless `load` still returns what the form was filled from. Call it immediately before the write.
export const requireUnchanged = async (loaded, load) => {
  if (JSON.stringify(await load()) === JSON.stringify(loaded)) return
  throw new Error('Nothing was saved, because somebody else has changed this since you opened it. Open it again, and repeat your change.')
}

// Returns the prefix of the objects in a folder: "public", "/public/" and "public/*" all give "public/".
export const folderPrefix = (name) => {
  const path = name.trim().replace(/^\/+|\/+\*?$/g, '')
  return path && `${path}/`
}

// Throws if a policy would read the name of a folder as a pattern.
export const requireLiteral = (input, folder) => {
  if (/[*?]|\$\{/.test(folder)) throw new FieldError(input, 'In a policy, *, ? and ${ would match other folders. Write this policy as JSON.')
}

// Creates the field for a prefix. A name means that folder, unless the user asks for all names that begin with the text.
export const folderField = (stored = '', { isForPolicy = false } = {}) => {
  const input = h('input', { value: stored, placeholder: 'the whole bucket', spellcheck: 'false', autocapitalize: 'off' })
  const partial = check('Match all names that begin with this text', { checked: folderPrefix(stored) !== stored })
  const read = () => {
    if (partial.querySelector('input').checked) return input.value
    if (/^\s*s3:\/\//i.test(input.value)) throw new FieldError(input, 'Enter the folder without s3:// and the bucket.')
    const prefix = folderPrefix(input.value)
    if (isForPolicy) requireLiteral(input, prefix)
    return prefix
  }
  return { element: h('div', { class: 'stack tight' }, field('Folder', input), partial), read }
}

// Awaits a write. If the server refuses its content, the error belongs to the input that `findInput` returns, if any.
export const atField = async (findInput, write) => {
  try {
    return await write()
  } catch (error) {
    const input = (error.status === 400 || error instanceof SyntaxError) && findInput(error)
    // The user has filled in a form, and has provided no XML.
    throw input ? new FieldError(input, error.message.replace(/^The XML you provided[^:]*: /, '')) : error
  }
}

// Creates a list with a button. Only the button acts, because the arrow keys change the value of a closed list.
export const picker = (prompt, options, label, action) => {
  const chosen = select([['', `${prompt}…`], ...options], '', { 'aria-label': prompt, required: true })
  const act = () => {
    validate(element)
    return action(chosen.value)
  }
  const element = h('div', { class: 'picker' }, chosen, button(label, act))
  return element
}

// Runs the steps of an action that is not atomic. A step is [what it has done, function], and an error names the finished steps.
// The last step needs no description.
export const inSteps = async (steps) => {
  const done = []
  for (const [result, step] of steps) {
    try {
      await step()
    } catch (error) {
      if (!done.length) throw error
      throw new Error(`${error.message.replace(/\.?$/, '.')} Already done: ${done.join(', ')}.`, { cause: error })
    }
    done.push(result)
  }
}
