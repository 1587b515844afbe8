package control

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"dfs/sched/plane"
	"dfs/sched/plane/link/linktest"
)

// textClient is a client that sends lines of text.
type textClient struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

func (g *gateFixture) newTextClient() *textClient {
	conn := g.connect()
	conn.SetDeadline(time.Now().Add(time.Minute))
	client := &textClient{g.t, conn, bufio.NewReader(conn)}
	client.request(`{"type": "LIST_QUEUES", "token": "` + g.token + `"}`)
	return client
}

// readAnswer returns the next answer.
func (c *textClient) readAnswer() string {
	c.t.Helper()
	line, err := c.in.ReadString('\n')
	if err != nil {
		c.t.Fatal(err)
	}
	return strings.TrimSpace(line)
}

func (c *textClient) request(text string) string {
	c.t.Helper()
	if _, err := c.conn.Write([]byte(text + "\r\n")); err != nil {
		c.t.Fatal(err)
	}
	return c.readAnswer()
}

// checkAnswer checks that the answer to a message has some text.
func (c *textClient) checkAnswer(message string, parts ...string) string {
	c.t.Helper()
	answer := c.request(message)
	for _, part := range parts {
		if !strings.Contains(answer, part) {
			c.t.Errorf("%s\n%s\nhas no %s", message, answer, part)
		}
	}
	return answer
}

// A signal without a grant gives back the newest grant of its caller. A caller without one adds a permit.
func TestSignalReturnsCallersGrantOrAddsPermit(t *testing.T) {
	gate := startGate(t, nil)
	ann, bob := gate.newTextClient(), gate.newTextClient()
	ann.checkAnswer(`{"type": "CREATE_SEMAPHORE", "name": "s", "value": 1}`, `"existed":false`)
	ann.checkAnswer(`{"type": "WAIT_SEMAPHORE", "name": "s"}`, `"grant":`)
	bob.checkAnswer(`{"type": "SIGNAL_SEMAPHORE", "name": "s"}`, `"value":1`)
	bob.checkAnswer(`{"type": "WAIT_SEMAPHORE", "name": "s"}`, `"grant":`)
	ann.checkAnswer(`{"type": "SIGNAL_SEMAPHORE", "name": "s"}`, `"value":1`)
	ann.checkAnswer(`{"type": "LIST_SEMAPHORES"}`, `"permits":2,"value":1`) // ann gave back, bob had added
	bob.checkAnswer(`{"type": "CREATE_SEMAPHORE", "name": "s", "value": 1}`, `"existed":true`)

	ann.checkAnswer(`{"type": "CREATE_SEMAPHORE", "name": "b", "binary": true}`, `"existed":false`)
	bob.checkAnswer(`{"type": "SIGNAL_SEMAPHORE", "name": "b"}`, `"value":1`) // never above 1
	ann.checkAnswer(`{"type": "WAIT_SEMAPHORE", "name": "b"}`, `"grant":`)
	bob.checkAnswer(`{"type": "SIGNAL_SEMAPHORE", "name": "b"}`, `"value":1`)
	bob.checkAnswer(`{"type": "SIGNAL_SEMAPHORE", "name": "b"}`, `"value":1`)

	// A named process is one caller on all its connections, and over several.
	ann.checkAnswer(`{"type": "WAIT_SEMAPHORE", "name": "b", "process": "press"}`, `"grant":`)
	ann.conn.Close()
	bob.checkAnswer(`{"type": "SIGNAL_SEMAPHORE", "name": "b", "process": "press"}`, `"value":1`)
}

// A consumer uses permits up: they do not come back when it ends.
func TestConsumedPermitsAreNotReturnedOnDisconnect(t *testing.T) {
	gate := startGate(t, nil)
	producer, consumer := gate.newTextClient(), gate.newTextClient()
	producer.checkAnswer(`{"type": "CREATE_SEMAPHORE", "name": "full", "value": 0}`, `"existed":false`)
	for range 3 {
		producer.request(`{"type": "SIGNAL_SEMAPHORE", "name": "full"}`)
	}

	consumer.checkAnswer(`{"type": "WAIT_SEMAPHORE", "name": "full", "undo": false}`, `"grant":`)
	consumer.checkAnswer(`{"type": "WAIT_SEMAPHORE", "name": "full"}`, `"grant":`)
	producer.checkAnswer(`{"type": "LIST_SEMAPHORES"}`, `"value":1`)
	consumer.conn.Close()
	eventually(t, func() bool {
		return strings.Contains(producer.request(`{"type": "LIST_SEMAPHORES"}`), `"permits":2,"value":2`)
	})
}

