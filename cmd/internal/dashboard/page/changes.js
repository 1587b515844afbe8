// Renaming, moving and deleting, with the questions that come before.
//
// Each function takes entries of a list and a place: { dir, top, limit, sizeOf, then }. Top is the mount point, limit
// the most bytes in the trash, and then is called afterwards with the new path of each entry that has changed.

import { h, bytes, count, draw } from './dom.js'
import { quoted, run, said } from './ask.js'
import { get, joined, last, parent, readable } from './paths.js'

// dialog shows a form above the page. Content returns its parts, and is called again by redraw.
function dialog(content, submit) {
  const box = document.body.appendChild(h('dialog', { 'aria-labelledby': 'question' }))
  const close = () => {
    box.close()
    box.remove()
    removeEventListener('hashchange', close)
  }
  const onsubmit = (_, form) => {
    close()
    submit(form)
  }
  const buttons = (label, props) =>
    h(
      'div',
      { class: 'row buttons' },
      h('button', { type: 'button', onclick: close }, 'Cancel'),
      h('button', { class: 'main', ...props }, label)
    )
  const redraw = () => draw(box, h('form', { onsubmit }, content(buttons)))
  box.addEventListener('close', close)
  addEventListener('hashchange', close)
  redraw()
  box.showModal()
  return { box, redraw }
}

const question = (...text) => h('h2', { id: 'question', class: 'long' }, text)
const called = entries => (entries.length === 1 ? entries[0].name : count(entries.length, 'item'))
const onDisk = (place, path) => `${place.top}/${readable(path)}`

// outermost leaves out the entries that are inside of another one.
const outermost = entries => entries.filter(e => !entries.some(o => e.path.startsWith(o.path + '/')))

const ask = (method, address) =>
  fetch(address, { method }).then(
    async r => ({ code: r.status, ok: r.ok, wrong: (await r.text()).trim() }),
    () => ({ wrong: 'dfsctl does not answer' })
  )

// each changes the entries one by one, and shows the command that does the same.
async function each(entries, args, place, change) {
  const command = quoted(args.length > 12 ? args.toSpliced(10, args.length - 11, '...') : args)
  const errors = []
  const changed = new Map()
  said(command)
  for (const e of entries) {
    const a = await change(e)
    if (a.ok) changed.set(e.path, a.to)
    else errors.push(`${e.name}: ${a.wrong}`)
  }
  said(command, { code: errors.length ? 1 : 0, err: errors.join('\n') })
  place.then(changed)
}

const mostAsked = 20 // directories whose rules are asked for one question
const units = { s: [1, 'second'], m: [60, 'minute'], h: [3600, 'hour'], d: [86400, 'day'] }
const lasts = keep => (keep === 'off' ? 0 : parseInt(keep) * units[keep.at(-1)][0])
export const inWords = keep => count(parseInt(keep), units[keep.at(-1)][1])

async function rulesOf(dir) {
  const a = await run(['trash', 'list', '{}', '--limit', '1', '--shallow', '--json'], { file: dir })
  if (a.doc?.keep) return a.doc
  if (a.err.includes('must be updated')) return { keep: 'off', keep_least: 'off' }
  throw new Error(a.err.split('\n')[0] || 'its folder is gone')
}

// fate says what the trash does with entries that lose their names, and whether they are safe there.
export async function fate(entries, { limit, sizeOf }) {
  const it = entries.length === 1 ? 'it' : 'them'
  const folders = new Set(entries.filter(e => e.kind === 'dir').map(e => e.path))
  const parents = new Set(entries.filter(e => e.kind !== 'dir').map(e => parent(e.path)))
  const above = folders.size + parents.size > mostAsked // the rules above the folders then stand in for theirs
  const trees = above ? new Set([...folders].map(parent)) : folders
  const keeps = []
  try {
    if (trees.size + parents.size > mostAsked) throw new Error('they are in too many folders')
    for (const dir of new Set([...trees, ...parents])) {
      const rules = await rulesOf(dir)
      keeps.push(rules.keep, ...(trees.has(dir) ? [rules.keep_least] : []))
    }
    keeps.sort((a, b) => lasts(a) - lasts(b))
  } catch (err) {
    return { text: `It is not known whether the trash keeps ${it}: ${err.message}` }
  }
  if (keeps.at(-1) === 'off') return { text: `The trash is off here, and does not keep ${it}.` }
  if (keeps[0] === 'off') return { text: 'The trash does not keep all of this: it is off in some folders.' }
  if (entries.reduce((n, e) => n + (sizeOf(e) ?? 0), 0) > limit) {
    return { text: `The trash does not keep all of this: it has room for ${bytes(limit)}.` }
  }
  return { safe: true, text: `The trash keeps ${it} for ${inWords(keeps[0])}.` }
}

