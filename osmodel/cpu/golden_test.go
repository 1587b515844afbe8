package cpu

import (
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"

	d "dfs/osmodel/cpu/discipline"
)

// arrivingAtZero returns processes P<first>, P<first+1> and so on that all arrive at 0.
func arrivingAtZero(first int, bursts ...int64) []Process {
	return arrivingAt(first, make([]int64, len(bursts)), bursts...)
}

func arrivingAt(first int, arrivals []int64, bursts ...int64) []Process {
	var processes []Process
	for i, burst := range bursts {
		processes = append(processes,
			Process{ID: fmt.Sprintf("P%d", first+i), Arrival: arrivals[i], Bursts: []int64{burst}})
	}
	return processes
}

func simulate(t *testing.T, processes []Process, opts d.Options) Result {
	t.Helper()
	r, err := Simulate(processes, Options{Options: opts})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func (r Result) waits() (w []int64) {
	for _, p := range r.Processes {
		w = append(w, p.Waiting)
	}
	return w
}

// chart returns the Gantt chart as "P1 0-4, P2 4-7".
func (r Result) chart() string {
	var parts []string
	for _, s := range r.Gantt {
		parts = append(parts, fmt.Sprintf("%s %d-%d", s.label(), s.Start, s.End))
	}
	return strings.Join(parts, ", ")
}

func checkWaits(t *testing.T, r Result, mean float64, waits ...int64) {
	t.Helper()
	if !reflect.DeepEqual(r.waits(), waits) || !almostEqual(r.Mean.Waiting, mean) {
		t.Errorf("waits %v, mean %v; want %v, %v\n%s", r.waits(), r.Mean.Waiting, waits, mean, r.chart())
	}
}

func checkChart(t *testing.T, r Result, want string) {
	t.Helper()
	if r.chart() != want {
		t.Errorf("chart\n%s\nwant\n%s", r.chart(), want)
	}
}

func almostEqual(a, b float64) bool { return math.Abs(a-b) < 1e-9*max(1, math.Abs(b)) }

// OSC is Silberschatz, Galvin, Gagne, Operating System Concepts, 10th edition; OSTEP is Arpaci-Dusseau and
// Arpaci-Dusseau, Operating Systems: Three Easy Pieces.

// Source: OSC, section 5.3.1.
func TestFCFSMatchesTextbookExample(t *testing.T) {
	r := simulate(t, arrivingAtZero(1, 24, 3, 3), d.Options{Name: d.FCFS})
	checkWaits(t, r, 17, 0, 24, 27)
	if !almostEqual(r.Mean.Turnaround, 27) {
		t.Errorf("turnaround %v", r.Mean.Turnaround)
	}
}

// Source: OSC, section 5.3.1.
func TestFCFSWithShortJobsFirstMatchesTextbookExample(t *testing.T) {
	processes := arrivingAtZero(1, 24, 3, 3)
	r := simulate(t, []Process{processes[1], processes[2], processes[0]}, d.Options{})
	checkWaits(t, r, 3, 0, 3, 6) // P2, P3, P1
}

// Source: OSC, section 5.3.2.
func TestSJFMatchesTextbookExample(t *testing.T) {
	r := simulate(t, arrivingAtZero(1, 6, 8, 7, 3), d.Options{Name: d.SJF})
	checkChart(t, r, "P4 0-3, P1 3-9, P3 9-16, P2 16-24")
	checkWaits(t, r, 7, 3, 16, 9, 0)

	if fcfs := simulate(t, arrivingAtZero(1, 6, 8, 7, 3), d.Options{}); !almostEqual(fcfs.Mean.Waiting, 10.25) {
		t.Errorf("FCFS %v", fcfs.Mean.Waiting)
	}
}

// Source: OSC, section 5.3.2.
func TestSRTFMatchesTextbookExample(t *testing.T) {
	processes := arrivingAt(1, []int64{0, 1, 2, 3}, 8, 4, 9, 5)
	r := simulate(t, processes, d.Options{Name: d.SRTF})
	checkChart(t, r, "P1 0-1, P2 1-5, P4 5-10, P1 10-17, P3 17-26")
	checkWaits(t, r, 6.5, 9, 0, 15, 2)
	if sjf := simulate(t, processes, d.Options{Name: d.SJF}); !almostEqual(sjf.Mean.Waiting, 7.75) {
		t.Errorf("SJF %v", sjf.Mean.Waiting)
	}
}

// Source: OSC, section 5.3.2.
func TestBurstPredictionMatchesTextbookExample(t *testing.T) {
	got := Predictions(0.5, 10, []float64{6, 4, 6, 4, 13, 13, 13})
	if want := []float64{10, 8, 6, 6, 5, 9, 11, 12}; !reflect.DeepEqual(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// Source: OSC, section 5.3.3.
func TestRoundRobinMatchesTextbookExample(t *testing.T) {
	r := simulate(t, arrivingAtZero(1, 24, 3, 3), d.Options{Name: d.RR, Quantum: 4})
	checkWaits(t, r, 17./3, 6, 4, 7)
	if !almostEqual(r.Mean.Turnaround, 47./3) {
		t.Errorf("turnaround %v", r.Mean.Turnaround)
	}
}

// Source: OSC, section 5.3.3.
func TestTurnaroundByQuantumMatchesTextbookExample(t *testing.T) {
	for i, want := range []float64{11, 11.5, 10.75, 11.5, 12.25, 10.5, 10.5} {
		r := simulate(t, arrivingAtZero(1, 6, 3, 1, 7), d.Options{Name: d.RR, Quantum: int64(i + 1)})
		if !almostEqual(r.Mean.Turnaround, want) {
			t.Errorf("q=%d: %v, want %v", i+1, r.Mean.Turnaround, want)
		}
	}
}

// Source: OSC, section 5.3.4.
func TestPriorityMatchesTextbookExample(t *testing.T) {
	processes := arrivingAtZero(1, 10, 1, 2, 1, 5)
	for i, priority := range []int{3, 1, 4, 5, 2} {
		processes[i].Priority = priority
	}
	r := simulate(t, processes, d.Options{Name: d.Priority, LowerFirst: true})
	checkChart(t, r, "P2 0-1, P5 1-6, P1 6-16, P3 16-18, P4 18-19")
	checkWaits(t, r, 8.2, 6, 0, 16, 18, 1)

	for i := range processes {
		processes[i].Priority = -processes[i].Priority
	}
	checkWaits(t, simulate(t, processes, d.Options{Name: d.Priority}), 8.2, 6, 0, 16, 18, 1)
}

// Source: OSC, section 5.3.4.
func TestPriorityWithRoundRobinMatchesTextbookExample(t *testing.T) {
	processes := arrivingAtZero(1, 4, 5, 8, 7, 3)
	for i, priority := range []int{3, 2, 2, 1, 3} {
		processes[i].Priority = priority
	}
	r := simulate(t, processes, d.Options{Name: d.Priority, LowerFirst: true, Quantum: 2})
	checkChart(t, r,
		"P4 0-7, P2 7-9, P3 9-11, P2 11-13, P3 13-15, P2 15-16, P3 16-20, P1 20-22, P5 22-24, P1 24-26, P5 26-27")
}

// Source: OSTEP.
func TestFIFOTurnaroundMatchesTextbookExample(t *testing.T) {
	for _, tc := range []struct {
		bursts []int64
		want   float64
	}{{[]int64{10, 10, 10}, 20}, {[]int64{100, 10, 10}, 110}} {
		if r := simulate(t, arrivingAtZero(1, tc.bursts...), d.Options{}); !almostEqual(r.Mean.Turnaround, tc.want) {
			t.Errorf("%v: %v, want %v", tc.bursts, r.Mean.Turnaround, tc.want)
		}
	}
}

// Source: OSTEP.
func TestSJFWithLateArrivalsMatchesTextbookExample(t *testing.T) {
	r := simulate(t, arrivingAtZero(1, 100, 10, 10), d.Options{Name: d.SJF})
	late := simulate(t, arrivingAt(1, []int64{0, 10, 10}, 100, 10, 10), d.Options{Name: d.SJF})
	if !almostEqual(r.Mean.Turnaround, 50) || !almostEqual(late.Mean.Turnaround, 310./3) {
		t.Errorf("%v, %v", r.Mean.Turnaround, late.Mean.Turnaround)
	}
}

// Source: OSTEP.
func TestSTCFMatchesTextbookExample(t *testing.T) {
	r := simulate(t, arrivingAt(1, []int64{0, 10, 10}, 100, 10, 10), d.Options{Name: d.SRTF})
	if !almostEqual(r.Mean.Turnaround, 50) {
		t.Errorf("%v", r.Mean.Turnaround)
	}
}

// Source: OSTEP.
func TestResponseTimeMatchesTextbookExample(t *testing.T) {
	sjf := simulate(t, arrivingAtZero(1, 5, 5, 5), d.Options{Name: d.SJF})
	rr := simulate(t, arrivingAtZero(1, 5, 5, 5), d.Options{Name: d.RR, Quantum: 1})
	if !almostEqual(sjf.Mean.Response, 5) || !almostEqual(rr.Mean.Response, 1) || !almostEqual(rr.Mean.Turnaround, 14) {
		t.Errorf("%v, %v, %v", sjf.Mean.Response, rr.Mean.Response, rr.Mean.Turnaround)
	}
	for i, want := range []int64{13, 14, 15} {
		if got := rr.Processes[i].Turnaround; got != want {
			t.Errorf("P%d: turnaround %d, want %d", i+1, got, want)
		}
	}
}

// Source: OSTEP.
func TestStrideMatchesTextbookExample(t *testing.T) {
	processes := []Process{{"A", 0, []int64{20}, 100}, {"B", 0, []int64{20}, 50}, {"C", 0, []int64{20}, 250}}
	r := simulate(t, processes, d.Options{Name: d.Stride})
	if want := "A 0-1, B 1-2, C 2-5, A 5-6, C 6-8, "; !strings.HasPrefix(r.chart(), want) {
		t.Errorf("%s, want %s", r.chart(), want)
	}
}

// Source: OSTEP.
func TestCFSSlicesMatchTextbookExample(t *testing.T) {
	heavy, light := d.Weight(-5), d.Weight(0)
	if heavy != 3121 || light != 1024 || d.Weight(5) != 335 {
		t.Fatalf("weights %d %d %d", heavy, light, d.Weight(5))
	}

	for _, tc := range []struct {
		weight, total int64
		want          float64
	}{{heavy, heavy + light, 36.1}, {light, heavy + light, 11.9}, {light, 4 * light, 12}} {
		if got := d.Slice(48, tc.weight, tc.total); math.Abs(got-tc.want) > 0.05 {
			t.Errorf("weight %d of %d: %v ms, want %v", tc.weight, tc.total, got, tc.want)
		}
	}

	r := simulate(t, []Process{{"A", 0, []int64{72}, -5}, {"B", 0, []int64{72}, 0}}, d.Options{Name: d.CFS})
	checkChart(t, r, "A 0-36, B 36-48, A 48-84, B 84-144")
	equalWeights := simulate(t, arrivingAtZero(1, 24, 24, 24, 24), d.Options{Name: d.CFS})
	if !strings.HasPrefix(equalWeights.chart(), "P1 0-12, P2 12-24, P3 24-36, P4 36-48, P1 48-60") {
		t.Errorf("%s", equalWeights.chart())
	}
}

// Source: OSC, sections 4.2 and 5.8.
func TestAmdahlAndLittleMatchTextbookExamples(t *testing.T) {
	if a, b := Amdahl(0.75, 2), Amdahl(0.75, 4); !almostEqual(a, 1.6) || math.Abs(b-2.29) > 0.005 {
		t.Errorf("Amdahl %v, %v", a, b)
	}
	if w := Little(14, 7); w != 2 {
		t.Errorf("Little %v", w)
	}
}
