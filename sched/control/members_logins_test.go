package control

import (
	"errors"
	"testing"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link/linktest"
	"dfs/sched/worker"
)

func TestMemberKeepsItsNameOnPeersWithoutTheAccount(t *testing.T) {
	cluster := linktest.New(t)
	home := New(cluster.Peer("home"), nil)
	home.tasks.logins.lookUp = func(uint32) string { return "cy" }
	other := New(cluster.Peer("other"), nil)
	other.submitter.checkReadable = func(*plane.Identity, string) error { return nil }
	limits := map[string]*QuotaLimit{"tasks": {Most: 1, Within: time.Hour}}
	must[Quota](t)(other.quotas.set(t.Context(), QuotaAsk{Account: "user:cy", Limits: limits}))

	spec := plane.Spec{Name: "x", Runtime: "auto", Home: "home", Command: []string{"true"}}
	op := &plane.Submit{Owner: plane.MemberOwner(1002), Tasks: []plane.Spec{spec}}
	id := must[Submitted](t)(home.submitter.propose(t.Context(), op)).IDs[0]
	parent := must[plane.Task](t)(other.tasks.find(t.Context(), id))
	must[TaskInfo](t)(other.tasks.cancel(t.Context(), TaskName{ID: id, Now: true}))

	for owner, want := range map[string]int{"cy": 1, "1002": 1, "ann": 0} {
		history := must[Tasks](t)(other.tasks.history(t.Context(), TaskFilter{Owner: owner}))
		if len(history.Tasks) != want || (want > 0 && history.Tasks[0].ShownOwner() != "cy") {
			t.Errorf("the history of %s: %+v", owner, history.Tasks)
		}
	}
	_, err := other.NewHost(worker.Job{Task: parent}).dispatch(t.Context(), "spawn", hostCallArgs{Program: "#!/bin/sh"})
	if !errors.Is(err, fault.Quota) {
		t.Errorf("a child above the quota: %v", err)
	}
}

func TestNameOutlastsAFailedLookup(t *testing.T) {
	logins := &memberLogins{lookUp: func(uint32) string { return "" }}
	logins.byOwner.Store(plane.MemberOwner(1002), knownLogin{name: "cy"})

	if got := logins.of(plane.MemberOwner(1002)); got != "cy" {
		t.Errorf("the name is %q, want cy", got)
	}
}
