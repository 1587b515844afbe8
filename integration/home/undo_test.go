//go:build linux

package home

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/testenv"
)

const annID, bobID uint32 = 41001, 41002

// study is a home in which two people save a few papers again and again, and undo that.
type study struct {
	*story
	desk    *Machine // runs the programs
	papers  []*paper
	moments []time.Time // between the steps
	taken   []string    // snapshots

	mismatches []string
}

// TestEverySaveCanBeUndone compares versions and restores with the model of undo_model_test.go.
func TestEverySaveCanBeUndone(t *testing.T) {
	testenv.NeedAll(t, "each home takes some seconds")
	for i := range testenv.ByTier(1, 4, 100) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			dice := newDice(testenv.Seed(t))
			Run(t, func(h *Home) {
				s := newStudy(h, dice, []int64{roomy, vast}[i%2])
				for _, step := range s.shuffledSteps() {
					step()
					s.pause()
					if dice.oneIn(4) { // a look ends delegations, so most steps get none
						s.checkPapers()
					}
				}

				s.checkPapers()
				s.checkAllIsFreed()
				if len(s.mismatches) > 0 {
					h.Failf("%s", strings.Join(s.mismatches, "\n"))
				}
			})
		})
	}
}

func newStudy(h *Home, d dice, capacity int64) *study {
	h.Configure = func(c *node.Config) { c.SweepEvery = 10 * time.Second }
	first := Hardware{Capacity: capacity, Link: server.Link}
	second := Hardware{Capacity: pick(d, 0, capacity), Link: server.Link}
	s := &study{story: storyOf(h, d, first, second), papers: []*paper{
		{path: "/study/letter", owner: annID},
		{path: "/study/list", owner: bobID},
		{path: "/study/ann/diary", owner: annID, private: true},
	}}

	s.changeDesk()
	s.program(func(m Mount) error {
		return cmp.Or(m.Mkdir("/study"), m.Chmod("/study", 0o777),
			m.As(annID).Mkdir("/study/ann"), m.Chmod("/study/ann", 0o700))
	})
	s.addNotice()
	s.addPayroll()
	s.pause()

	for _, style := range styles[:3] { // while the directory is new
		s.save(s.papers[0], style)
		s.pause()
	}
	return s
}

// shuffledSteps has every kind of step, so that none depends on being drawn.
func (s *study) shuffledSteps() (steps []func()) {
	add := func(times int, some ...func()) { steps = append(steps, slices.Repeat(some, times)...) }

	for _, style := range styles {
		add(5, func() { s.save(pick(s.dice, s.papers...), style) })
	}
	for _, how := range swaps {
		add(1, func() { s.swapAndRestore(how) })
	}
	for _, change := range []func(*paper){s.flipMode, s.setMtime, s.setXattr, s.linkBriefly} {
		add(2, func() { s.copyAfterChange(change) })
	}

	add(3, s.renameFolder, s.hideOrPublish, s.restoreAsReader)
	add(6, s.restoreByID, s.restoreFile, s.restoreFolder, s.chmod, s.changeDesk)
	add(4, s.remove, s.takeSnapshot)
	add(2, s.dropSnapshot, s.restart, s.restoreInUse, func() { s.idle(settled) })
	add(2, s.copyAnyPaper, func() { s.removeBackup(pick(s.dice, s.papers...)) })
	add(1, s.forget, s.autosave)
	add(1, func() { s.retag(s.removePaper) }, func() { s.retag(func(p *paper) { s.save(p, sedInPlace) }) })
	add(1, func() { s.sculpt(2 * time.Second) }, func() { s.sculpt(settled + 2*time.Second) })
	add(1, s.copyPayroll, s.copyPayrollFolder, s.renewPayrollFolder, s.restoreClosedMemo)

	if s.members[0].Capacity == roomy {
		add(1, s.churn, s.fillDrive, s.saveAmidTrash, s.overwriteTwice, s.failToSave)
	} else {
		add(1, func() { s.idle(briefly + settled) })
	}

	s.dice.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	return steps
}

func (s *study) pause() {
	half := pick(s.dice, time.Millisecond, 20*time.Millisecond, 600*time.Millisecond)
	time.Sleep(half)
	s.moments = append(s.moments, time.Now())
	time.Sleep(half)
}

func (s *study) idle(d time.Duration) {
	s.Logf("%v pass", d)
	time.Sleep(d)
}

func (s *study) program(calls func(Mount) error) period {
	s.t.Helper()
	began := time.Now()
	s.Must(s.desk.Use(calls))
	return period{began, time.Now()}
}

// touch runs a program that changes only the attributes of p.
func (s *study) touch(p *paper, calls func(Mount) error) {
	d := p.present()
	d.touched = append(d.touched, s.program(calls))
}

