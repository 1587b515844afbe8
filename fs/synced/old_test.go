package synced

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// oldVersions returns their paths by their bytes.
func (l *laptop) oldVersions() map[string]string {
	paths := map[string]string{}
	l.find(oldDir).walk(oldDir, func(name string, n *inode) {
		if n.data != "" {
			paths[strings.TrimSpace(n.data)] = name
		}
	})
	return paths
}

func (l *laptop) keepsOld(want ...string) {
	l.w.t.Helper()
	got := sortedKeys(l.oldVersions())
	l.w.require(slices.Equal(got, want), "it keeps %q, not %q", got, want)
}

func TestOnlyALateWriteBringsAnOldVersionBack(t *testing.T) {
	w := worldWith(t, "d/restored", "1", "d/touched", "2", "d/sed", "3", "d/late", "4")
	w.drive.remove("d")
	w.settle()

	old := w.a.oldVersions()
	for was, data := range map[string]string{"1": "1", "3": "5"} {
		w.a.Unlink(old[was])
		w.a.write(old[was], data)
	}
	w.a.setAttrs(old["2"], 0o644, 42)
	clear(w.saved)
	w.a.write(old["4"], "6")

	w.now = w.now.Add(2 * oldVersionRetention)
	w.expect("late.conflict-1", "6")
	w.modes("late.conflict-1", 0o600, 0o600, 0o600)
	w.a.keepsOld("5")
	w.require(slices.Equal(w.a.pair.Report().Old.Changed, []string{old["3"]}), "the report does not name it")
}

func TestOldVersionsWithOnlyAStamp(t *testing.T) {
	w := worldWith(t)
	const dir = oldDir + "/2001-01-01/"
	w.a.write(dir+"00000001-00000000.touched", "1")
	w.a.write(dir+"f", "2")
	w.a.move(dir+"f", dir+"00000002-"+stampOf(w.a.find(dir+"f").FileInfo)+".f")
	clear(w.saved)
	w.a.start()
	w.expect()
	w.a.keepsOld("1")
}

func TestOldVersionsFollowTheFreeSpace(t *testing.T) {
	large := func(i int) string { return fmt.Sprintf("%10000d", i) }
	w := worldWith(t, "letter", "letter", "busy", large(0))
	w.a.size = 500_000

	w.drive.remove("letter")
	for i := 1; i <= 5; i++ {
		w.require(w.a.pair.Report().Old.TrimmedOn == "", "version %d still had room", i)
		w.drive.write("busy", large(i))
		w.settle()
	}
	w.a.keepsOld("0", "3", "4", "letter")

	w.a.find(w.a.oldVersions()["3"]).writers++
	w.a.size = 80_000
	for range 2 {
		w.a.start()
		w.settle()
		w.a.keepsOld("3", "letter")
	}

	w.a.size = 500_000
	w.a.start()
	w.settle()
	w.require(w.a.pair.Report().Old.TrimmedOn != "", "the report does not tell")

	w.now = w.now.Add(2 * oldVersionRetention)
	w.settle()
	w.a.keepsOld("3")
	w.require(w.a.pair.Report().Old.TrimmedOn == "", "the report tells for ever")
}
