// Package wire defines the messages between peers: frames with a kind and a limit for each kind, and a small codec
// for their fields that works without reflection.
package wire

import (
	"fmt"

	"dfs/net/bufpool"
)

// Kind is the type of a message. Each range belongs to the package that serves it; numbers are never reused.
type Kind uint16

const (
	KindLink   Kind = 0x000 // net/peer itself: hello, ping, error
	KindJoin   Kind = 0x010 // cluster/identity: admission
	KindRaft   Kind = 0x020 // cluster/raft: consensus messages, proposals, snapshots
	KindLease  Kind = 0x030 // cluster/lease: reports, grants, releases
	KindBlock  Kind = 0x040 // blockstore/remote
	KindRecall Kind = 0x050 // fs/drive/message: recall of a delegation
	KindAdmin  Kind = 0x060 // requests between peers about members and stores, or on behalf of an admin
	KindPlane  Kind = 0x100 // sched

	KindPlaneBulk Kind = 0x200 // sched: a request with a large answer; a single kind
)

// Message is one request, reply or notice. A message with a large payload also implements BulkMessage.
type Message interface {
	Kind() Kind
	// Append appends the encoded fields to b, without the payload.
	Append(b []byte) []byte
	// Decode reads the output of Append and may keep slices of b. It must check everything, because b comes from a
	// peer.
	Decode(b []byte) error
}

// BulkMessage is a message with a payload, which is sent after the fields without being copied into the frame. The
// receiver gets the payload in one slice, which it owns.
type BulkMessage interface {
	Message
	Payload() [][]byte
	SetPayload(p []byte) error
}

func (k Kind) String() string { return fmt.Sprintf("%#03x", uint16(k)) }

// PayloadCopier is a BulkMessage whose receiver copies the payload. It gets the body before SetPayload, and calls
// UndecodedMessage.Reuse when it no longer needs the payload.
type PayloadCopier interface {
	BulkMessage
	Received(UndecodedMessage)
}

// BufferReclaimingReply is a BulkMessage reply that wants the memory of its payload back. A transport may call Sent,
// once, when it no longer reads the payload.
type BufferReclaimingReply interface {
	BulkMessage
	Sent()
}

// UndecodedMessage is a received message that is not yet decoded. The receiver owns Fields and Payload.
type UndecodedMessage struct {
	Fields  []byte
	Payload []byte // empty unless the message is a BulkMessage

	reusable bool // Payload's memory can be reused
}

// Reuse lets later payloads use this one's memory. Call it only when nothing refers to the payload any more.
func (u *UndecodedMessage) Reuse() {
	if u.reusable {
		bufpool.Put(u.Payload)
		u.Payload = nil
		u.reusable = false
	}
}

// DecodeInto decodes the body into m, payload included.
func (u UndecodedMessage) DecodeInto(m Message) error {
	if err := m.Decode(u.Fields); err != nil {
		return err
	}
	if c, ok := m.(PayloadCopier); ok {
		c.Received(u)
	}
	if bulk, ok := m.(BulkMessage); ok {
		return bulk.SetPayload(u.Payload)
	}
	return nil
}
