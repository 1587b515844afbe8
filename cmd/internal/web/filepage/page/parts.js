// Dialogs, notices and icons.

import { h, draw } from './dom.js'

// dialog shows a form above the page. Content returns its parts, and is called again by redraw.
export function dialog(content, submit) {
  const box = document.body.appendChild(h('dialog', { 'aria-labelledby': 'question' }))
  const close = () => {
    box.close()
    box.remove()
    removeEventListener('hashchange', close)
  }
  const onsubmit = (_, form) => {
    if (!submit) return
    close()
    submit(form)
  }
  const buttons = (label, props) =>
    h(
      'div',
      { class: 'row buttons' },
      h('button', { type: 'button', onclick: close }, label ? 'Cancel' : 'Close'),
      label && h('button', { class: 'main', ...props }, label)
    )
  const redraw = () => draw(box, h('form', { onsubmit }, content(buttons)))
  box.addEventListener('close', close)
  addEventListener('hashchange', close)
  redraw()
  box.showModal()
  return { box, redraw, close }
}

export const question = (...text) => h('h2', { id: 'question', class: 'long' }, text)

// notices returns the place for messages at the foot of the window.
export const notices = () =>
  document.getElementById('notices') ?? document.body.appendChild(h('div', { id: 'notices' }))

export const day = t => new Date(t).toLocaleDateString(undefined, { dateStyle: 'long' })

// Fonts with such signs are not everywhere.
const ring = 'M3 12a9 9 0 1 0 18 0 9 9 0 1 0-18 0'
const icons = {
  dir: 'M3 5h6l2 3h10v11H3z',
  file: 'M5 3h9l5 5v13H5zM14 3v5h5',
  text: 'M5 3h9l5 5v13H5zM9 12h6M9 16h6',
  pdf: 'M5 3h9l5 5v13H5zM14 3v5h5M9 13h6M9 17h6',
  image: 'M3 5h18v14H3zM3 16l5-5 5 5 3-3 5 4M16 9h.1',
  video: ring + 'M10 8.5l5.5 3.5-5.5 3.5z',
  audio: 'M12 17V4l6 3M12 17a3 3 0 1 0 0 .1',
  link: 'M4 18c0-6 4-8 15-8M14 5l5 5-5 5',
  other: 'M12 4l8 8-8 8-8-8z',
  close: 'M6 6l12 12M18 6L6 18',
  previous: 'M15 5l-7 7 7 7',
  next: 'M9 5l7 7-7 7',
  details: ring + 'M12 11v5M12 8v.1',
  download: 'M12 4v11M7 11l5 5 5-5M5 20h14',
  upload: 'M12 16V4M7 9l5-5 5 5M4 15v5h16v-5',
  sent: 'M5 13l4 4L19 7'
}

export const icon = (name, props = { 'aria-hidden': 'true' }) =>
  h('svg', { class: 'icon is-' + name, viewBox: '0 0 24 24', ...props }, h('path', { d: icons[name] }))

// sign shows the kind of an entry.
export const sign = e => icon((e.kind === 'file' && e.shows) || e.kind, { role: 'img', 'aria-label': e.kind })
