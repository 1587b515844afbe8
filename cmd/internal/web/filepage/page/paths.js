// Paths in the drive, written as in a link: names that are not UTF-8 survive that.

export const link = path => '#/files/' + path
export const parent = path => path.split('/').slice(0, -1).join('/')
export const last = path => path.split('/').pop()
export const joined = (dir, name) => (dir ? dir + '/' : '') + name

// respelled escapes a name exactly as the server does, because paths are compared as text.
const respelled = name =>
  name.replace(/%([0-9a-f]{2})|[^]/gi, (text, hex) => {
    const byte = hex ? parseInt(hex, 16) : text.charCodeAt(0)
    const character = String.fromCharCode(byte)
    return /[\w.~$&+=:@-]/.test(character) ? character : '%' + byte.toString(16).toUpperCase().padStart(2, '0')
  })

// confined resolves the dots in a typed path. They would lead out of a route, and pass a user's file off as its answer.
export const confined = path =>
  new URL('http://top/' + path).pathname.split('/').filter(Boolean).map(respelled).join('/')

export function readable(path) {
  try {
    return decodeURIComponent(path)
  } catch {
    return path
  }
}

// lastBytes returns the last name of a link in one form, however it is escaped.
export const lastBytes = path => last(path).replace(/%(..)/g, (_, hex) => String.fromCharCode(parseInt(hex, 16)))
