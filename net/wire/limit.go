package wire

import "dfs/net/fault"

// MessageSizeLimit is the maximum size of a message, in bytes.
type MessageSizeLimit struct{ Fields, Payload int }

// SizeLimitByKind returns the limit of each kind. The zero MessageSizeLimit allows only empty messages.
type SizeLimitByKind func(Kind) MessageSizeLimit

// DefaultLimits returns the limits that every peer keeps when it sends and when it receives.
func DefaultLimits(k Kind) MessageSizeLimit {
	switch {
	case k < KindJoin:
		return MessageSizeLimit{Fields: 64 << 10}
	case k < KindRaft:
		return MessageSizeLimit{Fields: 1 << 20} // the reply to a join lists all members
	case k < KindLease:
		return MessageSizeLimit{Fields: 2 << 20, Payload: 2 << 20}
	case k < KindBlock:
		return MessageSizeLimit{Fields: 64 << 10}
	case k < KindRecall:
		// 8192 extents of one block, or one of 4 MiB with its sums
		return MessageSizeLimit{Fields: 1 << 20, Payload: 4<<20 + 64<<10}
	case k < KindAdmin:
		return MessageSizeLimit{Fields: 64 << 10}
	case k < KindPlane:
		return MessageSizeLimit{Fields: 1 << 20}
	case k < KindPlaneBulk:
		return MessageSizeLimit{Fields: 1 << 20, Payload: 1 << 20}
	case k == KindPlaneBulk:
		return MessageSizeLimit{Fields: 64 << 10, Payload: 2<<20 + 64<<10}
	}
	return MessageSizeLimit{}
}

// errorLimit is the limit of a frame that carries an error, whatever its kind.
var errorLimit = MessageSizeLimit{Fields: 4 << 10}

// For returns the limit of a frame of type t and kind k.
func (l SizeLimitByKind) For(t FrameType, k Kind) MessageSizeLimit {
	if t == Failure {
		return errorLimit
	}
	return l(k)
}

func (l MessageSizeLimit) check(h Header) error {
	if h.Fields > l.Fields || h.Payload > l.Payload {
		return fault.New("frame", fault.TooBig, "%v of kind %v: %d+%d bytes, at most %d+%d",
			h.Type, h.Kind, h.Fields, h.Payload, l.Fields, l.Payload)
	}
	return nil
}
