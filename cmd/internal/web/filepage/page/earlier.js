// Files as they were: the trash of a folder, its snapshots, and the versions of a file.

import { h, bytes, clock, count, moment, rows, table } from './dom.js'
import { confirmed } from './busy.js'
import { address, get, host } from './host.js'
import { dialog, question, sign } from './parts.js'
import { joined, last, link, parent, readable } from './paths.js'
import { selectBox, selectionBar } from './trash-selection.js'

// restore asks for a restore and reports it. If the name is taken, it returns the server's words.
async function restore(route, path, command, then, mayBeTaken) {
  const deed = { doing: 'Restoring ' + readable(last(path)), command: ['dfsctl', ...command] }
  host.report(deed)
  try {
    const { notes, incomplete } = await get(route, { method: 'POST' })
    host.report(deed, incomplete ? { errors: notes } : { notes })
    await then()
  } catch (err) {
    const taken = mayBeTaken && err.status === 409
    host.report(deed, { errors: [err.message], asks: taken })
    await then() // the entry may be gone, or the reply was lost; the lists show what has happened
    return taken && err.message
  }
}

// restoreById offers another name if the file's own cannot be used. why replaces the server's words for that.
async function restoreById(kind, verb, { path, id }, then, why) {
  const route = byId(kind, path, id)
  const command = [...verb, host.onDisk(path), '--id', id]
  const refusal = await restore(route, path, command, then, true)
  if (!refusal) return
  const as = readable(last(path)).replace(/(\.\w{1,5})?$/, end => `.restored-${id}${end}`) // it still opens
  if (!confirmed(`${why ?? refusal}\nRestore it as ${as}?`)) return
  const to = host.onDisk(joined(parent(path), encodeURIComponent(as)))
  await restore(`${route}&as=${encodeURIComponent(as)}`, path, [...command, '--to', to], then)
}

const byId = (kind, path, id) => `${kind}/${path}?id=${encodeURIComponent(id)}`
const fromTrash = (e, then) => restoreById('trash', ['trash', 'restore'], e, then, 'Its name is taken.')

const inSnapshot = (path, v) => `earlier/${path}?snapshot=${encodeURIComponent(v.snapshot)}`
const fromSnapshot = (path, v, then) =>
  restore(inSnapshot(path, v), path, ['snapshot', 'restore', host.onDisk(path), v.snapshot], then)

const faint = text => h('p', { class: 'small faint' }, text)
const button = (label, about, onclick) =>
  h('button', { type: 'button', class: 'small', 'aria-label': `${label} ${about}`, onclick }, label)
const row = (key, name, about, action, box) =>
  h(
    'tr',
    { 'data-key': key },
    box && h('td', { class: 'select' }, box),
    h('td', { class: 'long' }, name, h('div', { class: 'small faint' }, about)),
    h('td', { class: 'n' }, action)
  )

// byWhom names the user and the peer of a removal, if the server shows them. The server's password stands for no user.
function byWhom(by) {
  if (!by?.peer) return ''
  const user = by.user ?? by.uid ?? ''
  return `${user === '' ? '' : ' by ' + user} on ${by.peer}`
}

let everything = false // the trash also lists temporary files and older versions
export const trashRoute = dir => `trash/${dir}${everything ? '' : '?brief'}`

// hidden says what the list of the trash leaves out, and has the switch for that.
function hidden(doc, then) {
  const counts = [
    doc.hidden_temporary > 0 && count(doc.hidden_temporary, 'temporary file'),
    doc.hidden_versions > 0 && count(doc.hidden_versions, 'older version')
  ].filter(Boolean)
  const turn = () => {
    everything = !everything
    then()
  }
  if (!everything && counts.length === 0) return
  return h(
    'p',
    { class: 'heading' },
    h('span', { class: 'small faint' }, everything ? 'Nothing is hidden.' : `Hidden: ${counts.join(' and ')}.`),
    button(everything ? 'Show less' : 'Show all', 'of the trash', turn)
  )
}

