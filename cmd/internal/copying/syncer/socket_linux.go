package syncer

import (
	"context"
	"net"
	"net/http"

	"dfs/net/fault"
	"dfs/net/localrpc"
)

// PausedSyncUserChoice is the user's answer to a pause.
type PausedSyncUserChoice string

// The decisions.
const (
	NoDecision PausedSyncUserChoice = ""
	Keep       PausedSyncUserChoice = "keep"   // unite both sides
	Delete     PausedSyncUserChoice = "delete" // let the removals happen
)

var errStopped = fault.New("sync", fault.Unreachable, "the process that keeps the folder has ended")

// serve answers commands. Their work goes on when they are interrupted.
func (s *folderSyncer) serve(ctx context.Context, stop func()) error {
	l, err := localrpc.Listen(s.store.Dir(), s.ID+socketExt)
	if err != nil {
		return err
	}

	mux := http.NewServeMux()
	for verb, answer := range map[string]func(PausedSyncUserChoice) (FolderStatus, error){
		"report": func(PausedSyncUserChoice) (FolderStatus, error) { return s.report(), nil },
		"settle": func(d PausedSyncUserChoice) (FolderStatus, error) { return s.settle(ctx, d) },
		"stop":   func(PausedSyncUserChoice) (FolderStatus, error) { defer stop(); return s.report(), nil },
	} {
		mux.HandleFunc("POST /v1/"+verb, func(w http.ResponseWriter, r *http.Request) {
			var d PausedSyncUserChoice
			var doc FolderStatus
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
func (s FolderStore) callSyncer(
	ctx context.Context, f FolderConfig, verb string, d PausedSyncUserChoice,
) (r FolderStatus, err error) {
	client := localrpc.NewClient(localrpc.Options{
		Host:      "sync",
		Server:    "sync service",
		AnswerMax: 64 << 20,
		Dial:      func(ctx context.Context) (net.Conn, error) { return localrpc.Dial(ctx, s.Dir(), f.ID+socketExt) },
	})
	err = client.WithHeader("Connection", "close").PostJSON(ctx, verb, d, &r)
	return r, err
}

// isNoSyncerError reports whether an error of callSyncer means that no process syncs the folder.
func isNoSyncerError(err error) bool {
	return err != nil && (fault.KindOf(err) == fault.NotExist || fault.KindOf(err) == fault.Unreachable)
}
