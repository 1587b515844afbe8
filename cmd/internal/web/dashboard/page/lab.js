// The lab. Every number and every drawing comes from the simulators of dfsctl sim.

import { h, count } from './dom.js'
import { lab, line, shell, run } from './ask.js'
import { compared, rivals, times } from './lab-compare.js'
import { fields, kinds, valid } from './lab-settings.js'
import { editor, isList, traceOf } from './lab-sheet.js'
import { picture } from './lab-stage.js'

const beside = { mem: 'fit', paging: 'policy' } // what is compared, where the simulator has no --compare
const spans = { '1h': 'hour', '24h': 'day', '168h': 'week' } // of the replay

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
let carried = 0 // the step that the next answer opens at: an edit keeps the user's place

// known has the table, the text and the settings of the last problem. They stay while a simulator works on other
// settings, or refuses them.
let known = {}
const source = () => JSON.stringify([kind, exercise || '', seed, trace])
const latest = () => (known.source === source() ? known : undefined)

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

const problems = () =>
  kind === 'classic'
    ? Object.entries(kinds.classic.problems).map(([name, title]) => ({ name, title }))
    : exercises.filter(e => e.kind === kind)

const withFlags = (p, more) => ({ ...p, flags: { ...p.flags, ...more } })

// solve asks the simulators about the problem in the address.
async function solve() {
  const mine = (work = { address: location.hash, step: carried })
  carried = 0
  refresh()
  try {
    if (!exercises.length) exercises = (await lab({ kind: 'list' })).result?.exercises ?? []
    if (mine !== work) return
    if (!exercise && (kind === 'classic' || (seed === undefined && trace === undefined))) {
      exercise = problems()[0]?.name ?? ''
      mine.step = Infinity // the first step of the example would show an empty picture
    }
    mine.problem = problem()
    refresh()
    const asked = source()
    mine.result = await answerTo(mine.problem)
    const film = mine.result.result?.lab
    if (mine === work && film) known = { source: asked, sheet: film.sheet, text: film.text, settings: film.settings }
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
  const each = flag ? kinds[kind].settings[flag].values.split(' ') : []
  const [chosen, ...all] = await Promise.all([lab(p), ...each.map(v => lab(withFlags(p, { [flag]: v })))])
  return { ...chosen, others: flag && each.map((v, i) => [v, all[i].result]).filter(([, r]) => r) }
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
    own(text)
    carried = 0
    go()
  } catch (err) {
    if (mine === work) work = { result: { code: 1, err: err.message } }
    refresh()
  }
}

// values returns the settings of the shown problem, with those of its exercise.
const values = () => ({ ...latest()?.settings, ...flags, compare: compare && kind === 'sched' })

function set(name, value) {
  const before = values()
  flags = { ...flags, [name]: value }
  if (value === '') delete flags[name]
  if (name === 'holes' || name === 'size') delete flags[name === 'size' ? 'holes' : 'size'] // they exclude each other
  flags = valid(kind, flags, { ...before, [name]: value || undefined })
  carried = work.step
  go()
}

// own makes text the user's own problem. It keeps the settings of the exercise that it began as.
function own(text) {
  if (trace === undefined) flags = valid(kind, values(), values())
  exercise = ''
  seed = undefined
  trace = text
  carried = work.step
}

// edit changes the rows of the problem's table. The table stays as typed if the simulator refuses it.
function edit(change) {
  const { sheet, settings } = latest()
  const next = { ...sheet, rows: change(sheet) }
  own(traceOf(next))
  known = { source: source(), sheet: next, settings, edited: true }
  go()
}

// another makes a problem by chance. A classic problem gets another order of its actors.
function another() {
  if (kind !== 'classic') exercise = ''
  trace = undefined
  seed = Math.floor(Math.random() * 1e6)
  go()
}

// command shows the command line that does the same. It reads a problem of the user's own from a file.
const command = args => line(shell(args.slice(1).map(a => (a === '--trace=-' ? '--trace=FILE' : a))))

