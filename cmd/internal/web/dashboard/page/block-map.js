// @ts-check
// The map of a file: a grid for each peer, with a cell for each piece. A piece has the same place in all grids.

import { h } from './dom.js'

/**
 * @typedef {{
 *   id: string, name: string, state: string, voter: boolean, no_store: boolean, away?: true, repair_done?: true
 * }} Peer
 * @typedef {{ peer: string, state: string }} Replica
 * @typedef {{ offset: number, blocks: number, replicas: Replica[], data?: number }} Extent
 * @typedef {{ size: number, extents: Extent[], layout: { text: string } }} Where
 */

/**
 * gone reports whether a peer is away or is being removed. A peer that drains keeps that state while it is away.
 * @param {Peer} p
 */
export const gone = p => p.away || ['dead', 'lost'].includes(p.state)

/** @type {Record<string, string>} */
const colours = { ok: 'held', writing: 'held', unreachable: 'amber' }

/**
 * colourOf returns the class of a cell. The state of the peer may be newer than the map.
 * @param {Extent} e
 * @param {Peer} p
 */
export function colourOf(e, p) {
  const r = e.replicas.find(r => r.peer === p.id)
  if (!r) return 'free'
  return gone(p) ? 'amber' : (colours[r.state] ?? 'broken')
}

/**
 * lacking counts the pieces that these peers alone cannot deliver.
 * @param {Where} where
 * @param {Peer[]} peers
 */
export const lacking = (where, peers) =>
  where.extents.filter(e => peers.filter(p => colourOf(e, p) === 'held').length < (e.data ?? 1)).length

/**
 * canSpare reports whether the majority and the file outlast the stop of a peer.
 * @param {Peer} peer
 * @param {Peer[]} peers
 * @param {Where} where
 */
export function canSpare(peer, peers, where) {
  const rest = peers.filter(p => p !== peer && answers(p, where))
  return 2 * rest.filter(p => p.voter).length > peers.filter(p => p.voter).length && !lacking(where, rest)
}

/**
 * @param {Peer} p
 * @param {Where} where
 */
export const answers = (p, where) => p.state === 'alive' && !where.extents.some(e => colourOf(e, p) === 'amber')

const aspect = 14 // of a grid, roughly

/**
 * grid draws the pieces of one peer. All cells of a colour are one path, because there may be thousands.
 * @param {Extent[]} extents
 * @param {Peer} peer
 * @param {number | undefined} marked the piece under the pointer
 * @param {(piece?: number) => void} mark
 */
export function grid(extents, peer, marked, mark) {
  const rows = Math.max(1, Math.round(Math.sqrt(extents.length / aspect)))
  const columns = Math.max(aspect, Math.ceil(extents.length / rows))
  const cell = (/** @type {number} */ n) => `M${n % columns}.2 ${Math.floor(n / columns)}.2h.6v.6h-.6z`
  /** @type {Record<string, number[]>} */
  const pieces = {}
  extents.forEach((e, n) => (pieces[colourOf(e, peer)] ??= []).push(n))
  const onpointermove = (/** @type {PointerEvent} */ event, /** @type {Element} */ svg) => {
    const box = svg.getBoundingClientRect()
    const side = box.width / columns
    mark(Math.floor((event.clientY - box.top) / side) * columns + Math.floor((event.clientX - box.left) / side))
  }
  const about = `${peer.name} has ${extents.length - (pieces.free?.length ?? 0)} of ${extents.length} extents`
  return h(
    'svg',
    {
      class: 'cells',
      viewBox: `0 0 ${columns} ${rows}`,
      role: 'img',
      'aria-label': about,
      onpointermove,
      onpointerleave: () => mark()
    },
    Object.entries(pieces).map(([colour, all]) => h('path', { class: colour, d: all.map(cell).join('') })),
    marked !== undefined && extents[marked] && h('path', { class: 'marked', d: cell(marked) })
  )
}
