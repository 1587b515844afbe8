// @ts-check
// Previews of the screen's size. They load faster than the photos, and every browser knows their format.

import { address } from './host.js'
import { fetching, patiently } from './retry.js'

/** @typedef {{ path: string, name: string, version: string, size: number, shows?: string }} Entry */

const small = 200e3 // bytes of a picture that needs no preview
const mostKept = 3 // the shown one and its neighbours
const largest = 3840

/** The longer edge of a usual photo that fills the screen, however the phone is held. */
const screenSize = () => Math.round(Math.min(screen.width, screen.height) * 1.5 * devicePixelRatio)

/** @param {Entry} e */
export const originalOf = e => address(`file/${e.path}?show&v=${e.version}`) // a page reuses a known address's picture

/** @param {Entry} e */
export const previewOf = (e, size = screenSize()) => address(`thumb/${e.path}?size=${size}&v=${e.version}`)

/** @param {Entry} e */
const needsPreview = e =>
  e.shows === 'image' && (/\.hei[cf]$/i.test(e.name) || (e.size > small && !/\.gif$/i.test(e.name)))

/**
 * download outlasts a gap in the network. It gives nothing if the server has nothing.
 * @param {string} url
 * @param {AbortSignal} signal
 */
async function download(url, signal, method = 'GET') {
  const { status, blob } = await patiently(fetching(url, method), { signal, waits() {} })
  return status === 200 ? blob : undefined
}

/** @type {Map<string, { source: Promise<string | undefined>, stop: AbortController }>} the last used one is last */
const kept = new Map()

/**
 * prepare fetches the preview of an entry, unless it is kept. It gives its address in memory, if there is one.
 * @param {Entry} [e]
 */
export function prepare(e) {
  if (!e || !needsPreview(e)) return undefined
  const url = previewOf(e)
  const stop = new AbortController()
  const it = kept.get(url) ?? { stop, source: download(url, stop.signal).then(b => b && URL.createObjectURL(b)) }
  kept.delete(url)
  kept.set(url, it)
  for (const [key, old] of [...kept].slice(0, -mostKept)) {
    kept.delete(key)
    old.stop.abort()
    old.source.then(source => source && URL.revokeObjectURL(source))
  }
  return it.source
}

/**
 * @param {HTMLImageElement} img
 * @param {string} source
 * @returns {Promise<boolean>}
 */
const loads = (img, source) =>
  new Promise(done => {
    img.onload = () => done(true)
    img.onerror = () => done(false)
    img.src = source
  })

/**
 * paint shows the preview of a photo, or else the photo itself. It reports whether the browser could do so.
 * @param {HTMLImageElement} img
 * @param {Entry} e
 * @param {AbortSignal} signal says that the photo is no longer shown
 */
export async function paint(img, e, signal) {
  const preview = await prepare(e)
  if (signal.aborted) return false
  if (preview) sharpenOnZoom(img, e, signal)
  if (await loads(img, preview ?? originalOf(e))) return true
  return Boolean(await download(originalOf(e), signal, 'HEAD')) && loads(img, originalOf(e)) // after a gap
}

/**
 * sharpenOnZoom replaces a preview by the photo, or by the largest preview if the browser lacks the photo's format.
 * @param {HTMLImageElement} img
 * @param {Entry} e
 * @param {AbortSignal} signal
 */
function sharpenOnZoom(img, e, signal) {
  const zoomed = async () => {
    if (!visualViewport || visualViewport.scale < 1.3) return
    visualViewport.removeEventListener('resize', zoomed)
    const sharp = Object.assign(new Image(), { alt: img.alt, draggable: false })
    signal.addEventListener('abort', () => sharp.removeAttribute('src'))
    if ((await loads(sharp, originalOf(e))) || (await loads(sharp, previewOf(e, largest)))) img.replaceWith(sharp)
  }
  visualViewport?.addEventListener('resize', zoomed, { signal })
}
