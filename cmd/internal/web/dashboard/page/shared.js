import { h, bytes, dash, none, rows, table } from './dom.js'
import { act, does, run, same, said, shell } from './ask.js'

const mostEdges = 60 // more cannot be read
const mostLabels = 12

// graph draws who waits for whom on a circle.
function graph(edges, stuck) {
  const names = [...new Set(edges.flatMap(e => [e.from, e.to]))]
  const middle = names.length > 2 ? 160 : 50
  const at = new Map(
    names.map((n, i) => {
      const a = (2 * Math.PI * i) / names.length + Math.PI
      return [n, [200 + 140 * Math.cos(a), middle + (middle - 40) * Math.sin(a)]]
    })
  )
  const label = (x, y, text, kind) => h('text', { x, y, class: kind, 'text-anchor': 'middle' }, text.slice(0, 30))
  // Each arrow bends to its left, so that two that wait for each other have an arrow and a label each.
  const arrow = e => {
    const [x1, y1] = at.get(e.from)
    const [x2, y2] = at.get(e.to)
    const along = Math.atan2(y2 - y1, x2 - x1)
    const beside = by => [(x1 + x2) / 2 + by * Math.sin(along), (y1 + y2) / 2 - by * Math.cos(along)]
    const [bx, by] = beside(40)
    const a = Math.atan2(y2 - by, x2 - bx)
    const [x, y] = [x2 - 11 * Math.cos(a), y2 - 11 * Math.sin(a)]
    const barbs = [a - 0.4, a + 0.4].map(side => [x - 9 * Math.cos(side), y - 9 * Math.sin(side)])
    const [lx, ly] = beside(20)
    return [
      h('path', { d: `M${x1} ${y1}Q${bx} ${by} ${x} ${y}`, class: 'wait' }, h('title', null, e.over)),
      h('polygon', { fill: 'var(--faint)', points: [[x, y], ...barbs].join(' ') }),
      edges.length <= mostLabels && label(lx, ly + 4, e.over ?? '', 'quiet')
    ]
  }
  return h(
    'svg',
    { class: 'waits', viewBox: `0 0 400 ${2 * middle}`, role: 'img', 'aria-label': 'who waits for whom' },
    edges.map(arrow),
    names.map(n => {
      const [cx, cy] = at.get(n)
      return [
        h('circle', { cx, cy, r: 9, fill: stuck.includes(n) ? 'var(--bad)' : 'var(--fill)' }),
        label(cx, cy < middle - 1 ? cy - 15 : cy + 24, n)
      ]
    })
  )
}

const card = (title, trouble, ...kids) =>
  h(
    'section',
    { class: 'card', 'data-key': title },
    h('h2', null, title),
    trouble ? h('p', { class: 'bad' }, trouble) : kids
  )

const amounts = o =>
  Object.entries(o ?? {})
    .filter(([, n]) => n)
    .map(([k, n]) => `${k} ${n > 1e6 ? bytes(n) : n}`)
    .join(', ')

const value = v => String(typeof v === 'string' ? v : JSON.stringify(v)).slice(0, 300)

function keysOf(s, redraw) {
  const keys = s.keys?.entries ?? []
  return card(
    'Keys',
    s.keysTrouble,
    h(
      'form',
      {
        class: 'row',
        onsubmit: (_, f) =>
          does(['kv', 'set', '--', f.elements.key.value, f.elements.value.value], { then: () => f.reset() })
      },
      h('input', { name: 'key', placeholder: 'key', 'aria-label': 'key', required: true, size: 8 }),
      h('input', { name: 'value', class: 'wide', placeholder: 'value', 'aria-label': 'value' }),
      h('button', null, 'Set')
    ),
    (keys.length > 20 || prefix) &&
      h('input', {
        type: 'search',
        'data-key': 'prefix',
        value: prefix,
        placeholder: 'keys that begin with …',
        'aria-label': 'keys that begin with',
        oninput: (_, e) => {
          clearTimeout(typing)
          typing = setTimeout(() => {
            location.hash = '#/shared' + (e.value ? '?keys=' + encodeURIComponent(e.value) : '')
          }, 300)
        }
      }),
    keys.length
      ? table(
          ['Key', 'Value', ''],
          rows(
            'keys',
            keys,
            e =>
              h(
                'tr',
                { 'data-key': e.key },
                h('td', { class: 'long' }, h('code', null, e.key)),
                h('td', { class: 'long' }, value(e.value)),
                h(
                  'td',
                  { class: 'n' },
                  act('Delete', ['kv', 'remove', '--', e.key], {
                    class: 'small danger',
                    sure: 'Nobody can bring the key back.'
                  })
                )
              ),
            redraw
          )
        )
      : none(s.keys, prefix ? 'No key begins like that.' : 'No keys yet.'),
    s.keys?.more &&
      h('p', { class: 'small faint' }, `These are the first ${keys.length}. Type how the key begins to find others.`),
    same('kv list')
  )
}

