// The three protections of files, side by side: copies, snapshots and backups.

import { h, count, seconds } from './dom.js'
import { shell } from './ask.js'

const card = (title, ...body) => h('section', { class: 'card' }, h('h2', null, title), body)
const say = (colour, ...text) => h('p', { class: colour }, text)

// commandsFor returns a function that shows an administrative command as the users of this peer must type it.
function commandsFor({ self, peers }) {
  const elsewhere = peers.some(p => p.id === self.id && p.role && p.role !== 'admin')
  const sudo = self.by_root ? 'sudo ' : ''
  return (...args) => h('p', null, elsewhere && "On an admin's machine: ", h('code', null, sudo + shell(args)))
}

function copies({ cluster, peers }, top, command) {
  if (cluster.copies > 1) return say('small faint', `By default ${cluster.copies} copies of each file.`)
  return [
    say('warn', 'By default one copy of each file.'),
    peers.filter(p => !p.no_store && !p.copy_later).length < 2
      ? [say('small', 'Add a machine that stores data:'), command('token', 'create')]
      : cluster.health === 'healthy' && command('layout', 'set', top, 'copies=2')
  ]
}

const snapshots = (s, top, command) => [
  s.count > 0 && say(null, count(s.count, 'snapshot'), '.'),
  s.schedules > s.resting_schedules
    ? say(null, count(s.schedules - s.resting_schedules, 'schedule'), '.')
    : [say('warn', 'None are scheduled.'), command('snapshot', 'schedule', top, 'hourly=24,daily=7,monthly=12')],
  s.overdue_schedules > 0 && [say('bad', count(s.overdue_schedules, 'schedule'), ' overdue.'), command('events')]
]

const troubled = b => ['failed', 'overdue'].includes(b.state)

const backup = b =>
  say(
    troubled(b) ? 'bad' : null,
    `By ${b.peer}: `,
    b.state === 'overdue' && 'overdue; ',
    b.failures > 0 && `failed ${count(b.failures, 'time')}, because ${b.cause}; `,
    b.age_seconds === undefined ? 'there is no good one yet' : `the last good one is ${seconds(b.age_seconds)} old`,
    b.running && '; running',
    !b.every_seconds && '; no schedule',
    '.'
  )

const backups = (all, top, command) =>
  all.length
    ? [all.map(backup), all.some(troubled) && command('backup', 'list')]
    : [say('warn', 'None is set up.'), command('backup', 'run', top, '--to', 'REPOSITORY', '--every', '24h')]

// caveat continues the headline, because the health of the cluster says nothing about backups and snapshots.
export function caveat(s) {
  const bad = s.backups?.find(troubled)
  const text = bad
    ? 'a backup ' + (bad.state === 'failed' ? 'has failed' : 'is overdue')
    : s.snapshots?.overdue_schedules > 0 && 'a snapshot is overdue'
  return text && s.cluster.health === 'healthy' && [', but ', h('span', { class: 'bad' }, text)]
}

// protection shows the cards. More are the first lines about copies. A peer that does not serve may lack the state.
export function protection(s, ...more) {
  const top = s.self.mount || 'DIR'
  const command = commandsFor(s)
  const unknown = () => !s.self.ready && say('faint', 'Not known while this peer does not serve.')
  return h(
    'div',
    { class: 'cards three', id: 'protection' },
    card('Copies', more, s.self.ready && copies(s, top, command)),
    card('Snapshots', unknown() || snapshots(s.snapshots ?? {}, top, command)),
    card('Backup', unknown() || backups(s.backups ?? [], top, command))
  )
}
