// The simulators of the lab, and their settings. These are flags of dfsctl sim.

import { h } from './dom.js'

// A setting is a list of values, a switch, or else a field. The first setting of a simulator chooses the algorithm;
// another one with "only" applies to just these algorithms. One with "needs" applies only together with that setting,
// and one with "unless" only without it. "empty" is the default, which an empty field shows. A "rare" setting has a
// field only if a trace or a link gives it.
const fits = 'first best worst next'
const framed = 'fifo lru clock opt lfu second-chance'
export const kinds = {
  sched: {
    title: 'Scheduling',
    settings: {
      discipline: { values: 'fcfs sjf srtf priority rr mlfq lottery stride cfs eevdf' },
      quantum: {
        only: 'rr mlfq lottery stride cfs eevdf',
        empty: values => (values.discipline === 'cfs' && !values.compare ? 'auto' : 1)
      },
      'priority-quantum': { only: 'priority', label: 'quantum for equal priorities', empty: 'none' },
      preemptive: { switch: true, only: 'priority' },
      'lower-first': { switch: true, only: 'priority' },
      aging: { only: 'priority', empty: 'never' },
      levels: { only: 'mlfq', empty: 3 },
      allotment: { only: 'mlfq', empty: values => values.quantum || 1 },
      boost: { only: 'mlfq', empty: 'never' },
      'switch-cost': { empty: 0 },
      predict: { rare: true, switch: true, only: 'sjf srtf' },
      latency: { rare: true, only: 'cfs', empty: 48 },
      granularity: { rare: true, only: 'cfs', empty: 6 },
      seed: { rare: true, only: 'lottery', empty: 0 }
    },
    template: '# ID ARRIVAL BURST [PRIORITY]\nA 0 5 2\nB 1 3 1\nC 2 1 3\n'
  },
  mem: {
    title: 'Memory',
    settings: {
      fit: { values: fits + ' buddy tlsf slab' },
      holes: { size: 18, only: fits, empty: 'one, of the whole size' },
      size: { unless: 'holes', empty: 1024 },
      align: { rare: true, only: fits, empty: 1 },
      header: { rare: true, only: fits, empty: 0 },
      object: { rare: true, only: 'slab', empty: 32 },
      'per-slab': { rare: true, only: 'slab', empty: 4 }
    },
    templateNeeds: { size: '' }, // the memory of an exercise may be too small
    template: 'allocate A 100\nallocate B 300\nfree A\nallocate C 50\n'
  },
  paging: {
    title: 'Paging',
    settings: {
      policy: { values: framed + ' working-set' },
      frames: { only: framed, empty: 3 },
      window: { only: 'working-set', empty: 4 },
      'page-bytes': { empty: 'none' },
      levels: { size: 5, only: framed, needs: 'page-bytes', empty: 'one' },
      tlb: { only: framed, needs: 'page-bytes', empty: 'none' }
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
    settings: { prevent: { values: 'none wait-die wound-wait' }, chase: { size: 6, empty: 'nobody' } },
    template: 'A holds printer\nA wants disk\nB holds disk\nB wants printer\n'
  },
  ipc: {
    title: 'Communication',
    settings: {
      object: { values: 'monitor posix sysv' },
      signal: { values: 'mesa hoare', only: 'monitor' },
      messages: { only: 'posix', empty: 10 },
      bytes: { only: 'posix sysv', empty: values => (values.object === 'sysv' ? 16384 : 8192) }
    },
    templateNeeds: { object: 'monitor' },
    template: 'A enter\nB enter\nA leave\nB leave\n'
  },
  classic: {
    title: 'Classics',
    settings: {
      actors: { empty: (_, problem) => ({ philosophers: 5, buffer: 2, 'readers-writers': 2, barber: 4 })[problem] },
      wrong: { switch: true, label: 'scripts that can deadlock' }
    },
    problems: {
      philosophers: 'Dining philosophers',
      buffer: 'Bounded buffer',
      'readers-writers': 'Readers and writers',
      barber: 'Sleeping barber'
    }
  }
}

// ofAlgorithm returns the settings of the algorithm that these values choose.
function ofAlgorithm(kind, values) {
  const all = Object.entries(kinds[kind].settings)
  const algorithm = all.length && (values[all[0][0]] ?? all[0][1].values?.split(' ')[0])
  return all.filter(([, s]) => !s.only || values.compare || s.only.split(' ').includes(algorithm))
}

// applying returns the names of the settings that have a meaning beside these values.
function applying(kind, values) {
  const all = ofAlgorithm(kind, values)
  const inEffect = name => values[name] && all.some(([other]) => other === name)
  const applies = ([, s]) => (!s.needs || inEffect(s.needs)) && !(s.unless && inEffect(s.unless))
  return all.filter(applies).map(([name]) => name)
}

// withPriorityQuantum gives the quantum to priority too, if the same settings choose that discipline.
export const withPriorityQuantum = settings =>
  settings.discipline === 'priority' && settings.quantum
    ? { 'priority-quantum': settings.quantum, ...settings }
    : settings

// The pattern is that of osmodel/exercises. The page only finds these comments; a simulator reads them.
const flagsComment = /^[^\S\n]*"?#+[^\S\n]*flags[^\S\n]*:.*/gim

// flagsComments returns the lines "# flags:" of a trace.
export const flagsComments = text => text?.match(flagsComment)?.join('\n') ?? ''

// withoutFlagsComments empties those lines. The others keep their numbers.
export const withoutFlagsComments = text => text.replace(flagsComment, '#')

const hasField = (kind, name) => name in kinds[kind].settings

// withFields returns those of the values that have a field in the page. Links and exercises may have further ones.
export const withFields = (kind, values) =>
  Object.fromEntries(Object.entries(values).filter(([name]) => hasField(kind, name)))

// flagsOf returns the flags for these values. It leaves out those that are empty, and those that have no meaning beside
// the others, which a simulator would refuse.
export function flagsOf(kind, values) {
  const names = applying(kind, values)
  const sent = ([name, value]) => value && (names.includes(name) || !hasField(kind, name))
  return Object.fromEntries(Object.entries(values).filter(sent))
}

// fields draws the settings with their values. set gets a name and a value; an empty one takes the flag away. A field
// that another field puts out of effect keeps its place, so that typing moves nothing.
export const fields = (kind, values, set, problem) =>
  ofAlgorithm(kind, values).map(([name, s]) => {
    if (s.rare && !(name in values)) return
    const idle = !applying(kind, values).includes(name)
    const title = idle && (s.needs ? `applies only with ${s.needs}` : `applies only without ${s.unless}`)
    const label = (...kids) => h('label', { 'data-key': kind + name, class: idle && 'idle', title }, kids)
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
      s.label ?? name,
      h('input', {
        size: s.size ?? 4,
        inputmode: !s.size && 'decimal',
        value: values[name] ?? '',
        placeholder: typeof s.empty === 'function' ? s.empty(values, problem) : s.empty,
        onchange: (_, e) => set(name, e.value.trim())
      })
    )
  })
