import { h, bytes, count, table, dash } from './dom.js'
import { act, line, repeat, run, said, same, shell } from './ask.js'
import { gone } from './block-map.js'
import { disksOf } from './disks.js'
import { byName, machine, stateText } from './home.js'

let chosen = ''
let about // the answer of peer info for the chosen machine
let token // the answer of token create, while the token is valid
let ended = false // the last token was used, was revoked or has expired

const unheard = 'not known yet'

// Versions are numbers with dots, and then the time of a commit that has no tag.
const byVersion = (a, b) => a.localeCompare(b, 'en', { numeric: true })
const versionsOf = peers => [...new Set(peers.map(p => p.version).filter(Boolean))].sort(byVersion)

const version = (p, newest) =>
  p.version && p.version !== newest
    ? h('div', { class: 'small warn version' }, `dfs ${p.version}, older than others`)
    : h('div', { class: 'small faint version' }, p.version ? 'dfs ' + p.version : 'version ' + unheard)

// updates says whether the peers run the same version, and what an older one holds back.
function updates({ peers, cluster }, all) {
  const heard = peers.every(p => p.version)
  return h(
    'div',
    { class: 'lead' },
    h(
      'p',
      { class: 'faint version' },
      'Every peer shows the same drive.',
      all.length === 1 && heard && peers.length > 1 && ` All run dfs ${all[0]}.`,
      all.length > 1 && ` They run ${all.length} versions of dfs; the newest is ${all.at(-1)}.`
    ),
    cluster.format_reason &&
      h('p', { class: 'warn' }, `The format stays at level ${cluster.format_level}: ${cluster.format_reason}.`)
  )
}

const facts = p =>
  table(
    null,
    [
      ['address', p.addr],
      ['version', p.version || unheard],
      ['format level', p.format_level || '-'],
      ['zone', dash(p.zone)],
      ['state', stateText(p) + (p.trouble ? ': ' + p.trouble : '')],
      ['vote', p.leader ? 'leader' : p.voter ? 'voter' : 'non-voter'],
      ['role', p.role || 'admin'],
      ['stored', `${bytes(p.held_bytes)} in ${count(p.held_extents ?? 0, 'extent')}`],
      ['only there', p.only_bytes ? bytes(p.only_bytes) : 'nothing'],
      ['link', dash(p.link)],
      ['round trip', p.rtt_ns ? (p.rtt_ns / 1e6).toFixed(p.rtt_ns < 1e7 ? 1 : 0) + ' ms' : '-'],
      ['id', h('code', null, p.id)]
    ].map(([k, v]) => h('tr', null, h('td', { class: 'faint tight' }, k), h('td', null, v)))
  )

const invite = ['token', 'create', '--uses', '1']

async function makeToken(redraw) {
  const a = await run([...invite, '--json'], { changes: true }).catch(err => ({ code: 1, err: err.message }))
  if (a.doc && !a.code) token = a.doc
  else said(shell(invite), a)
  redraw()
}

// checkToken takes the command away once its token is no longer valid.
async function checkToken(redraw) {
  const asked = token
  if (!asked) return
  const { doc } = await run(['token', 'list', '--json'])
  if (token !== asked || !doc?.tokens || doc.tokens.some(t => t.id === asked.id)) return
  token = undefined
  ended = true
  redraw()
}

const onLoopback = p => /^(127\.|\[::1\]|localhost:)/.test(p.addr)

const joining = (peers, redraw) =>
  h(
    'section',
    { class: 'card', 'data-key': 'join' },
    h('h2', null, 'Join another machine'),
    peers.every(onLoopback)
      ? h(
          'p',
          { class: 'warn' },
          'No other machine can join, because these peers listen only on loopback. ',
          'A token works only on this machine. For a drive of several machines, run ',
          h('code', null, 'dfsd setup'),
          ' on each.'
        )
      : h('p', null, 'Install dfs there and run one command. The command works once, within 24 hours.'),
    ended && !token && h('p', { role: 'status' }, 'The last command was used, was revoked or has expired.'),
    token && [
      line(`dfsd join ${token.token} --mount ~/dfs`),
      h(
        'p',
        { class: 'small faint' },
        'Anybody with this token can join. ',
        h('code', null, 'dfsctl token revoke'),
        ' ends it.'
      )
    ],
    h(
      'button',
      { class: !token && 'main', 'data-key': 'invite', title: shell(invite), onclick: () => makeToken(redraw) },
      token ? 'Make another one' : 'Make the command'
    ),
    same(invite.join(' '))
  )

