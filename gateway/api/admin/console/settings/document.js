// What the settings have in common that are XML documents of S3.

import { s3, store, unless, xml } from '../api.js'
import { isSame, parse, print } from '../xml.js'

// Completes a section. `query` is the parameter of the setting, `none` has the codes that mean that there is none, `read`
// makes a model of the root element, and `write` makes the source text of a model.
export const section = ({ query, none = [], canRemove = true, model, source, ...others }) => ({
  format: 'XML',
  ...others,
  load: async (bucket) => {
    const root = await unless(none, xml('GET', bucket, '', { query: { [query]: true } }))
    return root?.children.length ? print(root) : ''
  },
  save: (bucket, text) => store(bucket, { [query]: true }, text),
  remove: canRemove ? (bucket) => s3('DELETE', bucket, '', { query: { [query]: true } }) : undefined,
  parse: (text) => {
    if (!text.trim()) return model()
    const root = parse(text)
    const found = model(root)
    const again = source(found)
    return again && isSame(root, parse(again)) ? found : undefined
  },
})

// Returns the lines of a text area that are not empty.
export const lines = (area) => area.value.split(/[\n,]/).map((line) => line.trim()).filter(Boolean)

// Returns a number, or undefined for an empty input.
export const count = (input) => (input.value === '' ? undefined : Number(input.value))
