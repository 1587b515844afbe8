package ipc

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// Next is the state of an actor after a line of its script.
type Next uint8

// The states after a line.
const (
	Goes   Next = iota // goes on to its next line
	Blocks             // waits, and goes on to its next line when it is woken
	Again              // waits, and plays the same line again when it is woken, like a loop around a wait
)

// Line is a step of a script by the actor who. Nothing happens in between. The wakes are those of its calls.
type Line func(who string) (Next, []Wake)

// Actor plays its script once, or again and again if it is Endless. An endless actor may wait when all others are done.
type Actor struct {
	Name    string
	Script  []Line
	Endless bool
}

// Stage lets actors play one line at a time, in turns or in a random order, until all are done or none can go on.
type Stage struct {
	actors        []*actorScriptCursor
	Log           []string // the remarks of Say
	Moves         []Move   // every played line
	currentAction string   // describes the current line
}

// Move is a played line.
type Move struct {
	Who     string
	What    string // "" if the line does not say it
	Blocked bool   // it made the actor wait
	Woke    []string
}

type actorScriptCursor struct {
	Actor
	nextLine int
	blocked  bool
}

// Outcome is the end of a play.
type Outcome struct {
	Lines   int      // number of played lines
	Blocked []string // actors that wait for ever: there is a deadlock if there are any
}

// NewStage makes a stage with actors.
func NewStage(actors ...Actor) *Stage {
	s := &Stage{}
	for _, a := range actors {
		s.actors = append(s.actors, &actorScriptCursor{Actor: a})
	}
	return s
}

// Say adds a remark.
func (s *Stage) Say(format string, args ...any) {
	s.Log = append(s.Log, fmt.Sprintf(format, args...))
	s.currentAction = s.Log[len(s.Log)-1]
}

// Play plays to the end. If random is nil, the actors that can go on take turns; otherwise random picks one for each
// line. Play stops after limit lines in any case.
func (s *Stage) Play(random *rand.Rand, limit int) (outcome Outcome) {
	nextActor := 0
	for outcome.Lines < limit {
		ready := s.readyActors()
		if len(ready) == 0 {
			break
		}

		k := nextActor % len(s.actors)
		if random != nil {
			k = ready[random.IntN(len(ready))]
		} else {
			for !s.canRun(k) {
				k = (k + 1) % len(s.actors)
			}
		}

		nextActor = k + 1
		s.playLine(s.actors[k])
		outcome.Lines++
	}

	deadlocked := false
	for _, actor := range s.actors {
		if actor.blocked && actor.nextLine < len(actor.Script) {
			outcome.Blocked = append(outcome.Blocked, actor.Name)
			deadlocked = deadlocked || !actor.Endless
		}
	}
	if !deadlocked {
		outcome.Blocked = nil
	}
	return outcome
}

func (s *Stage) canRun(k int) bool {
	actor := s.actors[k]
	return !actor.blocked && actor.nextLine < len(actor.Script)
}

func (s *Stage) readyActors() (indices []int) {
	for k := range s.actors {
		if s.canRun(k) {
			indices = append(indices, k)
		}
	}
	return indices
}

func (s *Stage) playLine(actor *actorScriptCursor) {
	s.currentAction = ""
	next, wakes := actor.Script[actor.nextLine](actor.Name)
	s.Moves = append(s.Moves, Move{actor.Name, strings.TrimPrefix(s.currentAction, actor.Name+" "), next != Goes,
		wokenNames(wakes)})

	if next != Again {
		actor.nextLine++
	}
	if actor.Endless {
		actor.nextLine %= len(actor.Script)
	}
	actor.blocked = next != Goes

	for _, w := range wakes {
		for _, other := range s.actors {
			if other.Name == w.Who {
				other.blocked = false
			}
		}
	}
}

// repeat returns n times the lines of a script.
func repeat(n int, lines ...Line) (script []Line) {
	for range n {
		script = append(script, lines...)
	}
	return script
}

// waitLine returns a line that waits for a semaphore. The name of the semaphore appears in the moves.
func (s *Stage) waitLine(sem *Semaphore, name string) Line {
	return func(who string) (Next, []Wake) {
		s.currentAction = "wants " + name
		if blocked, _ := sem.Wait(who); blocked {
			return Blocks, nil
		}
		s.currentAction = "takes " + name
		return Goes, nil
	}
}

// postLine returns a line that posts to a semaphore.
func (s *Stage) postLine(sem *Semaphore, name string) Line {
	return func(string) (Next, []Wake) {
		s.currentAction = "gives " + name
		wakes, _ := sem.Post()
		return Goes, wakes
	}
}

// actionLine returns a line that only calls do.
func (s *Stage) actionLine(do func(who string)) Line {
	return func(who string) (Next, []Wake) {
		do(who)
		return Goes, nil
	}
}
