package sim

import (
	"fmt"
	"slices"
	"strings"
)

// fileContent is a state of the file. Programs write a region of it; the bytes outside are zeros.
type fileContent struct {
	size int64  // of the file, counted from the start of the region; never below 0
	data string // of the region
	mode uint32
}

// String lists the runs of equal bytes as offset+length:byte, without the zeros.
func (c fileContent) String() string {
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

func (c fileContent) write(off int64, p []byte) fileContent {
	b := []byte(c.data)
	copy(b[off:], p)
	c.data = string(b)
	c.size = max(c.size, off+int64(len(p)))
	return c
}

func (c fileContent) truncate(size int64) fileContent {
	if size < int64(len(c.data)) {
		b := []byte(c.data)
		clear(b[size:])
		c.data = string(b)
	}
	c.size = size
	return c
}

// fileModel has the states of the file since the last promise, oldest first. A state's number counts all states.
type fileModel struct {
	states []fileContent
	first  int // number of states[0]

	syncedSize int64 // a blackout leaves at least this size

	records [raftPeers + 1][]appendRecord // appended by each mount; see Options.Appends
	header  string                        // before the records
}

// appendRecord is the bytes of one append.
type appendRecord struct {
	text      string
	closed    bool // a close has succeeded since
	mayBeLost bool // its daemon ended before such a close, so it may be missing
}

func newFileModel(region int64, mode uint32) fileModel {
	return fileModel{states: []fileContent{{data: string(make([]byte, region)), mode: mode}}}
}

func (m *fileModel) newest() fileContent { return m.states[len(m.states)-1] }
func (m *fileModel) newestNumber() int   { return m.first + len(m.states) - 1 }

// change records a change that waits for a flush.
func (m *fileModel) change(fn func(fileContent) fileContent) {
	m.states = append(m.states, fn(m.newest()))
}

// commit records a change that went directly through the log. It applies to each state that the log may have.
func (m *fileModel) commit(fn func(fileContent) fileContent) {
	for i, c := range m.states {
		m.states[i] = fn(c)
	}
}

// mayCommit records a change that perhaps went through the log before its daemon ended.
func (m *fileModel) mayCommit(fn func(fileContent) fileContent) {
	for _, c := range m.states {
		m.states = append(m.states, fn(c))
	}
}

// promise records that the file never returns to a state before this number.
func (m *fileModel) promise(number int) {
	if number > m.first {
		m.states = m.states[number-m.first:]
		m.first = number
	}
}

// restart records that the file has the state c for good.
func (m *fileModel) restart(c fileContent) {
	m.states = append(m.states, c)
	m.promise(m.newestNumber())
}

// isMixOfStates reports whether the size, the mode and each byte of c are those of some state.
func (m *fileModel) isMixOfStates(c fileContent) bool {
	anyState := func(matches func(fileContent) bool) bool { return slices.ContainsFunc(m.states, matches) }
	for i := range len(c.data) {
		if !anyState(func(s fileContent) bool { return s.data[i] == c.data[i] }) {
			return false
		}
	}
	return anyState(func(s fileContent) bool { return s.size == c.size }) &&
		anyState(func(s fileContent) bool { return s.mode == c.mode })
}

// acceptFound records that a daemon without earlier knowledge has read c. It reports whether the file may have that
// state.
func (m *fileModel) acceptFound(c fileContent) bool {
	for i := len(m.states) - 1; i >= 0; i-- {
		if m.states[i] == c {
			m.states = m.states[:i+1]
			return true
		}
	}
	return false
}
