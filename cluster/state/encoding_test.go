package state

import (
	"testing"

	"dfs/net/cluster"
	"dfs/net/wire/wiretest"
)

func TestSessionKeepsItsEncoding(t *testing.T) {
	session := Session{ID: 1, Peer: cluster.PeerID{2, 3}, Incarnation: 4, Opened: 500, Since: -6, Low: 7}
	decode := func(b []byte) (Session, error) { return decodeSession(1, b) }

	wiretest.CheckEncoding(t, "session", session, Session.encode, decode)
	session.NoWriters = true
	wiretest.CheckEncoding(t, "session-no-writers", session, Session.encode, decode)
}
