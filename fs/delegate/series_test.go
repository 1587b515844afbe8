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
	"dfs/net/wire"
)

// A closed file is opened again and gets so many scattered writes that its flush needs two commits. The daemon dies
// between them. The closed bytes must stay, and so must a mode that was set before the newest bytes.
func TestCrashBetweenCommitsKeepsBytesAndMode(t *testing.T) {
	chmod := func(mode uint32) meta.SetAttr { return meta.SetAttr{Mask: meta.SetMode, Mode: mode} }
	setAtime := meta.SetAttr{Mask: meta.SetAtime, Atime: 5}
	for name, tc := range map[string]struct {
		beforeClose, afterOpen meta.SetAttr
		wantMode               uint32
		format                 uint32
	}{
		"only times":                  {setAtime, setAtime, 0o644, level.Newest},
		"chmod before the close":      {chmod(0o600), setAtime, 0o600, level.Newest},
		"chmod after the close":       {chmod(0o640), chmod(0o600), 0o600, level.Newest},
		"setuid is cleared":           {setAtime, meta.SetAttr{Mask: meta.KillPriv}, 0o644, level.Newest},
		"old: only times":             {setAtime, setAtime, 0o644, level.Safety},
		"old: chmod before the close": {chmod(0o600), setAtime, 0o600, level.Safety},
		"old: setuid is cleared":      {setAtime, meta.SetAttr{Mask: meta.KillPriv}, 0o644, level.Safety},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			ctx := t.Context()
			mount := newMountAtLevel(t, dir, tc.format)
			mount.startJournaledTree(t)
			fs := mount.newFS() // without flushes in the background
			ownDir, err := fs.Lookup(ctx, meta.Root, "own", nil)
			must(t, err)

			mount.log.freeze()
			entry, opened, err := fs.Create(ctx, vfs.Caller{}, ownDir.Inode.Ino, "f", 0o644,
				vfs.OpenMode{Write: true}, nil)
			must(t, err)

			setAttrs := func(s meta.SetAttr) {
				s.Time = meta.Time(time.Now().UnixNano())
				_, err := fs.Fsetattr(ctx, opened.Handle, s)
				must(t, err)
			}
			write := func(off int64, s string) {
				_, err := fs.Write(ctx, opened.Handle, off, []byte(s), false)
				must(t, err)
			}

			setAttrs(tc.beforeClose)
			write(3<<20, "closed")
			must(t, fs.Flush(ctx, opened.Handle))
			fs.Release(opened.Handle)

			opened, err = fs.Open(ctx, entry.Inode.Ino, vfs.OpenMode{Write: true})
			must(t, err)
			setAttrs(tc.afterOpen)
			for i := range int64(1500) {
				write(i*1024, strings.Repeat("new!", 128))
			}
			must(t, fs.Flush(ctx, opened.Handle))

			leftovers := mount.readLeftovers(dir)
			firstCommit := slices.IndexFunc(leftovers[0].Records, func(rec journal.Record) bool {
				return rec.Kind == delegate.KindOp && len(rec.Body) > 1000
			})
			leftovers[0].Records = leftovers[0].Records[:firstCommit+1]
			if tc.format < level.Homes {
				unnumberCommits(t, leftovers[0].Records)
			}
			replayJournal(t, mount.startSuccessor(""), leftovers)

			got := readText(t, mount.otherMount(), "f")
			if !strings.HasPrefix(got, "new!") || !strings.HasSuffix(got, "closed") {
				t.Errorf("the file has %d bytes, %.4q first", len(got), got)
			}
			if st, err := mount.otherMount().Stat("f"); err != nil || uint32(st.Perm) != tc.wantMode {
				t.Errorf("mode %o, want %o: %v", st.Perm, tc.wantMode, err)
			}
		})
	}
}

// unnumberCommits gives the commits of a journal the form that they had before level.Homes.
func unnumberCommits(t *testing.T, records []journal.Record) {
	for i, rec := range records {
		if rec.Kind != delegate.KindOp {
			continue
		}

		body := wire.NewReader(rec.Body)
		number := wire.AppendUint(nil, body.Uint())
		op, err := meta.Decode(body.Rest())
		must(t, err)
		if commit, ok := op.(meta.Commit); ok {
			if commit.Partial {
				commit.Attrs.Mask &= meta.KillPriv
			}
			commit.Record = 0
			commit.Partial = false
			records[i].Body = append(number, meta.Encode(commit)...)
		}
	}
}
