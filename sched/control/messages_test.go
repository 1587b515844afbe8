package control

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// parseRequest returns the fields of a message from a connection of its own.
func parseRequest(g *Gate, text string) *jsonRequestFieldReader {
	message := parseMessages([]byte(text))[0]
	return &jsonRequestFieldReader{
		values: message.values,
		body:   message.body,
		err:    message.parseErr,
		conn:   g.callers.newConnState("test", "gate:9000"),
	}
}

func withTaskIDs(fields *jsonRequestFieldReader, ids map[string]string) *jsonRequestFieldReader {
	fields.taskIDs = ids
	return fields
}

// All clients of the JSON protocol share the quota of one user.
func TestProtocolClientsShareOneQuota(t *testing.T) {
	s := startService(t, newTestPeer(t))
	gate, err := s.NewGate(t.TempDir(), true, func() string { return "" })
	if err != nil {
		t.Fatal(err)
	}

	if _, err := s.log.propose(t.Context(), &plane.SetQuota{
		Account: plane.UserAccount + protocolUser,
		Limits:  []plane.Limit{{Of: plane.OfKeys}},
	}); err != nil {
		t.Fatal(err)
	}

	for _, message := range []map[string]any{
		{"type": "SET_MEM", "key": "k", "value": 1.0},
		{"type": "REGISTER", "name": "n"},
	} {
		fields := &jsonRequestFieldReader{values: message, conn: gate.callers.newConnState("test", "")}
		if _, err := gate.dispatch(t.Context(), fields); fault.KindOf(err) != fault.Quota {
			t.Errorf("%v: %v", message, err)
		}
	}
}

