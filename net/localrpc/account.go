package localrpc

import (
	"cmp"
	"context"
	"net"
	"os/user"
)

// clientSIDContextKey is the key for the client's SID in the context of a request.
type clientSIDContextKey struct{}

// WithAccount is a part of a server's ConnContext. On Windows, whose users have no numbers, it records the client's
// account for the audit. The account gives no rights: the pipe's access list decides who may ask.
func WithAccount(ctx context.Context, c net.Conn) context.Context {
	if sid := clientSID(c); sid != "" {
		return context.WithValue(ctx, clientSIDContextKey{}, sid)
	}
	return ctx
}

// Account returns the name of the account that WithAccount has recorded, or "unknown".
func Account(ctx context.Context) string {
	sid, _ := ctx.Value(clientSIDContextKey{}).(string)
	if sid != "" {
		if u, err := user.LookupId(sid); err == nil {
			return u.Username
		}
	}
	return cmp.Or(sid, "unknown")
}
