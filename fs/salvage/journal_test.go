package salvage

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/blockstore/disk"
	"dfs/blockstore/kv/mem"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/writeback"
	"dfs/net/wire"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// crashedMount is a mount that has died with changes in its journal. The journal is from another boot.
type crashedMount struct {
	*testing.T
	log          *metatest.Local
	journal      *journal.Journal
	data         string
	ops          uint64
	now          time.Time
	doubtfulInos []meta.Ino // inodes whose newest versions a damaged state may lack
}

func newCrashedMount(t *testing.T) *crashedMount {
	c := &crashedMount{T: t, data: t.TempDir(), ops: 1, now: time.Unix(1e9, 0)}
	var err error
	c.log, err = metatest.NewLocal(mem.New(), metatest.LocalOptions{})
	must(t, err)
	_, err = c.log.ApplyBatch(meta.Batch{For: c.log.Session(), Upto: c.ops, Peer: c.log.Peers()[0]})
	must(t, err)
	c.journal, _, err = journal.Open(filepath.Join(c.data, "journal"), c.log.Session(),
		journal.Options{Boot: func(string) disk.MountID { return "an earlier boot" }})
	must(t, err)
	t.Cleanup(func() { c.journal.Close() })
	return c
}

func (c *crashedMount) applyToLog(op meta.Op) meta.Ino {
	r, err := c.log.Apply(c.Context(), op)
	must(c.T, err)
	return r.Inode.Ino
}

func (c *crashedMount) appendToJournal(op meta.Op) {
	c.ops++
	_, err := c.journal.Append(delegate.KindOp, wire.AppendUint(nil, c.ops), meta.Encode(op))
	must(c.T, err)
}

func (c *crashedMount) journalWrite(ino meta.Ino, off int64, text string) {
	f := writeback.File{Ino: ino}
	at := writeback.EventContext{Now: c.now, Session: c.log.Session(), Record: 1}
	f.Write(at, off, []byte(text))
	f.DelayFlush(at)
	for _, r := range f.TakeJournal() {
		_, err := c.journal.Append(r.Kind, r.Parts...)
		must(c.T, err)
	}
}

func (c *crashedMount) commitText(ino meta.Ino, text string, at time.Time) {
	c.applyToLog(meta.Commit{
		Ino:     ino,
		Extents: []extent.Extent{extent.NewInline(1, text)},
		End:     int64(len(text)),
		Time:    meta.Time(at.UnixNano()),
	})
}

func createFileOp(name string, ino meta.Ino) meta.Create {
	return meta.Create{Dir: meta.Root, Name: name, Type: meta.File, Mode: 0o644, Ino: ino, Delegate: true}
}

// salvageAndCompare salvages the drive, and compares its files.
func (c *crashedMount) salvageAndCompare(want map[string]string) Report {
	c.Helper()
	r := &salvageRun{opts: Options{Progress: func(Progress) {}}}
	var err error
	r.target, err = newTargetDir(c.TempDir(), nil)
	must(c.T, err)
	defer r.target.root.Close()

	d, err := r.applyJournals(c.Context(),
		&tempMetadataStore{machine: c.log.Machine(), sources: []*sourceDir{{path: c.data, peer: c.log.Peers()[0]}}})
	must(c.T, err)
	for _, ino := range c.doubtfulInos {
		d.doubtReasons[ino] = damagedMetadataCause
	}

	cp := &treeCopier{salvageRun: r, drive: d, blocks: &extentReader{buffer: make([]byte, 512)}}
	must(c.T, cp.copyDirectory(c.Context(), meta.Root, "", "."))

	if entries, _ := os.ReadDir(r.target.path); len(entries) != len(want)+1 {
		c.Errorf("the target has %v", entries)
	}
	for name, text := range want {
		if got, err := os.ReadFile(filepath.Join(r.target.path, name)); err != nil || string(got) != text {
			c.Errorf("%s has %q, %v; want %q", name, got, err, text)
		}
	}
	return r.report
}

func TestChangesOnlyInJournalAreSalvaged(t *testing.T) {
	c := newCrashedMount(t)
	ino := c.applyToLog(meta.ReserveInos{Count: 8})
	c.appendToJournal(createFileOp("temporary", ino))
	c.journalWrite(ino, 2, "new")
	c.appendToJournal(meta.Rename{OldDir: meta.Root, OldName: "temporary", NewDir: meta.Root, NewName: "renamed"})

	old := c.applyToLog(createFileOp("old", 0))
	c.commitText(old, "some bytes", c.now.Add(-time.Second))
	c.journalWrite(old, 5, "more bytes")
	if r := c.salvageAndCompare(map[string]string{
		"renamed": "\x00\x00new",
		"old":     "some more bytes",
	}); !r.IsComplete() {
		t.Errorf("%+v", r)
	}
}

func TestFailedTruncationIsLeftOut(t *testing.T) {
	c := newCrashedMount(t)
	var ino meta.Ino
	for _, name := range []string{"failed", "answered"} {
		ino = c.applyToLog(createFileOp(name, 0))
		c.commitText(ino, "whole", c.now)
		c.appendToJournal(meta.ConditionalOp{
			Op:     meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: 3},
			Holder: c.log.Session(),
		})
	}
	c.appendToJournal(meta.SetAttr{Ino: ino, Mask: meta.SetMode, Mode: 0o600})
	c.salvageAndCompare(map[string]string{"failed": "whole", "answered": "who"})
}

// A power cut has taken the record that revokes the journal's bytes.
func TestOldBytesOfAJournalDoNotReplaceNewOnes(t *testing.T) {
	c := newCrashedMount(t)
	ino := c.applyToLog(createFileOp("f", 0))
	c.journalWrite(ino, 0, "old")
	c.commitText(ino, "newer", c.now.Add(time.Second))
	if r := c.salvageAndCompare(map[string]string{"f.partial": "newer"}); len(r.Missing) != 1 {
		t.Errorf("%+v", r)
	}
}

func TestFileInDamagedJournalIsMarkedPartial(t *testing.T) {
	c := newCrashedMount(t)
	c.journalWrite(c.applyToLog(createFileOp("f", 0)), 0, "its bytes")
	path := filepath.Join(c.data, "journal", "journal.00000000")
	b, err := os.ReadFile(path)
	must(t, err)
	b[len(b)-1] ^= 1
	must(t, os.WriteFile(path, b, 0o600))
	if r := c.salvageAndCompare(map[string]string{"f.partial": ""}); len(r.Missing) != 1 || len(r.Doubts) != 1 {
		t.Errorf("%+v", r)
	}
}

func TestBytesThatWaitForARescueAreReported(t *testing.T) {
	c := newCrashedMount(t)
	c.journalWrite(c.applyToLog(createFileOp("f", 0)), 0, "its bytes")
	next, _, err := journal.Open(filepath.Join(c.data, "journal"), c.log.Session()+1, journal.Options{})
	must(t, err)
	must(t, next.Forget())
	if r := c.salvageAndCompare(map[string]string{"f.partial": ""}); len(r.Doubts) != 1 {
		t.Errorf("%+v", r)
	}
}
