package vfs

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"dfs/fs/meta"
)

const (
	// Two files are read in a row if the second follows the first by at most rowGapMax places in some order.
	rowGapMax        = 16
	prefetchFilesMax = 32 // files after the one just read that may be fetched
)

// siblingPredictor follows the reads of one directory's files, and predicts the next ones. It refers to a file by its
// index in inos.
type siblingPredictor struct {
	dir      meta.Ino
	inUse    bool     // a read works with the fields below; guarded by siblingPrefetcher.mu
	lastRead meta.Ino // the file that was read last
	reads    int      // number of files read so far

	inos         []meta.Ino      // ascending; nil until listDir has run
	statuses     []siblingStatus // by index
	orders       [4]fileOrder    // the orders in which common programs read; see listDir
	currentOrder int             // which of them the reader seems to follow
}

// siblingStatus says what has happened to one file of a directory.
type siblingStatus uint8

const (
	siblingUntouched  siblingStatus = iota
	siblingConsidered               // it was fetched ahead, or need not be
	siblingRead                     // a program has read it
)

// fileOrder is one order of a directory's files. files has their indexes in that order, and positions is its inverse.
type fileOrder struct{ files, positions []int32 }

// fileSortKeys has the keys by which programs sort a file.
type fileSortKeys struct {
	ino                meta.Ino
	cursor             meta.DirCursor
	name, collatedName string
}

// collationRune maps c as for the sorting of a locale, which ignores case and punctuation. -1 drops the rune.
func collationRune(c rune) rune {
	if unicode.IsLetter(c) || unicode.IsDigit(c) {
		return unicode.ToLower(c)
	}
	return -1
}

// listDir lists the regular files of the directory, and sorts them in each of the orders.
func (p *siblingPredictor) listDir(v meta.View) error {
	const page = 256
	var files []fileSortKeys
	for after, more := meta.DirCursor(0), true; more; {
		entries, err := v.ListBare(p.dir, after, page)
		if err != nil {
			return err
		}
		for _, e := range entries {
			after = e.Cursor
			if e.Inode.Type == meta.File {
				files = append(files, fileSortKeys{e.Inode.Ino, e.Cursor, e.Name, strings.Map(collationRune, e.Name)})
			}
		}
		more = len(entries) == page
	}
	slices.SortFunc(files, func(a, b fileSortKeys) int { return cmp.Compare(a.ino, b.ino) })
	p.inos = make([]meta.Ino, len(files))
	p.statuses = make([]siblingStatus, len(files))
	for i := range files {
		p.inos[i] = files[i].ino
	}

	p.orders = [...]fileOrder{
		orderBy(len(files), func(i int32) meta.DirCursor { return files[i].cursor }), // tar, find, grep -r
		orderBy(len(files), func(i int32) meta.Ino { return files[i].ino }),          // cp -r
		orderBy(len(files), func(i int32) string { return files[i].name }),           // rsync, git
		orderBy(len(files), func(i int32) string { return files[i].collatedName }),   // cat *
	}
	return nil
}

// orderBy returns the order of n files by key.
func orderBy[K cmp.Ordered](n int, key func(file int32) K) fileOrder {
	o := fileOrder{make([]int32, n), make([]int32, n)}
	for i := range o.files {
		o.files[i] = int32(i)
	}
	slices.SortFunc(o.files, func(a, b int32) int { return cmp.Compare(key(a), key(b)) })
	for place, file := range o.files {
		o.positions[file] = int32(place)
	}
	return o
}

// predictNext records that ino was read after the file previous, which is 0 for the first one. It returns the indexes
// of the files that will probably follow, or nil if the two reads are not in a row.
func (p *siblingPredictor) predictNext(previous, ino meta.Ino) []int32 {
	to, listed := slices.BinarySearch(p.inos, ino)
	if !listed { // the directory has changed
		p.inos = nil
		p.reads = 0
		return nil
	}

	if p.statuses[to] == siblingRead { // the directory is read once more
		clear(p.statuses)
	}
	p.statuses[to] = siblingRead
	if from, listed := slices.BinarySearch(p.inos, previous); listed {
		p.statuses[from] = siblingRead
		if !p.chooseOrder(from, to) {
			return nil
		}
	}

	o := p.orders[p.currentOrder]
	rest := o.files[o.positions[to]+1:]
	return rest[:min(len(rest), prefetchFilesMax)]
}

// chooseOrder reports whether the files with the indexes from and to are in a row. If so, it switches to the order in
// which they are closest.
func (p *siblingPredictor) chooseOrder(from, to int) bool {
	// A step backwards wraps around, and so gives a huge gap.
	gap := func(k int) uint32 { return uint32(p.orders[k].positions[to] - p.orders[k].positions[from]) }
	best := p.currentOrder
	for k := range p.orders {
		if gap(k) < gap(best) {
			best = k
		}
	}
	if gap(best) > rowGapMax {
		return false
	}
	p.currentOrder = best
	return true
}
