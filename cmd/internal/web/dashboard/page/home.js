import { h, bytes, seconds, bar, count, clock } from './dom.js'
import { disksOf } from './disks.js'
import { same } from './ask.js'
import { gone } from './block-map.js'
import { blocks, watchBlocks } from './blocks.js'
import { graphs, speed } from './graphs.js'
import { caveat, protection } from './protection.js'

const colour = { healthy: 'good', degraded: 'warn', unavailable: 'bad' }
const capital = s => s.charAt(0).toUpperCase() + s.slice(1)
// sentence begins with a capital, unless it begins with the name of a machine.
const sentence = (s, peers) =>
  (peers.some(p => p.name === s.split(/[ ,:]/)[0]) ? s : capital(s)) + (/[.!?]$/.test(s) ? '' : '.')

// The blocks of a large file are spread over the peers, and every peer has the smallest files.
const copies = n =>
  n > 1 ? `By default, each block of a file is on at least ${n} of them` : 'By default, each file has one copy'

export const byName = peers => peers.toSorted((a, b) => a.name.localeCompare(b.name, undefined, { numeric: true }))
export const stateText = p => (p.state === 'dead' ? 'away' : p.state + (p.away ? ', away' : ''))
// stateOf chooses the colour: the cluster does not miss a machine that neither stores nor votes.
const stateOf = p => (p.no_store && !p.voter && p.state === 'dead' ? 'away' : p.state)

// away says what happens to the copies of a machine that is not there.
function away(p) {
  if (p.maintenance_until) return `in maintenance until ${clock(p.maintenance_until)}`
  if (!p.away_since) return ''
  const since = seconds((Date.now() - new Date(p.away_since)) / 1000)
  if (p.repair_problem) return `offline for ${since}; ${p.repair_problem}`
  if (p.repair_done) return `offline for ${since}; nothing is left to copy`
  const left = (new Date(p.repair_at) - Date.now()) / 1000
  return `offline for ${since}; its data is ${left > 0 ? 're-replicated in ' + seconds(left) : 'to be re-replicated'}`
}

const well = p => ((p.state === 'alive' && !p.trouble && !p.disk_trouble) || stateOf(p) === 'away' ? 1 : 0)
// In a list that scrolls, the peers with trouble come first. In a short one, each keeps its place.
const inOrder = peers => byName(peers).toSorted((a, b) => (peers.length > 5 ? well(a) - well(b) : 0))
const role = (p, leader) => (gone(p) ? '' : p.id === leader ? ', leads' : p.voter ? ', votes' : '')

// machine is the card of a peer. More are further lines for its end.
export const machine = (p, leader, ...more) =>
  h(
    'div',
    { class: 'card', 'data-key': p.id },
    h(
      'div',
      { class: 'row apart' },
      h('a', { class: 'peer-name', href: '#/machines/' + p.id }, h('i', { class: 'dot ' + stateOf(p) }), p.name),
      h('span', { class: 'faint small' }, stateText(p), role(p, leader))
    ),
    !p.no_store && bar(p.stored_bytes, p.capacity_bytes),
    h(
      'div',
      { class: 'small faint' },
      p.no_store ? 'offers no space (--no-store)' : `${bytes(p.stored_bytes)} of ${bytes(p.capacity_bytes)}`,
      p.zone && ` · zone ${p.zone}`,
      p.link && !['direct', '-'].includes(p.link) && ` · ${p.link}`,
      p.latency_ns > 0 && !gone(p) && ` · writes in ${seconds(p.latency_ns / 1e9)}`
    ),
    p.trouble && h('div', { class: 'small bad' }, p.trouble),
    p.copy_later && h('div', { class: 'small' }, `off-site · ${bytes(p.copy_later.behind_bytes)} behind`),
    p.copy_later?.excluded_bytes > 0 &&
      h('div', { class: 'small warn' }, `layouts keep ${bytes(p.copy_later.excluded_bytes)} from it`),
    away(p) && h('div', { class: 'small warn' }, away(p)),
    more
  )

