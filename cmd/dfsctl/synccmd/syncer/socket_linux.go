package syncer

import (
	"context"
	"net"
	"net/http"

	"dfs/net/fault"
	"dfs/net/localrpc"
)

// PauseDecision is the user's answer to a pause.
type PauseDecision string

// The decisions.
const (
	NoDecision PauseDecision = ""
	Keep       PauseDecision = "keep"   // unite both sides
	Delete     PauseDecision = "delete" // let the removals happen
)

var errStopped = fault.New("sync", fault.Unreachable, "the process that keeps the folder has ended")

// serve answers commands. Their work goes on when they are interrupted.
func (s *folderSyncer) serve(ctx context.Context, stop func()) error {
	l, err := localrpc.Listen(s.store.Dir(), s.ID+socketExt)
	if err != nil {
		return err
	}

	mux := http.NewServeMux()
	for verb, answer := range map[string]func(PauseDecision) (Report, error){
		"report": func(PauseDecision) (Report, error) { return s.report(), nil },
		"settle": func(d PauseDecision) (Report, error) { return s.settle(ctx, d) },
		"stop":   func(PauseDecision) (Report, error) { defer stop(); return s.report(), nil },
	} {
		mux.HandleFunc("POST /v1/"+verb, func(w http.ResponseWriter, r *http.Request) {
			var d PauseDecision
			var doc Report
			_, err := localrpc.ReadRequest(w, r, "sync", 1<<10, &d)
			if err == nil {
				doc, err = answer(d)
			}
			localrpc.WriteReply(w, doc, err)
		})
	}

	server := &http.Server{Handler: mux}
	localrpc.LimitServer(server)
	return localrpc.Serve(ctx, []*http.Server{server}, []net.Listener{l})
}

// callSyncer sends one question to the syncer of a folder.
func (s FolderStore) callSyncer(ctx context.Context, f Folder, verb string, d PauseDecision) (r Report, err error) {
	client := localrpc.NewClient(localrpc.Options{Host: "sync", Server: "sync service", AnswerMax: 64 << 20,
		Dial: func(ctx context.Context) (net.Conn, error) { return localrpc.Dial(ctx, s.Dir(), f.ID+socketExt) }})
	err = client.WithHeader("Connection", "close").PostJSON(ctx, verb, d, &r)
	return r, err
}

// isNoSyncerError reports whether an error of callSyncer means that no process syncs the folder.
func isNoSyncerError(err error) bool {
	return err != nil && (fault.KindOf(err) == fault.NotExist || fault.KindOf(err) == fault.Unreachable)
}
