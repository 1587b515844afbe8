// @ts-check
// Requests that outlast a gap in the network.

const stall = 30000 // ms without a sign of life, after which a connection counts as broken
const longestPause = 4000

/**
 * passes reports whether a status tells of a fault that may end by itself. Without an answer there is no status.
 * @param {number} [status]
 */
export const passes = status => !status || [502, 503, 504].includes(status)

/**
 * pause waits before the next attempt: longer after each failure, but only until the network returns.
 * @param {number} failures
 * @param {AbortSignal} [signal]
 * @returns {Promise<void>}
 */
export const pause = (failures, signal) =>
  new Promise(done => {
    const end = () => {
      clearTimeout(timer)
      removeEventListener('online', end)
      signal?.removeEventListener('abort', end)
      done()
    }
    const timer = setTimeout(end, Math.min(250 * 2 ** failures, longestPause))
    addEventListener('online', end)
    signal?.addEventListener('abort', end)
  })

/**
 * watched makes one attempt, and aborts it if it stalls. A browser would wait for many minutes.
 * @template T
 * @param {(signal: AbortSignal, alive: () => void) => Promise<T>} attempt
 * @param {AbortSignal} [signal]
 */
export async function watched(attempt, signal) {
  const own = new AbortController()
  const abort = () => own.abort()
  let timer = setTimeout(abort, stall)
  const alive = () => {
    clearTimeout(timer)
    timer = setTimeout(abort, stall)
  }
  if (signal?.aborted) abort()
  signal?.addEventListener('abort', abort)
  try {
    return await attempt(own.signal, alive)
  } finally {
    clearTimeout(timer)
    signal?.removeEventListener('abort', abort)
  }
}

/**
 * fetching returns an attempt to fetch a whole answer. Each piece is a sign of life, so a slow connection gets through.
 * @param {string} url
 * @returns {(signal: AbortSignal, alive: () => void) => Promise<{ status?: number, blob?: Blob }>}
 */
export function fetching(url, method = 'GET') {
  return async (signal, alive) => {
    try {
      const { status, headers, body } = await fetch(url, { signal, method })
      const reader = body?.getReader()
      const pieces = []
      for (let piece; (piece = (await reader?.read())?.value); alive()) pieces.push(piece)
      return { status, blob: new Blob(pieces, { type: headers.get('Content-Type') ?? '' }) }
    } catch {
      return {}
    }
  }
}

/** @typedef {{ signal: AbortSignal, waits: (why: string) => void }} Patience */

/**
 * patiently repeats a request until the server answers it, or the user stops it. A repetition must do no harm.
 * @template {{ status?: number, wrong?: string }} T
 * @param {(signal: AbortSignal, alive: () => void) => Promise<T>} attempt
 * @param {Patience} patience waits gets the reason for each pause, and '' at the end
 */
export async function patiently(attempt, { signal, waits }) {
  for (let failures = 0; ; failures++) {
    const a = await watched(attempt, signal)
    if (!passes(a.status) || signal.aborted) {
      waits('')
      return a
    }
    waits(a.status === 503 ? `Waiting: ${a.wrong}` : 'Waiting for the connection …')
    await pause(failures, signal)
  }
}
