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

// person is a client that sends lines of text.
type person struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

func (d *door) person() *person {
	conn := d.connect()
	conn.SetDeadline(time.Now().Add(time.Minute))
	p := &person{d.t, conn, bufio.NewReader(conn)}
	p.says(`{"type": "LIST_QUEUES", "token": "` + d.token + `"}`)
	return p
}

// hears returns the next answer.
func (p *person) hears() string {
	p.t.Helper()
	line, err := p.in.ReadString('\n')
	if err != nil {
		p.t.Fatal(err)
	}
	return strings.TrimSpace(line)
}

func (p *person) says(text string) string {
	p.t.Helper()
	if _, err := p.conn.Write([]byte(text + "\r\n")); err != nil {
		p.t.Fatal(err)
	}
	return p.hears()
}

// wants checks that the answer to a message has some text.
func (p *person) wants(message string, parts ...string) string {
	p.t.Helper()
	answer := p.says(message)
	for _, part := range parts {
		if !strings.Contains(answer, part) {
			p.t.Errorf("%s\n%s\nhas no %s", message, answer, part)
		}
	}
	return answer
}

// A signal without a grant gives back the newest grant of its caller. A caller without one adds a permit.
func TestSignalsOfCallers(t *testing.T) {
	d := newDoor(t, nil)
	ann, bob := d.person(), d.person()
	ann.wants(`{"type": "CREATE_SEMAPHORE", "name": "s", "value": 1}`, `"existed":false`)
	ann.wants(`{"type": "WAIT_SEMAPHORE", "name": "s"}`, `"grant":`)
	bob.wants(`{"type": "SIGNAL_SEMAPHORE", "name": "s"}`, `"value":1`)
	bob.wants(`{"type": "WAIT_SEMAPHORE", "name": "s"}`, `"grant":`)
	ann.wants(`{"type": "SIGNAL_SEMAPHORE", "name": "s"}`, `"value":1`)
	ann.wants(`{"type": "LIST_SEMAPHORES"}`, `"permits":2,"value":1`) // ann gave back, bob had added
	bob.wants(`{"type": "CREATE_SEMAPHORE", "name": "s", "value": 1}`, `"existed":true`)

	ann.wants(`{"type": "CREATE_SEMAPHORE", "name": "b", "binary": true}`, `"existed":false`)
	bob.wants(`{"type": "SIGNAL_SEMAPHORE", "name": "b"}`, `"value":1`) // never above 1
	ann.wants(`{"type": "WAIT_SEMAPHORE", "name": "b"}`, `"grant":`)
	bob.wants(`{"type": "SIGNAL_SEMAPHORE", "name": "b"}`, `"value":1`)
	bob.wants(`{"type": "SIGNAL_SEMAPHORE", "name": "b"}`, `"value":1`)

	// A named process is one caller on all its connections, and over several.
	ann.wants(`{"type": "WAIT_SEMAPHORE", "name": "b", "process": "press"}`, `"grant":`)
	ann.conn.Close()
	bob.wants(`{"type": "SIGNAL_SEMAPHORE", "name": "b", "process": "press"}`, `"value":1`)
}

// A consumer uses permits up: they do not come back when it ends.
func TestPermitsThatAreUsedUp(t *testing.T) {
	d := newDoor(t, nil)
	producer, consumer := d.person(), d.person()
	producer.wants(`{"type": "CREATE_SEMAPHORE", "name": "full", "value": 0}`, `"existed":false`)
	for range 3 {
		producer.says(`{"type": "SIGNAL_SEMAPHORE", "name": "full"}`)
	}

	consumer.wants(`{"type": "WAIT_SEMAPHORE", "name": "full", "undo": false}`, `"grant":`)
	consumer.wants(`{"type": "WAIT_SEMAPHORE", "name": "full"}`, `"grant":`)
	producer.wants(`{"type": "LIST_SEMAPHORES"}`, `"value":1`)
	consumer.conn.Close()
	eventually(t, func() bool {
		return strings.Contains(producer.says(`{"type": "LIST_SEMAPHORES"}`), `"permits":2,"value":2`)
	})
}

// A client keeps its grant while it is connected, and gives it back when its connection ends.
func TestGrantsOfConnections(t *testing.T) {
	d := newDoor(t, nil)
	ann, bob := d.person(), d.person()
	ann.says(`{"type": "CREATE_SEMAPHORE", "name": "s"}`)
	ann.wants(`{"type": "WAIT_SEMAPHORE", "name": "s"}`, `"grant":`)
	bob.wants(`{"type": "WAIT_SEMAPHORE", "name": "s", "timeout": 0.1}`, `"kind":"timed out"`,
		`"next":"LIST_SEMAPHORES"`)
	ann.conn.Close()
	bob.wants(`{"type": "WAIT_SEMAPHORE", "name": "s", "timeout": 30}`, `"grant":`)

	// With a time of its own a grant belongs to no connection.
	bob.says(`{"type": "SIGNAL_SEMAPHORE", "name": "s"}`)
	var grant struct{ Grant int64 }
	json.Unmarshal([]byte(bob.says(`{"type": "WAIT_SEMAPHORE", "name": "s", "hold": 3600}`)), &grant)
	bob.conn.Close()
	carl := d.person()
	carl.wants(`{"type": "WAIT_SEMAPHORE", "name": "s", "timeout": 0.1}`, `"kind":"timed out"`)
	carl.wants(fmt.Sprintf(`{"type": "SIGNAL_SEMAPHORE", "name": "s", "grant": %d}`, grant.Grant), `"value":1`)
}

