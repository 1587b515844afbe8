package promise

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Cell is one combination of the table's five columns.
type Cell struct {
	Call      Call
	Write     Write
	Directory Directory
	Observer  Observer
	Event     Event
}

func (c Cell) String() string {
	return fmt.Sprintf("%s,%s,%s,%s,%s", c.Call, c.Write, c.Directory, c.Observer, c.Event)
}

// Each cell has a write-through directory of its own. These paths are relative to it.
const (
	DataDir   = "data"        // of the cell's kind of Directory
	File      = "data/file"   // the file that is written
	Target    = "data/target" // the file that a rename replaces
	OuterLock = "lock"        // the only file that exists outside DataDir
)

// Call is the last call that the writing program makes before the event.
type Call string

const (
	Close               Call = "close"
	CloseBesideLock     Call = "close-beside-lock"
	Fsync               Call = "fsync"
	Rename              Call = "rename"
	Marker              Call = "marker"
	MarkerElsewhere     Call = "marker-elsewhere"
	MarkerInNewDir      Call = "marker-in-new-dir"
	MarkerRemoval       Call = "marker-removal"
	Unlock              Call = "unlock"
	Downgrade           Call = "downgrade"
	UnlockNeighbour     Call = "unlock-neighbour"
	UnlockOther         Call = "unlock-other"
	CloseAndUnlockOther Call = "close-and-unlock-other"
	UnlockAgain         Call = "unlock-again"
	UnlockRanges        Call = "unlock-ranges"
	TaskSuccess         Call = "task"
)

// programs has the steps that lead to each call. A step without a path concerns File, which stays open unless a step
// closes it. Locks are fcntl locks: "lock" takes the first byte, "lock-more" the third, and "unlock" releases both.
var programs = map[Call]string{
	Close:               "open; write; close",
	CloseBesideLock:     "lock data/lock; open; write; close",
	Fsync:               "open; write; fsync",
	Rename:              "open; write; rename data/target",
	Marker:              "open; write; create data/done",
	MarkerElsewhere:     "open; write; mkdir done",
	MarkerInNewDir:      "mkdir new; open; write; create new/done",
	MarkerRemoval:       "open; write; unlink data/busy",
	Unlock:              "open; lock; write; unlock",
	Downgrade:           "open; lock; write; downgrade",
	UnlockNeighbour:     "lock data/lock; open; write; unlock data/lock",
	UnlockOther:         "lock lock; open; write; unlock lock",
	CloseAndUnlockOther: "lock lock; open; write; close; unlock lock",
	UnlockAgain:         strings.Repeat("lock lock; unlock lock; ", 8) + "lock lock; open; write; unlock lock",
	UnlockRanges:        "lock lock; lock-more lock; open; write; unlock lock",
	TaskSuccess:         "open; write; close; succeed",
}

// Step is one step of the writing program.
type Step struct{ Verb, Path string }

// Steps returns the program that ends with the call.
func (c Call) Steps() (steps []Step) {
	for text := range strings.SplitSeq(programs[c], "; ") {
		verb, path, hasPath := strings.Cut(text, " ")
		if !hasPath {
			path = File
		}
		steps = append(steps, Step{verb, path})
	}
	return steps
}

// pathOf returns the path of the call's last step if that has one of the verbs, and otherwise "".
func (c Call) pathOf(verbs ...string) string {
	steps := c.Steps()
	if last := steps[len(steps)-1]; slices.Contains(verbs, last.Verb) {
		return last.Path
	}
	return ""
}

// ReleasedLock returns the file whose lock the call releases or makes shared, or "".
func (c Call) ReleasedLock() string { return c.pathOf("unlock", "downgrade") }

// MarkerPath returns the name that the call creates or removes, or "".
func (c Call) MarkerPath() string { return c.pathOf("create", "mkdir", "unlink") }

// ObservedPath returns the name that the written file has after the call.
func (c Call) ObservedPath() string {
	if c == Rename {
		return Target
	}
	return File
}

// Write is how the data gets into the file: by write or through a shared mapping, a few bytes or megabytes, and into a
// file that the program creates or over the contents of an old one.
type Write string

const (
	SmallNew    Write = "small-new"
	SmallOld    Write = "small-old"
	LargeNew    Write = "large-new"
	LargeOld    Write = "large-old"
	MapSmallOld Write = "map-small-old"
	MapLargeNew Write = "map-large-new"
)

// IsMapped reports whether the program stores its data through a shared mapping.
func (w Write) IsMapped() bool { return slices.Contains(mappedWrites, w) }

