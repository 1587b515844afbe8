package admin

import (
	"context"
	"os"
)

// Caller is the user at the other end of a control socket.
type Caller struct {
	UID    uint32
	Groups []uint32 // the first one and the further ones
}

// IsOrdinary reports whether c is neither root nor the user of this process.
func (c Caller) IsOrdinary() bool { return c.UID != 0 && int(c.UID) != os.Geteuid() }

// groupsKey is the key for the client's groups in the context of a request.
type groupsKey struct{}

// CallerOf returns the user who has sent a request. Where sockets name no users, only the owner of the data directory
// can connect, and counts as root.
func CallerOf(ctx context.Context) Caller {
	user, _ := ctx.Value(userKey{}).(int)
	groups, _ := ctx.Value(groupsKey{}).([]uint32)
	return Caller{UID: uint32(max(user, 0)), Groups: groups}
}

// WithCaller returns the context of a request that c has sent.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(context.WithValue(ctx, userKey{}, int(c.UID)), groupsKey{}, c.Groups)
}
