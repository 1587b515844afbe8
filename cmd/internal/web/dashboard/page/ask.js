// What the page asks the server: commands of dfsctl, documents that change, output that goes on.

import { h, draw } from './dom.js'
import { confirmed, inTurn } from './busy.js'
import { parse } from './exact.js'
import { newChangeId } from './host.js'

/**
 * server describes the dfsctl that serves the page. It is filled in before the first view opens.
 * @type {{
 *   lab?: boolean, mounted?: boolean, sample?: string, dev_peers?: Record<string, { stop: string, start: string }>
 * }}
 */
export const server = {}

// quoted writes arguments as a shell takes them.
export const quoted = args =>
  args.map(a => (/^[\w@%+=:,./-]+$/.test(a) ? a : "'" + a.replaceAll("'", "'\\''") + "'")).join(' ')
export const shell = args => quoted(['dfsctl', ...args])

async function post(path, body, headers = {}) {
  const r = await fetch(path, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json', ...headers },
    body: JSON.stringify(body)
  }).catch(() => {
    throw Object.assign(new Error('dfsctl does not answer. Start it again where it ran.'), { unanswered: true })
  })
  if (r.status === 401) location.reload()
  if (!r.ok) throw Object.assign(new Error((await r.text()).trim()), { unanswered: r.status === 502 })
  return r.json()
}

// run runs a command and returns its answer; with --json also the document. A file, written as in a link, stands
// for {} at the start of an argument. If changes is set, the command runs once even if the browser repeats the request.
/** @type {(args: string[], options?: { input?: string, file?: string, changes?: boolean }) => Promise<any>} */
export async function run(args, { input = '', file, changes } = {}) {
  const a = await post('run', { args, in: input, file }, changes ? newChangeId() : {})
  if (a.out.startsWith('{')) {
    try {
      a.doc = parse(a.out)
    } catch {
      /* text that looks like a document */
    }
  }
  return a
}

export const lab = problem => post('lab', { ...problem, only_scenes: true })

// live calls news with each document named, whenever it has changed. It returns a function that ends this.
export function live(docs, news) {
  if (!docs.length) return () => {}
  const source = new EventSource('live?' + docs.map(d => 'doc=' + encodeURIComponent(d)).join('&'))
  for (const name of docs.map(d => d.split(':')[0])) {
    source.addEventListener(name, event => {
      const a = JSON.parse(event.data)
      let doc
      try {
        doc = a.out && parse(a.out)
      } catch {
        doc = undefined
      }
      news(name, doc || undefined, a.err)
    })
  }
  source.onerror = () =>
    news(
      '',
      undefined,
      source.readyState === EventSource.CLOSED
        ? 'You are not logged in any more. Type dfsctl dashboard, and open the link that it prints.'
        : 'dfsctl dashboard does not answer. Type it again where it ran, and open the link that it prints.'
    )
  source.onopen = () => news('', undefined, '')
  return () => source.close()
}

// follow calls more with the output of a command while it runs, and ended with its exit code.
export function follow(what, of, more, ended = () => {}) {
  const source = new EventSource('follow?' + new URLSearchParams({ what, of }))
  source.addEventListener('out', event => more(JSON.parse(event.data)))
  source.addEventListener('end', event => {
    source.close()
    ended(JSON.parse(event.data))
  })
  source.onerror = () => {
    source.close()
    ended({ code: 1, err: 'The connection to dfsctl dashboard broke.' })
  }
  return () => source.close()
}

// repeat calls ask now and then again and again, and passes each answer to take. It rests for ms between calls, and
// longer after a slow one. It returns a function that ends this; an answer that comes after the end is dropped.
export function repeat(ms, ask, take) {
  let timer,
    ended = false
  const once = async () => {
    const began = Date.now()
    const answer = await ask().catch(err => ({ code: 1, out: '', err: err.message }))
    if (ended) return
    timer = setTimeout(once, Math.max(ms, Math.min(5 * (Date.now() - began), 5 * ms)))
    take(answer)
  }
  once()
  return () => {
    ended = true
    clearTimeout(timer)
  }
}

