// The form with which a directory gets its layout. Each choice shows what it costs and what it survives.

import { h, bytes, count } from './dom.js'
import { does, run, same } from './ask.js'
import { inWords } from './changes.js'

let edited = {} // of the directory: the fields that the user has changed, and the plan for them

// costOf returns the peers that copies=N or ec=K+M needs, the bytes for each byte, and the failures that it survives.
function costOf(text, peers) {
  const [data, parity] = text.match(/\d+/g)?.map(Number) ?? []
  if (parity) return { name: `Erasure code ${data}+${parity}`, needs: data + parity, space: 1 + parity / data, parity }
  const copies = data ?? Math.min(2, Math.max(1, peers))
  const name = data ? count(data, 'copy', 'copies') : `Automatic: ${count(copies, 'copy', 'copies')}`
  return { name, needs: copies, space: copies, parity: copies - 1 }
}

const spreadOf = text => text.match(/\b(ec|copies)\s*=[^,]*/i)?.[0]
const survives = n => (n ? `the data survives the loss of ${count(n, 'peer')}` : 'the loss of one peer loses data')
const stores = p => p.capacity_bytes > 0 && !p.no_store && !longAway(p) && !['lost', 'draining'].includes(p.state)
const longAway = p => p.repair_done || (p.repair_problem && new Date(p.repair_at) <= Date.now())
const textOf = () => [edited.spread, edited.trash, edited.other?.trim()].filter(Boolean).join(',')

// votersLost names the smallest failure that leaves no majority.
function votersLost(peers) {
  const voters = peers.filter(p => p.voter).length
  const lost = Math.ceil(voters / 2)
  return voters > 1 ? `${lost} of its ${voters} voters ${lost > 1 ? 'are' : 'is'} offline` : 'its only voter is offline'
}

// edit changes a field, and asks for the plan when the user has paused: it walks the whole directory.
function edit(field, value, redraw) {
  const mine = Object.assign(edited, { [field]: value, plan: undefined })
  const text = textOf()
  clearTimeout(mine.timer)
  mine.timer = setTimeout(async () => {
    const ask = ['layout', 'plan', '{}', '--json', '--', text]
    const plan = text && (await run(ask, { file: mine.dir }).catch(err => ({ err: err.message })))
    if (mine === edited && text === textOf()) mine.plan = plan
    redraw()
  }, 300)
  redraw()
}

function effect(plan, room) {
  if (!plan) return h('p', { class: 'faint' }, 'Counting the files …')
  const p = plan.doc
  if (!p?.layout) return h('pre', { class: 'wrap bad' }, plan.err)
  const added = p.added_replicas // the daemon's check of a higher replica count
  return [
    h(
      'p',
      { class: !p.failures && 'warn' },
      p.then === p.now
        ? `Its files would still take ${bytes(p.now)} on the disks`
        : `Its files would take ${bytes(p.then)} on the disks instead of ${bytes(p.now)}`,
      `, and ${survives(p.failures)}.`
    ),
    added
      ? added.warning && h('p', { class: added.fits === 'no' ? 'bad' : 'warn' }, `Warning: ${added.warning}.`)
      : p.then - p.now > room && h('p', { class: 'bad' }, `That does not fit: the disks have ${bytes(room)} left.`),
    p.layout.note && h('p', { class: 'warn' }, p.layout.note),
    spreadOf(textOf()) && p.files > 0 && h('p', { class: 'faint' }, 'They follow within an hour.')
  ]
}

function trashField(layout, top, redraw) {
  const keeps = [...new Set(['off', '1d', '7d', '30d', layout.trash, ...(top ? [] : ['inherit'])])]
  const name = k => ({ off: 'keeps nothing', inherit: 'as in the parent directory' })[k] ?? 'keeps ' + inWords(k)
  const chosen = edited.trash?.slice('trash='.length) ?? layout.trash
  const onchange = (_, e) => edit('trash', e.value === layout.trash ? undefined : 'trash=' + e.value, redraw)
  return h(
    'label',
    null,
    'The trash',
    h('select', { name: 'trash', onchange }, keeps.map(k => h('option', { value: k, selected: k === chosen }, name(k))))
  )
}

