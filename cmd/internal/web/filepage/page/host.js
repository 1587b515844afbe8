// The server that shows the page. The dashboard and webdav.js each fill in host.
//
// put, makeFolder, move and remove change files. They resolve to { status, ok, taken, wrong }, and replace a file only
// if they get the tag of versionOf. report tells the user of a deed { doing, done, command } when it begins, and again
// with its { errors, notes }. refused is called whenever the server refuses a request.

export const host = {
  base: '/', // of the page's routes
  title: 'Drive',
  sizeOf: e => (e.kind === 'dir' ? undefined : e.size),
  onDisk: path => path,
  refused() {}
}

// address has the origin, because fetch refuses relative addresses in a page whose own has a password.
export const address = route => location.origin + host.base + route

export const lost = 'The connection broke. Try again.'
export const outcomeUnknown = 'The connection broke, so it is not known whether this was done.'

// unanswered describes a request without a reply. The server may have made a change all the same.
const unanswered = (method = 'GET') => (['GET', 'HEAD'].includes(method) ? lost : outcomeUnknown)

// newChangeId returns the header that lets the server make a change once, even if the browser repeats the request.
// Pages without encryption have no crypto.randomUUID.
export const newChangeId = () => ({ 'Idempotency-Key': crypto.getRandomValues(new Uint32Array(4)).join('-') })

// withChangeId adds a new ID to the headers of a change. Reads and uploads get none.
const withChangeId = ({ method, body, headers }) =>
  ['POST', 'DELETE', 'MKCOL', 'MOVE'].includes(method) && !(body instanceof File)
    ? { ...headers, ...newChangeId() }
    : headers

// uploadFolders has, for each upload of this page that runs or waits, the paths of the folders that it fills.
export const uploadFolders = new Map()

// get returns a document of the server, or fails with the server's words.
export async function get(route, options = {}) {
  const request = { ...options, headers: withChangeId(options) }
  const r = await fetch(address(route), request).catch(() => Promise.reject(new Error(unanswered(options.method))))
  if (r.ok) return r.json()
  host.refused()
  throw Object.assign(new Error((await r.text()).trim()), { status: r.status })
}

export const entryOf = async (path, options) => (await get('entry/' + path, options)).entries[0]

// send makes a request, whose status taken says that a name exists. Only this old interface tells how much has gone.
// A whole file takes its date along.
/** @type {(method: string, url: string, taken: number, options?: object) => Promise<any>} */
export const send = (method, url, taken, { headers = {}, body, progress, signal } = {}) =>
  new Promise(done => {
    if (signal?.aborted) return done({ wrong: lost })
    const r = new XMLHttpRequest()
    const abort = () => r.abort()
    r.upload.onprogress = e => progress?.(e.loaded)
    r.onloadend = () => {
      signal?.removeEventListener('abort', abort)
      if (r.status >= 400) host.refused()
      done({
        status: r.status,
        ok: r.status >= 200 && r.status < 300,
        taken: r.status === taken,
        wrong: r.responseText.trim() || unanswered(method),
        tag: r.getResponseHeader('ETag'),
        header: name => r.getResponseHeader(name)
      })
    }
    signal?.addEventListener('abort', abort)
    r.open(method, url)
    for (const [name, value] of Object.entries(withChangeId({ method, body, headers }))) r.setRequestHeader(name, value)
    if (body instanceof File) r.setRequestHeader('X-OC-Mtime', Math.floor(body.lastModified / 1000))
    r.send(body)
  })

// asked keeps the answer of one route as { doc } or { err }. A repeated question waits for the one under way, so that a
// slow server gets no queue of them.
export function asked(redraw) {
  let question
  const it = {
    async ask(route) {
      if (route !== it.route) Object.assign(it, { route, doc: undefined, err: undefined })
      else if (question) return void (question.again = true)
      const mine = (question = route && {})
      if (!mine) return
      const [doc, err] = await get(route).then(
        doc => [doc],
        err => [undefined, err.message]
      )
      if (mine !== question) return
      question = undefined
      Object.assign(it, { doc, err })
      redraw()
      if (mine.again) it.ask(route)
    }
  }
  return it
}
