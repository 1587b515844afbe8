// Files as they were: the trash of a directory, and the versions of a file in snapshots.

import { h, bytes, clock, count, moment, rows, table } from './dom.js'
import { does, run, same } from './ask.js'

// linkOf writes a path of a document as in a link. One that is not UTF-8 comes in base64, beside it or in its place.
export function linkOf(path, base64 = path.bytes) {
  const all = base64 ? [...atob(base64)].map(c => c.charCodeAt(0)) : [...new TextEncoder().encode(path)]
  const one = b => (b === 47 ? '/' : '%' + b.toString(16).padStart(2, '0'))
  return all.map(one).join('').replace(/^\//, '')
}

// askTrash asks for the newest entries below a directory. One large removal can fill that list, so the entries of the
// directory itself are then added.
export async function askTrash(dir) {
  const ask = (...more) => run(['trash', 'list', '{}', '--limit', '2000', '--json', ...more], { file: dir })
  const all = await ask()
  if (!all.doc?.more) return all
  const known = new Set(all.doc.entries.map(e => e.id))
  const own = (await ask('--shallow')).doc?.entries ?? []
  all.doc.entries.push(...own.filter(e => !known.has(e.id)))
  return all
}

// removals leaves out the entries that were in a removed directory, and adds their sizes to it.
function removals(entries) {
  const tops = []
  const topOf = new Map()
  for (const e of entries) {
    const file = linkOf(e.path, e.path_bytes)
    let top = topOf.get(file.slice(0, Math.max(0, file.lastIndexOf('/'))))
    if (!top) tops.push((top = { ...e, file, bytes: 0 }))
    if (e.type === 'directory') topOf.set(file, top)
    else top.bytes += e.size
  }
  return tops
}

const partOfUpload = /\/\.upload-[A-Z2-7]{26}$/ // the name that a file has while this page sends it

// exit codes
const incomplete = 6
const conflict = 7

async function restore(e, options) {
  const args = ['trash', 'restore', '{}', '--id', e.id]
  let answer = await does(args, options)
  const sure = 'Its name is taken. Restore it under another name?'
  if (answer.code === conflict) answer = await does([...args, '--to', '{}.restored-' + e.id], { ...options, sure })
  if (answer?.code === incomplete) options.then(answer)
}

// trash shows an answer of askTrash. Full is the path of the directory for people; then is called after a restore.
export function trash(answer, full, then, redraw) {
  const doc = answer?.doc
  const below = e => e.path.slice(doc.path.length).replace(/^\//, '')
  const shown = removals(doc?.entries.filter(e => below(e) && !partOfUpload.test(e.path)) ?? [])
  const row = e =>
    h(
      'tr',
      { 'data-key': e.id },
      h('td', { class: 'long' }, below(e), e.type === 'directory' && '/'),
      h('td', { class: 'n' }, e.type === 'directory' && doc.more ? '' : bytes(e.bytes)),
      h('td', { class: 'when' }, moment(e.removed)),
      h(
        'td',
        { class: 'n' },
        h(
          'button',
          {
            class: 'small',
            title: 'kept until ' + clock(e.expires),
            'aria-label': 'restore ' + below(e),
            onclick: () => restore(e, { file: e.file, full: `${full}/${below(e)}`, then })
          },
          'Restore'
        )
      )
    )
  return h(
    'section',
    { class: 'card', 'data-key': 'trash', id: 'trash' },
    h('h2', null, 'Trash'),
    !doc && h('p', { class: 'faint' }, answer?.err || '…'),
    doc?.keep === 'off' && h('p', { class: 'warn' }, 'The trash is off here. The layout trash=7d turns it on.'),
    doc && !shown.length && h('p', { class: 'faint' }, 'It has nothing from this directory.'),
    shown.length > 0 && table(['Name', '#Size', 'Removed', ''], rows('trash', shown, row, redraw)),
    doc?.more &&
      h('p', { class: 'small faint' }, `${count(doc.total, 'entry', 'entries')} in all; folders show older ones.`),
    same('trash list DIR', 'trash restore PATH')
  )
}

export const askVersions = file => run(['snapshot', 'list', '{}', '--json'], { file })

// versions shows an answer of askVersions. The options are those of does.
export function versions(answer, name, options, redraw) {
  const doc = answer?.doc
  const row = v =>
    h(
      'tr',
      { 'data-key': v.snapshot.id },
      h(
        'td',
        null,
        h('a', { href: 'file/' + linkOf(v.at), download: name, title: 'download' }, clock(v.mtime)),
        h('div', { class: 'small faint long' }, v.snapshot.name)
      ),
      h('td', { class: 'n' }, bytes(v.size)),
      h(
        'td',
        { class: 'n' },
        h(
          'button',
          {
            class: 'small',
            title: 'the present version is kept beside it',
            'aria-label': 'restore the version in ' + v.snapshot.name,
            onclick: () => does(['snapshot', 'restore', '{}', v.snapshot.id], options)
          },
          'Restore'
        )
      )
    )
  const nothing = () => (doc.snapshots.length ? 'Its snapshots have no other version.' : 'It is in no snapshot.')
  return h(
    'div',
    { 'data-key': 'versions', id: 'versions' },
    h('h3', null, 'Earlier versions'),
    !doc && h('p', { class: 'small faint' }, answer?.err || '…'),
    doc?.versions.length === 0 && h('p', { class: 'small faint' }, nothing()),
    doc?.versions.length > 0 &&
      table(['Written', '#Size', ''], rows('versions', doc.versions.toReversed(), row, redraw))
  )
}
