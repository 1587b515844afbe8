package redundancy

import "testing"

// Like the daemons, the simulation keeps less than 1 MiB as replicas, until more data has come with which it can share
// a stripe.
func TestSmallDataStaysReplicatedUntilMoreArrives(t *testing.T) {
	const part = 600 << 10
	o := defaultConfig(t, 8, "ec=4+2")
	o.Failures = 0
	o.Years = 0
	o.Fill = 0
	o.Steps = []ScenarioEvent{{At: day, Verb: Write, Bytes: part}}
	if r := simulateWithChecks(t, o); r.Traffic.Written != 3*part || r.Traffic.Converted != 0 {
		t.Errorf("a little: %+v", r.Traffic)
	}

	o.Steps = append(o.Steps, ScenarioEvent{At: 2 * day, Verb: Write, Bytes: part})
	if r := simulateWithChecks(t, o); r.Traffic.Written != 6*part || r.Traffic.Converted != 2*part*3/2 {
		t.Errorf("more: %+v", r.Traffic)
	}
}
