package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"dfs/cmd/internal/host/peerconf"
	"dfs/sched/control"
	"dfs/sched/gpu/nvidia"
)

// checkGPUs reports the cards that the running sidecar offers. It has no result on a machine that has nothing to do
// with GPUs.
func checkGPUs(ctx context.Context, cfg peerconf.Config) []doctorCheckResult {
	abilities, err := askSidecar(ctx, filepath.Join(cfg.Data, control.SocketName))
	switch {
	case err != nil: // checkPrograms reports it
		return nil
	case abilities.GPUs != nil:
		return []doctorCheckResult{evaluateCards(abilities.GPUs)}
	}

	if _, err := exec.LookPath("nvidia-smi"); err != nil {
		return nil
	}
	return []doctorCheckResult{passedCheck("gpus", "none offered, because no task runs outside the sandbox here; "+
		"GPUs need Linux and the setting task-sandbox optional")}
}

func evaluateCards(inventory *nvidia.Inventory) doctorCheckResult {
	var cards []string
	for _, card := range inventory.Cards {
		cards = append(cards, fmt.Sprintf("%d (%s)", card.Index, card.Name))
	}
	offer := "none offered"
	if len(cards) > 0 {
		offer = "tasks can use " + strings.Join(cards, ", ")
	}

	text := strings.Join(append(append([]string{offer}, inventory.Problems...), inventory.Notes...), "; ")
	if len(inventory.Problems) > 0 {
		return failedCheck("gpus", "repair NVIDIA's driver or the setting task-gpus, and restart the peer", "%s", text)
	}
	return passedCheck("gpus", "%s", text)
}
