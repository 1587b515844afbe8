// Elements, and how a view that is drawn anew keeps what the user does in it: focus, selection, scrolling, typed text.

import { activate } from './busy.js'

const svgTags = new Set(['svg', 'g', 'rect', 'line', 'path', 'circle', 'text', 'title', 'polygon'])
const listened = new Set()

// plain shows the characters that would turn the text around them, as in "gnp.exe" written backwards.
const plain = s => s.replace(/[\u202a-\u202e\u2066-\u2069]/g, c => '\\u' + c.charCodeAt(0).toString(16))

// h makes an element. Props that begin with "on" are handlers, others attributes; strings become text, never markup.
export function h(tag, props, ...kids) {
  const e = svgTags.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag)
  e.handlers = {}
  for (const [name, value] of Object.entries(props ?? {})) {
    if (value === undefined || value === null || value === false) continue
    if (name.startsWith('on')) {
      listen(name.slice(2))
      e.handlers[name.slice(2)] = value
    } else if (name === 'width%') e.dataset.width = value
    else e.setAttribute(name, value === true ? '' : value)
  }
  const shown = kids.flat(Infinity).filter(k => k !== undefined && k !== null && k !== false)
  e.append(...shown.map(k => (k.nodeType ? k : plain(String(k)))))
  return e
}

// listen has one listener of the document serve all elements, so that handlers move with a redrawn element.
function listen(type) {
  if (listened.has(type)) return
  listened.add(type)
  document.addEventListener(
    type,
    event => {
      for (let e = event.target; e && e !== document; e = e.parentNode) {
        const handler = e.handlers?.[type]
        if (!handler) continue
        if (type === 'submit') event.preventDefault()
        if (type === 'submit' || type === 'click') activate(e, () => handler(event, e))
        else handler(event, e)
        return
      }
    },
    true
  )
}

// A click needs the same element under the pointer when the button goes down and when it comes up. So drawings wait
// in between. The press itself often causes one, because it ends the editing of a field.
let pressed = false
const postponed = new Map() // the latest drawing of each place

function press(event) {
  release() // of an earlier press whose end the page has missed
  // A slider shows its effect while it is dragged, and the page may never learn of the release in a menu.
  pressed = event.button === 0 && !event.target.closest?.('input[type=range], select')
}

function release() {
  if (!pressed) return
  pressed = false
  setTimeout(() => pressed || postponed.forEach((wanted, place) => drawNow(place, wanted))) // after the click
}

addEventListener('pointerdown', press, true)
for (const type of ['pointerup', 'pointercancel', 'contextmenu', 'keydown']) addEventListener(type, release, true)
addEventListener('pointermove', event => event.buttons || release(), true) // it was released outside the window
addEventListener('blur', release)

// draw makes the children of place equal to kids, and changes only what differs. During a click it does so afterwards,
// unless the place is still empty.
export function draw(place, ...kids) {
  const wanted = h('div', null, ...kids)
  if (pressed && place.firstChild) postponed.set(place, wanted)
  else drawNow(place, wanted)
}

function drawNow(place, wanted) {
  postponed.delete(place)
  children(place, wanted)
  for (const e of place.querySelectorAll('[data-width]')) e.style.width = e.dataset.width + '%'
  for (const e of place.querySelectorAll('[data-from-end]')) {
    if (!e.opened) e.scrollTop = e.scrollHeight
    e.opened = true
  }
}

// children reuses a child with the same tag and key; those without a key in their order. It removes the others first,
// because an element that is moved loses the focus.
function children(old, wanted) {
  const spare = new Map() // older phones lack Map.groupBy
  for (const k of [...old.childNodes].reverse()) spare.get(kindOf(k))?.push(k) ?? spare.set(kindOf(k), [k])
  const pairs = [...wanted.childNodes].map(w => [spare.get(kindOf(w))?.pop(), w])
  for (const left of spare.values()) left.forEach(k => k.remove())
  let at = old.firstChild
  for (const [match, w] of pairs) {
    if (match && match === at) at = at.nextSibling
    else old.insertBefore(match ?? w, at)
    if (match) change(match, w)
  }
}

const kindOf = node => `${node.nodeName} ${node.dataset?.key ?? ''}`

const typedIn = input => document.activeElement === input && input.type !== 'range'

function change(old, wanted) {
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== wanted.data) old.data = wanted.data
    return
  }
  old.handlers = wanted.handlers
  for (const { name } of [...old.attributes]) {
    if (!wanted.hasAttribute(name) && !['style', 'open', 'src', 'aria-busy'].includes(name)) old.removeAttribute(name)
  }
  for (const { name, value } of wanted.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value)
  }
  if (old.nodeName === 'TEXTAREA') {
    // What the user has typed stays until there is another text, and in any case while they type.
    if (old.defaultValue === wanted.defaultValue) return
    const typing = typedIn(old) && old.value !== old.defaultValue
    old.defaultValue = wanted.defaultValue
    if (!typing) old.value = wanted.defaultValue
    return
  }
  if (old.nodeName === 'INPUT') {
    if (wanted.hasAttribute('value') && !typedIn(old)) old.value = wanted.getAttribute('value')
    if (old.type === 'checkbox' || old.type === 'radio') old.checked = wanted.hasAttribute('checked')
    return
  }
  const stays = old.nodeName === 'PRE' && old.scrollTop + old.clientHeight >= old.scrollHeight - 4
  children(old, wanted)
  if (old.nodeName === 'SELECT' && document.activeElement !== old) {
    const chosen = [...wanted.options].find(o => o.hasAttribute('selected'))
    if (chosen) old.value = chosen.value
  }
  if (stays) old.scrollTop = old.scrollHeight // output that is read at its end
}