function form(layout, { dir, full, used, peers, then }, redraw) {
  const storing = peers.filter(stores)
  const room = storing.reduce((n, p) => n + Math.max(0, p.capacity_bytes - p.stored_bytes - (p.overlap_bytes ?? 0)), 0)
  const now = spreadOf(layout.text)
  const usual = ['copies=auto', 'copies=1', 'copies=2', 'copies=3', 'ec=2+1', 'ec=4+2']
  const choice = text => {
    const c = costOf(text, storing.length)
    const lacks = c.needs > storing.length
    return h(
      'label',
      { class: 'choice', 'data-key': text },
      h('input', {
        type: 'radio',
        name: 'spread',
        value: text,
        checked: text === (edited.spread ?? now),
        disabled: lacks && text !== now,
        onchange: () => edit('spread', text === now ? undefined : text, redraw)
      }),
      h(
        'span',
        null,
        h('b', null, c.name),
        h('span', { class: 'small faint' }, lacks ? `needs ${c.needs} peers` : survives(c.parity))
      ),
      h(
        'span',
        { class: 'cost' },
        `${+c.space.toFixed(2)} × the size`,
        used > 0 && h('span', { class: 'small faint' }, bytes(used * c.space))
      )
    )
  }
  const onsubmit = async () => {
    const [was, next] = [now, spreadOf(textOf()) ?? now].map(text => costOf(text, storing.length).parity)
    const added = edited.plan?.doc?.added_replicas // without a plan, the command refuses what does not fit
    const overfills = added?.fits === 'no'
    const sure = overfills
      ? `Warning: ${added.warning}.`
      : next < was && `These files become less safe: ${survives(next)}. Now ${survives(was)}.`
    const sent = textOf()
    const done = await does(['layout', 'set', '{}', sent, ...(overfills ? ['--yes'] : [])], { file: dir, full, sure })
    if (!done || done.code) return
    if (edited.dir === dir && textOf() === sent) edited = { dir } // later edits stay
    then()
  }
  return h(
    'form',
    { onsubmit, 'data-key': 'form ' + dir },
    h(
      'div',
      { class: 'choices', role: 'radiogroup', 'aria-label': 'copies or erasure code' },
      [...new Set([...usual, ...(storing.length >= 11 ? ['ec=8+3'] : []), now])].map(choice)
    ),
    h('p', { class: 'small faint' }, 'With any layout, the drive stops while ', votersLost(peers), '.'),
    h(
      'div',
      { class: 'row' },
      layout.trash && trashField(layout, !dir, redraw),
      h('input', {
        name: 'text',
        class: 'wide',
        value: edited.other ?? '',
        placeholder: 'other settings, such as zones=2',
        'aria-label': 'additional settings',
        oninput: (_, e) => edit('other', e.value, redraw)
      })
    ),
    textOf() && h('div', { class: 'small effect', role: 'status' }, effect(edited.plan, room)),
    h('div', { class: 'row' }, h('button', { class: textOf() && 'main', disabled: !textOf() }, 'Set'))
  )
}

// layouts shows an answer of "layout get" for a place: { dir, full, about, used, peers, then }.
export function layouts(answer, place, redraw) {
  if (edited.dir !== place.dir) edited = { dir: place.dir }
  const layout = answer?.doc?.text && answer.doc
  return h(
    'section',
    { class: 'card', 'data-key': 'layout', id: 'layout' },
    h('h2', null, 'How this directory is stored'),
    place.about && h('p', null, place.about),
    layout
      ? [
          h('p', null, h('code', null, layout.text), layout.note && h('span', { class: 'warn' }, ' ' + layout.note)),
          form(layout, place, redraw)
        ]
      : h('p', { class: 'faint' }, answer?.err || '…'),
    same('du DIR', 'layout plan DIR ec=4+2', 'layout set DIR copies=3')
  )
}
