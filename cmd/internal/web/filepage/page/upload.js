// Uploads of files and folders. They go on while the user looks at other folders.

import { h, bytes, count, draw } from './dom.js'
import { askAboutTaken } from './changes.js'
import { entryOf, host, lost, uploadFolders } from './host.js'
import { notices } from './parts.js'
import { confined, joined, last, parent, readable } from './paths.js'
import { patiently, watched } from './retry.js'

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
  } catch {
    items.push({ name, wrong: 'the browser cannot read it' })
  }
}

async function itemsOf(dropped) {
  const items = []
  for (const [entry, file] of [...dropped.items].map(i => [i.webkitGetAsEntry(), i.getAsFile()])) {
    if (entry) await walk(entry, items)
    else if (file) items.push({ name: file.name, file })
  }
  return items
}

// target returns the props of the element that passes dropped items to take. A view has at most one.
export const target = take => ({ 'data-target': true, onfiles: async event => take(await itemsOf(event.detail)) })

// Files go to the view's target wherever they are dropped. The browser would open them in place of the page.
function drag(event) {
  if (!event.dataTransfer.types.includes('Files')) return
  event.preventDefault()

  const at = document.querySelector('dialog[open]') ? null : document.querySelector('[data-target]')
  if (!at) event.dataTransfer.dropEffect = 'none'
  at?.classList.toggle('drop', event.type === 'dragover')
  if (event.type === 'drop') at?.dispatchEvent(new CustomEvent('files', { detail: event.dataTransfer }))
}

for (const type of ['dragover', 'dragleave', 'drop']) addEventListener(type, drag)