// bytes writes sizes as dfsctl does, in powers of ten.
export const bytes = n => {
  if (n === undefined || n === null) return '-'
  if (n < 1000) return Math.round(n) + ' B'
  let i = -1
  for (; n >= 999.95 && i < 5; i++) n /= 1000
  return n.toFixed(1) + ' ' + 'kMGTPE'[i] + 'B'
}

export const seconds = s => {
  if (s === undefined || s === null) return '-'
  if (s < 1) return Math.round(s * 1000) + ' ms'
  if (s < 10) return s.toFixed(1) + ' s'
  s = Math.round(s)
  if (s < 60) return s + ' s'
  if (s < 3600) return `${Math.floor(s / 60)} min ${s % 60} s`
  if (s < 86400 * 2) return `${Math.floor(s / 3600)} h ${Math.floor((s % 3600) / 60)} min`
  return Math.round(s / 86400) + ' days'
}

export const clock = t => (t ? new Date(t).toLocaleString(undefined, { dateStyle: 'short', timeStyle: 'medium' }) : '-')
// moment writes a time for a narrow column: the time of day for today, else the date. The whole time is its title.
export function moment(t) {
  const today = new Date(t).toDateString() === new Date().toDateString()
  const text = new Date(t).toLocaleString(undefined, today ? { timeStyle: 'medium' } : { dateStyle: 'medium' })
  return h('time', { datetime: t, title: clock(t) }, text)
}

export const count = (n, one, many = one + 's') => `${n.toLocaleString()} ${n === 1 ? one : many}`
export const dash = s => (s === undefined || s === null || s === '' ? '-' : s)

export const bar = (part, whole) => {
  const percent = whole > 0 ? Math.min(100, (part / whole) * 100) : 0
  return h(
    'div',
    { class: 'bar', role: 'img', 'aria-label': percent.toFixed(0) + ' % used' },
    h('i', { 'width%': percent.toFixed(1), class: percent > 90 && 'full' })
  )
}

// lanes draws a row of slices for each { name, slices }, from 0 to end. A slice is { start, end, fill, title }, and may
// have a label, run yet, and be one level of several. The rows stretch with the window and the text keeps its size.
export function lanes(about, list, end, { levels = 1, scale } = {}) {
  const tall = Math.max(20, Math.min(48, 6 * levels))
  const room = Math.min(innerWidth, 1170) - 170 // pixels, roughly
  const percent = n => (100 * n) / end + '%'
  const slice = s => [
    h(
      'rect',
      {
        x: percent(s.start),
        width: percent(Math.max(s.end - s.start, end / 500)),
        y: ((s.level ?? 0) * tall) / levels,
        height: tall / levels,
        fill: s.fill,
        class: s.running ? 'running' : (room * (s.end - s.start)) / end > 4 && 'parted'
      },
      h('title', null, s.title)
    ),
    s.label &&
      levels === 1 &&
      (room * (s.end - s.start)) / end > 8 * s.label.length + 2 &&
      h('text', { x: percent((s.start + s.end) / 2), y: 14, 'text-anchor': 'middle' }, s.label)
  ]
  return h(
    'div',
    { class: 'lanes', role: 'img', 'aria-label': about },
    list.map(l => [h('span', { title: l.name }, l.name), h('svg', { height: tall }, l.slices.map(slice))]),
    scale && [h('span'), h('div', { class: 'row apart faint' }, h('span', null, '0'), h('span', null, scale))]
  )
}

export const table = (heads, rows) =>
  h(
    'div',
    { class: 'scroll' },
    h(
      'table',
      null,
      heads &&
        h(
          'thead',
          null,
          h(
            'tr',
            null,
            heads.map(t => h('th', { class: t.startsWith('#') && 'n' }, t.replace('#', '')))
          )
        ),
      h('tbody', null, rows)
    )
  )

const opened = new Map() // lists of which the user wants to see more, with the number of rows

// rows makes the first rows of a long list, and a button for more of them. What is not shown costs nothing. A list that
// goes on on the server has more items than are here: rest.
export function rows(name, items, row, redraw, rest = 0) {
  const most = opened.get(name) ?? 20
  const left = items.length - most
  return [
    items.slice(0, most).map(row),
    (left > 0 || rest > 0) &&
      h(
        'tr',
        { 'data-key': 'more ' + name },
        h(
          'td',
          { colspan: 9 },
          left > 0 &&
            h(
              'button',
              {
                onclick: () => {
                  opened.set(name, most + 200)
                  redraw()
                }
              },
              'Show more'
            ),
          h('span', { class: 'faint' }, ` ${(Math.max(left, 0) + rest).toLocaleString()} more`)
        )
      )
  ]
}

// none says that a list is empty, or that nobody knows yet.
export const none = (doc, text) => h('p', { class: 'empty' }, doc ? text : 'One moment …')
