package admin

import "dfs/cluster"

// Bytes is cluster.Bytes.
func Bytes(n int64) string { return cluster.Bytes(n) }
