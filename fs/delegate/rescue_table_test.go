package delegate_test

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// mishap is one way in which the bytes of a closed file miss that file.
type mishap struct {
	cause   string
	queued  bool          // their commit was queued; otherwise only the journal has them
	refusal error         // of all writes to the drive, for some time
	lasts   time.Duration // that time
}

// Each cause meets a full drive, and a crash after each entry that the rescue adds to the log.
func TestConfirmedBytesEndInOneCopy(t *testing.T) {
	for _, cause := range []string{"overwritten", "removed", "refused", "power cut"} {
		for _, queued := range []bool{false, true} {
			for _, refusal := range []error{nil, fault.NoSpace} {
				m := mishap{cause, queued, refusal, 2 * time.Second}
				t.Run(fmt.Sprintf("%s, queued %v, %v", cause, queued, refusal), func(t *testing.T) {
					for step, crashed := 1, true; crashed && !t.Failed(); step += testenv.ByTier(2, 1, 1) {
						clocktest.Run(t, func(t *testing.T) { crashed = m.play(t, step) })
					}
				})
			}
		}
	}
}

func TestNoCountOfTriesEndsARescue(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) { mishap{"overwritten", true, fault.Other, 15 * time.Minute}.play(t, 0) })
}

var confirmed = strings.Repeat("late", 4000)

// play reports whether the rescue had so many steps that its daemon has crashed.
func (m mishap) play(t *testing.T, crashAt int) (crashed bool) {
	dir := t.TempDir()
	r := newRig(t, dir)
	var refusal atomic.Pointer[error]
	refuse := func(err error) { refusal.Store(&err) }
	refuse(nil)
	r.blocks.OnWrite = func(data []byte) error {
		if strings.HasPrefix(string(data), "late") {
			return *refusal.Load()
		}
		return nil
	}

	top := m.happen(t, r, refuse)
	session := r.log.Session()
	if m.cause == "power cut" {
		dir = frozen(t, dir)
		r = r.successor(dir)
		r.j.KeepForRescue()
		must(t, r.j.Forget())
	}

	refuse(m.refusal)
	remains := crashAfter(t, r, dir, crashAt)
	r.fs.LoseDelegations()

	work := func(d time.Duration) (owed bool) {
		for {
			var err error
			if m.cause == "power cut" {
				err = rescueUnsealed(t, r, session)
			}
			time.Sleep(d)
			synctest.Wait()
			if len(remains) == 0 {
				return err != nil || r.m.OwesCopies() || r.fs.JournalWaitsForRoom() // as status asks
			}
			r = r.successor(<-remains)
			crashed = true
			synctest.Wait()
			redo(t, r, r.undone)
		}
	}

	if owed := work(m.lasts); !owed && len(m.copies(t, top)) == 0 {
		t.Errorf("crash at %d: the bytes have no copy, and do not count as waiting", crashAt)
	}

	refuse(nil)
	owed := work(40 * time.Second)
	if copies := m.copies(t, top); owed || len(copies) != 1 {
		t.Errorf("crash at %d: the bytes are in %q; waiting: %v", crashAt, copies, owed)
	}
	if m.cause != "removed" && text(t, top, "own/f") != "newer" {
		t.Errorf("crash at %d: the newer bytes are gone", crashAt)
	}
	return crashed
}

// happen closes own/f while the log is away, and lets another mount work. It returns that mount.
func (m mishap) happen(t *testing.T, r *rig, refuse func(error)) fstest.Tree {
	synctest.Wait()
	tree := r.begun(t)
	if m.cause != "refused" {
		write(t, tree, "f", "")
		r.fs.FlushAll(t.Context())
	}
	r.log.freeze()
	if m.cause == "refused" { // the other mount will take the name
		write(t, tree, "f", "")
	}
	if !m.queued {
		refuse(fault.Unreachable)
	}
	overwrite(t, tree, "f", confirmed, 0)
	time.Sleep(300 * time.Millisecond) // the delayed flush
	top, _ := r.rival(t)
	if m.cause == "removed" {
		must(t, top.Remove("own/f"))
	} else {
		write(t, top, "own/f", "newer")
	}
	return top
}

// copies returns the files with the confirmed bytes. No copy may be unfinished. A refused file is no copy: it gets
// another name first, and then its bytes.
func (m mishap) copies(t *testing.T, top fstest.Tree) (paths []string) {
	for _, dir := range []string{"own", fstest.LostFound} {
		names, _ := top.List(dir) // it may not exist
		for _, name := range names {
			switch p := dir + "/" + name; {
			case text(t, top, p) == confirmed:
				paths = append(paths, p)
			case p == "own/f", p == "own/first", m.cause == "refused" && p == "own/f.conflict-1":
			default:
				t.Errorf("%s is an unfinished copy", p)
			}
		}
	}
	return paths
}

// frozen returns a copy of a journal's directory.
func frozen(t *testing.T, dir string) string {
	to := t.TempDir()
	if err := os.CopyFS(to, os.DirFS(dir)); err != nil {
		t.Error(err)
	}
	return to
}

// crashAfter opens the log for so many entries. The result then gets the journal as it was at that moment.
func crashAfter(t *testing.T, r *rig, dir string, entries int) <-chan string {
	remains := make(chan string, 1)
	var seen atomic.Int64
	step := func() {
		if seen.Add(1) == int64(entries) {
			r.log.die()
			remains <- frozen(t, dir)
		}
	}
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	r.log.carried = step
	r.log.after = func(meta.Op) { step() }
	r.log.closed = false
	return remains
}

// rescueUnsealed is one try of a daemon after a power cut.
func rescueUnsealed(t *testing.T, r *rig, session uint64) error {
	left, err := r.j.ReadUnsealed(session)
	must(t, err)
	files, err := r.m.UnsentFilesIn(left, r.fs)
	for _, s := range files {
		err = cmp.Or(err, r.j.RescueOnce(session, s.Key, func() error {
			_, _, err := r.fs.Rescue(t.Context(), s.Ino, s.Label, s.Changes)
			return err
		}))
	}
	return err
}
