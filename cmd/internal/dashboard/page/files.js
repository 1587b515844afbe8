import { h, bytes, clock, count, dash, lanes, moment, table } from './dom.js'
import { quoted, repeat, run, same, said } from './ask.js'
import { move, remove, rename, replaces } from './changes.js'
import { askTrash, askVersions, linkOf, trash, versions } from './earlier.js'
import { byName } from './home.js'
import { layouts } from './layouts.js'
import { get, joined, last, lastBytes, link, parent, readable } from './paths.js'

let dir = '' // of the shown directory, written for a link
let chosen = '' // of the shown file
let list, wrong, where, layout, locks, open
let shown // the entry of the chosen file; null: there is none
let status
let find = ''
let deep = true // find also looks into subfolders
let marked = new Set() // paths
let extended = false // the user has asked for more than the first page of names
let sending = []
let refresh = () => {}

// costly keeps the answer to a question that may take the peer seconds. It asks again when the answer is old, and the
// longer that has taken, the less often.
function costly(subject, ask) {
  const it = {
    async update() {
      if (it.of !== subject()) Object.assign(it, { of: subject(), answer: undefined, asking: false, due: true })
      const { of, took } = it
      if (it.asking || (!it.due && Date.now() - it.ended < 10 * took + (it.old ? 0 : 15000))) return
      Object.assign(it, { asking: true, old: false, due: false })
      const began = Date.now()
      const answer = await ask(of).catch(err => ({ err: err.message }))
      if (it.of !== of) return
      Object.assign(it, { answer, asking: false, ended: Date.now(), took: Date.now() - began })
      refresh()
    }
  }
  return it
}

const sizes = costly(
  () => dir,
  async file => {
    const { doc } = await run(['du', '{}', '--top', '10000', '--json'], { file })
    return { doc, byName: new Map(doc?.entries.map(e => [lastBytes(linkOf(e.path, e.path_bytes)), e])) }
  }
)
const removed = costly(() => dir, askTrash)
const earlier = costly(() => chosen, askVersions)
const updateCostly = async () => [sizes, removed, earlier].forEach(c => (c !== earlier || chosen) && c.update())

// outdate has the costly answers renewed soon. After a change by the user, that is at once.
function outdate(byUser) {
  for (const c of [sizes, removed, earlier]) Object.assign(c, { old: true }, byUser && { due: true })
  if (byUser) load()
}

const searching = () => deep && find.trim() !== ''

// load asks for names in the directory: the first ones, or those that the more of an earlier answer asks for. A later
// question ends an earlier one.
let loading
async function load(further = '') {
  loading?.abort()
  const mine = (loading = new AbortController())
  const began = Date.now()
  if (searching()) refresh()
  try {
    const address = `${searching() ? 'search' : 'list'}/${dir}?${new URLSearchParams({ find })}&${further}`
    const more = await get(address, { signal: mine.signal })
    if (mine.signal.aborted) return
    wrong = ''
    extended = !!further
    list = further ? { ...more, entries: [...list.entries, ...more.entries] } : more
  } catch (err) {
    if (mine.signal.aborted) return
    list = undefined
    wrong = err.message
  }
  loading = undefined
  took = Date.now() - began
  refresh()
}

// later loads the names once more, after the user has typed.
let typing
function later() {
  clearTimeout(typing)
  typing = setTimeout(load, 200)
}

// update loads the first page of names again, unless that would take away something that the user has asked for, or
// repeat a search.
const update = async () => {
  if (!loading && !extended && !searching()) await load()
}

// again updates the names because somebody has changed them: the longer that takes, the less often.
let pending,
  took = 0
function again() {
  pending ??= setTimeout(() => {
    pending = undefined
    update()
  }, 5 * took)
}

// look keeps asking how the directory or the chosen file is stored, and who holds the file. It returns a function that
// ends this.
function look() {
  where = layout = locks = open = shown = undefined
  const file = chosen || dir
  const stops = []
  const poll = (ask, take) =>
    stops.push(
      repeat(3000, ask, a => {
        take(a)
        refresh()
      })
    )
  const ask = (args, take) => poll(() => run([...args, '{}', '--json'], { file }), take)
  const stored = () => ask(['layout', 'get'], a => (layout = a))
  if (!chosen) stored()
  else {
    poll(
      () => get('entry/' + file),
      a => {
        shown = a.entries?.[0] ?? null
        if (shown?.kind !== 'file' || stops.length > 1) return
        stored()
        ask(['where'], a => (where = a.doc?.extents ? a.doc : { wrong: a.err }))
        ask(['lock', 'list'], a => (locks = a.doc))
        ask(['lsof'], a => (open = a.doc))
      }
    )
  }
  return () => stops.forEach(stop => stop())
}

