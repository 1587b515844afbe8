package planehost

import (
	"dfs/cluster/state"
	"dfs/sched/plane"
)

// CheckState returns the error that New would meet in a state.
func CheckState(m *state.Machine) error {
	r, _ := m.At(0)
	defer r.Close()
	_, err := plane.NewView(r).Alarms()
	return err
}
