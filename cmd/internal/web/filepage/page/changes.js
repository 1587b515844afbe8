// Renaming, moving and deleting, with the questions that come before.
//
// Each function takes then, and calls it afterwards with the new path of each entry that has changed.

import { h, bytes, clock, count } from './dom.js'
import { confirmed } from './busy.js'
import { entryOf, get, host, outcomeUnknown, uploadFolders } from './host.js'
import { firstNames, isWithin, ofAnyMove, ofAnyRename, ofDeleting, ofMoving, ofReplacing } from './link-effects.js'
import { dialog, question } from './parts.js'
import { joined, last, parent, readable } from './paths.js'
import { passes, pause, watched } from './retry.js'

const called = entries => (entries.length === 1 ? entries[0].name : count(entries.length, 'item'))

// outermost leaves out the entries that are inside of another one.
const outermost = entries => entries.filter(e => !entries.some(o => e.path.startsWith(o.path + '/')))

const mostLooks = 4

// lookUp resolves to the entry at a path, or to null if there is none. It fails if the server cannot tell.
async function lookUp(path) {
  for (let looks = 1; ; looks++) {
    try {
      return (await watched(signal => entryOf(path, { signal }))) ?? null
    } catch (err) {
      if (err.status === 404) return null
      if (looks === mostLooks || !passes(err.status)) throw err
    }
    await pause(looks)
  }
}

// settled passes the answer to a change on. If the reply was lost, isDone looks whether the change was made.
async function settled(answer, isDone) {
  if (answer.status && ![502, 504].includes(answer.status)) return answer
  return isDone().then(
    ok => ({ ok, wrong: 'The connection broke, and this is not done so far. Try again.' }),
    () => ({ wrong: outcomeUnknown })
  )
}

// each changes the entries one by one, and reports that with two forms of a verb and the command that does the same.
async function each(entries, [doing, done], command, then, change) {
  const deed = { doing: `${doing} ${called(entries)}`, done: `${done} ${called(entries)}.`, command }
  const errors = []
  const changed = new Map()
  host.report(deed)
  for (const e of entries) {
    const a = await change(e)
    if (a.ok) changed.set(e.path, a.to)
    else errors.push(`${e.name}: ${a.wrong}`)
  }
  const inPart = errors.length > 0 && changed.size > 0
  const notes = inPart ? [`${done} ${changed.size} of ${called(entries)}.`] : undefined
  host.report(deed, { errors, notes })
  then(changed)
}

const mostAsked = 20 // directories whose rules are asked for one question
const units = { s: [1, 'second'], m: [60, 'minute'], h: [3600, 'hour'], d: [86400, 'day'] }
const lasts = keep => (keep === 'off' ? 0 : parseInt(keep) * units[keep.at(-1)][0])
export const inWords = keep => count(parseInt(keep), units[keep.at(-1)][1])

async function rulesOf(dir) {
  const rules = await get(`trash/${dir}?rules`)
  if (!rules.keep) throw new Error('its folder is gone')
  return rules
}

// fate says what the trash does with entries that lose their names, and whether they are safe there.
async function fate(entries) {
  const { limit, sizeOf } = host
  const it = entries.length === 1 ? 'it' : 'them'
  const folders = new Set(entries.filter(e => e.kind === 'dir').map(e => e.path))
  const parents = new Set(entries.filter(e => e.kind !== 'dir').map(e => parent(e.path)))
  const above = folders.size + parents.size > mostAsked // the rules above the folders then stand in for theirs
  const trees = above ? new Set([...folders].map(parent)) : folders
  const keeps = []
  let rules
  try {
    if (trees.size + parents.size > mostAsked) throw new Error('they are in too many folders')
    for (const dir of new Set([...trees, ...parents])) {
      rules = await rulesOf(dir)
      keeps.push(rules.keep, ...(trees.has(dir) ? [rules.keep_least] : []))
    }
    keeps.sort((a, b) => lasts(a) - lasts(b))
  } catch (err) {
    return { text: `It is not known whether the trash keeps ${it}: ${err.message}` }
  }
  if (keeps.at(-1) === 'off') return { text: `The trash is off here, and does not keep ${it}.` }
  if (keeps[0] === 'off') return { text: 'The trash does not keep all of this: it is off in some folders.' }
  if (entries.reduce((n, e) => n + (sizeOf(e) ?? 0), 0) > limit) {
    return { text: `The trash does not keep all of this: it has space for ${bytes(limit)}.` }
  }

  const [usual, brief, age] = [keeps[0], rules.keep_young, rules.young_until].map(inWords)
  const isBriefer = lasts(rules.keep_young) < lasts(keeps[0])
  const young = isBriefer ? entries.filter(e => e.young) : []
  const unless = `Less if space gets short${isBriefer ? `, and ${brief} for anything under ${age} old` : ''}.`
  if (!host.history) {
    const text = `This login cannot open the trash, so you cannot restore ${it} yourself.`
    const unless = `The server's administrator has up to ${young.length ? brief : usual} to restore ${it}.`
    return { safe: true, text, unless }
  }
  if (young.length === 0) return { safe: true, text: `The trash keeps ${it} for ${usual}.`, unless }

  const warning = `The trash may keep ${called(young)} for only ${brief}, as it does with new files.`
  const others = young.length < entries.length ? ` It keeps the others for ${usual}.` : ''
  return { safe: true, text: warning + others, unless: 'Less if space gets short.' }
}

