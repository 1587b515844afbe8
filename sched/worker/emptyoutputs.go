package worker

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"strings"
	"sync"

	"dfs/net/fault"
)

// emptyOutputsMax is the number of attempts without output that a peer remembers.
const emptyOutputsMax = 10_000

// emptyOutputs lists the attempts that wrote no output, so that Read can tell them from attempts whose output was
// removed. A line in one file costs less than an empty file for each attempt. Safe for concurrent use.
type emptyOutputs struct {
	path string
	most int // names

	mu    sync.Mutex
	file  *os.File
	lines int // in the file
	names map[string]bool
	order []string // the oldest first
}

func (s *emptyOutputs) open(path string) error {
	s.path = path
	s.names = map[string]bool{}
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fault.Because("task output", fault.Other, err)
	}
	text = text[:bytes.LastIndexByte(text, '\n')+1] // a crash may have cut the last line
	for line := range strings.Lines(string(text)) {
		s.rememberLocked(strings.TrimSuffix(line, "\n"))
	}
	return s.rewriteLocked()
}

func (s *emptyOutputs) rememberLocked(name string) {
	if s.names[name] {
		return
	}
	if len(s.order) == s.most {
		delete(s.names, s.order[0])
		s.order = s.order[1:]
	}
	s.names[name] = true
	s.order = append(s.order, name)
}

// add records an attempt. If the disk is full, the record lasts only until this process ends.
func (s *emptyOutputs) add(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rememberLocked(name)
	if s.lines >= 2*s.most && s.rewriteLocked() == nil {
		return
	}
	if _, err := s.file.WriteString(name + "\n"); err == nil {
		s.lines++
	}
}

// rewriteLocked rewrites the file with only the names that are still remembered.
func (s *emptyOutputs) rewriteLocked() error {
	fresh := s.path + ".new"
	text := strings.Join(s.order, "\n")
	if text != "" {
		text += "\n"
	}

	err := os.WriteFile(fresh, []byte(text), 0o600)
	if err == nil {
		err = os.Rename(fresh, s.path)
	}
	if err != nil {
		return fault.Because("task output", fault.NoSpace, err)
	}

	f, err := os.OpenFile(s.path, os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fault.Because("task output", fault.Other, err)
	}

	if s.file != nil {
		s.file.Close()
	}
	s.file = f
	s.lines = len(s.order)
	return nil
}

func (s *emptyOutputs) has(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.names[name]
}

func (s *emptyOutputs) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.file.Close()
}
