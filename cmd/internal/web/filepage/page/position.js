// @ts-check
// The places to which Back and Forward return. A browser cannot restore them, because a list arrives too late for it.

const mostFolders = 20

/** @type {Map<string, { top: number, view: object }>} */
const left = new Map()

/** @type {(() => void) | undefined} */
let scroll

/** revisits reports whether the browser has shown its present entry of the history before. */
export function revisits() {
  if (history.state?.shown) return true
  history.scrollRestoration = 'manual'
  history.replaceState({ shown: true }, '')
  return false
}

/**
 * leave remembers how a folder was shown.
 * @param {string} dir
 * @param {object} view
 */
export function leave(dir, view) {
  left.delete(dir)
  left.set(dir, { top: scrollY, view })
  if (left.size > mostFolders) left.delete([...left.keys()][0])
}

/**
 * enter plans the position in a folder. On the way back, it returns the view that leave got.
 * @param {string} dir
 * @param {boolean} back
 */
export function enter(dir, back) {
  const place = back ? left.get(dir) : undefined
  scroll = () => scrollTo(0, place?.top ?? 0)
  return place?.view
}

/**
 * reveal plans to scroll to an entry, unless it is in view.
 * @param {string} path
 */
export function reveal(path) {
  scroll = () => {
    const entry = document.querySelector(`:is(.names, .tiles) [data-key="${CSS.escape(path)}"]`)
    const box = entry?.getBoundingClientRect()
    if (box && (box.bottom < box.height / 2 || box.top > innerHeight)) entry?.scrollIntoView({ block: 'center' })
  }
}

/** settle scrolls as planned. The list must have been drawn. */
export function settle() {
  scroll?.()
  scroll = undefined
}
