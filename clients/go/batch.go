package cairnstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
)

// FileFailure is a path or an address that was not transferred, with the cause.
type FileFailure struct {
	Name string
	Err  error
}

// TransferError names the files of a folder that were not transferred. All others were.
type TransferError struct {
	Failures []FileFailure
}

func (e *TransferError) Error() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%d failed:", len(e.Failures))
	for _, next := range e.Failures {
		fmt.Fprintf(&text, "\n  %s: %v", next.Name, next.Err)
	}
	return strings.ToValidUTF8(text.String(), "\ufffd")
}

// Unwrap returns the cause of the first failure.
func (e *TransferError) Unwrap() error { return e.Failures[0].Err }

type pair struct {
	path   string
	object object
	size   int64
	// name is that of the source, and err says why it cannot be transferred, if that is known in advance.
	name string
	err  error
}

// batch transfers many files, and goes on if some of them fail.
type batch struct {
	step     func(pair) error
	lock     sync.Mutex
	failures []FileFailure
	// outages counts the files in a row for which the store was unavailable.
	outages int
}

func isOutage(err error) bool {
	var refusal *Error
	var broken *connectionError
	return errors.As(err, &broken) || (errors.As(err, &refusal) && isPassing(refusal.Status))
}

func (b *batch) run(next pair) {
	b.lock.Lock()
	// Each further file would wait for a minute too.
	if next.err == nil && b.outages >= workers {
		next.err = failure("NotTried", "the store is unavailable")
	}
	b.lock.Unlock()
	err := next.err
	if err == nil {
		err = b.step(next)
	}
	b.lock.Lock()
	defer b.lock.Unlock()
	if err != nil {
		b.failures = append(b.failures, FileFailure{Name: next.name, Err: err})
	}
	if isOutage(err) {
		b.outages++
	} else if next.err == nil {
		b.outages = 0
	}
}

func copyAll(ctx context.Context, pairs []pair, step func(pair) error) error {
	all := batch{step: step}
	err := each(pairs, func(_ int, next pair) error {
		if next.size <= chunkMax {
			all.run(next)
		}
		return ctx.Err()
	})
	// A large file keeps all workers busy by itself.
	for _, next := range pairs {
		if err == nil && next.size > chunkMax {
			all.run(next)
			err = ctx.Err()
		}
	}
	if err == nil && len(all.failures) > 0 {
		return &TransferError{Failures: all.failures}
	}
	return err
}
