// The lab. Every number and every drawing comes from the simulators of dfsctl sim.

import { h, count, lanes, seconds, table } from './dom.js'
import { lab, line, shell, run } from './ask.js'

const kinds = {
  sched: [
    'Scheduling',
    {
      discipline: 'fcfs sjf srtf priority rr mlfq lottery stride cfs eevdf',
      quantum: 0,
      'switch-cost': 0,
      preemptive: false,
      'lower-first': false
    }
  ],
  mem: ['Memory', { fit: 'first best worst next buddy tlsf slab', size: 0, holes: '' }],
  paging: [
    'Paging',
    { policy: 'fifo lru clock opt lfu second-chance working-set', frames: 0, 'page-bytes': 0, tlb: 0 }
  ],
  banker: ['Banker', {}],
  deadlock: ['Deadlock', { prevent: 'wait-die wound-wait', chase: '' }],
  ipc: ['Communication', { object: 'monitor posix sysv', signal: 'mesa hoare' }]
}
const beside = { mem: 'fit', paging: 'policy' } // what is compared, where the simulator has no --compare
const spans = { '1h': 'hour', '24h': 'day', '168h': 'week' } // of the replay
const templates = {
  sched: '# ID ARRIVAL BURST [PRIORITY]\nA 0 5 2\nB 1 3 1\nC 2 1 3\n',
  mem: 'allocate A 100\nallocate B 300\nfree A\nallocate C 50\n',
  paging: '7 0 1 2 0 3 0 4 2 3 0 3 2\n',
  banker: 'total 10\nprocess A max 8 allocated 3\nprocess B max 4 allocated 2\nrequest A 1\nrequest B 2\n',
  deadlock: 'A holds printer\nA wants disk\nB holds disk\nB wants printer\n',
  ipc: 'A enter\nB enter\nA leave\nB leave\n'
}

let refresh = () => {}
let exercises = []
let kind = 'sched',
  exercise = '',
  seed,
  quiz = false,
  compare = false,
  real = false,
  since = '1h'
let flags = {}
let trace

// work holds the answers to one problem and the user's step in them. Every problem gets a new object, so the page never
// shows the answer to an earlier problem, and a late answer changes nothing that is shown.
let work = {}

const longest = 20000 // characters of a problem that a link can have
const kept = new Map() // longer ones, by number

// address writes the shown problem into the link, so that it can be shared.
function address() {
  const q = new URLSearchParams()
  if (exercise) q.set('exercise', exercise)
  if (seed !== undefined) q.set('seed', seed)
  if (trace?.length > longest) {
    kept.set(String(kept.size), trace)
    q.set('kept', kept.size - 1)
  } else if (trace !== undefined) q.set('trace', trace)
  if (quiz) q.set('quiz', '1')
  if (compare) q.set('compare', '1')
  for (const [k, v] of Object.entries(flags)) q.set('-' + k, v)
  return `#/lab/${kind}?${q}`
}

function go() {
  if (location.hash === address()) solve()
  else location.hash = address()
}

const problem = () => ({
  kind,
  exercise: trace === undefined ? exercise : '',
  trace,
  seed: seed === undefined || trace !== undefined ? null : seed,
  flags: { ...flags }
})

const withFlags = (p, more) => ({ ...p, flags: { ...p.flags, ...more } })

// solve asks the simulators about the problem in the address.
async function solve() {
  const mine = (work = { address: location.hash, step: 0 })
  refresh()
  try {
    if (!exercises.length) exercises = (await lab({ kind: 'list' })).result?.exercises ?? []
    if (mine !== work) return
    if (!exercise && seed === undefined && trace === undefined) {
      exercise = exercises.find(e => e.kind === kind)?.name ?? ''
    }
    mine.problem = problem()
    refresh()
    mine.result = await answerTo(mine.problem)
  } catch (err) {
    mine.result = { code: 1, err: err.message }
  }
  refresh()
}

