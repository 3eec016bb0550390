package journal

import "github.com/dlnode/dlnode/train/report"

// ValidatingBase is the Doing of a node that validates the initial weights of a fine-tuning.
const ValidatingBase = "validating the base"

// Base returns the validation results of the initial weights in the journal at path, or nil if it has none. They belong to the run that
// started last, whose fingerprint is run.
func Base(path string) (values []report.Value, run string, err error) {
	err = NewTail(path).Next(func(r *Record) {
		switch {
		case r.Flawed:
		case r.T == "base":
			values = r.Values
		case r.T == "start":
			if r.Text != run && r.Transition == 0 { // otherwise it resumes or extends the run
				values = nil
			}
			run = r.Text
		}
	})
	return values, run, err
}
