// The lab. Every number and every drawing comes from the simulators of dfsctl sim.

import { h, count } from './dom.js'
import { lab, line, server, shell, run } from './ask.js'
import { inTurn } from './busy.js'
import { compared, rivals, times } from './lab-compare.js'
import {
  fields,
  flagsComments,
  flagsOf,
  kinds,
  withFields,
  withoutFlagsComments,
  withPriorityQuantum
} from './lab-settings.js'
import { asTyped, editor, isList, traceOf } from './lab-sheet.js'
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

// work holds the answers to one problem and the user's step in them. Every problem gets a new object, so a late answer
// changes nothing that is shown. After an edit, the answer from before stays as work.outdated until the new one comes,
// so that its controls stay under the pointer.
let work = {}
const shownResult = () => work.result ?? work.outdated

// commented has the settings in the comments "# flags:" of the user's own trace, as a simulator has read them.
let commented = {}
const commentsKey = () => JSON.stringify([kind, flagsComments(trace)])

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
  if ('quantum' in flags) q.set('-priority-quantum', settings()['priority-quantum'] ?? '') // see readLinkedQuantum
  return `#/lab/${kind}?${q}`
}

// shownAddress returns the address of the shown problem at its step, if there is one.
const shownAddress = () => (exercises.length && !real ? withStep(address(), work.step) : undefined)

// left has the address and the table of the problem that each simulator showed last.
const left = {}

const isShown = () => server.lab || location.hash.startsWith('#/lab')

// go shows the problem after a change, at this step. The work on the problem before ends at once, and not with a later
// event of the address, so that its answer cannot come in between.
function go(step = 0, outdated) {
  const next = withStep(address(), step)
  if (isShown() && location.hash !== next) history.pushState(null, '', next)
  return solve(step, { outdated })
}

// revise shows the problem after an edit. The lab keeps its height, because a shorter page would scroll.
function revise() {
  keepHeight(true)
  go(work.step, work.result?.code === 0 ? work.result : work.outdated)
}

