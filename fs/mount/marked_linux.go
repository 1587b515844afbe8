package mount

import "sync/atomic"

// MarkedFileSet is the set of files that may have a long name (coherence.LongNameMarks). The guard reads it like a
// ListedDirSet.
type MarkedFileSet [MarkedFilesMax]atomic.Uint64

const (
	markedBits = 17
	// MarkedFilesMax is the size of a MarkedFileSet. Further files get no long names.
	MarkedFilesMax = 1 << markedBits
)

// Add adds a file and returns its element, or nil if there is no room. Storing 0 in the element removes it.
func (m *MarkedFileSet) Add(ino uint64) *atomic.Uint64 {
	const golden = 0x9e3779b97f4a7c15 // scatters the runs of consecutive numbers that the files of a tree have
	return addInode(m[:], (ino*golden)>>(64-markedBits), ino)
}

// ExpireMarked makes the kernel drop the attributes of the files in m. It does not wait.
func (d Device) ExpireMarked(m *MarkedFileSet) error { return d.dropAttributes(m[:]) }