function repair(r, peers, healthy) {
  const missing = peers.filter(p => gone(p) && !p.repair_done && !p.no_store).map(p => p.name)
  const outlook = peers.some(p => p.repair_problem) ? 'they cannot all be replaced' : 'no others are made yet'
  if (!r.extents_below_target && !r.bad_replicas && !r.unreadable_bytes) {
    const behind = peers.filter(p => p.copy_later?.behind_bytes > 0).map(p => p.name)
    if (behind.length && !missing.length) return h('p', null, `Some data has not reached ${behind.join(', ')} yet.`)
    return h(
      'p',
      null,
      missing.length
        ? `The copies on ${missing.join(', ')} are unreachable; ${outlook}.`
        : healthy
          ? 'Every file has all its copies.'
          : peers.some(p => p.disk_trouble)
            ? 'A disk is out of use. The copies on it may not be made again yet.'
            : peers.some(p => p.repair_done)
              ? 'The repair has ended: nothing is left to copy.'
              : 'No copy is known to be missing.'
    )
  }
  const whole = r.done_bytes + r.bytes_below_target
  return [
    r.extents_below_target > 0 &&
      h(
        'p',
        null,
        r.uncounted ? 'At least ' : '',
        `${bytes(r.bytes_below_target)} lack a copy`,
        r.crowded_bytes === r.bytes_below_target ? ' on another machine or in another zone' : '',
        r.running ? ' and are being copied' : '',
        r.seconds_left ? `, ${seconds(r.seconds_left)} left` : '',
        '.'
      ),
    whole > 0 && r.extents_below_target > 0 && bar(r.done_bytes, whole),
    r.bad_replicas > r.damaged_replicas &&
      h('p', null, count(r.bad_replicas - r.damaged_replicas, 'replica waits', 'replicas wait'), ' to be repaired.'),
    (r.unreadable_bytes > 0 || r.damaged_replicas > 0) &&
      h(
        'p',
        { class: 'bad' },
        r.uncounted && r.unreadable_bytes ? 'Up to ' : '',
        `${r.unreadable_bytes ? bytes(r.unreadable_bytes) : count(r.damaged_replicas, 'extent')} of files cannot be read. `,
        h('code', null, 'dfsctl fsck'),
        ' names them.'
      )
  ]
}

const balancing = b =>
  b?.state === 'running' &&
  b.left_bytes > 0 && [
    h(
      'p',
      null,
      `Data moves to emptier peers: ${bytes(b.left_bytes)} to go`,
      b.seconds_left ? `, ${seconds(b.seconds_left)}` : '',
      '.'
    ),
    bar(b.moved_bytes, b.moved_bytes + b.left_bytes)
  ]

// traffic compares the bytes that programs here have read and written with those of some seconds ago.
const lookBack = 2500
let last, rate
function traffic(self) {
  const now = { at: Date.now(), read: self.read_bytes, wrote: self.written_bytes }
  const s = last && (now.at - last.at) / 1000
  if (last && now.at - last.at > lookBack) {
    rate = { read: Math.max(0, now.read - last.read) / s, wrote: Math.max(0, now.wrote - last.wrote) / s }
  }
  if (!last || now.at - last.at > lookBack) last = now
  return h(
    'p',
    { class: 'small' },
    rate ? `Programs read ${speed(rate.read)} and write ${speed(rate.wrote)}.` : '\u00a0'
  )
}

// space leads with the room for files. The bytes on the disks include copies, and those on peers that are away.
function space({ space, peers, trash }) {
  const stored = some => bytes(some.reduce((n, p) => n + p.stored_bytes, 0))
  const missing = peers.filter(p => gone(p) && p.stored_bytes > 0)
  return h(
    'section',
    { class: 'card', id: 'space' },
    h('h2', null, 'Space for files'),
    space && [
      h('div', { class: 'number' }, bytes(space.free_bytes), ' free'),
      bar(space.used_bytes, space.used_bytes + space.free_bytes),
      h(
        'div',
        { class: 'small' },
        `${bytes(space.used_bytes)} used`,
        trash?.bytes > 0 && `, ${bytes(trash.bytes)} in the trash`
      )
    ],
    h(
      'div',
      { class: 'small faint' },
      `${stored(peers)} on the disks, with copies`,
      missing.length > 0 && `; ${stored(missing)} of it unreachable`
    )
  )
}

