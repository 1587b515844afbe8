package clock

import "sync"

// Mutex is a lock whose holder may wait for a timer or the network. A goroutine that waits for a sync.Mutex stops the
// fake clock of testing/synctest, so such a holder would never go on. The zero value is unlocked.
type Mutex struct {
	once sync.Once
	slot chan struct{}
}

// Lock waits until the mutex is free, and takes it.
func (m *Mutex) Lock() {
	m.once.Do(func() { m.slot = make(chan struct{}, 1) })
	m.slot <- struct{}{}
}

// Unlock frees the mutex.
func (m *Mutex) Unlock() {
	select {
	case <-m.slot:
	default:
		panic("unlock of a clock.Mutex that is not locked")
	}
}
