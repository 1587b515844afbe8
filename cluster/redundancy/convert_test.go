package redundancy

import "testing"

// Like the daemons, the simulation keeps less than 1 MiB as replicas, until more data has come with which it can share
// a stripe.
func TestSmallDataStaysReplicatedUntilMoreArrives(t *testing.T) {
	const part = 600 << 10
	config := defaultConfig(t, 8, "ec=4+2")
	config.Failures = 0
	config.Years = 0
	config.Fill = 0
	config.Steps = []ScenarioEvent{{At: day, Verb: Write, Bytes: part}}
	if r := simulateWithChecks(t, config); r.Traffic.Written != 3*part || r.Traffic.Converted != 0 {
		t.Errorf("a little: %+v", r.Traffic)
	}

	config.Steps = append(config.Steps, ScenarioEvent{At: 2 * day, Verb: Write, Bytes: part})
	if r := simulateWithChecks(t, config); r.Traffic.Written != 6*part || r.Traffic.Converted != 2*part*3/2 {
		t.Errorf("more: %+v", r.Traffic)
	}
}
