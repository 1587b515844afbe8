package planehost

import (
	"reflect"
	"testing"
	"time"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/cluster/state/statetest"
	"dfs/cluster/statelog"
	"dfs/net/latency"
	"dfs/sched/plane"
)

const doublingDelay = 4 * latency.Usual // the delay that doubles the times of sessions

// newBackendWithSession returns a SidecarBackend whose only session was last renewed at time 0.
func newBackendWithSession(t *testing.T, delay time.Duration, home string) (backend *SidecarBackend, session uint64) {
	local, err := statetest.New(mem.New(), map[byte]state.SubStateMachine{state.TagPlane: plane.Part{}}, 1, 1, time.Now)
	if err != nil {
		t.Fatal(err)
	}

	open := &plane.Open{TTL: int64(shortestTTL), Owner: "owner", Home: home}
	for _, body := range [][]byte{state.Encode(state.RaiseFormatLevel{Level: level.Newest}), plane.Encode(open)} {
		if _, err := local.Propose(body); err != nil {
			t.Fatal(err)
		}
	}

	backend = &SidecarBackend{Deps: Deps{State: &statelog.Client{Machine: local.Machine()}}}
	backend.slowestDelay = func() time.Duration { return delay }
	if err := backend.readAlarms(); err != nil || len(backend.alarms) != 1 {
		t.Fatalf("%d alarms (%v)", len(backend.alarms), err)
	}
	for id, alarm := range backend.alarms {
		session = id
		backend.alarms[id] = controlPlaneTimeout{Alarm: alarm.Alarm}
	}
	return backend, session
}

func TestSessionTTLGrowsOnlyOnSlowMachines(t *testing.T) {
	for _, c := range []struct {
		delay time.Duration
		home  string
		grows bool
	}{
		{doublingDelay, "a", true},
		{latency.Usual, "a", false},
		{doublingDelay, "", false},
	} {
		backend, id := newBackendWithSession(t, c.delay, c.home)
		var want plane.Op = &plane.Renew{Sessions: []uint64{id}}
		if c.grows {
			want = &plane.Prolong{Session: id, TTL: int64(2 * shortestTTL)}
		}
		if got := backend.adaptToDelay(&plane.Renew{Sessions: []uint64{id}}); !reflect.DeepEqual(got, want) {
			t.Errorf("%+v: %#v", c, got)
		}
	}
}

func TestLeaderDelaysExpiryOfMachineSessions(t *testing.T) {
	for _, c := range []struct {
		home               string
		delay, now, ledFor time.Duration
		wantExpired        int
	}{
		{"a", 0, shortestTTL, renewalGrace, 1},
		{"a", 0, time.Hour, renewalGrace - 1, 0},
		{"a", doublingDelay, 2*shortestTTL - 1, time.Hour, 0},
		{"a", doublingDelay, 2 * shortestTTL, time.Hour, 1},
		{"", doublingDelay, shortestTTL, 0, 1},
	} {
		backend, _ := newBackendWithSession(t, c.delay, c.home)
		if got := backend.expiredAlarms(c.now, c.ledFor); len(got) != c.wantExpired {
			t.Errorf("%+v: %d alarms ring", c, len(got))
		}
	}
}
