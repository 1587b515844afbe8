package control

import (
	"context"
	"errors"
	"strconv"
	"testing"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link/linktest"
	"dfs/sched/trust"
	"dfs/sched/worker"
)

func TestOnlyTheOwnersTasksAreTrusted(t *testing.T) {
	registry := trust.NewOwnTaskRegistry()
	data := t.TempDir()
	defer registry.Close()
	if err := registry.ServeDir(data); err != nil {
		t.Fatal(err)
	}

	cluster := linktest.New(t)
	others := t.Context()
	s := startService(t, cluster.Peer("dev"))
	stranger := cluster.Peer("stranger")
	s.trust = trust.Find(t.Context(), data)
	s.feeder.trust = s.trust
	s.submitter.abilities = func() uint64 { return plane.RuntimesOf("native" + plane.ForTrusting) }
	owner := s.withTrust(t.Context(), true)

	submit := func(ctx context.Context, key string) uint64 {
		return must[Submitted](t)(s.submitter.submit(ctx, TaskAsk{Command: []string{"sh"}, Key: key})).firstID
	}
	check := func(what string, id uint64, want bool) plane.Task {
		t.Helper()
		r := must[plane.Reply](t)(s.log.askFresh(t.Context(), plane.AskTaskWithProgram(id)))
		if must[bool](t)(s.trust.Has(t.Context(), trust.TaskMarks(id, r.Program, r.Tasks[0].Spec)[0])) != want {
			t.Errorf("%s: trusted is not %t", what, want)
		}
		return r.Tasks[0]
	}

	own := check("the owner's task", submit(owner, ""), true)
	foreign := check("another caller's task", submit(others, ""), false)
	copied := mustPropose(t, stranger, &plane.Submit{Key: "key", Tasks: []plane.Spec{own.Spec}}).ID
	check("another machine's copy", copied, false)
	check("that copy, found by the owner's key", submit(owner, "key"), false)

	for _, parent := range []bool{true, false} {
		host := s.NewHost(worker.Job{Task: own, Trusted: parent})
		id := must[any](t)(host.spawn(owner, hostCallArgs{Program: "#!/bin/sh"}))
		check("a child", must[uint64](t)(strconv.ParseUint(id.(string), 10, 64)), parent)
	}
	_, err := s.submitter.submit(others, TaskAsk{Command: []string{"sh"}, Runtime: own.Runtime})
	if !errors.Is(err, fault.Invalid) {
		t.Errorf("a client names the runtime %s: %v", own.Runtime, err)
	}

	typed := worker.StdinChunk{Data: []byte("ls")}
	other := worker.StdinChunk{Data: []byte("id")}
	defer must[func()](t)(s.trust.Lend(t.Context(), forwardStdinRequest{own.ID, typed}.mark()))()
	for part, want := range map[*forwardStdinRequest]error{
		{own.ID, typed}:     nil,
		{own.ID, other}:     fault.Permission,
		{foreign.ID, other}: nil,
	} {
		// Relayed requests come from the daemon, which is a process of the owner.
		if err := s.feeder.checkOrigin(owner, *part); !errors.Is(err, want) {
			t.Errorf("%q for task %d: %v, want %v", part.Data, part.Task, err, want)
		}
	}
}
