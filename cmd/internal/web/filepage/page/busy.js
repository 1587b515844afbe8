// @ts-check
// A control sends one request at a time, and shows that it is busy. A double click reaches only one control.
//
// A handler of a click or a submit gets this by returning the promise of its request. A handler that returns nothing is
// never held back, so Stop and the steps of an editor return nothing.

/** @type {WeakMap<Element, Set<string>>} the wishes of each control that have no answer yet */
const pending = new WeakMap()

/**
 * The last press that was not the second half of a double click.
 * @type {{ control: Element, x: number, y: number, time: number, hasSent?: boolean } | undefined}
 */
let firstPress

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

  if (firstPress) firstPress.hasSent = true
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

const doubleTap = { ms: 400, pixels: 30 } // not every phone counts taps in the detail of its events
const quickestAnswer = 100 // ms; a dialog that ends sooner was suppressed by the browser

let byTouch = false
let answeredAt = -Infinity // when the user last closed a dialog of the browser
let isStray = false // the present press was not aimed at the control under it

/**
 * confirmed asks a question in the browser's own dialog. The page does not see the tap that closes it, and would take
 * the second half of a double tap for a first one.
 * @param {string} question
 */
export function confirmed(question) {
  const asked = performance.now()
  const answer = confirm(question)
  if (performance.now() - asked > quickestAnswer) answeredAt = performance.now()
  return answer
}

/**
 * strays reports whether a press is the second half of a double click whose first half has done the job: it has sent
 * a request, or its control has gone or is covered, as when a dialog closes or opens.
 * @param {MouseEvent} press
 */
function strays(press) {
  if (press.timeStamp - answeredAt < doubleTap.ms) return true
  if (!firstPress) return false

  const { control, x, y, time, hasSent } = firstPress
  const isNear = Math.hypot(press.clientX - x, press.clientY - y) < doubleTap.pixels
  const repeats = press.detail > 1 || (byTouch && isNear && press.timeStamp - time < doubleTap.ms)
  return repeats && (hasSent || !control.contains(document.elementFromPoint(x, y)))
}

/** @param {MouseEvent} event */
function dropIfStray(event) {
  if (!isStray || event.detail === 0) return // the keyboard and scripts click without a press
  event.preventDefault()
  event.stopImmediatePropagation()
}

/** @param {MouseEvent} press */
function notePress(press) {
  isStray = strays(press)
  if (isStray) return dropIfStray(press)

  const target = /** @type {Element} */ (press.target)
  const control = target.closest('a, button, label, select, summary') ?? target
  firstPress = { control, x: press.clientX, y: press.clientY, time: press.timeStamp }
}

addEventListener('pointerdown', event => (byTouch = event.pointerType === 'touch'), true)
addEventListener('mousedown', notePress, true)
addEventListener('click', dropIfStray, true)
addEventListener('dblclick', dropIfStray, true)
