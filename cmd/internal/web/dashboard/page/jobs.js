import { h, bytes, clock, count, dash, lanes, none, rows, seconds, table } from './dom.js'
import { act, does, follow, partial, quoted, repeat, run, same, shell, sendForm } from './ask.js'
import { cut, fieldText, withoutCodes } from './exact.js'
import { taskOf } from './shared.js'

let chosen = ''
let task,
  result, // of the task, as dfsctl prints it
  output = '',
  outputIsCut = false,
  ended
let semaphores = []
const mostOutput = 200000
const mostEnded = 200 // the server's limit for the history and the chart
const remembered = '10000' // ended tasks that the cluster keeps

// commandOf splits a command line as a shell does, for quotes and backslashes. A line that needs more of a shell, such
// as a pipe or a variable, is given to sh.
export function commandOf(text) {
  const inShell = ['sh', '-c', text]
  if (/^\s*\w+=/.test(text)) return inShell
  const all = []
  let word,
    quote = ''
  for (let i = 0; i < text.length; i++) {
    const c = text[i]
    if (quote) {
      if (c === quote) quote = ''
      else if (c === '\\' && quote === '"' && '"\\$`'.includes(text[i + 1])) word += text[++i]
      else if (quote === '"' && '$`'.includes(c)) return inShell
      else word += c
    } else if (c === "'" || c === '"') {
      quote = c
      word ??= ''
    } else if (c === '\\' && i + 1 < text.length) word = (word ?? '') + text[++i]
    else if ('|&;<>()$`*?['.includes(c) || (word === undefined && '~#'.includes(c))) return inShell
    else if (/\s/.test(c)) {
      if (word !== undefined) all.push(word)
      word = undefined
    } else word = (word ?? '') + c
  }
  if (quote) return inShell // which names the open quote
  if (word !== undefined) all.push(word)
  return all
}

// said describes what a task runs. The command of a task that was given a program file has only the arguments.
function said({ name, command = [], function: called }) {
  if (called) return /^\d+$/.test(name) ? `${called}()` : `${called}() in ${name}` // a pipe is named by a number
  const hasName = command[0] === name || command[0]?.endsWith('/' + name)
  return quoted(hasName ? command : [name, ...command])
}

// failure says why a task has failed. An exit code means little if the program did not end by itself.
function failure(t) {
  if (t.cause && t.cause !== 'exited') return t.cause
  return t.signal ? `killed by ${t.signal}` : t.exit_code
}

// waits names the semaphores for which a running task waits.
function waits(t) {
  const names = semaphores.filter(s => s.waiters?.some(w => taskOf(w.process) === t.id)).map(s => s.name)
  return names.length ? ` (waits for semaphore ${names.join(', ')})` : ''
}

const lives = t => t.state === 'pending' || t.state === 'running'
const state = t => [
  h('i', { class: 'dot ' + t.state }),
  t.state,
  t.state === 'failed' && failure(t) ? ` (${failure(t)})` : '',
  t.state === 'running' ? waits(t) : ''
]

const list = (name, tasks, redraw, rest) =>
  table(
    ['Task', 'Program', 'State', 'Peer', 'Owner', '#Waited', '#Ran'],
    rows(
      name,
      tasks,
      t =>
        h(
          'tr',
          { 'data-key': t.id, class: t.id === chosen && 'here' },
          h('td', null, h('a', { href: '#/jobs/' + t.id }, t.id)),
          h('td', { class: 'long' }, cut(t.label || said(t))),
          h('td', { class: 'tight' }, state(t)),
          h('td', { class: 'tight' }, dash(t.peer)),
          h('td', null, t.owner_name ?? t.owner),
          h('td', { class: 'n' }, seconds(t.waiting_seconds)),
          h('td', { class: 'n' }, t.state === 'pending' ? '-' : seconds(t.execution_seconds))
        ),
      redraw,
      rest
    )
  )

// beginning returns the time from which the chart is drawn. It leaves out what ran before a long pause, if the tasks
// that run now would otherwise be too thin to see.
function beginning(tasks, end) {
  const oldest = Math.min(...tasks.filter(t => t.running).map(t => t.start))
  if (oldest === Infinity) return 0
  let from = 0,
    busy = 0
  for (const t of tasks.toSorted((a, b) => a.start - b.start)) {
    if (t.start > oldest) break
    if (t.start - busy > Math.max(60000, 10 * (end - t.start))) from = t.start
    busy = Math.max(busy, t.end)
  }
  return from
}

