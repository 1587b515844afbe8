// The table of a problem in the lab, which can be edited. The simulator says which columns it has.

import { h } from './dom.js'

const verbOf = (sheet, row) => row[sheet.columns.findIndex(c => c.choices)]
const applies = (sheet, row, column) => !column.for || column.for.includes(verbOf(sheet, row))
export const isList = sheet => sheet.columns.length === 1

// A cell of a list stays as it was typed, so it may have several words or none.
const wordsOf = rows => rows.flatMap(([cell]) => cell.match(/[^\s,;]+/g) ?? [])

const headerOf = sheet => sheet.columns.map(c => c.name).join(';')

// asTyped returns the simulator's table with the rows that the user has typed, if its columns are still the same.
export const asTyped = (sheet, typed) =>
  sheet && headerOf(sheet) === headerOf(typed) ? { ...sheet, rows: typed.rows } : sheet

// traceOf writes a table as a trace with a header. Row n of the table is line n + 1.
export function traceOf(sheet) {
  const head = headerOf(sheet)
  if (isList(sheet)) return `${head}\n${wordsOf(sheet.rows).join(' ')}\n`
  const quoted = cell => (/[;"]/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell)
  const line = row => sheet.columns.map((c, k) => (applies(sheet, row, c) ? quoted(row[k]) : '')).join(';')
  return [head, ...sheet.rows.map(line), ''].join('\n')
}

// unused returns the first name after this one that the column does not have: P4 after P3, C after B.
function unused(name, taken) {
  const [, stem, number] = name.match(/^(.*?)(\d{0,9})$/)
  for (let n = 1; ; n++) {
    const letter = /^[A-Z]$/.test(name) && String.fromCharCode(name.charCodeAt(0) + n)
    const next = letter && letter <= 'Z' ? letter : stem + (Number(number || 1) + n)
    if (!taken.includes(next)) return next
  }
}

// copy returns a row to insert after row i. A row that brings a new process or block gets a new name.
function copy(sheet, i) {
  const row = sheet.rows[i]
  const brings = [undefined, 'allocate', 'process'].includes(verbOf(sheet, row))
  const taken = k => sheet.rows.map(r => r[k])
  return row.map((cell, k) => (brings && sheet.columns[k].unique ? unused(cell, taken(k)) : cell))
}

// editor draws a table. edit gets a function that changes the rows of the latest table. current and wrong are numbers
// of rows, from 1.
export function editor(sheet, { edit, current, wrong }) {
  const field = (row, i, k) => {
    const column = sheet.columns[k]
    const props = {
      'aria-label': `${column.name}, row ${i + 1}`,
      onchange: (_, e) => e.reportValidity() && edit(s => s.rows.with(i, s.rows[i].with(k, e.value.trim())))
    }
    if (column.choices) {
      return h(
        'select',
        props,
        column.choices.map(v => h('option', { value: v, selected: v === row[k] }, v))
      )
    }
    if (!applies(sheet, row, column)) return
    return h('input', {
      ...props,
      value: row[k],
      size: Math.min(12, Math.max(2, ...sheet.rows.map(r => r[k].length))),
      pattern: '[^#]*',
      title: 'any text without #',
      autocomplete: 'off',
      autocapitalize: 'off',
      spellcheck: 'false'
    })
  }
  const marked = i => (i + 1 === wrong ? 'wrong' : i + 1 === current && 'here')
  const button = (text, about, change) =>
    h('button', { type: 'button', 'aria-label': about, title: about, onclick: () => edit(change) }, text)
  const add = i => button('+', `add a row after row ${i + 1}`, s => s.rows.toSpliced(i + 1, 0, copy(s, i)))
  const remove = i => sheet.rows.length > 1 && button('×', `delete row ${i + 1}`, s => s.rows.toSpliced(i, 1))
  if (isList(sheet)) {
    const last = sheet.rows.length - 1
    let words = 0 // in a list, current counts words
    const here = sheet.rows.findIndex(row => (words += wordsOf([row]).length) >= current)
    return [
      h(
        'div',
        { class: 'sheet list' },
        sheet.rows.map((row, i) => h('span', { class: current > 0 && i === here && 'here' }, field(row, i, 0))),
        add(last),
        remove(last)
      ),
      h('p', { class: 'small faint' }, `The ${sheet.columns[0].name}, in order. 7w writes; an empty cell is skipped.`)
    ]
  }
  return h(
    'div',
    { class: 'scroll' },
    h(
      'table',
      { class: 'sheet' },
      h(
        'tr',
        null,
        sheet.columns.map(c => h('th', null, c.name)),
        h('th')
      ),
      sheet.rows.map((row, i) =>
        h(
          'tr',
          { class: marked(i) },
          row.map((_, k) => h('td', null, field(row, i, k))),
          h('td', { class: 'tight' }, !['total', 'available'].includes(verbOf(sheet, row)) && [add(i), remove(i)])
        )
      )
    )
  )
}