function keepHeight(on) {
  const place = document.querySelector('.lab')
  if (place) place.style.minHeight = on ? place.getBoundingClientRect().height + 'px' : ''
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

// givenSettings returns those that come with the problem.
const givenSettings = () => chosenExercise()?.settings ?? (commented.key === commentsKey() ? commented.settings : {})

// settings returns the user's settings, and for the others those of the problem.
const settings = () => ({ ...withFields(kind, givenSettings()), ...flags })

const comparesDisciplines = () => kind === 'sched' && compare && !quiz
const values = () => ({ ...settings(), compare: comparesDisciplines() ? 'true' : '' })

// problem returns the request for the shown problem, with some settings changed. Every view asks through it, so that
// all get the same answer.
function problem(changed = {}) {
  const sent = flagsOf(kind, { ...values(), ...changed })
  if (trace !== undefined) return { kind, trace: withoutFlagsComments(trace), flags: sent }
  if (seed !== undefined) delete sent.seed // the seed of the problem is also that of its lottery

  // dfsctl would bring back a setting of the exercise that was cleared, or that another kind of memory replaces.
  const chosen = chosenExercise()
  const dropped = name => flags[name] === '' || (kind === 'mem' && !(name in sent))
  if (chosen && Object.keys(chosen.settings).some(dropped)) {
    return { kind, trace: withoutFlagsComments(chosen.trace), flags: sent }
  }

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
  exercises = (await r.json()).map(e => ({ ...e, settings: withPriorityQuantum(e.settings) }))
}

// readComments asks a simulator for the settings in the user's trace. It returns the answer if that is a refusal.
async function readComments(mine) {
  const key = commentsKey()
  const answer = await lab({ kind, trace, only_settings: true })
  if (answer.code) return answer
  if (mine !== work) return
  commented = { key, settings: withPriorityQuantum(answer.result) }
  compare ||= answer.result.compare === 'true'
}

// readLinkedQuantum serves links that have one quantum for all disciplines. With priority alone, it is that one's.
function readLinkedQuantum() {
  if (flags.quantum !== undefined && !compare && settings().discipline === 'priority') {
    flags = { 'priority-quantum': flags.quantum, ...flags }
  }
}

// solve asks the simulators about the problem in the address, and opens their answer at a step.
async function solve(step, { outdated, linked }) {
  const mine = (work = { address: location.hash, step, outdated })
  if (!outdated) keepHeight(false)
  refresh()
  try {
    if (!exercises.length) await loadExercises()
    if (mine !== work) return
    if (!exercise && (kind === 'classic' || (seed === undefined && trace === undefined))) {
      exercise = problems()[0]?.name ?? ''
      mine.step ||= Infinity // the first step of the example would show an empty picture
    }
    if (flagsComments(trace) && commented.key !== commentsKey()) {
      mine.result = await readComments(mine)
      if (mine.result || mine !== work) return refresh()
    }
    if (linked) readLinkedQuantum()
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
async function check(text) {
  const mine = work
  if (!mine.problem) return // its settings are not known yet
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
    if (flagsComments(text)) flags = {}
    go()
  } catch (err) {
    if (mine === work) work = { result: { code: 1, err: err.message } }
    refresh()
  }
}

function set(name, value) {
  flags = { ...withFields(kind, flags), [name]: value }
  revise()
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

// retype takes an edited text. If its comments have new settings, these replace the user's.
function retype(text) {
  const comments = flagsComments(text)
  const hasNewSettings = comments && comments !== flagsComments(trace ?? latest()?.text)
  own(text)
  if (hasNewSettings) flags = {}
  revise()
}

// edit changes the rows of the problem's table. The table stays as typed, whatever the simulator answers.
function edit(change) {
  const sheet = latest()?.sheet
  if (!sheet) return // the user has just replaced that table with a text
  const next = { ...sheet, rows: change(sheet) }
  own(traceOf(next))
  known = { source: source(), sheet: next, edited: true }
  revise()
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

function asking(r) {
  const { answer, wrong } = work
  return h(
    'section',
    { class: 'card', 'data-key': 'quiz' },
    h('h2', null, 'Question'),
    kind === 'classic' && h('p', null, r.problem),
    h('p', null, r.question),
    h(
      'form',
      { class: 'row', onsubmit: (_, f) => check(f.elements.answer.value) },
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
const shownScenes = () => shownResult()?.result?.lab?.scenes ?? []
const shownStep = () => Math.min(work.step, shownScenes().length - 1)

function showStep(n) {
  work.step = n >= shownScenes().length - 1 ? Infinity : Math.max(0, n)
  noteStep(work)
  refresh()
}

function stage(r) {
  const film = r.lab
  const last = film.scenes.length - 1
  const step = shownStep()
  const button = (text, about, by, disabled) =>
    h('button', { onclick: () => showStep(shownStep() + by), disabled, 'aria-label': about }, text)
  const result = summary(r)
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
          oninput: (_, e) => showStep(Number(e.value))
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
  const result = shownResult()
  if (!result) return h('p', { class: 'faint' }, 'One moment …')
  if (result.code) {
    return h('section', { class: 'card' }, h('pre', { class: 'wrap bad', role: 'alert' }, refusal().text))
  }
  const r = result.result
  if (!r) return
  // The note comes last, because an edit may remove it.
  const note = result.err && h('p', { class: 'warn', role: 'alert' }, result.err)
  if (quiz && r.question) return [asking(r), note]
  if (r.disciplines) {
    const all = compared(r.disciplines, r.cpus, real)
    return [h('section', { class: 'card' }, h('h2', null, 'Side by side'), all, command(result.line)), note]
  }
  return [result.others && rivals(kind, result.others), stage(r), note, command(result.line)]
}

// textForm is where a problem is typed or opened. It is folded while the table can be edited.
const textForm = sheet =>
  h(
    'details',
    { 'data-key': 'own', open: !sheet && !!work.result },
    h('summary', null, 'As text, or from a file'),
    h(
      'form',
      { onsubmit: (_, f) => retype(f.elements.trace.value) },
      h(
        'textarea',
        {
          name: 'trace',
          rows: 8,
          spellcheck: 'false',
          onchange: (_, e) => retype(e.value),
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
  // After an edit of the text, the table from before holds the place of the next one.
  const { sheet } = latest() ?? (work.outdated ? known : {})
  const current = shownScenes()[shownStep()]?.row
  return h(
    'section',
    { class: 'card', 'data-key': 'sheet' + kind },
    h('h2', null, 'The problem'),
    sheet && h('div', { inert: !latest() }, editor(sheet, { edit, current, wrong: refusal().row })),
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

// origin says where the problem is from. An edit changes that, so the line is always there and has one height.
function origin() {
  const button = text => h('button', { class: 'small', onclick: another }, text)
  if (kind === 'classic') return button('Another order')
  if (trace !== undefined) return 'Your own problem.'
  if (seed !== undefined) return ['Made by chance.', button('Another one')]
  return chosenExercise() && 'Source: ' + chosenExercise().source
}

// settingsCard has the switches above the fields, whose number they change.
function settingsCard() {
  const all = problems()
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
      (kind === 'sched' || beside[kind]) && toggle('side by side', compare, on => (compare = on)),
      toggle('quiz', quiz, on => (quiz = on))
    ),
    h('div', { class: 'row settings' }, fields(kind, values(), set, exercise)),
    h('div', { class: 'row origin small faint' }, origin())
  )
}

// tab links to a simulator, with the problem that the user left there. The link of the current one does nothing.
function tab(name, title) {
  const current = !real && name === kind
  const onclick = current && (event => event.preventDefault())
  return h('a', { href: left[name]?.address ?? '#/lab/' + name, 'aria-current': current && 'true', onclick }, title)
}

export default {
  title: 'Lab',
  holdsInput: true,
  address: shownAddress,
  open({ rest, query }, redraw) {
    refresh = redraw
    if (location.hash === work.address && !work.result?.code && !real) return // the user comes back to the same step
    if (!real) left[kind] = { address: shownAddress(), known }
    kind = kinds[rest[0]] ? rest[0] : 'sched'
    known = left[kind]?.known ?? {}
    real = rest[0] === 'cluster'
    exercise = query.get('exercise') ?? ''
    seed = query.has('seed') ? Number(query.get('seed')) : undefined
    trace = query.get('trace') ?? undefined
    if (query.has('kept')) trace ??= kept[parseInt(query.get('kept'))] ?? kinds[kind].template
    since = query.get('since') ?? '1h'
    quiz = query.has('quiz')
    compare = query.has('compare')
    flags = Object.fromEntries([...query].filter(([k]) => k.startsWith('-')).map(([k, v]) => [k.slice(1), v]))
    solve(stepIn(query), { linked: true })
  },
  show(seen) {
    const wide = comparesDisciplines() // the charts of all disciplines need the whole width
    const editable = !real && kind !== 'classic'
    return [
      h('h1', null, 'Operating system lab'),
      h(
        'div',
        { class: 'tabs' },
        Object.entries(kinds).map(([k, { title }]) => tab(k, title)),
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
        h('div', { class: !work.result && work.outdated && 'outdated' }, shown())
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
