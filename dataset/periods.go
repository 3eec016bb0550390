package dataset

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Periods cuts a table that is read in place into periods of time. A run scores each period and then learns it once,
// from the oldest to the newest. When the table has grown, the same job continues with the new parts.
//
// The time of a row is its day, or that of its partition. Small integers, such as years, are times as they are.
type Periods struct {
	// The partition or the column with the time, such as [dt], or several partitions, such as [year, month, day].
	By []string `yaml:"by" json:"by"`
	// The fewest rows of a period. The rows of one time are always in the same period.
	Rows int `yaml:"rows" json:"rows"`
	// The preprocessing is fitted to the rows up to this time, and at least to the first period. The table must
	// have later rows.
	FitUntil string `yaml:"fit_until,omitempty" json:"fit_until,omitempty"`
	// Times whose rows are not learned, such as 2025-03-14 or 2025-03-14..2025-03-16. If a run has learned them,
	// it continues from a checkpoint before them.
	Exclude []string `yaml:"exclude,omitempty" json:"-"`
	// Times that are learned even if they score far worse than those before them, or have no valid rows. Otherwise such
	// a period stops a night. A first night stops only if no sound period follows it.
	Accept []string `yaml:"accept,omitempty" json:"-"`
	// A day is learned only when the table has rows that are so many days newer, so that late labels have arrived.
	// Times that are not dates count as one day each.
	Wait int `yaml:"wait,omitempty" json:"-"`
	// A time at the beginning of the log. A run from scratch warns if the table has almost no rows up to it.
	Since string `yaml:"since,omitempty" json:"-"`
}

// cut returns the periods for package parts, or nil if p is nil.
func (p *Periods) cut() (*parts.Cut, error) {
	if p == nil {
		return nil, nil
	}
	cut := &parts.Cut{By: p.By, Rows: p.Rows, Wait: p.Wait}
	errs := []error{
		field.Check(len(p.By) > 0, "by", p.By, "the partition or the column with the time"),
		field.AtLeast("rows", p.Rows, 1),
		field.AtLeast("wait", p.Wait, 0),
	}
	timeIn := func(name, text string) parts.Time {
		at, err := parts.ParseTime(text)
		errs = append(errs, field.Check(err == nil || text == "", name, text, "a time such as 2025-03-14"))
		return at
	}
	intervalsIn := func(name string, texts []string) (all []parts.Interval) {
		for i, text := range texts {
			const want = "a time such as 2025-03-14, or a range such as 2025-03-14..2025-03-16"
			interval, err := parts.ParseInterval(text)
			all = append(all, interval)
			errs = append(errs, field.Check(err == nil, fmt.Sprintf("%s[%d]", name, i), text, want))
		}
		return all
	}
	cut.FitUntil, cut.Since = timeIn("fit_until", p.FitUntil), timeIn("since", p.Since)
	cut.Exclude, cut.Accept = intervalsIn("exclude", p.Exclude), intervalsIn("accept", p.Accept)
	return cut, field.Within("periods", errors.Join(errs...))
}

// checkPeriods returns an error for each field that does not suit the periods of a table.
func (c *CSV) checkPeriods() error {
	if c.Periods == nil {
		return nil
	}
	_, err := c.Periods.cut()
	return errors.Join(err,
		field.Check(c.InPlace, "in_place", c.InPlace, "true for a table with periods"),
		field.Check(c.TestSplit == 0, "test_split", c.TestSplit, "0 with periods, each of which is scored instead"))
}

// periodOptions returns the options with which a job lists its table and cuts it into periods.
func (c *CSV) periodOptions(env Env) (parts.Options, error) {
	if numerics.UnstoredFit.In(env.Numerics) {
		const text = "periods: not supported by runs with numerics: %d (start a new run)"
		return parts.Options{}, fmt.Errorf(text, env.Numerics)
	}
	o, err := c.optionsFor(env, nil)
	if err == nil {
		o.Cut, err = c.Periods.cut()
	}
	if err == nil {
		o.Cut.Coding = fmt.Sprintf("%q", []any{c.Where, c.ToPredict(), c.SampleWeight, c.Missing, c.NAValues})
	}
	return o, err
}

// asLog implements [trait.Set.Periods].
func (c *CSV) asLog(env any) (supply.Log, error) {
	o, err := c.periodOptions(env.(Env))
	coding := func(bound []byte) (parts.Coding, error) {
		var t manifestTable
		if err := cmp.Or(json.Unmarshal(bound, &t.tableFit), t.validate()); err != nil {
			return parts.Coding{}, fmt.Errorf("the run's preprocessing: %w", err)
		}
		return c.codingOf(&t, env.(Env)), nil
	}
	return parts.Log{Options: o, Coding: coding}, err
}

// addTo adds the field periods of a first job.
func (p *Periods) addTo(f *trait.Fields) {
	if p == nil {
		return
	}
	var own trait.Fields
	own.Add("by", p.By, "the time; each period is scored, and then learned once")
	own.Add("rows", p.Rows, "the fewest rows of a period")
	own.Add("since", p.Since, "a run from scratch warns if the log no longer begins here")
	own.Add("fit_until", p.FitUntil, "the preprocessing is that of the rows up to this time")
	own.Suggest("exclude: [TIME] # days that are not learned")
	own.Suggest("wait: 7 # days until the labels of a day are complete")
	f.Add("periods", own, "")
}
