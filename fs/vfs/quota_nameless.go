package vfs

import (
	"context"
	"errors"
	"maps"
	"slices"

	"dfs/blockstore"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// namelessFile describes an open file without a name, below a quota, that this mount has written to. The log counts
// such a file only on request. Its writes are charged like all others, and the request is made before the charges are
// lowered. So a short-lived file costs no op.
type namelessFile struct {
	exemptBlocks   uint64 // blocks that it had when it lost its name; see meta.OpenUnlinkedFile
	countRequested bool   // the log was asked to count it, and may do so
	countedByLog   bool   // the log has answered; that holds as long as session lasts
	session        uint64
	// countRefused says that the log has refused to count the file. Its bytes then limit only its own writes.
	countRefused bool
}

// noteNameless enters the file st in namelessFiles, before its first write without a name. If the log has refused to
// count the file, noteNameless adds its bytes to the usage in quotas instead.
func (a *quotaAccount) noteNameless(st meta.Inode, quotas []meta.Quota) (err error) {
	file := &namelessFile{}
	// The blocks of a file that had a name are exempt. They are counted again if a commit leaves the overlay meanwhile.
	for retry := st.Parent == 0; retry && err == nil; {
		merges := a.fs.mergeCounts.count(st.Ino)
		err = a.fs.withNewest(func(v meta.View) error {
			current, err := v.Stat(st.Ino)
			if err == nil {
				file.exemptBlocks, err = a.fs.countBlocks(v, current)
			}
			return err
		})
		retry = merges != a.fs.mergeCounts.count(st.Ino)
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	if known := a.namelessFiles[st.Ino]; known == nil && err == nil {
		a.namelessFiles[st.Ino] = file
	} else if known != nil && known.countRefused {
		for i := range quotas {
			quotas[i].Bytes += int64(st.Blocks-min(st.Blocks, known.exemptBlocks)) * blockstore.Size
		}
	}
	return err
}

// forgetNameless forgets a file that has a name again. The log has ended its counting.
func (a *quotaAccount) forgetNameless(ino meta.Ino) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.namelessFiles, ino)
}

// namelessUpdate returns the op that tells the log which nameless files to count, and which of them are closed now.
// With recount, it also repeats the counted files that were written since. Another mount may have asked for them first,
// and have ended their counting with its close.
func (a *quotaAccount) namelessUpdate(recount bool) (op meta.ChargeUnlinkedFilesToQuota) {
	a.mu.Lock()
	files := slices.Collect(maps.Keys(a.namelessFiles))
	a.mu.Unlock()
	if len(files) == 0 {
		return op
	}

	open := a.fs.OpenInodes()
	slices.Sort(open)

	a.mu.Lock()
	defer a.mu.Unlock()
	for _, ino := range files {
		_, isOpen := slices.BinarySearch(open, ino)
		switch file := a.namelessFiles[ino]; {
		case file == nil:
		case !isOpen && file.countRequested:
			op.Closed = append(op.Closed, ino)
		case !isOpen:
			delete(a.namelessFiles, ino)
		case !file.countedByLog || file.session != a.fs.session.Load() || (recount && a.chargeByFile[ino] != nil):
			op.Open = append(op.Open, meta.OpenUnlinkedFile{Ino: ino, Exempt: file.exemptBlocks})
			file.countRequested = true
		}
	}
	return op
}

// countNameless proposes the result of namelessUpdate, in several ops if it is long, and records the answers. The
// caller holds settleLock, and the log has all queued ops.
func (a *quotaAccount) countNameless(ctx context.Context, update meta.ChargeUnlinkedFilesToQuota) error {
	session := a.fs.session.Load()
	for len(update.Open)+len(update.Closed) > 0 {
		op := meta.ChargeUnlinkedFilesToQuota{
			Open:   update.Open[:min(len(update.Open), meta.UnlinkedFilesMax)],
			Closed: update.Closed[:min(len(update.Closed), meta.UnlinkedFilesMax)],
		}
		update.Open = update.Open[len(op.Open):]
		update.Closed = update.Closed[len(op.Closed):]

		_, err := a.fs.store.Apply(ctx, op)
		refused := errors.Is(err, fault.Permission)
		if err != nil && !refused {
			return err
		}

		a.mu.Lock()
		for _, opened := range op.Open {
			if file := a.namelessFiles[opened.Ino]; file != nil {
				file.countedByLog = true
				file.session = session
				file.countRefused = refused
			}
		}
		for _, ino := range op.Closed {
			delete(a.namelessFiles, ino)
		}
		a.mu.Unlock()
		a.unloggedChanges.Add(1)
	}
	return nil
}

// checkNameless starts a settling if the log must learn of a nameless file or of its close. Other mounts then see the
// right usage.
func (a *quotaAccount) checkNameless() {
	if update := a.namelessUpdate(false); len(update.Open)+len(update.Closed) > 0 && len(a.settleLock) == 0 {
		a.settleLater()
	}
}
