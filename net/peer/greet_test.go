package peer

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// fakeChecker is a CompatibilityChecker that refuses all peers while refuses is set.
type fakeChecker struct {
	refuses atomic.Bool
	answers atomic.Int32 // received
}

func (*fakeChecker) Greeting() []byte { return []byte("greeting") }

func (c *fakeChecker) Greeted(_ cluster.PeerID, g []byte) (answer []byte, err error) {
	if string(g) == "answer" {
		c.answers.Add(1)
	}
	if c.refuses.Load() {
		err = fault.Refused
	}
	return []byte("answer"), err
}

// Either side can refuse before the first request, and the caller gets its answer all the same. A later refusal ends
// the connections that are open.
func TestEitherSideCanRefuseGreeting(t *testing.T) {
	for refuser, name := range []string{"the caller refuses", "the server refuses"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nets := newGroup(t, 3, func(int, *Options) {})
			var checkers [2]fakeChecker
			var handled atomic.Int32
			caller, server, older := nets[0], nets[1], nets[2]
			caller.OnGreeting(&checkers[0])
			server.OnGreeting(&checkers[1])
			for _, n := range nets {
				n.Serve(wire.KindAdmin, wire.KindAdmin,
					func(context.Context, cluster.PeerID, wire.Kind, wire.UndecodedMessage) (wire.Message, error) {
						handled.Add(1)
						return nil, nil
					})
			}

			checkers[refuser].refuses.Store(true)
			runNets(t, nets...)
			err := caller.Call(t.Context(), server.self, adminRequest, nil)
			if !errors.Is(err, fault.Unreachable) || handled.Load() > 0 || checkers[0].answers.Load() == 0 {
				t.Fatalf("%v, after %d requests and %d answers", err, handled.Load(), checkers[0].answers.Load())
			}
			mustCall(t, nets[refuser], older)
			mustCall(t, older, nets[refuser])

			checkers[refuser].refuses.Store(false)
			mustCall(t, caller, server)
			mustCall(t, server, caller)

			checkers[refuser].refuses.Store(true)
			caller.Greet(server.self)
			eventually(t, "the connection in the other direction ends", func() bool {
				return server.Call(t.Context(), caller.self, adminRequest, nil) != nil
			})
		})
	}
}
