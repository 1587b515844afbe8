// Links that share a file or a folder, or collect uploads.

import { h, table } from './dom.js'
import { asked, get, host } from './host.js'
import { day, dialog, question } from './parts.js'

// inDays returns a local date as a field takes it.
const inDays = n => new Date(Date.now() + n * 864e5 - new Date().getTimezoneOffset() * 6e4).toISOString().slice(0, 10)

function stateOf(l) {
  if (l.paused) return 'paused: its folder was moved or deleted. Moving it back revives the link; a restore does not.'
  return `${l.upload ? 'File request' : 'Share link'}, expires ${day(l.until)}`
}

export function share(e) {
  const route = 'links/' + e.path
  let until = inDays(7)
  let upload = false
  let password = ''
  let made, wrong, busy, copied
  const links = asked(() => redraw())
  const change = async (method, query, body) => {
    busy = true
    redraw()
    const to = `${route}?${new URLSearchParams(query)}`
    const a = await get(to, { method, body }).catch(err => ({ wrong: err.message }))
    if (a.url) made = { ...a, url: new URL(a.url, location.origin).href }
    else if (!a.wrong && query.id === made?.id) made = undefined
    wrong = a.wrong
    busy = copied = false
    redraw()
    links.ask(route)
  }
  const make = () =>
    box.firstChild.reportValidity() &&
    change(
      'POST',
      { until: new Date(until + 'T23:59:59').toISOString(), ...(upload && { upload }) },
      password ? new URLSearchParams({ password }) : undefined
    )
  const copy = async () => {
    box.querySelector('#address').select()
    const written = navigator.clipboard?.writeText(made.url).then(() => true) // there is none without encryption
    copied = (await written?.catch(() => false)) || document.execCommand('copy')
    redraw()
  }
  const button = (label, onclick, kind) => h('button', { type: 'button', class: kind, onclick }, label)
  const choice = (value, title, text) =>
    h(
      'label',
      { class: 'choice' },
      h('input', { type: 'radio', name: 'upload', checked: upload === value, onchange: () => (upload = value) }),
      h('span', null, h('b', null, title), h('span', { class: 'small faint' }, text))
    )
  const form = () => [
    e.dir && host.writes
      ? [
          choice(false, 'View and download', 'Visitors see and download everything in it.'),
          choice(true, 'File request', 'Visitors upload into it, and see nothing.')
        ]
      : h('p', { class: 'faint' }, 'Visitors can download it without a login.'),
    h(
      'label',
      { class: 'until' },
      'Expires',
      h('input', { type: 'date', required: true, min: inDays(0), value: until, oninput: (_, at) => (until = at.value) })
    ),
    h(
      'label',
      { class: 'password' },
      'Password',
      // It is visible: its maker must pass it on, and a browser would fill a hidden field with the login's password.
      h('input', {
        class: 'wide',
        placeholder: 'optional',
        minlength: 8,
        autocomplete: 'off',
        autocapitalize: 'none',
        autocorrect: 'off',
        spellcheck: 'false',
        value: password,
        oninput: (_, at) => (password = at.value),
        onkeydown: event => {
          if (event.key !== 'Enter') return
          event.preventDefault()
          if (!busy) make()
        }
      })
    )
  ]
  const result = () => [
    h('input', { id: 'address', readonly: true, value: made.url, 'aria-label': 'share link' }),
    h('p', { class: 'small faint' }, 'Copy it now: it is shown only once. Visitors must be able to reach this server.'),
    made.protected && h('p', { class: 'small faint' }, 'Send the password separately from the link.'),
    h(
      'div',
      { class: 'row' },
      button(copied ? 'Copied' : 'Copy link', copy, 'main'),
      navigator.share && button('Send', () => navigator.share({ url: made.url }).catch(() => {}))
    )
  ]
  const row = l =>
    h(
      'tr',
      { 'data-key': l.id },
      h(
        'td',
        { class: 'long' },
        l.name || e.name,
        h('div', { class: 'small faint' }, stateOf(l)),
        l.protected && h('div', { class: 'small faint' }, 'with a password')
      ),
      h('td', { class: 'n' }, button('Remove', () => change('DELETE', { id: l.id }), 'small danger'))
    )
  const { box, redraw } = dialog(buttons => [
    question('Share link for ', e.name),
    made ? result() : form(),
    (wrong || links.err) && h('p', { class: 'bad', role: 'alert' }, wrong || links.err),
    links.doc?.length > 0 && [h('h3', null, 'Your share links'), table(null, links.doc.map(row))],
    made ? buttons() : buttons('Create link', { type: 'button', disabled: busy, onclick: make })
  ])
  links.ask(route)
}
