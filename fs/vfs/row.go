package vfs

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"dfs/fs/meta"
)

const (
	// files that are read one after the other are in a row if they are no further apart in some order
	rowGapMax        = 16
	prefetchFilesMax = 32 // this number of files after the last one may be fetched
)

// siblingPredictor follows the reads of one directory's files, and predicts the next ones. Files are numbered by their
// inodes.
type siblingPredictor struct {
	dir      meta.Ino
	inUse    bool     // a read works with the fields below; guarded by siblingPrefetcher.mu
	lastRead meta.Ino // the file that was read last
	reads    int

	inos         []meta.Ino // ascending; nil until listDir has run
	statuses     []siblingStatus
	orders       [4]fileOrder
	currentOrder int // which of them the reader seems to follow
}

type siblingStatus uint8

const (
	siblingUntouched  siblingStatus = iota
	siblingConsidered               // it was fetched ahead, or need not be
	siblingRead                     // a program has read it
)

// fileOrder has the numbers of a row's files in one order, and the position of each file in that list.
type fileOrder struct{ files, positions []int32 }

// fileSortKeys has the keys by which programs sort a file.
type fileSortKeys struct {
	ino                meta.Ino
	cursor             meta.DirCursor
	name, collatedName string
}

// collationRune approximates the locales, which sort without regard to case and punctuation.
func collationRune(c rune) rune {
	if unicode.IsLetter(c) || unicode.IsDigit(c) {
		return unicode.ToLower(c)
	}
	return -1
}

// listDir reads the directory.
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

// predictNext records that ino was read after the file previous, which is 0 for the first one. It returns the files
// that will probably follow.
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

// chooseOrder finds the order in which one file follows another most closely, and reports whether they are in a row.
func (p *siblingPredictor) chooseOrder(from, to int) bool {
	// huge if backwards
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
