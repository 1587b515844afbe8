package plane

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/osmodel/kv"
)

// requireQuotaError requires that op fails with a quota error that begins with prefix.
func (f *planeFixture) requireQuotaError(prefix string, op Op) {
	f.t.Helper()
	if _, err := f.propose(op); fault.KindOf(err) != fault.Quota || !strings.HasPrefix(err.Error(), prefix) {
		f.t.Fatalf("%v, want %s", err, prefix)
	}
}

func (f *planeFixture) account(name string) Account {
	f.t.Helper()
	accounts, err := f.view().Accounts()
	if err != nil {
		f.t.Fatal(err)
	}
	for _, a := range accounts {
		if a.Name == name {
			return a
		}
	}
	return Account{}
}

// Tasks are limited within a time, by user and by peer. An op of the test takes 1,000 ns.
func TestTaskQuotaLimitsRateByUserAndPeer(t *testing.T) {
	f := newFixture(t)
	submitOp := func(owner string, tasks int) *Submit {
		op := &Submit{Owner: owner, Program: []byte("x")}
		for range tasks {
			op.Tasks = append(op.Tasks, taskSpec("a"))
		}
		return op
	}

	f.mustPropose(submitOp("ann", 5))
	f.mustPropose(&SetQuota{Account: "user:*", Limits: []Limit{{OfTasks, 3, int64(time.Second)}}})
	f.mustPropose(&SetQuota{Account: "user:bob", Limits: []Limit{{OfTasks, 0, int64(time.Second)}}})
	f.mustPropose(submitOp("ann", 2))
	f.requireQuotaError("quota user:ann tasks: ", submitOp("ann", 2))
	f.mustPropose(submitOp("ann", 1))
	f.requireQuotaError("quota user:ann tasks: ", submitOp("ann", 1))
	f.requireQuotaError("quota user:bob tasks: ", submitOp("bob", 1))
	f.mustPropose(submitOp("eve", 3))

	f.index += 1_000_000
	f.mustPropose(submitOp("ann", 3))
	f.mustPropose(&SetQuota{Account: "user:*", Lift: []string{OfTasks}})
	f.mustPropose(submitOp("ann", 4))

	f.mustPropose(&SetQuota{Account: "peer:host-a", Limits: []Limit{{OfTasks, 1, int64(time.Second)}}})
	f.mustPropose(submitOp("ann", 1))
	f.requireQuotaError("quota peer:host-a tasks: ", submitOp("eve", 1))
}

// Keys count for their last setter until they are gone, however they end.
func TestKVQuotaChargesLastSetterOfKey(t *testing.T) {
	f := newFixture(t)
	setOpAs := func(user, k, v string) *Commit {
		op := setKeyOp(k, v)
		op.User = user
		op.Peer = "host-a"
		return op
	}

	f.mustPropose(&SetQuota{Account: "user:ann", Limits: []Limit{{Of: OfKeys, Most: 2}, {Of: OfBytes, Most: 10}}})
	f.mustPropose(setOpAs("ann", "a", "1"))
	f.mustPropose(setOpAs("ann", "b", "1"))
	f.requireQuotaError("quota user:ann keys: at most 2, and this would make 3", setOpAs("ann", "c", "1"))
	f.requireQuotaError("quota user:ann bytes: ", setOpAs("ann", "a", "123456789"))
	f.mustPropose(setOpAs("bob", "a", "123456789"))
	f.mustPropose(setOpAs("ann", "c", "1"))
	if ann, peer := f.account("user:ann"), f.account("peer:host-a"); ann.Keys != 2 || ann.Bytes != 4 ||
		peer.Keys != 3 || peer.Bytes != 14 {
		t.Fatalf("%+v %+v", ann, peer)
	}

	f.mustPropose(&SetQuota{Account: "user:ann", Limits: []Limit{{Of: OfKeys, Most: 1}}})
	f.mustPropose(setOpAs("ann", "c", "2")) // existing keys may stay and change
	session := f.openSession("bob")
	leased := setOpAs("bob", "leased", "1")
	leased.Then[0].Lease = session
	f.mustPropose(leased)
	f.mustPropose(&Close{Session: session})
	f.mustPropose(&Commit{Txn: kv.Txn{Then: []kv.Step{{Do: kv.Delete, Key: "a"}}}, User: "ann"})
	if bob, peer := f.account("user:bob"), f.account("peer:host-a"); bob.Name != "" || peer.Keys != 2 {
		t.Fatalf("%+v %+v", bob, peer)
	}

	f.requireRefused(fault.Invalid, &SetQuota{Account: "ann"})
	f.requireRefused(fault.Invalid, &SetQuota{Account: "user:ann", Lift: []string{"disks"}})
	f.requireRefused(fault.Invalid, &SetQuota{
		Account: "user:ann",
		Limits:  []Limit{{Of: OfKeys, Most: 1}, {Of: OfKeys, Most: 2}},
	})
	f.requireRefused(fault.Invalid, &SetQuota{Account: "user:ann", Limits: []Limit{{Of: OfTasks, Most: 1}}})
}

// Accounts without usage make room for new ones.
func TestIdleAccountMakesRoomAtAccountLimit(t *testing.T) {
	f := newFixture(t)
	f.mustPropose(&SetQuota{Account: "user:*", Limits: []Limit{{OfTasks, 9, int64(time.Second)}}})
	submitOp := func(i int) *Submit {
		return &Submit{Owner: fmt.Sprint(i), Program: []byte("x"), Tasks: []Spec{taskSpec("a")}}
	}

	f.mustPropose(submitOp(0))
	for i := 1; i < AccountsMax-1; i++ {
		f.mustPropose(&SetQuota{Account: fmt.Sprint("user:", i), Limits: []Limit{{Of: OfKeys}}})
	}

	f.requireRefused(fault.Quota, submitOp(AccountsMax))
	f.index += 1_000_000 // one second
	f.mustPropose(submitOp(AccountsMax))
}

func memberSubmitOp(uid uint32, login string, tasks int) *Submit {
	spec := taskSpec("a")
	spec.Login = login
	return &Submit{Owner: MemberOwner(uid), Program: []byte("x"), Tasks: slices.Repeat([]Spec{spec}, tasks)}
}

func TestQuotaCoversMemberByNameAndByNumber(t *testing.T) {
	for _, tc := range []struct {
		limits    map[string]uint64
		most      int
		refusedBy string
	}{
		{map[string]uint64{"cy": 2}, 2, "cy"},
		{map[string]uint64{"1002": 2}, 2, "1002"},
		{map[string]uint64{"cy": 3, "1002": 2}, 2, "1002"},
		{map[string]uint64{"cy": 3, "*": 1}, 3, "cy"},
		{map[string]uint64{"1002": 3, "*": 1}, 3, "1002"},
		{map[string]uint64{"*": 1}, 1, "cy"},
	} {
		f := newFixture(t)
		f.raiseLevel(level.SafeDefaults)
		for name, most := range tc.limits {
			f.mustPropose(&SetQuota{Account: UserAccount + name, Limits: []Limit{{OfTasks, most, int64(time.Hour)}}})
		}

		f.mustPropose(memberSubmitOp(1002, "cy", tc.most))
		f.requireQuotaError("quota user:"+tc.refusedBy+" tasks: ", memberSubmitOp(1002, "cy", 1))
	}
}
