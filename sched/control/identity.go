package control

import (
	"context"
	"net"

	"dfs/net/localrpc"
	"dfs/sched/plane"
)

type runAsUserContextKey struct{}

// withIdentity returns a context in which submitted tasks run as the user id.
func withIdentity(ctx context.Context, id *plane.Identity) context.Context {
	return context.WithValue(ctx, runAsUserContextKey{}, id)
}

// identityOf returns the user who sent a request, or nil if the user is unknown.
func identityOf(ctx context.Context) *plane.Identity {
	id, _ := ctx.Value(runAsUserContextKey{}).(*plane.Identity)
	return id
}

// Caller is the ConnContext for a server on a unix socket. It records the user of the connecting process, so that the
// submitted tasks run as that user.
func Caller(ctx context.Context, conn net.Conn) context.Context {
	if id := callerOf(conn); id != nil {
		return withIdentity(ctx, id)
	}
	return localrpc.WithAccount(ctx, conn)
}

const nobody = 65534

// OwnerUID returns the UID of a file's owner, or that of nobody if it is unknown.
func OwnerUID(path string) uint32 { return ownerOf(path).UID }

// protocolIdentity returns the user for tasks that are submitted through the JSON protocol. That is the owner of the
// data directory. If the owner is root, it is the user "nobody".
func protocolIdentity(dataDir string) *plane.Identity {
	id := ownerOf(dataDir)
	if id.UID == 0 {
		id = &plane.Identity{UID: nobody, GID: nobody}
	}
	return id
}
