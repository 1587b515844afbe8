// Package fault defines the ways an operation of dfs can fail.
//
// An error that crosses a package border or the network carries an operation, a kind and a cause. Callers test the
// kind with errors.Is, never the text:
//
//	if errors.Is(err, fault.NotExist) { ... }
//
// Kinds are few and append-only, because peers of different versions exchange their numbers. Only the mount fronts
// and the commands turn a kind into an errno or an exit code, each in one tested table.
package fault

import (
	"context"
	"errors"
	"fmt"
)

// Kind is the reason of a failure, independent of its place. It implements error, so that it can be a target of
// errors.Is. The numbers are sent: append only.
type Kind uint8

const (
	Other        Kind = iota // no kind that a caller can act on
	Invalid                  // the request is wrong: bad argument, bad encoding
	NotExist                 // no such file, extent, peer, token
	Exist                    // it exists already
	NotDir                   // a directory was needed
	IsDir                    // a directory is not allowed here
	NotEmpty                 // the directory has entries
	NameTooLong              // more than 255 bytes in a name, 4095 in a symlink target
	TooBig                   // larger than the largest file, frame or value
	NoSpace                  // no peer can take the bytes
	Permission               // the caller lacks the right
	ReadOnly                 // this mount or store takes no writes now
	Corrupt                  // bytes do not match their sum or their identity
	Unreachable              // the peer does not answer
	Timeout                  // the deadline passed; the outcome is unknown
	Conflict                 // the state changed meanwhile: read again and retry
	Stale                    // the object is gone or has been replaced
	Busy                     // in use
	Unsupported              // this build, kernel or layout cannot do it
	Canceled                 // the caller gave up
	CutOff                   // this peer cannot reach a quorum and must not answer
	Closed                   // the component has been stopped
	NotLeader                // only the leader can do this; retry there
	Quota                    // beyond a limit of a user or directory
	TooManyLinks             // the link count is at its limit
	Cross                    // the two names live in different file systems
	Loop                     // a directory would become its own ancestor
	Refused                  // authenticated and understood, but denied
	Damaged                  // no valid replica is left; overwriting repairs it
	Ended                    // the caller's session has ended: nothing was changed, nor will be
	Locked                   // another owner holds a lock
	Deadlock                 // waiting for this lock would never end
	TooManyLocks             // on the file, or of the mount
	Delegated                // only one mount may change it now: recall the delegation and retry
	kindCount                // number of kinds
)

var kindText = [kindCount]string{
	"failed", "invalid", "does not exist", "exists", "not a directory", "is a directory", "not empty",
	"name too long", "too big", "no space", "permission denied", "read-only", "corrupt", "unreachable",
	"timed out", "conflict", "stale", "busy", "unsupported", "canceled", "cut off from the cluster", "closed",
	"not the leader", "over quota", "too many links", "crosses file systems", "loop", "refused", "damaged",
	"the session has ended", "locked by another", "deadlock", "too many locks",
	"delegated to another mount",
}

// Error implements error, which lets errors.Is take a Kind.
func (k Kind) Error() string { return k.String() }

func (k Kind) String() string {
	if k < kindCount {
		return kindText[k]
	}
	return fmt.Sprintf("fault kind %d", uint8(k))
}

// Error is one failure: its operation, kind, subject and cause.
type Error struct {
	Op     string // package or subject, then verb: "segment put", "meta rename"
	Kind   Kind
	Detail string // what the operation was applied to, for people; may be empty
	Err    error  // the cause; may be nil
}

func (e *Error) Error() string {
	s := e.Op
	if e.Detail != "" {
		s += ": " + e.Detail
	}
	if e.Err == nil {
		return s + ": " + e.Kind.String()
	}
	if e.Kind != KindOf(e.Err) {
		s += ": " + e.Kind.String()
	}
	return s + ": " + e.Err.Error()
}

// Is reports whether target is this error's kind, so that errors.Is(err, fault.NotExist) works.
func (e *Error) Is(target error) bool {
	k, ok := target.(Kind)
	return ok && k == e.Kind
}

func (e *Error) Unwrap() error { return e.Err }

// New returns an error of kind k with a detail formatted from format and args.
func New(op string, k Kind, format string, args ...any) error {
	return &Error{Op: op, Kind: k, Detail: fmt.Sprintf(format, args...)}
}

// WrapKind returns an error of kind k caused by err. WrapKind of nil is nil.
func WrapKind(op string, k Kind, err error) error {
	if err == nil {
		return nil
	}
	return &Error{Op: op, Kind: k, Err: err}
}

// Wrap returns err with op put before it and keeps its kind. Wrap of nil is nil.
func Wrap(op string, err error) error {
	if err == nil {
		return nil
	}
	return &Error{Op: op, Kind: KindOf(err), Err: err}
}

// KindOfContext returns the kind of error for a context that has ended: Timeout or Canceled.
func KindOfContext(ctx context.Context) Kind {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return Timeout
	}
	return Canceled
}

// KindOf returns the kind of the outermost *Error in err's chain, or else the Kind in the chain, or else Other.
func KindOf(err error) Kind {
	var e *Error
	if errors.As(err, &e) {
		return e.Kind
	}
	var k Kind
	if errors.As(err, &k) {
		return k
	}
	return Other
}