// trash shows an answer of that route. then asks for it again.
export function trash({ doc, err, route }, then, redraw) {
  const one = e =>
    row(
      e.id,
      [e.name, e.dir && '/'],
      [
        !(e.dir && doc.more) && bytes(e.size) + ', ',
        [e.versions ? 'replaced ' : 'deleted ', moment(e.removed), byWhom(e.by), ', kept until ', moment(e.expires)],
        e.versions > 1 && [', newest of ', h('a', { href: link(e.path) + '?file' }, count(e.versions, 'version'))]
      ],
      button('Restore', e.name, () => fromTrash(e, then)),
      selectBox(e, redraw)
    )
  return h(
    'div',
    { id: 'trash', 'data-key': 'trash' },
    h('h3', null, 'Trash'),
    !doc && faint(err || '…'),
    doc?.keep === 'off' && h('p', { class: 'warn' }, 'The trash is off here. dfsctl trash keep DIR 7d turns it on.'),
    doc?.entries.length === 0 && !doc.hidden_temporary && faint('No deleted files from this folder.'),
    doc && hidden(doc, then),
    selectionBar(route, doc?.entries ?? [], then, redraw),
    doc?.entries.length > 0 && table(null, rows('trash', doc.entries, one, redraw)),
    doc?.more && faint(`Only the newest of ${count(doc.total, 'item')} are listed. Open a subfolder for older ones.`)
  )
}

// explore shows a folder as it is in a snapshot.
function explore(top, v, then) {
  let dir, list, wrong
  const enter = async (to, further = '') => {
    if (!further) [dir, list, wrong] = [to]
    redraw()
    const more = await get(`${inSnapshot(to, v)}&${further}`).catch(err => ({ entries: [], wrong: err.message }))
    if (dir !== to) return
    list = { ...more, entries: [...(further ? list.entries : []), ...more.entries] }
    wrong = more.wrong
    redraw()
  }
  const way = (name, ...to) => h('button', { type: 'button', class: 'way', onclick: () => enter(...to) }, name)
  const one = e => {
    const path = joined(dir, e.path)
    const back = () => {
      if (e.dir && !confirmed(`Restore ${e.name} from this snapshot? Its current files move to another folder.`)) return
      close()
      fromSnapshot(path, v, then)
    }
    const name = e.dir ? way(e.name, path) : h('a', { href: address(inSnapshot(path, v)), download: '' }, e.name)
    const about = !e.dir && [bytes(e.size), ', ', moment(e.time)]
    return row(path, [sign(e), name], about, button('Restore', e.name, back))
  }
  const { redraw, close } = dialog(buttons => [
    question(readable(last(dir ?? top)) || host.title, ' on ', clock(v.time)),
    dir !== top && h('p', null, way('‹ Back', parent(dir ?? ''))),
    list?.entries.length ? table(null, list.entries.map(one)) : faint(wrong || (list ? 'It was empty.' : '…')),
    list?.more && way('Show more', dir, list.more),
    faint('Restoring overwrites nothing: the current version is kept under another name.'),
    buttons()
  ])
  enter(top)
}

// snapshots shows an answer of the route versions for a folder.
export function snapshots({ doc, err }, dir, then, redraw) {
  const one = v => row(v.snapshot, clock(v.time), v.name, button('Look inside', v.name, () => explore(dir, v, then)))
  return h(
    'div',
    { id: 'snapshots', 'data-key': 'snapshots' },
    h('h3', null, 'Snapshots'),
    doc?.versions.length
      ? table(null, rows('snapshots', doc.versions, one, redraw))
      : faint(err || (doc ? 'This folder is in no snapshot.' : '…'))
  )
}

// versions shows an answer of the route saves.
export function versions({ doc, err }, path, then, redraw) {
  const one = ({ id, saved, mtime = saved, size, snapshot, expires, by }) => {
    const which = snapshot ? 'the version in ' + snapshot : 'the version of ' + clock(mtime)
    const download = { href: address(byId('save', path, id)), download: '', 'aria-label': 'Download ' + which }
    const kept = snapshot ? ', in ' + snapshot : [', kept until ', moment(expires)]
    const about = [bytes(size), by?.peer ? ', replaced' + byWhom(by) : '', kept]
    return row(id, clock(mtime), about, [
      h('a', { class: 'button small', ...download }, 'Download'),
      ' ',
      button('Restore', which, () => restoreById('save', ['restore'], { path, id }, then))
    ])
  }
  return h(
    'div',
    { id: 'versions', 'data-key': 'versions' },
    h('h3', null, 'Earlier versions'),
    doc?.versions.length
      ? table(null, rows('versions', doc.versions, one, redraw, doc.total - doc.versions.length))
      : faint(err || (doc ? 'The trash and the snapshots have none.' : '…'))
  )
}
