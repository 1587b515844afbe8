package load

import (
	"fmt"
	"maps"
	"os"
	"testing"
	"time"

	"dfs/fs/vfs/program"
	"dfs/net/clock/clocktest"
	"dfs/net/procstat"
)

const ann, bob = 1000, 1001

// fakeThreads has the names of programs by their threads.
type fakeThreads struct {
	names   map[uint32]string
	lookups int
}

func (f *fakeThreads) labelOf(thread uint32) program.Label {
	f.lookups++
	return program.Label{Name: f.names[thread]}
}

func programOf(uid uint32, name string) Caller { return Caller{uid, program.Label{Name: name}} }

func mustSample(t testing.TB, m *Meter) Sample {
	t.Helper()
	sample, err := m.Sample(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return sample
}

func wantCounts(t *testing.T, m *Meter, want map[Caller]Counts) {
	t.Helper()
	if got := mustSample(t, m).Counts; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestMeterSumsThreadsByUserAndProgram(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		threads := &fakeThreads{names: map[uint32]string{1: "cp", 2: "cp", 3: "cp", 4: "find"}}
		m := NewMeter(threads.labelOf)
		m.turnOn()

		m.Record(Request{UID: ann, Thread: 1, Read: 10})
		m.Record(Request{UID: ann, Thread: 2, Written: 20})
		m.Record(Request{UID: bob, Thread: 3})
		m.Record(Request{UID: ann, Thread: 4})
		clear(threads.names) // the programs end before the report

		wantCounts(t, m, map[Caller]Counts{
			programOf(ann, "cp"):   {2, 10, 20},
			programOf(bob, "cp"):   {1, 0, 0},
			programOf(ann, "find"): {1, 0, 0},
		})
	})
}

func TestMeterCountsOnlyWhileSomebodyAsks(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		threads := &fakeThreads{}
		m := NewMeter(threads.labelOf)

		m.Record(Request{UID: ann, Thread: 1})
		wantCounts(t, m, nil)

		time.Sleep(linger)
		m.Record(Request{UID: ann, Thread: 1})
		if m.IsOn() || threads.lookups != 0 {
			t.Errorf("the meter is on: %t, after %d look-ups; want off and none", m.IsOn(), threads.lookups)
		}
	})
}

func TestSampleHasTheRateOfTheLastSeconds(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		m := NewMeter((&fakeThreads{}).labelOf)
		m.turnOn()

		for second := range 3 * int(linger/time.Second) {
			for range 10 {
				m.Record(Request{UID: ann})
				time.Sleep(time.Second / 10)
			}
			sample := mustSample(t, m)
			if rate := float64(sample.Counts[Caller{UID: ann}].Operations) / sample.Duration.Seconds(); rate != 10 {
				t.Fatalf("in second %d: got %v operations/s in %v, want 10", second, rate, sample.Duration)
			}
		}

		time.Sleep(2 * period)
		wantCounts(t, m, nil)
	})
}

func TestMeterNoticesExecve(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		threads := &fakeThreads{names: map[uint32]string{1: "sh", 2: "sh"}}
		m := NewMeter(threads.labelOf)
		m.turnOn()
		m.Record(Request{UID: ann, Thread: 1})
		m.Record(Request{UID: bob, Thread: 2})

		threads.names = map[uint32]string{1: "cat", 2: "find"}
		m.Record(Request{UID: ann, Thread: 1, Written: 100})
		for range 999 {
			m.Record(Request{UID: bob, Thread: 2})
		}

		wantCounts(t, m, map[Caller]Counts{
			programOf(ann, "sh"):   {1, 0, 0},
			programOf(ann, "cat"):  {1, 0, 100},
			programOf(bob, "sh"):   {7, 0, 0},
			programOf(bob, "find"): {993, 0, 0},
		})
		if threads.lookups > 10 {
			t.Errorf("got %d look-ups of two threads, want a few", threads.lookups)
		}
	})
}

func TestReusedThreadIDShowsNoProgramOfAnotherUser(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		threads := &fakeThreads{names: map[uint32]string{1: "secret"}}
		m := NewMeter(threads.labelOf)
		m.turnOn()

		m.Record(Request{UID: ann, Thread: 1})
		threads.names[1] = "ls"
		m.Record(Request{UID: bob, Thread: 1})

		wantCounts(t, m, map[Caller]Counts{programOf(ann, "secret"): {1, 0, 0}, programOf(bob, "ls"): {1, 0, 0}})
	})
}

func TestMeterHasFixedSizeAndLosesNoRequest(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const many = 20_000
		m := NewMeter(func(thread uint32) program.Label { return program.Label{Name: fmt.Sprint(thread)} })
		m.turnOn()

		for i := range uint32(many) {
			m.Record(Request{UID: ann, Thread: i})
		}
		for i := range uint32(many) {
			m.Record(Request{UID: bob + i, Thread: i})
		}

		byUser := map[uint32]uint64{}
		var total uint64
		for caller, counts := range mustSample(t, m).Counts {
			byUser[caller.UID] += counts.Operations
			total += counts.Operations
		}
		if total != 2*many || byUser[ann] != many || byUser[bob] != 1 {
			t.Errorf("got %d requests, %d of Ann and %d of Bob", total, byUser[ann], byUser[bob])
		}
		if len(m.current) > rowsMax+1 || len(m.threads) > lookupsMax {
			t.Errorf("got %d rows and %d threads, which exceeds the limits", len(m.current), len(m.threads))
		}
	})
}

func BenchmarkRecord(b *testing.B) {
	classifier := program.NewClassifier(time.Now, procstat.Describe)
	request := Request{UID: ann, Thread: uint32(os.Getpid())}

	b.Run("off", func(b *testing.B) {
		m := NewMeter(classifier.Label)
		b.ReportAllocs()
		for b.Loop() {
			m.Record(request)
		}
	})
	b.Run("on", func(b *testing.B) {
		m := NewMeter(classifier.Label)
		m.turnOn()
		m.onUntil = time.Hour
		b.ReportAllocs()
		for b.Loop() {
			m.Record(request)
		}
	})
	b.Run("new thread", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			classifier.Label(request.Thread)
		}
	})
}
