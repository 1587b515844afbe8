// Thumbnails, and the viewer of photos, videos and sound.

import { h, draw } from './dom.js'
import { address, entryOf } from './host.js'
import { icon } from './parts.js'
import { originalOf, paint, prepare, previewOf } from './preview.js'
import { fetching, passes, pause, watched } from './retry.js'

export const isVisual = e => e.shows === 'image' || e.shows === 'video'
export const isMedia = e => isVisual(e) || e.shows === 'audio'

const companions = /\.(3fr|aae|arw|cr[23w]|dng|dop|iiq|lrv|nef|nrw|orf|pef|pp3|raf|raw|rw[2l]|sr[2fw]|thm|x3f|xmp)$/i

// isCompanion reports whether cameras or programs put such a file beside photos: raw data, edits and hidden files.
export const isCompanion = e =>
  !e.dir && !isVisual(e) && (companions.test(e.name) || e.name.startsWith('.') || e.name === 'Thumbs.db')

// thumbnail is a picture that loads when it comes into view, after a call of watch.
export const thumbnail = e =>
  h('img', { 'data-key': e.version, 'data-src': address('thumb/' + e.path), alt: '', draggable: 'false' })

// The browser's lazy loading would fetch several screens ahead, also fetch those that the user has scrolled past, and
// occupy all connections.
const atOnce = 3
const wanted = new Set()
const started = new WeakSet()
let busy = 0
let failures = 0 // in a row
const observer = new IntersectionObserver(
  changes => {
    for (const { target, isIntersecting } of changes) {
      if (target.nodeName !== 'IMG') isIntersecting && target.click()
      else wanted[isIntersecting && !started.has(target) ? 'add' : 'delete'](target)
    }
    fetchSome()
  },
  { rootMargin: '120px' }
)

function fetchSome() {
  for (const img of wanted) {
    if (busy === atOnce) return
    wanted.delete(img)
    observer.unobserve(img)
    busy++
    started.add(img)
    fill(img).finally(() => {
      busy--
      fetchSome()
    })
  }
}

// fill fetches a thumbnail. An img alone could not tell a broken connection from a file that has no thumbnail.
async function fill(img) {
  const { status, blob } = await watched(fetching(img.dataset.src))
  if (passes(status)) {
    await pause(failures++)
    started.delete(img)
    return watch() // it is fetched again if it is still in view
  }
  failures = 0
  if (status !== 200) return
  img.onload = img.onerror = event => {
    if (event.type === 'load') img.style.opacity = 1
    URL.revokeObjectURL(img.src)
  }
  img.src = URL.createObjectURL(blob)
}

// watch looks for new thumbnails, and for a button that is to be pressed when it comes into view.
export function watch() {
  for (const e of document.querySelectorAll('img[data-src], [data-endless]')) if (!started.has(e)) observer.observe(e)
}

// whyNotShown asks the server, because a browser reports a refusal just like a format that it does not know.
const whyNotShown = e =>
  entryOf(e.path).then(
    now => (now ? 'This browser cannot show the file. You can download it.' : 'The file is no longer there.'),
    err => err.message
  )

// player returns the element that shows a file. It must not be drawn anew, because each new one fetches the file.
export function player(e, autoplay, signal = new AbortController().signal) {
  const fail = async it => it.replaceWith(h('p', { role: 'alert' }, await whyNotShown(e)))
  if (e.shows === 'image') {
    const img = h('img', { alt: e.name, draggable: 'false' })
    paint(img, e, signal).then(ok => (ok ? box && prepare(moves.coming) : fail(img)))
    return img
  }
  const it = h(e.shows, { src: originalOf(e), controls: true, playsinline: true, preload: 'metadata', autoplay })
  if (e.shows === 'video' && !autoplay) it.poster = previewOf(e)
  it.onerror = () => fail(it)
  return it
}

let box, shown, moves, showing

function openViewer() {
  box = document.body.appendChild(h('dialog', { class: 'viewer' }, h('div', { class: 'picture' }), h('div')))
  box.oncancel = event => {
    event.preventDefault()
    moves.close()
  }
  box.onclose = () => moves.close() // a browser may close it without asking
  box.onkeydown = event =>
    event.target.controls || event.altKey || { ArrowLeft: moves.previous, ArrowRight: moves.next }[event.key]?.()
  let from
  box.addEventListener('touchstart', ({ touches, target }) => {
    from = touches.length === 1 && visualViewport.scale < 1.05 && !target.controls && touches[0]
  })
  box.addEventListener('touchend', ({ changedTouches: [to] }) => {
    if (!from) return
    const [x, y] = [to.clientX - from.clientX, to.clientY - from.clientY]
    if (Math.abs(x) > Math.max(50, Math.abs(y))) (x < 0 ? moves.next : moves.previous)?.()
    else if (y > 100) moves.close()
  })
  box.showModal()
}

// view shows an entry over the whole page, or ends that. to has the functions close, details, previous and next, and
// the entry that is coming.
export function view(e, to) {
  if (e?.path !== shown) {
    showing?.abort()
    showing = new AbortController()
    const old = box?.querySelector('[src]')
    old?.removeAttribute('src') // ends its transfer
    old?.load?.()
    if (e && !box) openViewer()
    if (e) box.firstChild.replaceChildren(player(e, true, showing.signal))
    else box = box.remove()
    shown = e?.path
  }
  if (!e) return
  moves = to
  const button = name =>
    h('button', { class: name, 'data-key': name, 'aria-label': name, onclick: to[name] }, icon(name))
  box.ariaLabel = e.name
  draw(
    box.lastChild,
    h(
      'div',
      { class: 'top' },
      button('close'),
      h('span', { class: 'cut' }, e.name),
      h('a', { href: address('file/' + e.path), download: '', 'aria-label': 'download' }, icon('download')),
      button('details')
    ),
    to.previous && button('previous'),
    to.next && button('next')
  )
  if (!box.contains(document.activeElement)) box.focus()
}
