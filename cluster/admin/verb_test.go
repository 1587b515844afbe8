package admin_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
	"dfs/net/fault"
)

var update = flag.Bool("update", false, "write the effects in testdata/verbs.txt anew")

// The users who ask. All files belong to owner.
const root, owner, other = 0, 54321, 54322

// recordingPeer is a ready and healthy ManagedPeer that records its calls and its audit records, in their order.
type recordingPeer struct {
	admintest.Stub
	role         string
	calls        []string
	auditRecords []admin.Act
}

func newRecordingPeer(role string) *recordingPeer {
	p := &recordingPeer{role: role}
	p.Stub = func(method string, doc any, args ...any) error {
		switch doc := doc.(type) {
		case *admin.Status:
			doc.Self.Ready = true
			doc.Cluster.Health = admin.Healthy
		case *admin.FileStat:
			doc.UID = owner
		case *admin.Token:
			doc.ID = "t1"
		case *bool:
			*doc = true
		}
		list, err := json.Marshal(append([]any{}, args...))
		p.calls = append(p.calls, method+string(list))
		return err
	}
	return p
}

func (p *recordingPeer) Rank() (string, []string) { return p.role, []string{"host-a", "host-b"} }

func (p *recordingPeer) Attend(context.Context) (end func()) {
	p.calls = append(p.calls, "Attend")
	return func() {}
}

func (p *recordingPeer) Record(a admin.Act) {
	p.calls = append(p.calls, fmt.Sprintf("audit %q on %q: %s", a.What, a.On, a.Result))
	p.auditRecords = append(p.auditRecords, a)
}

// reply is the HTTP status of an answer, with the fields of a refusal.
type reply struct {
	code         int
	Kind         fault.Kind
	Detail, Next string
}

// askAs sends a user's question, such as `stat {"path":"/d"}`, to the public socket of n.
func askAs(t *testing.T, n admin.ManagedPeer, user uint32, question string) reply {
	verb, body, _ := strings.Cut(question, " ")
	ctx := admin.WithCaller(t.Context(), admin.CallerCredentials{UID: user})
	_, public := admin.Handlers(n)
	w := httptest.NewRecorder()
	public.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/v1/"+verb, strings.NewReader(body)))

	r := reply{code: w.Code}
	if r.code != http.StatusOK {
		if err := json.Unmarshal(w.Body.Bytes(), &r); err != nil {
			t.Fatalf("%s: %d %s", question, w.Code, w.Body)
		}
	}
	return r
}

// describeEffects describes what happens when root asks an admin.
func describeEffects(t *testing.T, question string) string {
	w := newRecordingPeer("admin")
	r := askAs(t, w, root, question)
	return strings.TrimSpace(strings.Join(append(w.calls, fmt.Sprint(r.code, " ", r.Detail)), "; "))
}

// describeRights describes who may ask a peer of each role, and whose question is recorded.
func describeRights(t *testing.T, question string) string {
	var roles []string
	for _, role := range []string{"admin", "user", "reader"} {
		text := role + ":"
		for _, user := range []uint32{root, owner, other} {
			w := newRecordingPeer(role)
			if askAs(t, w, user, question).Kind == fault.Permission {
				text += " no"
			} else {
				text += " yes"
			}
			if len(w.auditRecords) > 0 {
				text += "*"
			}
		}
		roles = append(roles, text)
	}
	return strings.Join(roles, ", ")
}

// Released verbs keep their arguments, their rights and their audit records.
func TestVerbsKeepArgumentsRightsAndAuditRecords(t *testing.T) {
	const file = "testdata/verbs.txt"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}

	var table strings.Builder
	for line := range strings.Lines(string(text)) {
		switch line[0] {
		case '\t':
		case '#', '\n':
			table.WriteString(line)
		default:
			row := fmt.Sprintf("%s\t%s\n\t%s\n", line, describeEffects(t, line), describeRights(t, line))
			table.WriteString(row)
			if !*update && !strings.Contains(string(text), "\n"+row) {
				t.Errorf("this row differs from %s:\n%s", file, row)
			}
		}
	}

	for _, verb := range admin.Verbs() {
		if !strings.Contains(string(text), "\n"+verb+" ") {
			t.Errorf("%s has no question for the verb %q", file, verb)
		}
	}

	if *update {
		if err := os.WriteFile(file, []byte(table.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPermissionErrorNamesAdminPeers(t *testing.T) {
	const admins = "the same command on host-a, or on host-b"
	const setfattr = "for your own directory: setfattr -n user.dfs.layout -v copies=2 DIRECTORY, without sudo"
	for _, c := range []struct{ role, question, next string }{
		{"user", `token {"token":{}}`, admins},
		{"reader", `setlayout {"path":"/d"}`, admins},
		{"user", `setlayout {"path":"/d"}`, setfattr + "; for others " + admins},
	} {
		if r := askAs(t, newRecordingPeer(c.role), root, c.question); r.Kind != fault.Permission || r.Next != c.next {
			t.Errorf("%s on a peer with the role %s: %+v", c.question, c.role, r)
		}
	}
}

func TestRestoreThatReplacesFilesIsAuditedForAnyUser(t *testing.T) {
	for _, failure := range []error{nil, fault.New("restore", fault.CutOff, "midway")} {
		for replaced := range 2 {
			w := newRecordingPeer("admin")
			w.Stub = func(_ string, doc any, _ ...any) error {
				*doc.(*admin.VersionsRestored) = admin.VersionsRestored{Restored: 1, Replaced: replaced}
				return failure
			}
			askAs(t, w, other, `version-restore {"version":{"path":"/d"}}`)
			if len(w.auditRecords) != replaced {
				t.Errorf("%d files are replaced, the error is %v, and the audit has %+v",
					replaced, failure, w.auditRecords)
			}
		}
	}
}

func TestRecordVerbAddsSanitizedAuditRecord(t *testing.T) {
	w := newRecordingPeer("admin")
	askAs(t, w, root, `record {"act":{"who":"ann (7)","what":"quota\nset","on":"user:bob","result":"done"}}`)
	want := []admin.Act{{Who: "ann (7)", What: "quota\ufffdset", On: "user:bob", Result: admin.Done}}
	if !slices.Equal(w.auditRecords, want) {
		t.Errorf("%+v", w.auditRecords)
	}
}

type removedPeer struct{ *recordingPeer }

func (removedPeer) RemovedErr() error { return fault.New("change", fault.ReadOnly, "removed") }

func TestRemovedPeerRefusesChangesButAllowsRecovery(t *testing.T) {
	for question, refused := range map[string]bool{
		`createsnapshot {"path":"/d"}`:                   true,
		`trash-empty {"trash":{"path":"/d","yes":true}}`: true,
		`trash-empty {"trash":{"path":"/d"}}`:            false,
		`remove {"remove":{"peer":"b"}}`:                 false,
		`disk-add {"disk":{"path":"/mnt/b"}}`:            false,
		`backup {"backup":{"set":{"path":"/d"}}}`:        true,
		`backup {"backup":{"remove":"1f"}}`:              false,
		`recover {"yes":true}`:                           false,
		`rejoin {"yes":true}`:                            false,
		`leave {}`:                                       false,
	} {
		r := askAs(t, removedPeer{newRecordingPeer("admin")}, root, question)
		if (r.Kind == fault.ReadOnly) != refused {
			t.Errorf("%s: %+v", question, r)
		}
	}
}
