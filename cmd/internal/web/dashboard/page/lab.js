// The lab. Every number and every drawing comes from the simulators of dfsctl sim.

import { h, count } from './dom.js'
import { lab, line, server, shell, run } from './ask.js'
import { inTurn } from './busy.js'
import { compared, rivals, times } from './lab-compare.js'
import { fields, flagsOf, kinds, withFields } from './lab-settings.js'
import { asTyped, editor, isList, traceOf, withRows } from './lab-sheet.js'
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
let flags = {} // the user's settings, also those that the chosen algorithm ignores; an empty one was cleared
let trace

// work holds the answers to one problem and the user's step in them. Every problem gets a new object, so the page never
// shows the answer to an earlier problem, and a late answer changes nothing that is shown.
let work = {}

// known has the table and the text of the last problem. They stay while a simulator works on other settings, or refuses
// them.
let known = {}
const source = () => JSON.stringify([kind, exercise || '', seed, trace])
const latest = () => (known.source === source() ? known : undefined)

const longest = 20000 // characters of a problem that a link can have
const kept = [] // longer ones, by number

// address writes the shown problem into the link, so that it can be shared.
function address() {
  const q = new URLSearchParams()
  if (exercise) q.set('exercise', exercise)
  if (seed !== undefined) q.set('seed', seed)
  if (trace?.length > longest) {
    if (!kept.includes(trace)) kept.push(trace)
    q.set('kept', kept.indexOf(trace))
  } else if (trace !== undefined) q.set('trace', trace)
  if (quiz) q.set('quiz', '1')
  if (compare) q.set('compare', '1')
  for (const [k, v] of Object.entries(flags)) q.set('-' + k, v)
  return `#/lab/${kind}?${q}`
}

const isShown = () => server.lab || location.hash.startsWith('#/lab')

// go shows the problem after a change, at this step. The work on the problem before ends at once, and not with a later
// event of the address, so that its answer cannot come in between.
function go(step = 0) {
  const next = withStep(address(), step)
  if (isShown() && location.hash !== next) history.pushState(null, '', next)
  return solve(step)
}

// withStep returns an address that opens at a step. Addresses count from 1, as the page does.
function withStep(hash, step) {
  const [path, query] = hash.split('?')
  const q = new URLSearchParams(query)
  q.delete('step')
  if (step > 0) q.set('step', step === Infinity ? 'last' : step + 1)
  return `${path}?${q}`
}

const stepIn = query => (query.get('step') === 'last' ? Infinity : Math.max(0, parseInt(query.get('step')) - 1 || 0))

// noteStep writes the step into the address once the slider rests. Browsers refuse many changes in a short time.
function noteStep(mine) {
  clearTimeout(mine.timer)
  mine.timer = setTimeout(() => {
    if (mine !== work || location.hash !== mine.address) return
    history.replaceState(null, '', withStep(address(), mine.step))
    mine.address = location.hash
  }, 300)
}

const chosenExercise = () => (trace === undefined ? exercises.find(e => e.name === exercise) : undefined)

// settings returns the user's settings, and for the others those of the exercise.
const settings = () => ({ ...withFields(kind, chosenExercise()?.settings ?? {}), ...flags })

const comparesDisciplines = () => kind === 'sched' && compare && !quiz
const values = () => ({ ...settings(), compare: comparesDisciplines() ? 'true' : '' })

// problem returns the request for the shown problem, with some settings changed. Every view asks through it, so that
// all get the same answer.
function problem(changed = {}) {
  const sent = flagsOf(kind, { ...values(), ...changed })
  if (trace !== undefined) return { kind, trace, flags: sent }

  // dfsctl would bring back a setting of the exercise that was cleared, or that another kind of memory replaces.
  const chosen = chosenExercise()
  const dropped = name => flags[name] === '' || (kind === 'mem' && !(name in sent))
  if (chosen && Object.keys(chosen.settings).some(dropped)) return { kind, trace: chosen.trace, flags: sent }

  return { kind, exercise, seed, flags: sent }
}

const problems = () =>
  kind === 'classic'
    ? Object.entries(kinds.classic.problems).map(([name, title]) => ({ name, title }))
    : exercises.filter(e => e.kind === kind)

async function loadExercises() {
  const r = await fetch('exercises')
  if (r.status === 401) location.reload()
  if (!r.ok) throw new Error((await r.text()).trim())
  exercises = await r.json()
}

