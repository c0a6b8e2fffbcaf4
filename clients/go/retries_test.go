package cairnstore

import (
	"testing"
	"time"
)

func TestARequestIsRepeatedForAMinute(t *testing.T) {
	var elapsed time.Duration
	for attempts := 1; ; attempts++ {
		length, goesOn := nextPause(attempts, 0, elapsed, 0)
		if !goesOn {
			break
		}
		elapsed += length
	}
	if elapsed < time.Minute || elapsed > 67*time.Second {
		t.Errorf("it ends after %s", elapsed)
	}
	if length := requestedPause("Thu, 01 Jan 1970 00:00:09 GMT", time.Unix(2, 0)); length != 7*time.Second {
		t.Errorf("a date gives %s", length)
	}
}