// A client keeps its grant while it is connected, and gives it back when its connection ends.
func TestGrantEndsWithConnectionUnlessTimed(t *testing.T) {
	gate := startGate(t, nil)
	ann, bob := gate.newTextClient(), gate.newTextClient()
	ann.request(`{"type": "CREATE_SEMAPHORE", "name": "s"}`)
	ann.checkAnswer(`{"type": "WAIT_SEMAPHORE", "name": "s"}`, `"grant":`)
	bob.checkAnswer(`{"type": "WAIT_SEMAPHORE", "name": "s", "timeout": 0.1}`, `"kind":"timed out"`,
		`"next":"LIST_SEMAPHORES"`)
	ann.conn.Close()
	bob.checkAnswer(`{"type": "WAIT_SEMAPHORE", "name": "s", "timeout": 30}`, `"grant":`)

	// A grant with a hold time belongs to no connection.
	bob.request(`{"type": "SIGNAL_SEMAPHORE", "name": "s"}`)
	var grant struct{ Grant int64 }
	json.Unmarshal([]byte(bob.request(`{"type": "WAIT_SEMAPHORE", "name": "s", "hold": 3600}`)), &grant)
	bob.conn.Close()
	carl := gate.newTextClient()
	carl.checkAnswer(`{"type": "WAIT_SEMAPHORE", "name": "s", "timeout": 0.1}`, `"kind":"timed out"`)
	carl.checkAnswer(fmt.Sprintf(`{"type": "SIGNAL_SEMAPHORE", "name": "s", "grant": %d}`, grant.Grant), `"value":1`)
}

// The waits and the holds of a caller are those of one process, over semaphores and the bank.
func TestDeadlockAcrossSemaphoreAndBankIsDetected(t *testing.T) {
	gate := startGate(t, nil)
	ann, bob := gate.newTextClient(), gate.newTextClient()
	ann.request(`{"type": "CREATE_SEMAPHORE", "name": "a"}`)
	ann.request(`{"type": "SET_RESOURCE", "resource": "tape", "total": 1}`)
	ann.checkAnswer(`{"type": "WAIT_SEMAPHORE", "name": "a", "process": "ann"}`, `"grant":`)
	bob.checkAnswer(`{"type": "REQUEST_RESOURCE", "resource": "tape"}`, `"granted":true`)

	ann.conn.Write([]byte(`{"type": "REQUEST_RESOURCE", "resource": "tape", "process": "ann", "wait": true}`))
	carl := gate.newTextClient()
	carl.checkAnswer(`{"type": "DEADLOCK_CHECK"}`, `"deadlock":false`)
	bob.conn.Write([]byte(`{"type": "WAIT_SEMAPHORE", "name": "a"}`))
	eventually(t, func() bool {
		return strings.Contains(carl.request(`{"type": "DEADLOCK_CHECK"}`), `"deadlock":true`)
	})
	carl.checkAnswer(`{"type": "DEADLOCK_CHECK"}`, `"ann"`, `"host-a/127.0.0.1:`)

	bob.conn.Close() // it gives back what only it held
	if got := ann.readAnswer(); !strings.Contains(got, `"granted":true`) {
		t.Error(got)
	}
}

