package wire

import (
	"context"
	"errors"
	"os"

	"dfs/net/fault"
)

// ErrorReply sends an error to the peer that asked. Kind, operation and detail arrive; causes arrive as text.
type ErrorReply struct {
	For Kind // kind of the request
	Err error
}

const (
	errorOpMax     = 256  // bytes
	errorDetailMax = 2048 // bytes
)

// Kind returns the kind of the request.
func (e *ErrorReply) Kind() Kind { return e.For }

// Append encodes kind, operation and detail, the last two cut to their limits.
func (e *ErrorReply) Append(b []byte) []byte {
	kind, op, detail := errorParts(e.Err)
	b = AppendUint(b, uint64(kind))
	b = AppendString(b, op[:min(len(op), errorOpMax)])
	return AppendString(b, detail[:min(len(detail), errorDetailMax)])
}

// Decode stores a *fault.Error in Err. It keeps the number of a kind that only newer versions know.
func (e *ErrorReply) Decode(b []byte) error {
	r := NewReader(b)
	kind := r.Uint()
	op := r.String(errorOpMax)
	detail := r.String(errorDetailMax)
	if err := r.Done(); err != nil {
		return err
	}
	if kind > 255 {
		kind = uint64(fault.Other)
	}
	e.Err = &fault.Error{Op: op, Kind: fault.Kind(kind), Detail: detail}
	return nil
}

// FaultOf returns the fault kind of err. Errors of contexts and deadlines become fault.Timeout and fault.Canceled.
func FaultOf(err error) fault.Kind {
	switch {
	case fault.KindOf(err) != fault.Other:
		return fault.KindOf(err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return fault.Timeout
	case errors.Is(err, context.Canceled):
		return fault.Canceled
	}
	return fault.Other
}

func errorParts(err error) (kind fault.Kind, op, detail string) {
	var e *fault.Error
	if !errors.As(err, &e) {
		return FaultOf(err), "remote", err.Error()
	}
	detail = e.Detail
	if e.Err != nil {
		if detail != "" {
			detail += ": "
		}
		detail += e.Err.Error()
	}
	return e.Kind, e.Op, detail
}
