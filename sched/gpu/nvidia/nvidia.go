// Package nvidia finds the cards of this machine with nvidia-smi. It does not load NVIDIA's library, because that needs
// cgo, and a driver that hangs would block the whole process.
package nvidia

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"

	"dfs/sched/gpu"
)

// Timeout bounds Find. Without persistence mode, the driver needs a second or two to start each card.
const Timeout = 30 * time.Second

// uvmDevice is needed by CUDA, which creates it with the setuid program nvidia-modprobe. Tasks cannot run that.
var uvmDevice = "/dev/nvidia-uvm"

// Card is a whole GPU.
type Card struct {
	Index int    `json:"index"`
	Name  string `json:"name"`

	uuid  string
	isMIG bool
}

// Inventory has the cards that a peer offers. It never changes.
type Inventory struct {
	Cards    []Card   `json:"cards,omitempty"`
	Notes    []string `json:"notes,omitempty"`    // why cards are left out, if that is no fault
	Problems []string `json:"problems,omitempty"` // for the admin to fix

	locks []net.Listener
}

// Find returns the selected cards that can be used. It never fails: the inventory says why cards are missing. Until
// Close, no other peer on this machine gets these cards.
func Find(ctx context.Context, selected gpu.Set) *Inventory {
	inv := &Inventory{}
	if selected == 0 {
		inv.addNote("task-gpus is none")
		return inv
	}

	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	cards, err := query(ctx)
	switch {
	case errors.Is(err, exec.ErrNotFound) && selected == gpu.All:
		inv.addNote("nvidia-smi is not installed")
		return inv
	case err != nil:
		inv.addProblem("%v", err)
		return inv
	}

	missing := selected
	for _, card := range cards {
		missing &^= 1 << card.Index
		if selected.Has(card.Index) {
			inv.add(card)
		}
	}
	if selected != gpu.All && missing != 0 {
		inv.addProblem("task-gpus names %v, which nvidia-smi does not list", missing)
	}

	// The cards are offered even if this fails, because WSL has no such device.
	if _, err := os.Stat(uvmDevice); err != nil && len(inv.Cards) > 0 {
		if _, err := run(ctx, "nvidia-modprobe", "-u", "-c", "0"); err != nil {
			inv.addProblem("CUDA may fail, because %s is missing: %v", uvmDevice, err)
		}
	}
	return inv
}

// add offers a card if it can. The lock is an abstract socket, which needs no directory that all users may write, and
// ends with its process.
func (inv *Inventory) add(card Card) {
	if card.isMIG {
		inv.addNote("GPU %d is in MIG mode", card.Index)
		return
	}

	lock, err := net.Listen("unix", "@dfs-gpu-"+card.uuid)
	if err != nil {
		inv.addNote("GPU %d is offered by another peer on this machine (%v)", card.Index, err)
		return
	}
	inv.locks = append(inv.locks, lock)
	inv.Cards = append(inv.Cards, card)
}

func (inv *Inventory) addNote(format string, args ...any) {
	inv.Notes = append(inv.Notes, fmt.Sprintf(format, args...))
}

func (inv *Inventory) addProblem(format string, args ...any) {
	inv.Problems = append(inv.Problems, fmt.Sprintf(format, args...))
}

// Close lets other peers offer the cards. Call it when no task uses them any more.
func (inv *Inventory) Close() {
	for _, lock := range inv.locks {
		lock.Close()
	}
}

func query(ctx context.Context) ([]Card, error) {
	out, err := run(ctx, "nvidia-smi", "--query-gpu=index,uuid,mig.mode.current,name", "--format=csv,noheader")
	if err != nil {
		return nil, err
	}
	return parseCards(out)
}

var (
	cardLine    = regexp.MustCompile(`^(\d{1,2}), (GPU-[0-9a-fA-F-]{1,64}), ([^,]+), ([ -~]+)$`)
	warningLine = regexp.MustCompile(`^(WARNING:.*)?$`)
)

// parseCards refuses the whole list if a card is unreadable. CUDA may skip that card, and its indexes would then differ
// from those of nvidia-smi.
func parseCards(out string) (cards []Card, err error) {
	for line := range strings.Lines(out) {
		line = strings.TrimSpace(line)
		if warningLine.MatchString(line) {
			continue
		}

		match := cardLine.FindStringSubmatch(line)
		if match == nil || match[1] != strconv.Itoa(len(cards)) || len(cards) == gpu.CardsMax {
			return nil, fmt.Errorf("nvidia-smi printed an unexpected line: %.200q", line)
		}
		name := match[4][:min(len(match[4]), gpu.NameMax)]
		cards = append(cards, Card{Index: len(cards), Name: name, uuid: match[2], isMIG: match[3] == "Enabled"})
	}
	return cards, nil
}

// run returns the standard output of a program. It does not wait beyond the end of ctx, because a process that hangs in
// the driver cannot be killed.
func run(ctx context.Context, name string, args ...string) (string, error) {
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	cmd.WaitDelay = time.Second

	done := make(chan error, 1)
	go func() { done <- cmd.Run() }()

	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
	}

	if ctx.Err() != nil {
		return "", fmt.Errorf("%s did not answer in time", name)
	}
	if _, hasRun := errors.AsType[*exec.ExitError](err); hasRun { // nvidia-smi prints its errors to standard output
		firstLine, _, _ := strings.Cut(strings.TrimSpace(stderr.String()+stdout.String()), "\n")
		return "", fmt.Errorf("%s failed (%v): %.200q", name, err, firstLine)
	}
	return stdout.String(), err
}
