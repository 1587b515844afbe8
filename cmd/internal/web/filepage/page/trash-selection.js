// @ts-check
// Selecting entries of the trash, and restoring them together.

import { h, count } from './dom.js'
import { get, host } from './host.js'
import { passes } from './retry.js'

/** @typedef {{ id: string, name: string, path: string }} Entry */

const selected = new Set() // IDs
let listRoute = '' // of the list that they belong to
/** @type {{ ended: number, total: number, stopped: boolean } | undefined} the restore under way */
let running

/** @type {(deed: object, result?: object) => void} */
const report = (deed, result) => /** @type {any} */ (host).report(deed, result) // each server adds its own

/** @param {{ ended: number, total: number }} progress */
const progressText = ({ ended, total }) => `Restoring … ${ended.toLocaleString()} of ${total.toLocaleString()}`

// restoreAll restores entries in their order, which is the newest first. So if a name was deleted twice, its last file
// gets it. The server overwrites nothing. Entries that fail stay selected.
/** @type {(entries: Entry[], then: () => unknown, redraw: () => void) => Promise<void>} */
async function restoreAll(entries, then, redraw) {
  const progress = { ended: 0, total: entries.length, stopped: false }
  running = progress
  const all = count(entries.length, 'item')
  const [first, second] = entries // the command takes one path, so it is shown for the first entry
  const command = ['dfsctl', 'trash', 'restore', host.onDisk(first.path), '--id', first.id, ...(second ? ['...'] : [])]
  const deed = { doing: 'Restoring ' + all, command }
  const errors = []
  const remarks = []
  let restored = 0

  report(deed)
  redraw()
  for (const e of entries) {
    if (progress.stopped) break
    try {
      const { notes, incomplete } = await get(`trash/${e.path}?id=${encodeURIComponent(e.id)}`, { method: 'POST' })
      const details = notes.slice(1).join(' ') // the first note only says that it was restored
      selected.delete(e.id)
      if (incomplete) errors.push(`${e.name}: restored only in part. ${details}`)
      else restored++
      if (!incomplete && details) remarks.push(`${e.name}: ${details}`)
    } catch (/** @type {any} */ err) {
      errors.push(`${e.name}: ${err.status === 409 ? 'not restored, because the name is taken.' : err.message}`)
      if (passes(err.status)) progress.stopped = true // the others would fail in the same way
    }
    progress.ended++
    // A redraw for each entry would rebuild the folder's whole list, and hold up the next request.
    document.getElementById('restoring')?.replaceChildren(progressText(progress))
  }

  const untried = entries.length - progress.ended
  if (untried > 0) errors.unshift(`Stopped with ${count(untried, 'item')} left in the trash.`)
  const summary = `Restored ${restored < entries.length ? restored.toLocaleString() + ' of ' : ''}${all}.`
  report(deed, { notes: [summary, ...remarks], errors })
  try {
    await then()
  } finally {
    running = undefined
    redraw()
  }
}

/** @type {(entries: Entry[], label: string, redraw: () => void) => Element} */
const checkbox = (entries, label, redraw) =>
  h('input', {
    type: 'checkbox',
    checked: entries.every(e => selected.has(e.id)),
    disabled: Boolean(running),
    'aria-label': label,
    onchange(/** @type {Event} */ _, /** @type {HTMLInputElement} */ box) {
      for (const e of entries) selected[box.checked ? 'add' : 'delete'](e.id)
      redraw()
    }
  })

/** @type {(e: Entry, redraw: () => void) => Element} */
export const selectBox = (e, redraw) => h('label', null, checkbox([e], 'Select ' + e.name, redraw))

// selectionBar selects and restores the entries of a list, including those behind "Show more".
/** @type {(route: string, entries: Entry[], then: () => unknown, redraw: () => void) => Element | undefined} */
export function selectionBar(route, entries, then, redraw) {
  if (route !== listRoute) selected.clear()
  listRoute = route

  /** @param {Element[]} parts */
  const bar = (...parts) => h('div', { class: 'row apart selection', 'data-key': 'selection' }, parts)
  if (running) {
    const progress = running
    return bar(
      h('span', { id: 'restoring' }, progressText(progress)),
      h('button', { class: 'small', 'data-key': 'stop', onclick: () => void (progress.stopped = true) }, 'Stop')
    )
  }
  if (entries.length === 0) return

  const some = entries.filter(e => selected.has(e.id))
  const text = some.length ? `${some.length.toLocaleString()} selected` : 'Select all'
  const restore = { 'aria-label': 'Restore selected', onclick: () => restoreAll(some, then, redraw) }
  return bar(
    h('label', null, checkbox(entries, 'Select all in the trash', redraw), text),
    h('button', { class: 'small main', disabled: some.length === 0, ...restore }, 'Restore')
  )
}