// replaces asks whether a file may lose its place to another one.
export async function replaces(path, place) {
  const old = (await get('entry/' + path).catch(() => ({}))).entries?.[0] ?? { path, name: readable(last(path)) }
  return confirm(`${old.name} is there already. Replace it?\n\n${(await fate([old], place)).text}`)
}

async function moveOne(e, to, place) {
  const address = `move/${e.path}?to=${to.replace(/[+&;]/g, c => encodeURIComponent(c))}`
  const a = await ask('POST', address)
  if (a.code !== 409) return { ...a, to }
  if (!(await replaces(to, place))) return { wrong: 'the name is taken, so nothing has changed' }
  return { ...(await ask('POST', address + '&replace')), to }
}

export function rename([e], place) {
  const old = readable(last(e.path))
  const check = (_, field) =>
    field.setCustomValidity(/\/|^\.\.?$/.test(field.value) ? 'A name has no slash, and is neither . nor ..' : '')
  const { box } = dialog(
    buttons => [
      question('Rename ', e.name),
      h('input', { name: 'to', value: old, required: true, 'aria-label': 'new name', oninput: check }),
      buttons('Rename')
    ],
    form => {
      if (form.elements.to.value === old) return
      const to = joined(parent(e.path), encodeURIComponent(form.elements.to.value))
      each([e], ['mv', '-iT', onDisk(place, e.path), onDisk(place, to)], place, () => moveOne(e, to, place))
    }
  )
  const dot = e.kind === 'dir' ? -1 : old.lastIndexOf('.')
  box.querySelector('input').setSelectionRange(0, dot > 0 ? dot : old.length)
}

export function move(chosen, place) {
  const entries = outermost(chosen)
  let into = place.dir,
    folders,
    more,
    wrong
  const enter = async (dir, further = '') => {
    if (!further) [into, folders] = [dir, undefined]
    more = wrong = undefined
    redraw()
    const list = await get(`list/${dir}?${further}`).catch(err => ({ entries: [], wrong: err.message }))
    if (into !== dir) return
    const found = list.entries.filter(e => e.kind === 'dir' && !entries.some(o => o.path === e.path))
    folders = [...(further ? folders : []), ...found]
    more = list.entries.at(-1)?.kind === 'dir' && list.more
    wrong = list.wrong
    redraw()
  }
  const way = (name, ...to) => h('button', { type: 'button', class: 'way', onclick: () => enter(...to) }, name)
  const { redraw } = dialog(
    buttons => [
      question('Move ', called(entries), ' to'),
      h(
        'p',
        { class: 'ways' },
        way('Drive', ''),
        into && into.split('/').map((p, i, all) => [' / ', way(readable(p), all.slice(0, i + 1).join('/'))])
      ),
      h(
        'div',
        { class: 'folders' },
        folders?.map(e => way(e.name, e.path)),
        more && way('Show more', into, more),
        wrong && h('p', { class: 'bad' }, wrong),
        !wrong && !folders?.length && h('p', { class: 'faint' }, folders ? 'No folders are in it.' : '…')
      ),
      buttons('Move here', { disabled: entries.every(e => parent(e.path) === into) })
    ],
    () => {
      const args = ['mv', '-i', ...entries.map(e => onDisk(place, e.path)), onDisk(place, joined(into, ''))]
      each(entries, args, place, e => moveOne(e, joined(into, last(e.path)), place))
    }
  )
  enter(into)
}

const unless = 'Less if space gets short, and ten minutes for files that are under a minute old.'

export async function remove(chosen, place) {
  const entries = outermost(chosen)
  const folders = entries.filter(e => e.kind === 'dir').length
  const sizes = entries.map(place.sizeOf)
  const names = entries.slice(0, 5).map(e => e.name).join(', ')
  let end
  const { redraw } = dialog(
    buttons => [
      question('Delete ', called(entries), '?'),
      h(
        'p',
        { class: 'faint long' },
        entries.length > 1 && names + (entries.length > 5 ? ', … ' : '. '),
        !sizes.includes(undefined) && bytes(sizes.reduce((a, b) => a + b)) + '. ',
        folders > 0 && `Everything in ${folders === 1 ? 'the folder' : 'the folders'} goes, too.`
      ),
      h('p', { class: end ? !end.safe && 'bad' : 'faint', role: 'status' }, end?.text ?? 'Asking the trash …'),
      end?.safe && h('p', { class: 'small faint' }, unless),
      buttons(end && !end.safe ? 'Delete for good' : 'Delete', { disabled: !end, class: 'main grave' })
    ],
    () => {
      const args = ['rm', ...(folders ? ['-r'] : []), ...entries.map(e => onDisk(place, e.path))]
      each(entries, args, place, e => ask('DELETE', `file/${e.path}${e.kind === 'dir' ? '?all' : ''}`))
    }
  )
  end = await fate(entries, place)
  redraw()
}
