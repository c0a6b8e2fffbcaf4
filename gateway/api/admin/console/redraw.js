// Replaces a part of the page, and keeps the user's place in it: scrolling, focus and selected text.

const nodesOf = (element) => {
  const walker = document.createTreeWalker(element)
  const found = []
  while (walker.nextNode()) found.push(walker.currentNode)
  return found
}

// The key includes the name of the row, so that the focus never moves to the "Delete" button of another row.
const keyOf = (node) => {
  const row = node.parentElement.closest('tr, li')
  const rowName = row && document.createTreeWalker(row, NodeFilter.SHOW_TEXT).nextNode()?.data
  return `${rowName} ${node.nodeName} ${node.data ?? node.classList[0]}`
}

// Returns a function that finds the counterpart of a node after the content of `element` has been replaced.
const bookmark = (element, node) => {
  if (node === element || !element.contains(node)) return () => node
  const key = keyOf(node)
  const alike = () => nodesOf(element).filter((other) => other.nodeName === node.nodeName && keyOf(other) === key)
  const index = alike().indexOf(node)
  return () => (node.isConnected ? node : alike()[index])
}

const keepScrolling = (element) => {
  const scrolled = [element, ...element.querySelectorAll('*')].filter((one) => one.scrollLeft || one.scrollTop)
  const positions = scrolled.map((one) => [bookmark(element, one), one.scrollLeft, one.scrollTop])
  return () => {
    for (const [find, left, top] of positions) find()?.scrollTo(left, top)
  }
}

const keepFocus = (element) => {
  if (!element.contains(document.activeElement)) return () => undefined
  const find = bookmark(element, document.activeElement)
  return () => (find() ?? element.closest('[tabindex]'))?.focus({ preventScroll: true })
}

const keepSelection = (element) => {
  const selection = getSelection()
  if (selection.isCollapsed || !selection.containsNode(element, true)) return () => undefined
  const { anchorNode, anchorOffset, focusNode, focusOffset } = selection
  const finders = [anchorNode, focusNode].map((node) => bookmark(element, node))
  const within = (node, offset) => Math.min(offset, node.length ?? node.childNodes.length)
  return () => {
    const [anchor, focus] = finders.map((find) => find())
    if (anchor && focus) selection.setBaseAndExtent(anchor, within(anchor, anchorOffset), focus, within(focus, focusOffset))
  }
}

// Runs `replace`, which replaces the content of `element`.
export const keepingPlace = (element, replace) => {
  const restorers = [keepScrolling, keepFocus, keepSelection].map((keep) => keep(element))
  replace()
  for (const restore of restorers) restore()
  return element
}