function asking(mine) {
  const { answer, wrong } = mine
  const r = mine.result.result
  return h(
    'section',
    { class: 'card', 'data-key': 'quiz' },
    h('h2', null, 'Question'),
    kind === 'classic' && h('p', null, r.problem),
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
        h('button', { onclick: another }, 'Another one')
      )
  )
}

// The step of a work is Infinity at the end, so that it stays there when an edit changes the number of steps.
const scenesOf = mine => mine.result?.result?.lab?.scenes ?? []
const stepOf = mine => Math.min(mine.step, scenesOf(mine).length - 1)

function stage(mine, film) {
  const last = film.scenes.length - 1
  const step = stepOf(mine)
  const to = n => {
    mine.step = n >= last ? Infinity : Math.max(0, n)
    refresh()
  }
  const button = (text, about, by, disabled) =>
    h('button', { onclick: () => to(stepOf(mine) + by), disabled, 'aria-label': about }, text)
  const result = summary(mine.result.result)
  return h(
    'section',
    { class: 'card', 'data-key': 'steps' },
    last >= 0 && [
      h(
        'div',
        { class: 'row slider' },
        button('◀', 'step back', -1, step === 0),
        h('input', {
          type: 'range',
          min: 0,
          max: last,
          value: step,
          'aria-label': 'step',
          oninput: (_, e) => to(Number(e.value))
        }),
        button('▶', 'step forward', 1, step === last),
        h('span', { class: 'faint tight' }, `step ${step + 1} of ${last + 1}`)
      ),
      picture(film, step, kind !== 'classic')
    ],
    film.cut && h('p', { class: 'small warn' }, film.cut),
    result && h('p', { class: 'result', role: 'status' }, h('span', { class: 'faint' }, 'In the end: '), result)
  )
}

// summary says the result of any simulator in one line.
function summary(r) {
  if (r.mean) return 'mean ' + times.map(k => `${k} ${r.mean[k].toFixed(2)}`).join(', ')
  if (r.faults !== undefined) return `${count(r.faults, 'fault')}, ${count(r.hits, 'hit')}`
  if (r.fragmentation) return `${count(r.failed, 'request')} failed, ${count(r.fragmentation.holes, 'hole')} left`
  if (r.safe !== undefined) return verdict(r)
  if (r.prevention) return 'rolled back: ' + (r.prevention.rolled_back.join(', ') || 'nobody')
  if (r.deadlocked) return r.deadlocked.length ? `deadlocked: ${r.deadlocked.join(', ')}` : 'no deadlock'
  return ''
}

// verdict says whether the banker's state is safe, and names the processes that it leaves out.
function verdict(r) {
  if (r.safe === null) return 'no verdict, because a row is impossible'
  const refused = r.steps.filter(s => s.op === 'process').map(s => s.process)
  const without = refused.length ? ` (not admitted: ${refused.join(', ')})` : ''
  return r.safe ? `the state is safe${without}: ${r.safe_sequence.join(', ')}` : 'the state is not safe' + without
}

// refusal returns the message of a simulator without the words for a terminal. For a table that was edited, it names
// the row instead of the line.
function refusal() {
  if (!work.result?.code) return {}
  const text = work.result.err.replace(/^((dfsctl|invalid|trace|(dfsctl )?sim \w+): )+|\nnext: .* --help$/g, '')
  const at = latest()?.edited && text.match(/^line (\d+): /)
  if (!at) return { text }
  const row = !isList(latest().sheet) && at[1] - 1
  return { row, text: (row ? `row ${row}: ` : '') + text.slice(at[0].length) }
}