// line shows a command with a button that copies it.
export const line = text =>
  h(
    'div',
    { class: 'line' },
    h('code', null, text),
    h('button', { onclick: (_, e) => copy(e, text), title: 'copy' }, 'copy')
  )

async function copy(button, text) {
  try {
    await navigator.clipboard.writeText(text)
  } catch {
    // without encryption browsers offer no clipboard
    const area = document.createElement('textarea')
    area.value = text
    document.body.append(area)
    area.select()
    document.execCommand('copy')
    area.remove()
  }
  button.textContent = 'copied'
  setTimeout(() => {
    button.textContent = 'copy'
  }, 1500)
}

const panel = document.getElementById('console')

// hush takes the panel away when the user goes on to another view.
export const hush = () => {
  panel.hidden = true
}

// said shows a command and what it answered at the foot of the page.
export function said(text, answer) {
  panel.hidden = false
  const out = answer && [answer.out, answer.err].filter(Boolean).join('\n').trim()
  draw(
    panel,
    h(
      'div',
      { class: 'row apart' },
      h('code', null, '$ ' + text),
      h(
        'span',
        { class: 'row' },
        answer &&
          h(
            'span',
            { class: answer.code ? 'bad' : 'good', role: 'status' },
            answer.unanswered ? 'outcome unknown' : answer.code ? 'exit code ' + answer.code : 'done'
          ),
        h(
          'button',
          {
            onclick: () => {
              panel.hidden = true
            }
          },
          'close'
        )
      )
    ),
    out && h('pre', { class: 'wrap' }, out)
  )
}

// runInTurn runs a command after the earlier ones with the same first two words. A cancellation waits for nothing.
function runInTurn(args, options) {
  const failure = ({ message, unanswered }) => ({ code: 1, out: '', err: message, unanswered })
  const request = () => run(args, options).catch(failure)
  return args[1] === 'cancel' ? request() : inTurn(args.slice(0, 2).join(' '), request)
}

// does runs a command that changes something, and shows it. Full is the path of the file for people. Input is the
// user's text among the arguments: if that is "-", dfsctl reads the text from standard input.
export async function does(args, { file, full, input, then, sure } = {}) {
  const pipe = input === '-' ? 'printf %s - | ' : ''
  const text = pipe + shell(args.map(a => (a.startsWith('{}') && full ? full + a.slice(2) : a)))
  if (sure && !confirmed(sure + '\n\n' + text)) return
  said(text)
  const answer = await runInTurn(args, { file, input, changes: true })
  said(text, answer)
  if (!answer.code && then) then(answer)
  return answer
}

// sendForm calls send with the values of a form's named fields, in their order, and returns the answer. After a success
// it empties the form, unless the user has typed on.
export async function sendForm(form, send) {
  const values = () => [...new FormData(form).values()]
  const sent = values()
  const answer = await send(...sent)
  if (answer?.code === 0 && values().every((value, i) => value === sent[i])) form.reset()
  return answer
}

// act is a button that runs a command. Its title is the command line that does the same.
export const act = (label, args, options = {}) =>
  h(
    'button',
    {
      class: options.class,
      title: shell(args),
      disabled: options.disabled,
      onclick: () => does(args, options)
    },
    label
  )

// partial says that a list is cut, and offers the command that prints all of it.
export const partial = (text, args) =>
  h('p', { class: 'small faint partial' }, text, ' ', act('Show all', args, { class: 'small' }))

// same names the command that prints what a view shows.
export const same = (...lines) =>
  h(
    'p',
    { class: 'same' },
    'On the command line: ',
    lines.map((l, i) => [i > 0 && ', ', h('code', null, 'dfsctl ' + l)])
  )
