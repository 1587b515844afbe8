package admin

import (
	"context"
	"net/http"
	"time"

	"dfs/net/fault"
	"dfs/net/localrpc"
)

// Limits of the control socket.
const (
	requestBytesMax = 64 << 10 // bytes in a question
	replyBytesMax   = 64 << 20 // bytes in an answer, for example `where` of a huge file
)

// verbArgs is the body of every POST on the control socket. Each verb uses some of the fields.
type verbArgs struct {
	Path    Path           `json:"path,omitempty"`
	Paths   []Path         `json:"paths,omitempty"` // for writers
	Text    string         `json:"text,omitempty"`  // a layout, a token id, or a condition to wait for
	From    int64          `json:"from,omitempty"`  // for where: an offset
	Token   *TokenAsk      `json:"token,omitempty"`
	Trash   *TrashAsk      `json:"trash,omitempty"`
	Quick   bool           `json:"quick,omitempty"` // for fsck and disks
	Top     int            `json:"top,omitempty"`   // for du
	Watch   *WatchAsk      `json:"watch,omitempty"`
	Pin     *PinAsk        `json:"pin,omitempty"`
	After   uint64         `json:"after,omitempty"` // for events
	People  []Person       `json:"people,omitempty"`
	Addrs   []string       `json:"addrs,omitempty"` // for find
	Remove  *RemoveAsk     `json:"remove,omitempty"`
	Care    *Maintenance   `json:"care,omitempty"`
	Backup  *backupRequest `json:"backup,omitempty"`
	Drain   *Drain         `json:"drain,omitempty"`
	Quota   QuotaLimits    `json:"quota,omitzero"`
	Role    *PeerRole      `json:"role,omitempty"`
	Yes     bool           `json:"yes,omitempty"` // for accept, evict, recover, rejoin, encrypt and fit-layouts
	Act     *Act           `json:"act,omitempty"`
	Timeout time.Duration  `json:"timeout_ns,omitempty"` // for wait, leave and unmet-layouts; 0: for ever

	Disk     DiskAsk         `json:"disk,omitzero"`
	Share    ShareAsk        `json:"share,omitzero"`
	Snapshot snapshotRequest `json:"snapshot,omitzero"`

	Version   VersionAsk   `json:"version,omitzero"`
	DropState DropStateAsk `json:"drop_state,omitzero"`
}

func (a verbArgs) path() string { return string(a.Path) }

// controlServer serves the control socket for node. The function status extends the node's status, and stop ends the
// daemon.
type controlServer struct {
	node   ManagedPeer
	status func(context.Context) (Status, error)
	stop   func()
}

// privateHandler serves the socket in the data directory.
func (c *controlServer) privateHandler() http.Handler {
	return c.newMux(func(verbRoute) bool { return true })
}

// newMux serves the offered verbs and the profiles.
func (c *controlServer) newMux(offered func(verbRoute) bool) http.Handler {
	mux := http.NewServeMux()
	for path, route := range routes {
		if offered(route) {
			mux.HandleFunc(http.MethodPost+" "+path, func(w http.ResponseWriter, r *http.Request) {
				route.serve(c, w, noteGuest(r))
			})
		}
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		localrpc.WriteError(w, fault.New("control", fault.Unsupported, "this dfsd does not know %s %s", r.Method,
			r.URL.Path))
	})
	serveProfiles(mux)
	return mux
}

func readRequestBody(w http.ResponseWriter, r *http.Request) (req verbArgs, err error) {
	more, err := localrpc.ReadRequest(w, r, "control", requestBytesMax, &req)
	if more {
		err = fault.New("control", fault.Invalid, "one question a request")
	}
	return req, err
}
