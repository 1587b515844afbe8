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

// cutOutcome is all that programs and people have seen of a cut. Its judges know only a local disk and docs/files.md.
type cutOutcome struct {
	linkCut
	dir          string
	succeeded    int          // so many calls; the next one has failed
	early        int          // so many of them before the link was back
	seen         treeContents // by the server during the cut; nil if it has not looked
	end          treeContents
	lostAndFound treeContents // in lost+found
	events       string       // of the laptop
}

func (a cutOutcome) judge() error {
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

// sentCalls returns the number of calls that began before the cut.
func (a cutOutcome) sentCalls() int {
	if a.moment == beforeCall {
		return a.at
	}
	return a.at + 1
}

// guaranteedCalls returns the number of calls that the server must have during the cut.
func (a cutOutcome) guaranteedCalls() (n int) {
	for i, c := range a.calls[:a.early] {
		waits := c.is("fsync") || (a.folder != newFolder && !c.is("write", "unlink", "rmdir"))
		aged := a.moment == beforeCall && i < a.at && !c.is("write")
		if waits || aged {
			n = i + 1
		}
	}
	return n
}

// arrivedCalls returns the largest number of calls that explains the server's view, or -1.
func (a cutOutcome) arrivedCalls() int {
	n := max(a.sentCalls(), a.early)
	for n >= 0 && !maps.Equal(a.seen, a.stateAfter(n)) {
		n--
	}
	return n
}

func (a cutOutcome) judgeSeen() error {
	if a.arrivedCalls() < a.guaranteedCalls() {
		return fmt.Errorf("the server must see %v, or a later state", a.stateAfter(a.guaranteedCalls()))
	}
	return nil
}

// allowedEndStates returns the folders that the laptop's calls may leave. A failed call has no effect, unless it was on
// its way. Then it takes effect before the server goes on, or never.
func (a cutOutcome) allowedEndStates() []treeContents {
	n := a.succeeded
	switch {
	case n == len(a.calls):
	case a.seen != nil && a.arrivedCalls() > n:
		n++
	case a.seen == nil && n < a.sentCalls():
		return []treeContents{a.stateAfter(n), a.stateAfter(n + 1)}
	}
	return []treeContents{a.stateAfter(n)}
}

// eventNames reports whether an event has a path.
func (a cutOutcome) eventNames(dir, name string) bool {
	return strings.Contains(a.events, path.Join(dir, name))
}

// droppedAtStop reports whether the last call that succeeded is a write whose bytes the stop may have dropped. An event
// must name the file then.
func (a cutOutcome) droppedAtStop() bool {
	if a.back != backStopped || a.succeeded == 0 {
		return false
	}
	last := a.calls[a.succeeded-1]
	return last.is("write") && a.eventNames(a.dir, last.name)
}

func (a cutOutcome) judgeOneWriter() error {
	ends := a.allowedEndStates()
	if a.droppedAtStop() && len(a.seen.pathsWith("draft")) == 0 {
		ends = append(ends, a.stateAfter(a.succeeded-1))
	}
	if !slices.ContainsFunc(ends, func(t treeContents) bool { return maps.Equal(t, a.end) }) {
		return fmt.Errorf("a local disk would end with %v", ends)
	}
	if len(a.lostAndFound) > 0 {
		return fmt.Errorf("lost+found has %v, although nobody else has written", a.lostAndFound)
	}
	return nil
}

// destroys reports whether a call takes the target's bytes or its name.
func (a cutOutcome) destroys(c fileCall) bool {
	return c.is("truncate", "unlink", "rename") && (c.name == a.target || c.arg == a.target)
}

// judgeTarget: the server's save stays, unless the laptop has made a call after it.
func (a cutOutcome) judgeTarget() error {
	allowed := []string{"theirs"}
	if a.calls[0].is("extend") {
		allowed = append(allowed, "theirs draft")
	}
	overwrites := func(c fileCall) bool { return a.destroys(c) || (c.is("write") && c.name == a.target) }
	if slices.ContainsFunc(a.calls[a.early:a.succeeded], overwrites) {
		allowed = append(allowed, a.stateAfter(a.succeeded)[a.target])
	}
	if !slices.Contains(allowed, a.end[a.target]) {
		return fmt.Errorf("%s must be one of %q", a.target, allowed)
	}
	return nil
}

// judgeDraft: written bytes end in one place, unless the server has seen them and saved over them.
func (a cutOutcome) judgeDraft() error {
	if len(a.stateAfter(a.succeeded).pathsWith("draft")) == 0 || strings.Contains(a.seen[a.target], "draft") {
		return nil
	}
	if a.meanwhile == serverReplaces && a.early == 0 && a.calls[0].is("truncate", "extend") {
		return nil // the open has raced with the rename; on a local disk too it may get the replaced file
	}
	places := append(a.end.pathsWith("draft"), a.lostAndFound.pathsWith("draft")...)
	if len(places) > 1 || (len(places) == 0 && !a.droppedAtStop()) {
		return fmt.Errorf("the laptop's bytes must be in one file, and are in %q", places)
	}
	return nil
}

// judgeBystanders: the server's save does not affect other files.
func (a cutOutcome) judgeBystanders() error {
	for _, name := range a.before.pathsWith("old") {
		if name != a.target &&
			!slices.ContainsFunc(a.allowedEndStates(), func(t treeContents) bool { return t[name] == a.end[name] }) {
			return fmt.Errorf("the untouched %s must be as in %v", name, a.allowedEndStates())
		}
	}
	return nil
}

// judgeEvents: events name each copy, and tell of a change that has succeeded and was refused later.
func (a cutOutcome) judgeEvents() error {
	for name := range a.end {
		if strings.Contains(name, ".conflict-") && !a.eventNames(a.dir, name) {
			return fmt.Errorf("no event names %s", name)
		}
	}

	for name := range a.lostAndFound {
		if !a.eventNames(lostFound, name) {
			return fmt.Errorf("no event names %s in lost+found", name)
		}
	}

	for i, c := range a.calls[:a.early] {
		if c.is("truncate") && a.meanwhile == serverReplaces {
			continue // it concerns only the replaced file
		}
		if i >= a.arrivedCalls() && a.destroys(c) && !a.eventNames(a.dir, c.name) && !a.eventNames(a.dir, a.target) {
			return fmt.Errorf("no event tells of the refused %s of %s", c.verb, c.name)
		}
	}
	return nil
}

// judgeDatabase: committed rows stay, and others do not appear.
func (a cutOutcome) judgeDatabase() error {
	commit := slices.IndexFunc(a.calls, func(c fileCall) bool { return c.is("unlink") })
	rowsAfter := func(calls int) []string {
		switch {
		case calls > commit:
			return []string{"old draft"}
		case a.sentCalls() > commit:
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
