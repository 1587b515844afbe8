package programs

import (
	"os"
	"path/filepath"
	"slices"
	"time"
)

func reboot(h *homeCluster, m *machine, duration time.Duration) {
	h.logEvent("the %s shuts down for %v", m.name, duration)
	stopped := h.endPrograms(m)
	h.shutDown(m)
	time.Sleep(duration)
	h.boot(stopped, m)
}

// rebootOffline leaves the peer no chance to send the last files of its programs.
func rebootOffline(h *homeCluster, m *machine, duration time.Duration) {
	h.logEvent("the %s loses its link, and shuts down for %v", m.name, duration)
	stopped := h.endPrograms(m)
	h.cluster.Cut(1, 2)
	h.shutDown(m)
	time.Sleep(duration)
	h.cluster.Heal()
	h.boot(stopped, m)
}

func rebootAll(h *homeCluster, first *machine, _ time.Duration) {
	h.logEvent("both shut down, the %s first", first.name)
	stopped := h.endPrograms(h.machines...)
	h.shutDown(first)
	h.shutDown(first.other)
	h.boot(stopped, h.machines...)
}

// endPrograms lets the writers of the machines save and end, and returns them.
func (h *homeCluster) endPrograms(machines ...*machine) []*writer {
	stopped := h.writersOn(machines...)
	for _, last := range []bool{false, true} {
		h.forEachProgram(func(load *workload) error {
			if load.endsLast != last {
				return nil
			}
			if last {
				marker := filepath.Join(load.localDir, "shutdown")
				if err := os.WriteFile(marker, nil, 0o644); err != nil {
					return err
				}
				defer os.Remove(marker)
			}

			for _, w := range load.writers {
				if !slices.Contains(stopped, w) {
					continue
				}
				if err := w.finish(); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return stopped
}

// shutDown stops a peer, and mounts its disk anew. The next daemon takes that for another boot.
func (h *homeCluster) shutDown(m *machine) {
	out, code := m.Dfsd("stop")
	h.logEvent("dfsd stop on the %s: %q", m.name, out)
	if code != 0 {
		h.t.Errorf("dfsd stop on the %s ends with %d: %s", m.name, code, out)
	}
	m.AwaitExit()
	h.remountDisk(m)
}

// boot starts the peers of the machines, and then the writers.
func (h *homeCluster) boot(stopped []*writer, machines ...*machine) {
	for _, m := range machines {
		m.Up()
	}
	h.awaitPeers()
	for _, w := range stopped {
		w.start()
	}
}
