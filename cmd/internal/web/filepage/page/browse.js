// The view of a folder. Its address is #/files/PATH, with ?file for the details of a file, ?view for the viewer, or
// ?earlier for the trash and the snapshots.

import { h, bytes, clock, count, moment, table } from './dom.js'
import { makeFolder, move, remove, rename } from './changes.js'
import { snapshots, trash, trashRoute, versions } from './earlier.js'
import { address, asked, get, host } from './host.js'
import { dialog, icon, question, sign } from './parts.js'
import { confined, last, link, parent, readable } from './paths.js'
import { isCompanion, isMedia, isVisual, thumbnail, view, watch } from './photos.js'
import { enter, leave, reveal, revisits, settle } from './position.js'
import { passes } from './retry.js'
import { share } from './share.js'
import { picker, target, upload } from './upload.js'

let dir // written for a link
let chosen = '' // the path of the shown file
let mode // file, view, earlier, or none
let above = false // the browser's previous address is the bare folder
let list, wrong
let pages = 1 // of names that the user has asked for; list.pages of them have arrived
let find = ''
let deep = true // find also looks into subfolders
let sort = 'name'
let grid // the user's choice; without one, folders that are mostly photos get it
let menu = false // a narrow screen shows all buttons
let marked = new Set() // paths
let stranded = [] // items of uploads whose folders have gone
let refresh = () => {}

const [one, removed, earlier] = [0, 1, 2].map(() => asked(() => refresh()))
const searching = () => deep && find.trim() !== ''

// shown returns the entry of the chosen file, or null if there is none.
const shown = () => (one.doc || one.err ? (one.doc?.entries[0] ?? null) : list?.entries.find(e => e.path === chosen))

// load asks for the names again, or for one more page of them. A later question ends an earlier one.
let loading
let took = 0
let loaded = 0
let cutOff = false // the last attempt met a fault that may pass
async function load(further) {
  if (further && !list?.more) return
  if (further) pages = list.pages + 1
  loading?.abort()
  const { signal } = (loading = new AbortController())
  const began = Date.now()
  if (searching()) refresh()
  try {
    const route = `${searching() ? 'search' : 'list'}/${dir}?${new URLSearchParams({ find, sort })}`
    let all = further ? list : { ...(await get(route, { signal })), pages: 1 }
    while (all.pages < pages && all.more) {
      const more = await get(`${route}&${all.more}`, { signal })
      all = { ...more, pages: all.pages + 1, entries: [...all.entries, ...more.entries] }
    }
    if (signal.aborted) return
    list = all
    wrong = ''
    cutOff = false
  } catch (err) {
    if (signal.aborted) return
    cutOff = passes(err.status)
    if (!cutOff) list = undefined // a weak signal must not take the list away
    wrong = err.status ? err.message : 'Waiting for the connection …'
  }
  loading = undefined
  loaded = Date.now()
  took = wrong ? 0 : loaded - began
  refresh()
}

// anew loads the first names after the user has changed the search or the order.
let typing
function anew(delay) {
  clearTimeout(typing)
  pages = 1
  if (list) list.more = undefined
  typing = setTimeout(() => load(), delay)
}

const earlierRoute = () => (chosen ? 'saves/' + chosen : 'versions/' + dir)

async function askPanel() {
  const route = earlierRoute()
  if (route !== earlier.route) earlier.ask()
  const trashKnown = removed.ask(mode === 'earlier' && trashRoute(dir))
  await one.ask(chosen && (mode === 'file' || !list?.entries.some(e => e.path === chosen)) && 'entry/' + chosen)
  const fileOrGone = shown()?.kind === 'file' || shown() === null
  const wanted = mode === 'earlier' || (mode === 'file' && host.history && fileOrGone)
  await Promise.all([trashKnown, route === earlierRoute() && earlier.ask(wanted && route)])
}

// again loads the names soon, because they have changed: the longer that takes, the less often.
let pending
let hasUploaded = false // since the last load; the upload may have replaced the file in the panel
export function again() {
  pending ??= setTimeout(() => {
    pending = undefined
    if (loading) return again()
    if (!searching()) load()
    if (mode === 'earlier' || hasUploaded) askPanel()
    hasUploaded = false
  }, 500 + 5 * took)
}

function uploaded() {
  hasUploaded = true
  again()
}

// update notices the changes of others. It repeats a search or a long list only after an error.
function update() {
  if (loading || (pages > 1 && !wrong) || (!cutOff && (searching() || mode === 'view'))) return
  if (Date.now() - loaded < (cutOff ? 1500 : host.every + 10 * took)) return
  load()
  one.ask(one.route)
  removed.ask(removed.route)
}

