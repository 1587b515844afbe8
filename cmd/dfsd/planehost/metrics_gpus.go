package planehost

import (
	"dfs/cluster/admin"
	"dfs/sched/gpu"
	"dfs/sched/plane"
)

// cardMetrics counts the GPUs of each member that offers any.
func (p *SidecarBackend) cardMetrics(v plane.View) (out []admin.Metric) {
	attempts, err := v.Attempts()
	if err != nil {
		return nil
	}
	taken := map[string]gpu.Set{}
	for _, a := range attempts {
		taken[a.Peer] |= a.Cards
	}

	for _, m := range p.Roster.View().Peers {
		record, err := v.MachineRecord(m.ID)
		if err != nil || len(record.Cards) == 0 {
			continue
		}

		add := func(state string, cards gpu.Set) {
			out = append(out, admin.Metric{
				Name:   "dfs_gpus",
				Help:   "GPUs that a peer offers to tasks.",
				Labels: admin.PeerLabels(m.ID.String(), m.Name, admin.MetricLabel{Name: "state", Value: state}),
				Value:  float64(cards.Len()),
			})
		}
		offered := plane.CardsOfType(record.Cards, "")
		add("free", offered&^taken[m.Name])
		add("taken", offered&taken[m.Name])
	}
	return out
}
