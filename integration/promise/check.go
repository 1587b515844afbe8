package promise

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	smallBytes = 23
	largeBytes = 2<<20 - 1000 // less than the 4 MiB that start a flush by themselves
)

// No byte is the same in two of these, or zero.
var (
	oldData    = bytes.Repeat([]byte("abcdefghijklmnopqrstuvw"), 1000)
	newData    = bytes.Repeat([]byte("ABCDEFGHIJKLMNOPQRSTUVW"), largeBytes/smallBytes+1)[:largeBytes]
	targetData = []byte("0123456789")
)

// Data returns the bytes that the program writes at offset 0.
func (w Write) Data() []byte {
	if strings.Contains(string(w), "small") {
		return newData[:smallBytes]
	}
	return newData
}

// OldFiles returns the files that DataDir has before the program starts. They must be durable by then.
func (c Cell) OldFiles() map[string][]byte {
	files := map[string][]byte{}
	for _, step := range c.Call.Steps() {
		switch {
		case step.Path == File && !c.Write.Creates():
			files[File] = oldData[:min(len(oldData), len(c.Write.Data()))]
		case step.Verb == "rename":
			files[step.Path] = targetData
		case step.Verb == "unlink", step.Verb == "lock" && step.Path != File && step.Path != OuterLock:
			files[step.Path] = nil
		}
	}
	return files
}

// Observation is what the observer has found.
type Observation struct {
	Exists    bool   // of Call.ObservedPath
	Data      []byte // its contents
	HasMarker bool   // Call.MarkerPath exists
	Warned    bool   // the snapshot has reported the writer's machine as missed
}

func (c Cell) isComplete(o Observation) bool { return bytes.Equal(o.Data, c.Write.Data()) }

// Check returns an error if an observation breaks the cell's promise.
func (c Cell) Check(o Observation) error {
	if err := c.check(o); err != nil {
		return fmt.Errorf("want %q, but %w", c.Outcome(), err)
	}
	return nil
}

// CheckEnd checks an observation from after the event has ended, and the program has closed its files without an error.
// Even data that the observer has missed must be there by then, except after a power cut.
func (c Cell) CheckEnd(o Observation) error {
	if !c.isComplete(o) {
		return fmt.Errorf("after the program's end, %w", c.describe(o))
	}
	return nil
}

// MayLoseLocks reports whether the program may get errors after the event, because the observer has taken its lock.
func (c Cell) MayLoseLocks() bool { return c.Event == LostLink && c.Observer == NextHolder }

func (c Cell) check(o Observation) error {
	switch outcome := c.Outcome(); {
	case o.Warned && !slices.Contains(writerIsLost, c.Event):
		return errors.New("the snapshot has missed the writer, which is connected")
	case outcome == GetsError && !o.Warned:
		return errors.New("the snapshot has given no warning")
	case outcome != Sees:
		return c.checkIncomplete(o)
	case !c.isComplete(o):
		return c.describe(o)
	case c.Call.MarkerPath() != "" && o.HasMarker == (c.Call == MarkerRemoval):
		return errors.New("the name change is missing")
	}
	return nil
}

// checkIncomplete checks an observation that may lack the write.
func (c Cell) checkIncomplete(o Observation) error {
	old, existed := c.OldFiles()[File]
	written := c.Write.Data()

	switch {
	case c.Call == Rename && bytes.Equal(o.Data, targetData) && c.mayLoseNames():
		return nil
	case c.Call == Rename && !c.Write.IsMapped() && !c.isComplete(o): // replacing a file is atomic
		return c.describe(o)
	case !o.Exists && (existed || c.Call == Rename || !c.mayLoseNames()):
		return c.describe(o)
	case len(o.Data) < len(old) || len(o.Data) > len(written):
		return c.describe(o)
	}

	for i, got := range o.Data {
		var before byte
		if i < len(old) {
			before = old[i]
		}
		if got != before && got != written[i] {
			return fmt.Errorf("byte %d is %q, which is neither old nor new", i, got)
		}
	}
	return nil
}

// mayLoseNames reports whether the observer may miss a name that the program has created in DataDir.
func (c Cell) mayLoseNames() bool {
	return row{dirs: writeBack, events: writerIsLost}.matches(c)
}

func (c Cell) describe(o Observation) error {
	if !o.Exists {
		return errors.New("the file is missing")
	}
	return fmt.Errorf("the file has %d of %d bytes, beginning with %.10q", len(o.Data), len(c.Write.Data()), o.Data)
}