async function answerTo(p) {
  if (real) return replay()
  if (quiz) return lab({ ...p, quiz: true })
  if (!compare) return lab(p)
  if (kind === 'sched') return lab(withFlags(p, { discipline: undefined, compare: 'true' }))
  const flag = beside[kind]
  const values = flag ? kinds[kind][1][flag].split(' ') : []
  const [own, ...all] = await Promise.all([lab(p), ...values.map(v => lab(withFlags(p, { [flag]: v })))])
  return { ...own, others: flag && values.map((v, i) => [v, all[i].result]).filter(([, r]) => r) }
}

// check asks whether the user's answer to the quiz is right.
async function check(mine, text) {
  const turn = (mine.turn = {})
  mine.answer = mine.wrong = undefined
  refresh()
  const a = await lab({ ...mine.problem, quiz: true, answer: text }).catch(err => ({ err: err.message }))
  if (turn !== mine.turn) return // the user has answered again
  mine.answer = a.result
  mine.wrong = a.err
  refresh()
}

// replay simulates the tasks that this cluster ran lately, under every discipline.
async function replay() {
  const args = ['sched', 'compare', '--since', since]
  const a = await run([...args, '--json'])
  return { code: a.code, err: a.err, result: a.doc, line: ['dfsctl', ...args] }
}

// opened shows a file from an editor or a spreadsheet.
async function opened(input) {
  const mine = work
  const file = input.files[0]
  input.value = '' // the same file may be opened again
  try {
    const r = await fetch('text', { method: 'POST', body: file })
    const text = await r.text()
    if (!r.ok) throw new Error(text.trim())
    if (mine !== work || !location.hash.startsWith('#/lab')) return
    trace = text
    go()
  } catch (err) {
    if (mine === work) work = { result: { code: 1, err: err.message } }
    refresh()
  }
}

const choice = (name, of) => {
  if (typeof of === 'string' && of.includes(' ')) {
    const values = of.split(' ')
    return h(
      'label',
      { 'data-key': kind + name },
      name,
      h(
        'select',
        { onchange: (_, e) => set(name, e.value) },
        h('option', { value: '', selected: !flags[name] }, 'as given'),
        values.map(v => h('option', { value: v, selected: flags[name] === v }, v))
      )
    )
  }
  if (of === false) {
    return h(
      'label',
      { 'data-key': kind + name },
      h('input', {
        type: 'checkbox',
        checked: flags[name] === 'true',
        onchange: (_, e) => set(name, e.checked ? 'true' : '')
      }),
      name
    )
  }
  return h(
    'label',
    { 'data-key': kind + name },
    name,
    h('input', {
      size: of === 0 ? 4 : 10,
      inputmode: of === 0 && 'numeric',
      value: flags[name] ?? '',
      onchange: (_, e) => set(name, e.value.trim())
    })
  )
}

function set(name, value) {
  if (value === '') delete flags[name]
  else flags[name] = value
  go()
}

const mostSlices = 1000 // of one discipline

// time writes ticks. In the replay of a cluster's tasks they are milliseconds.
const time = (ticks, digits) => (real ? seconds(ticks / 1000) : ticks.toFixed(digits))

// timeline draws what runs when, a row for each discipline. Wide slices have the name of their process.
function timeline(list, cpus) {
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

const times = ['waiting', 'turnaround', 'response']

function compared(list, cpus) {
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
    timeline(list, cpus ?? 1)
  ]
}

// command shows the command line that does the same. It reads a problem of the user's own from a file.
const command = args => line(shell(args.slice(1).map(a => (a === '--trace=-' ? '--trace=FILE' : a))))

const rivals = rows =>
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
              h('td', { class: 'n' }, r.fragmentation.largest_hole),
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

