package plane

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"dfs/net/fault"
	"dfs/osmodel/kv"
)

// refuses wants a quota error that begins with words.
func (w *world) refuses(words string, op Op) {
	w.t.Helper()
	if _, err := w.do(op); fault.KindOf(err) != fault.Quota || !strings.HasPrefix(err.Error(), words) {
		w.t.Fatalf("%v, want %s", err, words)
	}
}

func (w *world) account(name string) Account {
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
func TestTaskQuotas(t *testing.T) {
	w := newWorld(t)
	submit := func(owner string, tasks int) *Submit {
		op := &Submit{Owner: owner, Program: []byte("x")}
		for range tasks {
			op.Tasks = append(op.Tasks, program("a"))
		}
		return op
	}

	w.ok(submit("ann", 5))
	w.ok(&SetQuota{Account: "user:*", Limits: []Limit{{OfTasks, 3, int64(time.Second)}}})
	w.ok(&SetQuota{Account: "user:bob", Limits: []Limit{{OfTasks, 0, int64(time.Second)}}})
	w.ok(submit("ann", 2))
	w.refuses("quota user:ann tasks: ", submit("ann", 2))
	w.ok(submit("ann", 1))
	w.refuses("quota user:ann tasks: ", submit("ann", 1))
	w.refuses("quota user:bob tasks: ", submit("bob", 1))
	w.ok(submit("eve", 3))

	w.index += 1_000_000
	w.ok(submit("ann", 3))
	w.ok(&SetQuota{Account: "user:*", Lift: []string{OfTasks}})
	w.ok(submit("ann", 4))

	w.ok(&SetQuota{Account: "peer:host-a", Limits: []Limit{{OfTasks, 1, int64(time.Second)}}})
	w.ok(submit("ann", 1))
	w.refuses("quota peer:host-a tasks: ", submit("eve", 1))
}

// Keys count for their last setter until they are gone, however they end.
func TestMemoryQuotas(t *testing.T) {
	w := newWorld(t)
	by := func(user, k, v string) *Commit {
		op := set(k, v)
		op.User = user
		op.Peer = "host-a"
		return op
	}

	w.ok(&SetQuota{Account: "user:ann", Limits: []Limit{{Of: OfKeys, Most: 2}, {Of: OfBytes, Most: 10}}})
	w.ok(by("ann", "a", "1"))
	w.ok(by("ann", "b", "1"))
	w.refuses("quota user:ann keys: at most 2, and this would make 3", by("ann", "c", "1"))
	w.refuses("quota user:ann bytes: ", by("ann", "a", "123456789"))
	w.ok(by("bob", "a", "123456789"))
	w.ok(by("ann", "c", "1"))
	if a, p := w.account("user:ann"), w.account("peer:host-a"); a.Keys != 2 || a.Bytes != 4 || p.Keys != 3 ||
		p.Bytes != 14 {
		t.Fatalf("%+v %+v", a, p)
	}

	w.ok(&SetQuota{Account: "user:ann", Limits: []Limit{{Of: OfKeys, Most: 1}}})
	w.ok(by("ann", "c", "2")) // existing keys may stay and change
	s := w.session("bob")
	leased := by("bob", "leased", "1")
	leased.Then[0].Lease = s
	w.ok(leased)
	w.ok(&Close{Session: s})
	w.ok(&Commit{Txn: kv.Txn{Then: []kv.Step{{Do: kv.Delete, Key: "a"}}}, User: "ann"})
	if b, p := w.account("user:bob"), w.account("peer:host-a"); b.Name != "" || p.Keys != 2 {
		t.Fatalf("%+v %+v", b, p)
	}

	w.fails(fault.Invalid, &SetQuota{Account: "ann"})
	w.fails(fault.Invalid, &SetQuota{Account: "user:ann", Lift: []string{"disks"}})
	w.fails(fault.Invalid, &SetQuota{Account: "user:ann",
		Limits: []Limit{{Of: OfKeys, Most: 1}, {Of: OfKeys, Most: 2}}})
	w.fails(fault.Invalid, &SetQuota{Account: "user:ann", Limits: []Limit{{Of: OfTasks, Most: 1}}})
}

// Accounts without usage make room for new ones.
func TestAccountsAreLimited(t *testing.T) {
	w := newWorld(t)
	w.ok(&SetQuota{Account: "user:*", Limits: []Limit{{OfTasks, 9, int64(time.Second)}}})
	submit := func(i int) *Submit {
		return &Submit{Owner: fmt.Sprint(i), Program: []byte("x"), Tasks: []Spec{program("a")}}
	}
	w.ok(submit(0))
	for i := 1; i < AccountsMax-1; i++ {
		w.ok(&SetQuota{Account: fmt.Sprint("user:", i), Limits: []Limit{{Of: OfKeys}}})
	}
	w.fails(fault.Quota, submit(AccountsMax))
	w.index += 1_000_000 // one second
	w.ok(submit(AccountsMax))
}
