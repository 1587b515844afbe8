package mount

import "sync/atomic"

// LongNameFileSet is the set of files that may have a long name (coherence.LongTTLDentryTable). The guard reads it like
// a KernelCachedDirSet.
type LongNameFileSet [MarkedFilesMax]atomic.Uint64

const (
	markedBits = 17
	// MarkedFilesMax is the size of a LongNameFileSet. Further files get no long names.
	MarkedFilesMax = 1 << markedBits
)

// Add adds a file and returns its element, or nil if there is no room. Storing 0 in the element removes it.
func (s *LongNameFileSet) Add(ino uint64) *atomic.Uint64 {
	const golden = 0x9e3779b97f4a7c15 // scatters the runs of consecutive numbers that the files of a tree have
	return addInode(s[:], (ino*golden)>>(64-markedBits), ino)
}

// ExpireLongNameFiles makes the kernel drop the attributes of the files in m. It does not wait.
func (d Device) ExpireLongNameFiles(m *LongNameFileSet) error { return d.dropAttributes(m[:]) }