async function replaces(old) {
  const [{ text, unless = '' }, links] = await Promise.all([fate([old]), ofReplacing([old])])
  return confirmed(`${old.name} already exists. Replace it?\n\n${links.text}\n\n${text} ${unless}`)
}

const aboutLinks = links => links && h('p', { class: links.own ? 'warn long' : 'small faint' }, links.text)

// askAboutTaken asks what becomes of uploads whose names these files have. It resolves to both, replace, or nothing.
export const askAboutTaken = old =>
  new Promise(done => {
    let end, links
    const one = old.length === 1
    const choice = (label, value, props) =>
      h('button', { type: 'button', onclick: () => [done(value), close()], ...props }, label)
    const { box, redraw, close } = dialog(() => [
      question(one ? `${old[0].name} already exists` : `${count(old.length, 'file')} already exist`),
      h('p', { class: 'faint long' }, one ? `${bytes(old[0].size)}, modified ${clock(old[0].time)}` : firstNames(old)),
      h('p', null, h('b', null, 'Keep both'), ` adds a number to ${one ? 'the' : 'each'} new name.`),
      h(
        'p',
        { class: end && !end.safe && 'bad' },
        h('b', null, 'Replace'),
        ` removes the old ${one ? 'file' : 'files'}. `,
        end?.text ?? 'Checking the trash …'
      ),
      end?.unless && h('p', { class: 'small faint' }, end.unless),
      aboutLinks(links),
      h(
        'div',
        { class: 'row buttons' },
        choice('Skip'),
        choice('Replace', 'replace', { class: 'danger', disabled: !end }),
        choice('Keep both', 'both', { class: 'main', autofocus: true })
      )
    ])
    box.addEventListener('close', () => done())
    Promise.all([fate(old), ofReplacing(old)]).then(known => {
      end = known[0]
      links = known[1]
      redraw()
    })
  })

async function moveOne(e, to) {
  if (to === e.path) return { ok: true, to }
  if ([...uploadFolders.values()].some(paths => paths.some(path => isWithin(path, e)))) {
    return { wrong: 'an upload into it is still running, so it stays. Wait for the upload, or stop it.' }
  }

  const isMoved = async () => !(await lookUp(e.path)) && !!(await lookUp(to))
  const a = await settled(await host.move(e.path, to), isMoved)
  if (!a.taken) return { ...a, to }
  const { tag } = await host.versionOf(to)
  const old = await entryOf(to).catch(() => {})
  if (e.dir || old?.dir) return { wrong: 'the name is taken, and folders are neither replaced nor merged' }
  if (!old || !(await replaces(old))) return { wrong: 'the name is taken, so nothing has changed' }
  return { ...(await settled(await host.move(e.path, to, tag), isMoved)), to }
}

// acceptsEffects asks before a move that changes what the user's own links show.
async function acceptsEffects(entries, into, pathOf) {
  const unknown = err => [`Your share links could not be checked: ${err.message}`]
  const effects = await ofMoving(entries, into, pathOf).catch(unknown)
  return effects.length === 0 || confirmed([...effects, 'Continue?'].join('\n\n'))
}

function faultOf(name) {
  if (name === '') return 'A name needs more than spaces.'
  if (name === '.dfs-page') return 'dfs uses this name for its web page.'
  return /\/|^\.\.?$/.test(name) ? 'A name has no slash, and is neither . nor ..' : ''
}

