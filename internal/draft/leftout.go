package draft

import (
	"fmt"

	"github.com/dlnode/dlnode/dataset"
)

// checkLeftOut fails if the request has an Override, and the job would leave out more than one record and more than a fifth of them.
// Opened has reported the reasons.
func (r Request) checkLeftOut(guess *dataset.Guess, train, test dataset.Dataset) error {
	n, total := guess.LeftOut(train, test)
	if r.Override == "" || n <= max(1, total/5) {
		return nil
	}
	return fmt.Errorf("the job would leave out %d of %d records, for the reasons above\n%s", n, total, r.Override)
}

// withAdvice adds a line to an error, unless it is empty.
func withAdvice(err error, advice string) error {
	if advice == "" {
		return err
	}
	return fmt.Errorf("%w\n%s", err, advice)
}
