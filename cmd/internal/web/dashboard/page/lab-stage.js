// The pictures of the lab. A scene of a simulator says what there is after a step; this file only decides where it is
// drawn.

import { h } from './dom.js'

const hues = 10 // of lab.css
const classOf = (m, more) =>
  [more, m.hue && 'hued hue' + ((m.hue - 1) % hues), m.tone && 'is-' + m.tone].filter(Boolean).join(' ')
const words = m => [m.text, m.note && h('small', null, m.note)]
const chip = m => h('span', { class: classOf(m, 'chip') }, words(m))
const wide = text => 7.4 * String(text).length // pixels, roughly

// room is the width of the pictures in pixels, as lab.css lays them out.
const room = beside => {
  const page = Math.min(innerWidth, 1170)
  return innerWidth <= 640 ? page - 52 : page - 74 - (beside && innerWidth > 992 ? 430 : 0)
}

// strip draws pieces on an axis. With ticks, it numbers their ends where there is room; the last one always.
function strip(pieces, { from, to, width, tall = 34, ticks, now, places }) {
  const place = n => places?.[n] ?? n
  const share = n => (n - from) / Math.max(1, to - from)
  const x = n => 100 * share(n) + '%'
  const box = p => {
    const pixels = width * (share(p.end) - share(p.start))
    const both = p.note && `${p.text} · ${p.note}`
    const label = [both, p.text].find(t => t && wide(t) + 2 < pixels)
    return h(
      'g',
      { class: classOf(p, 'piece') },
      h('title', null, `${both ?? p.text}: ${place(p.start)} to ${place(p.end)}`),
      h('rect', { x: x(p.start), y: 1, width: x(from + p.end - p.start), height: tall - 2 }),
      label && h('text', { x: x((p.start + p.end) / 2), y: tall / 2 + 4.5 }, label)
    )
  }
  const numbers = []
  if (ticks) {
    const last = pieces.at(-1)?.end ?? from
    let free = -Infinity
    for (const n of pieces.map(p => p.start)) {
      const [at, half] = [width * share(n), wide(place(n)) / 2]
      if (at - half < free || at + half + 3 > width * share(last) - wide(place(last)) / 2) continue
      numbers.push(n)
      free = at + half + 3
    }
    numbers.push(last)
  }
  return h(
    'svg',
    { height: tall + (ticks ? 18 : 0) },
    h('rect', { class: 'track', x: 0, y: 1, width: '100%', height: tall - 2 }),
    pieces.map(box),
    now !== undefined && h('line', { class: 'now', x1: x(now), x2: x(now), y1: -2, y2: tall + 2 }),
    numbers.map(n => h('text', { class: 'tick', x: x(n), y: tall + 14 }, place(n)))
  )
}

// strips draws named rows. Where long names would leave too little room, they stand above their rows.
function strips(about, rows, width) {
  const names = Math.min(160, Math.max(...rows.map(r => wide(r.name)))) + 12
  const above = width - names < 280
  return h(
    'div',
    { class: 'strips' + (above ? ' above' : ''), role: 'img', 'aria-label': about },
    rows.map(r => [
      h('span', { class: r.earlier && 'faint', title: r.name }, r.name),
      strip(r.pieces, { ...r, width: width - 14 - (above ? 0 : names) })
    ])
  )
}

// gantt draws the chart up to a time, on the axis of the whole run.
function gantt({ chart, places }, now, width) {
  const cpu = chart[0].pieces
  const axis = { from: cpu[0]?.start ?? now, to: cpu.at(-1)?.end ?? now, now, places }
  const rows = chart.map((l, i) => ({
    ...axis,
    name: l.name,
    pieces: l.pieces.filter(p => p.start < now).map(p => ({ ...p, end: Math.min(p.end, now) })),
    tall: i ? 22 : 42,
    ticks: !i
  }))
  return strips(`Gantt chart until ${places[now]}`, rows, width)
}

const whole = lane => ({ ...lane, from: 0, to: lane.pieces.at(-1)?.end ?? 0 })

// memories draws the memory of a step below those of the steps before.
function memories({ scenes, places }, step, width) {
  const before = scenes.slice(Math.max(0, step - 9), step).map(s => ({ ...whole(s.memory), tall: 22, earlier: true }))
  const now = { ...whole(scenes[step].memory), tall: 42, ticks: true }
  return strips('the memory after each step', [...before, now].map(row => ({ ...row, places })), width)
}

// frames draws a column for each step so far. Later columns show only their heads. Long rows are broken like text.
function frames(names, scenes, step, width) {
  const longest = Math.max(...scenes.flatMap(s => s.column.map(m => m.text.length + (m.note ?? '').length * 0.8)))
  const most = Math.max(1, Math.floor((width - 62) / Math.max(28, 8.5 * longest + 10)))
  const each = Math.ceil(scenes.length / Math.ceil(scenes.length / most))
  const block = Math.floor(step / each)
  const cell = (i, row) => {
    const m = scenes[i]?.column[row]
    if (!m) return h('td', { class: 'none' })
    if (i > step) return h('td', { class: 'later' }, row === 0 && m.text)
    return h('td', { class: classOf(m, i === step && 'current') }, words(m))
  }
  const shown = [0, 1, 2].map(k => Math.max(0, block - 2) + k).filter(b => b * each < scenes.length)
  return shown.map(b =>
    h(
      'table',
      { class: 'frames', 'aria-label': 'the frames after each reference' },
      names.map((name, row) =>
        h(
          'tr',
          null,
          h('th', null, name),
          Array.from({ length: each }, (_, k) => cell(b * each + k, row))
        )
      )
    )
  )
}

