// Uploads of files and folders. They go on while the user looks at other folders.

import { h, bytes, count, draw } from './dom.js'
import { replaces } from './changes.js'
import { entryOf, host } from './host.js'
import { notices } from './parts.js'
import { joined, parent } from './paths.js'

const atOnce = 3 // browsers open six connections, and the page needs some

// An item is { name, file }. Its name is a path with slashes. A folder has no file, and an unreadable item has wrong.

// picker is a hidden field that passes the chosen items to take. A click on it opens the browser's dialog.
export const picker = (id, take, folders) =>
  h('input', {
    id,
    type: 'file',
    multiple: true,
    hidden: true,
    webkitdirectory: folders,
    onchange: (_, field) => {
      take([...field.files].map(file => ({ name: file.webkitRelativePath || file.name, file })))
      field.value = ''
    }
  })

async function walk(entry, items) {
  const name = entry.fullPath.slice(1)
  try {
    if (entry.isFile) return items.push({ name, file: await new Promise((...ends) => entry.file(...ends)) })
    items.push({ name })
    const reader = entry.createReader()
    for (let some; (some = await new Promise((...ends) => reader.readEntries(...ends))).length; ) {
      for (const e of some) await walk(e, items)
    }
  } catch (err) {
    items.push({ name, wrong: err.message })
  }
}

// target returns the props of an element that passes dropped items to take.
export const target = take => ({
  ondragover: (event, at) => {
    event.preventDefault()
    at.classList.add('drop')
  },
  ondragleave: (_, at) => at.classList.remove('drop'),
  ondrop: async (event, at) => {
    event.preventDefault()
    at.classList.remove('drop')
    const items = []
    for (const [entry, file] of [...event.dataTransfer.items].map(i => [i.webkitGetAsEntry(), i.getAsFile()])) {
      if (entry) await walk(entry, items)
      else if (file) items.push({ name: file.name, file })
    }
    take(items)
  }
})

// progress shows a job { files, size, stored, sent, name } until the returned function is called.
function progress(job, cancel) {
  const card = notices().appendChild(h('div', { class: 'notice sending' }))
  const show = () =>
    draw(
      card,
      h(
        'div',
        null,
        h('div', { class: 'cut' }, job.name ?? 'Waiting …'),
        h('progress', { max: job.size + job.files || 1, value: job.sent + job.stored, 'aria-label': 'upload' }),
        h(
          'div',
          { class: 'small faint' },
          `${job.stored} of ${count(job.files, 'file')}, ${bytes(job.sent)} of ${bytes(job.size)}`
        )
      ),
      h('button', { onclick: cancel }, 'Stop')
    )
  const timer = setInterval(show, 200)
  const warn = event => event.preventDefault()
  const awake = navigator.wakeLock?.request().catch(() => {}) // a phone that sleeps ends the upload
  addEventListener('beforeunload', warn)
  show()
  return () => {
    clearInterval(timer)
    removeEventListener('beforeunload', warn)
    awake?.then(lock => lock?.release())
    card.remove()
  }
}

let queue // ends with the last upload

// upload sends items into a folder, and calls stored with each one that has arrived. It asks once for all files that it
// would replace. An upload link tells nothing of names, and its server chooses free ones.
export async function upload(items, into, stored) {
  if (!items.length) return
  const files = items.filter(i => i.file)
  const job = { files: files.length, size: files.reduce((n, i) => n + i.file.size, 0), stored: 0, sent: 0 }
  const stop = new AbortController()
  const end = progress(job, () => stop.abort())
  const failed = new Map()
  const taken = []
  const made = new Map([[into, { taken: true }]])
  const pathOf = item => joined(into, item.name.split('/').map(encodeURIComponent).join('/'))
  const folder = async path => {
    if (!made.has(path)) made.set(path, folder(parent(path)).then(() => host.makeFolder(path)))
    return made.get(path)
  }
  const put = async (item, version) => {
    let sent = 0
    const progress = n => ([job.sent, sent] = [job.sent + n - sent, n])
    job.name = item.name
    const a = await host.put(pathOf(item), version, { body: item.file, progress, signal: stop.signal })
    progress(a.ok ? item.file.size : 0)
    if (!a.ok) return stop.signal.aborted || failed.set(item, a.wrong)
    job.stored++
    stored(item)
  }
  const first = async item => {
    if (item.wrong) return failed.set(item, item.wrong)
    const path = pathOf(item)
    const dir = await folder(item.file ? parent(path) : path)
    if (!dir.ok && !dir.taken) return failed.set(item, dir.wrong)
    if (!item.file) return stored(item)
    const old = dir.taken && !host.collects && (await entryOf(path).catch(() => {})) // the upload reports errors
    if (!old) return put(item)
    if (old.dir) return failed.set(item, 'a folder has this name')
    taken.push({ item, old, version: await host.versionOf(path) })
  }
  const all = (list, work) => {
    const left = list.values()
    const worker = async () => {
      for (const x of left) if (!stop.signal.aborted) await work(x).catch(err => failed.set(x.item ?? x, err.message))
    }
    return Promise.all(Array.from({ length: atOnce }, worker))
  }
  const notes = []
  const run = async before => {
    await before
    await all(items, first)
    if (!taken.length || stop.signal.aborted) return
    if (await replaces(taken.map(t => t.old))) await all(taken, t => put(t.item, t.version))
    else notes.push(`Left out: ${count(taken.length, 'file')} that the folder has already.`)
  }
  await (queue = run(queue))
  end()
  const tops = [...new Set(items.map(i => i.name.split('/')[0]))]
  const command = ['cp', ...(made.size > 1 ? ['-r'] : []), '--', ...tops, host.onDisk(joined(into, ''))]
  const errors = [...failed].map(([item, wrong]) => `${item.name}: ${wrong}`)
  if (stop.signal.aborted) errors.push('The upload was stopped.')
  notes.unshift(`Uploaded ${job.stored < job.files ? job.stored + ' of ' : ''}${count(job.files, 'file')}.`)
  const left = [...failed.keys()]
  host.report({ command }, { errors, notes, retry: left.some(i => !i.wrong) && (() => upload(left, into, stored)) })
}
