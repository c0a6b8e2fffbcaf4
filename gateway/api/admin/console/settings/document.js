// What the settings have in common that are XML documents of S3.

import { s3, store, unless } from '../api.js'
import { isSame, parse, print } from '../xml.js'

// Completes a section. `query` is the parameter of the setting, `none` has the codes that mean that there is none, `read`
// makes a model of the root element, and `write` makes the source text of a model. `keptHeaders` are parts
// of the setting that S3 has outside of the document.
export const section = ({ query, none = [], keptHeaders = [], canRemove = true, model, source, ...others }) => ({
  format: 'XML',
  ...others,
  load: async (bucket, context) => {
    const response = await unless(none, s3('GET', bucket, '', { query: { [query]: true } }))
    context.headers = Object.fromEntries([...response?.headers ?? []].filter(([name]) => keptHeaders.includes(name)))
    const root = response && parse(await response.text())
    return root?.children.length ? print(root) : ''
  },
  save: (bucket, text, { headers }) => store(bucket, { [query]: true }, text, '', headers),
  remove: canRemove ? (bucket) => s3('DELETE', bucket, '', { query: { [query]: true } }) : undefined,
  parse: (text) => {
    if (!text.trim()) return model()
    const root = parse(text)
    const found = model(root)
    const again = source(found)
    return again && isSame(root, parse(again)) ? found : undefined
  },
})

// Returns the values in a text area. Commas separate values too, except in the `stored` ones.
export const lines = (area, stored) => area.value.split('\n')
  .flatMap((line) => (stored.includes(line) ? line : line.split(',').map((value) => value.trim()))).filter(Boolean)

// Returns the digits in a `countInput`, or undefined if it is empty.
export const count = (input) => input.value.trim() || undefined
