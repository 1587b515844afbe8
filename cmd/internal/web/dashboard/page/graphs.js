// Graphs of the last hour or day, from the steps that the daemon remembers.

import { h, bytes } from './dom.js'

export const speed = n => bytes(n).replace(' ', '\u00a0') + '/s'
const often = n => n.toLocaleString(undefined, { maximumFractionDigits: n < 10 ? 1 : 0 }) + '/s'
const time = (t, timeStyle = 'short') => new Date(t).toLocaleTimeString(undefined, { timeStyle })

// Least is the lowest top of a scale, so that the murmur of an idle peer does not look like work.
const kinds = [
  {
    title: 'Traffic of programs',
    unit: speed,
    least: 1e5,
    lines: { read: 'read_bytes_per_second', written: 'written_bytes_per_second' }
  },
  {
    title: 'Traffic with other peers',
    unit: speed,
    least: 1e5,
    lines: { received: 'received_bytes_per_second', sent: 'sent_bytes_per_second' }
  },
  { title: 'Operations', unit: often, least: 10, lines: { answered: 'operations_per_second' } },
  { title: 'Space', unit: bytes, least: 1e6, lines: { used: 'used_bytes' }, beside: { free: 'free_bytes' } }
]

// ceiling returns the next round number.
function ceiling(n) {
  const power = 10 ** Math.floor(Math.log10(n))
  return power * [1, 2, 3, 4, 5, 6, 8, 10].find(f => f * power >= n)
}

// runsOf divides steps where time is missing between them.
function runsOf(steps, length) {
  const runs = []
  for (const s of steps) {
    if (runs.at(-1)?.at(-1).at !== s.at - length) runs.push([])
    runs.at(-1).push(s)
  }
  return runs
}

let pointed // the share of the width at which the pointer is

function graph(kind, { from, to, length, steps, runs }, redraw) {
  const fields = Object.values(kind.lines)
  const top = ceiling(Math.max(kind.least, ...steps.flatMap(s => fields.map(f => s[f]))))
  const x = t => ((1000 * (t - from)) / (to - from)).toFixed(1)
  const y = n => (99 - (98 * n) / top).toFixed(1)
  const curve = (run, f) =>
    [[run[0].at, run[0]], ...run.map(s => [s.at + length / 2, s]), [run.at(-1).at + length, run.at(-1)]]
      .map(([t, s]) => `${x(t)},${y(s[f])}`)
      .join(' ')
  const area = (run, f) => `M${x(run[0].at)},100 ${curve(run, f)} ${x(run.at(-1).at + length)},100z`
  const ends = [from, ...runs.map(r => r.at(-1).at + length)]
  // The last step is no gap: it may have just begun.
  const gaps = ends.map((t, i) => [t, runs[i]?.[0].at ?? to - length]).filter(([a, b]) => b > a)
  const at = pointed === undefined ? undefined : from + Math.floor((pointed * (to - from)) / length) * length
  const step = at === undefined ? steps.findLast(s => s.at >= to - 2 * length) : steps.find(s => s.at === at)
  const value = field => h('b', null, step ? kind.unit(step[field]) : '-')
  const figure = (name, field, key) => h('span', null, key && h('i', { class: 'key ' + key }), name, ' ', value(field))
  const axis = [time(from), time((from + to) / 2), 'now']
  const point = share => {
    pointed = share
    redraw()
  }
  return h(
    'section',
    { class: 'card graph', 'data-key': kind.title },
    h(
      'div',
      { class: 'row apart' },
      h('h3', null, kind.title),
      h(
        'div',
        { class: 'row small figures' },
        Object.entries(kind.lines).map(([name, field], i) => figure(name, field, 'line' + i)),
        Object.entries(kind.beside ?? {}).map(([name, field]) => figure(name, field))
      )
    ),
    h(
      'div',
      { class: 'row apart small faint' },
      h('span', null, kind.unit(top).replace(/\.0(?=\s)/, '')),
      at !== undefined && h('span', null, time(at, 'medium'))
    ),
    h(
      'svg',
      {
        viewBox: '0 0 1000 100',
        preserveAspectRatio: 'none',
        role: 'img',
        'aria-label': `${kind.title} from ${time(from)} to ${time(to)}`,
        onpointermove: (event, e) => point(Math.min(0.999, Math.max(0, event.offsetX / e.clientWidth))),
        onpointerleave: () => point(undefined)
      },
      gaps.map(([a, b]) => h('rect', { class: 'gap', x: x(a), width: x(from + b - a), height: 100 })),
      h('path', { class: 'grid', d: 'M0,1H1000M0,50H1000M0,99H1000' }),
      fields.map((f, i) => [
        h('path', { class: 'area line' + i, d: runs.map(r => area(r, f)).join('') }),
        h('path', { class: 'curve line' + i, d: runs.map(r => 'M' + curve(r, f)).join('') })
      ]),
      at !== undefined && h('path', { class: 'pointer', d: `M${x(at + length / 2)},0V100` })
    ),
    h('div', { class: 'row apart small faint' }, axis.map(t => h('span', null, t)))
  )
}

// graphs shows an answer of "dfsctl activity". Span is hour or day.
export function graphs(span, doc, trouble, name, redraw) {
  const tab = (of, href) => h('a', { href, 'aria-current': of === span && 'true' }, 'Last ' + of)
  const length = doc?.step_seconds * 1000
  const steps = doc?.steps.map(s => ({ ...s, at: Date.parse(s.start) }))
  const all = doc && { from: Date.parse(doc.from), to: Date.parse(doc.to), length, steps, runs: runsOf(steps, length) }
  return h(
    'div',
    { id: 'graphs', 'data-key': 'graphs' },
    h(
      'div',
      { class: 'row apart' },
      h('h2', null, 'Activity of ', name),
      h('div', { class: 'tabs' }, tab('hour', '#/'), tab('day', '#/?last=day'))
    ),
    all
      ? [
          h('div', { class: 'halves' }, kinds.map(k => graph(k, all, redraw))),
          h('p', { class: 'small faint' }, 'Grey times have no figures: the peer slept, or had not started yet.')
        ]
      : h('p', { class: 'empty' }, trouble || 'One moment …')
  )
}