// progress shows a job { files, size, stored, sent, name, waits } until the returned function is called.
function progress(job, cancel) {
  const card = notices().appendChild(h('div', { class: 'notice sending' }))
  const show = () =>
    draw(
      card,
      h(
        'div',
        null,
        h('div', { class: job.waits ? 'warn' : 'cut' }, job.waits || (job.name ?? 'Waiting …')),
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

// numbered returns a path like "trip/photo (2).jpg".
const numbered = (name, n) => name.replace(/([^/])((\.tar)?\.[^./]+)?$/, `$1 (${n})$2`)

const wholeSeconds = ms => Math.floor(ms / 1000)

// isUploadOf reports whether an entry has the size and the date that the upload of a file gives it.
const isUploadOf = (entry, file) =>
  entry?.size === file.size && wholeSeconds(Date.parse(entry.time)) === wholeSeconds(file.lastModified)

// Job is the upload of some items into one folder.
class Job {
  stored = 0
  sent = 0
  stop = new AbortController()
  patience = { signal: this.stop.signal, waits: why => (this.waits = why) }
  failed = new Map() // the cause for each item
  taken = [] // { item, old, tag } of files whose names the folder has
  renamed = [] // the names that have got a number
  skipped = 0
  numbers = new Map() // the last one that was tried for each name

  constructor(items, into, onStored) {
    const files = items.filter(i => i.file)
    Object.assign(this, { into, onStored, files: files.length, size: files.reduce((n, i) => n + i.file.size, 0) })
    this.folders = new Map([[into, { taken: true }]])
  }

  pathOf(name) {
    return joined(this.into, name.split('/').map(encodeURIComponent).join('/'))
  }

  async folder(path) {
    const make = () => patiently(signal => host.makeFolder(path, { signal }), this.patience)
    if (!this.folders.has(path)) this.folders.set(path, this.folder(parent(path)).then(make))
    return this.folders.get(path)
  }

  // existing returns the entry with a name. It leaves refusals for the upload to report.
  async existing(name) {
    const look = signal =>
      entryOf(this.pathOf(name), { signal }).then(
        entry => ({ status: 200, entry }),
        err => ({ status: err.status, wrong: err.message })
      )
    return (await patiently(look, this.patience)).entry
  }

  // put stores a file under a name. It returns false if another file is in the way.
  async put(item, name, tag) {
    let sent = 0
    const progress = n => ([this.sent, sent] = [this.sent + n - sent, n])
    this.name = name
    let a = await host.put(this.pathOf(name), tag, { body: item.file, progress, ...this.patience })
    if (a.status === 0 && !tag && !host.collects && !this.stop.signal.aborted) {
      // The reply was lost. The name was free, but somebody else may have taken it meanwhile.
      a = { ok: isUploadOf(await this.existing(name), item.file), wrong: lost }
    }
    progress(a.ok ? item.file.size : 0)
    if (a.taken) return false
    if (!a.ok) throw new Error(a.wrong)
    this.stored++
    this.onStored(item)
    return true
  }

  // add stores an item if its name is free, and else notes it for the question.
  async add(item) {
    if (item.wrong) throw new Error(item.wrong)
    const path = this.pathOf(item.name)
    const dir = await this.folder(item.file ? parent(path) : path)
    if (!dir.ok && !dir.taken) throw new Error(dir.wrong)
    if (!item.file) return this.onStored(item)
    let old = dir.taken && !host.collects && (await this.existing(item.name))
    if (!old && (await this.put(item, item.name))) return
    old ||= await this.existing(item.name)
    if (!old || old.dir) throw new Error(old ? 'a folder has this name' : 'the name is taken')
    const { tag } = await patiently(signal => host.versionOf(old.path, { signal }), this.patience)
    this.taken.push({ item, old, tag })
  }

  async addNumbered(item) {
    for (;;) {
      const n = (this.numbers.get(item.name) ?? 1) + 1
      const name = numbered(item.name, n)
      this.numbers.set(item.name, n)
      if (!(await this.existing(name)) && (await this.put(item, name))) return this.renamed.push(name)
    }
  }

  async replace({ item, tag }) {
    if (!(await this.put(item, item.name, tag))) throw new Error('the old file has changed meanwhile, so it stays')
  }

  // each calls a method for some items at once, and notes their failures.
  each(list, method) {
    const { signal } = this.stop
    const left = list.values()
    const worker = async () => {
      for (const x of left) {
        if (signal.aborted) return
        await method.call(this, x).catch(err => signal.aborted || this.failed.set(x.item ?? x, err.message))
      }
    }
    return Promise.all(Array.from({ length: atOnce }, worker))
  }

  // run asks once about all names that the folder has. Phones give one name to several photos: these never replace each
  // other. An upload link tells nothing of names, and its server chooses free ones.
  async run(items) {
    const key = item => item.name.normalize()
    const firsts = new Map([...items].reverse().map(i => [key(i), i]))
    const isTwin = i => i.file && !host.collects && firsts.get(key(i)) !== i
    await this.each(items.filter(i => !isTwin(i)), this.add)
    if (this.stop.signal.aborted) return
    const choice = this.taken.length > 0 && (await askAboutTaken(this.taken.map(t => t.old)))
    if (choice === 'replace') await this.each(this.taken, this.replace)
    if (choice === 'both') await this.each(this.taken.map(t => t.item), this.addNumbered)
    const skipped = new Set(choice ? [] : this.taken.map(t => key(t.item)))
    this.skipped = items.filter(i => skipped.has(key(i))).length
    await this.each(items.filter(i => isTwin(i) && !skipped.has(key(i))), this.addNumbered)
  }

  notes() {
    const { stored, files, skipped, renamed } = this
    return [
      `Uploaded ${stored < files ? stored + ' of ' : ''}${count(files, 'file')}.`,
      renamed.length > 0 && `Saved as ${renamed.slice(0, 3).sort().join(', ')}${renamed[3] ? ', …' : ''}`,
      skipped > 0 && `Skipped ${count(skipped, 'file')} whose name already exists.`
    ].filter(Boolean)
  }
}

let queue = Promise.resolve() // ends with the last upload

// turnOf runs a job after the earlier ones. If the job is stopped while it waits, it ends at once.
function turnOf(job, items) {
  const { signal } = job.stop
  const before = queue
  const turn = new Promise(done => {
    before.then(done)
    signal.addEventListener('abort', done)
  })
  const run = turn.then(() => job.run(items))
  queue = Promise.allSettled([before, run])
  return run
}

// isGone reports whether a folder has certainly lost its path.
async function isGone(dir) {
  if (!dir) return false
  return watched(signal => entryOf(dir, { signal })).then(
    e => !e?.dir,
    err => err.status === 404
  )
}

// goneFolder returns a folder of a job that has lost its path meanwhile, and the prefix of its items' names. That is
// the target, or a folder that was uploaded as a whole. Another attempt would create it again, and split it in two.
async function goneFolder(job, left) {
  if (await isGone(job.into)) return { path: job.into, prefix: '' }
  for (const top of new Set(left.filter(i => i.name.includes('/')).map(i => i.name.split('/')[0]))) {
    const path = job.pathOf(top)
    const made = await job.folders.get(path)
    if ((made?.ok || made?.taken) && (await isGone(path))) return { path, prefix: top + '/' }
  }
}

// upload sends items into a folder, and calls stored with each one that has arrived. If a folder has gone meanwhile,
// it passes its remaining items to stranded.
export async function upload(items, into, stored, stranded) {
  if (!items.length) return
  const job = new Job(items, into, stored)
  const end = progress(job, () => job.stop.abort())
  const folders = new Set(items.map(i => (i.file ? parent(i.name) : i.name)))
  uploadFolders.set(job, [...folders].map(name => confined(job.pathOf(name))))
  await turnOf(job, items)
  uploadFolders.delete(job)
  end()

  const tops = [...new Set(items.map(i => i.name.split('/')[0]))]
  const command = ['cp', ...(job.folders.size > 1 ? ['-r'] : []), '--', ...tops, host.onDisk(joined(into, ''))]
  let left = [...job.failed.keys()]
  const errors = []
  const gone = left.some(i => !i.wrong) && (await goneFolder(job, left))
  if (gone) {
    const isInside = i => i.name.startsWith(gone.prefix)
    stranded(left.filter(isInside).map(i => ({ ...i, name: i.name.slice(gone.prefix.length) })))
    errors.push(`The folder ${readable(last(gone.path))} was renamed, moved or deleted.`)
    left = left.filter(i => !isInside(i))
  }

  for (const item of left) errors.push(`${item.name}: ${job.failed.get(item)}`)
  if (job.stop.signal.aborted && job.stored < job.files) errors.push('The upload was stopped.')
  const retry = left.some(i => !i.wrong) && (() => upload(left, into, stored, stranded))
  host.report({ command }, { errors, notes: job.notes(), retry })
}
