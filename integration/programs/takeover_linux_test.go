package programs

import "time"

// These faults hit the second machine, because only the server can work alone.

func sleepAndTakeOver(h *homeCluster, m *machine, overlap time.Duration) {
	h.logEvent("the %s sleeps until the server has used its databases", m.name)
	h.takeOver(m, h.suspend(m), overlap)
}

func cutLinkAndTakeOver(h *homeCluster, m *machine, overlap time.Duration) {
	h.logEvent("the link is cut until the server has used the databases of the %s", m.name)
	h.cluster.Cut(1, 2)
	h.takeOver(m, h.cluster.Heal, overlap)
}

// takeOver starts the programs of an absent machine on the other one, while their first processes still run. It ends
// the outage when all have confirmed a record. The rivals go on for the time overlap; with 0 they end before that.
func (h *homeCluster) takeOver(absent *machine, endOutage func(), overlap time.Duration) {
	forEachRival := func(step func(*writer) error) {
		h.forEachProgram(func(load *workload) error {
			if load.rival == nil || load.writers[0].machine != absent {
				return nil
			}
			return step(load.rival)
		})
	}

	forEachRival(func(w *writer) error {
		w.machine = absent.other
		w.expectProgress()
		w.start()
		return w.awaitProgress(startsMax)
	})
	if overlap == 0 {
		forEachRival((*writer).finish)
	}

	h.logEvent("the %s is back, and the rivals go on for %v", absent.name, overlap)
	endOutage()
	h.awaitPeers()
	for _, w := range h.writersOn(absent) {
		w.setPace("hurry")
	}

	forEachRival(func(w *writer) error {
		w.setPace("hurry")
		time.Sleep(overlap)
		return w.finish()
	})
}
