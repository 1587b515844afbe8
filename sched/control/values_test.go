package control

import (
	"encoding/json"
	"strings"
	"testing"

	"dfs/osmodel/kv"
	"dfs/sched/plane"
)

// A value comes back as it was set, even a string that looks like another JSON type.
func TestValuesKeepTheirType(t *testing.T) {
	s := startService(t, newTestPeer(t))
	gate := must[*Gate](t)(s.NewGate(t.TempDir(), true, func() string { return "" }))
	request := func(text string) string {
		t.Helper()
		return string(compactJSON(must[map[string]any](t)(gate.dispatch(t.Context(), parseRequest(gate, text)))))
	}

	request(`{"type": "CREATE_QUEUE", "name": "q"}`)
	for _, value := range []string{
		`"90210"`, `"null"`, `"1e8"`, `"true"`, `""`, `" 5 "`, `"\"5\""`, `"{\"a\": 1}"`, `"hello"`,
		`"<&>"`, `"5\t\r\t\r"`,
		`90210`, `null`, `1e8`, `100000000.0`, `true`, `9007199254740993`, `12345678901234567890123`, `1.10`, `-0`,
		`[]`, `{"b":1,"a":[2,"3"]}`, `{"tag":"<b>"}`,
	} {
		request(`{"type": "SET_MEM", "key": "k", "value": ` + value + `}`)
		if got := request(`{"type": "GET_MEM", "key": "k"}`); !strings.Contains(got, `"value":`+value+`}`) {
			t.Errorf("set %s, got %s", value, got)
		}

		request(`{"type": "SEND_MESSAGE", "queue": "q", "message": ` + value + `}`)
		if got := request(`{"type": "RECEIVE_MESSAGE", "queue": "q"}`); !strings.Contains(got, `"message":`+value+`,`) {
			t.Errorf("sent %s, got %s", value, got)
		}

		// Everything else sees the text itself.
		var text string
		if json.Unmarshal([]byte(value), &text) != nil || value == "null" {
			text = value
		}
		entries := must[Entries](t)(s.keys.get(t.Context(), KVAsk{Key: "k"}))
		if got := string(entries.Entries[0].Raw()); got != text {
			t.Errorf("set %s, dfsctl kv get shows %q", value, got)
		}

		swap := KVTxn{
			If:   []KVIf{{Key: "k", Value: []byte(text)}},
			Then: []KVStep{{Do: "set", Key: "k", Value: []byte("new")}},
		}
		if committed := must[Committed](t)(s.keys.txn(t.Context(), swap)); !committed.Succeeded {
			t.Errorf("set %s, and dfsctl kv cas k %q fails", value, text)
		}
	}
}

// Values that dfsctl or an earlier version have stored keep their meaning.
func TestValuesStoredByEarlierVersionsKeepMeaning(t *testing.T) {
	s := startService(t, newTestPeer(t))
	gate := must[*Gate](t)(s.NewGate(t.TempDir(), true, func() string { return "" }))
	for stored, want := range map[string]string{
		`90210`:    `90210`,
		`null`:     `null`,
		`hello`:    `"hello"`,
		`"5"`:      `"5"`,
		"5\n":      `5`,
		`{"a": 1}`: `{"a":1}`,
		"\xff":     `"\ufffd"`,
	} {
		txn := kv.Txn{Then: []kv.Step{{Do: kv.Set, Key: "k", Value: []byte(stored)}}}
		must[plane.Result](t)(s.log.propose(t.Context(), &plane.Commit{Txn: txn}))
		answer := must[map[string]any](t)(gate.dispatch(t.Context(),
			parseRequest(gate, `{"type": "GET_MEM", "key": "k"}`)))
		// compilers differ in their escapes
		if got := compactJSON(answer["value"]); !sameJSONValue(got, json.RawMessage(want)) {
			t.Errorf("%q is %s, want %s", stored, got, want)
		}
	}
}

func FuzzValues(f *testing.F) {
	for _, v := range []string{`"5"`, `5`, `"5\t\r\t\r"`, `null`, `"null"`, `{"a":1}`} {
		f.Add([]byte(v))
	}
	f.Fuzz(func(t *testing.T, v []byte) {
		messages := parseMessages([]byte(`{"v":` + string(v) + `}`))
		if len(messages) != 1 || messages[0].parseErr != nil {
			t.Skip()
		}
		in := (&jsonRequestFieldReader{values: messages[0].values, body: messages[0].body}).raw("v")
		if out := compactJSON(decodeValue(encodeValue(in))); !sameJSONValue(in, out) {
			t.Errorf("%s came back as %s", in, out)
		}
	})
}

// sameJSONValue compares JSON strings by their decoded value, and everything else by its bytes.
func sameJSONValue(a, b json.RawMessage) bool {
	var x, y string
	if json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && a[0] == b[0] {
		return x == y
	}
	return string(a) == string(b)
}