// chart draws which task ran when, one row for each slot of a machine.
function chart(slots, historyIsCut) {
  const tasks = slots.flatMap(l => l.tasks)
  const end = Math.max(1, ...tasks.map(t => t.end))
  const from = beginning(tasks, end)
  const slice = t => ({
    start: t.start - from,
    end: t.end - from,
    running: t.running,
    label: t.id,
    fill: `hsl(${(Number(t.id) * 47) % 360} 55% 68%)`,
    title: `${t.id} ${t.label || t.name}: ${t.running ? 'running for ' : ''}${seconds((t.end - t.start) / 1000)}`
  })
  const list = slots.map(l => ({ name: l.peer, slices: l.tasks.filter(t => t.start >= from).map(slice) }))
  const live = tasks.some(t => t.running)
  const scale = seconds((end - from) / 1000) + (live ? ', now' : '')
  return [
    h('div', { class: 'scroll' }, lanes('tasks over time', list.filter(l => l.slices.length), end - from, { scale })),
    live && h('p', { class: 'small faint' }, 'Tasks with a dashed edge are running.'),
    (historyIsCut || tasks.some(t => t.start < from)) &&
      partial('Earlier tasks are not drawn.', ['sched', 'gantt', '--all', '--running'])
  ]
}

function details() {
  const card = { class: 'card', 'data-key': 'task', id: 'chosen' }
  if (!task) return h('section', card, h('p', { class: 'faint' }, 'One moment …'))
  return h(
    'section',
    card,
    h(
      'div',
      { class: 'row apart' },
      h('h2', null, `Task ${task.id}`, task.label && `: ${task.label}`),
      h('a', { href: '#/jobs', 'aria-label': 'close the details' }, 'close')
    ),
    task.name && h('p', null, h('code', null, said(task))),
    h(
      'p',
      null,
      state(task),
      task.peer && ` on ${task.peer}`,
      task.gpu_indexes && ` with GPU ${task.gpu_indexes.join(', ')}`,
      task.attempt > 1 && `, attempt ${task.attempt}`,
      task.submitted && `, submitted ${clock(task.submitted)} by ${task.owner_name ?? task.owner}`
    ),
    task.error && task.error !== task.state && h('p', { class: 'bad exact' }, withoutCodes(task.error)),
    task.notes?.map(note => h('p', { class: 'small' }, `Note: ${note}`)),
    task.memory_peak_bytes > 0 &&
      h(
        'p',
        { class: 'small faint' },
        `${bytes(task.memory_peak_bytes)} of memory, ${seconds(task.cpu_seconds)} of processor time`
      ),
    task.reasons?.length > 0 && [
      h('p', { class: 'small' }, task.state === 'pending' ? 'Why it waits:' : 'Why it ran there:'),
      h(
        'ul',
        { class: 'small' },
        task.reasons.map(r => h('li', null, r))
      )
    ],
    result && result !== 'null' && h('p', { class: 'long' }, 'Result: ', h('code', { class: 'exact' }, result)),
    h(
      'div',
      { class: 'row' },
      lives(task) && act('Cancel', ['task', 'cancel', task.id], { class: 'danger' }),
      ['failed', 'cancelled'].includes(task.state) && act('Run again', ['task', 'retry', task.id])
    ),
    h('h3', null, lives(task) ? 'Output, live' : 'Output'),
    outputIsCut &&
      h(
        'p',
        { class: 'small warn' },
        'This is only the end of the output. ',
        h('a', { href: 'output/' + task.id, download: `task-${task.id}.txt` }, 'Download all of it')
      ),
    output
      ? h(
          'pre',
          { class: 'wrap', tabindex: 0, id: 'output', 'data-key': task.id, 'data-from-end': true },
          withoutCodes(output)
        )
      : h('p', { class: 'faint' }, ended?.err || (ended ? 'It has printed nothing.' : 'Nothing yet.')),
    same('task logs -f ' + task.id, 'task why ' + task.id)
  )
}

