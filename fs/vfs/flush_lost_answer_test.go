package vfs_test

import (
	"context"
	"strings"
	"testing"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// answerLosingStore applies one commit but loses its answer.
type answerLosingStore struct {
	*metatest.Local
	loseNextAnswer bool
}

func (s *answerLosingStore) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	r, err := s.Local.Apply(ctx, op)
	if _, ok := op.(meta.Commit); ok && err == nil && s.loseNextAnswer {
		s.loseNextAnswer = false
		outcome := func(context.Context) (bool, uint64, error) {
			return true, r.Index, nil
		}
		return meta.Result{}, &meta.UnknownOutcome{Err: fault.CutOff, Outcome: outcome}
	}
	return r, err
}

// If a commit was applied but its answer lost, the flush does not replace bytes that another mount has written since.
func TestCommitWithLostAnswerKeepsNewerBytes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	store := &answerLosingStore{Local: d.Meta}
	a := d.Remount(store, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{})
	b := d.Join(vfs.Options{})
	ino, h := createFile(t, a, "f")
	writeString(t, a, h, 0, strings.Repeat("0", 1024))
	a.FlushAll(bg)

	writeString(t, a, h, 0, strings.Repeat("1", 512))
	store.loseNextAnswer = true
	requireKind(t, a.Flush(bg, h), fault.CutOff)

	if got := readContent(t, b, ino); got != strings.Repeat("1", 512)+strings.Repeat("0", 512) {
		t.Fatalf("%.10q", got)
	}

	writeString(t, a, h, 512, strings.Repeat("3", 512)) // not committed yet, and in another block
	opened, err := b.Open(bg, ino, readWrite)
	must(t, err)
	writeString(t, b, opened.Handle, 0, strings.Repeat("2", 512))
	must(t, b.Fsync(bg, opened.Handle))
	a.FlushAll(bg) // as Run does by itself

	for _, fs := range []*vfs.FS{a, b} {
		if got := readContent(t, fs, ino); got != strings.Repeat("2", 512)+strings.Repeat("3", 512) {
			t.Errorf("b has read 1 and synced 2, and the file has %.10q and %.10q", got, got[512:])
		}
	}
}
