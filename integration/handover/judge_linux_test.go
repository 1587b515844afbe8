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
	case r.mount == sameMount || r.writing.immediate:
		return true
	case r.handover == mkdir:
		return !r.writing.mapped
	case r.handover == exit:
		return !r.writing.closes // otherwise no close follows the change
	}
	return r.handover != noHandover
}

// keepsOldSize reports whether docs/limits.md, "Several machines, one file", lets the read method use the old size.
func (r row) keepsOldSize() bool {
	return r.reading.usesCachedSize && r.mount == otherMount && r.descriptor == oldDescriptor &&
		(r.handover.lockedFile == "" || r.writing == shorten)
}

// atOldSize returns the part of the right result that the read method gets with the old size.
func (m *readMethod) atOldSize(correct string) string {
	size := 20_000
	switch page := os.Getpagesize(); m {
	case offset:
		return strings.Repeat("#", size+1)
	case mapping:
		size = (size + page - 1) / page * page
	}
	return correct[:min(size, len(correct))]
}

// allows reports whether the manual allows the outcome of c. On ext4 the outcome is want.
func (e *ext4Checker) allows(c *caseRun, condition driveCondition, want outcome) bool {
	// A full drive may refuse any change but a save. It accepts the pages of a map, and only some calls report them.
	refused := condition.full && c.writeErr == "ENOSPC" && c.writing != save
	// The flush before a mkdir reports nothing either.
	unreported := condition.full && c.mount == otherMount &&
		(c.handover == mkdir || (c.writing.mapped && (c.handover == rename || c.handover == exit)))
	switch {
	case c.writeErr != "" && !refused:
		return false
	case c.readErr == "ENOSPC":
		return condition.full && c.reading.writes
	case c.readErr == "EIO": // "Lost writes": the file was unlocked while its pages found no room
		return refused && c.writing.mapped && c.handover.lockedFile == "file" && c.mount == sameMount
	case c.keepsOldSize() && c.readErr == "" && c.seen == c.reading.atOldSize(want.seen):
		return true
	case c.changeIsPromised() && !refused && !unreported:
		return false
	case c.readErr != "":
		return c.readErr == want.readErr || (c.readErr == "ENOEXEC" && c.writing.empties)
	}

	before, after := c.row, c.row
	before.writing = untouched
	before.mount = otherMount
	after.mount = otherMount
	return isPartialChange(c.seen, e.outcomeOnExt4(before).seen, e.outcomeOnExt4(after).seen, c.writing.empties)
}

var untouched = &writeMethod{name: "nothing"}

// isPartialChange reports whether each byte of seen is that from before or after a change, or is not written yet.
func isPartialChange(seen, before, after string, emptied bool) bool {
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

// outcomeOnExt4 returns the outcome of a row on ext4, which has one kind of folder and one mount.
func (e *ext4Checker) outcomeOnExt4(r row) outcome {
	r.folder = oldFolder
	if r.reading != execute {
		r.mount = sameMount
	}
	once, _ := e.outcomes.LoadOrStore(r, sync.OnceValue(func() outcome {
		c := prepareCase(e.t, e.pythons, r, mountPoints{e.ext4, e.ext4, e.ext4})
		defer os.RemoveAll(filepath.Join(e.ext4, c.dir))
		defer c.end()

		c.write()
		c.handOver()
		if r.mount == otherMount { // only a writer on the same machine makes exec fail with ETXTBSY
			c.mustRun(c.writer, `end_case()`)
		}
		c.receiveAndRead()

		if c.writeErr != "" || (c.seen == "" && c.readErr != "ETXTBSY") {
			e.t.Errorf("%v: ext4 gives %v", r, c.outcome)
		}
		return c.outcome
	}))
	return once.(func() outcome)()
}

// checkRows runs rows on new drives, and reports each outcome that the manual does not allow.
func (e *ext4Checker) checkRows(t *testing.T, condition driveCondition, rows []row) {
	batchSize := batchMax
	if !condition.full {
		batchSize = len(rows)
	}
	for batch := range slices.Chunk(rows, batchSize) {
		t.Run("drive", func(t *testing.T) {
			var matches atomic.Int64
			newDrive(t, e.pythons, condition).run(batch, func(c *caseRun) {
				want := e.outcomeOnExt4(c.row)
				if c.outcome == want {
					matches.Add(1)
				} else if !e.allows(c, condition, want) {
					t.Errorf("%v: got %v, but ext4 gives %v", c.row, c.outcome, want)
				}
			})
			t.Logf("%d of %d cases end as on ext4", matches.Load(), len(batch))
		})
	}
}

// String sums up the errors, and the bytes by their kinds.
func (o outcome) String() string {
	countBytes := func(from, to byte) (n int) {
		for _, b := range []byte(o.seen[min(len(o.seen), programBytes):]) {
			if from <= b && b <= to {
				n++
			}
		}
		return n
	}

	text := fmt.Sprintf("%d bytes (%d old, %d new, %d zeros)",
		len(o.seen), countBytes('a', 'z'), countBytes('A', 'Z'), countBytes(0, 0))
	if o.readErr != "" {
		text = o.readErr
	}
	if o.writeErr != "" {
		text += " after the writer's " + o.writeErr
	}
	return text
}

// programBytes covers the program with which the old and the new contents begin.
const programBytes = 200