const queuesOf = (s, redraw) =>
  card(
    'Queues',
    s.queuesTrouble,
    s.queues?.queues.length
      ? table(
          ['Queue', '#Ready', '#Taken', ''],
          rows(
            'queues',
            s.queues.queues,
            q =>
              h(
                'tr',
                { 'data-key': q.name },
                h('td', { class: 'long' }, q.name),
                h('td', { class: 'n' }, `${q.ready.toLocaleString()} of ${q.max.toLocaleString()}`),
                h('td', { class: 'n' }, q.in_flight),
                h(
                  'td',
                  { class: 'n' },
                  h(
                    'button',
                    {
                      class: 'small',
                      title: shell(['queue', 'peek', q.name]),
                      onclick: async () => {
                        said(shell(['queue', 'peek', q.name]), await run(['queue', 'peek', '--', q.name]))
                      }
                    },
                    'Look'
                  )
                )
              ),
            redraw
          )
        )
      : none(s.queues, 'No queues yet.'),
    h(
      'form',
      {
        class: 'row',
        onsubmit: (_, f) =>
          does(['queue', 'send', '--', f.elements.name.value, f.elements.text.value], { then: () => f.reset() })
      },
      h('input', { name: 'name', placeholder: 'queue', 'aria-label': 'queue', required: true, size: 8 }),
      h('input', { name: 'text', class: 'wide', placeholder: 'message', 'aria-label': 'message' }),
      h('button', null, 'Send')
    ),
    same('queue list', 'queue send NAME MESSAGE')
  )

const semsOf = (s, redraw) =>
  card(
    'Semaphores',
    s.semsTrouble,
    s.sems?.semaphores.length
      ? table(
          ['Semaphore', '#Free', 'Held by', 'Waiting'],
          rows(
            'sems',
            s.sems.semaphores,
            m =>
              h(
                'tr',
                { 'data-key': m.name },
                h('td', { class: 'long' }, m.name),
                h('td', { class: 'n' }, `${m.value} of ${m.permits}`),
                h('td', null, some(m.holders)),
                h('td', null, some(m.waiters))
              ),
            redraw
          )
        )
      : none(s.sems, 'No semaphores yet.'),
    same('sem list')
  )

const amount = (n, total) => (total > 1e6 ? bytes(n) : n.toLocaleString())

const bankOf = (s, redraw) =>
  card(
    'Bank',
    s.bankTrouble,
    s.bank?.resources?.length
      ? [
          h(
            'p',
            { class: s.bank.safe ? 'good' : 'bad' },
            s.bank.safe
              ? `The state is safe${s.bank.safe_sequence?.length ? ': ' + some(s.bank.safe_sequence) : ''}.`
              : 'The state is not safe.'
          ),
          table(
            ['Resource', '#Available', '#Total'],
            rows(
              'resources',
              s.bank.resources,
              r =>
                h(
                  'tr',
                  { 'data-key': r.name },
                  h('td', null, r.name),
                  h('td', { class: 'n' }, amount(r.available, r.total)),
                  h('td', { class: 'n' }, amount(r.total, r.total))
                ),
              redraw
            )
          ),
          s.bank.processes.length > 0 &&
            table(
              ['Process', 'Holds', 'At most'],
              rows(
                'processes',
                s.bank.processes,
                p =>
                  h(
                    'tr',
                    { 'data-key': p.process },
                    h('td', null, p.process),
                    h('td', null, dash(amounts(p.allocated))),
                    h('td', null, dash(amounts(p.claim)))
                  ),
                redraw
              )
            )
        ]
      : none(s.bank, 'The bank has no resources yet.'),
    same('bank state')
  )

const who = x => (typeof x === 'string' ? x : (x.process ?? x.holder ?? x.owner ?? x.name ?? JSON.stringify(x)))
const some = list =>
  dash(list.slice(0, 20).map(who).join(', ')) + (list.length > 20 ? ` and ${list.length - 20} more` : '')

let prefix = '' // of the keys that are shown
let typing

export default {
  title: 'Keys & queues',
  docs: () => [prefix ? 'keys:' + prefix : 'keys', 'queues', 'sems', 'bank', 'deadlock', 'graph'],
  open({ query }) {
    prefix = query.get('keys') ?? ''
  },
  show(s, redraw) {
    const stuck = s.deadlock?.deadlocked ?? []
    const edges = s.graph?.edges ?? []
    return [
      h('h1', null, 'Keys, queues and semaphores'),
      h('p', { class: 'lead faint' }, 'What programs on all machines share.'),
      stuck.length > 0 &&
        h(
          'p',
          { class: 'bad', role: 'alert' },
          `Deadlock: ${some(stuck)}. Ending ${some(s.deadlock.victims)} resolves it.`
        ),
      h('div', { class: 'halves' }, keysOf(s, redraw), queuesOf(s, redraw), semsOf(s, redraw), bankOf(s, redraw)),
      card(
        'Who waits for whom',
        s.graphTrouble,
        edges.length > mostEdges &&
          h('p', { class: 'small faint' }, `${mostEdges} of ${edges.length.toLocaleString()} waits are drawn.`),
        edges.length ? graph(edges.slice(0, mostEdges), stuck) : none(s.graph, 'Nobody waits.'),
        same('deadlock check', 'deadlock graph')
      )
    ]
  }
}