// solve asks the simulators about the problem in the address, and opens their answer at a step.
async function solve(step) {
  const mine = (work = { address: location.hash, step })
  refresh()
  try {
    if (!exercises.length) await loadExercises()
    if (mine !== work) return
    if (!exercise && (kind === 'classic' || (seed === undefined && trace === undefined))) {
      exercise = problems()[0]?.name ?? ''
      mine.step ||= Infinity // the first step of the example would show an empty picture
    }
    mine.problem = problem()
    refresh()

    // Of the edits that wait for their turn, only the last is sent. A slow cluster does not hold the simulators up.
    mine.result = await inTurn(real ? 'replay' : 'lab', () => mine === work && answerTo(mine.problem))
    if (mine !== work) return
    const film = mine.result.result?.lab
    if (film) learn(film)
  } catch (err) {
    mine.result = { code: 1, err: err.message }
  }
  refresh()
}

// learn takes the table and the text from an answer. Rows that the user has typed stay as they are.
function learn({ sheet, text }) {
  const { edited, sheet: typed } = latest() ?? {}
  known = {
    source: source(),
    sheet: edited ? asTyped(sheet, typed) : sheet,
    text: text ?? chosenExercise()?.trace,
    edited
  }
}

async function answerTo(p) {
  if (real) return replay()
  if (quiz) return lab({ ...p, quiz: true })
  if (!compare) return lab(p)
  if (kind === 'sched') return lab({ ...p, flags: { ...p.flags, discipline: undefined } })

  const flag = beside[kind]
  const algorithms = flag ? kinds[kind].settings[flag].values.split(' ') : []
  const sameMemory = ([, other]) => other.flags.holes === p.flags.holes && other.flags.size === p.flags.size
  const others = algorithms.map(name => [name, problem({ [flag]: name })]).filter(sameMemory)
  const [chosen, ...all] = await Promise.all([lab(p), ...others.map(([, other]) => lab(other))])
  return { ...chosen, others: flag && others.map(([name], i) => [name, all[i].result]).filter(([, r]) => r) }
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
    if (mine !== work || !isShown()) return
    own(text)
    go()
  } catch (err) {
    if (mine === work) work = { result: { code: 1, err: err.message } }
    refresh()
  }
}

function set(name, value) {
  flags = { ...withFields(kind, flags), [name]: value }
  go(work.step)
}

// leaveExercise keeps the settings of the exercise for the next problem.
function leaveExercise() {
  flags = settings()
  exercise = ''
}

// own makes text the user's own problem.
function own(text) {
  leaveExercise()
  seed = undefined
  trace = text
}

// edit changes the rows of the problem's table. The table stays as typed, whatever the simulator answers.
function edit(change) {
  const { sheet } = latest()
  const next = withRows(sheet, change(sheet))
  own(traceOf(next))
  known = { source: source(), sheet: next, edited: true }
  go(work.step)
}

// another makes a problem by chance. A classic problem gets another order of its actors.
function another() {
  if (kind !== 'classic') leaveExercise()
  trace = undefined
  seed = Math.floor(Math.random() * 1e6)
  return go()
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
    noteStep(mine)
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
          go(work.step)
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
            go(work.step)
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
        go()
      }
    }),
    label
  )

// choose shows another problem. An exercise brings its own settings; other problems keep the present ones.
function choose(value) {
  if (value === '+seed') return another()
  if (value === '+own') {
    own(kinds[kind].template)
    flags = { ...flags, ...kinds[kind].templateNeeds }
  } else {
    exercise = value
    seed = trace = undefined
    flags = {}
  }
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
    if (query.has('kept')) trace ??= kept[parseInt(query.get('kept'))] ?? kinds[kind].template
    since = query.get('since') ?? '1h'
    quiz = query.has('quiz')
    compare = query.has('compare')
    flags = Object.fromEntries([...query].filter(([k]) => k.startsWith('-')).map(([k, v]) => [k.slice(1), v]))
    solve(stepIn(query))
  },
  show(seen) {
    const wide = comparesDisciplines() // the charts of all disciplines need the whole width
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
        h(
          'p',
          { class: 'same' },
          'This page’s address has the problem and the step. On another machine, type dfsctl lab, ',
          'and add this address from its # on to the address that it prints.'
        )
    ]
  }
}
