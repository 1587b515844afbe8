package integration

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// treeMutator changes a directory of the drive step by step, and a local directory in the same way. The local one is
// the model for the drive's.
type treeMutator struct {
	rng          *rand.Rand
	drive, local string
	names        []string // relative paths of files
	dirs         []string
	stepCount    int
	newestName   string // the name that the last step creates, if any
}

func newTreeMutator(t *testing.T, seed uint64, drive string) *treeMutator {
	m := &treeMutator{rng: rand.New(rand.NewPCG(seed, 33)), drive: drive, local: t.TempDir(), dirs: []string{"."}}
	if err := os.Mkdir(drive, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{drive, m.local} {
		if err := os.Chmod(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

// nextStep returns the next change. It can be applied to any directory.
func (m *treeMutator) nextStep() func(dir string) error {
	m.stepCount++
	newName := filepath.Join(m.dirs[m.rng.IntN(len(m.dirs))], fmt.Sprintf("n%d", m.stepCount))
	data := make([]byte, m.rng.IntN(20_000))
	for i := range data {
		data[i] = byte(m.rng.Uint32())
	}
	m.newestName = newName

	kind := m.rng.IntN(11)
	if len(m.names) == 0 {
		kind = 0
	}
	index := m.rng.IntN(max(len(m.names), 1))
	name := ""
	if len(m.names) > 0 {
		name = m.names[index]
	}

	switch kind {
	default:
		m.names = append(m.names, newName)
		return func(dir string) error { return os.WriteFile(filepath.Join(dir, newName), data, 0o644) }
	case 4:
		m.dirs = append(m.dirs, newName)
		return func(dir string) error { return os.Mkdir(filepath.Join(dir, newName), 0o755) }
	case 5:
		return func(dir string) error {
			f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_APPEND, 0)
			if err != nil {
				return err
			}
			_, err = f.Write(data)
			return errors.Join(err, f.Close())
		}
	case 6:
		m.names[index] = newName
		return func(dir string) error { return os.Rename(filepath.Join(dir, name), filepath.Join(dir, newName)) }
	case 7:
		m.names = append(m.names[:index:index], m.names[index+1:]...)
		return func(dir string) error { return os.Remove(filepath.Join(dir, name)) }
	case 8:
		m.names = append(m.names, newName)
		return func(dir string) error { return os.Link(filepath.Join(dir, name), filepath.Join(dir, newName)) }
	case 9:
		size := int64(m.rng.IntN(30_000))
		return func(dir string) error { return os.Truncate(filepath.Join(dir, name), size) }
	case 10:
		mode := os.FileMode(0o600 + m.rng.IntN(0o200))
		return func(dir string) error { return os.Chmod(filepath.Join(dir, name), mode) }
	}
}

// applySteps makes up to n steps in both directories. If the drive fails, the test fails, unless mayFail is set: then
// it returns the failed step, which the local directory does not contain.
func (m *treeMutator) applySteps(t *testing.T, n int, mayFail bool) (failedStep func(string) error) {
	t.Helper()
	for range n {
		step := m.nextStep()
		if err := step(m.drive); err != nil {
			if !mayFail {
				t.Fatalf("step %d: %v", m.stepCount, err)
			}
			return step
		}
		if err := step(m.local); err != nil {
			t.Fatal(err)
		}
	}
	return nil
}

// acquireWriteBackTree sets commit=writeback on a directory that another peer has made, and keeps holder busy there
// until it has acquired it. Renames acquire its files too.
func acquireWriteBackTree(t *testing.T, holder *harness.Peer, dir string) {
	t.Helper()
	harness.ReadTree(t, holder.Path(dir)) // this ends the delegations of its maker
	mustCtl(t, holder, "layout", "set", holder.Path(dir), "commit=writeback")

	before := holder.Metric("dfs_delegated_inodes")
	link, renamed := holder.Path(dir, "link"), holder.Path(dir, "renamed")
	must(t, os.Symlink("target", link))
	waitUntil(t, dir+" is acquired", func() bool {
		for range 4 {
			must(t, errors.Join(os.Rename(link, renamed), os.Rename(renamed, link)))
		}
		return holder.Metric("dfs_delegated_inodes") > before
	})
	must(t, os.Remove(link))
}

// A mount works alone in a directory that it created. When another mount looks into the directory, it sees every
// change, and both can go on working there.
func TestDelegatedChangesAreSeenByOtherMounts(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	rounds := 10
	if harness.Soak() {
		rounds = 400
	}
	for round := range rounds {
		name := fmt.Sprintf("d%d", round)
		mutator := newTreeMutator(t, uint64(round), c.Peer(1+round%3).Path(name))
		// The first leg looks into a directory that its creator owns, the next into one whose delegation was requested.
		for leg := range 3 {
			mutator.applySteps(t, 1+mutator.rng.IntN(60), false)
			observedDir := c.Peer(1 + (round+1+leg)%3).Path(name)
			harness.WantSameTree(t, fmt.Sprintf("round %d, leg %d", round, leg), harness.ReadTree(t, observedDir),
				harness.ReadTree(t, mutator.local))
			if leg == 1 {
				mutator.drive = observedDir // the next steps are made on the other mount
			}
		}
	}
}

// A daemon is killed at a random moment while its mount works alone. Every acknowledged change survives. Every third
// round works in a write-back tree that another mount has filled.
func TestDelegatedChangesSurviveAKill(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	rounds := 6
	if harness.Soak() {
		rounds = 90
	}
	p := c.Peer(2)
	for round := range rounds {
		name := fmt.Sprintf("d%d", round)
		var mutator *treeMutator
		if seed := uint64(1000 + round); round%3 == 2 {
			mutator = newTreeMutator(t, seed, c.Peer(1).Path(name))
			mutator.applySteps(t, 30, false)
			acquireWriteBackTree(t, p, name)
			mutator.drive = p.Path(name)
		} else {
			mutator = newTreeMutator(t, seed, p.Path(name))
		}
		mutator.applySteps(t, mutator.rng.IntN(200), false)

		killed := make(chan struct{})
		go func() {
			defer close(killed)
			p.Kill()
		}()
		failedStep := mutator.applySteps(t, 1_000_000, true)
		<-killed
		p.Restart()

		got := harness.ReadTree(t, p.Path(name))
		// The last step may have taken effect, although its call failed.
		if fmt.Sprint(got) != fmt.Sprint(harness.ReadTree(t, mutator.local)) {
			if strings.Contains(got[mutator.newestName], " 0 bytes ") { // only its first half: the file was created
				failedStep = func(dir string) error {
					return os.WriteFile(filepath.Join(dir, mutator.newestName), nil, 0o644)
				}
			}
			if err := failedStep(mutator.local); err != nil {
				t.Fatal(err)
			}
		}

		harness.WantSameTree(t, fmt.Sprintf("round %d, after %d steps", round, mutator.stepCount), got,
			harness.ReadTree(t, mutator.local))
		harness.WantSameTree(t, fmt.Sprintf("round %d, another mount", round),
			harness.ReadTree(t, c.Peer(1).Path(name)), got)
	}
	c.WaitHealthy()
}

// A daemon had thousands of delegated files, and was killed and restarted before the others missed it. All mounts can
// change the files again.
func TestDelegationsEndWithTheirDaemon(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	p := c.Peer(2)

	const files = 3000
	dir := p.Path("many")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for i := range files {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}

	p.Kill()
	p.Restart()

	for _, q := range []*harness.Peer{p, c.Peer(1)} {
		for i := 0; i < files; i += 50 {
			if err := os.WriteFile(q.Path("many", fmt.Sprint(i)), []byte("text"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	c.WaitHealthy()
}
