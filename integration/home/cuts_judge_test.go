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

// cutOutcome records the observable results of a link cut. Its checks rely only on the behaviour of a local disk and on
// docs/files.md.
type cutOutcome struct {
	linkCut
	dir                string
	succeeded          int          // the number of successful calls; the next one has failed
	succeededDuringCut int          // the number of those that returned before the link was back
	serverView         treeContents // during the cut; nil if the server has not read the folder
	finalTree          treeContents
	lostAndFound       treeContents // in lost+found
	events             string       // of the laptop
}

func (o cutOutcome) check() error {
	switch {
	case o.succeeded < o.callIndex || (o.succeeded == o.callIndex && o.moment == afterCall):
		return errors.New("a call has failed before the cut")
	case o.succeeded < len(o.calls) && o.returnMode == backSoon && o.serverAction == serverIdles:
		return errors.New("a call has failed because of a short cut")
	case o.target == dbName:
		return o.checkDatabase()
	case o.serverAction == serverIdles:
		return o.checkOneWriter()
	case o.serverAction == serverReads:
		return cmp.Or(o.checkServerView(), o.checkOneWriter())
	}
	return cmp.Or(o.checkServerView(), o.checkTarget(), o.checkDraft(), o.checkUntouchedFiles(), o.checkEvents())
}

// sentCalls returns the number of calls that began before the cut.
func (o cutOutcome) sentCalls() int {
	if o.moment == beforeCall {
		return o.callIndex
	}
	return o.callIndex + 1
}

// guaranteedCalls returns the number of calls that the server must have during the cut.
func (o cutOutcome) guaranteedCalls() (n int) {
	for i, c := range o.calls[:o.succeededDuringCut] {
		writesThrough := o.folder != newFolder && o.folder != cachedFolder
		waitsForServer := c.is("fsync") || (writesThrough && !c.is("write", "unlink", "rmdir"))
		flushedBeforeCut := o.moment == beforeCall && i < o.callIndex && !c.is("write")
		if waitsForServer || flushedBeforeCut {
			n = i + 1
		}
	}
	return n
}

// arrivedCalls returns the largest number of calls that explains the server's view, or -1.
func (o cutOutcome) arrivedCalls() int {
	n := max(o.sentCalls(), o.succeededDuringCut)
	for n >= 0 && !maps.Equal(o.serverView, o.stateAfter(n)) {
		n--
	}
	return n
}

func (o cutOutcome) checkServerView() error {
	if o.arrivedCalls() < o.guaranteedCalls() {
		return fmt.Errorf("the server must see %v, or a later state", o.stateAfter(o.guaranteedCalls()))
	}
	return nil
}

// allowedEndStates returns the folders that the laptop's calls may leave. A failed call has no effect, unless it was on
// its way. Then it takes effect before the server goes on, or never.
func (o cutOutcome) allowedEndStates() []treeContents {
	n := o.succeeded
	switch {
	case n == len(o.calls):
	case o.serverView != nil && o.arrivedCalls() > n:
		n++
	case o.serverView == nil && n < o.sentCalls():
		return []treeContents{o.stateAfter(n), o.stateAfter(n + 1)}
	}
	return []treeContents{o.stateAfter(n)}
}

// hasEventFor reports whether an event mentions a path.
func (o cutOutcome) hasEventFor(dir, name string) bool {
	return strings.Contains(o.events, path.Join(dir, name))
}

// droppedAtStop reports whether the last call that succeeded is a write whose bytes the stop may have dropped. An event
// must name the file then.
func (o cutOutcome) droppedAtStop() bool {
	if o.returnMode != backStopped || o.succeeded == 0 {
		return false
	}
	last := o.calls[o.succeeded-1]
	return last.is("write") && o.hasEventFor(o.dir, last.name)
}

func (o cutOutcome) checkOneWriter() error {
	endStates := o.allowedEndStates()
	if o.droppedAtStop() && len(o.serverView.pathsWith("draft")) == 0 {
		endStates = append(endStates, o.stateAfter(o.succeeded-1))
	}
	if !slices.ContainsFunc(endStates, func(t treeContents) bool { return maps.Equal(t, o.finalTree) }) {
		return fmt.Errorf("a local disk would end with %v", endStates)
	}
	if len(o.lostAndFound) > 0 {
		return fmt.Errorf("lost+found has %v, although nobody else has written", o.lostAndFound)
	}
	return nil
}