function asking(mine) {
  const { answer, wrong } = mine
  const r = mine.result.result
  return h(
    'section',
    { class: 'card', 'data-key': 'quiz' },
    h('h2', null, 'Question'),
    h('pre', { class: 'wrap' }, r.problem),
    h('p', null, r.question),
    h(
      'form',
      { class: 'row', onsubmit: (_, f) => check(mine, f.elements.answer.value) },
      h('input', { name: 'answer', class: 'wide', 'aria-label': 'your answer', autocomplete: 'off', required: true }),
      h('button', { class: 'main' }, 'Check')
    ),
    wrong && h('p', { class: 'bad', role: 'alert' }, wrong),
    answer &&
      h(
        'p',
        { class: answer.correct ? 'good' : 'bad', role: 'status' },
        answer.correct ? `Right: ${answer.expected}` : `Wrong: it is ${answer.expected}`
      ),
    answer &&
      h(
        'p',
        null,
        h(
          'button',
          {
            onclick: () => {
              quiz = false
              go()
            }
          },
          'Show how'
        ),
        ' ',
        h(
          'button',
          {
            onclick: () => {
              seed = random()
              exercise = ''
              trace = undefined
              go()
            }
          },
          'Another one'
        )
      )
  )
}

const random = () => Math.floor(Math.random() * 1e6)

function steps(mine) {
  const frames = mine.result.result.step_texts ?? []
  if (!frames.length) return
  const { step } = mine
  const to = n => {
    mine.step = Math.max(0, Math.min(frames.length - 1, n))
    refresh()
  }
  return h(
    'section',
    { class: 'card', 'data-key': 'steps' },
    h(
      'div',
      { class: 'row' },
      h('button', { onclick: () => to(mine.step - 1), disabled: step === 0, 'aria-label': 'step back' }, '◀'),
      h('input', {
        type: 'range',
        min: 0,
        max: frames.length - 1,
        value: step,
        'aria-label': 'step',
        oninput: (_, e) => to(Number(e.value))
      }),
      h(
        'button',
        { onclick: () => to(mine.step + 1), disabled: step === frames.length - 1, 'aria-label': 'step forward' },
        '▶'
      ),
      h('span', { class: 'faint tight' }, `step ${step + 1} of ${frames.length}`)
    ),
    h('pre', { 'aria-live': 'polite' }, frames[step])
  )
}

// summary says the result of any simulator in one line.
function summary(r) {
  if (r.mean) return 'mean ' + times.map(k => `${k} ${r.mean[k].toFixed(2)}`).join(', ')
  if (r.faults !== undefined) return `${count(r.faults, 'fault')}, ${count(r.hits, 'hit')}`
  if (r.fragmentation) return `${count(r.failed, 'request')} failed, ${count(r.fragmentation.holes, 'hole')} left`
  if (r.safe !== undefined) return r.safe ? `the state is safe: ${r.safe_sequence.join(', ')}` : 'the state is not safe'
  if (r.deadlocked) return r.deadlocked.length ? `deadlocked: ${r.deadlocked.join(', ')}` : 'no deadlock'
  return ''
}

// enlarge switches between a picture that fits a narrow screen and one of its own size.
function enlarge() {
  work.large = !work.large
  refresh()
}

function shown() {
  const { result } = work
  if (!result) return h('p', { class: 'faint' }, 'One moment …')
  if (result.code) return h('section', { class: 'card' }, h('pre', { class: 'wrap bad', role: 'alert' }, result.err))
  const r = result.result
  if (!r) return
  if (quiz && r.question) return asking(work)
  if (r.disciplines) {
    return h(
      'section',
      { class: 'card' },
      h('h2', null, 'Side by side'),
      compared(r.disciplines, r.cpus),
      command(result.line)
    )
  }
  return [
    summary(r) && h('p', { class: 'lead', role: 'status' }, summary(r)),
    result.others && rivals(result.others),
    steps(work),
    result.picture &&
      h(
        'div',
        { class: 'picture card' + (work.large ? ' large' : ''), onclick: enlarge },
        h('img', {
          src: 'data:image/svg+xml;charset=utf-8,' + encodeURIComponent(result.picture),
          alt: 'the whole run'
        })
      ),
    command(result.line)
  ]
}

