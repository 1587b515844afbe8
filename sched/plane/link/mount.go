package link

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"time"

	"dfs/net/fault"
	"dfs/net/localrpc"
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
	// LogWriteBack returns when the log has the changes in trees with commit=writeback. fault.Conflict says that the
	// log has refused changes of an attempt within the given age. processes are the sidecar's children that have worked
	// for the attempt; if there are none, the changes of all attempts count. After fault.Busy the caller should ask
	// again.
	LogWriteBack(ctx context.Context, age time.Duration, processes []uint32) error
}

// TaskProcessesVerb is the request by which the daemon asks its sidecar for TaskProcesses.
const TaskProcessesVerb = "task/processes"

// TaskProcesses tells the daemon for which tasks the callers of its mount work.
type TaskProcesses struct {
	TaskByProcess map[uint32]uint64 `json:"task_by_process"` // the IDs of tasks, by the PIDs of the sidecar's children
}

const (
	mountPath     = "/mount"
	writeBackPath = "/writeback"
)

func serveMountHealth(mux *http.ServeMux, m MountWatcher) {
	mux.HandleFunc("GET "+mountPath, func(w http.ResponseWriter, r *http.Request) {
		json.NewEncoder(w).Encode(m.MountHealth(r.URL.Query().Has("files")))
	})
	mux.HandleFunc("POST "+writeBackPath, func(w http.ResponseWriter, r *http.Request) {
		var processes []uint32
		age, err := time.ParseDuration(r.URL.Query().Get("age"))
		if list := r.URL.Query().Get("processes"); list != "" && err == nil {
			err = json.Unmarshal([]byte(list), &processes)
		}
		if err != nil {
			localrpc.WriteError(w, fault.WrapKind("plane", fault.Invalid, err))
			return
		}
		localrpc.ClearDeadline(w)
		if err := m.LogWriteBack(r.Context(), age, processes); err != nil {
			localrpc.WriteError(w, err)
		}
	})
}

// LogWriteBack asks a MountWatcher.
func (r *Remote) LogWriteBack(ctx context.Context, age time.Duration, processes []uint32) error {
	list, _ := json.Marshal(processes) // numbers always encode
	query := url.Values{"age": {age.String()}, "processes": {string(list)}}
	_, _, err := r.rpc.Call(ctx, "plane", http.MethodPost, writeBackPath+"?"+query.Encode(), nil)
	return err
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