// destroysTarget reports whether a call removes the target's bytes or its name.
func (o cutOutcome) destroysTarget(c fileCall) bool {
	return c.is("truncate", "unlink", "rename") && (c.name == o.target || c.arg == o.target)
}

// checkTarget: the server's save stays, unless the laptop has made a call after it.
func (o cutOutcome) checkTarget() error {
	allowed := []string{"theirs"}
	if o.calls[0].is("extend") {
		allowed = append(allowed, "theirs draft")
	}
	overwrites := func(c fileCall) bool { return o.destroysTarget(c) || (c.is("write") && c.name == o.target) }
	if slices.ContainsFunc(o.calls[o.succeededDuringCut:o.succeeded], overwrites) {
		allowed = append(allowed, o.stateAfter(o.succeeded)[o.target])
	}
	if !slices.Contains(allowed, o.finalTree[o.target]) {
		return fmt.Errorf("%s must be one of %q", o.target, allowed)
	}
	return nil
}

// checkDraft: written bytes end in one place, unless the server has seen them and saved over them.
func (o cutOutcome) checkDraft() error {
	if len(o.stateAfter(o.succeeded).pathsWith("draft")) == 0 || strings.Contains(o.serverView[o.target], "draft") {
		return nil
	}
	if o.serverAction == serverReplaces && o.succeededDuringCut == 0 && o.calls[0].is("truncate", "extend") {
		return nil // the open has raced with the rename; on a local disk too it may get the replaced file
	}
	places := append(o.finalTree.pathsWith("draft"), o.lostAndFound.pathsWith("draft")...)
	if len(places) > 1 || (len(places) == 0 && !o.droppedAtStop()) {
		return fmt.Errorf("the laptop's bytes must be in one file, and are in %q", places)
	}
	return nil
}

// checkUntouchedFiles: the server's save does not affect other files.
func (o cutOutcome) checkUntouchedFiles() error {
	for _, name := range o.before.pathsWith("old") {
		if name != o.target &&
			!slices.ContainsFunc(o.allowedEndStates(), func(t treeContents) bool {
				return t[name] == o.finalTree[name]
			}) {
			return fmt.Errorf("the untouched %s must be as in %v", name, o.allowedEndStates())
		}
	}
	return nil
}

// checkEvents: events name each copy, and tell of a change that has succeeded and was refused later.
func (o cutOutcome) checkEvents() error {
	for name := range o.finalTree {
		if strings.Contains(name, ".conflict-") && !o.hasEventFor(o.dir, name) {
			return fmt.Errorf("no event names %s", name)
		}
	}

	for name := range o.lostAndFound {
		if !o.hasEventFor(lostFound, name) {
			return fmt.Errorf("no event names %s in lost+found", name)
		}
	}

	for i, c := range o.calls[:o.succeededDuringCut] {
		if c.is("truncate") && o.serverAction == serverReplaces {
			continue // it concerns only the replaced file
		}
		if i >= o.arrivedCalls() && o.destroysTarget(c) &&
			!o.hasEventFor(o.dir, c.name) && !o.hasEventFor(o.dir, o.target) {
			return fmt.Errorf("no event tells of the refused %s of %s", c.verb, c.name)
		}
	}
	return nil
}

// checkDatabase: committed rows stay, and others do not appear.
func (o cutOutcome) checkDatabase() error {
	commit := slices.IndexFunc(o.calls, func(c fileCall) bool { return c.is("unlink") })
	rowsAfter := func(calls int) []string {
		switch {
		case calls > commit:
			return []string{"old draft"}
		case o.sentCalls() > commit:
			return []string{"old", "old draft"}
		}
		return []string{"old"}
	}

	allowed := rowsAfter(o.succeeded)
	if o.serverView != nil {
		rows := o.serverView[dbName]
		if !slices.Contains(rowsAfter(o.succeededDuringCut), rows) {
			return fmt.Errorf("the server must see the rows %q", rowsAfter(o.succeededDuringCut))
		}
		if o.serverAction == serverSaves {
			rows += " theirs"
		}
		if o.succeeded > commit && !strings.Contains(rows, "draft") {
			rows += " draft"
		}
		allowed = []string{rows}
	}

	if !slices.Contains(allowed, o.finalTree[dbName]) {
		return fmt.Errorf("the rows must be %q", allowed)
	}
	return nil
}
