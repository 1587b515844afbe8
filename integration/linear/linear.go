// Package linear checks that programs on several mounts see one linearizable file system. Each program makes random
// operations on three shared objects, and records the time and the answer of each operation (RunIfChild). Check
// searches for an order of all operations that explains every answer. In this order, each operation takes effect at a
// moment between its call and its return.
//
// The objects are checked separately, which keeps the search short:
//
//	names    a directory with three names: exclusive creates, unlinks, renames of one over another, stats, listings
//	log      a file that is appended to, read, and asked for its size
//	counter  a number in a file that is read, increased and written back under a lock
//
// Programs on one mount see each other's writes before other mounts do, and may see a name that is being changed a
// moment longer. So on each mount, only one program at a time changes an object, and no other reads it meanwhile.
// Programs on different mounts are not coordinated.
package linear

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// Verbs of operations.
const (
	Create = "create"
	Unlink = "unlink"
	Rename = "rename"
	Stat   = "stat"
	List   = "list" // the answer of a listing for one name
	Append = "append"
	Read   = "read"
	Size   = "size"
	Add    = "add"
)

// Names are the names in the directory.
var Names = []string{"a", "b", "c"}

// Op is one operation with its answer.
type Op struct {
	ID           int // unique within the program, from 1
	Verb         string
	Name, To     string // from Names; To is the target of a rename
	Text         string // the appended text, or the text that was read
	Call, Return int64  // monotonic time of the machine; Return is 0 if the outcome is unknown

	Existed bool   // the name existed; for a create: it did not exist
	Ino     uint64 // inode number of the file
	N       int64  // the size, or the new value of the counter
}

func (o Op) hasKnownOutcome() bool { return o.Return != 0 }

// object returns the object of the operation.
func (o Op) object() string {
	switch o.Verb {
	case Append, Read, Size:
		return "log"
	case Add:
		return "counter"
	}
	return "names"
}

// dirState is the state of the three names. 0 means that there is no such name. A positive number is an inode, and a
// negative one stands for the unknown inode of a create with unknown outcome.
type dirState [3]int64

// step reports whether o can have this answer in state s, and returns the next state.
func (s dirState) step(o Op) (bool, dirState) {
	i := slices.Index(Names, o.Name)
	exists := s[i] != 0
	before := s

	switch o.Verb {
	case Create:
		if !exists {
			s[i] = int64(o.Ino)
			if !o.hasKnownOutcome() {
				s[i] = -int64(o.ID)
			}
		}
		return !o.hasKnownOutcome() || o.Existed != exists, s
	case Unlink:
		s[i] = 0
	case Rename:
		to := slices.Index(Names, o.To)
		if exists {
			s[i] = 0
			s[to] = before[i]
		}
	case List:
		return exists == o.Existed, s
	case Stat:
		if exists && o.Existed && s[i] < 0 && !slices.Contains(s[:], int64(o.Ino)) {
			s[i] = int64(o.Ino) // this stat reveals the inode
		}
		return s[i] == int64(o.Ino), s
	}
	return !o.hasKnownOutcome() || o.Existed == exists, s
}

// stepLog is the same for the log.
func stepLog(s string, o Op) (bool, string) {
	switch o.Verb {
	case Append:
		return true, s + o.Text
	case Size:
		return o.N == int64(len(s)), s
	}
	return o.Text == s, s
}

// stepCounter is the same for the counter.
func stepCounter(s int64, o Op) (bool, int64) { return !o.hasKnownOutcome() || o.N == s+1, s + 1 }

var models = map[string]porcupine.Model{
	"names":   newModel(dirState{}, dirState.step),
	"log":     newModel("", stepLog),
	"counter": newModel(int64(0), stepCounter),
}

// newModel returns a porcupine.Model with states of type S.
func newModel[S comparable](init S, step func(S, Op) (bool, S)) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return init },
		Step: func(s, in, _ any) (bool, any) { return step(s.(S), in.(Op)) },
	}
}

// Check returns nil if one order explains the operations of all programs. programs has one list for each. For each
// object the search takes at most the given time, and a search that did not finish is an error.
func Check(timeout time.Duration, programs ...[]Op) error {
	opsByObject := map[string][]porcupine.Operation{}
	for i, ops := range programs {
		for _, o := range ops {
			o.ID = o.ID*len(programs) + i // unique among all programs
			returned := int64(math.MaxInt64)
			if o.hasKnownOutcome() {
				returned = o.Return
			}
			opsByObject[o.object()] = append(opsByObject[o.object()],
				porcupine.Operation{ClientId: i, Input: o, Call: o.Call, Return: returned})
		}
	}

	var errs []error
	for object, ops := range opsByObject {
		if r := porcupine.CheckOperationsTimeout(models[object], ops, timeout); r != porcupine.Ok {
			_, info := porcupine.CheckOperationsVerbose(models[object], ops, timeout)
			errs = append(errs, fmt.Errorf("%s: no order explains all answers (%s)\n%s", object, r,
				describeFailure(ops, info)))
		}
	}
	return errors.Join(errs...)
}

// contextOps is the number of operations that describeFailure prints on each side of the place where the search ended.
const contextOps = 12

// describeFailure describes the longest order that was found: its last operations, the first operations that do not fit
// into it, and the other operations that were in progress.
func describeFailure(ops []porcupine.Operation, info porcupine.LinearizationInfo) string {
	var longest []porcupine.Operation
	for _, order := range slices.Concat(info.PartialLinearizationsOperations()...) {
		if len(order) > len(longest) {
			longest = order
		}
	}

	placed := map[int]bool{}
	for _, o := range longest {
		placed[o.Input.(Op).ID] = true
	}
	rest := slices.DeleteFunc(slices.Clone(ops), func(o porcupine.Operation) bool { return placed[o.Input.(Op).ID] })
	slices.SortFunc(rest, func(a, b porcupine.Operation) int { return cmp.Compare(a.Return, b.Return) })

	var b strings.Builder
	fmt.Fprintf(&b, "%d of %d operations have a place, these last:\n", len(longest), len(ops))
	for _, o := range longest[max(0, len(longest)-contextOps):] {
		fmt.Fprintf(&b, "\tprogram %d: %+v\n", o.ClientId, o.Input)
	}

	b.WriteString("these have none:\n")
	shownCount := min(len(rest), contextOps)
	for _, o := range rest[:shownCount] {
		fmt.Fprintf(&b, "\tprogram %d: %+v\n", o.ClientId, o.Input)
	}

	b.WriteString("and these were under way:\n")
	for _, o := range rest[shownCount:] {
		if o.Call < rest[0].Return {
			fmt.Fprintf(&b, "\tprogram %d: %+v\n", o.ClientId, o.Input)
		}
	}
	return b.String()
}
