// @ts-check
// The form that stores a dropped file in a new private folder, with a policy, copies and a unit.

import { h, bar, bytes, count } from './dom.js'
import { address, send } from './host.js'
import { icon } from './parts.js'
import { picker, target } from './upload.js'

/**
 * @typedef {{ storing: number, copies: number, dropped: (file: string) => void, redraw: () => void }} Drive
 * @typedef {{ name: string, file?: File }} Item
 */

const mostExtents = 4096 // the server refuses more
const wellSeen = 256 // extents
const mostCopies = 16
const largestUnit = 4 << 20
const units = [512, 4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20, largestUnit]

/** @type {Record<string, string>} */
const policies = {
  'least-stored': 'Extents go to the peers with the least data.',
  balanced: 'Extents go to fast peers with free space.',
  'lowest-latency': 'Extents go to the fastest peers.',
  'local-first': 'This peer gets the first copy.'
}

/** @type {Record<string, string>} An empty choice follows the drive or the file. */
const picked = { policy: 'least-stored', copies: '', unit: '' }

/** @type {File | undefined} */
let file
/** @type {{ sent: number, abort: AbortController } | undefined} */
let upload
let storedAs = '' // the query with which file was stored
let wrong = ''

/** @param {number} unit */
const extentsAt = unit => Math.ceil((file?.size ?? 0) / unit)
/** @param {number} most extents */
const unitsFor = most => units.filter(u => u === largestUnit || extentsAt(u) <= most)

/** @param {number} unit */
function unitName(unit) {
  const name = unit >> 20 ? `${unit >> 20} MiB` : unit >> 10 ? `${unit >> 10} KiB` : `${unit} bytes`
  return file ? `${name} · ${count(extentsAt(unit), 'extent')}` : name
}

/** @param {Drive} drive */
const copiesIn = drive => picked.copies || String(Math.max(1, Math.min(drive.copies, drive.storing)))
/** @param {Drive} drive */
const queryFor = drive =>
  `policy=${picked.policy}&copies=${copiesIn(drive)}&unit=${picked.unit || unitsFor(wellSeen)[0]}`

/**
 * @param {Drive} drive
 * @param {File} body
 */
async function store(drive, body) {
  if (upload) return
  file = body
  if (picked.unit) picked.unit = String(Math.max(+picked.unit, unitsFor(mostExtents)[0]))
  const query = queryFor(drive)
  const mine = (upload = { sent: 0, abort: new AbortController() })
  const { signal } = mine.abort
  const progress = (/** @type {number} */ sent) => {
    mine.sent = sent
    drive.redraw()
  }
  wrong = storedAs = ''
  drive.redraw()
  const url = address(`drop/${encodeURIComponent(body.name)}?${query}`)
  const answer = await send('POST', url, 409, { body, progress, signal })
  upload = undefined
  if (answer.ok) {
    storedAs = query
    drive.dropped(answer.header('Drive-Path'))
  } else if (!signal.aborted) wrong = answer.wrong
  drive.redraw()
}

/** @param {Drive} drive */
const taker = drive => (/** @type {Item[]} */ items) => {
  if (!upload && items.length === 1 && items[0].file) return store(drive, items[0].file)
  wrong = 'That was not stored. Drop one file at a time, and no folder.'
  drive.redraw()
}

/** @param {Drive} drive */
export const dropTarget = drive => target(taker(drive))

const sample = () => new File(Array.from({ length: 12345 }, (_, n) => n + 1 + '\n'), 'numbers.txt')

/** @param {Drive} drive */
function zone(drive) {
  if (upload && file) {
    const { sent, abort } = upload
    return [
      h('b', null, file.name),
      bar(0.9 * sent, file.size), // the rest is the sync
      h('span', { class: 'small faint' }, `${bytes(sent)} of ${bytes(file.size)}`),
      h('button', { class: 'small', onclick: () => abort.abort() }, 'Cancel')
    ]
  }
  return [
    icon('upload'),
    h('b', null, 'Drop a file here'),
    h(
      'div',
      { class: 'row' },
      h('button', { class: 'small', onclick: () => document.getElementById('pick-drop')?.click() }, 'Browse'),
      h('button', { class: 'small', onclick: () => store(drive, sample()) }, 'Try a sample')
    )
  ]
}

/** @param {Drive} drive */
export function dropForm(drive) {
  /**
   * @param {string} label
   * @param {string[][]} options each a value, and its text if that differs
   * @param {string} chosen
   */
  const list = (label, options, chosen) => {
    const name = label.toLowerCase()
    const onchange = (/** @type {Event} */ _, /** @type {HTMLSelectElement} */ e) => {
      picked[name] = e.value
      drive.redraw()
    }
    const all = options.map(([value, text = value]) =>
      h('option', { value, selected: value === chosen, 'data-key': value }, text)
    )
    return h('label', null, label, h('select', { name, onchange }, all))
  }
  const copies = Array.from({ length: Math.min(drive.storing || 1, mostCopies) }, (_, n) => [String(n + 1)])
  const sizes = unitsFor(mostExtents).map(u => [String(u), unitName(u)])
  const differs = file && !upload && storedAs !== queryFor(drive)
  return h(
    'div',
    { class: 'drop-form' },
    h('div', { class: 'zone' }, zone(drive)),
    picker('pick-drop', taker(drive), false),
    list('Policy', Object.keys(policies).map(p => [p]), picked.policy),
    list('Copies', copies, copiesIn(drive)),
    list('Unit', [['', 'to suit the file'], ...sizes], picked.unit),
    differs && h('button', { class: 'main', onclick: () => file && store(drive, file) }, 'Store it again'),
    wrong && h('p', { class: 'small bad long', role: 'alert' }, wrong),
    h('p', { class: 'small faint' }, policies[picked.policy], ' Each drop gets a new private folder.')
  )
}
