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

// mayEndAs returns an error unless a settled drive may show these files in the folder.
func (f *folder) mayEndAs(seen files) error {
	states := append(slices.Clip(f.earlier), f.files)
	switch {
	case !f.unsure:
		return seen.isOneOf(f.files)
	case f.crossed:
		return errors.Join(seen.explainedBy(states...), seen.keepsFilesOf(states))
	}

	rest := maps.Clone(seen)
	for _, name := range slices.Backward(f.revivable) {
		if rest.isOneOf(states[f.confirmed:]...) == nil {
			break
		}
		if len(rest[name].origins(name, states)) > 0 {
			delete(rest, name)
		}
	}
	return rest.isOneOf(states[f.confirmed:]...)
}

// isOneOf returns an error unless the names and hard links are those of one state. Each file may have its own bytes and
// mode from other states, because a disk writes names and contents independently.
func (fs files) isOneOf(states ...files) error {
	err := fmt.Errorf("the names %q never existed; the last were %q", fs.names(), states[len(states)-1].names())
	for _, state := range states {
		if (fs == nil) == (state == nil) && slices.Equal(fs.names(), state.names()) {
			if err = fs.hasFilesOf(state, states); err == nil {
				break
			}
		}
	}
	return err
}

func (fs files) hasFilesOf(state files, states []files) error {
	for name, f := range fs {
		id := state[name].id
		if all := versions(id, states); !f.mixOf(all) {
			return fmt.Errorf("%s is %v, and should be of %v", name, f, all)
		}
		if got, want := fs.links(f.id), state.links(id); got != want {
			return fmt.Errorf("%s has %d names instead of %d", name, got, want)
		}
	}
	return nil
}

// explainedBy judges each name alone, for changes without an order and for reads during changes. It returns an error
// unless each name leads to one file that had this name, or to a conflict copy of one.
func (fs files) explainedBy(states ...files) error {
	if fs == nil && states[0] != nil {
		return errors.New("the directory is missing")
	}
	for name := range states[0] {
		lacks := func(state files) bool { return state[name].id == "" }
		if lacks(fs) && !slices.ContainsFunc(states, lacks) {
			return fmt.Errorf("%s is missing", name)
		}
	}
	for name, f := range fs {
		if len(f.origins(name, states)) == 0 {
			return fmt.Errorf("%s is %v, which no file of that name was: %v", name, f, states)
		}
	}
	return nil
}

// keepsFilesOf returns an error if a file that all states have is under none of its names.
func (fs files) keepsFilesOf(states []files) error {
	var present []string
	for name, f := range fs {
		present = append(present, f.origins(name, states)...)
	}
	for name, f := range states[0] {
		removed := slices.ContainsFunc(states, func(state files) bool { return state.links(f.id) == 0 })
		if !removed && !slices.Contains(present, f.id) {
			return fmt.Errorf("the file that was %s has lost all its names", name)
		}
	}
	return nil
}

// origins returns the ids of the files that f can be under that name.
func (f file) origins(name string, states []files) (ids []string) {
	const mark = ".conflict-"
	stem, _, isCopy := strings.Cut(name, mark)
	for _, state := range states {
		for at, was := range state {
			copied := isCopy && len(states) > 1 && (at == stem || strings.HasPrefix(at, stem+mark))
			if (at == name && f.mixOf(versions(was.id, states))) || (copied && f.partOf(versions(was.id, states))) {
				ids = append(ids, was.id)
			}
		}
	}
	return ids
}

// versions follows a file through the states, whatever its names are.
func versions(id string, states []files) (all []file) {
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

// mixOf reports whether f is one of the versions, or can come from a write between them that is partly done.
func (f file) mixOf(versions []file) bool {
	some := func(fits func(v file) bool) bool { return slices.ContainsFunc(versions, fits) }
	if !some(func(v file) bool { return v.mode == f.mode }) {
		return false
	}
	if some(func(v file) bool { return bytes.Equal(v.data, f.data) }) {
		return true
	}
	for i, b := range f.data {
		if !some(func(v file) bool { return (i < len(v.data) && v.data[i] == b) || (i >= len(v.data) && b == 0) }) {
			return false
		}
	}
	return some(func(v file) bool { return len(v.data) <= len(f.data) }) &&
		some(func(v file) bool { return len(v.data) >= len(f.data) })
}

// partOf is mixOf for a conflict copy, which has its own mode, and zeros for the bytes that came in time.
func (f file) partOf(versions []file) bool { return f.mixOf(append(versions, file{mode: f.mode})) }

// parseFiles reads words of the form NAME=BYTES. A dot is a zero, and the first letter tells which file it is.
func parseFiles(text string) files {
	fs := files{}
	for word := range strings.FieldsSeq(text) {
		name, data, _ := strings.Cut(word, "=")
		fs[name] = file{id: strings.ToLower(data[:1]), data: []byte(strings.ReplaceAll(data, ".", "\x00"))}
	}
	return fs
}

func TestModel(t *testing.T) {
	doubts := map[string]folder{"failed": {confirmed: 1}, "lost": {}, "crossed": {crossed: true}}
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
		for _, doubt := range slices.Sorted(maps.Keys(doubts)) {
			f := doubts[doubt]
			for state := range strings.SplitSeq(c.states, ">") {
				f.next()
				f.files = parseFiles(state)
			}
			f.earlier = f.earlier[1:]
			f.unsure = true
			if f.mayEndAs(parseFiles(c.seen)) == nil {
				accepted = append(accepted, doubt)
			}
		}

		if got := strings.Join(accepted, " "); got != c.acceptedIf {
			t.Errorf("%s: accepted if changes are %q, want %q", c.name, got, c.acceptedIf)
		}
	}
}

// A machine has removed x, and then overwritten y.
func TestModelOfPowerCuts(t *testing.T) {
	writer, other := &Machine{}, &Machine{}
	inOld, inNew := earlyChange{by: writer, removed: "x"}, earlyChange{by: writer}
	for _, c := range []struct {
		name         string
		early        earlyChange
		reader, dark *Machine
		seen         string
		accepted     bool
	}{
		{"a removal is lost", inOld, writer, writer, "x=aa y=BB", true},
		{"the name returns with other bytes", inOld, writer, writer, "x=a. y=BB", false},
		{"a close in an older directory is lost", inOld, writer, writer, "x=aa y=bb", false},
		{"a close in a new directory is lost", inNew, writer, writer, "x=aa y=bb", true},
		{"another machine has lost power", inNew, writer, other, "y=bb", false},
		{"another machine has seen the close", inNew, other, writer, "y=bb", false},
	} {
		f := folder{earlier: []files{parseFiles("x=aa y=bb"), parseFiles("y=bb")}, files: parseFiles("y=BB"),
			confirmed: 2, early: []earlyChange{c.early}}
		f.seenBy(c.reader)
		f.doubtEarly(c.dark)
		if err := f.mayEndAs(parseFiles(c.seen)); (err == nil) != c.accepted {
			t.Errorf("%s: the verdict is %v", c.name, err)
		}
	}
}
