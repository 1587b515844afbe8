import { h, bytes, clock, count, dash, lanes, moment, table } from './dom.js'
import { does, quoted, repeat, run, same, said } from './ask.js'
import { askTrash, askVersions, linkOf, trash, versions } from './earlier.js'
import { byName } from './home.js'

let dir = '' // of the shown directory, written for a link
let chosen = '' // of the shown file
let list, wrong, where, layout, locks, open
let find = ''
let extended = false // the user has asked for more than the first page of names
let sending = []
let refresh = () => {}

const link = path => '#/files/' + path
const parent = path => path.split('/').slice(0, -1).join('/')
const readable = path => {
  try {
    return decodeURIComponent(path)
  } catch {
    return path
  }
}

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

// lastBytes returns the last name of a link in one form, however it is escaped.
const lastBytes = path =>
  path
    .split('/')
    .pop()
    .replace(/%(..)/g, (_, hex) => String.fromCharCode(parseInt(hex, 16)))

// load asks for names in the directory: the first ones, or those that the more of an earlier answer asks for. A later
// question ends an earlier one.
let loading
async function load(further = '') {
  loading?.abort()
  const mine = (loading = new AbortController())
  const began = Date.now()
  try {
    const r = await fetch(`list/${dir}?` + new URLSearchParams({ find }) + (further && '&' + further), {
      signal: mine.signal
    })
    const text = r.ok ? '' : (await r.text()).trim()
    const more = r.ok && (await r.json())
    if (mine.signal.aborted) return
    wrong = text
    extended = !!further
    if (further && more) Object.assign(more, { entries: [...list.entries, ...more.entries], total: list.total })
    list = more || undefined
  } catch (err) {
    if (mine.signal.aborted) return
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

// update loads the first page of names again, unless that would take away something that the user has asked for.
const update = async () => {
  if (!loading && !extended) await load()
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

// look keeps asking how the directory or the chosen file is stored, and who holds the file. It returns functions that
// end this.
function look() {
  where = layout = locks = open = undefined
  const file = chosen || dir
  const ask = (args, take) =>
    repeat(
      3000,
      () => run([...args, '{}', '--json'], { file }),
      a => {
        take(a.doc, a.err)
        refresh()
      }
    )
  const stored = ask(['layout', 'get'], d => (layout = d))
  if (!chosen) return [stored]
  return [
    stored,
    ask(['where'], (d, err) => (where = d?.extents ? d : { wrong: err })),
    ask(['lock', 'list'], d => (locks = d)),
    ask(['lsof'], d => (open = d))
  ]
}

// send uploads files into the directory that is shown now, also if the user goes on to another one meanwhile.
async function send(files) {
  const into = dir ? dir + '/' : ''
  const command = quoted(['cp', '--', ...files.map(f => f.name), (list?.full ?? readable(dir)) + '/'])
  const errors = []
  said(command)
  for (const file of files) {
    const at = into + encodeURIComponent(file.name)
    const job = { name: file.name, size: file.size, done: 0 }
    sending.push(job)
    let code = await put(at, file, job)
    if (code === 409 && confirm(`${file.name} is there already. Replace it?`)) {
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
function size(e) {
  if (e.kind !== 'dir') return bytes(e.size)
  const s = sizes.answer?.byName?.get(lastBytes(e.path))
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

function details(names) {
  const e = list?.entries.find(e => e.path === chosen)
  const name = readable(chosen.split('/').pop())
  return h(
    'section',
    { class: 'card first', 'data-key': 'details', id: 'chosen' },
    h(
      'div',
      { class: 'row apart' },
      h('h2', null, e?.name ?? name),
      h('a', { href: link(dir), 'aria-label': 'close the details' }, 'close')
    ),
    e && h('p', { class: 'small faint' }, `${bytes(e.size)}, written ${clock(e.time)}`),
    h(
      'div',
      { class: 'row' },
      h('a', { class: 'button', href: 'file/' + chosen, download: name }, 'Download'),
      h('a', { class: 'button', href: 'file/' + chosen + '?show', target: '_blank', rel: 'noopener' }, 'Open')
    ),
    versions(earlier.answer, name, { file: chosen, full: list && `${list.full}/${name}`, then: outdate }, refresh),
    h('h3', null, 'Who holds it'),
    holders(names),
    layout && h('p', { class: 'small' }, 'Layout: ', h('code', null, layout.text)),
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
  )
}

function settings() {
  const all = sizes.answer?.doc
  return h(
    'section',
    { class: 'card', 'data-key': 'layout' },
    h('h2', null, 'How this directory is stored'),
    all && h('p', null, `${sum(all)} in ${count(all.files, 'file')}`),
    layout
      ? h('p', null, h('code', null, layout.text), layout.note && h('span', { class: 'warn' }, ' ' + layout.note))
      : h('p', { class: 'faint' }, '…'),
    h(
      'form',
      {
        class: 'row',
        onsubmit: (_, f) =>
          does(['layout', 'set', '{}', f.elements.text.value.trim()], { file: dir, full: list?.full })
      },
      h('input', {
        name: 'text',
        class: 'wide',
        placeholder: 'copies=3 or ec=4+2',
        'aria-label': 'new layout',
        required: true
      }),
      h('button', null, 'Set')
    ),
    same('du DIR', 'layout set DIR copies=3', 'layout plan DIR ec=4+2')
  )
}

const nothing = () => {
  if (!find) return 'Nothing is here yet. Drop files, or use Upload.'
  return list.more ? 'None of the names read until now has this in it.' : 'Nothing has this in its name.'
}

async function makeFolder() {
  const name = prompt('Name of the new folder')
  if (!name) return
  const command = quoted(['mkdir', `${list?.full ?? readable(dir)}/${name}`])
  try {
    const r = await fetch('folder/' + (dir ? dir + '/' : '') + encodeURIComponent(name), { method: 'POST' })
    said(command, { code: r.ok ? 0 : 1, err: await r.text() })
  } catch (err) {
    said(command, { code: 1, err: err.message })
  }
  load()
}

const entry = e =>
  h(
    'tr',
    { 'data-key': e.path, class: e.path === chosen && 'here' },
    h('td', { class: 'long name' }, sign(e.kind), h('a', { href: link(e.path) + (e.dir ? '' : '?file') }, e.name)),
    h('td', { class: 'n' }, size(e)),
    h('td', { class: 'when' }, moment(e.time))
  )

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
      dir = to
      load()
    }
    // Sizes change while the names stay.
    const stops = [repeat(5000, update, () => {}), repeat(500, updateCostly, () => {}), ...look()]
    return () => {
      stops.forEach(stop => stop())
      clearTimeout(typing)
      clearTimeout(pending)
      pending = undefined
    }
  },
  show({ names = {}, directory }) {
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
        { class: 'row lead' },
        h('input', {
          type: 'search',
          class: 'find',
          placeholder: 'find here',
          value: find,
          'aria-label': 'find in this directory',
          oninput: (_, e) => {
            find = e.value
            later()
          }
        }),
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
          list &&
            (list.entries.length
              ? table(['Name', '#Size', 'Written'], list.entries.map(entry))
              : h('p', { class: 'empty' }, nothing())),
          list?.more &&
            h(
              'p',
              null,
              h('button', { onclick: () => load(list.more) }, 'Show more'),
              h(
                'span',
                { class: 'faint' },
                ` ${list.entries.length.toLocaleString()} `,
                list.total ? 'of ' + list.total.toLocaleString() : 'until now'
              )
            ),
          list && h('p', { class: 'same' }, 'On the command line: ', h('code', null, quoted(['ls', '-l', list.full])))
        ),
        chosen ? details(names) : h('div', null, trash(removed.answer, list?.full, outdate, refresh), settings())
      )
    ]
  }
}
