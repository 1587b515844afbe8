package power

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// file is the possible state of one file. Each life is one possibility.
type file struct {
	lives []*life // the last is the state if nothing more is lost; nil: no such file
}

// life is the possible content of a file. Blocks in neither map are holes.
type life struct {
	safe map[uint64]uint64 // block: version that must be there, unless later has the block
	// Block: versions written since; the block may have any of them.
	later map[uint64]map[uint64]struct{}
}

func newLife() *life {
	return &life{safe: map[uint64]uint64{}, later: map[uint64]map[uint64]struct{}{}}
}

func (l *life) write(first, n, version uint64) {
	for at := first; at < first+n; at++ {
		if l.later[at] == nil {
			l.later[at] = map[uint64]struct{}{}
		}
		l.later[at][version] = struct{}{}
	}
}

// sync makes the newest version of every block safe.
func (l *life) sync() {
	for at, vs := range l.later {
		newest := uint64(0)
		for v := range vs {
			newest = max(newest, v)
		}
		l.safe[at] = newest
	}
	clear(l.later)
}

// account records what the storage promised to a process, and which operations were in progress.
type account struct {
	files map[string]*file
	// State of the process that runs.
	listening *process // the process whose output is read
	found     map[string]map[uint64]uint64
	promises  int // number of promised fsyncs, renames and names
	volatile  int // number of unsynced blocks that were lost
	stripes   int // number of stripes that were made
}

func newAccount() *account { return &account{files: map[string]*file{}} }

func (a *account) file(name string) *file {
	if a.files[name] == nil {
		a.files[name] = &file{lives: []*life{nil}}
	}
	return a.files[name]
}

func (f *file) now() *life { return f.lives[len(f.lives)-1] }

// begin prepares for the output of a new process.
func (a *account) begin() { a.found = map[string]map[uint64]uint64{} }

// hear processes a line of output. It reports whether the process is ready to work.
func (a *account) hear(line string) (ready bool, err error) {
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
		return true, a.judge()
	case "create?":
		f := a.file(w[1])
		f.lives = append(f.lives, newLife())
	case "created":
		f := a.file(w[1])
		f.lives = []*life{f.now()}
		a.promises++
	case "write?":
		if !strings.HasSuffix(w[1], ".new") {
			a.file(w[1]).now().write(num(2), num(3), num(4))
		}
	case "synced":
		a.file(w[1]).now().sync()
		a.promises++
	case "rename?":
		l := newLife()
		l.write(0, num(2), num(3))
		l.sync()
		f := a.file(w[1])
		f.lives = append(f.lives, l)
	case "renamed":
		f := a.file(w[1])
		f.lives = []*life{f.now()}
		a.promises++
	case "remove?":
		f := a.file(w[1])
		f.lives = append(f.lives, nil)
	case "removed":
		f := a.file(w[1])
		f.lives = []*life{nil}
		a.promises++
	case "striped":
		a.stripes += int(num(1))
	case "stopped":
	default:
		return false, fmt.Errorf("line %q", line)
	}
	return false, err
}

// judge compares the found state with the promises, and then takes the found state as the new truth: a process that has
// opened its disk has synced everything that it found.
func (a *account) judge() error {
	for _, name := range slices.Sorted(maps.Keys(a.files)) {
		f := a.files[name]
		found, present := a.found[name]
		var why []string
		is := slices.IndexFunc(f.lives, func(l *life) bool {
			err := l.fits(found, present)
			if err != nil {
				why = append(why, err.Error())
			}
			return err == nil
		})
		if is < 0 {
			return fmt.Errorf("%s: %s", name, strings.Join(why, "; or "))
		}

		old := f.lives[is] // not always the last life: its replacement may not have happened
		f.lives = []*life{nil}
		if present {
			f.lives = []*life{{safe: found, later: map[uint64]map[uint64]struct{}{}}}
		}
		if old != nil {
			old.sync()
			for at, newest := range old.safe {
				if found[at] != newest {
					a.volatile++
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

// fits returns an error if the found state cannot be this life.
func (l *life) fits(found map[uint64]uint64, present bool) error {
	if l == nil || !present {
		if l == nil && !present {
			return nil
		}
		return fmt.Errorf("present is %v", present)
	}
	for at := range blocksMax + uint64(runMax) {
		got, want := found[at], l.safe[at]
		if _, late := l.later[at][got]; got != want && !late {
			return fmt.Errorf("block %d is %s, promised %s, %d later", at, text(got), text(want), len(l.later[at]))
		}
	}
	return nil
}

func text(v uint64) string {
	if v == 0 {
		return "a hole"
	}
	return fmt.Sprintf("version %d of round %d", v&(1<<32-1), v>>32)
}
