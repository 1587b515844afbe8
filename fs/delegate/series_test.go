package delegate_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// A closed file is opened again and gets so many scattered writes that its flush needs two commits. The daemon dies
// between them. The closed bytes must stay, and so must a mode that was set before the newest bytes.
func TestCrashBetweenCommitsKeepsBytesAndMode(t *testing.T) {
	chmod := func(mode uint32) meta.SetAttr { return meta.SetAttr{Mask: meta.SetMode, Mode: mode} }
	atime := meta.SetAttr{Mask: meta.SetAtime, Atime: 5}
	for name, c := range map[string]struct {
		beforeClose, afterOpen meta.SetAttr
		mode                   uint32
		format                 uint32
	}{
		"only times":                  {atime, atime, 0o644, level.Homes},
		"chmod before the close":      {chmod(0o600), atime, 0o600, level.Homes},
		"chmod after the close":       {chmod(0o640), chmod(0o600), 0o600, level.Homes},
		"setuid is cleared":           {atime, meta.SetAttr{Mask: meta.KillPriv}, 0o644, level.Homes},
		"old: only times":             {atime, atime, 0o644, level.Safety},
		"old: chmod before the close": {chmod(0o600), atime, 0o600, level.Safety},
		"old: setuid is cleared":      {atime, meta.SetAttr{Mask: meta.KillPriv}, 0o644, level.Safety},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			ctx := t.Context()
			r := newMountAtLevel(t, dir, c.format)
			r.startJournaledTree(t)
			fs := r.newFS() // without flushes in the background
			own, err := fs.Lookup(ctx, meta.Root, "own", nil)
			must(t, err)

			r.log.freeze()
			e, o, err := fs.Create(ctx, vfs.Caller{}, own.Inode.Ino, "f", 0o644, vfs.OpenMode{Write: true}, nil)
			must(t, err)

			set := func(s meta.SetAttr) {
				s.Time = meta.Time(time.Now().UnixNano())
				_, err := fs.Fsetattr(ctx, o.Handle, s)
				must(t, err)
			}
			put := func(off int64, s string) {
				_, err := fs.Write(ctx, o.Handle, off, []byte(s), false)
				must(t, err)
			}

			set(c.beforeClose)
			put(3<<20, "closed")
			must(t, fs.Flush(ctx, o.Handle))
			fs.Release(o.Handle)

			o, err = fs.Open(ctx, e.Inode.Ino, vfs.OpenMode{Write: true})
			must(t, err)
			set(c.afterOpen)
			for i := range int64(1500) {
				put(i*1024, strings.Repeat("new!", 128))
			}
			must(t, fs.Flush(ctx, o.Handle))

			left := r.readLeftovers(dir)
			first := slices.IndexFunc(left[0].Records, func(rec journal.Record) bool {
				return rec.Kind == delegate.KindOp && len(rec.Body) > 1000
			})
			left[0].Records = left[0].Records[:first+1]
			replayJournal(t, r.startSuccessor(""), left)

			got := readText(t, r.otherMount(), "f")
			if !strings.HasPrefix(got, "new!") || !strings.HasSuffix(got, "closed") {
				t.Errorf("the file has %d bytes, %.4q first", len(got), got)
			}
			if st, err := r.otherMount().Stat("f"); err != nil || uint32(st.Perm) != c.mode {
				t.Errorf("mode %o, want %o: %v", st.Perm, c.mode, err)
			}
		})
	}
}
