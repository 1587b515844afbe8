package control

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link/linktest"
)

// scriptBatch returns tasks with different programs, which are padded by some bytes. Their names count from 0.
func scriptBatch(count, padding int) (batch Batch) {
	for i := range count {
		program := fmt.Appendf(nil, "#!/bin/sh\necho %d%s", i, strings.Repeat(" ", padding))
		batch.Tasks = append(batch.Tasks, BatchTask{TaskAsk: TaskAsk{Name: fmt.Sprint(i), Program: program}})
	}
	return batch
}

// countingPeer counts proposals, and loses the answer to one of them.
type countingPeer struct {
	*linktest.Peer
	proposals int
	lostAt    int // 0: none
}

func (p *countingPeer) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	p.proposals++
	if p.proposals == p.lostAt {
		p.LoseAnswers(1)
	}
	return p.Peer.Propose(ctx, op)
}

func newBatchService(t *testing.T) (*Service, *countingPeer) {
	peer := &countingPeer{Peer: newTestPeer(t)}
	return New(peer, nil), peer
}

func storedTasks(t *testing.T, s *Service) (tasks []plane.Task) {
	t.Helper()
	if err := s.tasks.forEachTask(t.Context(), 0, func(task plane.Task) { tasks = append(tasks, task) }); err != nil {
		t.Fatal(err)
	}
	return tasks
}

func TestDifferentProgramsShareOpsAndKeepTheirOrder(t *testing.T) {
	withKey := scriptBatch(9, 0)
	withKey.Tasks[4].Key = "key"
	withRuns := scriptBatch(9, 0)
	withRuns.Tasks[4].Program = withRuns.Tasks[3].Program

	for name, tc := range map[string]struct {
		batch Batch
		ops   int
	}{
		"small programs":   {scriptBatch(250, 0), 3},
		"large programs":   {scriptBatch(25, 50<<10), 3},
		"a key":            {withKey, 3},
		"equal neighbours": {withRuns, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s, peer := newBatchService(t)

			ids := must[Submitted](t)(s.submitter.batch(t.Context(), tc.batch)).IDs

			if len(ids) != len(tc.batch.Tasks) || peer.proposals != tc.ops {
				t.Fatalf("%d ids in %d ops, want %d in %d", len(ids), peer.proposals, len(tc.batch.Tasks), tc.ops)
			}
			for i, text := range ids {
				id := must[uint64](t)(strconv.ParseUint(text, 10, 64))
				got := must[plane.Reply](t)(s.log.askFresh(t.Context(), plane.AskTaskWithProgram(id)))
				want := tc.batch.Tasks[i]
				if got.Tasks[0].Name != want.Name || string(got.Program) != string(want.Program) {
					t.Errorf("id %d is task %s, with the program %.30q", i, got.Tasks[0].Name, got.Program)
				}
			}
		})
	}
}

func TestArraysOfABatchKeepTheLimitOfAnOp(t *testing.T) {
	s, peer := newBatchService(t)
	batch := scriptBatch(3, 0)
	for i := range batch.Tasks {
		batch.Tasks[i].Array = &Array{First: 1, Last: plane.TasksAtOnce / 2}
	}

	ids := must[Submitted](t)(s.submitter.batch(t.Context(), batch)).IDs

	if want := plane.TasksAtOnce / 2 * 3; len(ids) != want || peer.proposals != 2 {
		t.Errorf("%d ids in %d ops, want %d in 2", len(ids), peer.proposals, want)
	}
}

func TestRefusedBatchNamesExactlyItsSubmittedTasks(t *testing.T) {
	for _, allowed := range []int{1, 99, 100, 137, 249} {
		s, _ := newBatchService(t)
		limits := map[string]*QuotaLimit{"tasks": {Most: uint64(allowed), Within: time.Hour}}
		must[Quota](t)(s.quotas.set(t.Context(), QuotaAsk{Account: "peer:host-a", Limits: limits}))

		_, err := s.submitter.batch(t.Context(), scriptBatch(250, 0))

		tasks := storedTasks(t, s)
		if !errors.Is(err, fault.Quota) || len(tasks) != allowed || tasks[allowed-1].Name != fmt.Sprint(allowed-1) {
			t.Fatalf("%d tasks, want the first %d: %v", len(tasks), allowed, err)
		}
		want := fmt.Sprintf("the first %d of the batch were submitted, %d to %d", allowed, tasks[0].ID,
			tasks[allowed-1].ID)
		if got := fault.NextStep(err); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestLostAnswerSubmitsNoTaskOfABatchTwice(t *testing.T) {
	s, peer := newBatchService(t)
	peer.lostAt = 2

	_, err := s.submitter.batch(t.Context(), scriptBatch(250, 0))

	if got := len(storedTasks(t, s)); got != 200 {
		t.Errorf("%d tasks, want 200", got)
	}
	if got := fault.NextStep(err); !strings.Contains(got, "first 100 ") || !strings.HasSuffix(got, "the next 100") {
		t.Errorf("got %q, want 100 submitted tasks and 100 uncertain ones", got)
	}
}

func TestLostFirstAnswerNamesTheUncertainTasks(t *testing.T) {
	s, peer := newBatchService(t)
	peer.lostAt = 1

	_, err := s.submitter.batch(t.Context(), scriptBatch(250, 0))

	if got := fault.NextStep(err); !strings.Contains(got, "perhaps the first 100 ") {
		t.Errorf("got %q, want 100 uncertain tasks", got)
	}
}

func TestBatchOfAMemberCountsAgainstItsName(t *testing.T) {
	s, _ := newBatchService(t)
	s.tasks.logins.lookUp = func(uint32) string { return "cy" }
	s.submitter.checkReadable = func(*plane.Identity, string) error { return nil }
	s.submitter.mountPoint = func() string { return "/mnt" }
	limits := map[string]*QuotaLimit{"tasks": {Most: 3, Within: time.Hour}}
	must[Quota](t)(s.quotas.set(t.Context(), QuotaAsk{Account: "user:cy", Limits: limits}))

	doc, err := s.submitter.batch(asMember(t.Context(), plane.MemberOwner(1002)), scriptBatch(5, 0))

	if len(doc.IDs) != 3 || !errors.Is(err, fault.Quota) {
		t.Errorf("%d tasks, want 3 and an exceeded quota: %v", len(doc.IDs), err)
	}
}
