package link

import (
	"context"
	"encoding/json"
	"net/http"

	"dfs/net/fault"
)

// MountHealth tells the sidecar whether an outage has harmed the programs that use this peer's mount.
type MountHealth struct {
	Daemon    int64    // differs for each start of the daemon
	Failures  uint64   // under that daemon: losses of bytes or locks, and failures that may concern a task
	Serves    bool     // the mount answers as usual, and knows which of its locks are left
	Unflushed []uint64 // on request: inodes whose changes may still fail; 0 stands for the journal
}

// MountWatcher is a Daemon that knows the health of its mount.
type MountWatcher interface {
	MountHealth(withFiles bool) MountHealth
}

const mountPath = "/mount"

func serveMountHealth(mux *http.ServeMux, m MountWatcher) {
	mux.HandleFunc("GET "+mountPath, func(w http.ResponseWriter, r *http.Request) {
		json.NewEncoder(w).Encode(m.MountHealth(r.URL.Query().Has("files")))
	})
}

// MountHealth asks a MountWatcher.
func (r *Remote) MountHealth(ctx context.Context, withFiles bool) (health MountHealth, err error) {
	path := mountPath
	if withFiles {
		path += "?files"
	}
	b, _, err := r.rpc.Call(ctx, "plane", http.MethodGet, path, nil)
	if err != nil {
		return health, err
	}
	err = json.Unmarshal(b, &health)
	return health, fault.WrapKind("plane", fault.Invalid, err)
}
