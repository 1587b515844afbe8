// @ts-check
// The upload of one file to the WebDAV server. It goes on where a connection broke, or where an earlier page ended.

import { send } from './host.js'
import { passes, patiently, pause, watched } from './retry.js'

const large = 8 << 20 // bytes from which an upload is worth remembering beyond this page
const piece = 16 << 20 // bytes of one request; after a broken connection, a browser may send it again unasked
const mostInVain = 8 // attempts in a row that bring no byte further, although the server answers

const own = new Set() // the ids that this page has stored

const crcTable = Int32Array.from({ length: 256 }, (_, n) => {
  for (let bit = 0; bit < 8; bit++) n = (n >>> 1) ^ (n & 1 ? 0xedb88320 : 0)
  return n
})

/** @param {Blob} blob */
async function crc32(blob) {
  let sum = -1
  for (let at = 0; at < blob.size; at += large) {
    const bytes = new Uint8Array(await blob.slice(at, at + large).arrayBuffer())
    for (let i = 0; i < bytes.length; i++) sum = crcTable[(sum ^ bytes[i]) & 255] ^ (sum >>> 8)
  }
  return ~sum >>> 0
}

/**
 * swap stores the id of an unfinished upload, or none, and returns the one before. A browser may forbid that.
 * @param {string} key
 * @param {string} [id]
 */
function swap(key, id) {
  if (id) own.add(id)
  try {
    const before = localStorage.getItem(key)
    if (id) localStorage.setItem(key, id)
    else localStorage.removeItem(key)
    return before
  } catch {
    return null
  }
}

/** @typedef {{ status?: number, wrong?: string, ok?: boolean, header?: (name: string) => string | null }} Answer */

/** @param {Answer} a */
const arrived = a => Number(a.header?.('Upload-Offset'))

/**
 * resumable sends a file. The server knows it by a random id, and so stores it once, however often it is sent.
 * @param {string} url
 * @param {Record<string, string>} headers
 * @param {import('./retry.js').Patience & { body: File, progress: (bytes: number) => void }} options
 * @returns {Promise<Answer>}
 */
export async function resumable(url, headers, { body: file, progress, ...patience }) {
  const { signal } = patience
  const address = `${url}?any-spelling&size=${file.size}&since=${Date.now()}`
  /** @type {(id: string, query: string, options: object) => Promise<Answer>} */
  const request = (id, query, options) => send('PATCH', `${address}&upload=${id}&${query}`, 412, { headers, ...options })
  /** @param {string} id */
  const ask = id => patiently(signal => request(id, 'at=0', { signal }), patience)
  /** @param {string} id */
  const cancel = id => watched(signal => request(id, 'at=0&cancel', { signal }))

  let id = crypto.getRandomValues(new Uint32Array(4)).join('-')
  let at = 0
  const key = file.size >= large && `upload ${await crc32(new Blob([url]))} ${file.size}` // a link's url is secret
  const earlier = key && swap(key)
  if (earlier && !own.has(earlier)) {
    const a = await ask(earlier)
    const same = a.status === 202 && a.header?.('Upload-Crc32') === String(await crc32(file.slice(0, arrived(a))))
    if (same) [id, at] = [earlier, arrived(a)]
    else await cancel(earlier)
  }
  if (key) swap(key, id)

  const sendPiece = () =>
    watched((signal, alive) => {
      /** @param {number} bytes */
      const sent = bytes => [alive(), progress(at + bytes)]
      return request(id, 'at=' + at, { signal, body: file.slice(at, at + piece), progress: sent })
    }, signal)
  let a
  for (let inVain = 0; ; ) {
    a = await sendPiece()
    if (passes(a.status)) a = await ask(id)
    if (a.status !== 202) break
    inVain = arrived(a) > at ? 0 : inVain + 1
    progress((at = arrived(a)))
    if (inVain === mostInVain) {
      a = { wrong: 'The file does not get through. If it has changed or moved, choose it again.' }
      break
    }
    if (inVain > 0) await pause(inVain, signal)
  }
  if (key) swap(key)
  if (a.status && !signal.aborted) return a

  // The file may have arrived just before the stop. A dead connection must not hold the stop up, though.
  const last = await Promise.race([cancel(id), pause(2)])
  return last?.status === 201 ? last : a
}