function shown() {
  const { result } = work
  if (!result) return h('p', { class: 'faint' }, 'One moment …')
  if (result.code) {
    return h('section', { class: 'card' }, h('pre', { class: 'wrap bad', role: 'alert' }, refusal().text))
  }
  const r = result.result
  if (!r) return
  const note = result.err && h('p', { class: 'warn', role: 'alert' }, result.err)
  if (quiz && r.question) return [note, asking(work)]
  if (r.disciplines) {
    const all = compared(r.disciplines, r.cpus, real)
    return [note, h('section', { class: 'card' }, h('h2', null, 'Side by side'), all, command(result.line))]
  }
  return [note, result.others && rivals(kind, result.others), stage(work, r.lab), command(result.line)]
}

// textForm is where a problem is typed or opened. It is folded while the table can be edited.
const textForm = sheet =>
  h(
    'details',
    { 'data-key': 'own', open: !sheet && !!work.result },
    h('summary', null, 'As text, or from a file'),
    h(
      'form',
      {
        onsubmit: (_, f) => {
          own(f.elements.trace.value)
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
            own(e.value)
            go()
          },
          'aria-label': 'the problem, one line for each process or request'
        },
        trace ?? latest()?.text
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
  )

function problemCard() {
  const sheet = latest()?.sheet
  const current = scenesOf(work)[stepOf(work)]?.row
  return h(
    'section',
    { class: 'card', 'data-key': 'sheet' + kind },
    h('h2', null, 'The problem'),
    sheet && editor(sheet, { edit, current, wrong: refusal().row }),
    textForm(sheet)
  )
}

const toggle = (label, checked, change) =>
  h(
    'label',
    { 'data-key': label },
    h('input', {
      type: 'checkbox',
      checked,
      onchange: (_, e) => {
        change(e.checked)
        flags = valid(kind, flags, values())
        go()
      }
    }),
    label
  )

function choose(value) {
  exercise = seed = trace = undefined
  flags = {}
  if (value === '+seed') return another()
  if (value === '+own') trace = kinds[kind].template
  else exercise = value
  go()
}

function settingsCard() {
  const all = problems()
  const about = all.find(e => e.name === exercise)
  const classic = kind === 'classic'
  return h(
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
          { onchange: (_, e) => choose(e.value) },
          all.map(e => h('option', { value: e.name, selected: trace === undefined && e.name === exercise }, e.title)),
          !classic && [
            h('option', { value: '+seed', selected: seed !== undefined }, 'a new one, by chance'),
            h('option', { value: '+own', selected: trace !== undefined }, 'my own')
          ]
        )
      ),
      (classic || seed !== undefined) && h('button', { onclick: another }, classic ? 'Another order' : 'Another one'),
      fields(kind, values(), set),
      (kind === 'sched' || beside[kind]) && toggle('side by side', compare, on => (compare = on)),
      toggle('quiz', quiz, on => (quiz = on))
    ),
    about?.source && h('p', { class: 'small faint' }, 'Source: ' + about.source)
  )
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
    trace = query.get('trace') ?? undefined
    if (query.has('kept')) trace ??= kept.get(query.get('kept')) ?? kinds[kind].template
    since = query.get('since') ?? '1h'
    quiz = query.has('quiz')
    compare = query.has('compare')
    flags = Object.fromEntries([...query].filter(([k]) => k.startsWith('-')).map(([k, v]) => [k.slice(1), v]))
    solve()
  },
  show(seen) {
    const wide = kind === 'sched' && compare && !quiz // the charts of all disciplines need the whole width
    const editable = !real && kind !== 'classic'
    return [
      h('h1', null, 'Operating system lab'),
      h(
        'div',
        { class: 'tabs' },
        Object.entries(kinds).map(([k, { title }]) =>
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
      !real && settingsCard(),
      h(
        'div',
        { class: editable && !wide ? 'lab beside' : 'lab' },
        editable && problemCard(),
        h('div', null, shown())
      ),
      !real &&
        !(trace?.length > longest) &&
        h('p', { class: 'same' }, 'The address of this page leads to the same problem on every machine with dfs.')
    ]
  }
}
