package plane

import (
	"fmt"
	"math"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/sched/gpu"
)

const (
	testDay      = 24 * time.Hour
	testMidnight = 20_000 * testDay
)

// usageFixture has a peer that runs tasks. Its clock begins at testMidnight.
type usageFixture struct {
	*planeFixture
	session uint64
}

func newUsageFixture(t *testing.T) *usageFixture {
	f := &usageFixture{planeFixture: newFixture(t)}
	f.raiseLevel(level.Level28)
	f.clockAhead = testMidnight
	f.openWorkerSession()
	return f
}

func (f *usageFixture) openWorkerSession() {
	f.session = f.mustPropose(&Open{TTL: nanos(time.Minute), Home: WorkerHome("host-a")}).ID
}

// run lets an attempt of a task run for some time, and end with an exit code.
func (f *usageFixture) run(id uint64, length time.Duration, code int64) {
	f.t.Helper()
	op := finishOp(id, f.take(f.session, id), code)
	op.Ran = int64(length)
	f.clockAhead += length
	f.mustPropose(op)
}

// requireUsage checks the usage from a day on, which is counted from testMidnight.
func (f *usageFixture) requireUsage(firstDay int, want string) {
	f.t.Helper()
	since := testMidnight + time.Duration(firstDay)*testDay + time.Hour
	usage, err := f.view().Usage(int64(since), int64(f.clockAhead+time.Second))

	got := ""
	for _, u := range usage {
		got += fmt.Sprintf("%s: %d tasks, %.1f CPU, %.1f GPU;", u.Owner, u.Tasks, float64(u.CPU)/3.6e9,
			float64(u.GPU)/3.6e9)
	}
	if got != want || err != nil {
		f.t.Errorf("from day %d: got %q, %v; want %q", firstDay, got, err, want)
	}
}

func TestUsageCountsEveryAttemptAndEachTaskOnce(t *testing.T) {
	f := newUsageFixture(t)
	spec := taskSpec("a")
	spec.CPUs = 2
	spec.Retries = 1
	id := f.submit(spec)

	f.mustPropose(&Finish{ID: id, Token: f.take(f.session, id), GiveBack: true})
	f.requireUsage(0, "")

	f.run(id, time.Hour, 1)
	f.fireAlarm(id)
	f.requireUsage(0, "ann: 1 tasks, 2.0 CPU, 0.0 GPU;")

	cancelled := finishOp(id, f.take(f.session, id), 137)
	cancelled.Ran = int64(time.Hour)
	f.clockAhead += time.Hour
	f.mustPropose(&Cancel{ID: id})
	f.mustPropose(cancelled)
	f.requireRefused(fault.Stale, cancelled)
	f.requireUsage(0, "ann: 1 tasks, 4.0 CPU, 0.0 GPU;")
}

func TestLostAttemptCountsUntilTheLastRenewal(t *testing.T) {
	f := newUsageFixture(t)
	id := f.submit(taskSpec("a"))

	for _, renewal := range []func() Op{
		func() Op { return &Renew{Sessions: []uint64{f.session}} },
		func() Op { return &Prolong{Session: f.session, TTL: nanos(time.Minute)} },
	} {
		f.take(f.session, id)
		f.clockAhead += 3 * time.Hour
		f.mustPropose(renewal())
		f.clockAhead += 3 * testDay
		f.fireAlarm(f.session)
		f.openWorkerSession()
	}

	f.requireUsage(0, "ann: 1 tasks, 6.0 CPU, 0.0 GPU;")
	if n := f.countRecords(key(keyRenewed)); n != 0 {
		t.Errorf("%d renewals of ended sessions remain", n)
	}
}

