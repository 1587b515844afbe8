//go:build linux

package home

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// checkFinalState returns an error unless a settled drive may show these files in the folder.
func (f *folderModel) checkFinalState(seen dirContents) error {
	states := append(slices.Clip(f.earlierStates), f.files)
	switch {
	case !f.uncertain:
		return seen.checkIsOneOf(f.files)
	case f.unordered:
		return errors.Join(seen.checkExplainedBy(states...), seen.checkKeepsFilesOf(states))
	}

	rest := maps.Clone(seen)
	for _, name := range slices.Backward(f.revivable) {
		if rest.checkIsOneOf(states[f.confirmed:]...) == nil {
			break
		}
		if len(rest[name].origins(name, states)) > 0 {
			delete(rest, name)
		}
	}
	return rest.checkIsOneOf(states[f.confirmed:]...)
}

// checkIsOneOf returns an error unless the names and hard links are those of one state. Each file may have its own
// bytes and mode from other states, because a disk writes names and contents independently.
func (c dirContents) checkIsOneOf(states ...dirContents) error {
	err := fmt.Errorf("the names %q never existed; the last were %q", c.names(), states[len(states)-1].names())
	for _, state := range states {
		if (c == nil) == (state == nil) && slices.Equal(c.names(), state.names()) {
			if err = c.checkHasFilesOf(state, states); err == nil {
				break
			}
		}
	}
	return err
}

func (c dirContents) checkHasFilesOf(state dirContents, states []dirContents) error {
	for name, f := range c {
		id := state[name].id
		if versions := versionsOf(id, states); !f.isMixOf(versions) {
			return fmt.Errorf("%s is %v, and should be of %v", name, f, versions)
		}
		if got, want := c.linkCount(f.id), state.linkCount(id); got != want {
			return fmt.Errorf("%s has %d names instead of %d", name, got, want)
		}
	}
	return nil
}

// checkExplainedBy judges each name alone, for changes without an order and for reads during changes. It returns an
// error unless each name leads to one file that had this name, or to a conflict copy of one.
func (c dirContents) checkExplainedBy(states ...dirContents) error {
	if c == nil && states[0] != nil {
		return errors.New("the directory is missing")
	}
	for name := range states[0] {
		lacks := func(state dirContents) bool { return state[name].id == "" }
		if lacks(c) && !slices.ContainsFunc(states, lacks) {
			return fmt.Errorf("%s is missing", name)
		}
	}
	for name, f := range c {
		if len(f.origins(name, states)) == 0 {
			return fmt.Errorf("%s is %v, which no file of that name was: %v", name, f, states)
		}
	}
	return nil
}

// checkKeepsFilesOf returns an error if a file that all states have is under none of its names.
func (c dirContents) checkKeepsFilesOf(states []dirContents) error {
	var present []string
	for name, f := range c {
		present = append(present, f.origins(name, states)...)
	}
	for name, f := range states[0] {
		removed := slices.ContainsFunc(states, func(state dirContents) bool { return state.linkCount(f.id) == 0 })
		if !removed && !slices.Contains(present, f.id) {
			return fmt.Errorf("the file that was %s has lost all its names", name)
		}
	}
	return nil
}

// origins returns the ids of the files that f can be under that name.
func (f fileModel) origins(name string, states []dirContents) (ids []string) {
	const mark = ".conflict-"
	stem, _, isCopy := strings.Cut(name, mark)
	for _, state := range states {
		for stateName, stateFile := range state {
			copied := isCopy && len(states) > 1 && (stateName == stem || strings.HasPrefix(stateName, stem+mark))
			if (stateName == name && f.isMixOf(versionsOf(stateFile.id, states))) ||
				(copied && f.isPartOf(versionsOf(stateFile.id, states))) {
				ids = append(ids, stateFile.id)
			}
		}
	}
	return ids
}

// versionsOf follows a file through the states, whatever its names are.
func versionsOf(id string, states []dirContents) (all []fileModel) {
	for _, state := range states {
		for _, f := range state {
			if f.id == id {
				all = append(all, f)
				break
			}
		}
	}
	return all
}

// isMixOf reports whether f is one of the versions, or can come from a write between them that is partly done.
func (f fileModel) isMixOf(versions []fileModel) bool {
	anyVersion := func(matches func(v fileModel) bool) bool { return slices.ContainsFunc(versions, matches) }
	if !anyVersion(func(v fileModel) bool { return v.mode == f.mode }) {
		return false
	}
	if anyVersion(func(v fileModel) bool { return bytes.Equal(v.data, f.data) }) {
		return true
	}
	for i, b := range f.data {
		if !anyVersion(func(v fileModel) bool {
			return (i < len(v.data) && v.data[i] == b) || (i >= len(v.data) && b == 0)
		}) {
			return false
		}
	}
	return anyVersion(func(v fileModel) bool { return len(v.data) <= len(f.data) }) &&
		anyVersion(func(v fileModel) bool { return len(v.data) >= len(f.data) })
}