// changed is called after a change by the user, with the new path of each entry that has moved or gone. A control
// that waits for it stays busy until the panel shows the change.
function changed(paths = new Map()) {
  for (const path of paths.keys()) marked.delete(path)
  host.changed?.()
  load()
  if (!location.hash.startsWith(link(''))) return // the user has gone on to another view of the dashboard
  if (!paths.has(chosen)) return askPanel()
  if (paths.get(chosen)) location.replace(link(paths.get(chosen)) + '?file')
  else close()
}

function close() {
  if (above) history.back()
  else location.replace(link(dir))
  above = false
}

// open shows an address. It returns the chosen file, its folder, and a function that ends the updates.
export function open(path, query, redraw) {
  path = confined(path)
  refresh = redraw
  const before = mode
  const viewed = mode === 'view' && chosen
  const back = revisits()
  mode = ['file', 'view', ...(host.history ? ['earlier'] : [])].find(m => query.has(m))
  chosen = mode && mode !== 'earlier' ? path : ''
  const found = chosen && list?.entries.some(e => e.path === chosen) // a search stays while its results are opened
  const to = found ? dir : chosen ? parent(path) : path
  above = to === dir && !!mode && (!before || (above && before === 'view'))
  menu = false
  if (to !== dir) {
    if (list) leave(dir, { list, find })
    const known = enter(to, back)
    list = known?.list
    find = known?.find ?? ''
    pages = list?.pages ?? 1
    wrong = undefined
    marked = new Set()
    dir = to
    load()
  } else if (viewed && mode !== 'view') reveal(viewed)
  askPanel()
  update()
  const timer = setInterval(update, 1000)
  return { dir, chosen: mode === 'file' ? chosen : '', stop: () => clearInterval(timer) }
}

addEventListener('hashchange', () => location.hash.endsWith('?view') || view())

function viewer() {
  const e = mode === 'view' && shown()
  if (e === null || (e && !isMedia(e))) location.replace(link(chosen) + '?file')
  if (!e || !isMedia(e)) return
  const all = list?.entries.filter(isMedia) ?? []
  const at = all.findIndex(o => o.path === e.path)
  const go = (to, how) => to && (() => location.replace(link(to.path) + how))
  if (list?.more && at >= 0 && at > all.length - 3 && !loading && !wrong) load(true)
  const coming = all[at + 1]
  view(e, { close, details: go(e, '?file'), previous: go(all[at - 1], '?view'), next: go(coming, '?view'), coming })
}

const button = (label, onclick, props) => h('button', { onclick, ...props }, label)
const download = (label, route, kind = '') =>
  h('a', { class: 'button ' + kind, href: address(route), download: '' }, label)
const set = change => (_, at) => {
  change(at)
  refresh()
}

function downloadAll(entries) {
  const [e] = entries
  if (entries.length === 1) return (e.file || e.dir) && download('Download', (e.dir ? 'zip/' : 'file/') + e.path)
  if (entries.length === list.entries.length && !list.more && !find) return download('Download', 'zip/' + dir)
  const only = entries.map(e => 'only=' + within(e.path).join('/').replace(/[+&;]/g, encodeURIComponent)).join('&')
  if (only.length < 15000) return download('Download', `zip/${dir}?${only}`) // servers limit addresses
  const tooMany = 'Too many items are selected. Select fewer, or download the whole folder.'
  return button('Download', () => dialog(buttons => [question(tooMany), buttons()]))
}

const actions = entries => [
  downloadAll(entries),
  host.shares && entries.length === 1 && button('Share', () => share(entries[0])),
  host.writes && [
    entries.length === 1 && button('Rename', () => rename(entries[0], changed)),
    button('Move', () => move(entries, dir, changed)),
    button('Delete', () => remove(entries, changed), { class: 'danger' })
  ]
]

const deadEnd = 'It leads to no file here. This page follows only relative links within the drive.'

// about says what the chosen entry is.
function about(e) {
  if (e === null) return h('p', { class: 'faint' }, one.err || 'This file no longer exists.')
  if (!e) return h('p', { class: 'faint' }, 'One moment …')
  if (e.kind === 'file') return h('p', { class: 'small faint' }, `${bytes(e.size)}, modified ${clock(e.time)}`)
  if (e.kind === 'dir') return h('p', null, h('a', { href: link(e.path) }, 'A folder'))
  if (e.kind !== 'link') return h('p', { class: 'faint' }, 'A pipe, a socket or a device. It cannot be downloaded.')
  return [
    h('p', null, 'A symbolic link', e.target && [' to ', h('code', null, e.target)]),
    !e.file && !e.dir && h('p', { class: 'small faint' }, deadEnd)
  ]
}

