// @ts-check
// A control sends one request at a time, and shows that it is busy.
//
// A handler of a click or a submit gets this by returning the promise of its request. A handler that returns nothing is
// never held back, so Stop and the steps of an editor return nothing.

/** @type {WeakMap<Element, Set<string>>} the wishes of each control that have no answer yet */
const pending = new WeakMap()
let clickHasSent = false

/**
 * wishOf describes what a control would send now. A form with other values has another wish, and so has a button that
 * was drawn anew with another label.
 * @param {Element} control
 */
function wishOf(control) {
  if (!(control instanceof HTMLFormElement)) {
    return JSON.stringify([control.textContent, control.ariaLabel, control.getAttribute('title')])
  }
  const fields = /** @type {HTMLInputElement[]} */ ([...control.elements])
  return JSON.stringify(fields.map(field => [field.value, field.checked]))
}

/**
 * activate calls the handler of a control, unless the same wish still waits for its answer.
 * @param {Element} control
 * @param {() => unknown} handler
 */
export function activate(control, handler) {
  const wishes = pending.get(control) ?? new Set()
  const wish = wishOf(control)
  if (wishes.has(wish)) return

  const request = handler()
  if (!(request instanceof Promise)) return

  clickHasSent = true
  pending.set(control, wishes.add(wish))
  control.ariaBusy = 'true'
  request.finally(() => {
    wishes.delete(wish)
    if (wishes.size === 0) control.ariaBusy = null
  })
}

/** @type {Map<string, Promise<unknown>>} the end of the last request of each kind */
const lastOfKind = new Map()

/**
 * inTurn makes a request after the earlier ones of its kind have ended, so that the last edit is also the last to
 * arrive.
 * @template T
 * @param {string} kind
 * @param {() => Promise<T>} request
 */
export function inTurn(kind, request) {
  const answer = Promise.resolve(lastOfKind.get(kind)).then(request)
  lastOfKind.set(kind, Promise.allSettled([answer]))
  return answer
}

// The second half of a double click does nothing if the first has sent a request. After a quick answer, it would repeat
// the request, or hit the control that has moved under the pointer.
addEventListener(
  'click',
  event => {
    if (event.detail < 2) clickHasSent = false
    if (!clickHasSent) return
    event.preventDefault()
    event.stopPropagation()
  },
  true
)
