// @ts-check
// The peers on the first screen, each with its blocks of the file that was last dropped or chosen.
// Until then, that is the sample of dfsd dev, if there is one.

import { h, bytes, count } from './dom.js'
import { line, repeat, run, server, shell } from './ask.js'
import { answers, canSpare, colourOf, gone, grid, lacking } from './block-map.js'
import { dropForm, dropTarget } from './drop.js'
import { last, readable } from './paths.js'

/** @typedef {import('./block-map.js').Peer} Peer */

/**
 * @typedef {object} Status
 * @property {{ mount: string, ready: boolean }} self
 * @property {{ copies: number, health: string, unreadable?: unknown }} cluster
 */

// For a map, the peers read every copy. So a larger file gets one only on request.
const large = { bytes: 256e6, extents: 8192 }
const renewAfter = 5000 // ms

/**
 * @typedef {object} Shown
 * @property {string} file written as in a link
 * @property {{ ino: number, written: number, size: number, extents: number }} [stat]
 * @property {import('./block-map.js').Where} [where]
 * @property {string} [wrong]
 * @property {string} [askedIn] the states of the file and the peers at the last question
 * @property {number} [changedAt] when those states last changed
 * @property {number} [renewAt]
 * @property {boolean} [asking]
 * @property {number} [marked]
 */

/** @type {Shown} */
let shown = { file: localStorage.getItem('blocks') ?? '' }
/** @type {Peer[]} */
let peers = []
let redraw = () => {}

/** @param {string} file */
export function choose(file) {
  if (file === shown.file) return
  shown = { file }
  localStorage.setItem('blocks', file)
}

/** @param {Shown} it */
const isLarge = ({ stat }) => !!stat && (stat.size > large.bytes || stat.extents > large.extents)

/**
 * @param {string} command
 * @param {Shown} it
 */
const ask = (command, { file }) => run([command, '{}', '--json'], { file }).catch(err => ({ err: err.message }))

/** @param {Shown} it */
async function askPeers(it) {
  const began = Date.now()
  it.asking = true
  redraw()
  const { doc, err } = await ask('where', it)
  it.asking = false
  it.where = doc?.extents && doc
  it.wrong = it.where ? undefined : err
  it.renewAt = Date.now() + Math.max(renewAfter, 5 * (Date.now() - began), began - (it.changedAt ?? began))
  redraw()
}

// update renews the map if the file or a peer has changed. Otherwise the pauses double, so that the disks can rest.
async function update() {
  if (!shown.file && server.sample) shown = { file: server.sample }
  const it = shown
  if (!it.file) return
  const { code, doc, err } = await ask('stat', it)
  const removed = code === 3 && !err.includes('no daemon')
  if (removed && it.file === server.sample) server.sample = undefined
  if (removed && it === shown) return choose('')
  if (!doc?.ino) return void Object.assign(it, { wrong: err, stat: undefined, askedIn: undefined })
  const rewritten = doc.ino !== it.stat?.ino || doc.written !== it.stat?.written
  it.stat = doc
  if (isLarge(it) && rewritten) it.where = it.wrong = undefined
  const now = [doc.ino, doc.written, ...peers.map(p => [p.state, p.repair_done])].join()
  if (isLarge(it) || it.asking || (now === it.askedIn && Date.now() < (it.renewAt ?? 0))) return
  if (now !== it.askedIn) it.changedAt = Date.now()
  it.askedIn = now
  await askPeers(it)
}

/**
 * watchBlocks keeps the map up to date, and returns a function that ends this.
 * @param {() => void} draw
 */
export function watchBlocks(draw) {
  redraw = draw
  return repeat(1000, update, draw)
}

/** @param {string} file */
function dropped(file) {
  choose(file)
  update()
}

function heading() {
  const { file, stat, where, asking } = shown
  const onclick = () => askPeers(shown)
  return h(
    'div',
    { class: 'row apart heading' },
    h(
      'div',
      null,
      h('h2', { class: 'long' }, file ? 'The blocks of ' + readable(last(file)) : 'Peers and their blocks'),
      h(
        'span',
        { class: 'small faint' },
        !file && ['Drop a file, or ', h('a', { href: '#/files/' }, 'choose one of the drive'), ', to see where it is.'],
        stat && bytes(stat.size),
        where && ` in ${count(where.extents.length, 'extent')} · ${where.layout.text.replaceAll(',', ' · ')}`
      )
    ),
    h(
      'div',
      { class: 'row' },
      isLarge(shown) && h('button', { onclick, disabled: asking }, 'Read all copies'),
      file && h('a', { class: 'button main', href: 'whole/' + file, download: true }, 'Download')
    )
  )
}

