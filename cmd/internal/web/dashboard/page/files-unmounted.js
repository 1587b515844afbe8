// @ts-check
// The view Files on a peer without a mount. It lists, uploads and downloads, as dfsctl file does.

import { h, bytes, moment, none, rows, table } from './dom.js'
import { repeat, run, said, same, shell } from './ask.js'
import { choose } from './blocks.js'
import { address, send } from './host.js'
import { icon } from './parts.js'
import { confined, joined, link, readable } from './paths.js'
import { picker, target } from './upload.js'

/** @typedef {{ name: string, type: string, size: number, mtime: string }} Entry */

let dir = '' // written as in a link
/** @type {{ doc?: { entries?: Entry[] }, err?: string }} */
let listing = {}
let redraw = () => {}

/**
 * escaped writes a name for a link. In dfsctl's JSON, a byte that is not UTF-8 is a lone surrogate.
 * @param {string} name
 */
const escaped = name =>
  name.replace(/[^/]/gu, c =>
    /[\udc80-\udcff]/u.test(c) ? '%' + c.charCodeAt(0).toString(16).slice(2) : encodeURIComponent(c)
  )

async function list() {
  const file = dir
  const answer = await run(['file', 'list', '{}', '--json'], { file }).catch(err => ({ err: err.message }))
  if (file === dir) listing = answer
  redraw()
}

/** @param {{ name: string, file?: File, wrong?: string }[]} items */
async function upload(items) {
  const into = dir
  const errors = items.filter(i => i.wrong).map(i => `${i.name}: ${i.wrong}`)
  let command = 'dfsctl file put'
  for (const { name, file } of items) {
    if (!file) continue
    const path = joined(into, escaped(name))
    command = shell(['file', 'put', name, '/' + readable(path)])
    said(command, undefined)
    const answer = await send('PUT', address('whole/' + path), 409, { body: file })
    if (!answer.ok) errors.push(`${name}: ${answer.taken ? 'not stored, because the name is taken' : answer.wrong}`)
  }
  said(command, { code: errors.length ? 1 : 0, err: errors.join('\n') })
  await list()
}

/** @param {Entry} e */
function row(e) {
  const path = joined(dir, escaped(e.name))
  const isFile = e.type === 'file'
  const name = isFile
    ? h('a', { href: '#/', title: 'show its blocks', onclick: () => choose(path) }, icon('file'), e.name)
    : e.type === 'directory'
      ? h('a', { href: link(path) }, icon('dir'), e.name)
      : [icon('other'), e.name]
  return h(
    'tr',
    { 'data-key': path },
    h('td', { class: 'long' }, name),
    h('td', { class: 'n' }, isFile && bytes(e.size)),
    h('td', { class: 'n' }, moment(e.mtime)),
    h('td', { class: 'n when' }, isFile && h('a', { href: 'whole/' + path, download: true }, 'Download'))
  )
}

function entries() {
  const all = listing.doc?.entries
  if (!all && listing.err) return h('pre', { class: 'wrap bad' }, listing.err)
  if (!all?.length) return none(all, 'Nothing is here yet. Drop files, or use Upload.')
  const sorted = all.toSorted((a, b) => +(b.type === 'directory') - +(a.type === 'directory'))
  return table(['Name', '#Size', '#Modified', ''], rows('files ' + dir, sorted, row, redraw))
}

export default {
  title: 'Files',
  /**
   * @param {{ path: string }} place
   * @param {() => void} draw
   */
  open({ path }, draw) {
    dir = confined(path)
    listing = {}
    redraw = draw
    return repeat(3000, list, () => {})
  },
  show() {
    const parts = dir.split('/').filter(Boolean)
    const way = parts.map((name, n) => [' / ', h('a', { href: link(parts.slice(0, n + 1).join('/')) }, readable(name))])
    return [
      h('h1', null, h('a', { href: link('') }, 'Drive'), way),
      h(
        'div',
        { class: 'row apart lead' },
        h('p', { class: 'faint' }, 'This peer has no mount. Choose a file to see its blocks.'),
        h('button', { class: 'main', onclick: () => document.getElementById('pick')?.click() }, 'Upload'),
        picker('pick', upload, false)
      ),
      h('section', { class: 'card', ...target(upload) }, entries()),
      same('file list DIR', 'file put LOCAL PATH', 'file get PATH LOCAL', 'file remove PATH')
    ]
  }
}
