package cairnstore

import "sync"

// workers is the number of requests that are sent at the same time.
const workers = 8

// group runs steps until one fails.
type group struct {
	slots chan struct{}
	lock  sync.Mutex
	err   error
}

func newGroup(size int) *group { return &group{slots: make(chan struct{}, size)} }

// start waits for a free worker. It returns false, and drops the step, if an earlier one has failed.
func (g *group) start(step func() error) bool {
	g.slots <- struct{}{}
	if g.failure() != nil {
		<-g.slots
		return false
	}
	go func() {
		err := step()
		g.lock.Lock()
		if g.err == nil {
			g.err = err
		}
		g.lock.Unlock()
		<-g.slots
	}()
	return true
}

func (g *group) failure() error {
	g.lock.Lock()
	defer g.lock.Unlock()
	return g.err
}

func (g *group) wait() error {
	for slot := 0; slot < cap(g.slots); slot++ {
		g.slots <- struct{}{}
	}
	return g.err
}

func each[T any](items []T, step func(int, T) error) error { return eachWith(workers, items, step) }

func eachWith[T any](size int, items []T, step func(int, T) error) error {
	running := newGroup(size)
	for number, item := range items {
		number, item := number, item
		if !running.start(func() error { return step(number, item) }) {
			break
		}
	}
	return running.wait()
}
