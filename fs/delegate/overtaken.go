package delegate

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"

	"dfs/cluster/level"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/wire"
)

// A refused op counts as applied, so no daemon sends it again. Until its conflict copy has the bytes, another record
// keeps it in the journal. These kinds exist since level.Homes.
const (
	kindOvertaken = 2 // a random number, then ops: the label of a file as a Create (level.Programs), and its commits
	kindCopied    = 3 // the number of a kindOvertaken record that is no longer needed
)

// copyOvertaken journals the refused commits of one file, and passes them to Options.Overtaken.
func (m *Manager) copyOvertaken(ctx context.Context, file meta.Label, commits []meta.Commit, wait bool) {
	done := func() {}
	if j := m.o.Journal; j != nil && m.Level() >= level.Homes {
		number := wire.AppendUint(nil, rand.Uint64())
		if owed, err := j.Append(kindOvertaken, number, m.encodeOvertaken(file, commits)); err != nil {
			m.o.Log.Warn("cannot journal a conflict copy; a crash would lose it", "ino", commits[0].Ino, "err", err)
		} else {
			done = func() {
				copied, _ := j.Append(kindCopied, number) // without it, a crash only leads to a second copy
				j.Done(owed, copied)
			}
		}
	}
	m.o.Overtaken(ctx, file, commits, wait, done)
}

func (m *Manager) encodeOvertaken(file meta.Label, commits []meta.Commit) []byte {
	var ops []meta.Op
	if m.Level() >= level.Programs {
		ops = append(ops, meta.Create{Name: file.Name, Type: meta.File, UID: file.UID, GID: file.GID})
	}
	for _, c := range commits {
		c.Attrs = meta.SetAttr{} // a replay would undo the rights that this mount has set since
		ops = append(ops, c)
	}
	b := wire.AppendUint(nil, uint64(len(ops)))
	for _, op := range ops {
		b = wire.AppendBytes(b, meta.Encode(op))
	}
	return b
}

func readOvertaken(rec journal.Record) (file meta.Label, commits []meta.Commit, err error) {
	d := wire.NewReader(rec.Body)
	d.Uint()
	for range d.Count(meta.BatchMax + 1) {
		op, err := meta.Decode(d.Bytes(len(rec.Body)))
		if err != nil {
			return file, nil, err
		}
		switch o := op.(type) {
		case meta.Create:
			file = meta.Label{Name: o.Name, UID: o.UID, GID: o.GID, Size: meta.SizeMax}
		case meta.Commit:
			commits = append(commits, o)
		}
	}
	if len(commits) == 0 {
		return file, nil, fault.New("journal", fault.Corrupt, "a record without commits")
	}
	return file, commits, d.Done()
}

// owedCopies returns the kindOvertaken records that are still needed.
func owedCopies(left journal.Leftover) (owed []journal.Record) {
	number := func(rec journal.Record) uint64 { return wire.NewReader(rec.Body).Uint() }
	copied := map[uint64]bool{}
	for _, rec := range left.Records {
		switch rec.Kind {
		case kindOvertaken:
			owed = append(owed, rec)
		case kindCopied:
			copied[number(rec)] = true
		}
	}
	return slices.DeleteFunc(owed, func(rec journal.Record) bool { return copied[number(rec)] })
}

// redoCopies makes the conflict copies that an earlier daemon has not finished.
func (m *Manager) redoCopies(ctx context.Context, left journal.Leftover) {
	for _, rec := range owedCopies(left) {
		if file, commits, err := readOvertaken(rec); err != nil {
			m.o.Log.Error("bytes dropped: the record of a conflict copy cannot be read", "err", err)
		} else if m.o.Overtaken != nil && ctx.Err() == nil {
			m.copyOvertaken(ctx, cmp.Or(file, m.Label(commits[0].Ino)), commits, true)
		}
	}
}
