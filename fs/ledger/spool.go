package ledger

import (
	"cmp"
	"slices"
)

const (
	chunkBytes   = 16 << 10
	chunkDivisor = 16 // chunks are the last sixteenth of a ledger: 40 MiB, or 2.5 MiB with 32-bit addresses
)

// FileByteBuffer is a series of bytes in a ledger that belongs to a file. The zero value is empty. It is not safe for
// concurrent use.
type FileByteBuffer struct {
	parts []*Record // all but the last are full
	size  int
}

// Len returns the number of bytes.
func (b *FileByteBuffer) Len() int { return b.size }

func splitChunks(memory []byte) (rest, chunks []byte) {
	split := len(memory) - len(memory)/chunkDivisor/chunkBytes*chunkBytes
	return memory[:split], memory[split:]
}

func (l *Ledger) findFreeChunks() {
	used := map[uint64]bool{}
	for _, e := range l.All(Chunk) {
		used[e.End] = true
	}
	for i := range uint64(len(l.chunks) / chunkBytes) {
		if !used[i] {
			l.freeChunks = append(l.freeChunks, i)
		}
	}
}

// takeChunk returns the chunk that was freed last, so that few pages of memory are ever touched.
func (l *Ledger) takeChunk() (chunk uint64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := len(l.freeChunks) - 1
	if last >= 0 {
		chunk, l.freeChunks = l.freeChunks[last], l.freeChunks[:last]
	}
	return chunk, last >= 0
}

func (l *Ledger) chunkOf(r *Record) []byte { return l.chunks[r.end*chunkBytes:][:chunkBytes] }

// Append adds p to the spool of ino. If there is no room, it returns false. Then, and after a crash, the spool may end
// with the beginning of p.
func (l *Ledger) Append(s *FileByteBuffer, ino uint64, p []byte) bool {
	for len(p) > 0 {
		off := s.size % chunkBytes
		if off == 0 && !l.addPart(s, ino) {
			return false
		}

		r := s.parts[len(s.parts)-1]
		n := copy(l.chunkOf(r)[off:], p)

		// The count follows the copy, so a crash never leaves counted bytes that were not written.
		r.SetCount(uint64(off + n))
		s.size += n
		p = p[n:]
	}
	return true
}

func (l *Ledger) addPart(s *FileByteBuffer, ino uint64) bool {
	chunk, ok := l.takeChunk()
	if !ok {
		return false
	}
	r := l.Add(RecordContent{Kind: Chunk, Ino: ino, ID: uint64(len(s.parts)), End: chunk})
	if r != nil {
		s.parts = append(s.parts, r)
	}
	return r != nil
}

// Clear empties a spool. A crash meanwhile may leave any of its parts.
func (l *Ledger) Clear(s *FileByteBuffer) {
	if len(s.parts) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range slices.Backward(s.parts) {
		r.head.Store(0)
		l.freeRecords = append(l.freeRecords, r)
		l.freeChunks = append(l.freeChunks, r.end)
	}
	*s = FileByteBuffer{parts: s.parts[:0]}
}

// TakeSpools removes the spools of earlier daemons, and returns their bytes by inode. Call it before Append.
func (l *Ledger) TakeSpools() map[uint64][]byte {
	var allChunks FileByteBuffer
	for r := range l.All(Chunk) {
		allChunks.parts = append(allChunks.parts, r)
	}
	slices.SortFunc(allChunks.parts, func(a, b *Record) int { return cmp.Compare(a.id, b.id) })
	spools := map[uint64][]byte{}
	for _, r := range allChunks.parts {
		spools[r.ino] = append(spools[r.ino], l.chunkOf(r)[:r.count.Load()]...)
	}

	l.Clear(&allChunks)
	return spools
}
