package sim

import (
	"fmt"
	"slices"
	"strings"
)

// content is a state of the file. Programs write a region of it; the bytes outside are zeros.
type content struct {
	size int64  // of the file, counted from the start of the region; never below 0
	data string // of the region
	mode uint32
}

func (c content) String() string {
	var parts []string
	for i := 0; i < len(c.data); {
		k := i
		for k < len(c.data) && c.data[k] == c.data[i] {
			k++
		}
		if c.data[i] != 0 {
			parts = append(parts, fmt.Sprintf("%d+%d:%x", i, k-i, c.data[i]))
		}
		i = k
	}
	return fmt.Sprintf("{size %d, mode %o, %s}", c.size, c.mode, strings.Join(parts, " "))
}

func (c content) write(off int64, p []byte) content {
	b := []byte(c.data)
	copy(b[off:], p)
	c.data = string(b)
	c.size = max(c.size, off+int64(len(p)))
	return c
}

func (c content) truncate(size int64) content {
	if size < int64(len(c.data)) {
		b := []byte(c.data)
		clear(b[size:])
		c.data = string(b)
	}
	c.size = size
	return c
}

// model has the states of the file since the last promise, oldest first. A state's number counts all states.
type model struct {
	states []content
	first  int // number of states[0]

	syncedSize int64 // a blackout leaves at least this size

	records [raftPeers + 1][]record // appended by each mount; see Options.Appends
	header  string                  // before the records
}

// record is the bytes of one append.
type record struct {
	text   string
	closed bool // a close has succeeded since
	unsure bool // its daemon ended before such a close, so it may be missing
}

func newModel(region int64, mode uint32) model {
	return model{states: []content{{data: string(make([]byte, region)), mode: mode}}}
}

func (m *model) newest() content { return m.states[len(m.states)-1] }
func (m *model) number() int     { return m.first + len(m.states) - 1 }

// change records a change that waits for a flush.
func (m *model) change(fn func(content) content) { m.states = append(m.states, fn(m.newest())) }

// commit records a change that went directly through the log. It applies to each state that the log may have.
func (m *model) commit(fn func(content) content) {
	for i, c := range m.states {
		m.states[i] = fn(c)
	}
}

// mayCommit records a change that perhaps went through the log before its daemon ended.
func (m *model) mayCommit(fn func(content) content) {
	for _, c := range m.states {
		m.states = append(m.states, fn(c))
	}
}

// promise records that the file never returns to a state before this number.
func (m *model) promise(number int) {
	if number > m.first {
		m.states = m.states[number-m.first:]
		m.first = number
	}
}

// restart records that the file has the state c for good.
func (m *model) restart(c content) {
	m.states = append(m.states, c)
	m.promise(m.number())
}

// mixes reports whether the size, the mode and each byte of c are those of some state.
func (m *model) mixes(c content) bool {
	some := func(fits func(content) bool) bool { return slices.ContainsFunc(m.states, fits) }
	for i := range len(c.data) {
		if !some(func(s content) bool { return s.data[i] == c.data[i] }) {
			return false
		}
	}
	return some(func(s content) bool { return s.size == c.size }) &&
		some(func(s content) bool { return s.mode == c.mode })
}

// found records that a daemon without earlier knowledge has read c. It reports whether the file may have that state.
func (m *model) found(c content) bool {
	for i := len(m.states) - 1; i >= 0; i-- {
		if m.states[i] == c {
			m.states = m.states[:i+1]
			return true
		}
	}
	return false
}
