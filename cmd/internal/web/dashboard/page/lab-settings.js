// The simulators of the lab, and their settings. These are flags of dfsctl sim.

import { h } from './dom.js'

// A setting is a list of values, a switch, or else a field. The first setting of a simulator chooses the algorithm;
// another one with "only" applies to just these algorithms. One with "needs" applies only together with that setting,
// and one with "unless" only without it.
const fits = 'first best worst next'
const framed = 'fifo lru clock opt lfu second-chance'
export const kinds = {
  sched: {
    title: 'Scheduling',
    settings: {
      discipline: { values: 'fcfs sjf srtf priority rr mlfq lottery stride cfs eevdf' },
      quantum: { only: 'priority rr mlfq lottery stride cfs eevdf' },
      preemptive: { switch: true, only: 'priority' },
      'lower-first': { switch: true, only: 'priority' },
      aging: { only: 'priority' },
      levels: { only: 'mlfq' },
      allotment: { only: 'mlfq' },
      boost: { only: 'mlfq' },
      'switch-cost': {}
    },
    template: '# ID ARRIVAL BURST [PRIORITY]\nA 0 5 2\nB 1 3 1\nC 2 1 3\n'
  },
  mem: {
    title: 'Memory',
    settings: {
      fit: { values: fits + ' buddy tlsf slab' },
      holes: { size: 18, only: fits },
      size: { unless: 'holes' }
    },
    template: 'allocate A 100\nallocate B 300\nfree A\nallocate C 50\n'
  },
  paging: {
    title: 'Paging',
    settings: {
      policy: { values: framed + ' working-set' },
      frames: { only: framed },
      window: { only: 'working-set' },
      'page-bytes': {},
      levels: { size: 5, only: framed, needs: 'page-bytes' },
      tlb: { only: framed, needs: 'page-bytes' }
    },
    template: '7 0 1 2 0 3 0 4 2 3 0 3 2\n'
  },
  banker: {
    title: 'Banker',
    settings: {},
    template: 'total 10\nprocess A max 8 allocated 3\nprocess B max 4 allocated 2\nrequest A 1\nrequest B 2\n'
  },
  deadlock: {
    title: 'Deadlock',
    settings: { prevent: { values: 'none wait-die wound-wait' }, chase: { size: 6 } },
    template: 'A holds printer\nA wants disk\nB holds disk\nB wants printer\n'
  },
  ipc: {
    title: 'Communication',
    settings: {
      object: { values: 'monitor posix sysv' },
      signal: { values: 'mesa hoare', only: 'monitor' },
      messages: { only: 'posix' },
      bytes: { only: 'posix sysv' }
    },
    templateNeeds: { object: 'monitor' },
    template: 'A enter\nB enter\nA leave\nB leave\n'
  },
  classic: {
    title: 'Classics',
    settings: { actors: {}, wrong: { switch: true, label: 'scripts that can deadlock' } },
    problems: {
      philosophers: 'Dining philosophers',
      buffer: 'Bounded buffer',
      'readers-writers': 'Readers and writers',
      barber: 'Sleeping barber'
    }
  }
}

// applying returns the settings that have a meaning beside these values.
function applying(kind, values) {
  const all = Object.entries(kinds[kind].settings)
  const algorithm = all.length && (values[all[0][0]] ?? all[0][1].values?.split(' ')[0])
  const meant = s => !s.only || values.compare || s.only.split(' ').includes(algorithm)
  const inEffect = name => values[name] && meant(kinds[kind].settings[name])
  return all.filter(([, s]) => meant(s) && (!s.needs || inEffect(s.needs)) && !(s.unless && inEffect(s.unless)))
}

const hasField = (kind, name) => name in kinds[kind].settings

// withFields returns those of the values that have a field in the page. Links and exercises may have further ones.
export const withFields = (kind, values) =>
  Object.fromEntries(Object.entries(values).filter(([name]) => hasField(kind, name)))

// flagsOf returns the flags for these values. It leaves out those that are empty, and those that have no meaning beside
// the others, which a simulator would refuse.
export function flagsOf(kind, values) {
  const names = applying(kind, values).map(([name]) => name)
  const sent = ([name, value]) => value && (names.includes(name) || !hasField(kind, name))
  return Object.fromEntries(Object.entries(values).filter(sent))
}

// fields draws the settings with their values. set gets a name and a value; an empty one takes the flag away.
export const fields = (kind, values, set) =>
  applying(kind, values).map(([name, s]) => {
    const label = (...kids) => h('label', { 'data-key': kind + name }, kids)
    if (s.values) {
      const all = s.values.split(' ')
      return label(
        name,
        h(
          'select',
          { onchange: (_, e) => set(name, e.value === 'none' ? '' : e.value) },
          all.map(v => h('option', { value: v, selected: (values[name] || all[0]) === v }, v))
        )
      )
    }
    if (s.switch) {
      const onchange = (_, e) => set(name, String(e.checked))
      return label(h('input', { type: 'checkbox', checked: values[name] === 'true', onchange }), s.label ?? name)
    }
    return label(
      name,
      h('input', {
        size: s.size ?? 4,
        inputmode: !s.size && 'decimal',
        value: values[name] ?? '',
        onchange: (_, e) => set(name, e.value.trim())
      })
    )
  })