// askName passes a new name to take, without the spaces around it, which phones add. It returns the field.
function askName(title, label, old, take, warning) {
  const check = (_, field) => field.setCustomValidity(faultOf(field.value.trim()))
  const submit = form => {
    const typed = form.elements.to.value
    if (typed !== old && typed.trim() !== old) take(typed.trim())
  }
  const { box } = dialog(
    buttons => [
      question(title),
      h('input', { name: 'to', value: old, required: true, 'aria-label': 'new name', oninput: check }),
      warning && h('p', { class: 'small faint' }, warning),
      buttons(label)
    ],
    submit
  )
  return box.querySelector('input')
}

export const makeFolder = (dir, then) =>
  askName('New folder', 'Create', '', name => {
    const path = joined(dir, encodeURIComponent(name))
    const make = async () => settled(await host.makeFolder(path), async () => !!(await lookUp(path))?.dir)
    each([{ name, path }], ['Creating', 'Created'], ['mkdir', host.onDisk(path)], then, make)
  })

export function rename(e, then) {
  const old = readable(last(e.path))
  const take = async name => {
    const to = joined(parent(e.path), encodeURIComponent(name))
    if (!(await acceptsEffects([e], parent(e.path), () => to))) return
    each([e], ['Renaming', 'Renamed'], ['mv', '-iT', host.onDisk(e.path), host.onDisk(to)], then, () => moveOne(e, to))
  }
  const field = askName('Rename ' + e.name, 'Rename', old, take, ofAnyRename)
  const dot = e.kind === 'dir' ? -1 : old.lastIndexOf('.')
  field.setSelectionRange(0, dot > 0 ? dot : old.length)
}

export function move(chosen, from, then) {
  const entries = outermost(chosen)
  let into = from,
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
        way(host.title, ''),
        into && into.split('/').map((p, i, all) => [' / ', way(readable(p), all.slice(0, i + 1).join('/'))])
      ),
      h(
        'div',
        { class: 'folders' },
        folders?.map(e => way(e.name, e.path)),
        more && way('Show more', into, more),
        wrong && h('p', { class: 'bad' }, wrong),
        !wrong && !folders?.length && h('p', { class: 'faint' }, folders ? 'No subfolders.' : '…')
      ),
      h('p', { class: 'small faint' }, ofAnyMove(entries)),
      buttons('Move here', { disabled: entries.every(e => parent(e.path) === into) })
    ],
    async () => {
      const pathOf = e => joined(into, last(e.path))
      if (!(await acceptsEffects(entries.filter(e => parent(e.path) !== into), into, pathOf))) return
      const args = ['mv', '-i', ...entries.map(e => host.onDisk(e.path)), host.onDisk(joined(into, ''))]
      each(entries, ['Moving', 'Moved'], args, then, e => moveOne(e, pathOf(e)))
    }
  )
  enter(into)
}

const removeOne = async e => settled(await host.remove(e), async () => !(await lookUp(e.path)))

export async function remove(chosen, then) {
  const entries = outermost(chosen)
  const folders = entries.filter(e => e.kind === 'dir').length
  const sizes = entries.map(host.sizeOf)
  let end, links
  const { redraw } = dialog(
    buttons => [
      question('Delete ', called(entries), '?'),
      h(
        'p',
        { class: 'faint long' },
        entries.length > 1 && [firstNames(entries), h('br')],
        !sizes.includes(undefined) && bytes(sizes.reduce((a, b) => a + b)) + '. ',
        folders > 0 && `Everything in ${folders === 1 ? 'the folder' : 'the folders'} will be deleted too.`
      ),
      h('p', { class: end ? !end.safe && 'bad' : 'faint', role: 'status' }, end?.text ?? 'Checking the trash …'),
      end?.unless && h('p', { class: 'small faint' }, end.unless),
      aboutLinks(links),
      buttons(end && !end.safe ? 'Delete permanently' : 'Delete', { disabled: !end, class: 'main grave' })
    ],
    () => {
      const args = ['rm', ...(folders ? ['-r'] : []), ...entries.map(e => host.onDisk(e.path))]
      each(entries, ['Deleting', 'Deleted'], args, then, removeOne)
    }
  )
  const known = await Promise.all([fate(entries), ofDeleting(entries)])
  end = known[0]
  links = known[1]
  redraw()
}
