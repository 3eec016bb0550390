package draft

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// A new job has one line with the decisions that its fields do not show, and that later commands need:
//
//	# Planned for: samples=4000000 machines=8 steps-per-epoch=121
//
// No decision is read from any other comment, except in the files of releases that did not write this line.
const plannedFor = "# Planned for: "

// A record holds the values of that line.
type record struct {
	samples  int // 0 if unknown
	machines int // 1 without --machines
	// The steps_per_epoch that divides a pass into epochs, or 0. If the job has another value, the user has set it.
	stepsPerEpoch int
}

const recordFormat = "samples=%d machines=%d steps-per-epoch=%d"

func (r record) String() string {
	return plannedFor + fmt.Sprintf(recordFormat, r.samples, r.machines, r.stepsPerEpoch)
}

// record returns the record of a new job.
func (f firstJob) record() record {
	r := record{samples: f.Total(), machines: 1, stepsPerEpoch: f.stepsPerEpoch()}
	if f.isCorpus() && f.From == "" { // its job does not depend on its length
		r.samples = 0
	}
	if f.Layout != nil {
		r.machines = f.Layout.machines
	}
	return r
}

// The comments from which the record of an earlier release, or of an example, follows.
var (
	samplesComment = regexp.MustCompile(`^# .* (\d+) (?:training samples|samples for training and validation)\.`)
	layoutComment  = regexp.MustCompile(`(?m)^# For (\d+) machines: `)
	partComment    = regexp.MustCompile(`(?m)^steps_per_epoch: (\d+) # an epoch is an eighth of a pass over the data`)
)

// recordOf returns the record in the text of a job.
func recordOf(text string) (r record) {
	line := comment(text, plannedFor)
	if _, err := fmt.Sscanf(line, recordFormat, &r.samples, &r.machines, &r.stepsPerEpoch); err == nil {
		return r
	}
	number := func(pattern *regexp.Regexp) int {
		found := pattern.FindStringSubmatch(text)
		if found == nil {
			return 0
		}
		n, _ := strconv.Atoi(found[1]) // a number that overflows counts as the largest
		return n
	}
	return record{number(samplesComment), max(1, number(layoutComment)), number(partComment)}
}

// dividesPasses reports whether the planner has divided the passes of a job into several epochs.
func dividesPasses(text string) bool {
	steps := recordOf(text).stepsPerEpoch
	return steps > 0 && Setting(text, stepsPerEpoch) == strconv.Itoa(steps)
}

var stepsLine = regexp.MustCompile(`(?m)^steps_per_epoch:.*\n`)

// withStepsPerEpoch changes the steps of an epoch in a job and in its record. 0 makes each epoch a whole pass.
func withStepsPerEpoch(text string, steps int) string {
	before := recordOf(text)
	after := before
	after.stepsPerEpoch = steps
	text = strings.Replace(text, before.String(), after.String(), 1)
	if steps == 0 {
		return stepsLine.ReplaceAllString(text, "")
	}
	return set(text, stepsPerEpoch, strconv.Itoa(steps))
}

// IsForMachines reports whether the job was written with --machines. f may be nil.
func (f *File) IsForMachines() bool { return f != nil && recordOf(f.text).machines > 1 }