// noWork explains why the tasks are not shown. A refusal is no failure.
const noWork = trouble =>
  trouble.includes('sudo')
    ? 'Only root and the user who runs this peer may see its tasks.'
    : 'The control plane does not answer.'

let span = 'hour' // of the graphs

export default {
  title: 'Home',
  docs: () => ['queue', span],
  open({ query }, redraw) {
    span = query.get('last') === 'day' ? 'day' : 'hour'
    last = rate = undefined
    const timer = setInterval(redraw, 1000) // times go on, also without news
    const stop = watchBlocks(redraw)
    return () => {
      clearInterval(timer)
      stop()
    }
  },
  show({ status: s, queue, queueTrouble, trouble, ...seen }, redraw) {
    if (!s) return !trouble && h('p', { class: 'faint' }, 'One moment …')
    const reason = s.cluster.reason || `${count(s.peers.length, 'peer')}. ${copies(s.cluster.copies)}`
    const own = s.self.reason && s.self.reason !== reason ? ': ' + s.self.reason : ''
    const fine = s.cluster.health === 'healthy'
    return [
      h('h1', null, s.cluster.name, ' is ', h('span', { class: colour[s.cluster.health] }, s.cluster.health), caveat(s)),
      h(
        'div',
        { class: 'lead summary', role: 'status' },
        h('p', { class: s.cluster.unreadable ? 'bad' : null }, sentence(reason, s.peers)),
        s.cluster.next_failure && h('p', { class: fine ? 'faint' : 'warn' }, sentence(s.cluster.next_failure, s.peers)),
        s.shortened &&
          h('p', { class: 'warn' }, `A power cut has shortened ${count(s.shortened.count, 'file')} (dfsctl status).`),
        s.cluster.note && h('p', { class: 'faint' }, sentence(s.cluster.note, s.peers)),
        s.self.ready && s.cluster.vote_advice &&
          h('p', { class: 'faint' }, sentence(s.cluster.vote_advice.replace('\n', '; '), s.peers)),
        !s.self.ready && h('p', { class: 'bad' },
          `This peer ${s.self.reads_last_state ? 'can only read' : 'does not serve'} the drive now${own}.`),
        s.self.advice &&
          h('p', null, 'No other machine with data or a vote answers. Start those peers, and check the network.'),
        s.self.meanwhile && h('p', null, sentence(s.self.meanwhile, s.peers)),
        s.self.advice && h('p', { class: 'faint' }, sentence(s.self.advice, s.peers)),
        s.self.next && h('p', null, 'Next: ', h('code', null, s.self.next))
      ),
      blocks(s, inOrder(s.peers), p => machine(p, s.cluster.leader, disksOf(p))),
      protection(s, repair(s.repair, s.peers, fine), balancing(s.rebalance)),
      h(
        'div',
        { class: 'cards three' },
        space(s),
        h(
          'section',
          { class: 'card' },
          h('h2', null, 'Work'),
          queue
            ? [
                h('div', { class: 'number' }, h('a', { href: '#/jobs' }, count(queue.running, 'task'), ' running')),
                h('div', { class: 'small faint' }, `${queue.pending.toLocaleString()} waiting`)
              ]
            : h('p', { class: 'faint' }, queueTrouble ? noWork(queueTrouble) : 'One moment …')
        ),
        h(
          'section',
          { class: 'card' },
          h('h2', null, 'This peer'),
          h('p', null, s.self.name),
          s.self.mount && h('p', { class: 'small' }, 'The drive is at ', h('code', null, s.self.mount)),
          s.self.mount && traffic(s.self),
          s.pending_bytes > 0 && h('p', { class: 'small' }, `${bytes(s.pending_bytes)} wait to be placed.`)
        )
      ),
      graphs(span, seen[span], seen[span + 'Trouble'], s.self.name, redraw),
      same('status', 'status --watch', 'activity')
    ]
  }
}
