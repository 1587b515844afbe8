package admin

import (
	"context"
	"errors"
	"slices"
	"testing"

	"dfs/net/fault"
)

// asks are the verbs that change nothing, or only this machine.
var asks = []string{"status", "where", "stat", "layout", "conversion", "planlayout", "tokens", "durable", "wait",
	"fsck", "locks", "sessions", "users", "events", "nearby", "peer", "audit", "unmount", "stop", "record",
	"find", "snapshots", "findinsnapshot", "diffsnapshots", "treesettings", "writers", "sent-alerts",
	"activity", "pin", "disks", "trash-list", "du", "watch", "quotas", "shared-list", "logins", "people",
	"versions", "version-read", "unsent",
	"capacity"}

// Every verb of the control socket is either an administrative act or known to be none.
func TestEveryVerbHasItsRule(t *testing.T) {
	full := question{Path: "/d", Text: "start", Yes: true, Token: &TokenAsk{Role: "user"},
		Remove: &RemoveAsk{Peer: "host-b"}, Care: &Maintenance{Peer: "host-b"}, Backup: &backupAsk{Remove: "1"},
		Drain: &Drain{Peer: "host-b"}, Role: &PeerRole{Peer: "host-b", Role: "user"},
		Trash: &TrashAsk{Path: "/d", Yes: true}, DropState: DropStateAsk{Yes: true}}
	for verb := range (&control{}).verbs() {
		a, acts := actOf(verb, full)
		if acts == slices.Contains(asks, verb) || acts && a.what == "" {
			t.Errorf("%s: is it an administrative act? Add it to actOf or to asks", verb)
		}
	}
	for verb, q := range map[string]question{
		"remove": {Remove: &RemoveAsk{DryRun: true}}, "drain": {Drain: &Drain{Look: true}}, "rebalance": {Text: "plan"},
		"scrub": {Text: "status"}, "recover": {}, "rejoin": {},
	} {
		if a, acts := actOf(verb, q); acts {
			t.Errorf("%s only looks, and is %+v", verb, a)
		}
	}
	if a, _ := actOf("revoke", question{Text: "a\x1b[2Jb\nc"}); a.on != "a\ufffd[2Jb\ufffdc" {
		t.Errorf("%q can control a terminal", a.on)
	}
}

// ranked is a Node of which only the role and one directory matter.
type ranked struct {
	Node
	role string
	uid  uint32
}

func (r ranked) Rank() (string, []string) { return r.role, []string{"host-a", "host-b"} }

func (r ranked) SetRole(context.Context, PeerRole) (PeerRole, error) { return PeerRole{}, nil }

func (r ranked) Stat(context.Context, string) (FileStat, error) { return FileStat{UID: r.uid}, nil }

// remembers is a Node that remembers the last act.
type remembers struct {
	Node
	last *Act
}

func (r remembers) Record(a Act) { *r.last = a }

func (r remembers) Audit(context.Context) (Audit, error) { return Audit{}, nil }

func TestRecordForOtherPrograms(t *testing.T) {
	var last Act
	record := (&control{node: remembers{last: &last}}).verbs()["record"]
	if _, err := record(t.Context(), question{}); !errors.Is(err, fault.Invalid) {
		t.Errorf("no act: %v", err)
	}
	_, err := record(t.Context(), question{Act: &Act{Who: "ann (7)", What: "quota\nset", On: "user:bob", Result: Done}})
	if want := (Act{Who: "ann (7)", What: "quota\ufffdset", On: "user:bob", Result: Done}); err != nil || last != want {
		t.Errorf("%+v %v", last, err)
	}
}

func TestWhoMayAdminister(t *testing.T) {
	token, layout, leave := question{Token: &TokenAsk{}}, question{Path: "/d", Text: "copies=2"}, question{}
	for _, x := range []struct {
		role, verb string
		q          question
		user       int
		owner      uint32
		ok         bool
	}{
		{"admin", "token", token, 0, 0, true}, {"admin", "setlayout", layout, 0, 7, true},
		{"user", "token", token, 0, 0, false}, {"reader", "token", token, 7, 7, false},
		{"user", "setlayout", layout, 7, 7, true}, {"user", "setlayout", layout, 7, 8, false},
		{"user", "setlayout", layout, 0, 0, false}, {"reader", "setlayout", layout, 7, 7, false},
		{"user", "leave", leave, 0, 0, true}, {"reader", "leave", leave, 0, 0, true},
	} {
		a, _ := actOf(x.verb, x.q)
		c := &control{node: ranked{role: x.role, uid: x.owner}}
		err := c.permits(context.WithValue(t.Context(), userKey{}, x.user), a, x.q)
		next := "the same command on host-a, or on host-b"
		if x.role == "user" && x.verb == "setlayout" {
			next = ownLayout + ", without sudo; for others " + next
		}
		if (err == nil) != x.ok || err != nil && (!errors.Is(err, fault.Permission) || fault.NextStep(err) != next) {
			t.Errorf("%s by user %d of a machine with the role %s: %v, next %q", x.verb, x.user, x.role, err,
				fault.NextStep(err))
		}
	}
}
