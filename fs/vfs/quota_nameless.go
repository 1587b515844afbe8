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

// namelessFile describes an open file without a name that this mount has written to, below a quota. Its
// writes are charged like all others. Before the charges are lowered, the log is asked to count the file. So a
// short-lived one costs no op.
type namelessFile struct {
	exemptBlocks   uint64 // see meta.OpenUnlinkedFile
	countRequested bool   // the log may count it
	countedByLog   bool   // it does, as long as the following session lasts
	session        uint64
	// the log has refused to count it; its bytes then limit only its own writes
	countRefused bool
}

// noteNameless remembers a file without a name before its first write. It adds the bytes that the log has refused to
// count to the quotas.
func (a *quotaAccount) noteNameless(st meta.Inode, quotas []meta.Quota) (err error) {
	file := &namelessFile{}
	for retry := st.Parent == 0; retry && err == nil; { // it had a name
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

// namelessUpdate returns what the log must learn. With recount, that includes the counted files that were written
// since: the mount that had asked first may have closed them.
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

// countNameless proposes the update. The caller holds settleLock, and the log has all queued ops.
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

// checkNameless lets other mounts see such files, and their end.
func (a *quotaAccount) checkNameless() {
	if update := a.namelessUpdate(false); len(update.Open)+len(update.Closed) > 0 && len(a.settleLock) == 0 {
		a.settleLater()
	}
}
