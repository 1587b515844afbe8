package planehost

import (
	"errors"
	"net/http"
	"testing"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/localrpc"
	"dfs/sched/control"
)

func TestRemotePeersMayCallOnlyPeerVerbs(t *testing.T) {
	data := t.TempDir()
	listener, err := localrpc.Listen(data, control.SocketName)
	if err != nil {
		t.Fatal(err)
	}

	mux := http.NewServeMux()
	for _, verb := range []string{"task/submit", "near/close-batch"} {
		mux.HandleFunc("POST /v1/"+verb, func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte("{}")) })
	}
	sidecar := &http.Server{Handler: mux}
	defer sidecar.Close()
	go sidecar.Serve(listener)

	backend := &SidecarBackend{sidecar: control.NewClient(data)}
	for verb, want := range map[string]error{
		"near/close-batch":        nil,
		"task/submit":             fault.Refused,
		"near/../task/submit":     fault.Refused,
		"near/%2e%2e/task/submit": fault.Refused,
	} {
		if _, err := backend.callSidecar(t.Context(), cluster.PeerID{1}, verb, []byte("{}")); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", verb, err, want)
		}
	}
}
