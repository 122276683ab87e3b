package wait

import "sync"

// Mutex is a lock that may be held during a slow write. Its zero value is unlocked.
//
// It is built on a channel because testing/synctest does not advance time while a goroutine waits for a sync.Mutex, so a
// simulated slow disk would deadlock.
type Mutex struct {
	once sync.Once
	held chan struct{}
}

// Lock waits until the mutex is free, and takes it.
func (m *Mutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock releases the mutex.
func (m *Mutex) Unlock() { <-m.held }
