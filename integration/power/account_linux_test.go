package power

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// fileModel is the possible state of one file. Each candidate is one possibility.
type fileModel struct {
	candidates []*fileState // the last is the state if nothing more is lost; nil: no such file
}

// fileState is the possible content of a file. Blocks in neither map are holes.
type fileState struct {
	synced map[uint64]uint64 // block: version that must be there, unless unsynced has the block
	// Block: versions written since; the block may have any of them.
	unsynced map[uint64]map[uint64]struct{}
}

func newFileState() *fileState {
	return &fileState{synced: map[uint64]uint64{}, unsynced: map[uint64]map[uint64]struct{}{}}
}

func (l *fileState) write(first, n, version uint64) {
	for at := first; at < first+n; at++ {
		if l.unsynced[at] == nil {
			l.unsynced[at] = map[uint64]struct{}{}
		}
		l.unsynced[at][version] = struct{}{}
	}
}

// sync makes the newest version of every block safe.
func (l *fileState) sync() {
	for at, vs := range l.unsynced {
		newest := uint64(0)
		for v := range vs {
			newest = max(newest, v)
		}
		l.synced[at] = newest
	}
	clear(l.unsynced)
}

// durabilityModel records what the storage promised to a process, and which operations were in progress.
type durabilityModel struct {
	files map[string]*fileModel
	// State of the process that runs.
	listening    *storageProcess // the process whose output is read
	found        map[string]map[uint64]uint64
	promises     int // number of promised fsyncs, renames and names
	lostUnsynced int // number of unsynced blocks that were lost
	stripes      int // number of stripes that were made
}

func newDurabilityModel() *durabilityModel { return &durabilityModel{files: map[string]*fileModel{}} }

func (a *durabilityModel) file(name string) *fileModel {
	if a.files[name] == nil {
		a.files[name] = &fileModel{candidates: []*fileState{nil}}
	}
	return a.files[name]
}

func (f *fileModel) current() *fileState { return f.candidates[len(f.candidates)-1] }

// startRound prepares for the output of a new process.
func (a *durabilityModel) startRound() { a.found = map[string]map[uint64]uint64{} }

// handleLine processes a line of output. It reports whether the process is ready to work.
func (a *durabilityModel) handleLine(line string) (ready bool, err error) {
	w := strings.SplitN(line, " ", 5)
	num := func(i int) uint64 {
		n, e := strconv.ParseUint(w[i], 10, 64)
		if e != nil {
			err = fmt.Errorf("line %q", line)
		}
		return n
	}

	switch w[0] {
	case "absent":
		delete(a.found, w[1])
	case "present":
		a.found[w[1]] = map[uint64]uint64{}
	case "holds":
		if strings.HasPrefix(w[4], "bad ") {
			return false, fmt.Errorf("%s has, at block %s, %s", w[1], w[2], w[4][4:])
		}
		version := num(4)
		for at := num(2); at < num(2)+num(3); at++ {
			if version != 0 {
				a.found[w[1]][at] = version
			}
		}
	case "ready":
		return true, a.verify()
	case "create?":
		f := a.file(w[1])
		f.candidates = append(f.candidates, newFileState())
	case "created":
		f := a.file(w[1])
		f.candidates = []*fileState{f.current()}
		a.promises++
	case "write?":
		if !strings.HasSuffix(w[1], ".new") {
			a.file(w[1]).current().write(num(2), num(3), num(4))
		}
	case "synced":
		a.file(w[1]).current().sync()
		a.promises++
	case "rename?":
		l := newFileState()
		l.write(0, num(2), num(3))
		l.sync()
		f := a.file(w[1])
		f.candidates = append(f.candidates, l)
	case "renamed":
		f := a.file(w[1])
		f.candidates = []*fileState{f.current()}
		a.promises++
	case "remove?":
		f := a.file(w[1])
		f.candidates = append(f.candidates, nil)
	case "removed":
		f := a.file(w[1])
		f.candidates = []*fileState{nil}
		a.promises++
	case "striped":
		a.stripes += int(num(1))
	case "stopped":
	default:
		return false, fmt.Errorf("line %q", line)
	}
	return false, err
}

// verify compares the found state with the promises, and then takes the found state as the new truth: a process that
// has opened its disk has synced everything that it found.
func (a *durabilityModel) verify() error {
	for _, name := range slices.Sorted(maps.Keys(a.files)) {
		f := a.files[name]
		found, present := a.found[name]
		var why []string
		is := slices.IndexFunc(f.candidates, func(l *fileState) bool {
			err := l.checkAgainst(found, present)
			if err != nil {
				why = append(why, err.Error())
			}
			return err == nil
		})
		if is < 0 {
			return fmt.Errorf("%s: %s", name, strings.Join(why, "; or "))
		}

		old := f.candidates[is] // not always the last candidate: its replacement may not have happened
		f.candidates = []*fileState{nil}
		if present {
			f.candidates = []*fileState{{synced: found, unsynced: map[uint64]map[uint64]struct{}{}}}
		}
		if old != nil {
			old.sync()
			for at, newest := range old.synced {
				if found[at] != newest {
					a.lostUnsynced++
				}
			}
		}
	}

	for name := range a.found {
		if a.files[name] == nil {
			return fmt.Errorf("%s is there, and nobody made it", name)
		}
	}
	return nil
}

// checkAgainst returns an error if the found state does not match this candidate.
func (l *fileState) checkAgainst(found map[uint64]uint64, present bool) error {
	if l == nil || !present {
		if l == nil && !present {
			return nil
		}
		return fmt.Errorf("present is %v", present)
	}

	for at := range blocksMax + uint64(runMax) {
		got, want := found[at], l.synced[at]
		if _, late := l.unsynced[at][got]; got != want && !late {
			return fmt.Errorf("block %d is %s, promised %s, %d later",
				at, describeVersion(got), describeVersion(want), len(l.unsynced[at]))
		}
	}
	return nil
}

func describeVersion(v uint64) string {
	if v == 0 {
		return "a hole"
	}
	return fmt.Sprintf("version %d of round %d", v&(1<<32-1), v>>32)
}
