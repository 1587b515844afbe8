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

// attemptListMax is the number of attempts that a peer remembers in each list.
const attemptListMax = 10_000

// attemptList remembers the newest attempts of some kind. A line in one file costs less than an empty file for each
// attempt. Safe for concurrent use.
type attemptList struct {
	path     string
	namesMax int // names that are remembered

	mu         sync.Mutex
	file       *os.File
	fileLines  int // in the file
	names      map[string]bool
	namesByAge []string // the oldest first
}

func (l *attemptList) open(path string) error {
	l.path = path
	l.names = map[string]bool{}
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fault.WrapKind("task output", fault.Other, err)
	}
	text = text[:bytes.LastIndexByte(text, '\n')+1] // a crash may have cut the last line
	for line := range strings.Lines(string(text)) {
		l.rememberLocked(strings.TrimSuffix(line, "\n"))
	}
	return l.rewriteLocked()
}

func (l *attemptList) rememberLocked(name string) {
	if l.names[name] {
		return
	}
	if len(l.namesByAge) == l.namesMax {
		delete(l.names, l.namesByAge[0])
		l.namesByAge = l.namesByAge[1:]
	}
	l.names[name] = true
	l.namesByAge = append(l.namesByAge, name)
}

// add records an attempt. If the disk is full, the record lasts only until this process ends.
func (l *attemptList) add(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rememberLocked(name)

	// The file also has the names that were dropped from memory. A rewrite already includes the new name.
	if l.fileLines >= 2*l.namesMax && l.rewriteLocked() == nil {
		return
	}
	if _, err := l.file.WriteString(name + "\n"); err == nil {
		l.fileLines++
	}
}

// rewriteLocked rewrites the file with only the names that are still remembered.
func (l *attemptList) rewriteLocked() error {
	tmpPath := l.path + ".new"
	text := strings.Join(l.namesByAge, "\n")
	if text != "" {
		text += "\n"
	}

	err := os.WriteFile(tmpPath, []byte(text), 0o600)
	if err == nil {
		err = os.Rename(tmpPath, l.path)
	}
	if err != nil {
		return fault.WrapKind("task output", fault.NoSpace, err)
	}

	f, err := os.OpenFile(l.path, os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fault.WrapKind("task output", fault.Other, err)
	}

	if l.file != nil {
		l.file.Close()
	}
	l.file = f
	l.fileLines = len(l.namesByAge)
	return nil
}

func (l *attemptList) has(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.names[name]
}

func (l *attemptList) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.file.Close()
}
