package mount

import "sync/atomic"

// LongNameFileSet is the set of files that may have a long name (coherence.LongTTLDentryTable). The guard reads it like
// a KernelCachedDirSet.
type LongNameFileSet [LongNameFilesMax]atomic.Uint64

const (
	longNameIndexBits = 17
	// LongNameFilesMax is the size of a LongNameFileSet. Further files get no long names.
	LongNameFilesMax = 1 << longNameIndexBits
)

// Add adds a file and returns its element, or nil if there is no room. Storing 0 in the element removes it.
func (s *LongNameFileSet) Add(ino uint64) *atomic.Uint64 {
	const goldenRatio = 0x9e3779b97f4a7c15 // scatters the runs of consecutive numbers that the files of a tree have
	return addInode(s[:], (ino*goldenRatio)>>(64-longNameIndexBits), ino)
}

// ExpireLongNameFiles makes the kernel drop the attributes of the files in m. It does not wait.
func (d Device) ExpireLongNameFiles(files *LongNameFileSet) error { return d.dropAttributes(files[:]) }
