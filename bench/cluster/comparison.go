package cluster

import (
	"fmt"
	"strings"
	"time"

	"github.com/dlnode/dlnode/bench/internal/table"
	"github.com/dlnode/dlnode/train/report"
)

// Comparison is the result of Command. Its times are those of the machines, not of the model; those that a mode doesn't measure are zero.
type Comparison struct {
	Notes               []string // what was measured
	Speeds              float64  // sum of the machines' speeds
	Gains               Gains    // zero without scaling
	Step, Evaluation    Times    // measured; a step of the cluster has its share of the end of a full round
	Start               Times    // from the first command until all machines have the model and the data
	Base, End           Times    // of a whole run: the validation of the base; from the last step until the run is finished
	LocalStep, RoundEnd time.Duration
	Runs                []Run // one for each number of -steps
	Whole               bool  // the cluster's times in Runs are measured, not computed
	Epochs              []Epoch
	Choice              *Choice // nil unless nodes may go on standby
}

// Times says how long something takes on one machine and on the cluster.
type Times struct{ One, Cluster time.Duration }

// Speedup returns how many times as fast the cluster is.
func (t Times) Speedup() float64 { return float64(t.One) / float64(t.Cluster) }

// Run is the time from the start of a run to a step.
type Run struct {
	Steps                uint64
	Training, Evaluating Times
}

// Epoch is the end of an epoch in a whole run.
type Epoch struct {
	Step   uint64
	Time   time.Duration
	Scores []report.Value
}

// Efficiency returns the speedup divided by the sum of the machines' speeds.
func (c Comparison) Efficiency(t Times) float64 { return t.Speedup() / c.Speeds }

// Tables returns the times, and the scores of a whole run.
func (c Comparison) Tables() []*table.Table {
	times := table.New("", "one machine", "cluster", "speedup", "efficiency")
	times.Above = strings.Join(c.Notes, "\n")
	add := func(name string, t Times) {
		switch {
		case t.One > 0 && t.Cluster > 0:
			times.Add(name, short(t.One), short(t.Cluster), table.Fixed(t.Speedup(), 2), table.Percent(c.Efficiency(t)))
		case t.One > 0:
			times.Add(name, short(t.One))
		case t.Cluster > 0:
			times.Add(name, "", short(t.Cluster))
		}
	}
	add("start, measured", c.Start)
	add("validation of the base, measured", c.Base)
	add("after the last step, measured", c.End)
	add("step, measured", c.Step)
	add("evaluation, measured", c.Evaluation)
	how := "computed"
	if c.Whole {
		how = "computed for one machine and measured for the cluster"
	}
	for _, r := range c.Runs {
		if add(fmt.Sprint(r.Steps, " steps, ", how), r.Training); r.Evaluating != (Times{}) {
			add("the same with evaluations", Times{r.Training.One + r.Evaluating.One, r.Training.Cluster + r.Evaluating.Cluster})
		}
	}
	epochs := table.New("epoch", "step", "time", "scores")
	for i, e := range c.Epochs {
		var scores []string
		for _, v := range e.Scores {
			scores = append(scores, fmt.Sprintf("%s %.4f", v.Name, float64(v.Value)))
		}
		epochs.Add(i+1, e.Step, short(e.Time), strings.Join(scores, ", "))
	}
	return []*table.Table{times, epochs}
}

// short formats a time with four digits.
func short(d time.Duration) string {
	if d.Abs() < time.Second {
		return fmt.Sprintf("%.4g ms", 1000*d.Seconds())
	}
	return fmt.Sprintf("%.4g s", d.Seconds())
}
