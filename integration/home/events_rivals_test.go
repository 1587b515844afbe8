//go:build linux

package home

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock"
)

// In these events two machines change one folder. Their changes have no order, so the model of a folder does not apply.
// The promise is that the bytes of each closed file keep some name, unless somebody has seen and then removed them.

// runTwoWriters lets two machines create files in one new folder, often under the same names, while one has an outage.
func runTwoWriters(s *scenario) {
	first := s.randomMember()
	dir := s.newName("/shared")
	machines := []*Machine{first, pick(s.rng, s.membersExcept(first)...)}
	s.Must(first.Use(func(d Mount) error { return d.Mkdir(dir) }))

	s.trouble.begin()
	ctx, stopWriters := context.WithCancel(context.Background())
	defer stopWriters()
	var writers sync.WaitGroup
	var closedContents [2][][]byte
	for i, m := range machines {
		rng := s.rng.fork()
		writers.Go(func() {
			time.Sleep(time.Duration(i) * rng.upTo(6*time.Second)) // until then the folder stays delegated
			for n := 1; clock.Sleep(ctx, rng.upTo(time.Duration(n)*100*time.Millisecond)); n++ {
				path := fmt.Sprint(dir, "/scan", n)
				data := rng.bytes(pick(rng, 100, 3*kiB, 40*kiB))
				err := m.Use(func(d Mount) error { return createWithoutSync(d, path, data) })
				s.Logf("    %s: create %s with %v: %v", m, path, fileModel{data: data}, err)
				if err == nil {
					closedContents[i] = append(closedContents[i], data)
					s.announceEditing(m)
				}
			}
		})
	}

	time.Sleep(s.rng.upTo(3 * time.Second))
	_, endOutage := pick(s.rng, crashMachine, stopMachine, suspendMachine, partitionMachine)(s, machines)
	time.Sleep(s.randomAbsence())
	endOutage()
	time.Sleep(3 * time.Second)
	stopWriters()
	writers.Wait()

	s.awaitFilesWithContents(slices.Concat(closedContents[:]...)...)
	s.discardDir(dir)
}

func createWithoutSync(d Mount, path string, data []byte) error {
	return d.Create(path, func(f File) error { return f.WriteAt(data, 0) })
}

// conflictingChanges are changes of dir/work/letter, which the rival may repeat.
var conflictingChanges = map[string]func(d Mount, work string) error{
	"leaves it alone": func(Mount, string) error { return nil },
	"overwrites it": func(d Mount, work string) error {
		return d.Edit(work+"/letter", func(f File) error { return f.WriteAt([]byte("mine"), 0) })
	},
	"removes it":         removeBelow,
	"removes its folder": func(d Mount, work string) error { return cmp.Or(removeBelow(d, work), d.Rmdir(work)) },
	"moves its folder":   func(d Mount, work string) error { return d.Rename(work, work+"-old", 0) },
	"replaces it": func(d Mount, work string) error {
		return cmp.Or(removeBelow(d, work), d.SaveFile(work+"/letter", []byte("mine")))
	},
}

// conflictWithJournaledFile takes a machine away just after a close, so that only its journal has the bytes. Another
// machine changes the folder meanwhile.
func conflictWithJournaledFile(s *scenario) {
	m := pick(s.rng, s.membersWhere(func(m *Machine) bool { return !s.isOnlyVoter(m) })...)
	dir := s.newName("/desk")
	rival := pick(s.rng, s.membersExcept(m)...)
	workDir := dir + "/work"
	data := s.rng.bytes(pick(s.rng, 100, 3*kiB, 100*kiB))
	s.Must(m.Use(func(d Mount) error { return cmp.Or(d.Mkdir(dir), d.Mkdir(workDir), d.SyncDir(workDir)) }))

	s.trouble.begin()
	err := m.Use(func(d Mount) error {
		return d.Create(workDir+"/letter", func(f File) error {
			time.Sleep(pick(s.rng, 0, 500*time.Millisecond)) // the name may reach the log
			m.SetSide(1)
			return f.WriteAt(data, 0)
		})
	})
	s.Logf("%s has closed %s/letter with %v: %v", m, workDir, fileModel{data: data}, err)

	bringBack := m.Start
	if s.rng.oneIn(2) {
		m.Crash()
		m.SetSide(0)
	} else {
		m.SetSide(0)
		bringBack = m.Sleep(false, 0)
	}

	change := pick(s.rng, slices.Sorted(maps.Keys(conflictingChanges))...)
	s.Logf("%s %s", rival, change)
	s.Await(rival.Name+" "+change, func() error {
		return ignoreErr(rival.Use(func(d Mount) error { return conflictingChanges[change](d, workDir) }),
			fs.ErrNotExist)
	})

	time.Sleep(s.randomAbsence())
	bringBack()
	if err == nil {
		s.awaitFilesWithContents(data)
	}
	s.awaitHealth()
	s.discardDir(dir)
}

// awaitFilesWithContents waits until the drive has a file with each of the contents, wherever that is.
func (s *scenario) awaitFilesWithContents(contents ...[]byte) {
	var search func(d Mount, dir string) error
	search = func(d Mount, dir string) error {
		return forEachEntry(d, dir, func(path string, st meta.Inode) error {
			if st.Type == meta.Dir {
				return search(d, path)
			}
			if !slices.ContainsFunc(contents, func(c []byte) bool { return int64(len(c)) == st.Size }) {
				return nil
			}
			data, err := d.ReadFile(path)
			contents = slices.DeleteFunc(contents, func(c []byte) bool { return bytes.Equal(c, data) })
			return err
		})
	}

	s.awaitHealth()
	s.Await("all closed files have names", func() error {
		err := s.fastestServer().Use(func(d Mount) error { return search(d, "/") })
		if err == nil && len(contents) > 0 {
			return fmt.Errorf("%d are missing, such as %v", len(contents), fileModel{data: contents[0]})
		}
		return err
	})
}
