package driveadmin

import (
	"maps"
	"path"
	"slices"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
)

// treeConverter decides which layouts the files and directories get in the conversion of a tree.
type treeConverter struct {
	top       placement.Layout
	setLayout func(meta.Ino, placement.Layout)

	files      []meta.Ino // whose data must be converted
	tally      layoutTally
	hardLinked map[meta.Ino]hardLinkedFile
}

// convertedDir is a directory in a converted tree.
type convertedDir struct {
	path   string
	spared bool // it or a directory above it has a safer layout than the top
}

// hardLinkedFile is a file with several names, of which at least one is in the tree.
type hardLinkedFile struct {
	meta.Inode
	unsparedNames uint32 // its names in directories of the tree that are not spared
}

func newTreeConverter(top placement.Layout, setLayout func(meta.Ino, placement.Layout)) *treeConverter {
	return &treeConverter{
		top:        top,
		setLayout:  setLayout,
		files:      []meta.Ino{}, // nil would convert the whole drive
		tally:      layoutTally{top: top, differing: map[string]bool{}},
		hardLinked: map[meta.Ino]hardLinkedFile{},
	}
}

// visit is the function for walkNames.
func (c *treeConverter) visit(dir convertedDir, entry meta.Dentry) convertedDir {
	n := entry.Inode
	self := convertedDir{spared: dir.spared}
	if n.Type == meta.Dir {
		self.path = path.Join(dir.path, entry.Name)
	}

	linked, isKnown := c.hardLinked[n.Ino]
	switch {
	case n.Type != meta.File && n.Type != meta.Dir:
	case n.Type == meta.File && (isKnown || n.Nlink > 1):
		linked.Inode = n
		if !dir.spared {
			linked.unsparedNames++
		}
		c.hardLinked[n.Ino] = linked
	case dir.spared:
		c.raiseIfWeaker(n)
	case n.Type == meta.Dir && n.Layout.ToleratedFailures() > c.top.ToleratedFailures():
		self.spared = true
		c.tally.addSpared(self.path, n.Layout)
	default:
		c.convert(n, withRedundancyOf(c.top, n.Layout))
	}
	return self
}

// finishHardLinks converts the files with several names. Only after the walk is it known where these names lie.
func (c *treeConverter) finishHardLinks() {
	for _, ino := range slices.Sorted(maps.Keys(c.hardLinked)) {
		switch file := c.hardLinked[ino]; {
		case file.unsparedNames == 0:
			c.raiseIfWeaker(file.Inode)
		case file.unsparedNames < file.Nlink: // its other directory may be safer
			c.convert(file.Inode, file.Layout.MovedTo(c.top, true))
		default:
			c.convert(file.Inode, withRedundancyOf(c.top, file.Layout))
		}
	}
}

// raiseIfWeaker converts an inode in a spared directory, if it survives fewer failures than the top.
func (c *treeConverter) raiseIfWeaker(n meta.Inode) {
	if n.Layout.ToleratedFailures() < c.top.ToleratedFailures() {
		c.apply(n, n.Layout.MovedTo(c.top, true))
	}
}

// convert is apply for an inode that counts in the tally.
func (c *treeConverter) convert(n meta.Inode, want placement.Layout) {
	c.tally.add(n.Type, want)
	c.apply(n, want)
}

func (c *treeConverter) apply(n meta.Inode, want placement.Layout) {
	if n.Type == meta.File {
		c.files = append(c.files, n.Ino)
	}
	if n.Layout != want {
		c.setLayout(n.Ino, want)
	}
}
