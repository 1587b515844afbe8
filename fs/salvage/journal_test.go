package salvage

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/blockstore/disk"
	"dfs/blockstore/kv/mem"
	"dfs/cluster/level"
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
	dataDir      string
	opCount      uint64
	now          time.Time
	doubtfulInos []meta.Ino // inodes whose newest versions a damaged state may lack
}

func newCrashedMount(t *testing.T) *crashedMount { return newCrashedMountAtLevel(t, level.Newest) }

func newCrashedMountAtLevel(t *testing.T, format uint32) *crashedMount {
	mount := &crashedMount{T: t, dataDir: t.TempDir(), opCount: 1, now: time.Unix(1e9, 0)}
	var err error
	mount.log, err = metatest.NewLocal(mem.New(), metatest.LocalOptions{Level: format})
	must(t, err)
	_, err = mount.log.ApplyBatch(meta.Batch{For: mount.log.Session(), Upto: mount.opCount, Peer: mount.log.Peers()[0]})
	must(t, err)
	mount.journal, _, err = journal.Open(filepath.Join(mount.dataDir, "journal"), mount.log.Session(),
		journal.Options{Boot: func(string) disk.MountID { return "an earlier boot" }})
	must(t, err)
	t.Cleanup(func() { mount.journal.Close() })
	return mount
}

func (m *crashedMount) applyToLog(op meta.Op) meta.Ino {
	r, err := m.log.Apply(m.Context(), op)
	must(m.T, err)
	return r.Inode.Ino
}

func (m *crashedMount) appendToJournal(op meta.Op) {
	m.opCount++
	_, err := m.journal.Append(delegate.KindOp, wire.AppendUint(nil, m.opCount), meta.Encode(op))
	must(m.T, err)
}

func (m *crashedMount) journalWrite(ino meta.Ino, off int64, text string) {
	f := writeback.File{Ino: ino}
	eventCtx := writeback.EventContext{Now: m.now, Session: m.log.Session(), Record: 1}
	f.Write(eventCtx, off, []byte(text))
	f.DelayFlush(eventCtx)
	for _, r := range f.TakeJournal() {
		_, err := m.journal.Append(r.Kind, r.Parts...)
		must(m.T, err)
	}
}

func (m *crashedMount) commitText(ino meta.Ino, text string, at time.Time) {
	m.applyToLog(meta.Commit{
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
func (m *crashedMount) salvageAndCompare(want map[string]string) Report {
	m.Helper()
	run := &salvageRun{opts: Options{Progress: func(Progress) {}}}
	var err error
	run.target, err = newTargetDir(m.TempDir(), nil)
	must(m.T, err)
	defer run.target.root.Close()

	drive, err := run.applyJournals(m.Context(),
		&tempMetadataStore{machine: m.log.Machine(), sources: []*sourceDir{{path: m.dataDir, peer: m.log.Peers()[0]}}})
	must(m.T, err)
	for _, ino := range m.doubtfulInos {
		drive.doubtReasons[ino] = damagedMetadataCause
	}

	copier := &treeCopier{salvageRun: run, drive: drive, blocks: &extentReader{buffer: make([]byte, 512)}}
	must(m.T, copier.copyDirectory(m.Context(), meta.Root, "", "."))

	if entries, _ := os.ReadDir(run.target.path); len(entries) != len(want)+1 {
		m.Errorf("the target has %v", entries)
	}
	for name, text := range want {
		if got, err := os.ReadFile(filepath.Join(run.target.path, name)); err != nil || string(got) != text {
			m.Errorf("%s has %q, %v; want %q", name, got, err, text)
		}
	}
	return run.report
}

func TestChangesOnlyInJournalAreSalvaged(t *testing.T) {
	t.Run("first level", func(t *testing.T) { salvageJournaledChanges(t, level.First) })
	t.Run("newest level", func(t *testing.T) { salvageJournaledChanges(t, level.Newest) })
}

func salvageJournaledChanges(t *testing.T, format uint32) {
	mount := newCrashedMountAtLevel(t, format)
	ino := mount.applyToLog(meta.ReserveInos{Count: 8})
	mount.appendToJournal(createFileOp("temporary", ino))
	mount.journalWrite(ino, 2, "new")
	mount.appendToJournal(meta.Rename{OldDir: meta.Root, OldName: "temporary", NewDir: meta.Root, NewName: "renamed"})

	old := mount.applyToLog(createFileOp("old", 0))
	mount.commitText(old, "some bytes", mount.now.Add(-time.Second))
	mount.journalWrite(old, 5, "more bytes")
	if report := mount.salvageAndCompare(map[string]string{
		"renamed": "\x00\x00new",
		"old":     "some more bytes",
	}); !report.IsComplete() {
		t.Errorf("%+v", report)
	}
}

func TestFailedTruncationIsLeftOut(t *testing.T) {
	mount := newCrashedMount(t)
	var ino meta.Ino
	for _, name := range []string{"failed", "answered"} {
		ino = mount.applyToLog(createFileOp(name, 0))
		mount.commitText(ino, "whole", mount.now)
		mount.appendToJournal(meta.ConditionalOp{
			Op:     meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: 3},
			Holder: mount.log.Session(),
		})
	}
	mount.appendToJournal(meta.SetAttr{Ino: ino, Mask: meta.SetMode, Mode: 0o600})
	mount.salvageAndCompare(map[string]string{"failed": "whole", "answered": "who"})
}

// A power cut has taken the record that revokes the journal's bytes.
func TestOldBytesOfAJournalDoNotReplaceNewOnes(t *testing.T) {
	mount := newCrashedMount(t)
	ino := mount.applyToLog(createFileOp("f", 0))
	mount.journalWrite(ino, 0, "old")
	mount.commitText(ino, "newer", mount.now.Add(time.Second))
	if report := mount.salvageAndCompare(map[string]string{"f.partial": "newer"}); len(report.Missing) != 1 {
		t.Errorf("%+v", report)
	}
}

func TestFileInDamagedJournalIsMarkedPartial(t *testing.T) {
	mount := newCrashedMount(t)
	mount.journalWrite(mount.applyToLog(createFileOp("f", 0)), 0, "its bytes")
	path := filepath.Join(mount.dataDir, "journal", "journal.00000000")
	b, err := os.ReadFile(path)
	must(t, err)
	b[len(b)-1] ^= 1
	must(t, os.WriteFile(path, b, 0o600))
	if report := mount.salvageAndCompare(map[string]string{"f.partial": ""}); len(report.Missing) != 1 ||
		len(report.Doubts) != 1 {
		t.Errorf("%+v", report)
	}
}

func TestBytesThatWaitForARescueAreReported(t *testing.T) {
	mount := newCrashedMount(t)
	mount.journalWrite(mount.applyToLog(createFileOp("f", 0)), 0, "its bytes")
	next, _, err := journal.Open(filepath.Join(mount.dataDir, "journal"), mount.log.Session()+1, journal.Options{})
	must(t, err)
	must(t, next.Forget())
	if report := mount.salvageAndCompare(map[string]string{"f.partial": ""}); len(report.Doubts) != 1 {
		t.Errorf("%+v", report)
	}
}
