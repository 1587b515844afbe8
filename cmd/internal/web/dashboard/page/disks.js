import { h, bar, bytes, seconds } from './dom.js'

const out = d => ['missing', 'failed'].includes(d.state)

function note(d) {
  if (out(d)) {
    const left = (new Date(d.repair_at) - Date.now()) / 1000
    return h('div', { class: 'bad' }, d.problem, left > 0 && `; repair begins in ${seconds(left)}`)
  }
  if (d.state === 'removing') {
    const moved = d.moved_bytes ?? 0
    const text = `being removed: ${bytes(moved)} of ${bytes(moved + d.stored_bytes)} moved`
    return h('div', { class: 'warn' }, text, d.problem && '; ' + d.problem)
  }
  return d.shares && h('div', { class: 'warn' }, 'on the same file system as ' + d.shares)
}

// The figures of a single disk are those of its peer, which the card shows already.
const disk = (d, _, all) =>
  h(
    'div',
    { class: 'disk', 'data-key': d.id },
    h(
      'div',
      { class: 'name' },
      h('code', null, d.path),
      out(d)
        ? h('b', { class: 'bad' }, d.state)
        : all.length > 1 && h('span', { class: 'faint' }, `${bytes(d.stored_bytes)} of ${bytes(d.capacity_bytes)}`)
    ),
    all.length > 1 && !out(d) && bar(d.stored_bytes, d.capacity_bytes),
    note(d)
  )

// disksOf lists the disks of a peer for its card. doc is the output of disk list.
export function disksOf(p, doc) {
  const all = doc?.peers.find(one => one.peer === p.id)?.disks ?? []
  if (!all.length || (p.no_store && !p.stored_bytes)) {
    return p.disk_trouble && h('div', { class: 'small bad' }, p.disk_trouble)
  }
  return h('div', { class: 'disks small' }, all.map(disk))
}