func TestUsageIsSplitAtMidnightAlsoWhileATaskRuns(t *testing.T) {
	f := newUsageFixture(t)
	spec := taskSpec("a")
	spec.NoSandbox = true
	spec.Runtime = "native"
	spec.GPUs = 2
	id := f.submit(spec)
	f.clockAhead += 23 * time.Hour
	take := &Take{Session: f.session, Peer: "host-a", IDs: []uint64{id}, Why: []string{""}, Cards: []gpu.Set{3}}
	finish := finishOp(id, f.mustPropose(take).Tokens[0], 0)
	finish.Ran = int64(27 * time.Hour)
	f.clockAhead += 27 * time.Hour

	check := func() {
		f.requireUsage(0, "ann: 1 tasks, 27.0 CPU, 54.0 GPU;")
		f.requireUsage(1, "ann: 1 tasks, 26.0 CPU, 52.0 GPU;")
		f.requireUsage(2, "ann: 1 tasks, 2.0 CPU, 4.0 GPU;")
		f.requireUsage(3, "")
	}
	check()
	f.mustPropose(finish)
	check()
}

func TestTimeSlicedAttemptCountsItsCPUTime(t *testing.T) {
	f := newUsageFixture(t)
	f.mustPropose(&SetDiscipline{Discipline: "rr"})
	id := f.submit(taskSpec("a"))
	finish := finishOp(id, f.take(f.session, id), 0)
	finish.Ran = int64(2 * testDay)
	finish.Used = int64(6 * time.Hour)
	f.clockAhead += 2 * testDay
	f.mustPropose(finish)

	f.requireUsage(0, "ann: 1 tasks, 6.0 CPU, 0.0 GPU;")
	f.requireUsage(1, "ann: 1 tasks, 3.0 CPU, 0.0 GPU;")
}

func TestUsageKeepsTheNewestDaysWhateverAClockSays(t *testing.T) {
	f := newUsageFixture(t)
	for range UsageDays + 11 {
		f.run(f.submit(taskSpec("a")), time.Hour, 0)
		f.clockAhead += 23 * time.Hour
	}
	f.requireUsage(0, "ann: 401 tasks, 401.0 CPU, 0.0 GPU;")
	f.requireUsage(11, "ann: 400 tasks, 400.0 CPU, 0.0 GPU;")

	f.clockAhead += 10_000 * testDay
	f.run(f.submit(taskSpec("a")), time.Hour, 0)
	f.requireUsage(0, "ann: 401 tasks, 401.0 CPU, 0.0 GPU;")

	id := f.submit(taskSpec("a"))
	endless := finishOp(id, f.take(f.session, id), 0)
	endless.Ran = math.MaxInt64
	f.mustPropose(endless)
	if n := f.countRecords(key(keyUsage)); n != UsageDays+1 {
		t.Errorf("got %d records, want %d", n, UsageDays+1)
	}
}

func TestOwnersAboveTheLimitShareOneTotal(t *testing.T) {
	f := newUsageFixture(t)
	for i := range usageOwnersMax + 3 {
		submit := &Submit{Owner: fmt.Sprint("u", i), Program: []byte("x"), Tasks: []Spec{taskSpec("a")}}
		f.run(f.mustPropose(submit).ID, 0, 0)
	}

	usage, err := f.view().Usage(0, 0)
	if err != nil || len(usage) != usageOwnersMax+1 {
		t.Fatalf("got %d owners, %v", len(usage), err)
	}
	if want := (Usage{Owner: OtherOwners, Tasks: 3}); usage[0] != want {
		t.Errorf("got %+v, want %+v", usage[0], want)
	}
}

func TestNoUsageIsStoredBelowItsLevel(t *testing.T) {
	f := &usageFixture{planeFixture: newFixture(t)}
	f.raiseLevel(level.Cooperation)
	f.openWorkerSession()
	f.mustPropose(&Renew{Sessions: []uint64{f.session}})
	f.run(f.submit(taskSpec("a")), time.Hour, 0)

	for _, kind := range []byte{keyUsage, keyUsageDay, keyRenewed} {
		if n := f.countRecords(key(kind)); n != 0 {
			t.Errorf("%d records of kind %c", n, kind)
		}
	}
	if _, err := f.view().Usage(0, 0); fault.KindOf(err) != fault.Unsupported {
		t.Errorf("got %v, want a refusal", err)
	}
}
