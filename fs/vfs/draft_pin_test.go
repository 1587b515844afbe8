package vfs_test

import (
	"slices"
	"testing"

	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/writeback"
)

// The leader may act on a report at any moment, also before the mount has the answer to the creation of its draft.
func TestDraftsAreNotReapedWhileTheyAreFilled(t *testing.T) {
	const text = "text"
	for name, makeCopy := range map[string]func(*vfs.FS, meta.Inode) (meta.Ino, error){
		"restore": func(fs *vfs.FS, src meta.Inode) (copyIno meta.Ino, err error) {
			err = fs.CreateDraft(bg, src, meta.Create{Dir: meta.Root}, func(meta.Inode) error { return nil },
				func(draft meta.Inode) error {
					copyIno = draft.Ino
					return errorOf(fs.Link(bg, draft.Ino, meta.Root, "copy", nil))
				})
			return copyIno, err
		},
		"rescue": func(fs *vfs.FS, _ meta.Inode) (meta.Ino, error) {
			const missingIno = 999
			extents := []extent.Extent{extent.NewInline(1, text)}
			op := meta.Commit{Ino: missingIno, End: int64(len(text)), Extents: extents}
			copyIno, _, err := fs.Rescue(bg, missingIno, meta.LastKnownFileAttrs{Name: "g"},
				[]writeback.JournaledChange{{Op: op}})
			return copyIno, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			fs, _, store, _ := newGatedMounts(t, vfs.Options{})
			ino, h := createFile(t, fs, "f")
			writeString(t, fs, h, 0, text)
			must(t, fs.Flush(bg, h))
			view := meta.NewView(store.Machine().At(0))
			src, err := view.Stat(ino)
			view.Close()
			must(t, err)
			store.onApplied = func(meta.Op) { reapUnreportedOrphans(t, fs, store) }

			copyIno, err := makeCopy(fs, src)

			must(t, err)
			if got := readContent(t, fs, copyIno); got != text {
				t.Errorf("the copy has %q, want %q", got, text)
			}
			if _, upTo := fs.ReportOrphans(store.Index()); upTo != store.Index() {
				t.Errorf("afterwards, reports are complete up to index %d, want %d", upTo, store.Index())
			}
		})
	}
}

// reapUnreportedOrphans acts like the leader on a report of this very moment.
func reapUnreportedOrphans(t *testing.T, fs *vfs.FS, store *gatedStore) {
	view := meta.NewView(store.Machine().At(0))
	defer view.Close()
	orphans, err := view.Orphans(0, 100)
	must(t, err)

	open, upTo := fs.ReportOrphans(view.Index())
	orphans = slices.DeleteFunc(orphans, func(ino meta.Ino) bool { return slices.Contains(open, ino) })
	if upTo >= view.Index() && len(orphans) > 0 {
		must(t, errorOf(store.Local.Apply(bg, meta.ReapOrphans{Inos: orphans})))
	}
}
