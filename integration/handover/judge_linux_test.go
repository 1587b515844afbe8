package handover

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// changeIsPromised reports whether docs/files.md promises the reader all of the change.
func (r row) changeIsPromised() bool {
	switch {
	case r.mount == sameMount || r.writing.atOnce:
		return true
	case r.handover == exit:
		return !r.writing.closes // otherwise no close follows the change
	}
	return r.handover != none
}

// keepsOldSize reports whether docs/limits.md, "Several machines, one file", lets the read method use the old size.
func (r row) keepsOldSize() bool {
	return r.look.usesCachedSize && r.mount == otherMount && r.descriptor == oldDescriptor &&
		(r.handover.locks == "" || r.writing == shorten)
}

// atOldSize returns the part of the right result that the read method gets with the old size.
func (l *readMethod) atOldSize(right string) string {
	size := 20_000
	switch page := os.Getpagesize(); l {
	case offset:
		return strings.Repeat("#", size+1)
	case mapping:
		size = (size + page - 1) / page * page
	}
	return right[:min(size, len(right))]
}

// allows reports whether the manual allows the outcome of p. On ext4 the outcome is want.
func (j *ext4Checker) allows(p *caseRun, tr driveCondition, want outcome) bool {
	// A full drive may refuse any change but a save. It accepts the pages of a map, and only some calls report them.
	refused := tr.full && p.writeErr == "ENOSPC" && p.writing != save
	unreported := tr.full && p.writing.mapped && p.mount == otherMount && (p.handover == rename || p.handover == exit)
	switch {
	case p.writeErr != "" && !refused:
		return false
	case p.lookErr == "ENOSPC":
		return tr.full && p.look.writes
	case p.lookErr == "EIO": // "Lost writes": the file was unlocked while its pages found no room
		return refused && p.writing.mapped && p.handover.locks == "file" && p.mount == sameMount
	case p.keepsOldSize() && p.lookErr == "" && p.seen == p.look.atOldSize(want.seen):
		return true
	case p.changeIsPromised() && !refused && !unreported:
		return false
	case p.lookErr != "":
		return p.lookErr == want.lookErr || (p.lookErr == "ENOEXEC" && p.writing.empties)
	}

	before, after := p.row, p.row
	before.writing = untouched
	before.mount = otherMount
	after.mount = otherMount
	return partOfChange(p.seen, j.onExt4(before).seen, j.onExt4(after).seen, p.writing.empties)
}

var untouched = &writeMethod{name: "nothing"}

// partOfChange reports whether each byte of seen is that from before or after a change, or is not written yet.
func partOfChange(seen, before, after string, emptied bool) bool {
	if len(seen) > max(len(before), len(after)) || (!emptied && len(seen) < min(len(before), len(after))) {
		return false
	}
	for i, b := range []byte(seen) {
		unwritten := b == 0 && (emptied || i >= len(before))
		if !unwritten && (i >= len(before) || b != before[i]) && (i >= len(after) || b != after[i]) {
			return false
		}
	}
	return true
}

// ext4Checker compares drives with ext4.
type ext4Checker struct {
	t        *testing.T
	pythons  pythonPool
	ext4     string
	outcomes sync.Map // by row, each a func() outcome
}

func newExt4Checker(t *testing.T) *ext4Checker {
	harness.NeedFUSE(t)
	t.Setenv("PATH", "/usr/bin:"+os.Getenv("PATH")) // the python3 of a version manager starts slowly
	harness.NeedProgram(t, "python3", "python3")
	return &ext4Checker{t: t, pythons: newPythonPool(t), ext4: ext4Dir(t)}
}

// ext4Dir returns an empty directory on ext4. That needs root only if the machine has none.
func ext4Dir(t *testing.T) string {
	cache, _ := os.UserCacheDir()
	for _, parent := range []string{os.TempDir(), "/var/tmp", cache} {
		var fs unix.Statfs_t
		if unix.Statfs(parent, &fs) != nil || fs.Type != unix.EXT4_SUPER_MAGIC || fs.Flags&unix.ST_NOEXEC != 0 {
			continue
		}
		if dir, err := os.MkdirTemp(parent, "dfs-ext4-"); err == nil {
			t.Cleanup(func() { os.RemoveAll(dir) })
			return dir
		}
	}
	return harness.NewLoopDisk(t, "ext4", 1<<30).Dir
}

// onExt4 returns the outcome of a row on ext4, which has one kind of folder and one mount.
func (j *ext4Checker) onExt4(r row) outcome {
	r.folder = oldFolder
	if r.look != execute {
		r.mount = sameMount
	}
	once, _ := j.outcomes.LoadOrStore(r, sync.OnceValue(func() outcome {
		p := prepareCase(j.t, j.pythons, r, mountPoints{j.ext4, j.ext4, j.ext4})
		defer os.RemoveAll(filepath.Join(j.ext4, p.dir))
		defer p.end()

		p.write()
		p.handOver()
		if r.mount == otherMount { // only a writer on the same machine makes exec fail with ETXTBSY
			p.mustRun(p.writer, `end_case()`)
		}
		p.receiveAndLook()

		if p.writeErr != "" || (p.seen == "" && p.lookErr != "ETXTBSY") {
			j.t.Errorf("%v: ext4 gives %v", r, p.outcome)
		}
		return p.outcome
	}))
	return once.(func() outcome)()
}

// checkRows runs rows on new drives, and reports each outcome that the manual does not allow.
func (j *ext4Checker) checkRows(t *testing.T, tr driveCondition, rows []row) {
	size := batchMax
	if !tr.full {
		size = len(rows)
	}
	for batch := range slices.Chunk(rows, size) {
		t.Run("drive", func(t *testing.T) {
			var same atomic.Int64
			newDrive(t, j.pythons, tr).run(batch, func(p *caseRun) {
				want := j.onExt4(p.row)
				if p.outcome == want {
					same.Add(1)
				} else if !j.allows(p, tr, want) {
					t.Errorf("%v: got %v, but ext4 gives %v", p.row, p.outcome, want)
				}
			})
			t.Logf("%d of %d cases end as on ext4", same.Load(), len(batch))
		})
	}
}

// String sums up the errors, and the bytes by their kinds.
func (o outcome) String() string {
	count := func(from, to byte) (n int) {
		for _, b := range []byte(o.seen[min(len(o.seen), programBytes):]) {
			if from <= b && b <= to {
				n++
			}
		}
		return n
	}

	text := fmt.Sprintf("%d bytes (%d old, %d new, %d zeros)",
		len(o.seen), count('a', 'z'), count('A', 'Z'), count(0, 0))
	if o.lookErr != "" {
		text = o.lookErr
	}
	if o.writeErr != "" {
		text += " after the writer's " + o.writeErr
	}
	return text
}

// programBytes covers the program with which the old and the new contents begin.
const programBytes = 200
