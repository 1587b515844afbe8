package worker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"dfs/net/clock"
	"dfs/net/testenv"
	"dfs/sched/gpu"
	"dfs/sched/plane"
)

var testCards = []plane.Card{{Index: 0, Name: "A100"}, {Index: 1, Name: "T4"}, {Index: 3, Name: "A100"}}

// cardMachine fails the test if two programs have one card. A killed program keeps its cards for exitTime, like one
// that is busy in the driver.
type cardMachine struct {
	fakeMachine
	exitTime time.Duration

	mu    sync.Mutex
	inUse gpu.Set
}

type cardProcess struct {
	Process
	machine *cardMachine
	cards   gpu.Set
}

func (m *cardMachine) Start(ctx context.Context, job Job) (Process, error) {
	p, err := m.fakeMachine.Start(ctx, job)
	if err != nil || !job.Task.NoSandbox {
		return p, err
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	cards := *job.Cards
	suitable := plane.CardsOfType(testCards, job.Task.GPUType) &^ m.inUse
	if uint64(cards.Len()) != job.Task.GPUs || cards&^suitable != 0 {
		m.tracker.t.Errorf("%s: task %d needs %d of the cards %v, and got %v", m.peer, job.Task.ID, job.Task.GPUs,
			suitable, cards)
	}
	m.inUse |= cards
	return cardProcess{p, m, cards}, nil
}

func (p cardProcess) Wait() plane.Ending {
	ending := p.Process.Wait()
	if !ending.OK() {
		time.Sleep(p.machine.exitTime)
	}

	p.machine.mu.Lock()
	defer p.machine.mu.Unlock()
	p.machine.inUse &^= p.cards
	return ending
}

// startCardCluster returns a cluster whose machines need searchTime to find testCards.
func startCardCluster(t *testing.T, n int, searchTime, exitTime time.Duration) *simulatedCluster {
	sim := startCluster(t, n)
	for _, host := range sim.hosts {
		m := &cardMachine{fakeMachine: host.machine, exitTime: exitTime}
		host.stop()
		host.adjustOptions = func(opts *Options) {
			opts.Launcher = m
			opts.Admission = admitAnn
			opts.FindCards = func(ctx context.Context) []plane.Card {
				clock.Sleep(ctx, searchTime)
				return testCards
			}
		}
		host.start()
	}
	return sim
}

func cardSpec(d time.Duration, gpus uint64, cardType string) plane.Spec {
	spec := outsideSpec(annUID, d)
	spec.GPUs = gpus
	spec.GPUType = cardType
	return spec
}

// Random histories under each discipline, while peers are cut off, crash, and lose answers.
func TestNoTwoTasksGetOneCard(t *testing.T) {
	disciplines := []string{"priority", "rr", "fcfs", "mlfq", "sjf"}
	for seed := range testenv.Seeds(t, testenv.ByTier(5, 15, 300)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				sim := startCardCluster(t, 2, time.Second, 20*time.Second)
				discipline := &plane.SetDiscipline{Discipline: disciplines[seed%5], Quantum: int64(time.Second / 4)}
				if _, err := sim.hosts[0].daemon.Propose(t.Context(), discipline); err != nil {
					t.Fatal(err)
				}

				var ids []uint64
				for range 50 {
					switch host := sim.hosts[random.IntN(2)]; random.IntN(15) {
					case 0:
						host.daemon.Cut(true)
						time.Sleep(time.Duration(random.IntN(12)) * time.Second)
						host.daemon.Cut(false)
					case 1:
						host.crash()
						host.start()
					case 2:
						host.daemon.LoseAnswers(2)
					default:
						spec := cardSpec(time.Duration(1+random.IntN(5_000))*time.Millisecond, random.Uint64N(4), "")
						if spec.GPUs%3 != 0 && random.IntN(2) == 0 {
							spec.GPUType = "a100"
						}
						spec.Priority = random.Int64N(3)
						ids = append(ids, sim.submitViaClient(spec))
					}
					time.Sleep(time.Duration(random.IntN(5)) * 100 * time.Millisecond)
				}

				for _, id := range ids {
					if task := sim.waitForEnd(id); task.State != plane.TaskDone && task.Lost < plane.LostMax {
						t.Fatalf("%+v", task)
					}
				}
			})
		})
	}
}

func TestCardOfLostAttemptStaysTakenUntilItsProcessesEnd(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCardCluster(t, 1, 0, time.Minute)
		id := sim.submit(cardSpec(5*time.Second, 1, "a100"))
		time.Sleep(time.Second)

		sim.hosts[0].daemon.Cut(true)
		time.Sleep(20 * time.Second)
		sim.hosts[0].daemon.Cut(false)

		if task := sim.waitForEnd(id); task.Attempt != 2 || task.Cards.String() != "3" {
			t.Errorf("attempt %d got the cards %v, want attempt 2 with card 3", task.Attempt, task.Cards)
		}
	})
}

// The plan cannot know of a Take op that has timed out, and reaches the log later.
func TestLateTakeOfUsedCardIsGivenBack(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCardCluster(t, 1, 0, 0)
		first := sim.submit(cardSpec(10*time.Second, 1, "t4"), cardSpec(time.Second, 1, "t4"))
		time.Sleep(time.Second)

		running := sim.task(first)
		take := &plane.Take{Session: running.Session, Peer: running.Peer}
		take.Add(first+1, "late", running.Cards)
		if res, err := sim.hosts[0].daemon.Propose(t.Context(), take); err != nil || res.Tokens[0] == 0 {
			t.Fatalf("got %v, %v; want a token", res.Tokens, err)
		}

		if task := sim.waitForEnd(first + 1); task.State != plane.TaskDone || task.Attempt != 1 {
			t.Errorf("the task is %v after attempt %d, want done after one", task.State, task.Attempt)
		}
	})
}

func TestHangingSearchForCardsHoldsUpNoSandboxedTask(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCardCluster(t, 1, time.Minute, 0)
		first := sim.submit(sleepSpec(time.Second), cardSpec(time.Second, 1, ""))

		sim.waitForEnd(first)
		if state := sim.task(first + 1).State; state != plane.TaskPending {
			t.Errorf("the task with a GPU is %v before the cards are found", state)
		}
		sim.waitForEnd(first + 1)
	})
}
