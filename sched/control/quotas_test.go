package control

import (
	"context"
	"slices"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/sched/plane"
)

type auditRecorder []admin.Act

func (a *auditRecorder) Record(_ context.Context, act admin.Act) error {
	*a = append(*a, act)
	return nil
}

// The audit has every change of a quota, also a refused one.
func TestQuotaChangesAreAudited(t *testing.T) {
	var recorded auditRecorder
	s := startService(t, newTestPeer(t))
	s.audit.recorder = &recorded
	ctx := withIdentity(t.Context(), &plane.Identity{UID: 4242})
	limits := map[string]*QuotaLimit{"tasks": {Most: 5, Within: time.Hour}, "keys": nil}
	if _, err := s.quotas.set(ctx, QuotaAsk{Account: "user:ann", Limits: limits}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.quotas.set(ctx, QuotaAsk{Account: "ann", Limits: limits}); err == nil {
		t.Fatal("an account without a kind has a quota")
	}

	wantAction := "quota set keys=none,tasks=5/1h0m0s"
	if len(recorded) != 2 ||
		recorded[0] != (admin.Act{Who: "4242", What: wantAction, On: "user:ann", Result: admin.Done}) ||
		recorded[1].What != wantAction || recorded[1].Result == admin.Done {
		t.Errorf("%+v", recorded)
	}
}

// The audit has the other acts that need the role admin.
func TestSchedulerChangesAreAudited(t *testing.T) {
	var recorded auditRecorder
	s := startService(t, newTestPeer(t))
	s.audit.recorder = &recorded
	ctx := withIdentity(t.Context(), &plane.Identity{UID: 4242})

	_, setErr := s.schedule.setDiscipline(ctx, DisciplineAsk{Discipline: "sjf"})
	_, unknownErr := s.schedule.setDiscipline(ctx, DisciplineAsk{Discipline: "none"})
	_, cacheErr := s.schedule.setResultCache(ctx, Results{Most: 5, Fresh: time.Hour})
	_, resumeErr := s.deadlocks.resume(ctx, struct{}{})

	want := auditRecorder{
		{Who: "4242", What: "sched discipline set sjf", Result: admin.Done},
		{Who: "4242", What: "sched discipline set none", Result: admin.ResultOf(unknownErr)},
		{Who: "4242", What: "sched cache set --entries 5 --keep 1h0m0s", Result: admin.Done},
		{Who: "4242", What: "plane resume", Result: admin.ResultOf(resumeErr)},
	}
	if setErr != nil || unknownErr == nil || cacheErr != nil || !slices.Equal(recorded, want) {
		t.Errorf("%+v; %v, %v, %v", recorded, setErr, unknownErr, cacheErr)
	}
}