// A peer with --no-store gives its data away without being asked.
const drains = p => p.state === 'draining' || p.no_store
const isEmpty = info => drains(info) && !info.held_extents && !info.spared_tasks

// A path that is not UTF-8 comes in base64.
const pathText = path => (path.bytes ? atob(path.bytes) : path)

// blockers lists some files that keep a peer from being emptied.
const blockers = (files, mount = '') =>
  h(
    'div',
    { id: 'blockers' },
    h('p', null, 'These files, and perhaps more, need a copy on it:'),
    h(
      'ul',
      null,
      files.map(f => h('li', { class: 'long' }, mount + pathText(f.path), f.in_trash && ' (in the trash)'))
    ),
    files.some(f => f.in_trash) &&
      h(
        'p',
        { class: 'small faint' },
        'A file in the trash counts until it expires. To delete it permanently: ',
        h('code', null, 'dfsctl trash empty PATH')
      )
  )

// sparedTasks lists the running tasks for which a drain and a removal wait.
const sparedTasks = info =>
  h(
    'p',
    { class: 'warn long', id: 'spared' },
    `${info.name} still runs tasks that cannot restart elsewhere: `,
    info.spared_tasks.map((t, i) => [
      i > 0 && ', ',
      h('a', { href: '#/jobs/' + t.id }, t.id),
      t.name && ` (${t.name})`
    ])
  )

// retirement says how far a peer has been emptied, and names the next step. Info is the answer of peer info.
function retirement(info, self) {
  const say = (colour, ...text) => h('p', { class: colour, role: 'status', id: 'retirement' }, text)
  const held = `${bytes(info.held_bytes)} in ${count(info.held_extents, 'extent')}`
  if (isEmpty(info) && info.id === self.id) {
    return [say('good', `${info.name} is empty. It serves this page, so remove it in a terminal:`), line('dfsd leave')]
  }
  if (isEmpty(info)) return say('good', `${info.name} is empty. It can be removed.`)
  if (!info.held_extents) return say(null, `${info.name} holds no data. It is empty when its tasks have ended.`)
  if (info.copies_without < info.copies_wanted) {
    const cause = `${info.name} keeps ${held}, because the other peers are too few for the copies. Add a peer.`
    return [say('warn', cause), info.blocked_by && blockers(info.blocked_by, self.mount)]
  }
  if (info.away) return say('warn', `${info.name} went offline before it was empty. It still holds ${held}.`)
  return say(null, `${info.name} is being drained. It still holds ${held}.`)
}

// lostWork says what a removal does to the tasks and backups of a peer.
function lostWork(p, info, backups = []) {
  const tasks = info.spared_tasks?.map(t => t.id)
  return [
    tasks && `These tasks fail, because they cannot restart elsewhere: ${tasks.join(', ')}.`,
    'The output of its tasks goes with it, unless --log wrote it to the drive.',
    ...backups.filter(b => b.peer === p.name).map(b => `Its backup ${b.id} stops.`)
  ]
    .filter(Boolean)
    .join(' ')
}

