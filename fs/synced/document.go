package synced

import (
	"archive/zip"
	"context"
	"errors"
	"io"
	"regexp"
)

// Office programs keep a document open for writing as long as they show it. But a document is a ZIP archive, whose
// checksums tell a complete save from a partial one. So an open document may be the source of a step, never its target.

// documentName matches OpenDocument and Office Open XML. It leaves out .odb, which contains a running database.
var documentName = regexp.MustCompile(`(?i)\.(o[dt][tspgfm]|(do[ct]|xl[st]|p[po]t|pps|vsd)[xm]|xlsb)$`)

// unpackedMax bounds the work of checking a document. A larger one waits until it is closed.
const unpackedMax = 2 << 30

// releaseOpenDocuments releases the documents that are open on only one side.
func (r *syncRound) releaseOpenDocuments(top *diffItem) {
	var q pathCheckBatch
	for it := range top.subtree() {
		sideErr, ok := errors.AsType[*sideError](it.holdReason)
		if !ok || !errors.Is(sideErr, ErrWriter) || it.inGit || !documentName.MatchString(it.name) {
			continue
		}
		it.holdReason = nil
		it.openAsDocument[sideErr.side] = true
		if other := sideErr.side.other(); it.current[other].Kind == File {
			q.add(other, it.path(), &it.holdReason)
		}
	}
	q.run(r, Tree.Writers)
}

// holdDocuments holds an open document again if the other side has changed it, or if it is incomplete.
func (r *syncRound) holdDocuments(top *diffItem) {
	for it := range top.subtree() {
		for _, s := range sides {
			if it.openAsDocument[s] && it.holdReason == nil && !it.sidesEqual() &&
				(it.changed(s.other()) || !r.isArchive(s, it.path(), it.current[s].Size)) {
				it.holdReason = onSide(s, ErrWriter)
			}
		}
	}
}

// inUse reports whether a program works with the item itself.
func (it *diffItem) inUse() bool {
	return isInUse(it.holdReason) || it.openAsDocument[local] || it.openAsDocument[drive]
}

// toleratesWriter reports whether a side is an open document that the job does not change.
func (r *runningSyncStep) toleratesWriter(s pairSide) bool {
	return r.item.openAsDocument[s] && (s != r.target || r.op == opAgree)
}

// checkDocument fails unless the draft of an open document is complete.
func (r *runningSyncStep) checkDocument() error {
	if s := r.source(); r.draftPath != "" && r.item.openAsDocument[s] &&
		!r.round.isArchive(r.target, r.draftPath, r.item.current[s].Size) {
		return onSide(s, ErrWriter)
	}
	return nil
}

// isArchive reports whether a file is known to be a complete ZIP archive.
func (r *syncRound) isArchive(s pairSide, name string, size int64) (is bool) {
	err := r.trees[s].Read(name, func(in io.Reader) error {
		file, seeks := in.(io.ReaderAt)
		is = seeks && isCompleteZip(r.ctx, file, size)
		return nil
	})
	return r.stopIfOffline(err) == nil && is
}

func isCompleteZip(ctx context.Context, file io.ReaderAt, size int64) bool {
	archive, err := zip.NewReader(file, size)
	if err != nil {
		return false
	}
	bytesLeft := int64(unpackedMax)
	for _, f := range archive.File {
		part, err := f.Open()
		if err != nil || ctx.Err() != nil {
			return false
		}
		n, err := io.CopyN(io.Discard, part, bytesLeft)
		part.Close()
		if err != io.EOF { // which follows only the right checksum
			return false
		}
		bytesLeft -= n
	}
	return len(archive.File) > 0
}