// A broadcast reaches each receiver of the queue once. Without a queue, it reaches the receivers of all queues.
func TestBroadcastReachesEachReceiverOnce(t *testing.T) {
	gate := startGate(t, nil)
	ann, bob, carl := gate.newTextClient(), gate.newTextClient(), gate.newTextClient()
	ann.request(`{"type": "CREATE_QUEUE", "name": "news"}`)
	bob.checkAnswer(`{"type": "RECEIVE_MESSAGE", "queue": "news"}`, `"message":null`)
	carl.checkAnswer(`{"type": "RECEIVE_MESSAGE", "receiver": "carl"}`, `"message":null`)

	ann.checkAnswer(`{"type": "SEND_MESSAGE", "queue": "news", "receiver": "*", "message": "one"}`, `"copies":1`)
	ann.checkAnswer(`{"type": "SEND_MESSAGE", "receiver": "*", "message": "two"}`, `"copies":2`)
	ann.checkAnswer(`{"type": "SEND_MESSAGE", "receiver": "carl", "message": "three"}`, `"number":`)
	bob.checkAnswer(`{"type": "RECEIVE_MESSAGE", "queue": "news"}`, `"message":"one"`)
	bob.checkAnswer(`{"type": "RECEIVE_MESSAGE", "queue": "news", "timeout": 5}`, `"message":"two"`)
	bob.checkAnswer(`{"type": "RECEIVE_MESSAGE", "queue": "news"}`, `"message":null`)
	carl.checkAnswer(`{"type": "RECEIVE_MESSAGE", "receiver": "carl"}`, `"message":"two"`)
	carl.checkAnswer(`{"type": "RECEIVE_MESSAGE", "queue": "carl"}`, `"message":"three"`)
	ann.checkAnswer(`{"type": "SEND_MESSAGE", "queue": "news", "receiver": "bob", "message": 1}`,
		`\"bob\"`, `\"*\"`, `"next":`)
}

// A named process gets the broadcasts that were sent between two of its connections.
func TestNamedProcessGetsBroadcastAfterReconnect(t *testing.T) {
	gate := startGate(t, nil)
	const receive = `{"type": "RECEIVE_MESSAGE", "receiver": "bob", "process": "bob"}`
	bob := gate.newTextClient()
	bob.checkAnswer(receive, `"message":null`)
	bob.conn.Close()
	gate.newTextClient().checkAnswer(`{"type": "SEND_MESSAGE", "receiver": "*", "message": "one"}`, `"copies":1`)
	gate.newTextClient().checkAnswer(receive, `"message":"one"`)
}

// signalRacingLog is a log in which the same signal of another client arrives just before each signal.
type signalRacingLog struct{ *linktest.Peer }

func (l signalRacingLog) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	if _, isSignal := op.(*plane.Signal); isSignal {
		if _, err := l.Peer.Propose(ctx, op); err != nil {
			return plane.Result{}, err
		}
	}
	return l.Peer.Propose(ctx, op)
}

// Concurrent signals of a binary semaphore both succeed, whether it is held or has no permit.
func TestConcurrentSignalsOfBinarySemaphoreSucceed(t *testing.T) {
	gate := must[*Gate](t)(New(signalRacingLog{newTestPeer(t)}, nil).NewGate(t.TempDir(), true,
		func() string { return "" }))
	request := func(text string) map[string]any {
		t.Helper()
		return must[map[string]any](t)(gate.dispatch(t.Context(), parseRequest(gate, text)))
	}
	request(`{"type": "CREATE_SEMAPHORE", "name": "b", "binary": true, "value": 0}`)
	for range 2 {
		if answer := request(`{"type": "SIGNAL_SEMAPHORE", "name": "b"}`); answer["value"] != int64(1) {
			t.Error(answer)
		}
		request(`{"type": "WAIT_SEMAPHORE", "name": "b", "hold": 3600}`)
	}
}

// A caller can claim several resources with its first request, as the banker's algorithm needs it.
func TestFirstRequestMayClaimSeveralResources(t *testing.T) {
	gate := startGate(t, nil)
	ann, bob := gate.newTextClient(), gate.newTextClient()
	ann.request(`{"type": "SET_RESOURCE", "resource": "tape"}`)
	ann.request(`{"type": "SET_RESOURCE", "resource": "disk"}`)
	ann.checkAnswer(`{"type": "REQUEST_RESOURCE", "resource": "tape", "max": {"disk": "one"}}`, `"invalid"`, "max.disk")
	ann.checkAnswer(`{"type": "REQUEST_RESOURCE", "resource": "tape", "max": {"disk": 1}}`, `"granted":true`)
	bob.checkAnswer(`{"type": "REQUEST_RESOURCE", "resource": "disk", "max": {"tape": 1, "disk": 1}}`, "unsafe")
	ann.checkAnswer(`{"type": "REQUEST_RESOURCE", "resource": "disk"}`, `"granted":true`)
}
