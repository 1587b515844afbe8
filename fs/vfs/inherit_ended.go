package vfs

import (
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/fs/vfs/loss"
)

// A mount normally outlives a crash of its daemon (inherit.go). But it ends if the crash has lost something that a
// program saw succeed. Its programs live on, and may reach the next mount by path. So that mount takes over two things
// from the old ledger: the records of lost bytes, and the exclusive locks.

// HasLostWrites reports whether written bytes were lost with the last daemon of a ledger: some file had changes that
// neither the log, the journal nor its spool has.
func HasLostWrites(l *ledger.Ledger) bool {
	for _, e := range l.All(ledger.File) {
		if e.Has(flagAtRisk) && !e.Has(flagSpooled) {
			return true
		}
	}
	return false
}

// LostFiles returns the files that have lost changes with an ended mount. refusedInos has those that NoteRefusal has
// recorded, and lostInos the others. Both lists date from before the replay of the journal, whose conflict copies lose
// nothing.
func (f *FS) LostFiles() (lostInos, refusedInos []uint64) {
	return f.inherited.lostInos, f.inherited.refusedInos
}

// lostFiles reads the results of FS.LostFiles from a ledger.
func lostFiles(l *ledger.Ledger) (lostInos, refusedInos []uint64) {
	for _, e := range l.All(ledger.File) {
		switch {
		case e.Has(flagTooLate):
			refusedInos = append(refusedInos, e.Ino)
		case e.Has(loss.Unreported):
			lostInos = append(lostInos, e.Ino)
		}
	}
	return lostInos, refusedInos
}

// NoteRefusal is NoteLoss for a change that was refused because another mount had changed the file first. Its bytes, if
// any, are in a conflict copy.
func NoteRefusal(l *ledger.Ledger, ino meta.Ino) {
	l.Invalidate()
	l.Add(ledger.RecordContent{Kind: ledger.File, Ino: uint64(ino), Flags: loss.Unreported | flagTooLate})
}

// NoteLoss records that a change of ino was lost between two daemons, so that the mount must end. 0 stands for all
// files that are open for writing.
func NoteLoss(l *ledger.Ledger, ino meta.Ino) {
	l.Invalidate()
	if ino != 0 {
		l.Add(ledger.RecordContent{Kind: ledger.File, Ino: uint64(ino), Flags: loss.Unreported})
		return
	}
	for _, e := range l.All(ledger.Handle) {
		if e.Has(flagWrite) {
			NoteLoss(l, meta.Ino(e.Ino))
		}
	}
}

// CarryOverLedger enters into the ledger of a new mount the records that outlive an ended one.
func CarryOverLedger(oldLedger, newLedger *ledger.Ledger) {
	carryOverLosses(oldLedger, newLedger)
	locking.AdoptOrphans(oldLedger, newLedger)
}

// carryOverLosses enters into newLedger one record for each file whose next fsync must fail. The record counts as a
// refusal only if the file has no other bytes at risk.
func carryOverLosses(oldLedger, newLedger *ledger.Ledger) {
	files := map[uint64]ledger.RecordFlags{}
	for _, e := range oldLedger.All(ledger.File) {
		if e.Has(flagAtRisk | loss.Unreported) {
			files[e.Ino] |= e.Flags
		}
	}
	for ino, flags := range files {
		onlyRefused := flags&(flagTooLate|flagAtRisk) == flagTooLate
		newLedger.Add(ledger.RecordContent{
			Kind:  ledger.File,
			Ino:   ino,
			Flags: loss.Unreported | flagTooLate.If(onlyRefused),
		})
	}
}
