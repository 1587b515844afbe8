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
	"dfs/net/fault"
)

var update = flag.Bool("update", false, "write the effects in testdata/verbs.txt anew")

// The users who send requests. All files belong to owner.
const root, owner, other = 0, 54321, 54322

// reply is the HTTP status of an answer, with the fields of a refusal.
type reply struct {
	code         int
	Kind         fault.Kind
	Detail, Next string
}

// requestAs sends a user's request, such as `stat {"path":"/d"}`, to the public socket of peer.
func requestAs(t *testing.T, peer admin.ManagedPeer, user uint32, request string) reply {
	verb, body, _ := strings.Cut(request, " ")
	ctx := admin.WithCaller(t.Context(), admin.CallerCredentials{UID: user})
	_, public := admin.Handlers(peer)
	w := httptest.NewRecorder()
	public.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/v1/"+verb, strings.NewReader(body)))

	r := reply{code: w.Code}
	if r.code != http.StatusOK {
		if err := json.Unmarshal(w.Body.Bytes(), &r); err != nil {
			t.Fatalf("%s: %d %s", request, w.Code, w.Body)
		}
	}
	return r
}

// describeEffects describes the calls and the reply when root sends the request to an admin peer.
func describeEffects(t *testing.T, request string) string {
	peer := newRecordingPeer("admin")
	r := requestAs(t, peer, root, request)
	return strings.TrimSpace(strings.Join(append(peer.calls, fmt.Sprint(r.code, " ", r.Detail)), "; "))
}

// describeRights lists, for each role of a peer, the users who may send the request. A star marks an audit record.
func describeRights(t *testing.T, request string) string {
	var roles []string
	for _, role := range []string{"admin", "user", "reader"} {
		text := role + ":"
		for _, user := range []uint32{root, owner, other} {
			peer := newRecordingPeer(role)
			if requestAs(t, peer, user, request).Kind == fault.Permission {
				text += " no"
			} else {
				text += " yes"
			}
			if len(peer.auditRecords) > 0 {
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

func TestVerbWithoutHandlerIsUnsupported(t *testing.T) {
	peer := struct{ admin.ManagedPeer }{newRecordingPeer("admin")}

	for _, request := range []string{`quotas {}`, `quota-history {}`, `wait {"path":"/d","text":"durable"}`} {
		if r := requestAs(t, peer, root, request); r.Kind != fault.Unsupported {
			t.Errorf("%s: got %+v, want Unsupported", request, r)
		}
	}
	if verbs := admin.UnhandledVerbs(peer); !slices.Contains(verbs, "quotas") || slices.Contains(verbs, "status") {
		t.Errorf("got the unhandled verbs %q, want quotas but not status", verbs)
	}
}

func TestPermissionErrorNamesAdminPeers(t *testing.T) {
	const adminHint = "the same command on host-a, or on host-b"
	const setfattrHint = "for your own directory: setfattr -n user.dfs.layout -v copies=2 DIRECTORY, without sudo"
	for _, c := range []struct{ role, request, next string }{
		{"user", `token {"token":{}}`, adminHint},
		{"reader", `setlayout {"path":"/d"}`, adminHint},
		{"user", `setlayout {"path":"/d"}`, setfattrHint + "; for others " + adminHint},
	} {
		if r := requestAs(t, newRecordingPeer(c.role), root, c.request); r.Kind != fault.Permission ||
			r.Next != c.next {
			t.Errorf("%s on a peer with the role %s: %+v", c.request, c.role, r)
		}
	}
}

// restoringPeer restores one file, and then returns err.
type restoringPeer struct {
	*recordingPeer
	replaced int
	err      error
}

func (p restoringPeer) RestoreVersions(context.Context, admin.VersionAsk) (admin.VersionsRestored, error) {
	return admin.VersionsRestored{Restored: 1, Replaced: p.replaced}, p.err
}

func TestRestoreThatReplacesFilesIsAuditedForAnyUser(t *testing.T) {
	for _, restoreErr := range []error{nil, fault.New("restore", fault.CutOff, "midway")} {
		for replaced := range 2 {
			peer := newRecordingPeer("admin")
			requestAs(t, restoringPeer{peer, replaced, restoreErr}, other, `version-restore {"version":{"path":"/d"}}`)
			if len(peer.auditRecords) != replaced {
				t.Errorf("%d files are replaced, the error is %v, and the audit has %+v",
					replaced, restoreErr, peer.auditRecords)
			}
		}
	}
}

func TestRecordVerbAddsSanitizedAuditRecord(t *testing.T) {
	peer := newRecordingPeer("admin")
	requestAs(t, peer, root, `record {"act":{"who":"ann (7)","what":"quota\nset","on":"user:bob","result":"done"}}`)
	want := []admin.Act{{Who: "ann (7)", What: "quota\ufffdset", On: "user:bob", Result: admin.Done}}
	if !slices.Equal(peer.auditRecords, want) {
		t.Errorf("%+v", peer.auditRecords)
	}
}

type waitingPeer struct{ *recordingPeer }

func (waitingPeer) FloorErr() error { return fault.New("change", fault.Unsupported, "waits") }

func TestPeerBelowFloorRefusesChangesButManagesMembers(t *testing.T) {
	for request, refused := range map[string]bool{
		`apply-layouts {"path":"/d"}`:             true,
		`backup {"backup":{"set":{"path":"/d"}}}`: true,
		`backup {"backup":{"remove":"1f"}}`:       false,
		`convert {"path":"/d"}`:                   true,
		`disk-add {"disk":{"path":"/mnt/b"}}`:     true,
		`encrypt {}`:                              true,
		`rebalance {"text":"start"}`:              true,
		`rebalance {"text":"status"}`:             false,
		`rebalance {"text":"stop"}`:               false,
		`scrub {"text":"start"}`:                  true,
		`scrub {"text":"pause"}`:                  false,
		`remove {"remove":{"peer":"b"}}`:          false,
		`revoke {"text":"1f"}`:                    false,
		`recover {"yes":true}`:                    false,
		`rejoin {"yes":true}`:                     false,
		`leave {}`:                                false,
	} {
		r := requestAs(t, waitingPeer{newRecordingPeer("admin")}, root, request)
		if (r.Kind == fault.Unsupported) != refused {
			t.Errorf("%s: %+v", request, r)
		}
	}
}

type removedPeer struct{ *recordingPeer }

func (removedPeer) RemovedErr() error { return fault.New("change", fault.ReadOnly, "removed") }

func TestRemovedPeerRefusesChangesButAllowsRecovery(t *testing.T) {
	for request, refused := range map[string]bool{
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
		r := requestAs(t, removedPeer{newRecordingPeer("admin")}, root, request)
		if (r.Kind == fault.ReadOnly) != refused {
			t.Errorf("%s: %+v", request, r)
		}
	}
}