func (s *study) changeDesk() {
	s.desk = pick(s.dice, s.members...)
	s.Logf("programs run on %s", s.desk)
}

// existing draws a paper, and creates it if it is gone.
func (s *study) existing() *paper {
	p := pick(s.dice, s.papers...)
	if p.present() == nil {
		s.save(p, firstSave)
		s.pause()
	}
	return p
}

func (s *study) save(p *paper, how style) {
	size := pick(s.dice, 20, 20, 3000, 3000, 70*kiB, 70*kiB, miB) // in the inode, in the log, stored, and cloned
	next := &draft{data: s.dice.bytes(size + s.dice.IntN(200)), mode: p.modeOfNextSave()}
	if p.present() == nil {
		how = firstSave
	}

	other := p
	for _, q := range s.papers {
		if q != p && q.present() != nil && (other == p || len(q.present().data) >= miB) {
			other = q
		}
	}

	next.saved = s.program(func(m Mount) error { return how.save(saving{m.As(p.owner), p, next, other}) })
	s.Logf("%s: %s saves %v", p.path, how.name, next)
	p.save(next, how.fate)
}

// retag changes a paper without a trace in its mtime, and returns to the time before that. In between, end takes the
// file's name, which overwrites its ctime.
func (s *study) retag(end func(*paper)) {
	p := s.existing()
	s.save(p, sedInPlace)
	s.idle(time.Second)
	before := time.Now()
	s.pause()

	s.save(p, tagEditor)
	s.pause()
	end(p)
	s.pause()
	s.restoreAt(p.owner, p.path, before, p)
}

func (s *study) remove() { s.removePaper(s.existing()) }

func (s *study) removePaper(p *paper) {
	s.Logf("%s: rm", p.path)
	p.end(unlinked, s.program(func(m Mount) error { return m.Unlink(p.path) }))
}

func (s *study) chmod() { s.flipMode(s.existing()) }

func (s *study) flipMode(p *paper) {
	p.present().mode ^= 0o044
	if p.shared {
		p.present().mode |= 0o040
	}
	s.Logf("%s: chmod %o", p.path, p.present().mode)
	s.touch(p, func(m Mount) error { return m.Chmod(p.path, p.present().mode) })
}

// forget empties the trash for a paper.
func (s *study) forget() {
	p := s.existing()
	s.Logf("%s: trash empty", p.path)
	emptyTrash(s.desk, p.path)
	emptyTrash(s.desk, p.backupPath())
	p.forgetTrash()
}

func (s *study) takeSnapshot() {
	name := fmt.Sprint("s", s.names.Add(1))
	s.Logf("snapshot create %s", name)
	s.Must(s.desk.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.CreateSnapshot(ctx, "/study", name, false)
		return err
	}))

	s.taken = append(s.taken, name)
	for _, p := range s.papers {
		if d := p.present(); d != nil {
			d.snapshots[name] = p.modeOnPath(d.mode)
		}
	}
}

func (s *study) dropSnapshot() {
	if len(s.taken) == 0 {
		return
	}

	i := s.dice.IntN(len(s.taken))
	name := s.taken[i]
	s.taken = slices.Delete(s.taken, i, i+1)
	s.Logf("snapshot remove %s", name)
	ask(s.desk, func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
		return n.DeleteSnapshots(ctx, "/study", []string{name}, false)
	})

	for _, p := range s.papers {
		for _, d := range p.drafts {
			delete(d.snapshots, name)
		}
	}
}

func (s *study) restart() {
	m := pick(s.dice, s.members...)
	pick(s.dice, m.Stop, m.Crash)()
	m.Start()
	s.awaitHealth()
}

// churn overwrites one file with more than the drive holds. No save may fail, and no removed file may go for it.
func (s *study) churn() {
	const size = 2 * miB
	s.Logf("versions fill the drive")
	s.program(func(m Mount) error { return m.SaveFile("/busy", nil) })
	for range roomy/size + 2 {
		s.program(func(m Mount) error {
			return m.overwrite("/busy", func(f File) error { return f.WriteAt(make([]byte, size), 0) })
		})
	}
	for _, p := range s.papers {
		p.giveWay(truncated, renamedOver, movedAside)
	}
	s.makeRoom("/busy")
}

// fillDrive takes all room from the trash, and restores on the full drive.
func (s *study) fillDrive() {
	s.Logf("a film fills the drive")
	fillUp(s.desk)
	s.idle(15 * time.Second) // no write waits any more
	for _, p := range s.papers {
		p.giveWay(allFates...)
	}
	s.checkPapers()
	s.restoreByID()
	s.checkPapers()
	s.makeRoom("/film")
}

func (s *study) makeRoom(paths ...string) {
	for _, path := range paths {
		s.program(func(m Mount) error { return m.Unlink(path) })
		emptyTrash(s.desk, path)
	}
	s.idle(10 * time.Second)
}
