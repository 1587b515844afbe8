import { h, moment, table, dash, rows } from './dom.js'
import { follow, partial, same } from './ask.js'
import { parse } from './exact.js'

const most = 1000
const colour = { info: 'faint', warning: 'warn', error: 'bad' }
let list = []
let note = '' // why no events come
let begun = false

const details = o =>
  Object.entries(o ?? {})
    .map(([k, v]) => `${k} ${v}`)
    .join(', ')

// listen fills the list with events. If the daemon stops, it tries again until the daemon is back.
function listen(redraw) {
  let stop, timer
  const connect = () => {
    let rest = '',
      got = []
    // The command prints nothing while there are no events.
    timer = setTimeout(() => {
      begun = true
      note = ''
      redraw()
    }, 1500)
    const more = text => {
      const lines = (rest + text).split('\n')
      rest = lines.pop()
      got.push(...lines.filter(Boolean).flatMap(l => parse(l).events ?? []))
      list = got = got.sort((a, b) => new Date(b.time) - new Date(a.time) || b.seq - a.seq).slice(0, most)
      redraw()
    }
    stop = follow('events', '', more, a => {
      note = a.err
      clearTimeout(timer)
      timer = setTimeout(connect, 2000)
      redraw()
    })
  }
  connect()
  return () => {
    stop()
    clearTimeout(timer)
  }
}

export default {
  title: 'Events',
  open(_, redraw) {
    note = ''
    begun = false
    return listen(redraw)
  },
  show({ names = {}, status, trouble }, redraw) {
    return [
      h('h1', null, 'Events'),
      h('p', { class: 'lead faint' }, 'Peers that joined or left, failures and repairs, newest first.'),
      note && !trouble && h('p', { class: 'bad' }, note),
      h(
        'div',
        { class: 'card' },
        list.length
          ? table(
              ['When', 'Severity', 'From', 'What'],
              rows(
                'events',
                list,
                e =>
                  h(
                    'tr',
                    { 'data-key': e.seq },
                    h('td', { class: 'when' }, moment(e.time)),
                    h('td', { class: 'when' }, h('span', { class: colour[e.severity] }, e.severity)),
                    h('td', { class: 'when' }, dash(names[e.peer] ?? e.peer ?? status?.self.name)),
                    h(
                      'td',
                      { class: 'long' },
                      h('b', null, e.kind + ': '),
                      e.text,
                      h('div', { class: 'small faint' }, details(e.with))
                    )
                  ),
                redraw
              )
            )
          : h('p', { class: 'empty' }, begun ? 'Nothing has happened yet.' : 'One moment …'),
        list.length === most && partial(`This list ends after the newest ${most.toLocaleString()} events.`, ['events'])
      ),
      same('events', 'events --follow')
    ]
  }
}