// follows shows the chosen task and its output until the user goes on. A task that is run again gets a new output.
function follows(redraw) {
  let quiet
  const listen = () => {
    output = ''
    outputIsCut = false
    ended = undefined
    const more = text => {
      outputIsCut ||= output.length + text.length > mostOutput
      output = (output + text).slice(-mostOutput)
      redraw()
    }
    quiet = follow('logs', chosen, more, a => {
      ended = a
      redraw()
    })
  }
  listen()
  const stop = repeat(
    1000,
    () => run(['task', 'info', '--json', '--', chosen]),
    a => {
      const before = task
      task = a.doc?.id ? a.doc : { id: chosen, state: '', name: '', error: a.err }
      result = fieldText(a.out, 'result')
      if (ended && before && task.state && (lives(task) > lives(before) || task.attempt !== before.attempt)) listen()
      redraw()
    }
  )
  return () => {
    stop()
    quiet()
  }
}

async function startTask(typed) {
  const args = commandOf(typed)
  if (!args.length) return
  const from = location.hash
  const answer = await does(['run', '--detach', '--', ...args])
  if (!answer.code && location.hash === from) location.hash = '#/jobs/' + answer.out.trim()
  return answer
}

const backlog = q =>
  `${count(q.running, 'task')} running, ${q.pending.toLocaleString()} waiting, ordered by ${q.discipline}.`

// cards lists the GPUs that the peers offer, if there are any.
function cards(peers = []) {
  const user = (p, c) => (c.task ? h('a', { href: '#/jobs/' + c.task }, c.task) : p.here ? 'free' : 'unavailable')
  const row = (p, c) => h('tr', null, [p.peer, `${c.index}`, c.name, user(p, c)].map(cell => h('td', null, cell)))
  const head = ['Peer', 'GPU', 'Model', 'Task']
  const all = peers.flatMap(p => (p.gpus ?? []).map(c => row(p, c)))
  return (
    all.length > 0 &&
    h('section', { class: 'card', 'data-key': 'gpus' }, h('h2', null, 'GPUs'), table(head, all))
  )
}

const running = t => t.state === 'running'

export default {
  title: 'Tasks',
  docs: () => ['tasks', 'history', 'queue', 'gantt', 'sems'],
  open({ rest }, redraw) {
    if (rest[0] !== chosen) task = undefined
    chosen = rest[0] ?? ''
    return chosen ? follows(redraw) : undefined
  },
  show({ tasks, tasksTrouble, history, queue, gantt, sems }, redraw) {
    semaphores = sems?.semaphores ?? []
    const now = tasks?.tasks ?? []
    const beyond = tasks?.more && queue ? Math.max(1, queue.pending + queue.running - now.length) : 0
    const historyIsCut = history?.tasks.length >= mostEnded
    return [
      h('h1', null, 'Tasks'),
      h(
        'p',
        { class: 'lead faint' },
        queue ? backlog(queue) : '\u00a0'
      ),
      tasksTrouble && h('p', { class: 'bad' }, tasksTrouble),
      h(
        'form',
        { class: 'row card', onsubmit: (_, f) => sendForm(f, startTask) },
        h('input', {
          name: 'command',
          class: 'wide mono',
          placeholder: 'a command, such as: nproc',
          'aria-label': 'command to run',
          required: true
        }),
        h(
          'button',
          { class: 'main', title: shell(['run', '--detach', '--', 'COMMAND']) },
          'Run on the least loaded machine'
        )
      ),
      chosen && details(),
      h(
        'section',
        { class: 'card tasks', 'data-key': 'now' },
        h('h2', null, 'Waiting and running'),
        now.length
          ? list('now', [...now.filter(running), ...now.filter(t => !running(t))], redraw, beyond)
          : !tasksTrouble && none(tasks, 'Nothing waits or runs.'),
        tasks?.more && partial(`This list ends after the oldest ${count(now.length, 'task')}.`, ['task', 'list'])
      ),
      cards(queue?.peers),
      gantt?.lanes?.length > 0 &&
        h(
          'section',
          { class: 'card', 'data-key': 'chart' },
          h('h2', null, 'What runs and ran where'),
          chart(gantt.lanes, historyIsCut)
        ),
      h(
        'section',
        { class: 'card tasks', 'data-key': 'past' },
        h('h2', null, 'Ended'),
        history?.tasks.length
          ? list('past', history.tasks.toReversed(), redraw)
          : !tasksTrouble && none(history, 'No task has ended yet.'),
        historyIsCut &&
          partial(`This list ends after the newest ${mostEnded} tasks.`, ['task', 'history', '--limit', remembered])
      ),
      same('task list', 'task history', 'sched gantt --running')
    ]
  }
}
