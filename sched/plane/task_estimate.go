package plane

import (
	"dfs/net/wire"
	"dfs/osmodel/cpu"
)

// Keys of the execution times of earlier tasks:
//
//	03 'H' place    time of the tasks with one hash
const keyRunTime = 'H'

// runTimeSlots is the size of the hash table of execution times. After a collision, the newer hash replaces the older.
const runTimeSlots = 4096

// newestWeight is the weight of the newest run in the exponential average. Multiplying by 0.5 is exact on every
// processor, so all peers get the same state.
const newestWeight = 0.5

// runTimeEstimate is the execution time of tasks with one hash.
type runTimeEstimate struct {
	Hash  uint64
	Takes int64 // nanoseconds
}

func (h *runTimeEstimate) fields(f *wire.FieldCodec) {
	wire.Uints(f, &h.Hash)
	wire.Ints(f, &h.Takes)
}

// expectedRunTime returns the expected execution time of t: the given estimate, or the time of the most similar earlier
// tasks. 0 means unknown.
func (m *stateMutator) expectedRunTime(t *Task) int64 {
	if t.Estimate > 0 {
		return t.Estimate
	}
	for _, hash := range t.Like {
		if estimate := m.loadRunTime(hash); estimate.Hash == hash {
			return estimate.Takes
		}
	}
	return 0
}

func (m *stateMutator) loadRunTime(hash uint64) (estimate runTimeEstimate) {
	m.load(key(keyRunTime, hash%runTimeSlots), &estimate)
	return estimate
}

// recordRunTime adds the execution time of a successful task to the averages. That time is the task's wall time, or its
// CPU time if the discipline has time slices.
func (m *stateMutator) recordRunTime(schedule *Schedule, t *Task) {
	runTime := t.Ran
	if schedule.TimeSliced() {
		runTime = t.Used
	}
	for _, hash := range t.Like {
		estimate := m.loadRunTime(hash)
		if estimate.Hash != hash {
			estimate = runTimeEstimate{hash, runTime}
		}
		estimate.Takes = int64(cpu.Predictions(newestWeight, float64(estimate.Takes), []float64{float64(runTime)})[1])
		m.save(key(keyRunTime, hash%runTimeSlots), &estimate)
	}
}
