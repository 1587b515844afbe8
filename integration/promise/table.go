// Package promise has the manual's promises about written data, as a table. In each cell a program writes a file and
// makes one call. Something may happen right after that call, and then an observer on another machine reads the file.
//
// The outcomes come from docs/files.md and docs/backup.md, never from the code, so change the manual first. Two tests
// run the cells: integration/home on a fake clock, where no background flush can hide a missing one, and
// integration/handover on real mounts, for the cells that need a kernel or a reload.
package promise

import "slices"

// Outcome is what the manual promises the observer.
type Outcome string

const (
	Sees      Outcome = "sees it"
	MayMiss   Outcome = "may miss it"   // but sees nothing other than old and new data
	GetsError Outcome = "gets an error" // a warning names the writer's machine; otherwise like MayMiss
)

// Groups of values that the manual treats alike.
var (
	mappedWrites = []Write{MapSmallOld, MapLargeNew}
	writeBack    = []Directory{New, WriteBackTree}
	writerIsLost = []Event{LostLink, PowerCut}
)

// table gives each cell the outcome of the first row that matches it. An omitted column matches all values.
var table = []row{
	// Consistency: the flush before a name change skips memory maps.
	{calls: []Call{Rename, Marker}, writes: mappedWrites, outcome: MayMiss},

	// Locks: memory maps of files other than the locked one need msync.
	{calls: []Call{UnlockOther}, writes: mappedWrites, outcome: MayMiss},

	// What is safe when: fsync makes a change visible and durable in every directory.
	{calls: []Call{Fsync}, outcome: Sees},

	// Write-back caching: a close waits while a local program holds an exclusive lock in the directory.
	{calls: []Call{CloseBesideLock}, outcome: Sees},

	// Locks: an unlock waits for the files that were written under the lock, even with write-back caching.
	{calls: []Call{UnlockOther, CloseAndUnlockOther, UnlockAgain}, outcome: Sees},

	// Locks: a lock in an existing directory of a write-back tree postpones only mapped pages.
	{
		calls:   []Call{Unlock, Downgrade, UnlockNeighbour},
		writes:  []Write{SmallNew, SmallOld, LargeNew, LargeOld},
		dirs:    []Directory{WriteBackTree},
		outcome: Sees,
	},

	// Write-back for a whole tree: a task succeeds only once the other peers have its files.
	{calls: []Call{TaskSuccess}, dirs: []Directory{WriteBackTree}, outcome: Sees},

	// Snapshots: if a machine does not respond, its newest changes may be missing, and the command warns.
	{dirs: writeBack, observers: []Observer{Snapshot}, events: []Event{LostLink}, outcome: GetsError},

	// Write-back caching: a lost writer takes its last second along, and the flush that a name change has postponed.
	{dirs: writeBack, events: writerIsLost, outcome: MayMiss},
	{calls: []Call{MarkerInNewDir}, events: writerIsLost, outcome: MayMiss},
	{calls: []Call{MarkerRemoval}, dirs: []Directory{Acquired}, events: writerIsLost, outcome: MayMiss},

	// Locks: with several ranges, or write-back caching of the locked file, the flush may wait for the next holder.
	{calls: []Call{UnlockRanges}, events: writerIsLost, outcome: MayMiss},
	{calls: []Call{UnlockRanges}, observers: []Observer{OtherMount, Snapshot}, outcome: MayMiss},
	{
		calls:     []Call{Unlock, Downgrade, UnlockNeighbour},
		dirs:      writeBack,
		observers: []Observer{OtherMount, Snapshot},
		outcome:   MayMiss,
	},

	// Consistency, Locks and Snapshots: in all other cases, every later operation sees the result. Write-back caching
	// and postponed unlocks risk only the last second, so that includes LateLostLink.
	{outcome: Sees},
}

type row struct {
	calls     []Call
	writes    []Write
	dirs      []Directory
	observers []Observer
	events    []Event
	outcome   Outcome
}

func (r row) matches(c Cell) bool {
	return allows(r.calls, c.Call) && allows(r.writes, c.Write) && allows(r.dirs, c.Directory) &&
		allows(r.observers, c.Observer) && allows(r.events, c.Event)
}

func allows[T comparable](column []T, value T) bool {
	return column == nil || slices.Contains(column, value)
}

// Outcome looks the cell up in the table.
func (c Cell) Outcome() Outcome {
	return table[slices.IndexFunc(table, func(r row) bool { return r.matches(c) })].outcome
}
