package node

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/upkeep"
)

// writePlain makes a file that is not encrypted, as clusters without a data key have them.
func (l *live) writePlain(name string, p []byte) {
	l.t.Helper()
	n := uint32(len(p) / blockstore.Size)
	b := blockstore.Extent{ID: blockstore.ID{byte(len(name)), 1}, Data: p, Sums: blockstore.SumsOf(p, n, false)}
	must(l.t, l.upkeep.Blocks.Put(l.t.Context(), b))
	r, err := l.store.Apply(l.t.Context(), meta.Create{Dir: meta.Root, Name: name, Type: meta.File, Mode: 0o644})
	must(l.t, err)
	e := extent.Extent{Span: blockstore.Span{Extent: b.ID, Count: n}, Location: placement.Location{Data: 1,
		Peers: []cluster.PeerID{l.id.ID()}}}
	op := meta.Commit{Ino: r.Inode.Ino, End: int64(len(p)), Extents: []extent.Extent{e}}
	_, err = l.store.Apply(l.t.Context(), op)
	must(l.t, err)
}

// A file from before the encryption is encrypted in the background, and its plain bytes disappear from the disk, also
// if the peer is restarted meanwhile.
func TestOlderFilesAreEncrypted(t *testing.T) {
	t.Parallel()
	data := filepath.Join(t.TempDir(), "a")
	a := up(t, data)
	secret := bytes.Repeat([]byte("plain contents! "), 64*blockstore.Size/16)
	a.writePlain("old", secret)
	a.write("new", content(300)) // most of the segment stays alive
	a.until("it is on disk", a.durable)
	onDisk := func() (found bool) {
		files, err := filepath.Glob(filepath.Join(data, "blocks", "*"))
		must(t, err)
		for _, f := range files {
			text, err := os.ReadFile(f)
			found = found || err == nil && bytes.Contains(text, secret[:blockstore.Size])
		}
		return found
	}
	if !onDisk() {
		t.Fatal("the old file is not plain: this test shows nothing")
	}
	e, err := a.Encrypt(t.Context(), false)
	if err != nil || !e.Running || e.DataKey != 1 {
		t.Fatalf("%+v, %v", e, err)
	}
	a.stop()
	a = up(t, data)
	a.until("the run has ended", func() bool { return !a.encrypter.status().Running })
	if s := a.encrypter.status(); s.DoneBytes != int64(len(secret)) || s.LeftBytes != 0 || s.Ended == nil {
		t.Errorf("%+v", s)
	}
	a.until("its plain bytes are gone", func() bool { return !onDisk() })
	a.until("the peer knows that", func() bool {
		_, err := os.Stat(filepath.Join(data, upkeep.PurgedFile))
		return err == nil && !a.secrecy().Has(cluster.PlainLeft)
	})
	if !a.holds("/old", secret) || !a.holds("/new", content(300)) {
		t.Error("the files have other bytes")
	}
	if e, err = a.Encrypt(t.Context(), true); err != nil || e.Running || e.DataKey != 2 {
		t.Errorf("another key: %+v, %v", e, err)
	}
	began := time.Now()
	a.rewrites.FoundPlain(t.Context())
	if e := a.encrypter.status(); e.Began.Before(began.Add(-time.Second)) {
		t.Errorf("later plain data begins no run: %+v", e)
	}
}

// A peer counts as finished only when it has said so, or has run for a day after the files were encrypted.
func TestMayHavePlain(t *testing.T) {
	const ended, hour = int64(100 * time.Hour), int64(time.Hour)
	const clean, plain = cluster.SecrecyReported, cluster.SecrecyReported | cluster.PlainLeft
	files, none := state.Encryption{Began: 1, Ended: ended, Done: 1}, state.Encryption{Began: 1, Ended: ended}
	for name, c := range map[string]struct {
		run       state.Encryption
		report    cluster.Secrecy
		away, now int64
		want      bool
	}{
		"it says so":                  {files, plain, 0, ended + 50*hour, true},
		"it has only names and tasks": {none, plain, 0, ended + hour, true},
		"it has finished":             {files, clean, 0, ended + hour, false},
		"its report may be old":       {files, clean, 0, ended + 1, true},
		"nothing was plain":           {none, clean, 0, ended + 1, false},
		"it has not reported yet":     {files, 0, 0, ended + hour, true},
		"it missed the run":           {files, 0, ended - hour, ended + 50*hour, true},
		"the command was repeated":    {none, 0, ended - hour, ended + hour, true},
		"it left long after the run":  {files, 0, ended + 40*hour, ended + 50*hour, false},
	} {
		if got := mayHavePlain(c.run, c.report, c.away, c.now); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
