package state

import (
	"errors"
	"fmt"

	"dfs/cluster/raft"
	"dfs/net/fault"
	"dfs/net/wire"
)

// During an update of a cluster, the log may contain a proposal that only the later version of dfs knows. Updated
// replicas apply that proposal. If an older replica just answered with an error and continued, its state would silently
// differ from theirs. So the older replica stops at that proposal, and continues once it is updated. To avoid such
// stops, a later version makes new kinds of proposals only when all members know them: see package level.

// newerFormatError is the error for data that only a later version writes.
type newerFormatError struct{ what string }

func (e *newerFormatError) Error() string {
	return e.what + " is unknown: this machine runs an older dfs than others; update it"
}

func (*newerFormatError) Unwrap() error { return fault.Unsupported }

// NewerVersionError returns the error for a part of a proposal that only a later version of the program can have
// written. It does not become the proposal's result, but stops the replica.
func NewerVersionError(format string, args ...any) error {
	return fault.Advise(&newerFormatError{fmt.Sprintf(format, args...)},
		"install the dfs that the others run, then dfsd up")
}

// CheckNoNewerFields ends the decoding of an op. It returns the error of d, if any. If bytes are left over, it returns
// an error from NewerVersionError, because such bytes are a field that a later version has appended.
func CheckNoNewerFields(d *wire.Reader) error {
	if d.Err() == nil && d.Len() > 0 {
		return NewerVersionError("a field of an op")
	}
	return d.Err()
}

// IsKnown takes the error from decoding a proposal, and reports whether this version of dfs knows the proposal. It is
// false only for an error from NewerVersionError.
func IsKnown(err error) bool {
	var n *newerFormatError
	return !errors.As(err, &n)
}

// UnknownOpDetector is a SubStateMachine that can recognize proposals of a later version of dfs; Knows is false for
// those. body is the part after the tag.
type UnknownOpDetector interface{ Knows(body []byte) bool }

var _ raft.UnknownOpDetector = (*Machine)(nil)

// Knows implements raft.UnknownOpDetector.
func (m *Machine) Knows(body []byte) bool {
	if len(body) == 0 {
		return true // every version refuses an empty body
	}
	if body[0] == TagFacts {
		_, err := decodeFact(wire.NewReader(body[1:]))
		return IsKnown(err)
	}
	part, ok := m.parts[body[0]]
	if k, canRecognize := part.(UnknownOpDetector); canRecognize {
		return k.Knows(body[1:])
	}
	return ok
}
