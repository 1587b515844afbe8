package localrpc

import (
	"net"
	"net/http"
	"testing"
)

// A new connection always gets through. Idle connections are closed for it, oldest first, and connections being
// answered never are.
func TestOldestIdleConnectionIsClosed(t *testing.T) {
	type conn struct{ net.Conn }
	limiter := &connLimiter{maxConns: connsMax}
	active := &conn{}
	limiter.updateState(active, http.StateNew)
	limiter.updateState(active, http.StateActive)

	var idle []net.Conn
	for range connsMax - 1 {
		idle = append(idle, &conn{})
		if evicted := limiter.updateState(idle[len(idle)-1], http.StateNew); evicted != nil {
			t.Fatal("a connection was closed too early")
		}
	}

	limiter.updateState(idle[0], http.StateActive)
	limiter.updateState(idle[0], http.StateIdle) // now the newest
	for i := range 5 {
		if evicted := limiter.updateState(&conn{}, http.StateNew); evicted != idle[1+i] {
			t.Fatalf("%d: not the oldest", i)
		}
		limiter.updateState(idle[1+i], http.StateClosed)
	}

	if n := len(limiter.idleConns) + len(limiter.activeConns); n != connsMax || !limiter.activeConns[active] {
		t.Errorf("%d connections", n)
	}
}
