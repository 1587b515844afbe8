package control

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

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
	otherCtx := t.Context()
	s := startService(t, cluster.Peer("dev"))
	stranger := cluster.Peer("stranger")
	s.trust = trust.Find(t.Context(), data)
	s.feeder.trust = s.trust
	s.submitter.abilities = func() uint64 { return plane.RuntimesOf("native" + plane.ForTrusting) }
	ownerCtx := s.withTrust(t.Context(), true)

	submit := func(ctx context.Context, key string) uint64 {
		return must[Submitted](t)(s.submitter.submit(ctx, TaskAsk{Command: []string{"sh"}, Key: key})).firstID
	}
	checkTrusted := func(name string, id uint64, want bool) plane.Task {
		t.Helper()
		reply := must[plane.Reply](t)(s.log.askFresh(t.Context(), plane.AskTaskWithProgram(id)))
		if must[bool](t)(s.trust.Has(t.Context(), trust.TaskMarks(id, reply.Program, reply.Tasks[0].Spec)[0])) != want {
			t.Errorf("%s: trusted is not %t", name, want)
		}
		return reply.Tasks[0]
	}

	ownTask := checkTrusted("the owner's task", submit(ownerCtx, ""), true)
	foreignTask := checkTrusted("another caller's task", submit(otherCtx, ""), false)
	copied := mustPropose(t, stranger, &plane.Submit{Key: "key", Tasks: []plane.Spec{ownTask.Spec}}).ID
	checkTrusted("another machine's copy", copied, false)
	checkTrusted("that copy, found by the owner's key", submit(ownerCtx, "key"), false)

	for _, id := range must[Submitted](t)(s.submitter.batch(ownerCtx, scriptBatch(3, 0))).IDs {
		checkTrusted("a task of the owner's batch", must[uint64](t)(strconv.ParseUint(id, 10, 64)), true)
	}

	for id, isTrusted := range map[uint64]bool{ownTask.ID: true, foreignTask.ID: false} {
		mustPropose(t, stranger, &plane.Cancel{ID: id})
		limits := RetryLimits{Timeout: time.Hour, Memory: 1 << 30, CPUs: 2}
		must[Retried](t)(s.submitter.retry(ownerCtx, TaskRetry{TaskName: TaskName{ID: taskID(id)}, Limits: limits}))
		checkTrusted("the owner's retry with new limits", id, isTrusted)
	}

	for _, parentTrusted := range []bool{true, false} {
		host := s.NewHost(worker.Job{Task: ownTask, Trusted: parentTrusted})
		id := must[any](t)(host.spawn(ownerCtx, hostCallArgs{Program: "#!/bin/sh"}))
		checkTrusted("a child", must[uint64](t)(strconv.ParseUint(id.(string), 10, 64)), parentTrusted)
	}
	_, err := s.submitter.submit(otherCtx, TaskAsk{Command: []string{"sh"}, Runtime: ownTask.Runtime})
	if !errors.Is(err, fault.Invalid) {
		t.Errorf("a client names the runtime %s: %v", ownTask.Runtime, err)
	}

	ownerInput := worker.StdinChunk{Data: []byte("ls")}
	foreignInput := worker.StdinChunk{Data: []byte("id")}
	defer must[func()](t)(s.trust.Lend(t.Context(), forwardStdinRequest{ownTask.ID, ownerInput}.mark()))()
	for request, want := range map[*forwardStdinRequest]error{
		{ownTask.ID, ownerInput}:       nil,
		{ownTask.ID, foreignInput}:     fault.Permission,
		{foreignTask.ID, foreignInput}: nil,
	} {
		// Relayed requests come from the daemon, which is a process of the owner.
		if err := s.feeder.checkOrigin(ownerCtx, *request); !errors.Is(err, want) {
			t.Errorf("%q for task %d: %v, want %v", request.Data, request.Task, err, want)
		}
	}
}
