package nvidia

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/sched/gpu"
)

// threeCards has UUIDs of its own in each process, because they name locks of the whole machine.
var threeCards = fmt.Sprintf(`
[ "$*" = "--query-gpu=index,uuid,mig.mode.current,name --format=csv,noheader" ] || exit 2
echo "0, GPU-%08[1]x-9a3c-41d7-8b2e-5f60c1d2e3a0, Disabled, NVIDIA A100-SXM4-40GB"
echo "1, GPU-%08[1]x-9a3c-41d7-8b2e-5f60c1d2e3a1, Enabled, NVIDIA A100-SXM4-40GB"
echo "2, GPU-%08[1]x-9a3c-41d7-8b2e-5f60c1d2e3a2, [N/A], NVIDIA GeForce RTX 4090"`, os.Getpid())

// installStandIns makes scripts the only programs in PATH. An empty script is left out.
func installStandIns(t *testing.T, smi, modprobe string) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	uvmDevice = filepath.Join(dir, "uvm")
	t.Setenv("UVM", uvmDevice)

	for name, script := range map[string]string{"nvidia-smi": smi, "nvidia-modprobe": modprobe} {
		if script == "" {
			continue
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script), 0o700); err != nil {
			t.Fatal(err)
		}
	}
}

func describe(inv *Inventory) string {
	var cards []string
	for _, card := range inv.Cards {
		cards = append(cards, fmt.Sprint(card.Index, " ", card.Name))
	}
	return fmt.Sprint(cards, " notes", inv.Notes, " problems", inv.Problems)
}

func TestInventoryHasUsableCardsOrReason(t *testing.T) {
	const noDriver = `echo "NVIDIA-SMI has failed because it couldn't communicate with the NVIDIA driver."; exit 9`
	for _, c := range []struct {
		smi      string
		selected gpu.Set
		want     string
	}{
		{threeCards, gpu.All,
			"[0 NVIDIA A100-SXM4-40GB 2 NVIDIA GeForce RTX 4090] notes[GPU 1 is in MIG mode] problems[]"},
		{threeCards, 0b1100, "[2 NVIDIA GeForce RTX 4090] notes[] problems[task-gpus names 3,"},
		{threeCards, 0, "[] notes[task-gpus is none] problems[]"},
		{"", gpu.All, "[] notes[nvidia-smi is not installed] problems[]"},
		{"", 1, `[] notes[] problems[exec: "nvidia-smi": executable file not found`},
		{noDriver, gpu.All, `[] notes[] problems[nvidia-smi failed (exit status 9): "NVIDIA-SMI has failed`},
		{threeCards + "; echo Unable to determine the device handle", gpu.All,
			"[] notes[] problems[nvidia-smi printed an unexpected line"},
	} {
		installStandIns(t, c.smi, "exit 0")

		inv := Find(t.Context(), c.selected)
		inv.Close()

		if got := describe(inv); !strings.HasPrefix(got, c.want) {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestHangingProgramMeansNoCards(t *testing.T) {
	installStandIns(t, threeCards+"; exec /bin/sleep 600", "")
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()

	got := describe(Find(ctx, gpu.All))

	if want := "[] notes[] problems[nvidia-smi did not answer in time]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestMissingDeviceIsCreatedOnce(t *testing.T) {
	installStandIns(t, threeCards, `echo "$*" >>"$UVM"`)

	Find(t.Context(), gpu.All).Close()
	Find(t.Context(), gpu.All).Close()

	if got, err := os.ReadFile(uvmDevice); string(got) != "-u -c 0\n" {
		t.Errorf("nvidia-modprobe got %q, %v; want one call with -u -c 0", got, err)
	}
}

func TestOnlyOnePeerOfMachineOffersCard(t *testing.T) {
	installStandIns(t, threeCards, "exit 0")
	first := Find(t.Context(), 0b001)
	defer first.Close()

	second := Find(t.Context(), 0b101)
	defer second.Close()

	want := "[2 NVIDIA GeForce RTX 4090] notes[GPU 0 is offered by another peer"
	if got := describe(second); !strings.HasPrefix(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzParsedCardsFitTheLog(f *testing.F) {
	f.Add("0, GPU-1a, [N/A], Tesla T4\r\nWARNING: infoROM is corrupted\n1, GPU-1b, Disabled, a, b\n")
	f.Fuzz(func(t *testing.T, out string) {
		cards, _ := parseCards(out)
		for i, card := range cards {
			if card.Index != i || i >= gpu.CardsMax || card.Name == "" || len(card.Name) > gpu.NameMax {
				t.Errorf("card %d is %+v", i, card)
			}
		}
	})
}
