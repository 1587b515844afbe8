package admin

import "dfs/net/localrpc"

// The sidecar opens and limits its socket like the daemon.
var (
	Listen           = localrpc.Listen
	BoundTo          = localrpc.BoundTo
	LimitRequestTime = localrpc.LimitRequestTime
)