// place is what the functions that change names must know.
const place = () => ({
  dir,
  top: status?.self.mount ?? '',
  limit: status?.trash?.limit_bytes,
  sizeOf: e => (e.kind === 'dir' ? treeOf(e)?.bytes : e.size),
  then(changed) {
    for (const path of changed.keys()) marked.delete(path)
    if (changed.has(shown?.path)) {
      const to = changed.get(shown.path)
      location.replace(to ? link(to) + '?file' : link(dir))
    }
    outdate(true)
  }
})

const actions = entries => [
  h('button', { disabled: entries.length !== 1, onclick: () => rename(entries, place()) }, 'Rename'),
  h('button', { disabled: !entries.length, onclick: () => move(entries, place()) }, 'Move'),
  h('button', { disabled: !entries.length, class: 'danger', onclick: () => remove(entries, place()) }, 'Delete')
]

// send uploads files into the directory that is shown now, also if the user goes on to another one meanwhile.
async function send(files) {
  const into = dir
  const command = quoted(['cp', '--', ...files.map(f => f.name), (list?.full ?? readable(dir)) + '/'])
  const errors = []
  said(command)
  for (const file of files) {
    const at = joined(into, encodeURIComponent(file.name))
    const job = { name: file.name, size: file.size, done: 0 }
    sending.push(job)
    let code = await put(at, file, job)
    if (code === 409 && (await replaces(at, place()))) {
      code = await put(at + '?replace', file, job)
    }
    sending = sending.filter(j => j !== job)
    if (code !== 201) errors.push(`${file.name}: ${job.wrong || 'failed'}`)
    refresh()
    again()
  }
  said(command, { code: errors.length ? 1 : 0, err: errors.join('\n') })
}

// put sends one file. Only this old interface tells how much has gone.
const put = (path, file, job) =>
  new Promise(done => {
    const r = new XMLHttpRequest()
    r.upload.onprogress = e => {
      job.done = e.loaded
      refresh()
    }
    r.onload = () => {
      job.wrong = r.responseText.trim()
      done(r.status)
    }
    r.onerror = () => {
      job.wrong = 'the connection broke'
      done(0)
    }
    r.open('PUT', 'file/' + path)
    r.send(file)
  })

const sum = s => bytes(s.bytes) + (s.unlisted ? ' or more' : '')
const depth = path => (path ? path.split('/').length : 0)
const isHere = e => depth(e.path) === depth(dir) + 1
const treeOf = e => (isHere(e) ? sizes.answer?.byName?.get(lastBytes(e.path)) : undefined)
function size(e) {
  if (e.kind !== 'dir') return e.kind === 'file' && bytes(e.size)
  const s = treeOf(e)
  return s && h('span', { title: count(s.files, 'file') }, sum(s))
}

// sign is a small picture of what an entry is; fonts with such signs are not everywhere.
const sign = kind =>
  h(
    'svg',
    { class: 'sign ' + kind, viewBox: '0 0 16 16', role: 'img', 'aria-label': kind },
    h('path', {
      d: {
        dir: 'M1 3h5l2 2h7v9H1z',
        file: 'M3 1h7l3 3v11H3z',
        link: 'M2 7h8V3l5 5-5 5V9H2z',
        other: 'M8 2l6 6-6 6-6-6z'
      }[kind]
    })
  )

const holder = (x, names) => `${x.program || (x.pid ? 'process ' + x.pid : 'a program')} on ${names[x.peer] ?? x.peer}`

const crumbs = () => {
  const parts = dir ? dir.split('/') : []
  return h(
    'h1',
    null,
    h('a', { href: link('') }, 'Drive'),
    parts.map((p, i) => [' / ', h('a', { href: link(parts.slice(0, i + 1).join('/')) }, readable(p))])
  )
}

const fills = { ok: 'var(--fill)', unreachable: 'var(--warn)', writing: 'var(--warn)' }

// holders draws the pieces of a file: one row for each machine, filled where it has a good copy.
function holders(names) {
  if (!where) return h('p', { class: 'faint' }, 'Asking the peers …')
  if (where.wrong) return h('pre', { class: 'wrap bad' }, where.wrong)
  const peers = [...new Set(where.extents.flatMap(e => e.replicas.map(r => r.peer)))]
  if (!peers.length) return h('p', null, 'It has no blocks.')
  const slice = (e, r) => ({
    start: e.offset,
    end: e.offset + e.blocks * 512,
    fill: fills[r.state] ?? 'var(--bad)',
    title: `${bytes(e.blocks * 512)} from ${bytes(e.offset)}: ${r.state}`
  })
  const row = peer => ({
    name: names[peer] ?? peer,
    slices: where.extents.flatMap(e => e.replicas.filter(r => r.peer === peer).map(r => slice(e, r)))
  })
  return [
    lanes('which peer has which part', byName(peers.map(row)), Math.max(where.size, 1)),
    h(
      'p',
      { class: 'small faint' },
      `${count(where.extents.length, 'piece')}${where.next ? ' and more' : ''}. `,
      'Blue is a good copy, amber is out of reach or being written, red is bad.'
    )
  ]
}

