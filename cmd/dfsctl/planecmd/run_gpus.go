package planecmd

import (
	"fmt"
	"strings"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
	"dfs/sched/control"
	"dfs/sched/gpu"
)

// parseGPUs reads the flag --gpus.
func (d *taskDraft) parseGPUs(text string) error {
	request, err := gpu.ParseRequest(strings.TrimSpace(text))
	if err != nil {
		return fault.New("gpus", fault.Invalid, "%q: %v", text, err)
	}
	d.req.GPUs = request.Count
	d.req.GPUType = request.Type
	d.hasGPUCount = true
	return nil
}

// reserveGPUs gives d the cards of the job, unless --gpus has set their number, and the CPUs and memory that the job
// wants for each. It comes before reserveCPUs.
func (s *jobScript) reserveGPUs(d *taskDraft) {
	req := &d.req
	if !d.hasGPUCount {
		request := s.GPURequest()
		req.GPUs = request.Count
		req.GPUType = request.Type
	}

	cards := min(max(req.GPUs, 1), gpu.CardsMax) // a larger request is refused later
	if s.CPUsPerGPU > 0 {
		s.CPUs = (s.CPUsPerGPU*cards + s.TaskCount() - 1) / s.TaskCount()
	}
	if s.MemoryPerGPU > 0 {
		s.Memory = s.MemoryPerGPU * int64(cards)
	}
}

// formatGPUs returns the request of a task as for --gpus, and the cards that it got.
func formatGPUs(t control.TaskInfo) string {
	text := cli.Printable(gpu.Request{Count: t.GPUs, Type: t.GPUType}.String())
	if len(t.GPUIndexes) == 0 {
		return text
	}

	var cards gpu.Set
	for _, index := range t.GPUIndexes {
		cards |= 1 << index
	}
	return fmt.Sprintf("%s (index %v on %s)", text, cards, t.Peer)
}
