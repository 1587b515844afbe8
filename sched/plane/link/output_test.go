package link

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"dfs/sched/plane"
)

func TestReadersOfOutputLeaveConnectionsForOtherRequests(t *testing.T) {
	waiting := make(chan struct{}, connsMax)
	daemon := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/relay" {
			waiting <- struct{}{}
			<-t.Context().Done()
		}
	}))
	t.Cleanup(daemon.Close)
	remote := DialWith(func(context.Context) (net.Conn, error) {
		return net.Dial("tcp", daemon.Listener.Addr().String())
	})

	for range connsMax {
		go remote.FetchOutput(t.Context(), "peer", nil, OutputPartMax)
		<-waiting
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := remote.ReportCapacity(ctx, plane.Report{}); err != nil {
		t.Error(err)
	}
}
