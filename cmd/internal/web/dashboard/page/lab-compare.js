// Several algorithms side by side in the lab.

import { h, lanes, seconds, table } from './dom.js'

const mostSlices = 1000 // of one discipline

// timeline draws what runs when, a row for each discipline. Wide slices have the name of their process.
function timeline(list, cpus, time) {
  const drawn = list.filter(d => d.gantt.length <= mostSlices)
  const left = list.filter(d => !drawn.includes(d)).map(d => d.discipline)
  const end = Math.max(0, ...drawn.flatMap(d => d.gantt.map(g => g.end)))
  const ids = new Map(list[0].processes.map((p, i) => [p.id, i]))
  const slice = g => ({
    ...g,
    level: g.cpu,
    label: g.id,
    fill: ids.has(g.id) ? `hsl(${(ids.get(g.id) * 67) % 360} 55% 68%)` : 'var(--edge)',
    title: `${g.id}: ${time(g.start, 0)} to ${time(g.end, 0)}`
  })
  const rows = drawn.map(d => ({ name: d.discipline, slices: d.gantt.map(slice) }))
  return [
    end > 0 && lanes('what runs when under each discipline', rows, end, { levels: cpus, scale: time(end, 0) }),
    left.length > 0 && h('p', { class: 'small faint' }, `Too many slices to draw: ${left.join(', ')}.`)
  ]
}

export const times = ['waiting', 'turnaround', 'response']

// compared draws the results of disciplines. In the replay of a cluster's real tasks, ticks are milliseconds.
export function compared(list, cpus, real) {
  const time = (ticks, digits) => (real ? seconds(ticks / 1000) : digits ? ticks.toFixed(digits) : String(ticks))
  const waits = list.map(d => d.mean.waiting)
  const best = Math.max(...waits) > Math.min(...waits) && Math.min(...waits) // if it matters
  return [
    table(
      ['Discipline', '#Waiting', '#Turnaround', '#Response', '#Switches'],
      list.map(d =>
        h(
          'tr',
          { class: d.mean.waiting === best && 'here' },
          h('td', null, d.discipline),
          times.map(k => h('td', { class: 'n' }, time(d.mean[k], 2))),
          h('td', { class: 'n' }, d.switches)
        )
      )
    ),
    h('p', { class: 'small faint' }, 'The times are means. The least waiting is marked.'),
    timeline(list, cpus ?? 1, time)
  ]
}

export const rivals = (kind, rows) =>
  h(
    'section',
    { class: 'card' },
    h('h2', null, 'Side by side'),
    kind === 'mem'
      ? table(
          ['Fit', '#Failed', '#Holes', '#Largest hole', '#External'],
          rows.map(([v, r]) =>
            h(
              'tr',
              null,
              h('td', null, v),
              h('td', { class: 'n' }, r.failed),
              h('td', { class: 'n' }, r.fragmentation.holes),
              h('td', { class: 'n' }, r.lab.largest_hole),
              h('td', { class: 'n' }, (100 * r.fragmentation.external).toFixed(1) + ' %')
            )
          )
        )
      : table(
          ['Policy', '#Faults', '#Hits', '#Frames'],
          rows.map(([v, r]) =>
            h(
              'tr',
              null,
              h('td', null, v),
              h('td', { class: 'n' }, r.faults),
              h('td', { class: 'n' }, r.hits),
              h('td', { class: 'n' }, r.frames)
            )
          )
        )
  )
