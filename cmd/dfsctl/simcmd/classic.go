package simcmd

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/osmodel/ipc"
)

// classicSyncProblem is a classic problem of synchronization.
type classicSyncProblem struct {
	name, actorsText            string
	actorCount                  int // number of actors without --actors
	correctScript, faultyScript string
	newStage                    func(n int, wrong bool) *ipc.Stage
}

var classicProblems = []classicSyncProblem{
	{"philosophers", "philosophers", 5, "the last one takes the right fork first", "all take the left fork first",
		func(n int, wrong bool) *ipc.Stage { return ipc.Philosophers(n, 1, !wrong) }},
	{"buffer", "makers for one consumer and two places", 2, "makers wait for a place, then for the lock",
		"makers take the lock, then wait for a place",
		func(n int, wrong bool) *ipc.Stage { return ipc.Buffer(n, 2, 2, wrong) }},
	{"readers-writers", "writers beside three readers", 2, "writers ask for the lock once",
		"writers read first and then want to write without letting go",
		func(n int, wrong bool) *ipc.Stage { return ipc.ReadersWriters(3, n, 1, ipc.Fair, wrong) }},
	{"barber", "customers for two chairs", 4, "the barber waits for a customer, then for the lock",
		"the barber holds the lock while waiting for a customer",
		func(n int, wrong bool) *ipc.Stage { return ipc.Barber(n, 2, wrong) }},
}

var classicName = human.Choice("philosophers|dining philosophers", "buffer|bounded buffer|producer-consumer",
	"readers-writers|readers and writers", "barber|sleeping barber")

// Limits of sim classic.
const (
	actorsMax = 1000
	movesMax  = 100_000
)

func classicCmd() *cobra.Command {
	var names []string
	for _, p := range classicProblems {
		names = append(names, p.name)
	}

	c := &cobra.Command{
		Use:   "classic " + strings.Join(names, "|"),
		Short: "play a classic problem of synchronization, with or without its deadlock",
		Long: `Play a classic synchronization problem, in which each actor follows a script.

One line of one script runs at a time. The actors take turns unless --seed randomizes the order. --wrong selects
scripts that deadlock in some orders.`,
		Args:      cobra.ExactArgs(1),
		ValidArgs: names,
	}

	f := c.Flags()
	f.SortFlags = false
	f.Bool("wrong", false, "use the scripts that can deadlock")
	f.Int("actors", 0, "number of philosophers, makers, writers or customers")
	f.Uint64("seed", 0, "choose the order at random, from this number (default: the actors take turns)")
	f.Bool("step", false, "step through the result: Enter, b (back), a number, q (quit)")
	f.Bool("quiz", false, "ask whether all actors finish")
	f.String("answer", "", "check this answer to --quiz: done, or who waits forever")
	addScenesFlag(f)

	c.RunE = func(c *cobra.Command, args []string) error {
		i := slices.Index(names, classicName.Normalize(args[0]))
		if i < 0 {
			return usageError(c, "unknown problem %s, want one of %s", args[0], strings.Join(names, ", "))
		}

		p := classicProblems[i]
		if n, _ := f.GetInt("actors"); f.Changed("actors") {
			if n < 1 || n > actorsMax {
				return usageError(c, "--actors %d: 1 to %d", n, actorsMax)
			}
			p.actorCount = n
		}

		var random *rand.Rand
		if seed, _ := f.GetUint64("seed"); f.Changed("seed") {
			random = rand.New(rand.NewPCG(seed, 0))
		}

		wrong, _ := f.GetBool("wrong")
		return showSolution(c, p.describe(wrong)+"\n", p.play(wrong, random))
	}
	return c
}

type syncProblemResult struct {
	Schema     int                    `json:"schema"`
	Name       string                 `json:"name"`
	Wrong      bool                   `json:"wrong"`
	Moves      []syncProblemActorStep `json:"moves"`
	Deadlocked []string               `json:"deadlocked"` // actors that wait for ever
}

type syncProblemActorStep struct {
	Who     string   `json:"who"`
	What    string   `json:"what"`
	Blocked bool     `json:"blocked"`
	Woke    []string `json:"woke,omitempty"`
}

// play plays the problem to its end. If random is nil, the actors take turns.
func (p classicSyncProblem) play(faulty bool, random *rand.Rand) *simulationOutput {
	stage := p.newStage(p.actorCount, faulty)
	outcome := stage.Play(random, movesMax)
	doc := syncProblemResult{
		Schema:     1,
		Name:       p.name,
		Wrong:      faulty,
		Moves:      []syncProblemActorStep{},
		Deadlocked: nonNil(outcome.Blocked),
	}
	for _, m := range stage.Moves {
		doc.Moves = append(doc.Moves, syncProblemActorStep(m))
	}

	return &simulationOutput{
		jsonDoc: doc,
		writeText: func(w io.Writer) {
			fmt.Fprintln(w, classicOutcome(doc))
			if random == nil { // otherwise the problem was printed before
				fmt.Fprintln(w, p.describe(faulty))
			}
			for i, m := range doc.Moves {
				writeClassicMove(w, i, m)
			}
		},
		addScenes: func(anim *solutionAnimation) { addClassicScenes(anim, p.describe(faulty), doc) },
		stepCount: len(doc.Moves),
		writeStep: func(w io.Writer, i int) {
			writeClassicMove(w, i, doc.Moves[i])
			if waiting := waitingActors(doc.Moves[:i+1]); len(waiting) > 0 {
				fmt.Fprintf(w, "waiting: %s\n", strings.Join(waiting, ", "))
			}
			if i == len(doc.Moves)-1 {
				fmt.Fprintln(w, classicOutcome(doc))
			}
		},
		question:       "Are all done in the end? Answer with: done, or with the names of those who wait for ever.",
		expectedAnswer: cmp.Or(strings.Join(doc.Deadlocked, ","), "done"),
		checkAnswer: func(answer string) bool {
			if len(doc.Deadlocked) == 0 {
				return strings.EqualFold(strings.TrimSpace(answer), "done")
			}
			return expectNames(doc.Deadlocked)(answer)
		},
	}
}

// describe describes the actors and their script.
func (p classicSyncProblem) describe(faulty bool) string {
	return fmt.Sprintf("%d %s: %s", p.actorCount, p.actorsText,
		map[bool]string{false: p.correctScript, true: p.faultyScript}[faulty])
}

func classicOutcome(d syncProblemResult) string {
	if len(d.Deadlocked) == 0 {
		return fmt.Sprintf("all are done after %s", cli.Count(len(d.Moves), "step"))
	}
	return fmt.Sprintf("deadlock: %s wait for ever", strings.Join(d.Deadlocked, ", "))
}

func writeClassicMove(w io.Writer, i int, m syncProblemActorStep) {
	fmt.Fprintf(w, "%d\t%s\t%s%s\n", i+1, m.Who, m.What, m.effect())
}

// effect says whether the move made its actor wait, and whom it woke.
func (s syncProblemActorStep) effect() (text string) {
	if s.Blocked {
		text = " and waits"
	}
	if len(s.Woke) > 0 {
		text += ", which wakes " + strings.Join(s.Woke, ", ")
	}
	return text
}

// waitingActors returns the actors that wait after moves.
func waitingActors(moves []syncProblemActorStep) (waiting []string) {
	for _, m := range moves {
		waiting = slices.DeleteFunc(waiting, func(who string) bool { return slices.Contains(m.Woke, who) })
		if m.Blocked {
			waiting = append(waiting, m.Who)
		}
	}
	return waiting
}