// Creates reports whether the program creates the file.
func (w Write) Creates() bool { return strings.HasSuffix(string(w), "-new") }

// Directory is the kind of DataDir.
type Directory string

const (
	WriteThrough  Directory = "write-through" // both machines have used it
	New           Directory = "new"           // the writer has created it, and no other mount has seen it
	Acquired      Directory = "acquired"      // write-through, but recently used only by the writer
	WriteBackTree Directory = "tree"          // likewise, with commit=writeback
)

// Observer is who reads the file, always on another machine than the writer's. It first looks for Call.MarkerPath.
type Observer string

const (
	OtherMount    Observer = "mount"
	NextHolder    Observer = "holder"   // first takes a shared lock on Call.ReleasedLock
	Snapshot      Observer = "snapshot" // is taken after the event
	DependentTask Observer = "dependent"
)

// Event is what happens right after the call has returned.
type Event string

const (
	Nothing   Event = "nothing"
	LostLink  Event = "lost-link"  // of the writer, until the observer has looked
	PowerCut  Event = "power-cut"  // of the writer, and of all other machines where the test can do that
	Reload    Event = "reload"     // of the writer's daemon
	NewLeader Event = "new-leader" // the leader, a third machine, is lost

	LateLostLink Event = "late-lost-link" // LostLink, but only after LateDelay
)

// LateDelay is well over the second that write-back caching and postponed unlocks put at risk.
const LateDelay = 3 * time.Second

// The values of the columns. Those of Call are the keys of programs.
var (
	writes      = []Write{SmallNew, SmallOld, LargeNew, LargeOld, MapSmallOld, MapLargeNew}
	Directories = []Directory{WriteThrough, New, Acquired, WriteBackTree}
	Observers   = []Observer{OtherMount, NextHolder, Snapshot, DependentTask}
	Events      = []Event{Nothing, LostLink, PowerCut, Reload, NewLeader, LateLostLink}
)

// Cells returns the combinations that make sense, as far as their names match a regular expression.
func Cells(pattern string) (cells []Cell) {
	wanted := regexp.MustCompile(pattern)
	for _, call := range slices.Sorted(maps.Keys(programs)) {
		for _, write := range writes {
			for _, dir := range Directories {
				for _, observer := range Observers {
					for _, event := range Events {
						cells = append(cells, Cell{call, write, dir, observer, event})
					}
				}
			}
		}
	}
	return slices.DeleteFunc(cells, func(c Cell) bool { return !c.makesSense() || !wanted.MatchString(c.String()) })
}

func (c Cell) makesSense() bool {
	isRedundant := slices.ContainsFunc(redundantCells, func(r row) bool { return r.matches(c) })
	return !isRedundant && (c.Call == TaskSuccess) == (c.Observer == DependentTask) &&
		(c.Observer != NextHolder || c.Call.ReleasedLock() != "")
}

// redundantCells would take time, and show nothing that other cells do not.
var redundantCells = []row{
	// These variants of other calls differ only in how the daemon treats its own buffers.
	{
		calls: []Call{
			CloseBesideLock, MarkerElsewhere, MarkerInNewDir, MarkerRemoval, UnlockNeighbour, UnlockAgain, UnlockRanges,
		},
		writes: mappedWrites,
	},

	// The slowest events still meet both sizes, and both old and new files.
	{writes: []Write{SmallNew, LargeOld}, events: []Event{PowerCut, Reload, NewLeader}},

	// Once the writer has lost its cache, all observers find the same.
	{observers: []Observer{Snapshot}, events: []Event{PowerCut}},
	{
		calls: []Call{
			Unlock, Downgrade, UnlockNeighbour, UnlockOther, CloseAndUnlockOther, UnlockAgain, UnlockRanges,
		},
		observers: []Observer{OtherMount},
		events:    []Event{LostLink, PowerCut, LateLostLink},
	},

	// The late event matters only for calls whose last second is at risk.
	{events: []Event{LateLostLink}, observers: []Observer{Snapshot}},
	{events: []Event{LateLostLink}, writes: append([]Write{LargeOld}, mappedWrites...)},
	{
		events: []Event{LateLostLink},
		calls: []Call{
			CloseBesideLock, Fsync, Marker, MarkerElsewhere, MarkerInNewDir, MarkerRemoval, Downgrade, UnlockOther,
			CloseAndUnlockOther, UnlockAgain,
		},
	},
}

// NeedsRealMount reports whether the cell needs the kernel's page cache, or a daemon that inherits a mount.
func (c Cell) NeedsRealMount() bool { return c.Write.IsMapped() || c.Event == Reload }
