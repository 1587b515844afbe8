// The page for files within the dashboard. It adds sizes of folders, layouts, copies and the commands that do the same.

import { h, bytes, count, dash, lanes } from './dom.js'
import { quoted, repeat, run, same, said } from './ask.js'
import { choose } from './blocks.js'
import * as browse from './browse.js'
import { byName } from './home.js'
import { address, host, outcomeUnknown, send } from './host.js'
import { layouts } from './layouts.js'
import { lastBytes, readable } from './paths.js'

let dir = '' // of the shown directory, written for a link
let chosen = '' // of the shown file
let where, layout, locks, open
let status, names
let looking // the result of look, once its answers are shown
let refresh = () => {}

// nameBytes is lastBytes for a line of du. A path that is not UTF-8 comes in base64, beside it or in its place.
function nameBytes({ path, path_bytes: base64 = path.bytes }) {
  return (base64 ? atob(base64) : String.fromCharCode(...new TextEncoder().encode(path))).split('/').pop()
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
    return { doc, byName: new Map(doc?.entries.map(e => [nameBytes(e), e])) }
  }
)

// outdate has the sizes renewed soon. After a change by the user, that is at once.
const outdate = byUser => Object.assign(sizes, { old: true }, byUser && { due: true })

// look keeps asking how the directory or the chosen file is stored, and who holds the file. It returns the functions
// that end this.
function look() {
  where = layout = locks = open = undefined
  const file = chosen || dir
  const ask = (args, take) =>
    repeat(
      3000,
      () => run([...args, '{}', '--json'], { file }),
      a => {
        take(a)
        refresh()
      }
    )
  const stored = ask(['layout', 'get'], a => (layout = a))
  if (!chosen) return [stored]
  return [
    stored,
    ask(['where'], a => (where = a.doc?.extents ? a.doc : { wrong: a.err })),
    ask(['lock', 'list'], a => (locks = a.doc)),
    ask(['lsof'], a => (open = a.doc))
  ]
}

const sum = s => bytes(s.bytes) + (s.unlisted ? ' or more' : '')
const depth = path => (path ? path.split('/').length : 0)
const isHere = e => depth(e.path) === depth(dir) + 1
const treeOf = e => (isHere(e) ? sizes.answer?.byName?.get(lastBytes(e.path)) : undefined)
function aboutSize(e) {
  const s = e.kind === 'dir' && treeOf(e)
  return s && h('span', { title: count(s.files, 'file') }, sum(s))
}

const holder = (x, names) => `${x.program || (x.pid ? 'process ' + x.pid : 'a program')} on ${names[x.peer] ?? x.peer}`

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
      `${count(where.extents.length, 'extent')}${where.next ? ' and more' : ''}. `,
      'Blue is a good copy, amber is unreachable or being written, red is bad.'
    )
  ]
}

// aboutFile shows the copies and users of the chosen file. Home shows its blocks from now on.
function aboutFile() {
  choose(chosen)
  looking ??= look()
  return [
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

function aboutFolder(list) {
  looking ??= look()
  const all = sizes.answer?.doc
  const about = all && `${sum(all)} in ${count(all.files, 'file')}`
  const then = async () => {
    const file = dir
    const a = await run(['layout', 'get', '{}', '--json'], { file })
    if (file === dir && !chosen) layout = a
    outdate(true)
    refresh()
  }
  const peers = status?.peers ?? []
  return layouts(layout, { dir, full: list?.full, about, used: all?.used_bytes, peers, then }, refresh)
}

// nameTests returns the arguments with which find matches names as the page's search does.
function nameTests(text) {
  const isPattern = word => /[*?]/.test(word)
  const words = text.split(/\s+/)
  const whole = words.length > 1 && isPattern(text) ? ['-iname', text, '-o'] : []
  return [...whole, ...words.flatMap(w => ['-iname', isPattern(w) ? w : `*${w}*`])]
}

function aboutList({ full }, find, sort) {
  const flags = { name: '-lv', newest: '-lt', oldest: '-ltr', largest: '-lS' }[sort]
  const args = find ? ['find', full, ...nameTests(find.trim())] : ['ls', flags, '--group-directories-first', full]
  return h('p', { class: 'same' }, 'On the command line: ', h('code', null, quoted(args)))
}

const change = (method, route, options) => send(method, address(route), 409, options)

Object.assign(host, {
  writes: true,
  history: true,
  every: 5000, // sizes change while the names stay
  aboutFile,
  aboutFolder,
  aboutList,
  aboutSize,
  changed: () => outdate(true),
  sizeOf: e => (e.kind === 'dir' ? treeOf(e)?.bytes : e.size),
  onDisk: path => `${status?.self.mount ?? ''}/${readable(path)}`,
  versionOf: async () => ({ status: 200, tag: 'replace' }),
  put: (path, replace = '', options) => change('PUT', `file/${path}?${replace}`, options),
  makeFolder: (path, options) => change('POST', 'folder/' + path, options),
  move: (from, to, replace = '') =>
    change('POST', `move/${from}?to=${to.replace(/[+&;]/g, encodeURIComponent)}&${replace}`),
  remove: e => change('DELETE', `file/${e.path}${e.kind === 'dir' ? '?all' : ''}`),
  report({ command: args }, result) {
    const { errors = [], notes = [] } = result ?? {}
    const unanswered = errors.some(text => text.endsWith(outcomeUnknown))
    said(
      quoted(args.length > 12 ? args.toSpliced(10, args.length - 11, '...') : args),
      result && { code: errors.length ? 1 : 0, out: notes.join('\n'), err: errors.join('\n'), unanswered }
    )
  }
})

let changed // when the names changed last
export default {
  title: 'Files',
  docs: () => ['directory:' + dir],
  open({ path, query }, redraw) {
    refresh = redraw
    const place = browse.open(path, query, redraw)
    if (place.dir !== dir) changed = undefined
    dir = place.dir
    chosen = place.chosen
    looking = undefined
    const stops = [place.stop, repeat(500, async () => void sizes.update(), () => {})]
    return () => [...stops, ...(looking ??= [])].forEach(stop => stop())
  },
  show(seen) {
    status = seen.status
    names = seen.names ?? {}
    host.limit = status?.trash?.limit_bytes
    if (seen.directory && changed && seen.directory !== changed) {
      browse.again()
      outdate(false)
    }
    changed = seen.directory ?? changed
    return browse.show()
  }
}
