import { h, count, dash, none, rows, table } from './dom.js'
import { act, does, partial, run, same, said, shell, sendForm } from './ask.js'
import { cut, folded, valueText } from './exact.js'

const mostEdges = 60 // more cannot be read
const mostLabels = 12
const mostNames = 20

// A task's name in the wait-for graph is "task ID", or "task ID.TOKEN" for one attempt.
export const taskOf = name => name.match(/^task (\d+)(\.\d+)?$/)?.[1]

// processLink names a process, and links a task to its details.
function processLink(name) {
  const id = taskOf(name)
  return id ? h('a', { href: '#/jobs/' + id, title: name }, 'task ' + id) : name
}

// label is a text of the graph. Its title has the whole text.
function label(x, y, text, kind) {
  const letters = [...text]
  const short = letters.length > 30 ? letters.slice(0, 29).join('') + '…' : text
  return h('text', { x, y, class: kind, 'text-anchor': 'middle' }, short, h('title', null, text))
}

// processLabel is processLink for the graph. A link in a picture is another kind of element than one in a text.
function processLabel(x, y, name) {
  const id = taskOf(name)
  if (!id) return label(x, y, name)
  const link = document.createElementNS('http://www.w3.org/2000/svg', 'a')
  link.setAttribute('href', '#/jobs/' + id)
  link.append(label(x, y, 'task ' + id))
  return link
}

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
    { class: 'waits', viewBox: `0 0 400 ${2 * middle}`, role: 'group', 'aria-label': 'who waits for whom' },
    edges.map(arrow),
    names.map(n => {
      const [cx, cy] = at.get(n)
      return [
        h('circle', { cx, cy, r: 9, fill: stuck.includes(n) ? 'var(--bad)' : 'var(--fill)' }),
        processLabel(cx, cy < middle - 1 ? cy - 15 : cy + 24, n)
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
    .map(([k, n]) => `${k} ${n.toLocaleString()}`)
    .join(', ')

const setKey = (key, value) => does(['kv', 'set', '--', key, value], { input: value })

function keysOf(s, redraw) {
  const keys = s.keys?.entries ?? []
  return card(
    'Keys',
    s.keysTrouble,
    h(
      'form',
      { class: 'row', onsubmit: (_, f) => sendForm(f, setKey) },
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
                h('td', { class: 'long' }, cut(valueText(e))),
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
      : none(s.keys, prefix ? 'No key has this prefix.' : 'No keys yet.'),
    s.keys?.more &&
      h('p', { class: 'small faint' }, `These are the first ${keys.length}. Type a prefix to find others.`),
    same('kv list')
  )
}

const notFound = 3 // exit code

// send creates the queue only if it is missing, because "queue create" resets the settings of an existing one.
async function send(name, text) {
  const sendMessage = () => does(['queue', 'send', '--', name, text], { input: text })
  const sent = await sendMessage()
  if (sent.code !== notFound) return sent
  const created = await does(['queue', 'create', '--', name])
  return created.code ? created : sendMessage()
}

let peeked // the answer of queue peek

async function peek(name, limit, redraw) {
  const args = ['queue', 'peek', '--limit', String(limit), '--json', '--', name]
  const answer = await run(args).catch(err => ({ code: 1, err: err.message }))
  peeked = answer.code ? undefined : answer.doc
  if (answer.code) said(shell(args), answer)
  redraw()
}

function messagesOf({ name, ready, messages }, redraw) {
  const shown = messages ?? []
  const row = m => h('tr', null, h('td', { class: 'n' }, m.number), h('td', { class: 'long' }, cut(valueText(m))))
  return h(
    'div',
    { id: 'messages', 'data-key': 'messages' },
    h('h3', null, `${name} had ${count(ready, 'message')} ready`),
    shown.length > 0 && table(['#Message', 'Text'], rows('messages', shown, row, redraw)),
    ready > shown.length &&
      h(
        'p',
        { class: 'small faint' },
        `This list ends after the first ${shown.length.toLocaleString()}. `,
        h('button', { class: 'small', onclick: () => peek(name, ready, redraw) }, 'Show all')
      )
  )
}

const queueRow = (q, redraw) =>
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
        { class: 'small', title: shell(['queue', 'peek', q.name]), onclick: () => peek(q.name, 20, redraw) },
        'Look'
      )
    )
  )

const queuesOf = (s, redraw) =>
  card(
    'Queues',
    s.queuesTrouble,
    s.queues?.queues.length
      ? table(['Queue', '#Ready', '#Taken', ''], rows('queues', s.queues.queues, q => queueRow(q, redraw), redraw))
      : none(s.queues, 'No queues yet. The first message creates its queue.'),
    peeked && messagesOf(peeked, redraw),
    h(
      'form',
      { class: 'row', onsubmit: (_, f) => sendForm(f, send) },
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
              ? ['The state is safe', s.bank.safe_sequence?.length ? [': ', some(s.bank.safe_sequence)] : '.']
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
                  h('td', { class: 'n' }, r.available.toLocaleString()),
                  h('td', { class: 'n' }, r.total.toLocaleString())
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
                    h('td', null, processLink(p.process)),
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

// some lists processes, given by name or as the claimants of a semaphore.
function some(list) {
  const names = list.map(x => (typeof x === 'string' ? x : x.process || `session ${x.session}`))
  const linked = part => part.map((name, i) => [i > 0 && ', ', processLink(name)])
  if (names.length <= mostNames) return names.length ? linked(names) : '-'
  const rest = names.slice(mostNames)
  return folded(linked(names.slice(0, mostNames)), ` and ${rest.length.toLocaleString()} more`, linked(rest))
}

// A task that has not started is not in the graph, nor is a wait for something that no process holds.
const noEdges = 'No running process waits for another one.'

let prefix = '' // of the keys that are shown
let typing

export default {
  title: 'Keys & queues',
  docs: () => [prefix ? 'keys:' + prefix : 'keys', 'queues', 'sems', 'bank', 'deadlock', 'graph'],
  open({ query }) {
    prefix = query.get('keys') ?? ''
    peeked = undefined
    return () => clearTimeout(typing) // it would lead back to this view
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
          ['Deadlock: ', some(stuck), '. Ending ', some(s.deadlock.victims), ' resolves it.']
        ),
      h('div', { class: 'halves' }, keysOf(s, redraw), queuesOf(s, redraw), semsOf(s, redraw), bankOf(s, redraw)),
      card(
        'Who waits for whom',
        s.graphTrouble,
        edges.length > mostEdges &&
          partial(`${mostEdges} of ${edges.length.toLocaleString()} waits are drawn.`, ['deadlock', 'graph']),
        edges.length ? graph(edges.slice(0, mostEdges), stuck) : none(s.graph, noEdges),
        same('deadlock check', 'deadlock graph')
      )
    ]
  }
}
