// The frame: which view is shown, and the documents that it watches.

import { h, draw } from './dom.js'
import { hush, live, server } from './ask.js'
import home from './home.js'
import files from './files.js'
import unmounted from './files-unmounted.js'
import jobs from './jobs.js'
import shared from './shared.js'
import events from './events.js'
import machines from './machines.js'
import labs from './lab.js'

const views = { '': home, files, jobs, shared, events, machines, lab: labs }
const main = document.getElementById('main')
const nav = document.getElementById('nav')

let alone = false // only the lab is served
let view,
  stop = () => {},
  close = () => {}
let watched = '' // the documents of the stream
let seen = {}
let reveal = false // scroll to what the user has chosen

// redraw draws the view again, at most once a frame.
let planned = false
export function redraw() {
  if (planned) return
  planned = true
  requestAnimationFrame(() => {
    planned = false
    const lost = seen.trouble && h('p', { class: 'bad lost', role: 'alert', 'data-key': 'lost' }, seen.trouble)
    main.classList.toggle('stale', !!lost)
    draw(main, lost, view.show(seen, redraw))
    if (!reveal) return
    reveal = false
    document.getElementById('chosen')?.scrollIntoView({ block: 'nearest' })
  })
}

// navLink links to a view. If the view's address holds the user's input, the link does not discard it.
function navLink(name, target) {
  const onclick = target === view && view.holdsInput && (event => event.preventDefault())
  const href = (target !== view && target.address?.()) || '#/' + name
  return h('a', { href, 'aria-current': target === view && 'page', onclick }, target.title)
}

function open() {
  const [path, query] = location.hash.replace(/^#\/?/, '').split('?')
  let [name, ...rest] = path.split('/')
  if (alone) name = 'lab'
  const next = views[name] ?? home
  const place = { rest, path: rest.join('/'), query: new URLSearchParams(query) }
  close()
  reveal = next === view
  if (next !== view) {
    seen = { names: seen.names, status: seen.status, trouble: seen.trouble } // every view watches the status
    view = next
    main.replaceChildren()
    hush()
    scrollTo(0, 0)
  }
  close = view.open?.(place, redraw) ?? (() => {})
  watch(alone ? [] : ['status', ...(view.docs?.(place) ?? [])])
  draw(
    nav,
    Object.entries(views)
      .filter(([n]) => !alone || n === 'lab')
      .map(([n, v]) => navLink(n, v))
  )
  nav.querySelector('[aria-current]')?.scrollIntoView({ block: 'nearest', inline: 'nearest' })
  document.title = view.title + ' · dfs'
  redraw()
}

function watch(docs) {
  if (docs.join('\n') === watched) return
  for (const d of watched.split('\n')) {
    // Forget the document of another directory or prefix.
    if (d.includes(':') && docs.length && !docs.includes(d)) delete seen[d.split(':')[0]]
  }
  watched = docs.join('\n')
  stop()
  stop = live(docs, news)
}

function news(name, doc, trouble) {
  if (name) seen[name] = doc
  if (name === 'status' && doc) {
    document.getElementById('cluster').textContent = doc.cluster.name
    seen.names = Object.fromEntries(doc.peers.map(p => [p.id, p.name]))
  }
  if (name === '' || name === 'status') seen.trouble = trouble
  else seen[name + 'Trouble'] = trouble
  redraw()
}

// A page that nobody sees asks nothing. Browsers open only six connections to one server, for all tabs together.
document.addEventListener('visibilitychange', () => {
  if (!document.hidden) return open()
  close()
  close = () => {}
  watch([])
})
document.querySelector('.skip').addEventListener('click', event => {
  event.preventDefault() // the address names the view
  main.focus()
})
addEventListener('hashchange', open)
addEventListener('resize', () => view && redraw()) // charts have labels where these fit
Object.assign(server, await (await fetch('about')).json())
alone = server.lab
if (!server.mounted) views.files = unmounted
open()
