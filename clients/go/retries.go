package cairnstore

import (
	"math/rand"
	"net/http"
	"strconv"
	"time"
)

const (
	// fewAttempts are made even if each one takes long. The pauses between them add up to three seconds.
	fewAttempts = 5
	patience    = time.Minute
	pauseMax    = 5 * time.Second
)

func isPassing(status int) bool {
	return status == 408 || status == 429 || status == 500 || (status >= 502 && status <= 504)
}

// requestedPause reads a header Retry-After, which has seconds or a date.
func requestedPause(retryAfter string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(retryAfter, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if date, err := http.ParseTime(retryAfter); err == nil && date.After(now) {
		return date.Sub(now)
	}
	return 0
}

// nextPause returns the time until the next attempt, or false if the request has failed for good.
func nextPause(attempts, maxAttempts int, elapsed, requested time.Duration) (time.Duration, bool) {
	hasEnded := elapsed >= patience && (attempts >= fewAttempts || requested > 0)
	if maxAttempts > 0 {
		hasEnded = attempts >= maxAttempts
	}
	length := pauseMax
	if attempts <= fewAttempts {
		length = 100 * time.Millisecond << attempts
	}
	// Workers that were refused together must not come back together.
	return requested + length*3/4 + time.Duration(rand.Int63n(int64(length/2))), !hasEnded && requested <= patience
}
