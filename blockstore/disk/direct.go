package disk

// DirectReader is implemented by files that can be read from the disk itself, whatever the page cache has.
type DirectReader interface {
	// ReadDirect fills p, and reads nothing ahead. It returns false if ReadAt must be used instead.
	ReadDirect(p []byte, off int64) bool
}