const deadEnd = 'It leads to no file here. This page follows only relative links within the drive.'

// about says what the chosen entry is.
function about(e) {
  if (!e) return h('p', { class: 'faint' }, e === null ? 'Nothing has this name any more.' : 'One moment …')
  if (e.kind === 'file') return h('p', { class: 'small faint' }, `${bytes(e.size)}, written ${clock(e.time)}`)
  if (e.kind === 'dir') return h('p', null, h('a', { href: link(e.path) }, 'A folder'))
  if (e.kind !== 'link') return h('p', { class: 'faint' }, 'A pipe, a socket or a device. It has no bytes to download.')
  return [
    h('p', null, 'A symbolic link to ', h('code', null, e.target)),
    !e.file && !e.dir && h('p', { class: 'small faint' }, deadEnd)
  ]
}

function details(names) {
  const name = readable(last(chosen))
  return h(
    'section',
    { class: 'card first', 'data-key': 'details', id: 'chosen' },
    h(
      'div',
      { class: 'row apart' },
      h('h2', null, shown?.name ?? name),
      h('a', { href: link(dir), 'aria-label': 'close the details' }, 'close')
    ),
    about(shown),
    h(
      'div',
      { class: 'row' },
      shown?.file && [
        h('a', { class: 'button', href: 'file/' + chosen, download: name }, 'Download'),
        h('a', { class: 'button', href: 'file/' + chosen + '?show', target: '_blank', rel: 'noopener' }, 'Open')
      ],
      shown && actions([shown])
    ),
    shown?.kind === 'file' && storage(name, names)
  )
}

// storage shows the versions, copies and users of the chosen file.
function storage(name, names) {
  return [
    versions(earlier.answer, name, { file: chosen, full: list && `${list.full}/${name}`, then: outdate }, refresh),
    h('h3', null, 'Who holds it'),
    holders(names),
    layout?.doc?.text && h('p', { class: 'small' }, 'Layout: ', h('code', null, layout.doc.text)),
    locks?.files
      ?.filter(f => f.held.length + f.waiting.length > 0)
      .map(f =>
        h(
          'p',
          { class: 'small' },
          'Locked by ',
          dash(f.held.map(l => holder(l, names)).join(', ')),
          f.waiting.length > 0 && `; ${f.waiting.map(l => holder(l, names)).join(', ')} wait`
        )
      ),
    open?.open?.length > 0 && h('p', { class: 'small' }, 'Open in ', open.open.map(o => holder(o, names)).join(', ')),
    same('snapshot list FILE', 'where FILE', 'layout get FILE', 'lock list FILE', 'lsof FILE')
  ]
}

function settings() {
  const all = sizes.answer?.doc
  const about = all && `${sum(all)} in ${count(all.files, 'file')}`
  const then = async () => {
    const file = dir
    const a = await run(['layout', 'get', '{}', '--json'], { file })
    if (file === dir && !chosen) layout = a
    outdate(true)
  }
  const peers = status?.peers ?? []
  return layouts(layout, { dir, full: list?.full, about, used: all?.used_bytes, peers, then }, refresh)
}

const nothing = () => {
  if (!find) return 'Nothing is here yet. Drop files, or use Upload.'
  return list.stopped ? 'None of the names that were read has this in it.' : 'Nothing has this in its name.'
}

async function makeFolder() {
  const name = prompt('Name of the new folder')
  if (!name) return
  const command = quoted(['mkdir', `${list?.full ?? readable(dir)}/${name}`])
  try {
    const r = await fetch('folder/' + joined(dir, encodeURIComponent(name)), { method: 'POST' })
    said(command, { code: r.ok ? 0 : 1, err: await r.text() })
  } catch (err) {
    said(command, { code: 1, err: err.message })
  }
  load()
}

function mark(entries, on) {
  for (const e of entries) marked[on ? 'add' : 'delete'](e.path)
  refresh()
}

const box = (entries, label) =>
  h('input', {
    type: 'checkbox',
    checked: entries.every(e => marked.has(e.path)),
    'aria-label': label,
    onchange: (_, at) => mark(entries, at.checked)
  })