const panel = (title, ...content) =>
  h(
    'section',
    { class: 'card panel', 'data-key': 'panel', id: 'chosen' },
    h('div', { class: 'heading' }, h('h2', null, title), button(icon('close'), close, { 'aria-label': 'close' })),
    content
  )

function side() {
  if (mode === 'earlier') {
    return panel('Restore files', trash(removed, changed, refresh), snapshots(earlier, dir, changed, refresh))
  }
  if (mode !== 'file') return host.aboutFolder?.(list)
  const e = shown()
  const inNewTab = { href: address(`file/${chosen}?show`), target: '_blank', rel: 'noopener' }
  return panel(
    e?.name ?? readable(last(chosen)),
    about(e),
    e &&
      h(
        'div',
        { class: 'row' },
        e.shows && h('a', { class: 'button', ...(isMedia(e) ? { href: hrefOf(e) } : inNewTab) }, 'Open'),
        actions([e])
      ),
    e === null && earlier.doc?.total > 0 && versions(earlier, chosen, changed, refresh),
    e?.kind === 'file' && [host.history && versions(earlier, chosen, changed, refresh), host.aboutFile?.()]
  )
}

const box = (entries, label) =>
  h('input', {
    type: 'checkbox',
    checked: entries.every(e => marked.has(e.path)),
    'aria-label': label,
    onchange: set(at => entries.forEach(e => marked[at.checked ? 'add' : 'delete'](e.path)))
  })

const within = path => path.split('/').slice(dir ? dir.split('/').length : 0)
const hrefOf = e => link(e.path) + (e.dir ? '' : isMedia(e) ? '?view' : '?file')

const row = e =>
  h(
    'tr',
    { 'data-key': e.path, class: (e.path === chosen || marked.has(e.path)) && 'here' },
    h('td', { onclick: (event, at) => event.target === at && at.firstChild.click() }, box([e], 'select ' + e.name)),
    h(
      'td',
      { class: 'long name' },
      h('a', { href: hrefOf(e) }, sign(e), e.name),
      within(e.path).length > 1 &&
        h(
          'a',
          { class: 'small within', href: link(parent(e.path)) },
          'in ' + within(parent(e.path)).map(readable).join('/')
        )
    ),
    h('td', { class: 'n' }, e.kind === 'file' ? bytes(e.size) : host.aboutSize?.(e)),
    h('td', { class: 'when' }, moment(e.time))
  )

// While some are selected, a tap on a photo selects it too.
function tapped(event, at) {
  if (!document.querySelector('.choosing')) return
  event.preventDefault()
  at.nextSibling.click()
}

const tile = e =>
  h(
    'div',
    { 'data-key': e.path },
    h(
      'a',
      { href: hrefOf(e), title: e.name, onclick: tapped },
      sign(e),
      h('span', { class: 'cut' }, e.name),
      thumbnail(e),
      e.shows === 'video' && h('i', { class: 'plays' })
    ),
    h('label', null, box([e], 'select ' + e.name))
  )

const orders = { name: 'By name', newest: 'Newest first', oldest: 'Oldest first', largest: 'Largest first' }

// entries shows the list. Its buttons act only on marked entries that are in it.
function entries() {
  const some = list.entries.filter(e => marked.has(e.path))
  const visual = list.entries.filter(isVisual)
  const others = list.entries.filter(e => !isVisual(e) && !isCompanion(e))
  const tiled = visual.length > 0 && (grid ?? visual.length >= others.filter(e => !e.dir).length)
  const names = (key, all) =>
    all.length > 0 && h('div', { class: 'names by-' + sort, 'data-key': key }, table(null, all.map(row)))
  const resort = (_, at) => {
    sort = at.value
    anew(0)
  }
  return [
    h(
      'div',
      { class: 'row tools' },
      h(
        'label',
        null,
        box(list.entries, 'select all'),
        some.length
          ? `${some.length.toLocaleString()} selected`
          : count(list.more ? list.total : list.entries.length, 'item')
      ),
      some.length
        ? [h('div', { class: 'row choosing' }, actions(some)), button('Done', set(() => marked.clear()))]
        : [
            h(
              'select',
              { 'aria-label': 'order', onchange: resort },
              Object.entries(orders).map(([value, text]) => h('option', { value, selected: value === sort }, text))
            ),
            visual.length > 0 && button(tiled ? 'List' : 'Grid', set(() => (grid = !tiled)))
          ]
    ),
    names('names', tiled ? others : list.entries),
    tiled && h('div', { class: 'tiles', 'data-key': 'tiles' }, visual.map(tile)),
    list.more &&
      h(
        'p',
        { class: 'further', 'data-key': list.more },
        button('Show more', () => load(true), { 'data-endless': tiled }),
        h('span', { class: 'faint' }, ` ${list.entries.length.toLocaleString()} of `, list.total.toLocaleString())
      ),
    tiled && names('companions', list.entries.filter(isCompanion))
  ]
}

