package simcmd

import (
	"strings"
	"testing"

	"dfs/cmd/internal/cli"
	"dfs/osmodel/exercises"
)

// ipcResults returns the result of each call, which is a received text, an errno or error, "waits" or "done", and the
// processes that it woke.
func ipcResults(doc map[string]any) string {
	var results []string
	for _, s := range doc["steps"].([]any) {
		step := s.(map[string]any)
		result := step["outcome"].(string)
		if m, ok := step["message"].(map[string]any); ok {
			result = m["text"].(string)
		} else if errno, ok := step["errno"].(string); ok {
			result = errno
		}
		for _, w := range step["woken"].([]any) {
			wake := w.(map[string]any)
			result += "+" + wake["who"].(string)
			if m, ok := wake["message"].(map[string]any); ok {
				result += ":" + m["text"].(string)
			}
		}
		results = append(results, result)
	}
	return strings.Join(results, " ")
}

func loadIPCExercise(t *testing.T, name string) (trace string, args []string) {
	t.Helper()
	exercise, err := exercises.Find(name)
	if err != nil || exercise == nil {
		t.Fatal(name, err)
	}
	return exercise.Trace, append([]string{"ipc"}, exercise.Flags...)
}

// The golden cases of queues: the highest priority first, in order within one; types selected as msgrcv(2) says.
func TestSimQueuesDeliverByPriorityAndType(t *testing.T) {
	for name, want := range map[string]string{
		"ipc-priorities": "done done done done EAGAIN EMSGSIZE b c a d EAGAIN",
		"ipc-types":      "done done done done x z y w ENOMSG",
	} {
		trace, args := loadIPCExercise(t, name)
		if got := ipcResults(runSimJSON(t, trace, args...)); got != want {
			t.Errorf("%s: %s\nwant %s", name, got, want)
		}
	}
}

func TestSimQueuesWaitAndWake(t *testing.T) {
	posix := "N notify\nR receive\nA send 1\nB send 2 7\nC send 3\nD send 4 9\n" +
		"C expire\nR receive\nR receive\nR receive 3\nR send x 32768\n"
	doc := runSimJSON(t, posix, "ipc", "--object", "posix", "--messages", "1", "--bytes", "4")
	if got, want := ipcResults(doc), "done waits done+R:1 done waits waits done+C 2+D 4 EMSGSIZE EINVAL"; got != want {
		t.Errorf("%s\nwant %s", got, want)
	}

	expectJSON(t, "notified", doc["steps"].([]any)[3].(map[string]any)["notified"], `"N"`)

	sysv := "R receive 2\nA send abc 1\nB send de 2\nC try-send f 1\nD receive 1 2\n" +
		"D receive 1 2 truncate\nE receive 9\nE remove\nE receive\n"
	doc = runSimJSON(t, sysv, "ipc", "--object", "sysv", "--bytes", "4")
	if got, want := ipcResults(doc), "waits done waits done E2BIG ab+B+R:de waits done+E EIDRM"; got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
	expectJSON(t, "state", []any{doc["messages"], doc["senders"], doc["receivers"]}, "[[],[],[]]")
}

// After a signal the signaller goes on (Mesa). Or the signalled process runs at once, and the signaller runs before all
// processes that wait to enter (Hoare).
func TestSimMonitorFollowsMesaOrHoareSemantics(t *testing.T) {
	trace, _ := loadIPCExercise(t, "ipc-signal")
	for signal, want := range map[string]string{
		"mesa":  "done waits done waits done done+rival done+consumer done",
		"hoare": "done waits done waits waits+consumer error error done+producer",
	} {
		if got := ipcResults(runSimJSON(t, trace, "ipc", "--signal", signal)); got != want {
			t.Errorf("%s: %s\nwant %s", signal, got, want)
		}
	}

	doc := runSimJSON(t, "A enter\nA wait c\nB enter\nC enter\nB signal c\n", "ipc", "--signal", "hoare")
	expectJSON(t, "state", []any{doc["schema"], doc["inside"], doc["urgent"], doc["entry"], doc["conditions"]},
		`[1,"A",["B"],["C"],{}]`)
	doc = runSimJSON(t, "A enter\nA wait c\nB enter\nC enter\nB signal c\n", "ipc", "--signal", "mesa")
	expectJSON(t, "state", []any{doc["inside"], doc["urgent"], doc["entry"], doc["conditions"]},
		`["B",[],["C","A"],{}]`)
	doc = runSimJSON(t, "A enter\nA wait c\n", "ipc")
	expectJSON(t, "free", []any{doc["inside"], doc["conditions"]}, `[null,{"c":["A"]}]`)
}

func TestSimIPCRejectsInvalidCallsAndFlags(t *testing.T) {
	for text, args := range map[string][]string{
		"A enter":     {"--object", "posix"},
		"A send x":    {"--object", "sysv"},
		"A remove":    {"--object", "posix"},
		"A wait":      {},
		"A try-enter": {},
		"A leave":     {"--signal", "loud"},
		"A receive":   {"--object", "sysv", "--messages", "3"},
		"A receive 1": {"--object", "posix", "--bytes", "0"},
		"B receive x": {"--object", "posix"},
		"B enter":     {"--object", "door"},
		"":            {},
	} {
		if code, _, stderr := runSim(t, text, append([]string{"ipc", "--trace", "-"}, args...)...); code != cli.Usage {
			t.Errorf("%q %v: %d %s", text, args, code, stderr)
		}
	}
}
