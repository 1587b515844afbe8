package control

import (
	"context"
	"slices"
	"testing"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
	"dfs/sched/plane/link/linktest"
)

// submitOne submits a task directly to the log, and returns its id.
func submitOne(t *testing.T, peer *linktest.Peer, owner string, spec plane.Spec) uint64 {
	t.Helper()
	spec.Home = "host-a"
	if spec.Private == "" {
		spec.Name = "job"
		spec.Runtime = "native"
		spec.Command = []string{"job"}
	}
	return mustPropose(t, peer, &plane.Submit{Owner: owner, Tasks: []plane.Spec{spec}}).ID
}

// takeOn starts an attempt on a peer, and returns its token.
func takeOn(t *testing.T, peer *linktest.Peer, id uint64) uint64 {
	t.Helper()
	session := mustPropose(t, peer, &plane.Open{TTL: int64(plane.TTLMax)}).ID
	take := &plane.Take{Session: session, Peer: peer.Self(), IDs: []uint64{id}, Why: []string{""}}
	return mustPropose(t, peer, take).Tokens[0]
}

func TestCancelOwnerSelectsOnePerson(t *testing.T) {
	ann := plane.MemberOwner(3000)
	for name, tc := range map[string]struct {
		caller string
		req    OwnerCancel
		want   []int // indexes of the tasks
		kind   fault.Kind
	}{
		"a member":               {caller: ann, req: OwnerCancel{Self: "root"}, want: []int{1, 2}},
		"a member by UID":        {caller: ann, req: OwnerCancel{Owner: "3000"}, want: []int{1, 2}},
		"a member names another": {caller: ann, req: OwnerCancel{Owner: "root"}, kind: fault.Permission},
		"root":                   {req: OwnerCancel{Self: "root"}, want: []int{0}},
		"root by name":           {req: OwnerCancel{Owner: "ann", Self: "root"}, want: []int{1, 2, 3}},
		"root by UID":            {req: OwnerCancel{Owner: "3000", Self: "root"}, want: []int{1, 2}},
		"a name of two users":    {req: OwnerCancel{Owner: "bob"}, kind: fault.Conflict},
		"an unknown name":        {req: OwnerCancel{Owner: "cy"}},
		"a name in capitals":     {req: OwnerCancel{Owner: "Ann"}, kind: fault.NotExist},
		"the name of an account": {req: OwnerCancel{Owner: "user:ann"}, kind: fault.NotExist},
		"no name":                {kind: fault.Invalid},
	} {
		t.Run(name, func(t *testing.T) {
			peer := newTestPeer(t)
			ids := []uint64{
				submitOne(t, peer, "root", plane.Spec{}),
				submitOne(t, peer, ann, plane.Spec{Login: "ann"}),
				submitOne(t, peer, ann, plane.Spec{Login: "annie"}),
				submitOne(t, peer, "ann", plane.Spec{}),
				submitOne(t, peer, plane.MemberOwner(3001), plane.Spec{Login: "bob"}),
				submitOne(t, peer, plane.MemberOwner(3002), plane.Spec{Login: "bob"}),
				submitOne(t, peer, "", plane.Spec{}),
			}
			s := New(peer, nil)

			doc, err := s.tasks.cancelOwner(asMember(t.Context(), tc.caller), tc.req)
			if (err == nil) != (tc.kind == 0) || (err != nil && fault.KindOf(err) != tc.kind) {
				t.Fatalf("got %v, want %v", err, tc.kind)
			}

			var cancelled []int
			for i, id := range ids {
				if must[plane.Task](t)(s.tasks.find(t.Context(), taskID(id))).State == plane.TaskCancelled {
					cancelled = append(cancelled, i)
				}
			}
			if !slices.Equal(cancelled, tc.want) || len(doc.IDs) != len(tc.want) {
				t.Errorf("cancelled %v and reported %v, want %v", cancelled, doc.IDs, tc.want)
			}
		})
	}
}

// cancelObservingLog calls afterCancel after each CancelAll op.
type cancelObservingLog struct {
	link.State
	afterCancel func(*plane.CancelAll)
}

func (l cancelObservingLog) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	res, err := l.State.Propose(ctx, op)
	if cancel, ok := op.(*plane.CancelAll); ok {
		l.afterCancel(cancel)
	}
	return res, err
}

func TestCancelOwnerTakesDependentsFirst(t *testing.T) {
	peer := newTestPeer(t)
	chain := []uint64{submitOne(t, peer, "ann", plane.Spec{})}
	for range plane.TasksAtOnce + 1 {
		chain = append(chain, submitOne(t, peer, "ann", plane.Spec{After: chain[len(chain)-1:]}))
	}
	var order []uint64
	s := New(cancelObservingLog{peer, func(op *plane.CancelAll) { order = append(order, op.IDs...) }}, nil)

	must[OwnerCancelled](t)(s.tasks.cancelOwner(t.Context(), OwnerCancel{Self: "ann"}))

	slices.Reverse(order)
	if !slices.Equal(order, chain) {
		t.Errorf("the %d cancellations are not in the reverse order of the %d tasks", len(order), len(chain))
	}
}

func TestCancelOwnerFollowsLateChildrenButSparesNewTasks(t *testing.T) {
	peer := newTestPeer(t)
	parent := submitOne(t, peer, "ann", plane.Spec{})
	token := takeOn(t, peer, parent)
	pid := must[plane.Task](t)(New(peer, nil).tasks.find(t.Context(), taskID(parent))).PID

	var child uint64
	s := New(cancelObservingLog{peer, func(*plane.CancelAll) {
		if child == 0 {
			child = submitOne(t, peer, "ann", plane.Spec{Parent: pid})
			submitOne(t, peer, "ann", plane.Spec{})
			mustPropose(t, peer, &plane.Finish{ID: parent, Token: token})
		}
	}}, nil)

	doc := must[OwnerCancelled](t)(s.tasks.cancelOwner(t.Context(), OwnerCancel{Self: "ann"}))

	if want := []string{taskID(parent), taskID(child)}; !slices.Equal(doc.IDs, want) {
		t.Errorf("cancelled %v, want %v", doc.IDs, want)
	}
	if left := must[Tasks](t)(s.tasks.list(t.Context(), TaskPage{})).Tasks; len(left) != 1 {
		t.Errorf("%d tasks are left, want the new one", len(left))
	}
}

func TestCancelOwnerClosesOpenBatches(t *testing.T) {
	s := New(newTestPeer(t), nil)
	env := plane.RunOptions{Batch: plane.BatchName{Random: 1, Size: 9}}.Variables(nil)
	part := Batch{Tasks: []BatchTask{{TaskAsk: TaskAsk{Command: []string{"true"}, Env: env, Owner: "ann"}}}}
	must[Submitted](t)(s.submitter.batch(t.Context(), part))

	must[OwnerCancelled](t)(s.tasks.cancelOwner(t.Context(), OwnerCancel{Self: "ann"}))

	if _, err := s.submitter.batch(t.Context(), part); fault.KindOf(err) != fault.Stale {
		t.Errorf("a later part: got %v, want a refusal", err)
	}
}
