package link

import (
	"encoding/json"
	"io"
	"net/http"
	"strconv"

	"dfs/net/fault"
	"dfs/net/localrpc"
	"dfs/sched/plane"
)

const (
	bodyMax   = 2 << 20
	ageHeader = "Dfs-Age" // age of an answer in nanoseconds
)

// Serve returns the handler for the requests of a Remote. daemon may also be a Holder, a Rester, a MountWatcher and an
// OutputFetcher.
func Serve(daemon Daemon) http.Handler {
	mux := http.NewServeMux()
	handle := func(path string, answer func(w http.ResponseWriter, r *http.Request, body []byte) ([]byte, error)) {
		mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, bodyMax))
			if err != nil {
				localrpc.WriteError(w, fault.WrapKind("plane", fault.TooBig, err))
				return
			}
			localrpc.ClearDeadline(w)
			out, err := answer(w, r, body)
			if err != nil {
				localrpc.WriteError(w, err)
				return
			}
			localrpc.WriteBytes(w, out)
		})
	}

	handle("/propose", func(_ http.ResponseWriter, r *http.Request, body []byte) ([]byte, error) {
		op, err := plane.Decode(body)
		if err != nil {
			return nil, err
		}
		res, err := propose(r, daemon, op)
		return plane.EncodeResult(res), err
	})

	handle("/ask", func(w http.ResponseWriter, r *http.Request, body []byte) ([]byte, error) {
		ask, err := plane.DecodeAsk(body)
		if err != nil {
			return nil, err
		}
		if r.URL.Query().Has("peer") {
			reply, err := daemon.AskAt(r.Context(), r.URL.Query().Get("peer"), ask)
			return plane.EncodeReply(reply), err
		}
		reply, age, err := daemon.Ask(r.Context(), ask, r.URL.Query().Has("fresh"))
		w.Header().Set(ageHeader, strconv.FormatInt(int64(age), 10))
		return plane.EncodeReply(reply), err
	})

	handle("/tell", func(_ http.ResponseWriter, r *http.Request, body []byte) ([]byte, error) {
		report, err := plane.DecodeReport(body)
		if err != nil {
			return nil, err
		}
		return nil, daemon.ReportCapacity(r.Context(), report)
	})

	if idleReporter, ok := daemon.(Rester); ok {
		handle("/rest", func(_ http.ResponseWriter, r *http.Request, body []byte) ([]byte, error) {
			report, err := plane.DecodeReport(body)
			if err != nil {
				return nil, err
			}
			return nil, idleReporter.ReportWhileIdle(r.Context(), report)
		})
	}

	handle("/relay", func(_ http.ResponseWriter, r *http.Request, body []byte) ([]byte, error) {
		query := r.URL.Query()
		limit, isPlain := OutputLimit(query)
		if fetcher, ok := daemon.(OutputFetcher); ok && isPlain {
			return fetcher.FetchOutput(r.Context(), query.Get("peer"), body, limit)
		}
		return daemon.Relay(r.Context(), query.Get("peer"), query.Get("verb"), body)
	})
	mux.HandleFunc("GET /self", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, daemon.Self()) })
	mux.HandleFunc("GET /news", func(w http.ResponseWriter, r *http.Request) {
		localrpc.ClearDeadline(w)
		streamChanges(w, r, daemon)
	})
	if h, ok := daemon.(Holder); ok {
		serveKey(mux, h)
	}
	if m, ok := daemon.(MountWatcher); ok {
		serveMountHealth(mux, m)
	}
	return localrpc.LimitRequestTime(mux)
}

func propose(r *http.Request, daemon Daemon, op plane.Op) (plane.Result, error) {
	if !r.URL.Query().Has("peer") {
		return daemon.Propose(r.Context(), op)
	}
	commit, ok := op.(*plane.Commit)
	if !ok {
		return plane.Result{}, fault.New("plane", fault.Unsupported, "a peer's own memory has only keys and values")
	}
	return daemon.ProposeAt(r.Context(), r.URL.Query().Get("peer"), commit)
}

// changeNotice is a line of the stream of changes.
type changeNotice struct {
	All    bool     `json:"all,omitempty"`
	Topics []string `json:"topics,omitempty"`
}

// streamChanges streams changes until the follower has gone.
func streamChanges(w http.ResponseWriter, r *http.Request, daemon Daemon) {
	notices := make(chan changeNotice)
	followDone := make(chan struct{})
	go func() { // it ends with the context of the request
		defer close(followDone)
		_ = daemon.Follow(r.Context(), func(topics []string) {
			select {
			case notices <- changeNotice{All: topics == nil, Topics: topics}:
			case <-r.Context().Done():
			}
		})
	}()

	encoder := json.NewEncoder(w)
	controller := http.NewResponseController(w)
	for {
		var notice changeNotice
		select {
		case notice = <-notices:
		case <-followDone:
			return
		}
		if encoder.Encode(notice) != nil || controller.Flush() != nil {
			break
		}
	}
	<-followDone
}
