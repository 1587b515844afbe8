package plane

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"dfs/net/fault"
	"dfs/osmodel/kv"
)

// requireQuotaError wants a quota error that begins with words.
func (w *planeFixture) requireQuotaError(words string, op Op) {
	w.t.Helper()
	if _, err := w.propose(op); fault.KindOf(err) != fault.Quota || !strings.HasPrefix(err.Error(), words) {
		w.t.Fatalf("%v, want %s", err, words)
	}
}

func (w *planeFixture) account(name string) Account {
	w.t.Helper()
	all, err := w.view().Accounts()
	if err != nil {
		w.t.Fatal(err)
	}
	for _, a := range all {
		if a.Name == name {
			return a
		}
	}
	return Account{}
}

// Tasks are limited within a time, by user and by peer. An op of the test takes 1,000 ns.
func TestTaskQuotaLimitsRateByUserAndPeer(t *testing.T) {
	w := newFixture(t)
	submit := func(owner string, tasks int) *Submit {
		op := &Submit{Owner: owner, Program: []byte("x")}
		for range tasks {
			op.Tasks = append(op.Tasks, taskSpec("a"))
		}
		return op
	}

	w.mustPropose(submit("ann", 5))
	w.mustPropose(&SetQuota{Account: "user:*", Limits: []Limit{{OfTasks, 3, int64(time.Second)}}})
	w.mustPropose(&SetQuota{Account: "user:bob", Limits: []Limit{{OfTasks, 0, int64(time.Second)}}})
	w.mustPropose(submit("ann", 2))
	w.requireQuotaError("quota user:ann tasks: ", submit("ann", 2))
	w.mustPropose(submit("ann", 1))
	w.requireQuotaError("quota user:ann tasks: ", submit("ann", 1))
	w.requireQuotaError("quota user:bob tasks: ", submit("bob", 1))
	w.mustPropose(submit("eve", 3))

	w.index += 1_000_000
	w.mustPropose(submit("ann", 3))
	w.mustPropose(&SetQuota{Account: "user:*", Lift: []string{OfTasks}})
	w.mustPropose(submit("ann", 4))

	w.mustPropose(&SetQuota{Account: "peer:host-a", Limits: []Limit{{OfTasks, 1, int64(time.Second)}}})
	w.mustPropose(submit("ann", 1))
	w.requireQuotaError("quota peer:host-a tasks: ", submit("eve", 1))
}

// Keys count for their last setter until they are gone, however they end.
func TestKVQuotaChargesLastSetterOfKey(t *testing.T) {
	w := newFixture(t)
	setAs := func(user, k, v string) *Commit {
		op := setKeyOp(k, v)
		op.User = user
		op.Peer = "host-a"
		return op
	}

	w.mustPropose(&SetQuota{Account: "user:ann", Limits: []Limit{{Of: OfKeys, Most: 2}, {Of: OfBytes, Most: 10}}})
	w.mustPropose(setAs("ann", "a", "1"))
	w.mustPropose(setAs("ann", "b", "1"))
	w.requireQuotaError("quota user:ann keys: at most 2, and this would make 3", setAs("ann", "c", "1"))
	w.requireQuotaError("quota user:ann bytes: ", setAs("ann", "a", "123456789"))
	w.mustPropose(setAs("bob", "a", "123456789"))
	w.mustPropose(setAs("ann", "c", "1"))
	if a, p := w.account("user:ann"), w.account("peer:host-a"); a.Keys != 2 || a.Bytes != 4 || p.Keys != 3 ||
		p.Bytes != 14 {
		t.Fatalf("%+v %+v", a, p)
	}

	w.mustPropose(&SetQuota{Account: "user:ann", Limits: []Limit{{Of: OfKeys, Most: 1}}})
	w.mustPropose(setAs("ann", "c", "2")) // existing keys may stay and change
	s := w.openSession("bob")
	leased := setAs("bob", "leased", "1")
	leased.Then[0].Lease = s
	w.mustPropose(leased)
	w.mustPropose(&Close{Session: s})
	w.mustPropose(&Commit{Txn: kv.Txn{Then: []kv.Step{{Do: kv.Delete, Key: "a"}}}, User: "ann"})
	if b, p := w.account("user:bob"), w.account("peer:host-a"); b.Name != "" || p.Keys != 2 {
		t.Fatalf("%+v %+v", b, p)
	}

	w.requireRefused(fault.Invalid, &SetQuota{Account: "ann"})
	w.requireRefused(fault.Invalid, &SetQuota{Account: "user:ann", Lift: []string{"disks"}})
	w.requireRefused(fault.Invalid, &SetQuota{
		Account: "user:ann",
		Limits:  []Limit{{Of: OfKeys, Most: 1}, {Of: OfKeys, Most: 2}},
	})
	w.requireRefused(fault.Invalid, &SetQuota{Account: "user:ann", Limits: []Limit{{Of: OfTasks, Most: 1}}})
}

// Accounts without usage make room for new ones.
func TestIdleAccountMakesRoomAtAccountLimit(t *testing.T) {
	w := newFixture(t)
	w.mustPropose(&SetQuota{Account: "user:*", Limits: []Limit{{OfTasks, 9, int64(time.Second)}}})
	submit := func(i int) *Submit {
		return &Submit{Owner: fmt.Sprint(i), Program: []byte("x"), Tasks: []Spec{taskSpec("a")}}
	}

	w.mustPropose(submit(0))
	for i := 1; i < AccountsMax-1; i++ {
		w.mustPropose(&SetQuota{Account: fmt.Sprint("user:", i), Limits: []Limit{{Of: OfKeys}}})
	}

	w.requireRefused(fault.Quota, submit(AccountsMax))
	w.index += 1_000_000 // one second
	w.mustPropose(submit(AccountsMax))
}
