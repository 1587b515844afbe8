//go:build linux

package home

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// aftermath is all that programs and people have seen of a cut. Its judges know only a local disk and docs/files.md.
type aftermath struct {
	cut
	dir       string
	succeeded int   // so many calls; the next one has failed
	early     int   // so many of them before the link was back
	seen      texts // by the server during the cut; nil if it has not looked
	end       texts
	found     texts  // in lost+found
	events    string // of the laptop
}

func (a aftermath) judge() error {
	switch {
	case a.succeeded < a.at || (a.succeeded == a.at && a.moment == afterCall):
		return errors.New("a call has failed before the cut")
	case a.succeeded < len(a.calls) && a.back == backSoon && a.meanwhile == serverIdles:
		return errors.New("a call has failed because of a short cut")
	case a.target == dbName:
		return a.judgeDatabase()
	case a.meanwhile == serverIdles:
		return a.judgeOneWriter()
	case a.meanwhile == serverReads:
		return cmp.Or(a.judgeSeen(), a.judgeOneWriter())
	}
	return cmp.Or(a.judgeSeen(), a.judgeTarget(), a.judgeDraft(), a.judgeBystanders(), a.judgeEvents())
}

// sent returns the number of calls that began before the cut.
func (a aftermath) sent() int {
	if a.moment == beforeCall {
		return a.at
	}
	return a.at + 1
}

// safe returns the number of calls that the server must have during the cut.
func (a aftermath) safe() (n int) {
	for i, c := range a.calls[:a.early] {
		waits := c.is("fsync") || (a.folder != newFolder && !c.is("write", "unlink", "rmdir"))
		aged := a.moment == beforeCall && i < a.at && !c.is("write")
		if waits || aged {
			n = i + 1
		}
	}
	return n
}

// arrived returns the largest number of calls that explains the server's view, or -1.
func (a aftermath) arrived() int {
	n := max(a.sent(), a.early)
	for n >= 0 && !maps.Equal(a.seen, a.after(n)) {
		n--
	}
	return n
}

func (a aftermath) judgeSeen() error {
	if a.arrived() < a.safe() {
		return fmt.Errorf("the server must see %v, or a later state", a.after(a.safe()))
	}
	return nil
}

// ends returns the folders that the laptop's calls may leave. A failed call has no effect, unless it was on its way.
// Then it takes effect before the server goes on, or never.
func (a aftermath) ends() []texts {
	n := a.succeeded
	switch {
	case n == len(a.calls):
	case a.seen != nil && a.arrived() > n:
		n++
	case a.seen == nil && n < a.sent():
		return []texts{a.after(n), a.after(n + 1)}
	}
	return []texts{a.after(n)}
}

// named reports whether an event has a path.
func (a aftermath) named(dir, name string) bool {
	return strings.Contains(a.events, path.Join(dir, name))
}

// droppedAtStop reports whether the last call that succeeded is a write whose bytes the stop may have dropped. An event
// must name the file then.
func (a aftermath) droppedAtStop() bool {
	if a.back != backStopped || a.succeeded == 0 {
		return false
	}
	last := a.calls[a.succeeded-1]
	return last.is("write") && a.named(a.dir, last.name)
}

func (a aftermath) judgeOneWriter() error {
	ends := a.ends()
	if a.droppedAtStop() && len(a.seen.pathsWith("draft")) == 0 {
		ends = append(ends, a.after(a.succeeded-1))
	}
	if !slices.ContainsFunc(ends, func(t texts) bool { return maps.Equal(t, a.end) }) {
		return fmt.Errorf("a local disk would end with %v", ends)
	}
	if len(a.found) > 0 {
		return fmt.Errorf("lost+found has %v, although nobody else has written", a.found)
	}
	return nil
}

// destroys reports whether a call takes the target's bytes or its name.
func (a aftermath) destroys(c call) bool {
	return c.is("truncate", "unlink", "rename") && (c.name == a.target || c.arg == a.target)
}

// judgeTarget: the server's save stays, unless the laptop has made a call after it.
func (a aftermath) judgeTarget() error {
	allowed := []string{"theirs"}
	if a.calls[0].is("extend") {
		allowed = append(allowed, "theirs draft")
	}
	overwrites := func(c call) bool { return a.destroys(c) || (c.is("write") && c.name == a.target) }
	if slices.ContainsFunc(a.calls[a.early:a.succeeded], overwrites) {
		allowed = append(allowed, a.after(a.succeeded)[a.target])
	}
	if !slices.Contains(allowed, a.end[a.target]) {
		return fmt.Errorf("%s must be one of %q", a.target, allowed)
	}
	return nil
}

// judgeDraft: written bytes end in one place, unless the server has seen them and saved over them.
func (a aftermath) judgeDraft() error {
	if len(a.after(a.succeeded).pathsWith("draft")) == 0 || strings.Contains(a.seen[a.target], "draft") {
		return nil
	}
	if a.meanwhile == serverReplaces && a.early == 0 && a.calls[0].is("truncate", "extend") {
		return nil // the open has raced with the rename; on a local disk too it may get the replaced file
	}
	places := append(a.end.pathsWith("draft"), a.found.pathsWith("draft")...)
	if len(places) > 1 || (len(places) == 0 && !a.droppedAtStop()) {
		return fmt.Errorf("the laptop's bytes must be in one file, and are in %q", places)
	}
	return nil
}

// judgeBystanders: the server's save does not affect other files.
func (a aftermath) judgeBystanders() error {
	for _, name := range a.before.pathsWith("old") {
		if name != a.target && !slices.ContainsFunc(a.ends(), func(t texts) bool { return t[name] == a.end[name] }) {
			return fmt.Errorf("the untouched %s must be as in %v", name, a.ends())
		}
	}
	return nil
}

// judgeEvents: events name each copy, and tell of a change that has succeeded and was refused later.
func (a aftermath) judgeEvents() error {
	for name := range a.end {
		if strings.Contains(name, ".conflict-") && !a.named(a.dir, name) {
			return fmt.Errorf("no event names %s", name)
		}
	}
	for name := range a.found {
		if !a.named(lostFound, name) {
			return fmt.Errorf("no event names %s in lost+found", name)
		}
	}
	for i, c := range a.calls[:a.early] {
		if c.is("truncate") && a.meanwhile == serverReplaces {
			continue // it concerns only the replaced file
		}
		if i >= a.arrived() && a.destroys(c) && !a.named(a.dir, c.name) && !a.named(a.dir, a.target) {
			return fmt.Errorf("no event tells of the refused %s of %s", c.verb, c.name)
		}
	}
	return nil
}

// judgeDatabase: committed rows stay, and others do not appear.
func (a aftermath) judgeDatabase() error {
	commit := slices.IndexFunc(a.calls, func(c call) bool { return c.is("unlink") })
	rowsAfter := func(calls int) []string {
		switch {
		case calls > commit:
			return []string{"old draft"}
		case a.sent() > commit:
			return []string{"old", "old draft"}
		}
		return []string{"old"}
	}

	allowed := rowsAfter(a.succeeded)
	if a.seen != nil {
		rows := a.seen[dbName]
		if !slices.Contains(rowsAfter(a.early), rows) {
			return fmt.Errorf("the server must see the rows %q", rowsAfter(a.early))
		}
		if a.meanwhile == serverSaves {
			rows += " theirs"
		}
		if a.succeeded > commit && !strings.Contains(rows, "draft") {
			rows += " draft"
		}
		allowed = []string{rows}
	}
	if !slices.Contains(allowed, a.end[dbName]) {
		return fmt.Errorf("the rows must be %q", allowed)
	}
	return nil
}