// isPartOf is isMixOf for a conflict copy, which has its own mode, and zeros for the bytes that came in time.
func (f fileModel) isPartOf(versions []fileModel) bool {
	return f.isMixOf(append(versions, fileModel{mode: f.mode}))
}

// parseFiles reads words of the form NAME=BYTES. A dot is a zero, and the first letter tells which file it is.
func parseFiles(text string) dirContents {
	files := dirContents{}
	for word := range strings.FieldsSeq(text) {
		name, data, _ := strings.Cut(word, "=")
		files[name] = fileModel{id: strings.ToLower(data[:1]), data: []byte(strings.ReplaceAll(data, ".", "\x00"))}
	}
	return files
}

func TestFolderModelAcceptsOnlyPossibleOutcomes(t *testing.T) {
	models := map[string]folderModel{"failed": {confirmed: 1}, "lost": {}, "crossed": {unordered: true}}
	for _, c := range []struct{ name, states, seen, acceptedIf string }{
		{"a rename is done", "x=aa > y=aa", "y=aa", "crossed failed lost"},
		{"a confirmed rename is undone", "x=aa > y=aa", "x=aa", "crossed lost"},
		{"both names are gone", "x=aa > y=aa", "", ""},
		{"both names stay", "x=aa > y=aa", "x=aa y=aa", "crossed"},
		{"two files are mixed", "x=aa y=bb > y=aa", "y=ab", ""},
		{"the replaced file stays alone", "x=aa y=bb > y=aa", "y=bb", ""},
		{"old bytes have the new name", "x=aa > x=AA > y=AA", "y=aA", "crossed lost"},
		{"the failed write is half done", " > x=aa > x=AA", "x=Aa", "crossed failed lost"},
		{"a closed file is gone", " > x=aa > x=AA", "", "crossed lost"},
		{"synced bytes are zeros", "x=aa > x=AA", "x=A.", ""},
		{"a copy has the late bytes", "x=aa > x=aA", "x=aa x.conflict-1=.A", "crossed"},
		{"a copy has foreign bytes", "x=aa y=bb > x=aA y=bb", "x=aa y=bb x.conflict-1=.b", ""},
		{"a copy has no original", "x=aa > x=aA", "x=aa z.conflict-1=.A", ""},
	} {
		var accepted []string
		for _, kind := range slices.Sorted(maps.Keys(models)) {
			f := models[kind]
			for state := range strings.SplitSeq(c.states, ">") {
				f.pushState()
				f.files = parseFiles(state)
			}
			f.earlierStates = f.earlierStates[1:]
			f.uncertain = true
			if f.checkFinalState(parseFiles(c.seen)) == nil {
				accepted = append(accepted, kind)
			}
		}

		if got := strings.Join(accepted, " "); got != c.acceptedIf {
			t.Errorf("%s: accepted if changes are %q, want %q", c.name, got, c.acceptedIf)
		}
	}
}

// A machine has removed x, and then overwritten y.
func TestFolderModelLimitsLossesOfPowerCuts(t *testing.T) {
	writer, other := &Machine{}, &Machine{}
	inOldDir, inNewDir := earlyChange{machine: writer, removed: "x"}, earlyChange{machine: writer}
	for _, c := range []struct {
		name              string
		early             earlyChange
		reader, unpowered *Machine
		seen              string
		accepted          bool
	}{
		{"a removal is lost", inOldDir, writer, writer, "x=aa y=BB", true},
		{"the name returns with other bytes", inOldDir, writer, writer, "x=a. y=BB", false},
		{"a close in an older directory is lost", inOldDir, writer, writer, "x=aa y=bb", false},
		{"a close in a new directory is lost", inNewDir, writer, writer, "x=aa y=bb", true},
		{"another machine has lost power", inNewDir, writer, other, "y=bb", false},
		{"another machine has seen the close", inNewDir, other, writer, "y=bb", false},
	} {
		f := folderModel{
			earlierStates: []dirContents{parseFiles("x=aa y=bb"), parseFiles("y=bb")},
			files:         parseFiles("y=BB"),
			confirmed:     2,
			earlyChanges:  []earlyChange{c.early},
		}
		f.markSeenBy(c.reader)
		f.allowLossOfEarlyChanges(c.unpowered)
		if err := f.checkFinalState(parseFiles(c.seen)); (err == nil) != c.accepted {
			t.Errorf("%s: the verdict is %v", c.name, err)
		}
	}
}
