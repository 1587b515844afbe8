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
	c := &connLimiter{maxConns: connsMax}
	asking := &conn{}
	c.updateState(asking, http.StateNew)
	c.updateState(asking, http.StateActive)

	var all []net.Conn
	for range connsMax - 1 {
		all = append(all, &conn{})
		if out := c.updateState(all[len(all)-1], http.StateNew); out != nil {
			t.Fatal("a connection was closed too early")
		}
	}

	c.updateState(all[0], http.StateActive)
	c.updateState(all[0], http.StateIdle) // now the newest
	for i := range 5 {
		if out := c.updateState(&conn{}, http.StateNew); out != all[1+i] {
			t.Fatalf("%d: not the oldest", i)
		}
		c.updateState(all[1+i], http.StateClosed)
	}

	if n := len(c.idleConns) + len(c.activeConns); n != connsMax || !c.activeConns[asking] {
		t.Errorf("%d connections", n)
	}
}
