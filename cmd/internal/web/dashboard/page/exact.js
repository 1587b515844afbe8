// @ts-check
// Values as dfsctl prints them. Numbers keep their digits, and whatever is cut has a mark and a way to the rest.

import { h, count } from './dom.js'

// A token of JSON is a string, a punctuation mark, or a number or other word.
const tokens = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\]:,]|[^\s"{}[\]:,]+/g

/** @param {string} token */
const wouldBeRounded = token => /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token))

/**
 * parse reads a document of dfsctl. A whole number that is too long for JavaScript becomes a string of its digits.
 * @param {string} json
 */
export const parse = json => JSON.parse(json.replace(tokens, token => (wouldBeRounded(token) ? `"${token}"` : token)))

/**
 * fieldText returns a field of a document as it is written there, on one line. Parsing would change its numbers and
 * the order of its keys.
 * @param {string} json
 * @param {string} name
 */
export function fieldText(json, name) {
  let depth = 0
  let field = '' // the tokens of the current field: its name, a colon and its value
  const start = JSON.stringify(name) + ':'
  for (const [token] of json.matchAll(tokens)) {
    if (depth === 1 && (token === ',' || token === '}')) {
      if (field.startsWith(start)) return field.slice(start.length)
      field = ''
    } else if (depth > 0) field += token
    if (token === '{' || token === '[') depth++
    if (token === '}' || token === ']') depth--
  }
  return undefined
}

/**
 * valueText returns the value of a key or a message. Bytes that are not text are written as escapes.
 * @param {{ value: unknown, value_base64?: string }} entry
 */
export function valueText({ value, value_base64: encoded }) {
  if (!encoded) return String(value)
  const escape = (/** @type {string} */ c) => '\\x' + c.charCodeAt(0).toString(16).padStart(2, '0')
  return `"${atob(encoded).replace(/[^ -~]|["\\]/g, escape)}"`
}

// The sequences of ECMA-48 that set colours and move the cursor, titles and links, and character sets. The last one in
// a text may be incomplete.
// eslint-disable-next-line no-control-regex
const terminalCodes = /\x1b(?:\[[0-?]*[ -/]*(?:[@-~]|$)|\][^\x07\x1b\n]*(?:\x07|\x1b\\|$)|[ -/]*(?:[0-~]|$))/g

/**
 * withoutCodes returns the output of a program without its codes for a terminal. A line that would overwrite another
 * one follows it.
 * @param {string} text
 */
export const withoutCodes = text => text.replace(terminalCodes, '').replace(/\r+\n?/g, '\n')

/**
 * folded shows the first part of something, and the rest after a click on the mark.
 * @param {unknown} first
 * @param {string} mark
 * @param {unknown} rest
 */
export const folded = (first, mark, rest) =>
  h('details', { class: 'folded' }, h('summary', null, first, h('span', { class: 'mark' }, mark)), rest)

/**
 * cut shows a text with its spaces and lines. All beyond the first line, or beyond 200 characters, is folded away.
 * @param {string} text
 */
export function cut(text) {
  const first = text.match(/^.{0,200}/u)?.[0] ?? ''
  const left = [...text.slice(first.length).trimEnd()].length
  const shown = left ? folded(first, ` … and ${count(left, 'more character')}`, text) : text
  return h('div', { class: 'exact' }, shown)
}
