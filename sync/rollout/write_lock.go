package rollout

import "sync"

// writeLock is a mutex that may be held during a slow write. Its zero value is unlocked.
//
// It is built on a channel because testing/synctest does not advance time while a goroutine waits for a sync.Mutex, so a
// simulated slow disk would deadlock.
type writeLock struct {
	once sync.Once
	held chan struct{}
}

func (l *writeLock) Lock() {
	l.once.Do(func() { l.held = make(chan struct{}, 1) })
	l.held <- struct{}{}
}

func (l *writeLock) Unlock() { <-l.held }