// limits says what a search has left out.
const limits = ({ stopped, unread }) => [
  stopped && h('p', { class: 'small warn' }, 'The search ended early. Type more, or search in a subfolder.'),
  unread > 0 && h('p', { class: 'small warn' }, `${count(unread, 'folder')} could not be read.`)
]

function nothing() {
  if (!find) return host.writes ? 'Nothing is here yet. Drop files, or use Upload.' : 'This folder is empty.'
  return list.stopped ? 'No results so far.' : 'No results.'
}

const nameOf = path => readable(last(path)) || host.title
const ways = path => path && [ways(parent(path)), h('a', { href: link(parent(path)) }, nameOf(parent(path))), ' / ']

function commands(take) {
  const pick = id => () => document.getElementById(id).click()
  const search = (_, at) => {
    if (at.type === 'search') find = at.value
    else deep = at.checked
    anew(200)
  }
  const few = !host.writes
  const zip = download('Download all', 'zip/' + dir, few ? 'main' : '')
  return h(
    'div',
    { class: 'row seek' },
    h('input', { type: 'search', class: 'find', placeholder: 'Search', value: find, oninput: search }),
    host.writes && [picker('pick', take), picker('pick-folder', take, true)],
    host.writes && button('Upload', pick('pick'), { class: 'main' }),
    few && zip,
    !few && [
      button('More', set(() => (menu = !menu)), { class: 'unfold', 'aria-expanded': String(menu) }),
      h(
        'div',
        { class: 'row folded' },
        host.writes && button('Upload a folder', pick('pick-folder')),
        host.writes && button('New folder', () => makeFolder(dir, changed)),
        zip,
        host.shares && button('Share', () => share({ path: dir, name: nameOf(dir), dir: true })),
        host.history && h('a', { class: 'button', href: link(dir) + '?earlier' }, 'Trash and snapshots')
      )
    ],
    find && h('label', null, h('input', { type: 'checkbox', checked: deep, onchange: search }), 'in subfolders')
  )
}

function strand(items) {
  stranded = [...stranded, ...items]
  load() // the shown folder may be the one that has gone
  refresh()
}

// offer lets the user send the stranded items into the shown folder.
function offer(take) {
  const names = stranded.length === 1 ? stranded[0].name : count(stranded.length, 'item')
  const forget = set(() => (stranded = []))
  const send = () => {
    take(stranded)
    forget()
  }
  return h(
    'div',
    { class: 'row card', id: 'stranded', 'data-key': 'stranded', role: 'alert' },
    h('span', { class: 'long' }, `The folder for ${names} is gone. Open another one, and upload there.`),
    list && button('Upload into ' + nameOf(dir), send, { class: 'main' }),
    button('Do not upload', forget)
  )
}

// hasFailed reports whether the server has refused the folder, or cannot be reached.
export const hasFailed = () => Boolean(wrong)

export function show() {
  const into = dir
  const take = items => upload(items, into, () => dir === into && uploaded(), strand)
  const beside = side()
  viewer()
  if (list) queueMicrotask(settle)
  queueMicrotask(watch)
  return [
    h('h1', { class: 'place' }, h('span', null, ways(dir)), nameOf(dir)),
    wrong && h('p', { class: 'bad', role: 'alert' }, wrong),
    stranded.length > 0 && offer(take),
    commands(take),
    h(
      'div',
      { class: beside ? 'files with-side' : 'files' },
      h(
        'section',
        { class: 'card', 'data-key': 'list', ...(host.writes && target(take)) },
        !list && !wrong && h('p', { class: 'empty' }, 'One moment …'),
        list && loading && searching() && h('p', { class: 'small faint', role: 'status' }, 'Searching …'),
        list && [limits(list), list.entries.length || list.more ? entries() : h('p', { class: 'empty' }, nothing())],
        list && host.aboutList?.(list, searching() && find, sort)
      ),
      mode && mode !== 'view' && h('div', { class: 'shade', onclick: close }),
      beside
    )
  ]
}
