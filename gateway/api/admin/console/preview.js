// Shows an image, a film or a recording in a frame without an origin. The fragment of the address says which one.

const asked = new URLSearchParams(location.hash.slice(1))
// A frame with another colour scheme than its page has a white background.
if (['dark', 'light'].includes(asked.get('theme'))) document.documentElement.style.colorScheme = asked.get('theme')
const kinds = { image: 'img', video: 'video', audio: 'audio' }
const shown = document.createElement(kinds[asked.get('kind')] ?? 'p')
const url = asked.get('url') ?? ''
// Only objects of this server are shown.
if (url.startsWith('./open/')) shown.src = url
if (shown.localName === 'img') shown.alt = asked.get('name') ?? ''
else shown.controls = true
shown.addEventListener('error', () => {
  const message = document.createElement('p')
  message.textContent = 'The browser cannot display this object.'
  shown.replaceWith(message)
})
document.body.append(shown)
