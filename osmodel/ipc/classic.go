package ipc

import "fmt"

// Philosophers is the problem of the dining philosophers (Dijkstra 1965). Each of n takes the left fork, then the right
// one, eats, and puts both back, rounds times. If all take their left forks first, each waits for the next one for
// ever. With ordered, the last philosopher takes the right fork first: then forks are always taken in the order of
// their numbers, and no deadlock is possible.
func Philosophers(n, rounds int, ordered bool) *Stage {
	forks := make([]*Semaphore, n)
	for i := range forks {
		forks[i] = &Semaphore{value: 1, limit: 1}
	}

	s := &Stage{}
	fork := func(i int) string { return fmt.Sprintf("fork %d", i+1) }
	for i := range n {
		first, second := i, (i+1)%n
		if ordered && i == n-1 {
			first, second = second, first
		}
		s.actors = append(s.actors, &actorScriptCursor{Actor: Actor{
			Name: fmt.Sprintf("P%d", i+1),
			Script: repeat(rounds, s.waitLine(forks[first], fork(first)), s.waitLine(forks[second], fork(second)),
				s.actionLine(func(who string) { s.Say("%s eats", who) }), s.postLine(forks[second], fork(second)),
				s.postLine(forks[first], fork(first))),
		}})
	}
	return s
}

// Buffer is the problem of the bounded buffer. Each of several producers puts itemCount items into a buffer with
// capacity places, and one consumer takes them all. With lockFirst, the producers take the lock before they wait for a
// free place. When all places are taken, a producer then holds the lock that the consumer needs to free one.
func Buffer(producers, itemCount, capacity int, lockFirst bool) *Stage {
	freeSlots := &Semaphore{value: capacity, limit: capacity}
	fullSlots := &Semaphore{limit: MaxSemaphore}
	lock := &Semaphore{
		value: 1,
		limit: 1,
	}
	s := &Stage{}
	var buffer []string
	produced := 0
	put := s.actionLine(func(who string) {
		produced++
		buffer = append(buffer, fmt.Sprintf("%d", produced))
		s.Say("%s puts %d", who, produced)
	})

	first := s.waitLine(freeSlots, "a free place")
	second := s.waitLine(lock, "the lock")
	if lockFirst {
		first, second = second, first
	}

	for i := range producers {
		s.actors = append(s.actors, &actorScriptCursor{Actor: Actor{
			Name: fmt.Sprintf("maker%d", i+1),
			Script: repeat(itemCount, first, second, put, s.postLine(lock, "the lock"),
				s.postLine(fullSlots, "a full place")),
		}})
	}

	s.actors = append(s.actors, &actorScriptCursor{Actor: Actor{
		Name: "consumer",
		Script: repeat(itemCount*producers, s.waitLine(fullSlots, "a full place"), s.waitLine(lock, "the lock"),
			s.actionLine(func(who string) {
				s.Say("%s takes %s", who, buffer[0])
				buffer = buffer[1:]
			}), s.postLine(lock, "the lock"), s.postLine(freeSlots, "a free place")),
	}})
	return s
}

// ReadersWriters is the problem of readers and writers (Courtois, Heymans, Parnas 1971). They use a text under a
// read-write lock, rounds times. With upgrades, a writer reads first and then asks to write without releasing the lock:
// two such writers wait for each other.
func ReadersWriters(readers, writers, rounds int, p Preference, upgrades bool) *Stage {
	lock := NewRWLock(p)
	s := &Stage{}
	version := 0

	acquire := func(lockFunc func(string) (bool, error), what string) Line {
		return func(who string) (Next, []Wake) {
			s.currentAction = "wants " + what
			if blocked, _ := lockFunc(who); blocked {
				return Blocks, nil
			}
			s.currentAction = "takes " + what
			return Goes, nil
		}
	}
	release := func(who string) (Next, []Wake) {
		s.currentAction = "lets go"
		wakes, _ := lock.Release(who)
		return Goes, wakes
	}

	for i := range readers {
		s.actors = append(s.actors, &actorScriptCursor{Actor: Actor{
			Name: fmt.Sprintf("reader%d", i+1),
			Script: repeat(rounds, acquire(lock.Read, "the lock to read"), s.actionLine(func(who string) {
				s.Say("%s reads %d", who, version)
			}), release),
		}})
	}

	for i := range writers {
		write := []Line{s.actionLine(func(who string) { version++; s.Say("%s writes %d", who, version) }), release}
		script := append([]Line{acquire(lock.Write, "the lock to write")}, write...)
		if upgrades {
			script = append([]Line{acquire(lock.Read, "the lock to read"), acquire(lock.Upgrade, "to write as well")},
				write...)
		}
		s.actors = append(s.actors, &actorScriptCursor{Actor: Actor{
			Name:   fmt.Sprintf("writer%d", i+1),
			Script: repeat(rounds, script...),
		}})
	}
	return s
}

// Barber is the problem of the sleeping barber (Dijkstra 1965). Customers leave if all chairs are taken. With
// lockFirst, the barber holds the lock on the chairs while he waits for a customer: the first customer cannot sit down,
// and both wait for ever.
func Barber(customers, chairs int, lockFirst bool) *Stage {
	customerWaiting := &Semaphore{limit: MaxSemaphore}
	barberReady := &Semaphore{limit: MaxSemaphore}
	lock := &Semaphore{
		value: 1,
		limit: 1,
	}
	seatedCount := 0
	s := &Stage{}

	first := s.waitLine(customerWaiting, "a customer")
	second := s.waitLine(lock, "the lock")
	if lockFirst {
		first, second = second, first
	}
	s.actors = append(s.actors, &actorScriptCursor{Actor: Actor{
		Name: "barber",
		Script: []Line{first, second, s.actionLine(func(string) {
			seatedCount--
			s.currentAction = "calls the next one"
		}), s.postLine(barberReady, "a haircut"), s.postLine(lock, "the lock")},
		Endless: true,
	}})

	for i := range customers {
		s.actors = append(s.actors, &actorScriptCursor{Actor: Actor{Name: fmt.Sprintf("customer%d", i+1)}})
		customer := s.actors[i+1]
		leaveIfFull := func(who string) (Next, []Wake) { // leave if all chairs are taken: skip the rest of the script
			if seatedCount < chairs {
				s.currentAction = "finds a chair"
				return Goes, nil
			}
			s.Say("%s goes away", who)
			wakes, _ := lock.Post()
			customer.nextLine = len(customer.Script) - 1 // this line is the last one
			return Goes, wakes
		}
		customer.Script = []Line{
			s.waitLine(lock, "the lock"), leaveIfFull, s.actionLine(func(string) {
				seatedCount++
				s.currentAction = "sits down"
			}),
			s.postLine(customerWaiting, "the barber a sign"),
			s.postLine(lock, "the lock"), s.waitLine(barberReady, "a haircut"),
			s.actionLine(func(who string) { s.Say("%s is served", who) }),
		}
	}
	return s
}
