package admin

import (
	"context"
	"net/http"
	"os"
)

// CallerCredentials is the user at the other end of a control socket.
type CallerCredentials struct {
	UID    uint32
	Groups []uint32 // the first one and the further ones
}

// IsOrdinary reports whether c is neither root nor the user of this process.
func (c CallerCredentials) IsOrdinary() bool { return c.UID != 0 && int(c.UID) != os.Geteuid() }

// callerGroupsContextKey is the key for the client's groups in the context of a request.
type callerGroupsContextKey struct{}

// CallerOf returns the user who has sent a request. Where sockets name no users, only the owner of the data directory
// can connect, and counts as root.
func CallerOf(ctx context.Context) CallerCredentials {
	user, _ := ctx.Value(callerUIDContextKey{}).(int)
	groups, _ := ctx.Value(callerGroupsContextKey{}).([]uint32)
	return CallerCredentials{UID: uint32(max(user, 0)), Groups: groups}
}

// IsCallerKnown reports whether the socket has named the user that CallerOf returns, and that user asks for no guest.
func IsCallerKnown(ctx context.Context) bool {
	user, named := ctx.Value(callerUIDContextKey{}).(int)
	return named && user >= 0 && ctx.Value(guestContextKey{}) == nil
}

// guestHeader marks the requests of ForGuest.
const guestHeader = "Dfs-Guest"

// guestContextKey is in the context of a request that a server sends for a guest.
type guestContextKey struct{}

// ForGuest returns a client for a server that asks for somebody without an account. It is to the control socket what
// guest.Do is to a mount.
func ForGuest(c *Client) *Client { return &Client{c.dataDir, c.rpc.WithHeader(guestHeader, "true")} }

// noteGuest records guestHeader in the context of a request. An ordinary user could hide behind it, and is ignored.
func noteGuest(r *http.Request) *http.Request {
	if r.Header.Get(guestHeader) == "" || CallerOf(r.Context()).IsOrdinary() {
		return r
	}
	return r.WithContext(context.WithValue(r.Context(), guestContextKey{}, true))
}

// WithCaller returns the context of a request that c has sent.
func WithCaller(ctx context.Context, c CallerCredentials) context.Context {
	return context.WithValue(context.WithValue(ctx, callerUIDContextKey{}, int(c.UID)), callerGroupsContextKey{},
		c.Groups)
}
