package synced

import (
	"errors"
	"io"
)

// An upload clones the drive's old file into its draft, and writes only the chunks that differ. Nothing reads the draft
// afterwards, so a clone of other bytes than those that were hashed would go unnoticed.

// patchBufferChunks makes the writes as large as those of a whole copy.
const patchBufferChunks = 16

// errDoubtfulClone spoils a draft. Overwriting it would not do, because a failed clone may still take effect.
var errDoubtfulClone = errors.New("the old contents may not have been cloned")

// newChunkHasher returns nil unless the step copies a file that has chunks.
func (r *runningSyncStep) newChunkHasher() *chunkHasher {
	source := r.item.current[r.source()]
	chunkBytes := r.round.chunking.chunkBytes(source.Size)
	if source.Kind != File || chunkBytes == 0 || isGitIndex(r.path) {
		return nil
	}
	return newChunkHasher(chunkBytes)
}

// newDraftPatcher returns nil unless the step is an upload over a file whose chunks are known.
func (r *runningSyncStep) newDraftPatcher() *draftPatcher {
	it := r.item
	if r.chunks == nil || r.target != drive || r.conflict || it.base.kind() != File || it.changed(drive) {
		return nil
	}

	size := it.current[drive].Size
	old := chunkedFile{
		ContentID:  ContentID{Era: r.tree().Era(), Ino: it.current[drive].Ino, Version: it.base.version},
		size:       size,
		chunkBytes: r.round.chunking.chunkBytes(size),
		digest:     it.base.hash,
	}
	if old.Version == 0 || old.chunkBytes != r.chunks.chunkBytes {
		return nil
	}

	sums := r.round.loadChunks(old)
	if sums == nil {
		return nil
	}
	return &draftPatcher{step: r, old: old, oldSums: sums}
}

// draftPatcher fills one draft.
type draftPatcher struct {
	step    *runningSyncStep
	old     chunkedFile
	oldSums []byte

	asked  bool // for the clone
	cloned bool // the draft has all chunks that are equal, from the first one on
}

// fill reads the source once. So the bytes that it compares are those that it hashes and writes, even while a program
// changes them.
func (p *draftPatcher) fill(draft Draft, source *hashingReader) error {
	buffer := make([]byte, patchBufferChunks*p.old.chunkBytes)
	for off := int64(0); ; off += int64(len(buffer)) {
		n, err := io.ReadFull(source, buffer)
		atEnd := err == io.EOF || err == io.ErrUnexpectedEOF
		if err != nil && !atEnd {
			return err
		}

		p.step.chunks.endChunk()
		if err := p.writeChanged(draft, buffer[:n], off); err != nil {
			return err
		}
		if atEnd {
			break
		}
	}

	// Writes that get lost after the close would leave a whole copy short, but a clone with old bytes.
	if p.cloned {
		return draft.Sync()
	}
	return nil
}

// writeChanged writes those chunks of data that a clone does not supply. It writes only whole chunks, so a file's map
// never gets more pieces than the file has chunks.
func (p *draftPatcher) writeChanged(draft Draft, data []byte, off int64) error {
	var from int64 // of the changed chunks that are not written yet
	writeUpTo := func(end int64) (err error) {
		if from < end {
			_, err = draft.WriteAt(data[from:end], off+from)
		}
		return err
	}

	for at := int64(0); at < int64(len(data)); at += p.old.chunkBytes {
		if !sameChunk(p.oldSums, p.step.chunks.sums, (off+at)/p.old.chunkBytes) {
			continue
		}
		if !p.asked { // only now, because most programs leave no chunk as it was
			p.asked = true
			if err := p.cloneFrom(draft, off+at); err != nil {
				return err
			}
		}
		if !p.cloned {
			break
		}

		if err := writeUpTo(at); err != nil {
			return err
		}
		from = at + p.old.chunkBytes
	}
	return writeUpTo(int64(len(data)))
}

// cloneFrom clones the rest of the old file, if that is safe. Versions only grow, so equal answers before and after the
// clone prove that the file had no other bytes in between.
func (p *draftPatcher) cloneFrom(draft Draft, off int64) error {
	bytes := min(p.old.size, p.step.item.current[local].Size) - off
	if bytes < p.step.round.chunking.cloneMin || !p.isOldIntact() {
		return nil
	}
	if draft.Clone(p.old.Ino, off, bytes) != nil || !p.isOldIntact() {
		return errDoubtfulClone
	}
	p.cloned = true
	return nil
}

func (p *draftPatcher) isOldIntact() bool {
	return p.step.tree().CloneSource(p.step.path, p.step.draftPath) == p.old.ContentID
}

// writePatchedOrWhole writes the draft, and starts again with a whole copy after a doubtful clone.
func (r *runningSyncStep) writePatchedOrWhole() error {
	r.chunks = r.newChunkHasher()
	err := r.copyToDraft(r.newDraftPatcher())
	if !errors.Is(err, errDoubtfulClone) {
		return err
	}

	if err := r.tree().Unlink(r.draftPath); err != nil {
		return onSide(r.target, err)
	}
	r.chunks = r.newChunkHasher()
	return r.copyToDraft(nil)
}

// updateChunks follows a step that has succeeded.
func (r *runningSyncStep) updateChunks() {
	if r.op != opCopyFile && r.op != opRemove && r.op != opForget {
		return
	}
	if old := r.item.base.info[drive]; old.Kind == File && r.round.chunking.chunkBytes(old.Size) > 0 {
		r.round.trees[local].Unlink(chunksPath(old.Ino))
	}

	// An upload gets its version only after the sync. Another mtime, or no ctime, shows a write before that.
	now := r.change.info[drive]
	if r.chunks == nil || r.change.version == 0 || now.Ctime == 0 || now.Mtime != r.item.current[r.source()].Mtime {
		return
	}

	r.chunks.endChunk()
	file := chunkedFile{
		ContentID:  ContentID{Era: r.round.trees[drive].Era(), Ino: now.Ino, Version: r.change.version},
		size:       now.Size,
		chunkBytes: r.chunks.chunkBytes,
		digest:     r.change.hash,
	}
	r.round.saveChunks(file, r.chunks.sums)
}
