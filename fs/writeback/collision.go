package writeback

// Two mounts collide if they change one byte of a mapped page to different values. A merge byte by byte would mix their
// stores into a value that no program has stored, so the later mount keeps its whole word.

const wordBytes = 8

// collidingWords returns the aligned words of page in which another mount has changed a byte of c to a different value.
// Only the bytes of c from the offset "from" on count. No word extends the file.
func (c *changeSet) collidingWords(page byteRun, from int64, old, newest []byte, size int64) (words []byteRun) {
	c.bytes.forEachIn(max(page.off, from), page.end(), func(changed byteRun) {
		for off := changed.off; off < changed.end(); off++ {
			if i := off - page.off; newest[i] != old[i] && newest[i] != page.data[i] {
				start := off - off%wordBytes
				word, _ := page.clip(start, min(start+wordBytes, max(size, changed.end())))
				words = append(words, word)
				off = word.end() - 1
			}
		}
	})
	return words
}