export default {
  title: 'Lab',
  open({ rest, query }, redraw) {
    refresh = redraw
    if (location.hash === work.address && !work.result?.code && !real) return // the user comes back to the same step
    kind = kinds[rest[0]] ? rest[0] : 'sched'
    real = rest[0] === 'cluster'
    exercise = query.get('exercise') ?? ''
    seed = query.has('seed') ? Number(query.get('seed')) : undefined
    trace = query.get('trace') ?? (query.has('kept') ? (kept.get(query.get('kept')) ?? templates[kind]) : undefined)
    since = query.get('since') ?? '1h'
    quiz = query.has('quiz')
    compare = query.has('compare')
    flags = Object.fromEntries([...query].filter(([k]) => k.startsWith('-')).map(([k, v]) => [k.slice(1), v]))
    solve()
  },
  show(seen) {
    const mine = exercises.filter(e => e.kind === kind)
    const about = mine.find(e => e.name === exercise)
    return [
      h('h1', null, 'Operating system lab'),
      h(
        'div',
        { class: 'tabs' },
        Object.entries(kinds).map(([k, [title]]) =>
          h('a', { href: '#/lab/' + k, 'aria-current': !real && k === kind && 'true' }, title)
        ),
        seen.status && h('a', { href: '#/lab/cluster', 'aria-current': real && 'true' }, 'This cluster’s tasks')
      ),
      real &&
        h(
          'div',
          { class: 'row lead' },
          h(
            'label',
            null,
            'Tasks that this cluster ran in the last',
            h(
              'select',
              {
                onchange: (_, e) => {
                  location.hash = '#/lab/cluster?since=' + e.value
                }
              },
              Object.entries(spans).map(([value, text]) => h('option', { value, selected: value === since }, text))
            )
          ),
          h('span', { class: 'faint' }, 'as each discipline would have ordered them')
        ),
      !real &&
        h(
          'section',
          { class: 'card', 'data-key': 'problem' + kind },
          h(
            'div',
            { class: 'row settings' },
            h(
              'label',
              null,
              'Problem',
              h(
                'select',
                {
                  onchange: (_, e) => {
                    exercise = seed = trace = undefined
                    if (e.value === '+seed') seed = random()
                    else if (e.value === '+own') trace = templates[kind]
                    else exercise = e.value
                    flags = {}
                    go()
                  }
                },
                mine.map(e =>
                  h('option', { value: e.name, selected: trace === undefined && e.name === exercise }, e.title)
                ),
                h('option', { value: '+seed', selected: seed !== undefined }, 'a new one, by chance'),
                h('option', { value: '+own', selected: trace !== undefined }, 'my own')
              )
            ),
            seed !== undefined &&
              h(
                'button',
                {
                  onclick: () => {
                    seed = random()
                    go()
                  }
                },
                'Another one'
              ),
            Object.entries(kinds[kind][1]).map(([name, of]) => choice(name, of)),
            (kind === 'sched' || beside[kind]) &&
              h(
                'label',
                null,
                h('input', {
                  type: 'checkbox',
                  checked: compare,
                  onchange: (_, e) => {
                    compare = e.checked
                    go()
                  }
                }),
                'side by side'
              ),
            h(
              'label',
              null,
              h('input', {
                type: 'checkbox',
                checked: quiz,
                onchange: (_, e) => {
                  quiz = e.checked
                  go()
                }
              }),
              'quiz'
            )
          ),
          about && h('p', { class: 'small faint' }, 'Source: ' + about.source),
          trace !== undefined &&
            h(
              'form',
              {
                'data-key': 'own',
                onsubmit: (_, f) => {
                  trace = f.elements.trace.value
                  go()
                }
              },
              h(
                'textarea',
                {
                  name: 'trace',
                  rows: 8,
                  spellcheck: 'false',
                  onchange: (_, e) => {
                    trace = e.value // a setting that is changed next applies to this text
                  },
                  'aria-label': 'the problem, one line for each process or request'
                },
                trace
              ),
              h(
                'div',
                { class: 'row' },
                h('button', { class: 'main' }, 'Run it'),
                h('button', { type: 'button', onclick: (_, e) => e.nextSibling.click() }, 'Open a file'),
                h('input', { type: 'file', hidden: true, onchange: (_, e) => opened(e) }),
                h('span', { class: 'small faint' }, 'text or CSV, as an editor or a spreadsheet saved it')
              )
            )
        ),
      shown(),
      !real &&
        !(trace?.length > longest) &&
        h('p', { class: 'same' }, 'The address of this page leads to the same problem on every machine with dfs.')
    ]
  }
}
