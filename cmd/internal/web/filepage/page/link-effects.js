// @ts-check
// The effects of a change on share links, as sentences for the dialogs.
//
// The server lists only the links of this login. Other logins may have links too, so each dialog has a general warning.

import { count } from './dom.js'
import { get, host } from './host.js'
import { confined, last, parent, readable } from './paths.js'

/** @typedef {{ path: string, name: string, dir?: boolean }} Entry */
/** @typedef {{ id: string, name: string, path: string, paused: boolean, upload: boolean, covers?: boolean }} Link */

/** @param {{ name: string }[]} entries */
export const firstNames = entries =>
  entries.slice(0, 5).map(e => e.name).join(', ') + (entries.length > 5 ? ', …' : '')

/** @type {(path: string, e: { path: string }) => boolean} */
export const isWithin = (path, e) => (path + '/').startsWith(e.path + '/')

/** @param {Entry[]} entries */
const itOrThem = entries => (entries.length === 1 ? 'it' : 'them')

/**
 * linksAround resolves to this login's links to some folders, and to the names above and below them.
 * @param {string[]} dirs
 */
async function linksAround(dirs) {
  /** @type {Map<string, Link>} */
  const links = new Map()
  for (const dir of 'shares' in host && host.shares ? new Set(dirs) : []) {
    for (const l of await get(`links/${dir}?above`)) if (!links.get(l.id)?.path) links.set(l.id, l)
  }
  return [...links.values()]
}

/** @param {Entry[]} entries */
const linksBeside = entries => linksAround(entries.map(e => parent(e.path)))

/**
 * named describes the working links that lead to some entries or into them. Without any it returns nothing.
 * @param {Link[]} links
 * @param {Entry[]} entries
 */
function named(links, entries) {
  const own = links.filter(l => !l.paused && l.path && entries.some(e => isWithin(l.path, e)))
  const targets = [...new Set(own.map(l => l.path))].map(path => ({ name: readable(last(path)) }))
  return own.length > 0 && `Your ${count(own.length, 'share link')} to ${firstNames(targets)}`
}

/**
 * ofDeleting resolves to the warning before a deletion. own says that it names links of this login.
 * @param {Entry[]} entries
 */
export async function ofDeleting(entries) {
  const own = named(await linksBeside(entries).catch(() => []), entries)
  const links = own ? `${own}, and any that others have made,` : `Any share links to ${itOrThem(entries)}`
  return { own, text: `${links} will stop working permanently. Restoring does not bring a link back.` }
}

/**
 * ofReplacing resolves to the warning before files are replaced, because a file's link passes to the new file.
 * @param {Entry[]} old
 */
export async function ofReplacing(old) {
  const own = named(await linksBeside(old).catch(() => []), old)
  const shown = `will show the new ${old.length === 1 ? 'file' : 'files'} to anybody who has the link.`
  return { own, text: `${own || `Any share links to ${itOrThem(old)}`} ${shown}` }
}

// These are the general warnings, for the dialogs that ask for the new name or folder.
export const ofAnyRename = 'Any share links to it will stop working.'

/** @param {Entry[]} entries */
export const ofAnyMove = entries =>
  `Any share links to ${itOrThem(entries)} will stop working. ` +
  `If the new folder is shared, its visitors will see ${itOrThem(entries)}.`

/**
 * ofMoving resolves to the effects on this login's links if entries move into a folder. pathOf gives their new paths.
 * @param {Entry[]} entries
 * @param {string} into
 * @param {(e: Entry) => string} pathOf
 */
export async function ofMoving(entries, into, pathOf) {
  const effects = []
  const broken = named(await linksBeside(entries), entries)
  if (broken) effects.push(`${broken} will stop working.`)

  const there = await linksAround([into])
  for (const dir of new Set(entries.map(e => parent(e.path)))) {
    const before = new Set((await linksAround([dir])).filter(l => l.covers).map(l => l.id))
    const opening = there.find(l => l.covers && !l.paused && !l.upload && !before.has(l.id))
    if (!opening) continue
    const folder = opening.name.split('/').pop() || readable(last(into)) || host.title
    const shown = entries.filter(e => parent(e.path) === dir)
    effects.push(`Anybody who has your share link to ${folder} will see ${firstNames(shown)}.`)
  }

  const folders = entries.filter(e => e.dir).map(e => ({ path: confined(pathOf(e)) }))
  const revived = there.filter(l => l.paused && l.path && folders.some(folder => isWithin(l.path, folder)))
  for (const path of new Set(revived.map(l => l.path))) {
    effects.push(`Your paused share link to ${readable(last(path))} will work again if this is the same folder.`)
  }
  return effects
}