const entry = e =>
  h(
    'tr',
    { 'data-key': e.path, class: (e.path === shown?.path || marked.has(e.path)) && 'here' },
    h('td', null, box([e], 'choose ' + e.name)),
    h(
      'td',
      { class: 'long name' },
      sign(e.kind),
      h('a', { href: link(e.path) + (e.dir ? '' : '?file') }, e.name),
      !isHere(e) &&
        h(
          'a',
          { class: 'small within', href: link(parent(e.path)) },
          'in ' + parent(e.path).split('/').slice(depth(dir)).map(readable).join('/')
        )
    ),
    h('td', { class: 'n' }, size(e)),
    h('td', { class: 'when' }, moment(e.time))
  )

// entries shows the list. Its buttons act only on marked entries that are in it.
function entries() {
  const some = list.entries.filter(e => marked.has(e.path))
  return [
    h(
      'div',
      { class: 'row tools' },
      h(
        'label',
        null,
        box(list.entries, 'choose all that are shown'),
        some.length ? `${some.length.toLocaleString()} chosen` : 'All'
      ),
      actions(some)
    ),
    h('div', { class: 'names' }, table(['', 'Name', '#Size', 'Written'], list.entries.map(entry)))
  ]
}

// limits says what a search has left out.
const limits = ({ stopped, unread }) => [
  stopped && h('p', { class: 'small warn' }, 'The search ended early. Type more, or search in a subfolder.'),
  unread > 0 && h('p', { class: 'small warn' }, `${count(unread, 'folder')} could not be read.`)
]

const sameInShell = () =>
  searching()
    ? ['find', list.full, ...find.trim().split(/\s+/).flatMap(w => ['-iname', /[*?]/.test(w) ? w : `*${w}*`])]
    : ['ls', '-lv', '--group-directories-first', list.full]

let changed // when the names changed last
export default {
  title: 'Files',
  docs: () => ['directory:' + dir],
  open({ path, query }, redraw) {
    refresh = redraw
    const file = query.has('file')
    const to = file ? parent(path) : path
    chosen = file ? path : ''
    if (to !== dir) {
      list = wrong = changed = undefined
      find = ''
      marked = new Set()
      dir = to
      load()
    }
    // Sizes change while the names stay.
    const stops = [repeat(5000, update, () => {}), repeat(500, updateCostly, () => {}), look()]
    return () => {
      stops.forEach(stop => stop())
      clearTimeout(typing)
      clearTimeout(pending)
      pending = undefined
    }
  },
  show({ names = {}, directory, status: now }) {
    status = now
    if (directory && changed && directory !== changed) {
      again()
      outdate(false)
    }
    changed = directory ?? changed
    const pick = h('input', {
      type: 'file',
      multiple: true,
      hidden: true,
      id: 'pick',
      onchange: (_, e) => {
        send([...e.files])
        e.value = ''
      }
    })
    return [
      crumbs(),
      wrong && h('p', { class: 'bad', role: 'alert' }, wrong),
      h(
        'div',
        { class: 'row lead seek' },
        h('input', {
          type: 'search',
          class: 'find',
          placeholder: 'Search',
          value: find,
          'aria-label': 'search for names',
          oninput: (_, e) => {
            find = e.value
            later()
          }
        }),
        h(
          'label',
          null,
          h('input', {
            type: 'checkbox',
            checked: deep,
            onchange: (_, e) => {
              deep = e.checked
              if (find) load()
            }
          }),
          'in subfolders'
        ),
        pick,
        h('button', { class: 'main', onclick: () => document.getElementById('pick').click() }, 'Upload'),
        h('button', { onclick: makeFolder }, 'New folder')
      ),
      sending.map(j => h('p', { class: 'small', role: 'status' }, `${j.name}: ${bytes(j.done)} of ${bytes(j.size)}`)),
      h(
        'div',
        { class: 'halves files' },
        h(
          'section',
          {
            class: 'card',
            'data-key': 'list',
            ondragover: (e, at) => {
              e.preventDefault()
              at.classList.add('drop')
            },
            ondragleave: (_, at) => at.classList.remove('drop'),
            ondrop: (e, at) => {
              e.preventDefault()
              at.classList.remove('drop')
              send([...e.dataTransfer.files])
            }
          },
          !list && !wrong && h('p', { class: 'empty' }, 'One moment …'),
          list && loading && searching() && h('p', { class: 'small faint', role: 'status' }, 'Searching …'),
          list && [limits(list), list.entries.length ? entries() : h('p', { class: 'empty' }, nothing())],
          list?.more &&
            h(
              'p',
              null,
              h('button', { onclick: () => load(list.more) }, 'Show more'),
              h('span', { class: 'faint' }, ` ${list.entries.length.toLocaleString()} of `, list.total.toLocaleString())
            ),
          list && h('p', { class: 'same' }, 'On the command line: ', h('code', null, quoted(sameInShell())))
        ),
        chosen ? details(names) : h('div', null, trash(removed.answer, list?.full, outdate, refresh), settings())
      )
    ]
  }
}