// A client that disconnects while it waits takes no message and no permit with it.
func TestDisconnectedWaiterTakesNoMessageOrPermit(t *testing.T) {
	gate, err := startService(t, newTestPeer(t)).NewGate(t.TempDir(), true, func() string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	request := func(text string) map[string]any {
		answer, err := gate.dispatch(t.Context(), parseRequest(gate, text))
		if err != nil {
			t.Errorf("%s: %v", text, err)
		}
		return answer
	}

	request(`{"type": "CREATE_QUEUE", "name": "q"}`)
	request(`{"type": "CREATE_SEMAPHORE", "name": "s", "value": 0}`)
	for _, text := range []string{`{"type": "RECEIVE_MESSAGE", "queue": "q", "timeout": 3600}`,
		`{"type": "WAIT_SEMAPHORE", "name": "s", "hold": 3600}`} {
		serverEnd, clientEnd := net.Pipe()
		clientEnd.Close()
		answer, err := gate.answerUntilClosed(t.Context(),
			&jsonRequestStreamReader{conn: serverEnd, in: bufio.NewReader(serverEnd)}, parseRequest(gate, text))
		if err == nil && (answer["message"] != nil || answer["grant"] != nil) {
			t.Errorf("%s: %v", text, answer)
		}
	}

	request(`{"type": "SEND_MESSAGE", "queue": "q", "message": "hello"}`)
	if answer := request(`{"type": "RECEIVE_MESSAGE", "queue": "q"}`); answer["message"] != "hello" {
		t.Error(answer)
	}
	request(`{"type": "SIGNAL_SEMAPHORE", "name": "s"}`)
	request(`{"type": "WAIT_SEMAPHORE", "name": "s", "timeout": 1}`)
}

// A full or failing drive is not reported as a mistake in the message.
func TestFileErrorsMapToKindsAndHideMountPath(t *testing.T) {
	for errno, kind := range map[syscall.Errno]fault.Kind{
		syscall.ENOSPC:       fault.Quota,
		syscall.EIO:          fault.Unreachable,
		syscall.EROFS:        fault.Permission,
		syscall.EACCES:       fault.Permission,
		syscall.ENOENT:       fault.NotExist,
		syscall.ENAMETOOLONG: fault.Invalid,
	} {
		answer := errorAnswer(map[string]any{"type": "PUT_FILE"},
			fileError("f", &os.LinkError{Old: "/mount/f", Err: errno}))
		if text := string(compactJSON(answer)); answer["kind"] != kind.String() || strings.Contains(text, "token") ||
			strings.Contains(text, "/mount") {
			t.Errorf("%v: %s", errno, text)
		}
	}
}

// Numbers keep their digits, fields may be null, and an error names the field that is missing or wrong.
func TestMessageFieldsAreValidatedAndNamedInErrors(t *testing.T) {
	gate, err := startService(t, newTestPeer(t)).NewGate(t.TempDir(), true, func() string { return t.TempDir() })
	if err != nil {
		t.Fatal(err)
	}

	for _, tc := range []struct{ message, want string }{
		{`{"type": "SET_MEM", "key": "n", "value": [12345678901234567890, 1.10]}`, `"key":"n"`},
		{`{"type": "GET_MEM", "key": "n"}`, `"value":[12345678901234567890,1.10]`},
		{`{"type": "SET_MEM", "key": "n"}`, "the field value is missing"},
		{`{"type": "SEND_MESSAGE", "queue": "q"}`, "the field message is missing"},
		{`{"type": "CREATE_PROCESS", "name": "p", "parent": null}`, `"pid":`},
		{`{"type": "TERMINATE_PROCESS", "pid": -1}`, "the field pid is a whole number from 0 on"},
		{`{"type": "TERMINATE_PROCESS"}`, "the field pid is missing"},
		{`{"type": "CPU_RESULT"}`, "the field task_id is missing"},
		{`{"type": "CPU_TASK", "program": "x", "timeout": 1e300}`,
			"the field timeout is a number of seconds from 0 to 2592000"},
		{`{"type": "CPU_TASK", "program": "x", "wait": "no"}`, "the field wait is of the wrong type"},
		{`{"type": "CPU_TASK", "program": "x", "wait": false, "peer": 5}`, "the field peer is of the wrong type"},
		{`{"type": "CPU_TASK", "program": "x", "priority": -1.5}`, "the field priority is a whole number, not -1.5"},
		{`{"type": "STATUS"}`, `"pending":0`}, // no wrong message has submitted a task
		{`{"type": "ALLOCATE_MEMORY", "process": 7, "size": 1}`, `"address":0`},
		{`{"type": "FREE_MEMORY", "process": 7}`, `"size":1`},
		{`{"type": "RELEASE_RESOURCE", "process": "p"}`, "there is none yet"},
		{`{"type": "GET_FILE", "path": "/"}`, "the field path names no file"},
	} {
		answer, err := gate.dispatch(t.Context(), parseRequest(gate, tc.message))
		got, _ := json.Marshal(answer)
		if err != nil {
			got = []byte(err.Error())
		}
		if !strings.Contains(string(got), tc.want) {
			t.Errorf("%s: %s, want %s", tc.message, got, tc.want)
		}
	}
}

// A client finds its task by its own name for it, also on a new connection. A task of the same name of another client
// does not replace it.
func TestClientFindsTaskByItsOwnTaskID(t *testing.T) {
	s := startService(t, newTestPeer(t))
	gate := must[*Gate](t)(s.NewGate(t.TempDir(), true, func() string { return "" }))
	ask := func(taskIDs map[string]string, text string) map[string]any {
		t.Helper()
		return must[map[string]any](t)(gate.dispatch(t.Context(), withTaskIDs(parseRequest(gate, text), taskIDs)))
	}

	ann, bob := map[string]string{}, map[string]string{}
	submit := func(taskIDs map[string]string, extraFields string) string {
		t.Helper()
		return ask(taskIDs, `{"type": "CPU_TASK", "program": "x", "wait": false`+extraFields+`}`)["id"].(string)
	}

	first := submit(ann, `, "task_id": "job"`)
	second := submit(bob, `, "task_id": "job"`)
	third := submit(nil, `, "task_id": 7, "client": "carl"`)
	fourth := submit(nil, ``)
	unnamed := submit(nil, `, "task_id": "program"`) // its name is the usual one, so it has none
	clashing := submit(ann, `, "task_id": "`+third+`"`)

	for _, tc := range []struct {
		taskIDs    map[string]string
		text, want string
	}{
		{ann, `"task_id": "job"`, first}, {bob, `"task_id": "job"`, second}, {nil, `"task_id": "job"`, second},
		{nil, `"task_id": 7, "client": "carl"`, third}, {nil, `"task_id": "7", "client": "carl"`, third},
		{nil, `"task_id": "` + first + `"`, first},
		{nil, `"task_id": ` + fourth, fourth}, {nil, `"id": ` + third, third},
		{nil, `"id": "` + unnamed + `"`, unnamed},
		{ann, `"task_id": "` + third + `"`, clashing},
	} {
		if got := ask(tc.taskIDs, `{"type": "CPU_RESULT", `+tc.text+`}`)["id"]; got != tc.want {
			t.Errorf("%s is %v, want %s", tc.text, got, tc.want)
		}
	}

	for text, want := range map[string]fault.Kind{
		`"task_id": "` + third + `"`:                fault.Conflict,
		`"task_id": 70000`:                          fault.NotExist,
		`"task_id": "program"`:                      fault.NotExist,
		`"task_id": []`:                             fault.Invalid,
		`"task_id": "` + first[:len(first)-1] + `"`: fault.NotExist, // the beginning of an id is not enough
	} {
		if _, err := gate.dispatch(t.Context(), parseRequest(gate, `{"type": "CPU_RESULT", `+text+
			`}`)); fault.KindOf(err) != want {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// An update changes the fields that it names and no others.
func TestUpdateLoadKeepsOtherFields(t *testing.T) {
	gate := must[*Gate](t)(startService(t, newTestPeer(t)).NewGate(t.TempDir(), true, func() string { return "" }))
	for _, tc := range []struct{ message, want string }{
		{`{"type": "UPDATE_LOAD", "name": "a", "load": 1}`, `[{"load":1,"name":"a","type":"UPDATE_LOAD"}]`},
		{`{"type": "REGISTER", "name": "a", "cores": 8, "load": 0.5, "token": "t"}`,
			`[{"cores":8,"load":0.5,"name":"a","type":"REGISTER"}]`},
		{`{"type": "UPDATE_LOAD", "name": "a", "load": 0.7, "request_id": 1}`,
			`[{"cores":8,"load":0.7,"name":"a","type":"REGISTER"}]`},
		{`{"type": "REGISTER", "name": "a"}`, `[{"name":"a","type":"REGISTER"}]`},
	} {
		must[map[string]any](t)(gate.dispatch(t.Context(), parseRequest(gate, tc.message)))
		got, _ := json.Marshal(must[map[string]any](t)(gate.dispatch(t.Context(),
			parseRequest(gate, `{"type": "REQUEST_CPU"}`)))["registered"])
		if string(got) != tc.want {
			t.Errorf("%s: %s, want %s", tc.message, got, tc.want)
		}
	}
}

// failingConn is a connection that cannot be written to if writesFail is set.
type failingConn struct {
	net.Conn
	writesFail bool
}

func (c *failingConn) Write(b []byte) (int, error) {
	if c.writesFail {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

// A message or a grant goes to another client if the answer that carries it cannot be written.
func TestFailedAnswerReturnsMessageAndGrant(t *testing.T) {
	s := startService(t, newTestPeer(t))
	gate := must[*Gate](t)(s.NewGate(t.TempDir(), true, func() string { return "" }))
	request := func(writesFail bool, text string) (answer map[string]any) {
		serverEnd, clientEnd := net.Pipe()
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			gate.serveConn(t.Context(), &failingConn{serverEnd, writesFail}, func() {})
		}()
		if _, err := clientEnd.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(text))),
			text...)); err != nil {
			t.Error(err)
		}

		var head [4]byte
		if _, err := io.ReadFull(clientEnd, head[:]); err == nil {
			b := make([]byte, binary.BigEndian.Uint32(head[:]))
			if _, err := io.ReadFull(clientEnd, b); err != nil {
				t.Error(err)
			}
			answer = parseObject(b)
		}

		clientEnd.Close()
		<-ended
		return answer
	}

	request(false, `{"type": "CREATE_QUEUE", "name": "q"}`)
	request(false, `{"type": "CREATE_SEMAPHORE", "name": "s"}`)
	request(false, `{"type": "SEND_MESSAGE", "queue": "q", "message": "hello"}`)
	for _, writesFail := range []bool{true, false} {
		message := request(writesFail, `{"type": "RECEIVE_MESSAGE", "queue": "q"}`)
		grant := request(writesFail, `{"type": "WAIT_SEMAPHORE", "name": "s", "timeout": 5, "hold": 3600}`)
		if writesFail != (message == nil) || (!writesFail && (message["message"] != "hello" || grant["grant"] == nil)) {
			t.Errorf("shut %v: %v, %v", writesFail, message, grant)
		}
	}

	if q := must[Queues](t)(s.queues.list(t.Context(), struct{}{})).Queues[0]; q.Ready+q.InFlight != 0 {
		t.Errorf("received messages are still in the queue: %+v", q)
	}
}
