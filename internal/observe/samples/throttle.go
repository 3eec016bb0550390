package samples

import "time"

// throttle limits work that competes with training for the processor: each piece is followed by a pause rest times as long.
type throttle struct {
	rest int
	next time.Time // when the next piece may begin
}

func (t *throttle) due() bool { return !time.Now().Before(t.next) }

func (t *throttle) take(work func() error) error {
	began := time.Now()
	err := work()
	t.next = time.Now().Add(time.Duration(t.rest) * time.Since(began))
	return err
}
