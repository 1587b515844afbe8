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

func (s *fileState) write(first, count, version uint64) {
	for block := first; block < first+count; block++ {
		if s.unsynced[block] == nil {
			s.unsynced[block] = map[uint64]struct{}{}
		}
		s.unsynced[block][version] = struct{}{}
	}
}

// sync makes the newest version of every block safe.
func (s *fileState) sync() {
	for block, versions := range s.unsynced {
		newest := uint64(0)
		for v := range versions {
			newest = max(newest, v)
		}
		s.synced[block] = newest
	}
	clear(s.unsynced)
}

// durabilityModel records what the storage promised to a process, and which operations were in progress.
type durabilityModel struct {
	files map[string]*fileModel
	// State of the process that runs.
	process      *storageProcess // the process whose output is read
	found        map[string]map[uint64]uint64
	promises     int // number of promised fsyncs, renames and names
	lostUnsynced int // number of unsynced blocks that were lost
	stripes      int // number of stripes that were made
}

func newDurabilityModel() *durabilityModel { return &durabilityModel{files: map[string]*fileModel{}} }

func (m *durabilityModel) file(name string) *fileModel {
	if m.files[name] == nil {
		m.files[name] = &fileModel{candidates: []*fileState{nil}}
	}
	return m.files[name]
}

func (f *fileModel) current() *fileState { return f.candidates[len(f.candidates)-1] }

// startRound prepares for the output of a new process.
func (m *durabilityModel) startRound() { m.found = map[string]map[uint64]uint64{} }

// handleLine processes a line of output. It reports whether the process is ready to work.
func (m *durabilityModel) handleLine(line string) (ready bool, err error) {
	words := strings.SplitN(line, " ", 5)
	parseNumber := func(i int) uint64 {
		n, parseErr := strconv.ParseUint(words[i], 10, 64)
		if parseErr != nil {
			err = fmt.Errorf("line %q", line)
		}
		return n
	}

	switch words[0] {
	case "absent":
		delete(m.found, words[1])
	case "present":
		m.found[words[1]] = map[uint64]uint64{}
	case "holds":
		if strings.HasPrefix(words[4], "bad ") {
			return false, fmt.Errorf("%s has, at block %s, %s", words[1], words[2], words[4][4:])
		}
		version := parseNumber(4)
		for block := parseNumber(2); block < parseNumber(2)+parseNumber(3); block++ {
			if version != 0 {
				m.found[words[1]][block] = version
			}
		}
	case "ready":
		return true, m.verify()
	case "create?":
		f := m.file(words[1])
		f.candidates = append(f.candidates, newFileState())
	case "created":
		f := m.file(words[1])
		f.candidates = []*fileState{f.current()}
		m.promises++
	case "write?":
		if !strings.HasSuffix(words[1], ".new") {
			m.file(words[1]).current().write(parseNumber(2), parseNumber(3), parseNumber(4))
		}
	case "synced":
		m.file(words[1]).current().sync()
		m.promises++
	case "rename?":
		state := newFileState()
		state.write(0, parseNumber(2), parseNumber(3))
		state.sync()
		f := m.file(words[1])
		f.candidates = append(f.candidates, state)
	case "renamed":
		f := m.file(words[1])
		f.candidates = []*fileState{f.current()}
		m.promises++
	case "remove?":
		f := m.file(words[1])
		f.candidates = append(f.candidates, nil)
	case "removed":
		f := m.file(words[1])
		f.candidates = []*fileState{nil}
		m.promises++
	case "striped":
		m.stripes += int(parseNumber(1))
	case "stopped":
	default:
		return false, fmt.Errorf("line %q", line)
	}
	return false, err
}

// verify compares the found state with the promises, and then takes the found state as the new truth: a process that
// has opened its disk has synced everything that it found.
func (m *durabilityModel) verify() error {
	for _, name := range slices.Sorted(maps.Keys(m.files)) {
		f := m.files[name]
		found, present := m.found[name]
		var mismatches []string
		match := slices.IndexFunc(f.candidates, func(state *fileState) bool {
			err := state.checkAgainst(found, present)
			if err != nil {
				mismatches = append(mismatches, err.Error())
			}
			return err == nil
		})
		if match < 0 {
			return fmt.Errorf("%s: %s", name, strings.Join(mismatches, "; or "))
		}

		matched := f.candidates[match] // not always the last candidate: its replacement may not have happened
		f.candidates = []*fileState{nil}
		if present {
			f.candidates = []*fileState{{synced: found, unsynced: map[uint64]map[uint64]struct{}{}}}
		}
		if matched != nil {
			matched.sync()
			for block, newest := range matched.synced {
				if found[block] != newest {
					m.lostUnsynced++
				}
			}
		}
	}

	for name := range m.found {
		if m.files[name] == nil {
			return fmt.Errorf("%s is there, and nobody made it", name)
		}
	}
	return nil
}

// checkAgainst returns an error if the found state does not match this candidate.
func (s *fileState) checkAgainst(found map[uint64]uint64, present bool) error {
	if s == nil || !present {
		if s == nil && !present {
			return nil
		}
		return fmt.Errorf("present is %v", present)
	}

	for block := range blocksMax + uint64(writeBlocksMax) {
		got, want := found[block], s.synced[block]
		if _, isUnsynced := s.unsynced[block][got]; got != want && !isUnsynced {
			return fmt.Errorf("block %d is %s, promised %s, %d later",
				block, describeVersion(got), describeVersion(want), len(s.unsynced[block]))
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
