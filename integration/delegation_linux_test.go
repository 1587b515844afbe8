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

// worker changes a directory of the drive step by step, and a local directory in the same way. The local one says how
// the drive's must look.
type worker struct {
	r           *rand.Rand
	drive, here string
	names       []string // relative paths of files
	dirs        []string
	made        int
	newest      string // the name that the last step creates, if any
}

func newWorker(t *testing.T, seed uint64, drive string) *worker {
	w := &worker{r: rand.New(rand.NewPCG(seed, 33)), drive: drive, here: t.TempDir(), dirs: []string{"."}}
	if err := os.Mkdir(drive, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{drive, w.here} {
		if err := os.Chmod(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return w
}

// step returns the next change. It can be applied to any directory.
func (w *worker) step() func(dir string) error {
	w.made++
	fresh := filepath.Join(w.dirs[w.r.IntN(len(w.dirs))], fmt.Sprintf("n%d", w.made))
	data := make([]byte, w.r.IntN(20_000))
	for i := range data {
		data[i] = byte(w.r.Uint32())
	}
	w.newest = fresh

	kind := w.r.IntN(11)
	if len(w.names) == 0 {
		kind = 0
	}
	at := w.r.IntN(max(len(w.names), 1))
	name := ""
	if len(w.names) > 0 {
		name = w.names[at]
	}

	switch kind {
	default:
		w.names = append(w.names, fresh)
		return func(dir string) error { return os.WriteFile(filepath.Join(dir, fresh), data, 0o644) }
	case 4:
		w.dirs = append(w.dirs, fresh)
		return func(dir string) error { return os.Mkdir(filepath.Join(dir, fresh), 0o755) }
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
		w.names[at] = fresh
		return func(dir string) error { return os.Rename(filepath.Join(dir, name), filepath.Join(dir, fresh)) }
	case 7:
		w.names = append(w.names[:at:at], w.names[at+1:]...)
		return func(dir string) error { return os.Remove(filepath.Join(dir, name)) }
	case 8:
		w.names = append(w.names, fresh)
		return func(dir string) error { return os.Link(filepath.Join(dir, name), filepath.Join(dir, fresh)) }
	case 9:
		size := int64(w.r.IntN(30_000))
		return func(dir string) error { return os.Truncate(filepath.Join(dir, name), size) }
	case 10:
		mode := os.FileMode(0o600 + w.r.IntN(0o200))
		return func(dir string) error { return os.Chmod(filepath.Join(dir, name), mode) }
	}
}

// work makes up to n steps in both directories. If the drive fails, the test fails, unless broken is set: then work
// returns the failed step, which the local directory does not contain.
func (w *worker) work(t *testing.T, n int, broken bool) (undecided func(string) error) {
	t.Helper()
	for range n {
		step := w.step()
		if err := step(w.drive); err != nil {
			if !broken {
				t.Fatalf("step %d: %v", w.made, err)
			}
			return step
		}
		if err := step(w.here); err != nil {
			t.Fatal(err)
		}
	}
	return nil
}

// A mount works alone in a directory that it created. When another mount looks into the directory, it sees every
// change, and both can go on working there.
func TestDelegatedChangesAreSeenByOtherMounts(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 3, harness.Options{})
	rounds := 10
	if harness.Soak() {
		rounds = 400
	}
	for round := range rounds {
		name := fmt.Sprintf("d%d", round)
		w := newWorker(t, uint64(round), c.Peer(1+round%3).Path(name))
		// The first leg looks into a directory that its creator owns, the next into one whose delegation was requested.
		for leg := range 3 {
			w.work(t, 1+w.r.IntN(60), false)
			looks := c.Peer(1 + (round+1+leg)%3).Path(name)
			harness.WantSameTree(t, fmt.Sprintf("round %d, leg %d", round, leg), harness.ReadTree(t, looks),
				harness.ReadTree(t, w.here))
			if leg == 1 {
				w.drive = looks // the next steps are made on the other mount
			}
		}
	}
}

// A daemon is killed at a random moment while its mount works alone. Every change that programs were told of survives.
func TestDelegatedChangesSurviveAKill(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 3, harness.Options{})
	rounds := 4
	if harness.Soak() {
		rounds = 60
	}
	p := c.Peer(2)
	for round := range rounds {
		name := fmt.Sprintf("d%d", round)
		w := newWorker(t, uint64(1000+round), p.Path(name))
		w.work(t, w.r.IntN(200), false)

		dying := make(chan struct{})
		go func() {
			defer close(dying)
			p.Kill()
		}()
		undecided := w.work(t, 1_000_000, true)
		<-dying
		p.Restart()

		got := harness.ReadTree(t, p.Path(name))
		// The last step took effect, although nobody was told so.
		if fmt.Sprint(got) != fmt.Sprint(harness.ReadTree(t, w.here)) {
			if strings.Contains(got[w.newest], " 0 bytes ") { // only its first half: the file was created
				undecided = func(dir string) error { return os.WriteFile(filepath.Join(dir, w.newest), nil, 0o644) }
			}
			if err := undecided(w.here); err != nil {
				t.Fatal(err)
			}
		}

		harness.WantSameTree(t, fmt.Sprintf("round %d, after %d steps", round, w.made), got,
			harness.ReadTree(t, w.here))
		harness.WantSameTree(t, fmt.Sprintf("round %d, another mount", round),
			harness.ReadTree(t, c.Peer(1).Path(name)), got)
	}
	c.WaitHealthy()
}

// A daemon had thousands of delegated files, and was killed and restarted before the others missed it. All mounts can
// change the files again.
func TestDelegationsEndWithTheirDaemon(t *testing.T) {
	harness.Together(t)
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