// fateOfData says what a removal does to the data of an offline peer. dfsctl refuses a removal that would lose data.
function fateOfData(info, peers) {
  if (!info.held_extents) return 'It holds no data.'
  if (info.only_extents) {
    return (
      `It holds the last replica of ${bytes(info.only_bytes)}, so the removal will be refused. Bring it back online, ` +
      `or discard that data in a terminal with: ${shell(['peer', 'remove', info.name, '--force-lost'])}`
    )
  }

  const offline = peers.filter(p => p.id !== info.id && gone(p) && !p.no_store).map(p => p.name)
  if (offline.length > 0) {
    return `Also offline: ${offline.join(', ')}. The removal is refused if some of its data is on no online peer.`
  }
  if (info.copies_without < info.copies_wanted) {
    const left = count(info.copies_without, 'replica')
    return `The other peers have its data, but can hold only ${left} instead of ${info.copies_wanted}. Add a peer.`
  }
  return 'Its data is re-replicated from the other peers.'
}

// removal is the button that ends a membership. Only an empty peer is removed while it runs.
function removal(p, info, { backups, peers }) {
  const work = lostWork(p, info, backups)
  const options = {
    class: 'danger',
    then: () => {
      if (location.hash.startsWith('#/machines/') && [p.id, p.name].includes(chosen)) location.hash = '#/machines'
    }
  }
  if (gone(p)) {
    const sure = `${p.name} ends its membership. ${fateOfData(info, peers)}\n\n${work}`
    return act('Remove permanently', ['peer', 'remove', p.name], { ...options, sure })
  }
  const sure = `${p.name} ends its membership and loses its mount. ${work}`
  return isEmpty(info) && act('Remove permanently', ['peer', 'remove', p.name, '--yes'], { ...options, sure })
}

const drainWarning = p =>
  gone(p)
    ? `${p.name} is offline. Data that only it holds cannot move to the other peers until it returns.`
    : `All data moves from ${p.name} to the other peers.`

const one = (p, { self, ...status }) =>
  h(
    'section',
    { class: 'card', 'data-key': 'about', id: 'chosen' },
    h(
      'div',
      { class: 'row apart' },
      h('h2', null, p.name),
      h('a', { href: '#/machines', 'aria-label': 'close the details' }, 'close')
    ),
    about?.doc && drains(about.doc) && retirement(about.doc, self),
    about?.doc?.spared_tasks && drains(about.doc) && sparedTasks(about.doc),
    h(
      'div',
      { class: 'row lead' },
      p.maintenance_until
        ? act('End maintenance', ['peer', 'maintenance', p.name, '--for', '0'])
        : act('Maintenance for 2 hours', ['peer', 'maintenance', p.name, '--for', '2h']),
      p.state === 'draining'
        ? act('Take data again', ['peer', 'undrain', p.name])
        : act('Empty it', ['peer', 'drain', p.name], { sure: drainWarning(p) }),
      p.id !== self.id && about?.doc && removal(p, about.doc, status)
    ),
    about?.doc ? facts(about.doc) : h('p', { class: about ? 'bad' : 'faint' }, about?.err ?? 'One moment …'),
    same('peer info ' + p.name)
  )

export default {
  title: 'Peers',
  docs: () => ['disks'],
  open({ rest }, redraw) {
    if (rest[0] !== chosen) about = undefined
    chosen = rest[0] ?? ''
    const stopChecks = repeat(2000, () => checkToken(redraw), () => {})
    if (!chosen) return stopChecks
    const stopInfo = repeat(
      3000,
      () => run(['peer', 'info', '--json', '--', chosen]),
      a => {
        about = a
        redraw()
      }
    )
    return () => [stopChecks, stopInfo].forEach(stop => stop())
  },
  show({ status: s, disks, trouble }, redraw) {
    if (!s) return !trouble && h('p', { class: 'faint' }, 'One moment …')
    const p = s.peers.find(p => p.id === chosen || p.name === chosen)
    const versions = versionsOf(s.peers)
    return [
      h('h1', null, 'Peers'),
      updates(s, versions),
      p && one(p, s),
      h(
        'div',
        { class: 'cards' },
        byName(s.peers).map(p => machine(p, s.cluster.leader, version(p, versions.at(-1)), disksOf(p, disks)))
      ),
      joining(s.peers, redraw),
      same('disk list')
    ]
  }
}