// arrow draws an edge between two shapes. bend moves its middle sideways, so that it covers no other edge of the two.
function arrow(e, a, b, bend) {
  const length = Math.hypot(b.x - a.x, b.y - a.y)
  const off = (shape, to, gap) => {
    const angle = Math.atan2(to.y - shape.y, to.x - shape.x)
    const [c, s] = [Math.cos(angle), Math.sin(angle)]
    const r = shape.box
      ? Math.min(shape.w / Math.abs(c), shape.h / Math.abs(s))
      : 1 / Math.hypot(c / shape.w, s / shape.h)
    return { x: shape.x + (r + gap) * c, y: shape.y + (r + gap) * s }
  }
  let via = { x: a.x + 2.6 * a.out.x * a.w, y: a.y + 2.6 * a.out.y * a.h } // a process that waits for itself
  let [leave, reach] = [1, -1].map(k => ({ x: via.x + 50 * k * a.out.y, y: via.y - 50 * k * a.out.x }))
  if (length > 0) {
    via = { x: (a.x + b.x) / 2 + (bend * (b.y - a.y)) / length, y: (a.y + b.y) / 2 - (bend * (b.x - a.x)) / length }
    leave = reach = via
  }
  const [p, q] = [off(a, leave, 0), off(b, reach, 2)]
  const angle = Math.atan2(q.y - reach.y, q.x - reach.x)
  const barb = k => `${q.x - 10 * Math.cos(angle + k)},${q.y - 10 * Math.sin(angle + k)}`
  const middle = k => (p[k] + 3 * leave[k] + 3 * reach[k] + q[k]) / 8
  return h(
    'g',
    { class: classOf(e, e.dashed ? 'edge dashed' : 'edge') },
    h('path', { d: `M${p.x},${p.y} C${leave.x},${leave.y} ${reach.x},${reach.y} ${q.x},${q.y}` }),
    h('polygon', { points: `${q.x},${q.y} ${barb(0.4)} ${barb(-0.4)}` }),
    e.text && h('text', { x: middle('x'), y: middle('y') + 4 }, short(e.text))
  )
}

const short = text => (text.length > 10 ? text.slice(0, 9) + '…' : text)

// graph draws nodes on a circle of at least this radius.
function graph(g, least) {
  const label = n => short(n.text) + (n.note ? ` ×${n.note}` : '')
  const half = n => Math.max(n.box ? 14 : 16, wide(label(n)) / 2 + 6)
  const widest = Math.max(...g.nodes.map(half))
  const radius = Math.max(least, (g.nodes.length * (2 * widest + 36)) / (2 * Math.PI))
  const centre = radius + widest + (g.edges.some(e => e.from === e.to) ? 40 : 6)
  const shapes = g.nodes.map((n, i) => {
    const angle = (2 * Math.PI * i) / g.nodes.length - Math.PI / 2
    const out = { x: Math.cos(angle), y: Math.sin(angle) }
    return { ...n, out, x: centre + radius * out.x, y: centre + radius * out.y, w: half(n), h: n.box ? 14 : 16 }
  })
  const pairs = Map.groupBy(g.edges, e => [e.from, e.to].sort().join())
  const arrows = [...pairs.values()].flatMap(same =>
    same.map((e, i) =>
      arrow(e, shapes[e.from], shapes[e.to], 26 * (i - (same.length - 1) / 2) * (e.from < e.to ? 1 : -1))
    )
  )
  const shape = n =>
    h(
      'g',
      { class: classOf(n, 'node') },
      h('title', null, n.text),
      h('rect', { x: n.x - n.w, y: n.y - n.h, width: 2 * n.w, height: 2 * n.h, rx: n.box ? 2 : n.h }),
      h('text', { x: n.x, y: n.y + 4.5 }, label(n))
    )
  const size = Math.round(2 * centre)
  const props = { viewBox: `0 0 ${size} ${size}`, width: size, role: 'img', 'aria-label': g.name }
  return h(
    'figure',
    null,
    h('svg', props, arrows, shapes.map(shape)),
    h('figcaption', null, g.name, g.nodes.some(n => n.box) && h('small', null, 'solid: is held by; dashed: wants'))
  )
}

const queues = all =>
  h(
    'dl',
    { class: 'queues' },
    all.map(q => [h('dt', null, q.name), h('dd', null, q.items.length ? q.items.map(chip) : h('i', null, '–'))])
  )

const grid = g =>
  h(
    'div',
    { class: 'scroll' },
    h(
      'table',
      { class: 'matrix' },
      h(
        'tr',
        null,
        g.heads.map(t => h('th', null, t))
      ),
      g.rows.map(row =>
        h(
          'tr',
          null,
          row.map(m => h('td', null, m.hue ? chip(m) : h('span', { class: classOf(m) }, words(m))))
        )
      )
    )
  )

// picture draws one step of a film. beside says whether the problem's table stands next to it.
export function picture(film, step, beside) {
  const s = film.scenes[step]
  const width = room(beside)
  const graphs = s.graphs?.map(g => graph(g, s.graphs.length > 1 ? 100 : Math.min(160, width / 2 - 30)))
  return h(
    'div',
    { class: 'scene' },
    h('p', { class: classOf(s, 'event'), 'aria-live': 'polite' }, s.text),
    film.chart && gantt(film, s.time, width),
    s.memory && memories(film, step, width),
    s.column && frames(film.rows, film.scenes, step, width),
    s.graphs && h('div', { class: 'graphs' }, graphs),
    s.lanes &&
      strips(
        'who holds the units of each resource',
        s.lanes.map(l => ({ ...whole(l), tall: 26 })),
        width
      ),
    s.queues && queues(s.queues),
    s.grid && grid(s.grid),
    s.figures && h('p', { class: 'small faint' }, s.figures)
  )
}
