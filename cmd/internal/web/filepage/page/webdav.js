// The page of the WebDAV server: for a login, and for the visitors of a link.

import { h, bytes, draw, table } from './dom.js'
import { hasFailed, open, show } from './browse.js'
import { address, entryOf, host, send } from './host.js'
import { day, icon, notices, sign } from './parts.js'
import { last, link, readable } from './paths.js'
import { isMedia, player } from './photos.js'
import { resumable } from './resume.js'
import { fetching, passes, watched } from './retry.js'
import { picker, target, upload } from './upload.js'

const main = document.getElementById('main')
const url = path => location.origin + host.prefix + path

// Changes use the methods of WebDAV, so that its locks hold. A replacement names the version that the user was asked
// about.
Object.assign(host, JSON.parse(document.documentElement.dataset.scope), {
  every: 30000,
  versionOf: (path, options) => send('HEAD', url(path), null, options),
  put(path, tag, options) {
    const headers = tag ? { 'If-Match': tag } : { 'If-None-Match': '*' }
    headers['X-OC-Mtime'] = Math.floor(options.body.lastModified / 1000)
    return resumable(url(path), headers, options)
  },
  makeFolder: (path, options) => send('MKCOL', url(path) + '?any-spelling', 405, options),
  move(from, to, tag) {
    const Destination = host.prefix + to
    const headers = tag ? { Destination, If: `<${Destination}> ([${tag}])` } : { Destination, Overwrite: 'F' }
    return send('MOVE', url(from) + '?any-spelling', 412, { headers })
  },
  remove: e => send('DELETE', url(e.path), null, { headers: { Depth: e.dir ? 'infinity' : '0' } }),
  report
})

const mostErrors = 50

// report shows a notice. Good news of one line goes by itself, and all other news stays until the user closes it.
function report(deed, result) {
  for (const old of document.querySelectorAll('.notice.brief')) old.remove()
  const card = (deed.card ??= notices().appendChild(h('div', { class: 'notice', role: 'status' })))
  if (!result) return draw(card, deed.doing + ' …')
  const { errors = [], notes = errors.length ? [] : [deed.done], retry } = result
  const close = () => card.remove()
  if (result.asks) return close() // a question follows
  draw(
    card,
    h(
      'div',
      null,
      notes.map(text => h('p', null, text)),
      errors.slice(0, mostErrors).map(text => h('p', { class: 'bad' }, text)),
      errors.length > mostErrors && h('p', { class: 'bad' }, `and ${errors.length - mostErrors} more`)
    ),
    retry && h('button', { onclick: () => [close(), retry()] }, 'Try again'),
    h('button', { 'aria-label': 'close', onclick: close }, icon('close'))
  )
  if (errors.length || notes.length > 1) return
  card.classList.add('brief')
  setTimeout(close, 6000)
}

let refusal = '' // the server's words while it refuses the link
let checking = false

// ends says how long the link works, or why it does not.
function ends() {
  if (refusal) return h('p', { class: 'bad ends', role: 'alert' }, refusal)
  return host.until && h('p', { class: 'small faint ends' }, `This link works until ${day(host.until)}.`)
}

// checkLink learns whether the link still works. It asks for this script, because every kind of link may fetch that,
// and the server refuses all addresses of a dead link.
async function checkLink() {
  if (checking || document.hidden) return
  checking = true
  const { status, blob } = await watched(fetching(import.meta.url))
  checking = false
  if (passes(status)) return

  const before = refusal
  refusal = status === 200 ? '' : (await blob.text()).trim()
  if (refusal !== before) document.querySelector('.ends')?.replaceWith(ends())
}

if (host.until) {
  host.refused = checkLink
  setInterval(checkLink, host.every)
  document.addEventListener('visibilitychange', checkLink)
}

function folder() {
  let planned, stop
  const redraw = () => {
    planned ??= requestAnimationFrame(() => {
      planned = undefined
      draw(main, show(), !hasFailed() && ends())
    })
  }
  const enter = () => {
    stop?.()
    const [path, query] = location.hash.slice(link('').length).split('?')
    stop = open(path, new URLSearchParams(query), redraw).stop
    document.title = readable(last(path)) || host.title
    redraw()
  }
  history.replaceState(null, '', host.prefix + (location.hash || link(host.dir)))
  addEventListener('hashchange', enter)
  document.addEventListener('visibilitychange', () => (document.hidden ? stop() : enter()))
  enter()
}

async function oneFile() {
  const e = await entryOf(host.file).catch(err => ({ wrong: err.message }))
  if (!e?.file) return draw(main, h('p', { class: 'card visit bad' }, e?.wrong ?? 'The file is no longer there.'))
  const href = address('file/' + e.path)
  draw(
    main,
    h(
      'section',
      { class: 'card visit' },
      isMedia(e) ? player(e) : sign(e),
      h('h1', null, e.name),
      h('p', { class: 'faint' }, `${bytes(e.size)}, ${day(e.time)}`),
      h('a', { class: 'button main', href, download: '' }, 'Download'),
      e.shows && !isMedia(e) && h('a', { class: 'button', href: href + '?show' }, 'Open')
    ),
    ends()
  )
}

function collect() {
  const sent = []
  const take = items => {
    const flat = i => ({ ...i, name: last(i.name) })
    upload(items.filter(i => i.file || i.wrong).map(flat), '', ({ file }) => {
      sent.unshift(file)
      host.room = Math.max(0, host.room - file.size)
      redraw()
    })
  }
  const row = f =>
    h('tr', null, h('td', { class: 'long' }, icon('sent'), f.name), h('td', { class: 'n faint' }, bytes(f.size)))
  const redraw = () =>
    draw(
      main,
      h(
        'section',
        { class: 'card visit', ...target(take) },
        icon('upload'),
        h('h1', null, 'Send files to ', host.title),
        h('p', { class: 'faint' }, `This link shows no files to anybody. It has space for ${bytes(host.room)}.`),
        picker('pick', take),
        h('button', { class: 'main', onclick: () => document.getElementById('pick').click() }, 'Choose files'),
        h('p', { class: 'small faint with-mouse' }, 'or drop them here'),
        sent.length > 0 && table([`Arrived: ${sent.length}`, ''], sent.slice(0, 100).map(row))
      ),
      ends()
    )
  redraw()
}

if (host.collects) collect()
else if (host.file) oneFile()
else folder()