/**
 * command shows how to stop or start a peer of dfsd dev. The server does not list its own peer.
 * @param {Peer} p
 */
function command(p) {
  const { where, wrong } = shown
  const dev = server.dev_peers?.[p.name]
  if (!dev) return undefined
  if (gone(p)) return h('div', { class: 'try start' }, 'Start it', line(dev.start))
  const spare = where && !wrong && answers(p, where) && canSpare(p, peers, where)
  return spare && h('div', { class: 'try stop' }, 'Stop it', line(dev.stop))
}

/**
 * @param {Status} status
 * @returns {[string, string]} a class, and a sentence about the file or the piece under the pointer
 */
function verdict({ self, cluster }) {
  const { where, wrong, marked = -1, asking } = shown
  // The map is then from before the failure, because no question about the file gets an answer.
  if (!self.ready || (cluster.health === 'unavailable' && !cluster.unreadable)) {
    return ['bad', 'The drive is unavailable here, so the file cannot be checked now.']
  }
  if (wrong) return ['bad', wrong]
  if (!where) return ['faint', isLarge(shown) && !asking ? 'A large file is mapped on request.' : 'Asking the peers …']
  const piece = where.extents[marked]
  if (piece) {
    const names = peers.filter(p => colourOf(piece, p) !== 'free').map(p => p.name)
    return ['', `${count(piece.blocks, 'block')} from byte ${piece.offset.toLocaleString()}, on ${names.join(', ')}`]
  }
  if (!where.extents.length) return ['faint', 'This file has no blocks.']
  const lost = lacking(where, peers)
  if (lost) return ['bad', `${count(lost, 'extent')} cannot be read now.`]
  const [bad, away] = ['broken', 'amber'].map(colour =>
    peers.filter(p => where.extents.some(e => colourOf(e, p) === colour)).map(p => p.name).join(', ')
  )
  if (bad) return ['warn', `The file is whole, but copies on ${bad} are bad or missing.`]
  if (away) return ['good', `The file is still whole without ${away}.`]
  return ['good', 'Every extent was read and checked.']
}

const legend = { held: 'good copy', amber: 'unreachable', broken: 'bad or missing' }

/** @param {Status} status */
function foot(status) {
  const [colour, text] = verdict(status)
  const keys = Object.entries(legend).map(([kind, name]) => h('span', null, h('i', { class: kind }), name))
  const same = shell(['where', `${status.self.mount}/${readable(shown.file)}`])
  return [
    h(
      'div',
      { class: 'row apart foot' },
      h('p', { class: 'long ' + colour }, text),
      h('div', { class: 'row small faint legend' }, keys)
    ),
    h('p', { class: 'same' }, 'On the command line: ', h('code', null, same))
  ]
}

const noFile = Array(126).fill({ replicas: [] })

/**
 * blocks shows the peers, the map, and the form for a drop.
 * @param {Status} status
 * @param {Peer[]} sorted
 * @param {(p: Peer) => Element} card
 */
export function blocks(status, sorted, card) {
  peers = sorted
  const extents = shown.where?.extents.length ? shown.where.extents : noFile
  const mark = (/** @type {number | undefined} */ piece) => {
    if (!shown.where || piece === shown.marked) return
    shown.marked = piece
    redraw()
  }
  const rows = peers.map(p =>
    h(
      'div',
      { class: 'holder', 'data-key': p.name },
      card(p),
      h('div', null, grid(extents, p, shown.marked, mark), command(p))
    )
  )
  const storing = peers.filter(p => !p.no_store && p.state !== 'lost').length
  const drive = { storing, copies: status.cluster.copies, dropped, redraw }
  return h(
    'section',
    { class: 'card', id: 'blocks', ...dropTarget(drive) },
    h('div', null, heading(), h('div', { class: 'holders' }, rows), shown.file && foot(status)),
    dropForm(drive)
  )
}