// The waits and the holds of a caller are those of one process, over semaphores and the bank.
func TestDeadlocksOfCallers(t *testing.T) {
	d := newDoor(t, nil)
	ann, bob := d.person(), d.person()
	ann.says(`{"type": "CREATE_SEMAPHORE", "name": "a"}`)
	ann.says(`{"type": "SET_RESOURCE", "resource": "tape", "total": 1}`)
	ann.wants(`{"type": "WAIT_SEMAPHORE", "name": "a", "process": "ann"}`, `"grant":`)
	bob.wants(`{"type": "REQUEST_RESOURCE", "resource": "tape"}`, `"granted":true`)

	ann.conn.Write([]byte(`{"type": "REQUEST_RESOURCE", "resource": "tape", "process": "ann", "wait": true}`))
	carl := d.person()
	carl.wants(`{"type": "DEADLOCK_CHECK"}`, `"deadlock":false`)
	bob.conn.Write([]byte(`{"type": "WAIT_SEMAPHORE", "name": "a"}`))
	eventually(t, func() bool { return strings.Contains(carl.says(`{"type": "DEADLOCK_CHECK"}`), `"deadlock":true`) })
	carl.wants(`{"type": "DEADLOCK_CHECK"}`, `"ann"`, `"host-a/127.0.0.1:`)

	bob.conn.Close() // it gives back what only it held
	if got := ann.hears(); !strings.Contains(got, `"granted":true`) {
		t.Error(got)
	}
}

// A broadcast reaches everybody who receives from the queue, or from any queue, once.
func TestBroadcasts(t *testing.T) {
	d := newDoor(t, nil)
	ann, bob, carl := d.person(), d.person(), d.person()
	ann.says(`{"type": "CREATE_QUEUE", "name": "news"}`)
	bob.wants(`{"type": "RECEIVE_MESSAGE", "queue": "news"}`, `"message":null`)
	carl.wants(`{"type": "RECEIVE_MESSAGE", "receiver": "carl"}`, `"message":null`)

	ann.wants(`{"type": "SEND_MESSAGE", "queue": "news", "receiver": "*", "message": "one"}`, `"copies":1`)
	ann.wants(`{"type": "SEND_MESSAGE", "receiver": "*", "message": "two"}`, `"copies":2`)
	ann.wants(`{"type": "SEND_MESSAGE", "receiver": "carl", "message": "three"}`, `"number":`)
	bob.wants(`{"type": "RECEIVE_MESSAGE", "queue": "news"}`, `"message":"one"`)
	bob.wants(`{"type": "RECEIVE_MESSAGE", "queue": "news", "timeout": 5}`, `"message":"two"`)
	bob.wants(`{"type": "RECEIVE_MESSAGE", "queue": "news"}`, `"message":null`)
	carl.wants(`{"type": "RECEIVE_MESSAGE", "receiver": "carl"}`, `"message":"two"`)
	carl.wants(`{"type": "RECEIVE_MESSAGE", "queue": "carl"}`, `"message":"three"`)
	ann.wants(`{"type": "SEND_MESSAGE", "queue": "news", "receiver": "bob", "message": 1}`,
		`\"bob\"`, `\"*\"`, `"next":`)
}

// A named process gets the broadcasts that were sent between two of its connections.
func TestBroadcastsBetweenConnections(t *testing.T) {
	d := newDoor(t, nil)
	const receive = `{"type": "RECEIVE_MESSAGE", "receiver": "bob", "process": "bob"}`
	bob := d.person()
	bob.wants(receive, `"message":null`)
	bob.conn.Close()
	d.person().wants(`{"type": "SEND_MESSAGE", "receiver": "*", "message": "one"}`, `"copies":1`)
	d.person().wants(receive, `"message":"one"`)
}

// overtaking is a log in which the same signal of another client arrives just before each signal.
type overtaking struct{ *linktest.Peer }

func (l overtaking) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	if _, signal := op.(*plane.Signal); signal {
		if _, err := l.Peer.Propose(ctx, op); err != nil {
			return plane.Result{}, err
		}
	}
	return l.Peer.Propose(ctx, op)
}

// Signals that meet at a binary semaphore both succeed, whether it is held or has no permit.
func TestSignalsAtTheSameTime(t *testing.T) {
	g := must[*Gate](t)(New(overtaking{newLog(t)}, nil).NewGate(t.TempDir(), true, func() string { return "" }))
	says := func(text string) map[string]any {
		t.Helper()
		return must[map[string]any](t)(g.dispatch(t.Context(), heardBy(g, text)))
	}
	says(`{"type": "CREATE_SEMAPHORE", "name": "b", "binary": true, "value": 0}`)
	for range 2 {
		if a := says(`{"type": "SIGNAL_SEMAPHORE", "name": "b"}`); a["value"] != int64(1) {
			t.Error(a)
		}
		says(`{"type": "WAIT_SEMAPHORE", "name": "b", "hold": 3600}`)
	}
}

// A caller can claim several resources with its first request, as the banker's algorithm needs it.
func TestClaimsOfSeveralResources(t *testing.T) {
	d := newDoor(t, nil)
	ann, bob := d.person(), d.person()
	ann.says(`{"type": "SET_RESOURCE", "resource": "tape"}`)
	ann.says(`{"type": "SET_RESOURCE", "resource": "disk"}`)
	ann.wants(`{"type": "REQUEST_RESOURCE", "resource": "tape", "max": {"disk": "one"}}`, `"invalid"`, "max.disk")
	ann.wants(`{"type": "REQUEST_RESOURCE", "resource": "tape", "max": {"disk": 1}}`, `"granted":true`)
	bob.wants(`{"type": "REQUEST_RESOURCE", "resource": "disk", "max": {"tape": 1, "disk": 1}}`, "unsafe")
	ann.wants(`{"type": "REQUEST_RESOURCE", "resource": "disk"}`, `"granted":true`)
}
